"""The chat that an app shows, as engram's messages, and what a node needs to compare it with its session. Pure."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache
from hashlib import sha256
from typing import Any, Final, NamedTuple

from engram_client.http.call import encode_json
from engram_client.model_families import drop_claude_thinking
from engram_client.wire import ChatComparison

Json = Mapping[str, Any]

STOPPED_MARK: Final = " [… stopped]"
"""Ends an answer that was cut off: "Take 50" may have been about to become "Take 500 mg"."""

_TEXT_CHARACTERS_MAX: Final = 50_000
_CHAT_CHARACTERS_MAX: Final = 600_000
"""So much is sent for a comparison, ..."""
_COMPARED_CHARACTERS: Final = 20_000
"""... and so much of each text is compared."""


class AppChat(NamedTuple):
    """A chat, of which only the messages that are needed are converted."""

    length: int
    encode: Callable[[int], Sequence[Json]]
    """Returns the message at a position, in pieces if it is long; none if it is not to be stored."""

    @classmethod
    def of(cls, messages: Sequence[Any], encode: Callable[[Any], Sequence[Json]]) -> "AppChat":
        """Return the chat of a framework's messages."""
        return cls(len(messages), cache(lambda position: encode(messages[position])))

    def outline(self, count_max: int, as_stored: Callable[[str], str]) -> list[Json]:
        """Return what is compared of the last messages."""
        outlines: list[Json] = []
        room = _CHAT_CHARACTERS_MAX
        for position in reversed(range(max(0, self.length - count_max), self.length)):
            outlines.append(_outline_message(self.encode(position), as_stored))
            if (room := room - len(outlines[-1].get("text", ""))) < 0:
                break
        return outlines[::-1]

    def list_missing(self, comparison: ChatComparison, offset: int) -> Iterator[Json]:
        """Yield what a comparison of the messages from `offset` on has found missing."""
        missing = comparison.missing
        if comparison.needs_earlier and missing and missing[0].position == 0:  # the session takes the whole chat
            for position in range(offset):
                yield from map(drop_claude_thinking, self.encode(position))
        encoded = [(each, pieces) for each in missing if (pieces := self.encode(offset + each.position))]
        question = max((at for at, (_, pieces) in enumerate(encoded) if pieces[0].get("role") == "user"), default=0)
        for at, (each, (first, *rest)) in enumerate(encoded):
            data = {**(first.get("data") or {}), **each.data}
            message = {**first, **each.fields, "data": data or None}
            yield drop_claude_thinking(message) if at < question else message  # a missed turn had no prompt
            yield from ({**piece, "id": f"{message['id']}#{number}"} for number, piece in enumerate(rest, 1))


def _outline_message(pieces: Sequence[Json], as_stored: Callable[[str], str]) -> Json:
    """It takes a message of Chat Completions, or an item of the Responses API."""
    message = pieces[0] if pieces else {}
    outline = {"role": message.get("role"), "id": message.get("id")}
    if "output" in message or outline["role"] == "tool":
        call_id = message.get("tool_call_id") or message.get("call_id")
        return {**outline, "role": "tool", "call_ids": [call_id] if call_id else []}
    calls = [call["id"] for call in message.get("tool_calls") or ()] or filter(None, [message.get("call_id")])
    if call_ids := list(calls):
        return {**outline, "role": "assistant", "call_ids": call_ids}
    if outline["role"] not in {"user", "assistant"}:
        return {**outline, "role": "system"}
    parts = [part for piece in pieces for part in _list_parts(piece.get("content"))]
    text = as_stored("".join(part.get("text") or part.get("refusal") or "" for part in parts))
    unseen = [
        text[_COMPARED_CHARACTERS:],
        *(encode_json(part).partition(b"?")[0] for part in parts if "text" not in part),
    ]
    digest = sha256(encode_json(unseen)).hexdigest()[:16] if any(unseen) else ""  # a link's query may be renewed
    return {**outline, "text": text[:_TEXT_CHARACTERS_MAX], "digest": digest}


def _list_parts(content: str | Sequence[Json] | None) -> Sequence[Json]:
    return [{"text": content}] if isinstance(content, str) else content or ()
