"""The search query of a context: the client's or the user's last message, with the turns before it if it is a short answer. Pure.

In doubt, a time only adds: any request gets the past period that it names, and only a question for nothing else loses other memories.
"""

import math
import re
from collections.abc import Sequence
from datetime import tzinfo
from operator import attrgetter
from typing import Final, NamedTuple

from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import has_user_text, speaker_role, visible_text
from engram.recall.context.layout.find_question import find_question_span
from engram.recall.text import query_cues
from engram.recall.text.first_person import has_first_person, is_about_addressee, is_about_author, remove_whole_person
from engram.recall.text.questions import has_question_clause
from engram.recall.text.requests import asks_for_something
from engram.recall.text.small_talk import (
    CHARACTERS_MAX,
    compute_specificity,
    has_back_reference,
    is_mere_reply,
    is_pleasantry,
    is_small_talk,
    lacks_subject,
    resembles_small_talk,
    translate_roughly,
)
from engram.recall.text.terms import split_words
from engram.recall.text.text_cache import cache_by_text
from engram.recall.text.times.parsing import ParsedTimes, TimeSpan, parse_times
from engram.recall.text.translation import is_foreign

EDGE_CHARACTERS: Final = 4_096
"""A message can be a whole document. Then the query is the question found in it, and this much of its beginning and of its end."""

KEYWORDS_MAX: Final = 3
"""A client's query of at most so many words is taken as keywords to find in memory, not as a question about the world."""

TURNS_MAX: Final = 4
"""Messages before a short answer that may say what it answers."""

TURN_CHARACTERS: Final = 600
"""Characters read from the end of each of them: an assistant asks there."""

VAGUE_SPECIFICITY_MAX: Final = 6.0
"""A text that is less specific than this (`small_talk.compute_specificity`) has hardly a subject: "can you make it more polite?", ..."""

SUBJECTLESS_SPECIFICITY_MAX: Final = 3.0
"""... and one below this has none: "where did we leave off?"."""

WORDLESS_SPECIFICITY_MAX: Final = 0.5
"""Below this it has only the commonest words."""

KEYWORD_SPECIFICITY_MIN: Final = 1.5
"""A client's short query that is as specific as this names a subject: "tea", but not "go on"."""

EARLY_MESSAGES: Final = 12
"""A conversation with more messages does not resume the previous one."""

_SENTENCE_END: Final = re.compile(r"(?<=[^\W\d]{4}[.!?]) |(?<=\?) |(?<=[。\uff01\uff1f])")
"""Not after a number or a short form, which may be a part of a date: "7. Mai", "Sep. 3"."""

_SEARCH_PHRASE: Final = re.compile(
    r"(?i)(?:what|where|who|which|how|i (?:want|need)(?! to)|(?:my|our) (?:\w++ ){1,2}(?:from|of|for))\b"
)
"""The beginning of what somebody looks for, without a question: "what I ate on Monday", "my notes from May"."""


class ContextQuery(NamedTuple):
    """The search query of a context, and what kind of question it is."""

    text: str
    message: MessageRow | None
    """The message with the question; None if the client gave a query."""
    own_text: str
    """The question without the turns before it."""
    is_personal: bool
    """Whether it is about the one who asks, so that memories are needed."""
    includes_previous_turns: bool = False
    """Whether it is a short answer with the turns before it."""
    period: Sequence[TimeSpan] = ()
    """The times that it names, as far as they have begun."""
    is_period_certain: bool = False
    """Whether those are surely the times that it means. Otherwise they only add messages."""
    is_mostly_about_period: bool = False
    """Whether its other words have hardly a subject: "Summarize last week"."""
    is_only_about_period: bool = False
    """Whether it asks for nothing but what was said then, so that guesses and weak matches can be left out."""
    looks_ahead: bool = False
    """Whether it names a time that may be to come, for which something may have been planned."""
    may_resume: bool = False
    """Whether it may resume the user's previous conversation."""
    is_profile_question: bool = False
    """Whether it asks about the user, with no word to search for: "What do you know about me?"."""
    is_mere_reply: bool = False
    """Whether it only agrees or chooses: "Yes, do it"."""
    offer: str = ""
    """With `is_mere_reply`: the assistant's question that it answers."""

    @property
    def may_ask_for_all(self) -> bool:
        """Whether it may ask for a list or a total.

        The next entry of a log asks for nothing, and "What have you been up to?" for nothing of the user's. A long text
        has many subjects, and so matches by chance.
        """
        if len(self.own_text) > CHARACTERS_MAX:
            return False
        return (
            self.message is None
            or bool(self.period)
            or any(map(_may_ask_for_memories, _SENTENCE_END.split(self.own_text)))
        )

    @property
    def takes_guesses(self) -> bool:
        """False for small talk. An "ok" that answers is none."""
        return not (is_pleasantry(self.text) or resembles_small_talk(self.own_text, with_addressee=True))


