"""The search query of a context: the client's, or the user's last message, with the turns before it if it is a short answer. Pure."""

import math
import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker import user_speaks
from engram.recall.context.find_question import asking
from engram.recall.ranking.rank import DAY_MS
from engram.recall.text import date_parsing, query_cues
from engram.recall.text.date_parsing import Span
from engram.recall.text.first_person import has_first_person, is_of_reader, is_of_writer
from engram.recall.text.small_talk import (
    CHARACTERS_MAX,
    is_pleasantry,
    is_small_talk,
    needs_previous_turns,
    points_back,
    specificity,
)
from engram.recall.text.terms import words

EDGE_CHARACTERS: Final = 4_096
"""A message can be a whole document. Then the query is the question found in it, and this much of its beginning and of its end."""

KEYWORDS_MAX: Final = 3
"""A client's query of at most so many words is taken as keywords to find in memory, not as a question about the world."""

TURNS_MAX: Final = 4
"""Messages before a short answer that may say what it answers."""

TURN_CHARACTERS: Final = 600
"""Characters read from the end of each of them: an assistant asks there."""

VAGUE_MAX: Final = 6.0
"""A text that is less specific than this (`small_talk.compute_specificity`) has hardly a subject: "can you make it more polite?", ..."""

SUBJECTLESS_MAX: Final = 3.0
"""... and one below this has none: "where did we leave off?"."""

WORDLESS_MAX: Final = 0.5
"""Below this it has only the commonest words."""

KEYWORD_MIN: Final = 1.5
"""A client's short query that is as specific as this names a subject: "tea", but not "go on"."""

EARLY_MESSAGES: Final = 12
"""A conversation with more messages does not resume the previous one."""

LONG_PERIOD_MS: Final = 14 * DAY_MS
"""A sample of a longer period seldom has the subject of a question: "where have I travelled this year?"."""

PERIOD_WORDS_MIN: Final = 4
"""A shorter message with a time, unless it is a question, answers one: "on friday please"."""

_SENTENCE_END: Final = re.compile(r"(?<=[^\W\d]{4}[.!?]) |(?<=\?) ")
"""Not after a number or a short form, which may be a part of a date: "7. Mai", "Sep. 3"."""


class Question(NamedTuple):
    """The search query of a context, and what kind of question it is."""

    text: str
    asked: MessageRow | None
    """The message with the question; None if the client gave a query."""
    is_personal: bool
    """Whether it is about the one who asks, so that memories are needed."""
    has_turns: bool = False
    """Whether it is a short answer with the turns before it."""
    period: Sequence[Span] = ()
    """The times that it names, if it is about little else."""
    may_resume: bool = False
    """Whether it may resume the user's previous conversation."""
    is_open: bool = False
    """Whether it opens a conversation by asking about the user, with no word to search for: "What do you know about me?"."""


def question_of(
    query: str | None, messages: Sequence[MessageRow], before: Sequence[MessageRow], now_ms: int, ahead_min: int
) -> Question | None:
    """Return the search query: `query`, else the last of `messages`, which follow those `before`; None if there is nothing to search for.

    Times are relative to `now_ms`, in the time zone of `utc_offset_min`.
    """
    if query is not None and query.strip():
        text, asked = query, None
    elif messages:
        text, asked = messages[-1].text, messages[-1]
    else:
        return None
    if is_small_talk(text):
        return None
    is_keywords = asked is None and len(text.split(maxsplit=KEYWORDS_MAX)) <= KEYWORDS_MAX
    is_about_writer = is_of_writer(text)
    sentences = _SENTENCE_END.split(text) if len(text) <= CHARACTERS_MAX else ()
    period = next(filter(None, (_period(each, now_ms, ahead_min, is_query=asked is None) for each in sentences)), ())
    turns = () if asked is None or period else _turns_before(asked, (*messages, *before))
    conversation = (*messages, *before)
    is_early = not (period or is_pleasantry(text)) and all(message.ordinal < EARLY_MESSAGES for message in conversation)
    is_opening = is_early and not any(_has_subject(each, text) for each in conversation)
    specific = specificity(text) if is_early else math.inf
    if is_opening:
        may_resume = specific < KEYWORD_MIN if is_keywords and not points_back(text) else _is_vague(text)
    else:
        may_resume = is_about_writer and specific < SUBJECTLESS_MAX
    is_open = is_opening and not turns and is_about_writer and specific < WORDLESS_MAX and query_cues.asks(text)
    is_personal = (
        is_keywords
        or is_about_writer
        or any(is_of_writer(turn.text) if user_speaks(turn) else is_of_reader(turn.text) for turn in turns)
    )
    searched = "\n".join([*(turn.text[-TURN_CHARACTERS:] for turn in turns), _ends(text)])
    return Question(searched, asked, is_personal, bool(turns), period, may_resume, is_open)


def _has_subject(message: MessageRow, question: str) -> bool:
    """Return whether a message gives the conversation a subject before the `question`."""
    return user_speaks(message) and message.text != question and not _is_vague(message.text)


def _is_vague(text: str) -> bool:
    specific = specificity(text)
    return specific < SUBJECTLESS_MAX or (specific < VAGUE_MAX and points_back(text))


def _period(text: str, now_ms: int, ahead_min: int, *, is_query: bool) -> Sequence[Span]:
    """Return the times that a sentence names, if it asks about little else."""
    named = date_parsing.read_loosely(text, now_ms, ahead_min)
    if not named.spans:
        return ()
    specific, asks = specificity(named.rest), query_cues.asks(text)
    is_long = any(span.end_ms - span.start_ms > LONG_PERIOD_MS for span in named.spans)
    found = words(text)
    is_answer = not is_query and len(found) < PERIOD_WORDS_MIN
    is_statement = not asks and (is_answer or has_first_person(found[:1]))
    if is_statement or specific >= (SUBJECTLESS_MAX if is_long else VAGUE_MAX):
        return ()
    if not specific or is_of_writer(text):
        return named.spans
    # "On Friday" and "today" are mostly said of plans and of the world: "book a table for Friday", "what is the weather today?".
    if date_parsing.has_ambiguous_weekday(text) and not (asks and specific < SUBJECTLESS_MAX):
        return ()
    return named.spans if all(span.end_ms <= now_ms for span in named.spans) else ()


def _turns_before(last: MessageRow, messages: Sequence[MessageRow]) -> Sequence[MessageRow]:
    """Return the messages that `last` needs to be understood, back to what the user asked; greetings do not help."""
    earlier = {message.ordinal: message for message in messages if message.ordinal < last.ordinal and message.text}
    if not earlier or not needs_previous_turns(last.text):
        return ()
    turns: list[MessageRow] = []
    for ordinal in sorted(earlier, reverse=True)[:TURNS_MAX]:
        turn = earlier[ordinal]
        if user_speaks(turn) and is_small_talk(turn.text):
            return turns if any(specificity(each.text) >= VAGUE_MAX for each in turns) else ()
        turns.insert(0, turn)
        if user_speaks(turn) and not needs_previous_turns(turn.text):
            break
    return turns


def _ends(text: str) -> str:
    if len(text) <= 2 * EDGE_CHARACTERS:
        return text
    place = asking(text)
    asked = "" if place is None else text[place.start : place.end]
    return f"{asked}\n{text[:EDGE_CHARACTERS]}\n{text[-EDGE_CHARACTERS:]}".lstrip()
