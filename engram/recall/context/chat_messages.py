"""A context as messages that are ready to send to a model's API. Pure."""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import count, groupby
from operator import itemgetter
from typing import Any, Final

import msgspec

from engram.projections.primary.rows import MessageRow
from engram.recall.context.render import (
    GAP,
    HEADINGS,
    SECTION_JOINER,
    inside,
    turn_prefix,
)
from engram.recall.context.tool_calls import THOUGHTS, api_messages

FIRST_TURN = "(earlier messages are not shown)"
"""First turn for Anthropic's API if the conversation shown starts with the assistant: the API wants a user turn first."""

_openai_name = re.compile(r"[^\s<|\\/>]{1,64}")
"""Participant names that OpenAI accepts."""

_not_of_ids = re.compile(r"[^a-zA-Z0-9_-]")

_like_ours = re.compile(
    rf"^[^\S\n]*(?:(?:tool|system|assistant|user): |{re.escape(GAP)}|\[\d{{4}}-\d\d-\d\d|"
    rf"(?:{'|'.join(HEADINGS)})\s*$)",
    re.MULTILINE,
)
"""Matches lines that look like engram's own headings and prefixes."""

NO_NOTES: Final[Mapping[int, str]] = {}
NOTHING: Final[Mapping[int, int]] = {}

Block = dict[str, Any]
Content = str | list[Block]