class _QueriedPeriod(NamedTuple):
    spans: Sequence[TimeSpan] = ()
    is_bare: bool = False
    is_whole_question: bool = False
    looks_ahead: bool = False
    is_certain: bool = False


def build_context_query(
    query: str | None, messages: Sequence[MessageRow], before: Sequence[MessageRow], now_ms: int, time_zone: tzinfo
) -> ContextQuery | None:
    """Return the search query: `query`, else the last of `messages`, which follow those `before`; None if there is nothing to search for.

    Times are relative to `now_ms`, in `time_zone`.
    """
    if query is not None and query.strip():
        text, question_message = query, None
    elif messages:
        text, question_message = visible_text(messages[-1]), messages[-1]
    else:
        return None
    if is_small_talk(text) or _is_opening_pleasantry(question_message):
        return None
    is_about_writer, is_reply = is_about_author(text), is_mere_reply(text)
    is_keywords = question_message is None and len(text.split(maxsplit=KEYWORDS_MAX)) <= KEYWORDS_MAX
    period = _find_queried_period(text, now_ms, time_zone, is_query=question_message is None)
    conversation = (*messages, *before)
    names_subject = _names_subject(text)
    is_search = is_keywords or (question_message is None and messages and not is_about_addressee(text))  # and no turn
    stands_alone = period.is_whole_question or (is_search and names_subject)
    turns = () if stands_alone else _collect_previous_turns(text, conversation)
    is_early = not (period.spans or period.looks_ahead or is_pleasantry(text)) and all(
        message.ordinal < EARLY_MESSAGES for message in conversation
    )
    is_opening = is_early and not any(_has_subject(each, text) for each in conversation)
    specificity_score = compute_specificity(text) if is_early else math.inf
    is_wordless = is_opening and not turns and specificity_score < WORDLESS_SPECIFICITY_MAX
    if profile_query := _build_profile_query(text, question_message, is_wordless_opening=is_wordless):
        return profile_query
    if is_opening:
        may_resume = _is_vague(text, specificity_score) and not (is_keywords and names_subject)
    else:
        may_resume = is_about_writer and specificity_score < SUBJECTLESS_SPECIFICITY_MAX
    return ContextQuery(
        text="\n".join([*(visible_text(turn)[-TURN_CHARACTERS:] for turn in turns), _abridge_long_text(text)]),
        message=question_message,
        own_text=text,
        is_personal=is_keywords or is_about_writer or any(map(_is_about_user, turns)),
        includes_previous_turns=bool(turns),
        period=period.spans,
        is_period_certain=period.is_certain,
        is_mostly_about_period=period.is_bare,
        is_only_about_period=period.is_whole_question,
        looks_ahead=period.looks_ahead,
        may_resume=may_resume and not (is_reply and not turns),
        is_mere_reply=is_reply,
        offer=_find_offer(turns) if is_reply else "",
    )


@cache_by_text
def _may_ask_for_memories(sentence: str) -> bool:
    if is_about_addressee(sentence) and not is_about_author(sentence):
        return False
    return asks_for_something(sentence) or has_question_clause(sentence)


def _names_subject(text: str) -> bool:
    return compute_specificity(text) >= KEYWORD_SPECIFICITY_MIN and not has_back_reference(text[:CHARACTERS_MAX])


def _find_offer(turns: Sequence[MessageRow]) -> str:
    if not turns or turns[-1].role != "assistant":
        return ""
    text = visible_text(turns[-1])[-TURN_CHARACTERS:]
    return text if query_cues.is_question(text) else ""


def _build_profile_query(text: str, message: MessageRow | None, *, is_wordless_opening: bool) -> ContextQuery | None:
    """Return the query for a text that asks about the user, with no word to search for; None for any other text.

    "Tell me about myself" means the same anywhere in a conversation. A question of only the commonest words must open
    the conversation, and may as well resume the previous one.
    """
    if len(text) > CHARACTERS_MAX:
        return None
    query = ContextQuery(text, message, text, is_personal=True, is_profile_question=True)
    rest = remove_whole_person(text)
    if rest is not None and (compute_specificity(rest) or not has_back_reference(rest)):  # not "Is that about me?"
        words = split_words(rest)
        # The rarest word may be the verb for knowing or telling. A second one names who else knows or tells, unless the assistant is meant.
        others = sum(sorted(map(compute_specificity, words))[:-1])
        if not others or (others < SUBJECTLESS_SPECIFICITY_MAX and (is_about_addressee(rest) or "me" in words)):
            return query
    if is_wordless_opening and is_about_author(text) and query_cues.is_question(text):
        return query._replace(may_resume=True)
    return None


