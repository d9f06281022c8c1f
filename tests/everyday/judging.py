"""Checks a context against the expectations of a situation, from the point of view of a reader of the context."""

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from tests.everyday.playing import ReceivedContext
from tests.everyday.situation import Expectation

_DATE = re.compile(r"\d{4}-\d\d-\d\d")
_SPEAKER = re.compile(r"^(?:\s*- )?(?:\[[^\]]*\] )?[^:\n]{1,60}: ", re.MULTILINE)
_QUOTE_MARKS: Final = " >|"

HEADINGS: Final = {
    "Core memories:": "facts",
    "Summary:": "summary",
    "Memories:": "memories",
    "Conversation:": "conversation",
}
"""The headings that engram writes, each mapped to its section. An empty section has no heading."""


def collapse_whitespace(text: str) -> str:
    """Return `text` on one line, so that line breaks do not affect comparisons."""
    return " ".join(text.split())


def is_shown(context: ReceivedContext, words: str, section: str | None = None) -> bool:
    """Return whether `words` occur in the context and, if `section` is given, in a text that this section includes."""
    if section and not any(words in collapse_whitespace(text) for text in context.texts_by_section.get(section, ())):
        return False
    return words in collapse_whitespace(context.text)


def _check_shows(expectation: Expectation, context: ReceivedContext) -> str | None:
    present = [words for words in expectation.words if is_shown(context, words, expectation.section)]
    if len(present) >= expectation.number:
        return None
    return f"missing: {expectation}" + (f" (shown: {len(present)})" if expectation.number > 1 else "")


def _check_hides(expectation: Expectation, context: ReceivedContext) -> str | None:
    present = [words for words in expectation.words if is_shown(context, words, expectation.section)]
    return (
        f"too much: {' | '.join(present)}" + (f", in {expectation.section}" if expectation.section else "")
        if present
        else None
    )


def _check_at_most(expectation: Expectation, context: ReceivedContext) -> str | None:
    present = [words for words in expectation.words if is_shown(context, words, expectation.section)]
    return f"more than {expectation.number} of: {' | '.join(present)}" if len(present) > expectation.number else None


def _check_memory_count(expectation: Expectation, context: ReceivedContext) -> str | None:
    is_small_talk = expectation.kind == "small talk"
    count = context.asides if is_small_talk else len(context.texts_by_section.get("memories", ()))
    way, limit = expectation.words[0].removeprefix("at ").split()
    is_right = count >= int(limit) if way == "least" else count <= int(limit)
    what = "memories that have nothing to do with it" if is_small_talk else "memories"
    return None if is_right else f"{count} {what}, expected {expectation.words[0]}"


def _check_outdated_order(expectation: Expectation, context: ReceivedContext) -> str | None:
    """Allow outdated text only where its position or the dates show a reader that its replacement is newer."""
    old, new = expectation.words
    text = collapse_whitespace(context.text)
    newest = text.rfind(new)
    for match in re.finditer(re.escape(old), text):
        if newest < 0:
            return f"outdated, without what came after it: {old}"
        if match.start() > newest and _find_preceding_date(text, match.start()) >= _find_preceding_date(text, newest):
            return f"reads as if it were newer than {new!r}: {old}"
    return None


def _find_preceding_date(text: str, position: int) -> str:
    return max(_DATE.findall(text, 0, position)[-1:], default="")


def _check_speaker(expectation: Expectation, context: ReceivedContext) -> str | None:
    speaker, words = expectation.kind.removeprefix("said by "), expectation.words[0]
    for match in re.finditer(re.escape(words), context.text):
        begins = max((label.start() for label in _SPEAKER.finditer(context.text, 0, match.start() + 1)), default=0)
        if re.search(rf"\b{re.escape(speaker)}\b[^:\n]*:", context.text[begins : match.start()]):
            return None
    return f"does not say that {speaker} said: {words}"


def _check_own_line(expectation: Expectation, context: ReceivedContext) -> str | None:
    lines = [line.strip(_QUOTE_MARKS) for line in context.text.splitlines()]
    missing = [words for words in expectation.words if not any(line.startswith(words) for line in lines)]
    return f"no line of its own: {' | '.join(missing)}" if missing else None


def _check_only_quoted(expectation: Expectation, context: ReceivedContext) -> str | None:
    """Check that the words cannot be mistaken for a line written by engram.

    Engram's own lines begin at the margin. Below a memory, the lines of other speakers are indented by two spaces.
    """
    own = [heading for heading, section in HEADINGS.items() if context.texts_by_section.get(section)]
    is_conversation = False
    for line in context.text.splitlines():
        indented = len(line) - len(line.lstrip())
        if line in own:
            own.remove(line)
            is_conversation = line == "Conversation:"
        elif indented <= (0 if is_conversation else 2) and line.strip().startswith(tuple(expectation.words)):
            return f"can be taken for a line of engram's own: {line}"
    return None


_JUDGES: Final[Mapping[str, Callable[[Expectation, ReceivedContext], str | None]]] = {
    "shows": _check_shows,
    "not": _check_hides,
    "at most": _check_at_most,
    "memories": _check_memory_count,
    "small talk": _check_memory_count,
    "outdated": _check_outdated_order,
    "line": _check_own_line,
    "quoted": _check_only_quoted,
}


def find_faults(expectations: Sequence[Expectation], context: ReceivedContext) -> list[str]:
    """Return a description of each expectation that the context fails. The list is empty for a good context."""
    judged = [
        _JUDGES.get(expectation.kind, _check_speaker)(expectation, context)
        for expectation in expectations
        if expectation.budget in (None, context.budget)
    ]
    return [fault for fault in judged if fault]