class Turn(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One message in the form that a model's API takes."""

    role: str
    content: str | list[dict[str, Any]] | None
    """Parts where the message was sent so; null: it only calls tools."""
    name: str | None = None
    tool_calls: list[dict[str, Any]] | None = None
    tool_call_id: str | None = None
    function_call: dict[str, Any] | None = None
    refusal: str | None = None
    audio: dict[str, Any] | None = None
    reasoning_content: str | None = None
    reasoning: str | None = None
    reasoning_details: list[dict[str, Any]] | None = None


def openai_messages(
    system: str,
    conversation: Sequence[MessageRow],
    notes: Mapping[int, str] = NO_NOTES,
    left_out_tokens: Mapping[int, int] = NOTHING,
) -> list[Turn]:
    """Return the messages for OpenAI's chat API: the background as a system message, then the conversation.

    `notes` has the gap and date markers that precede some messages, by their ordinals.

    Messages that were sent in a chat API's format come back in it. Other tool output becomes a user turn, since the API accepts a tool
    result only right after its call.
    """
    turns = [Turn(role="system", content=system)] if system else []
    names = _names(conversation)
    for message in conversation:
        if message.ordinal in notes:
            turns.append(Turn(role="user", content=notes[message.ordinal]))
        if message.original is not None:
            told = api_messages(message, "openai", left_out_tokens.get(message.ordinal, 0))
            turns += [_named(msgspec.convert({"content": None, **each}, Turn)) for each in told]
        elif message.role == "tool":
            turns.append(Turn(role="user", content=turn_prefix(message) + message.text))
        else:
            has_name = message.name is None or _openai_name.fullmatch(message.name) is not None
            content = _words(message, () if has_name else names)
            turns.append(Turn(role=message.role, content=content, name=message.name if has_name else None))
    return list(_answered(turns))


def _answered(turns: Sequence[Turn]) -> Iterator[Turn]:
    """Yield turns with tool results right after their calls: other turns between them follow after the results."""
    waiting: set[object] = set()
    others: list[Turn] = []
    for turn in turns:
        if waiting and turn.role != "tool":
            others.append(turn)
            continue
        yield turn
        waiting |= {call.get("id") for call in turn.tool_calls or ()}
        waiting.discard(turn.tool_call_id)
        if not waiting:
            yield from others
            others = []
    yield from others


def anthropic_messages(
    conversation: Sequence[MessageRow],
    notes: Mapping[int, str] = NO_NOTES,
    left_out_tokens: Mapping[int, int] = NOTHING,
) -> list[Turn]:
    """Return the messages for Anthropic's API: user and assistant alternate, the user first.

    Tool results come first in the turn after their calls. Other tool and system messages become part of the user's turn, prefixed with
    their role; consecutive messages of one role are joined by a blank line. A final assistant turn loses its trailing white space, which
    that API rejects.
    """
    said = _in_turn(_in_turn(_said(conversation, notes, left_out_tokens)))
    turns = [Turn(role=role, content=content) for role, content in _with_own_ids(said)]
    if turns and turns[0].role == "assistant":
        turns.insert(0, Turn(role="user", content=FIRST_TURN))
    if turns and turns[-1].role == "assistant":
        turns[-1] = Turn(role="assistant", content=_without_end(turns[-1].content))
    return turns


def _in_turn(said: Iterable[tuple[str, Content]]) -> Iterator[tuple[str, Content]]:
    """Merge consecutive contents of one role into one turn; empty turns are left out."""
    for role, some in groupby(said, itemgetter(0)):
        content = _joined([content for _, content in some])
        if role == "assistant" and isinstance(content, list):
            content = _without_last_thoughts(content)
        if content:
            yield role, content


def _without_last_thoughts(blocks: list[Block]) -> list[Block]:
    """Return an assistant's blocks without trailing reasoning, which the API rejects."""
    return blocks[
        : max((place for place, block in enumerate(blocks, 1) if block.get("type") not in THOUGHTS), default=0)
    ]


def _with_own_ids(said: Iterable[tuple[str, Content]]) -> Iterator[tuple[str, Content]]:
    """Yield turns in which each tool call has a unique id: some models restart their numbering in each answer."""
    taken: set[str] = set()
    ids: dict[object, str] = {}
    for role, content in said:
        if isinstance(content, str):
            yield role, content
            continue
        blocks = [_renamed(block, "tool_use_id", ids) for block in content]
        ids = {block["id"]: _own_id(str(block["id"]), taken) for block in blocks if block.get("type") == "tool_use"}
        yield role, [_renamed(block, "id", ids) for block in blocks]


def _renamed(block: Block, field: str, ids: Mapping[object, str]) -> Block:
    return {**block, field: ids[block[field]]} if field in block and block[field] in ids else block


def _own_id(call_id: str, taken: set[str]) -> str:
    """Return an id that is not in `used_ids` and has only characters that Anthropic accepts, and add it to the set."""
    plain = _not_of_ids.sub("_", call_id)
    own = next(name for number in count(1) if (name := plain if number == 1 else f"{plain}_{number}") not in taken)
    taken.add(own)
    return own


def _named(turn: Turn) -> Turn:
    named = turn.name is None or _openai_name.fullmatch(turn.name)
    return turn if named else msgspec.structs.replace(turn, name=None)


def _said(
    conversation: Sequence[MessageRow], notes: Mapping[int, str], left_out_tokens: Mapping[int, int]
) -> Iterator[tuple[str, Content]]:
    """Yield the role, `user` or `assistant`, and the content of each message."""
    names = _names(conversation)
    for message in conversation:
        if message.ordinal in notes:
            yield "user", notes[message.ordinal]
        if message.original is not None and message.role != "system":
            for told in api_messages(message, "anthropic", left_out_tokens.get(message.ordinal, 0)):
                yield told["role"], told["content"]
        else:
            folded = message.role in {"tool", "system"}
            yield (
                "user" if folded else message.role,
                turn_prefix(message) + message.text if folded else _words(message, names),
            )


def _names(conversation: Sequence[MessageRow]) -> Collection[str]:
    """Return the names of the users in a conversation; none if there is only one, who needs no name."""
    names = {message.name for message in conversation if message.role == "user" and message.name}
    return names if len(names) > 1 else ()


def _words(message: MessageRow, names: Collection[str]) -> str:
    """Return a message's text, with the speaker before it in a group, or if the text looks like engram's own lines."""
    is_like_ours = message.role == "user" and _like_ours.search(message.text) is not None
    return turn_prefix(message) + inside(message.text) if is_like_ours or message.name in names else message.text


def _joined(contents: Sequence[Content]) -> Content:
    """Join the contents of one speaker; tool results come first."""
    texts = [content for content in contents if isinstance(content, str)]
    if len(texts) == len(contents):
        return SECTION_JOINER.join(texts)
    blocks = [
        block
        for content in contents
        for block in ([{"type": "text", "text": content}] if isinstance(content, str) else content)
        if block.get("type") != "text" or block["text"].strip()
    ]
    return sorted(blocks, key=lambda block: block.get("type") != "tool_result")


def _without_end(content: Content | None) -> Content | None:
    if isinstance(content, str):
        return content.rstrip()
    if content and content[-1].get("type") == "text":
        return [*content[:-1], {**content[-1], "text": content[-1]["text"].rstrip()}]
    return content
