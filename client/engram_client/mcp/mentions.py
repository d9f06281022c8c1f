"""Forgetting a subject in `engram-mcp`. A list is kept under a short id, so that a model need not copy its references."""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from engram_client.errors import InvalidError
from engram_client.identifiers import new_id
from engram_client.mcp.formatting import RESULT_BYTES_MAX, truncate_to_bytes
from engram_client.mcp.storage import MemoryStorage
from engram_client.wire import MentionView

LISTS_MAX: Final = 16
TEXT_BYTES_MAX: Final = 300
ADVICE_BYTES: Final = 800
"""Room for the lines around a list."""

LIST_ID: Final = re.compile(r"[\[\"' ]{0,3}(mentions:[0-9a-f]{8})(.*)", re.DOTALL)


class MentionTools:
    """Lists and erases mentions in the memory that the other tools read."""

    def __init__(self, storage: MemoryStorage) -> None:
        self._storage = storage
        self._lists: dict[str, tuple[Sequence[str | None], int]] = {}
        """The references of the latest lists, and how many of them are not optional."""

    async def find(self, subject: str, start: int) -> str:
        """Return the numbered list from the number `start` on, and the id that erases it."""
        found = await (await self._storage.get_client()).user(self._storage.user_id).mentions.find(subject)
        sure, optional = (list(filter(self._is_in_scope, each)) for each in (found.mentions, found.optional))
        items = [*sure, *optional]
        elsewhere = sum(each.reason != "related" and not self._is_in_scope(each) for each in (*found, *found.optional))
        notes = [f"{elsewhere} more are in the user's other projects or apps, and stay."] if elsewhere else []
        if not items:
            return " ".join(["Nothing here has these words in one sentence. Try fewer or other words.", *notes])
        list_id = f"mentions:{new_id()[-8:]}"
        self._lists[list_id] = [each.ref for each in items], len(sure)
        if len(self._lists) > LISTS_MAX:
            del self._lists[next(iter(self._lists))]
        advice = (
            f'Nothing is erased yet. Forgetting the id "{list_id}" erases the {len(sure)} that are not optional. '
            f'To erase only some, or optional ones, add their numbers: "{list_id}/1,2".'
        )
        return "\n".join([*_format_lines(items, len(sure), start), *notes, advice])

    async def forget(self, list_id: str, selection: str) -> str:
        """Erase a list, or the items that `selection` has the numbers of, after a slash.

        Raises:
            InvalidError: The list is unknown, or a number is not that of an erasable item.
        """
        if list_id not in self._lists:
            raise InvalidError(
                f"nothing was erased: the list {list_id!r} is not kept any more; find the mentions again"
            )
        refs, sure_count = self._lists[list_id]
        by_number = {str(number): ref for number, ref in enumerate(refs, 1) if ref is not None}
        selection = selection.strip("]\"' ")
        numbers = (
            [each.strip() for each in selection.removeprefix("/").split(",")]
            if selection
            else list(by_number)[:sure_count]
        )
        if unknown := [number for number in numbers if number not in by_number]:
            raise InvalidError(
                f"nothing was erased: {unknown[0]!r:.50} is not the number of an erasable item of this list"
            )
        user = (await self._storage.get_client()).user(self._storage.user_id)
        gone = await user.mentions.forget([by_number[number] for number in numbers])
        counts = {
            "Gone already": gone.already_gone,
            "Changed since the list was made, and not erased": gone.changed,
            "Summaries that stay with their messages": gone.kept,
            "Listed but not chosen": len(refs) - len(set(numbers)),
        }
        return " ".join(
            [f"Erased for good: {gone.erased}.", *(f"{name}: {count}." for name, count in counts.items() if count)]
        )

    def _is_in_scope(self, mention: MentionView) -> bool:
        is_of_user = not (mention.agent_id or mention.session_id or mention.namespace)
        return (
            is_of_user
            or self._storage.agent_id in {None, mention.agent_id}
            or mention.agent_id in self._storage.other_agents
        )


def _format_lines(items: Sequence[MentionView], sure_count: int, start: int) -> Iterator[str]:
    free_bytes = RESULT_BYTES_MAX - ADVICE_BYTES
    for number, each in enumerate(items[start - 1 :], start):
        label = f"whole file {each.id!r}" if each.kind == "file" else each.role or each.kind
        text = truncate_to_bytes(" ".join(each.text.split()), TEXT_BYTES_MAX)
        line = f"{number}. {'(optional) ' if number > sure_count else ''}{label}: {text} ({each.why})"
        free_bytes -= len(line.encode()) + 1
        if free_bytes < 0:
            yield f"The list has {len(items)} items; start={number} shows the next ones."
            return
        yield line
