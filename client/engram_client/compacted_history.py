"""The history that the OpenAI Agents SDK sees of a session. Compaction shortens it without erasing a message.

A compaction appends a *boundary*: a message without text that lists, by id, the messages with which the history now begins. The
history is those, and all that follow the newest boundary. A boundary holds no copy of their texts, so a retained message is found
once, and forgetting it takes it out of the history, too.

The TypeScript client wrote the same format up to 0.8.0, and such sessions must still read.
"""

import json
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from engram_client.asynchronous.session import AsyncSession
from engram_client.identifiers import new_id
from engram_client.wire import MessageView

Item = Mapping[str, Any]

BOUNDARY_FIELD: Final = "openai_agents_history"
"""The field of a boundary: a list of `{"id": ...}`, each with a template if compaction gave the item another shape."""

TEMPLATE_FIELD: Final = "python"
"""The field for this SDK's template. The JavaScript SDK has other item types, so its client uses the item as it was first stored."""

LINK_KEY: Final = "$from"
"""In a template, `{"$from": path}` stands for the string at this path in the message."""

_PAGE_SIZE_MAX: Final = 200


class HistoryItem(NamedTuple):
    """An item of the history, and the message that stores it."""

    message_id: str
    item: Item


class CompactedHistory:
    """Reads and replaces the history of one session."""

    def __init__(
        self,
        session: AsyncSession,
        to_item: Callable[[MessageView], Item | None],
        to_message: Callable[[Item], Mapping[str, Any]],
    ) -> None:
        self._session = session
        self._to_item = to_item
        self._to_message = to_message

    async def latest(self, count: int | None = None) -> list[HistoryItem]:
        """Return the last `count` entries, or all, oldest first."""
        entries: list[HistoryItem] = []
        async for entry in self._entries_newest_first(_PAGE_SIZE_MAX if count is None else min(count, _PAGE_SIZE_MAX)):
            entries.append(entry)
            if len(entries) == count:
                break
        return entries[::-1]

    async def replace(self, items: Sequence[Item]) -> None:
        """Make `items` the whole history. Only those that the session does not have yet become messages."""
        stored: defaultdict[str, list[tuple[MessageView, Item]]] = defaultdict(list)
        for message in await self._session.messages().all() if items else ():
            if (item := self._to_item(message)) is not None:
                stored[_match_key(item)].append((message, item))
        messages: list[Mapping[str, Any]] = []
        references: list[dict[str, Any]] = []
        for item in reversed(items):  # of equal messages, compaction retains the newest
            if matches := stored[_match_key(item)]:
                message, original = matches.pop()
                references.append(
                    {"id": message.id} | ({} if item == original else {TEMPLATE_FIELD: _build_template(item, message)})
                )
            else:
                references.append({"id": new_id()})
                messages.append({**self._to_message(item), **references[-1]})
        boundary = {
            "role": "assistant",
            "content": None,
            BOUNDARY_FIELD: references[::-1],
            "data": {"carries": BOUNDARY_FIELD},
        }
        await self._session.add_all([*reversed(messages), boundary])

    async def _entries_newest_first(self, first_page_size: int) -> AsyncIterator[HistoryItem]:
        """Yield the history, newest first."""
        messages = self._messages_newest_first(first_page_size)
        references: Sequence[Mapping[str, Any]] = ()
        async for message in messages:
            if BOUNDARY_FIELD in (message.original or ()):
                references = message.original[BOUNDARY_FIELD]
                break
            if (item := self._to_item(message)) is not None:
                yield HistoryItem(message.id, item)
        older: dict[str, MessageView] = {}
        for reference in reversed(references):
            while reference["id"] not in older and (following := await anext(messages, None)):
                older[following.id] = following
            if source := older.get(reference["id"]):  # else it was erased
                item = (
                    _resolve_template(reference[TEMPLATE_FIELD], source)
                    if TEMPLATE_FIELD in reference
                    else self._to_item(source)
                )
                if item is not None:
                    yield HistoryItem(source.id, item)

    async def _messages_newest_first(self, first_page_size: int) -> AsyncIterator[MessageView]:
        pages = self._session.messages(order="desc")
        page = await pages.page(limit=first_page_size)
        while True:
            for message in page.items:
                yield message
            if page.next_cursor is None:
                return
            page = await pages.page(page.next_cursor, limit=_PAGE_SIZE_MAX)


def _match_key(item: Item) -> str:
    """Return what identifies an item across a compaction, which gives messages new ids and turns their texts into parts."""
    content = item.get("content")
    if isinstance(content, list):
        content = "\n".join(part["text"] for part in content if isinstance(part, dict) and part.get("text"))
    return json.dumps([item["role"], content] if "role" in item and content else item, sort_keys=True, default=str)


def _linkable_fields(message: MessageView) -> Mapping[str, Any]:
    return {"content": message.content, "original": message.original}


def _build_template(item: Item, message: MessageView) -> Any:
    """Return the template of an item: links in place of the strings that the message has."""
    paths = dict(_walk_strings(_linkable_fields(message), ()))

    def link(value: Any) -> Any:
        if isinstance(value, dict):
            return {key: link(each) for key, each in value.items()}
        if isinstance(value, list):
            return [link(each) for each in value]
        return {LINK_KEY: paths[value]} if isinstance(value, str) and value in paths else value

    return link(dict(item))


def _walk_strings(value: Any, path: tuple[str | int, ...]) -> Iterator[tuple[str, tuple[str | int, ...]]]:
    if isinstance(value, str):
        yield value, path
    elif isinstance(value, dict | list):
        for key, each in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _walk_strings(each, (*path, key))


def _resolve_template(template: Any, message: MessageView) -> Any:
    if isinstance(template, list):
        return [_resolve_template(each, message) for each in template]
    if not isinstance(template, dict):
        return template
    if LINK_KEY not in template:
        return {key: _resolve_template(each, message) for key, each in template.items()}
    value: Any = _linkable_fields(message)
    for key in template[LINK_KEY]:
        value = value[key]
    return value
