"""Finds the files that a request means without their full names: "Summarize this", "the attached document", "my lease". Pure."""

import re
from collections.abc import Iterable, Sequence
from heapq import nlargest
from operator import attrgetter
from typing import Final, NamedTuple

from engram.recall.text.languages import ENGLISH_MARKER_WORDS, FUNCTION_WORDS_BY_LANGUAGE
from engram.recall.text.query_cues import QUERY_CHARS_MAX
from engram.recall.text.terms import extract_query_terms, hash_terms, split_words

PRONOUN_AGE_MS_MAX: Final = 60 * 60 * 1000
NOUN_AGE_MS_MAX: Final = 24 * PRONOUN_AGE_MS_MAX
"""How long after its upload a file is "this", and "the document"."""

BATCH_MS: Final = 5 * 60 * 1000
"""Files that were added within this time before the newest are "these files"."""

FILES_MAX: Final = 10
NAMESAKES_MAX: Final = 3
"""If more files have the words of a request in their names, those are a subject and no name."""

REQUEST_CHARACTERS_MAX: Final = 200
"""A longer request brings its own text to summarize."""

_NOUN: Final = r"(?:file|document|doc|pdf|attachment|upload|spreadsheet|workbook|presentation|deck)(?P<plural>s)?"
_ADDED: Final = "(?:uploaded|attached|added|sent|shared|gave|given)"
_MENTION: Final = re.compile(
    r"\b(?:this|that|these|those|attached|(?P<article>the|my)|(?P<question>what|which))"
    rf"(?P<adjective> (?:{_ADDED}|new|latest|last))? {_NOUN}\b"
    rf"(?P<clause>(?: that)? i(?:['\u2019]ve| have)?(?: just)? {_ADDED}(?: you)?\b)?",
    re.IGNORECASE,
)

_LISTING: Final = re.compile(
    rf"\b(?:(?P<question>what|which)|how many|any|list|show|names of)(?: (?:me|all|of|the|my|your|other|{_ADDED})){{0,4}} {_NOUN}\b",
    re.IGNORECASE,
)
_HAVING: Final = re.compile(rf"\b(?:{_ADDED}|upload|add|send|share|stored?|access|available|see)\b", re.IGNORECASE)

_READING_WORDS: Final = frozenset(
    "summarize summarise summary tl tldr overview outline recap gist takeaways points read review proofread check analyze analyse "  # noqa: SIM905
    "explain describe translate say says contain contains look zusammenfassung zusammen résume résumez riassumi".split()
)
"""They ask for a text as a whole."""
_NEUTRAL_WORDS: Final = frozenset(
    "about can could would just please give write make tell take show need want like help let know dr short brief briefly quick "  # noqa: SIM905
    "quickly key main important simple plain few words sentence sentences paragraph bullet whole entire new one two three five too "
    "also now again thanks hi hello ok okay fasse fass bitte ceci".split()
).union(ENGLISH_MARKER_WORDS, *FUNCTION_WORDS_BY_LANGUAGE.values())
"""They say how to answer, not what about."""
_ABOUT: Final = re.compile(r"\bwhat(?: is|['\u2019]s) (?:in\b|.{1,80} about\b|this\W*$)", re.IGNORECASE)
_NAME_WORD_END: Final = re.compile(r"[\W_]+|(?<=[a-z])(?=[A-Z\d])")


class FileEntry(NamedTuple):
    """A file that a request may mean."""

    name: str
    positions: range
    """Of its passages."""
    at_ms: int
    log_index: int
    is_own: bool
    """Whether the one who asks has added it. A user has not added the agent's files."""


def find_referenced_files(
    files: Iterable[FileEntry], request: str, now_ms: int, topic_index: int
) -> tuple[list[FileEntry], str]:
    """Return the files that `request` means, and the request without the words for them. Most requests do not read `files`.

    A pronoun means only a file that was added after the log index `topic_index`.
    """
    if mention := _MENTION.search(request, 0, QUERY_CHARS_MAX):
        rest = f"{request[: mention.start()]} {request[mention.end() :]}"
        return _find_by_noun(files, mention, now_ms, has_subject=bool(_list_subject_words(rest))), rest
    if len(request) > REQUEST_CHARACTERS_MAX:
        return [], request
    if _READING_WORDS.isdisjoint(words := split_words(request)) and not _ABOUT.search(request):
        return [], request
    if subject := _list_subject_words(request):
        return _find_by_name(files, subject), ""
    newest = [file for file in _list_newest(files, now_ms - PRONOUN_AGE_MS_MAX) if file.log_index > topic_index]
    return newest[: 1 if {"these", "them", "both"}.isdisjoint(words) else FILES_MAX], ""


def asks_for_file_names(request: str) -> bool:
    """Return whether a request asks which files there are, and nothing about their subjects."""
    match = _LISTING.search(request) if len(request) <= REQUEST_CHARACTERS_MAX else None
    if match is None or not (match["question"] or match["plural"]):
        return False
    rest = _HAVING.sub("", f"{request[: match.start()]} {request[match.end() :]}")
    return not _list_subject_words(rest) and _READING_WORDS.isdisjoint(split_words(rest))


def _find_by_noun(
    files: Iterable[FileEntry], mention: re.Match[str], now_ms: int, *, has_subject: bool
) -> list[FileEntry]:
    """In a question with a subject, "the document" is whichever has the answer, and "this document" any that was just added."""
    if has_subject and (
        mention["question"] or (mention["article"] and not mention["adjective"] and not mention["clause"])
    ):
        return []
    if mention["question"]:
        return nlargest(FILES_MAX, files, attrgetter("log_index"))
    newest = _list_newest(files, 0 if mention["clause"] else now_ms - NOUN_AGE_MS_MAX)
    return newest if mention["plural"] or has_subject else newest[:1]


def _list_subject_words(request: str) -> list[str]:
    words = extract_query_terms(request[:QUERY_CHARS_MAX], words_max=REQUEST_CHARACTERS_MAX)
    return [word for word in words if word not in _READING_WORDS and word not in _NEUTRAL_WORDS]


def _list_newest(files: Iterable[FileEntry], since_ms: int) -> list[FileEntry]:
    """Return the newest of the asker's files, and then those that came with it."""
    newest = nlargest(
        FILES_MAX, (file for file in files if file.is_own and file.at_ms >= since_ms), attrgetter("log_index")
    )
    return [file for file in newest if file.at_ms >= newest[0].at_ms - BATCH_MS]


def _find_by_name(files: Iterable[FileEntry], words: Sequence[str]) -> list[FileEntry]:
    """Return the files whose name is these words, or else the few of the asker's whose name has them all."""
    terms, longest = set(hash_terms(words)), max(words, key=len)
    candidates = [(file, _hash_name(file.name)) for file in files if longest[:4] in file.name.lower()]
    matches = [file for file, name_terms in candidates if name_terms == terms]
    matches = matches or [file for file, name_terms in candidates if file.is_own and terms and name_terms >= terms]
    matches = [file for file in matches if file.is_own] or matches
    return matches if len(matches) <= NAMESAKES_MAX else []


def _hash_name(name: str) -> set[int]:
    base_name = name.rpartition("/")[2]
    words = split_words(_NAME_WORD_END.sub(" ", base_name.rpartition(".")[0] or base_name))
    return set(hash_terms(words))
