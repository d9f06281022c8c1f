"""Gives a prompt what only the app's current messages have: their files, and context around the question. Pure.

Turns and messages are in the format of Chat Completions, or items of the Responses API.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from engram_client.message_limits import FILE_PLACEHOLDER

Json = Mapping[str, Any]

_MARKER_FIELD: Final = "prompt_cache_breakpoint"
_REMOVED_TEXT: Final = "[file removed]"


class AddedContext(NamedTuple):
    """What a hook has put around the user's words for one call."""

    before: str
    words: str
    after: str


def split_context(text: object, words: object) -> AddedContext | None:
    """Return the parts of a text that has more than the user's words. One that lacks them was rewritten or redacted, and counts as it is."""
    if not (isinstance(text, str) and isinstance(words, str) and words.strip()) or text == words:
        return None
    before, found, after = text.rpartition(words)
    return AddedContext(before, words, after) if found else None


def insert_context(turns: Sequence[Json], contexts: Sequence[AddedContext]) -> list[Json]:
    """Return the turns with each context around its words. The last one is kept also if the prompt has shortened those."""
    inserted = list(turns)
    questions = [position for position, turn in enumerate(turns) if turn.get("role") == "user"]
    for number, (before, words, after) in enumerate(reversed(contexts)):
        places = [
            (position, at)
            for position in questions
            for at, part in enumerate(_list_parts(turns[position]))
            if f"\n\n{part.get('text', '').strip()}".endswith(f"\n\n{words.strip()}")
        ]
        if not places and (number or not questions):
            continue
        position, at = places[-1] if places else (questions[-1], None)
        parts = _list_parts(inserted[position])
        if at is None:
            parts.append({"type": "text", "text": f"{before}\n\n{after}".strip()})
        else:
            parts[at] = {
                **parts[at],
                "text": "".join([parts[at]["text"].rpartition(words.strip())[0], before, words, after]),
            }
        is_plain = isinstance(turns[position]["content"], str) and len(parts) == 1
        inserted[position] = {**turns[position], "content": parts[0]["text"] if is_plain else parts}
        questions = [each for each in questions if each < position]
    return inserted


def renew_files(turns: Sequence[Json], list_sent: Callable[[], Sequence[Json]]) -> list[Json]:
    """Return the turns with the app's files: a link may have been signed anew, or a picture removed.

    None is added, since its message may have been erased.
    """
    if not any(map(_list_files, turns)):
        return list(turns)
    sent = list_sent()
    sent_files = [file for message in sent for file in _list_files(message)]
    last_question = next((turn for turn in reversed(turns) if turn.get("role") == "user"), None)
    renewed = []
    for turn in turns:
        own = _find_own_messages(turn, turns, sent) if _list_files(turn) else []
        files = [file for message in own for file in _list_files(message)] if own else sent_files
        # The last turn may also have an earlier question without an answer, which the app does not send again.
        renewed.append(_renew_turn(turn, files, is_own=bool(own), may_remove=turn is not last_question))
    return renewed


def _renew_turn(turn: Json, files: Sequence[Json], *, is_own: bool, may_remove: bool) -> Json:
    paths = set(map(_identify_path, _list_files(turn)))
    if not paths:
        return turn
    spare = iter([file for file in files if _identify_path(file) not in paths] if is_own else ())
    parts = []
    for part in _list_parts(turn):
        current: Json | None = part
        if _is_file(part):
            similar = {_identify(file): file for file in files if _identify_path(file) == _identify_path(part)}
            if len(similar) == 1 and _identify(part) not in similar:
                [current] = similar.values()
            elif not similar and is_own and (may_remove or "text" in part):
                current = next(spare, part if "text" in part else None)
        kind = "input_text" if str(part.get("type")).startswith("input_") else "text"
        marker = {_MARKER_FIELD: part[_MARKER_FIELD]} if _MARKER_FIELD in part else {}
        parts.append({**(current or {"type": kind, "text": _REMOVED_TEXT}), **marker})
    return {**turn, "output" if "output" in turn else "content": parts}


def _find_own_messages(turn: Json, turns: Sequence[Json], sent: Sequence[Json]) -> list[Json]:
    """Return the app's messages that a turn shows; none if another turn or message has the same words."""
    if call_id := _get_call_id(turn):
        results = [message for message in sent if _get_call_id(message) == call_id]
        return results if len(results) == 1 else []
    own = [message for message in sent if _has_words(turn, message)]
    is_repeated = any(sum(_has_words(each, message) for each in group) > 1 for message in own for group in (turns, own))
    return [] if is_repeated else own


def _has_words(turn: Json, question: Json) -> bool:
    """The node sets its own text apart by empty lines."""
    if not turn.get("role") == question.get("role") == "user":
        return False
    shown = "\n\n".join(["", *_list_texts(turn), ""])
    texts = _list_texts(question)
    return bool(texts) and all(f"\n\n{text}\n\n" in shown for text in texts)


def _get_call_id(message: Json) -> object:
    return message.get("call_id") if "output" in message else message.get("tool_call_id")


def _list_parts(message: Json) -> list[Json]:
    content = message.get("output") or message.get("content") or []
    if isinstance(content, str):
        return [{"type": "text", "text": content}]
    return [part for part in content if isinstance(part, dict)] if isinstance(content, list) else []


def _list_texts(message: Json) -> list[str]:
    return [text for part in _list_parts(message) if not _is_file(part) and (text := part["text"].strip())]


def _list_files(message: Json) -> list[Json]:
    is_input = message.get("role") == "user" or _get_call_id(message)
    return list(filter(_is_file, _list_parts(message))) if is_input else []


def _is_file(part: Json) -> bool:
    return "text" not in part or FILE_PLACEHOLDER.fullmatch(part["text"]) is not None


def _identify(part: Json) -> str:
    """Return a file's link or data, or else all that its part says."""
    texts = list(_walk_texts({name: value for name, value in part.items() if name != _MARKER_FIELD}))
    return next((text for text in texts if text.startswith(("https:", "http:", "data:"))), str(sorted(texts)))


def _identify_path(part: Json) -> str:
    """A link's query may be a signature, which expires."""
    identity = _identify(part)
    return identity.partition("?")[0] if identity.startswith("http") else identity


def _walk_texts(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict):
        for each in value.values():
            yield from _walk_texts(each)
