"""Identifiers in a text, recognized by their shape: versions, addresses, ticket, room and clause numbers, paths. Pure.

As words, 2.4.1 and 4.2.1 are the same. So an identifier has a term of its own, beside those of its words. Case, surrounding
punctuation and the "v" of a version do not matter.

Identifiers: `v2.4.1`, `10.0.3.71`, `ann@example.com`, `PROJ-1234`, `#4711`, `B-204`, `12b`, `7(b)`, `src/ledger.py`, `.env`, `user_id`, `4711`.
Ordinary words and numbers: `well-known`, `and/or`, `e.g.`, `10th`, `5km`, `9:30`, `$4.50`, `2.5%`, `12`, `1500`, `2024`.
"""

import re
import unicodedata
from collections.abc import Iterator
from itertools import filterfalse, islice
from operator import itemgetter
from typing import Final
from zlib import crc32

from engram.recall.text.term_weights import FULL_WEIGHT

CONTAINED_COUNT: Final = 1
"""The count in an index of an identifier that a row has only inside a longer one; else it is `FULL_WEIGHT`, however often it occurs."""

CHARS_MAX: Final = 256
"""Nothing is looked for inside a longer identifier: it is a key, or encoded data."""

SEGMENTS_MAX: Final = 6
"""Of the beginnings and endings of a path that are identifiers of their own."""

# Every identifier has one of these characters; a full stop after a word and a small number alone are none.
# Finding them is much faster than matching each word, and twice as fast as with \d.
_hint = re.compile(r"[0-9\uff10-\uff19_./@\\](?<!\.(?!\w))(?<!\s\d(?=\d?[.,]?\s))\S*")

# Without the scripts that have no spaces: there the next word follows an identifier at once.
_WORD: Final = r"[^\W\u0e00-\u1dff\u2000-\U0010ffff]++"
_AMOUNT: Final = r"[$€£¥₹]\d[\d.,]*+\w*+|\d{1,3}(?>,\d{3}){1,5}+(?:\.\d\d?)?(?!\.?\d)"
_JOINT: Final = r"[-.@+#]|[:/]{1,3}+\.?"
_CLAUSE: Final = r"(?:(?<=[\d)])|(?<=\d[a-z]))\([a-z\d]{1,4}\)"
_candidate = re.compile(
    rf"{_AMOUNT}|((?:(?<![\w.])[#.])?{_WORD}(?>(?:{_JOINT}){_WORD}|{_CLAUSE})*+%?)",
)
_ordinary = re.compile(
    r"""
      \#?[^\W\d_]++(?>[-+:][^\W\d_]++)*+      # well-known
    | [^\W\d_](?>\.[^\W\d_])++                # e.g
    | [a-z]{1,2}/[a-z]++ | [a-z]++/[a-z]{1,2} # and/or
    | \d{1,2}0*+ | (?:19|20)\d\d | \d*0s      # 12, 1500, 2024, 80s
    | \d{1,3}[^\W\d_]{2,}+                    # 10th, 5km
    | \d{1,3}(?>-[^\W\d_]{3,}+)++             # 10-year-old
    | \d\d?:\d\d(?:[ap]m)?                    # 9:30
    | .*%
    """,
    re.VERBOSE,
)
_dash = re.compile("[\u2010-\u2013\u2212]")
_divider = re.compile(r"[-/:@#(]|\d\.\d")
_version_mark = re.compile(r"v(?=\d++\.\d)")
_field = re.compile(r"[^:@#]++")
_embedded = re.compile(r"(?<!\d)\d++(?>\.\d++)++|(?<![a-z])[a-z]++-\d++(?!\.\d)")


def extract_identifiers(text: str) -> list[str]:
    """Return the distinct identifiers of a text in order: lower-case, without the punctuation around them."""
    snippets = " ".join(dict.fromkeys(_iter_candidate_snippets(text)))
    if not snippets:
        return []
    if not snippets.isascii():
        snippets = _dash.sub("-", unicodedata.normalize("NFKC", snippets))
    matches = _candidate.finditer(snippets.lower().replace("\\", "/"))
    candidates = dict.fromkeys(filterfalse(str.isalpha, filter(None, map(itemgetter(1), matches))))
    return list(dict.fromkeys(filter(None, map(_normalize_identifier, candidates))))


def extract_nested_identifiers(identifier: str) -> list[str]:
    """Return the shorter identifiers inside one: the address before a port, the file of a path, the clause above a subclause."""
    if len(identifier) > CHARS_MAX or not _divider.search(identifier):
        return []
    pieces = _embedded.findall(identifier)
    for field in _field.findall(identifier):
        segments = field.strip("/").split("/")
        pieces += segments
        for size in range(2, min(len(segments), SEGMENTS_MAX) + 1):
            pieces += ("/".join(segments[:size]), "/".join(segments[-size:]))
    if "@" in identifier and ":" in identifier:
        pieces += identifier.split(":")
    if "#" in identifier:
        pieces.append(identifier[identifier.rindex("#") :])
    if "(" in identifier:
        pieces += (identifier[:end] for end, letter in enumerate(identifier) if letter == "(")
    inner = dict.fromkeys(_normalize_identifier(piece) for piece in pieces if piece != identifier)
    return [each for each in inner if each]


def hash_identifier(identifier: str) -> int:
    """Return the term of an identifier, which is not that of the same letters as a word."""
    return crc32(f" {identifier}".encode())


def count_identifier_terms(text: str) -> dict[int, int]:
    """Return the terms of a row's identifiers, each with its count: `FULL_WEIGHT` or `CONTAINED_COUNT`."""
    identifiers = extract_identifiers(text)
    counts = {
        hash_identifier(inner): CONTAINED_COUNT
        for identifier in identifiers
        for inner in extract_nested_identifiers(identifier)
    }
    return counts | dict.fromkeys(map(hash_identifier, identifiers), FULL_WEIGHT)


def extract_query_identifiers(text: str, *, identifiers_max: int) -> dict[str, int]:
    """Return the first `identifiers_max` identifiers of a query, each with its term."""
    return {
        identifier: hash_identifier(identifier) for identifier in islice(extract_identifiers(text), identifiers_max)
    }


def _iter_candidate_snippets(text: str) -> Iterator[str]:
    """Yield the pieces between spaces that may have an identifier."""
    end = 0
    for hint in _hint.finditer(text):
        start, end = max(end, text.rfind(" ", end, hint.start()) + 1), hint.end()
        yield text[start:end]


def _normalize_identifier(candidate: str) -> str:
    """Return the identifier that a candidate is; "" for an ordinary word or number."""
    name = candidate.strip("_")  # emphasis in Markdown
    if _ordinary.fullmatch(name):
        return ""
    return name[1:] if _version_mark.match(name) else name