def _is_opening_pleasantry(message: MessageRow | None) -> bool:
    """Return whether a conversation begins with "morning" or the like. Later, "ok" and "fine" answer something."""
    return (
        message is not None
        and message.ordinal == 0
        and message.text.strip(" .!").isalpha()
        and is_pleasantry(message.text)
    )


def _is_about_user(turn: MessageRow) -> bool:
    return is_about_author(turn.text) if has_user_text(turn) else is_about_addressee(turn.text)


def _has_subject(message: MessageRow, question: str) -> bool:
    """Return whether a message gives the conversation a subject before the `question`."""
    text = message.text
    return has_user_text(message) and text != question and not _is_vague(text, compute_specificity(text))


def _is_vague(text: str, specificity_score: float) -> bool:
    return specificity_score < SUBJECTLESS_SPECIFICITY_MAX or (
        specificity_score < VAGUE_SPECIFICITY_MAX and has_back_reference(text)
    )


def _find_queried_period(text: str, now_ms: int, time_zone: tzinfo, *, is_query: bool) -> _QueriedPeriod:
    """Return the times that a request names. In a pasted text, only those of its question count."""
    request = text
    if len(text) > CHARACTERS_MAX:
        place = find_question_span(text)
        request = "" if place is None else text[place.start : place.end]
    parsed = parse_times(request, now_ms, time_zone, is_loose=True)
    if not parsed.spans or (not is_query and _is_report(request, parsed)):
        return _QueriedPeriod()
    spans = [span for span in parsed.spans if span.start_ms <= now_ms]
    specificity_score = compute_specificity(translate_roughly(parsed.rest) or parsed.rest)
    is_bare = request == text and specificity_score < VAGUE_SPECIFICITY_MAX
    # "Order the same as yesterday" needs the allergy, and a mere "yesterday" answers something.
    is_asked = has_question_clause(text) or (not specificity_score and (is_query or query_cues.is_question(text)))
    is_past = parsed.is_certain and not parsed.may_be_coming
    return _QueriedPeriod(
        spans,
        is_bare,
        is_bare and is_asked and is_past,
        looks_ahead=is_bare and parsed.may_be_coming,
        is_certain=parsed.is_certain,
    )


def _is_report(text: str, parsed: ParsedTimes) -> bool:
    """Return whether a text plainly asks for nothing: "I ran yesterday", "Ran 5 km today"."""
    sentences = _SENTENCE_END.split(text)
    clauses = [*sentences, text.rpartition(", ")[2]]
    if _SEARCH_PHRASE.match(text) or any(asks_for_something(each) or has_question_clause(each) for each in clauses):
        return False
    return (parsed.may_be_coming and bool(parsed.days)) or (
        has_first_person(split_words(parsed.rest)[:1]) and not is_foreign(text)
    )


def _collect_previous_turns(text: str, messages: Sequence[MessageRow]) -> Sequence[MessageRow]:
    """Return the messages that a question needs to be understood, back to what the user asked; greetings do not help."""
    last = max(filter(has_user_text, messages), key=attrgetter("ordinal"), default=None)
    is_stored = last is not None and last.text.strip() == text.strip()  # a query may not be yet
    end = last.ordinal if last and is_stored else math.inf
    # A tool's output would only find more output of that tool.
    spoken = (message for message in messages if speaker_role(message) != "tool")
    earlier = {message.ordinal: message for message in spoken if message.ordinal < end and message.text}
    if not earlier or not lacks_subject(text):
        return ()
    turns: list[MessageRow] = []
    for ordinal in sorted(earlier, reverse=True)[:TURNS_MAX]:
        turn = earlier[ordinal]
        if has_user_text(turn) and is_small_talk(turn.text):
            return turns if any(compute_specificity(each.text) >= VAGUE_SPECIFICITY_MAX for each in turns) else ()
        turns.insert(0, turn)
        if has_user_text(turn) and not lacks_subject(turn.text):
            break
    return turns


def _abridge_long_text(text: str) -> str:
    if len(text) <= 2 * EDGE_CHARACTERS:
        return text
    span = find_question_span(text)
    question = "" if span is None else text[span.start : span.end]
    return f"{question}\n{text[:EDGE_CHARACTERS]}\n{text[-EDGE_CHARACTERS:]}".lstrip()
