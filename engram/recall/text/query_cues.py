"""Cues in queries and messages: speaker, question, time."""

import re
from collections.abc import Collection
from itertools import filterfalse

from engram.events import Role
from engram.recall.text import date_words
from engram.recall.text.terms import MONTHS, WEEKDAYS, split_words, strip_contractions
from engram.recall.text.times import translation

QUESTION_TAIL_CHARS = 200
"""A question mark this near to a text's end means that the text asks for an answer."""

QUERY_CHARS_MAX = 4096
"""How much of a query is searched for cues: a question fits, and a pasted document costs nothing."""

NAME_CHARS_MAX = 60
"""A longer text before a colon is a sentence, not a speaker's name."""

_QUESTION_MARKS = "?\uff1f\u061f\u037e"
"""Latin, East Asian, Arabic, Greek."""
_FOREIGN_QUESTION_MARK = re.compile(f"[{_QUESTION_MARKS}¿\u055e\u1367]|[\u0386-\u03ce];")
"""Also Spanish, Armenian and Ethiopic, and the semicolon that Greek keyboards have for it."""
_SPEAKER = re.compile(r"[^\W\d_][\w.'-]*(?: [^\W\d_][\w.'-]*){0,2}(?=: )")
_TIME_QUESTION = re.compile(
    r"\b(?:when|how long|how many (?:days|weeks|months|years)|(?:what|which) (?:date|day|month|year|time)"
    rf"|{date_words.TIME_QUESTION_PATTERN}|{translation.TIME_QUESTION_PATTERN})\b"
)
_UNSPACED_TIME_QUESTION = re.compile(translation.UNSPACED_TIME_QUESTION_PATTERN)
_SPEECH_VERBS = (
    "recommend suggest mention tell say give list provide advise propose explain share describe create write make"
)
_PAST_SPEECH_VERBS = (
    "recommended suggested mentioned told said gave given listed provided advised proposed explained shared described "
    "created wrote written made"
)
_ASSISTANT_QUESTION = re.compile(
    rf"\bdid you (?:\w+ )?(?:{'|'.join(_SPEECH_VERBS.split())})\b"
    rf"|\byou(?:'ve| have| had)?(?: \w+)? (?:{'|'.join(_PAST_SPEECH_VERBS.split())})\b"
    r"|\bremind me (?:of )?what you\b|\bour (?:previous|last|earlier|past) (?:conversation|chat|discussion)\b"
    rf"|\b(?:{date_words.ASSISTANT_QUESTION_PATTERN})\b"
)
_SPEAKING_ROLES = ("user", "assistant")
_RELATIVE_TIME_WORDS = "yesterday today tonight tomorrow ago days week weeks weekend month months year years"
_TIME_WORDS = frozenset(
    {
        *MONTHS,
        *WEEKDAYS,
        *map(str, range(1900, 2100)),
        *_RELATIVE_TIME_WORDS.split(),
        *date_words.TIME_WORDS,
        *translation.TIME_WORDS,
    }
) - {"may"}
"""A text with one of these says when something was. "may" is left out: it is mostly the verb."""


def is_question(text: str) -> bool:
    """Whether a message asks something, so that the next one may hold the answer."""
    end = text[-QUESTION_TAIL_CHARS:]
    return any(map(end.__contains__, _QUESTION_MARKS))


def has_question_mark(text: str) -> bool:
    """Whether a text has the question mark of any script, anywhere."""
    return "?" in text or (not text.isascii() and _FOREIGN_QUESTION_MARK.search(text) is not None)


def mentions_time(text_words: Collection[str]) -> bool:
    """Whether a message with these words (of `terms.words`) says when something was."""
    return not _TIME_WORDS.isdisjoint(text_words)


def is_time_question(query: str) -> bool:
    """Whether a query asks for a time or a duration."""
    plain = query[:QUERY_CHARS_MAX].lower()
    return _TIME_QUESTION.search(plain) is not None or (
        not plain.isascii() and _UNSPACED_TIME_QUESTION.search(plain) is not None
    )


def asks_about_assistant(query: str) -> bool:
    """Whether a query asks what the one it is put to has said before: "what did you suggest?"."""
    return _ASSISTANT_QUESTION.search(query[:QUERY_CHARS_MAX].lower()) is not None


def identify_speaker(name: str | None, text: str, role: Role) -> str:
    """Return who speaks, lower-case: the given name, else the one before the text as in "Melanie: Hi", else the role.

    "" for systems and tools: in a query these words mostly mean other things.
    """
    if name is None:
        name = extract_speaker_prefix(text)
        if not name:
            return role if role in _SPEAKING_ROLES else ""
    return " ".join(split_words(name[:NAME_CHARS_MAX]))


def extract_speaker_prefix(text: str) -> str:
    """Return the name of the speaker at the beginning of a text, as it is written; "" if there is none."""
    start = text[:NAME_CHARS_MAX]
    match = _SPEAKER.match(start) if ": " in start else None
    return "" if match is None else match.group()


def find_named_speakers(query: str, speakers: Collection[str]) -> set[str]:
    """Return the speakers that a query names, by their whole name or else by its first word.

    A whole name wins: "John Smith" is not also "John Doe". So does a name that the query does not write in lower case: labels such as
    "To: " and "Title: " look like speakers, and a large scope has one for most words.
    """
    query = query[:QUERY_CHARS_MAX]
    if query.isascii():  # most name nobody, which shows without their words
        letters = query.lower().replace("'", "")
        if not any(name and name.partition(" ")[0] in letters for name in speakers):
            return set()
    padded_words = f" {' '.join(map(strip_contractions, split_words(query)))} "
    full_name_matches = {name for name in speakers if name and f" {name} " in padded_words}
    names = full_name_matches or {name for name in speakers if name and f" {name.partition(' ')[0]} " in padded_words}
    if len(names) <= 1:
        return names
    capitalized = set(map(strip_contractions, split_words(" ".join(filterfalse(str.islower, query.split())))))
    return {name for name in names if name.partition(" ")[0] in capitalized} or names
