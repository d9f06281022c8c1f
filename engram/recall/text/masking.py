"""Replaces secrets and codes in a text, and leaves their sentences. Pure; takes linear time."""

import re
from collections.abc import Iterable, Iterator
from typing import Final

from engram.inference.quantities import has_unit, is_quantity, list_meanings, speaks_of_quantity
from engram.recall.text.text_cache import cache_by_text

MASK: Final = "[hidden]"

SECRETS_MAX: Final = 64
"""A message with more is withheld: masking takes a pass for each."""

CODE_CHARACTERS_MIN: Final = 4
NEAR_CHARACTERS: Final = 60
WORD_CHARACTERS_MAX: Final = 4_096

_REST_OF_VALUE: Final = re.compile(r"[!#-&(-_a-~\xc0-\u052f]*+")
_REVERSED_START_OF_VALUE: Final = re.compile(r"[!#-&*+\--9?-Z^_a-z~\xc0-\u052f]*+")
"""A secret reaches to a space or a quote, and back to its label's sign."""

_RUN: Final = re.compile(
    r"""(?P<verbatim> https?://\S++ | ```(?>[^`]|`(?!``))*+(?:```)?     # a link or a program is left alone
          | (?:[A-Za-z]++[,.]?[ ]){1,64} )                              # and so are plain words, many in one step
      | (?> [!\#-&*+\-\d@-Z_a-z]
          | (?<=\d)[ .,:/'](?=\d)                                       # 7391 0448
          | (?<=\w)[./](?=[a-z])                                        # budget2025.xlsx
        )++""",
    re.VERBOSE | re.ASCII,
)
_NAME: Final = re.compile(
    r"""[A-Z]{1,4}-?\d{1,5}[A-Za-z]?                 # a flight, a ticket, a model: LH1172, OPS-4412
      | [A-Z][A-Za-z]*+-?\d\d?[a-z]?                 # a version: PostgreSQL16, HbA1c
      | [A-Za-z]{1,6}-?\d\d?[a-z]?                   # python3, omega-3
      | (?>[a-z]++-)++[a-z]{0,9}+\d                  # a host: staging-eu2
      | [A-Za-z_-]*+\d++\.\d.*                       # python3.11
      | [^./]*+[./][a-z].*                           # a file or an address: budget2025.xlsx
      | \+\d.* | (?:\d{3}-)?\d{3}-\d{4}              # a telephone number""",
    re.VERBOSE,
)
_REFERENCES = (
    "order booking reservation reference invoice ticket tracking parcel flight train bus postcode postal zip address "
    "street road avenue room apartment live model error version port commit issue"
)
_REFERENCE_WORDS: Final = frozenset(_REFERENCES.split())
"""A number beside one of these opens nothing."""

_SENTENCE_END: Final = re.compile(r"[.!?] |[\n。]")
_has_digit: Final = re.compile(r"[0-9]").search


def mask_secrets(text: str, secrets: Iterable[str]) -> str:
    """Return a text without these secrets, and without the rest of the words that they are a part of."""
    pieces: list[str] = []
    position = 0
    for start, end in sorted(span for secret in secrets for span in _find_spans(text, secret)):
        if start >= position:
            pieces += [text[position:start], MASK]
        position = max(position, end)
    return "".join([*pieces, text[position:]])


def _find_spans(text: str, secret: str) -> Iterator[tuple[int, int]]:
    end = 0
    while (start := text.find(secret, end)) >= 0:
        before = text[max(start - WORD_CHARACTERS_MAX, end) : start]
        end = start + len(secret)
        if secret.isdigit() or secret.isalpha():
            is_inside_word = any(each.isascii() and each.isalnum() for each in (before[-1:], text[end : end + 1]))
            if is_inside_word or (secret.isdigit() and has_unit(text, start, end)):
                continue
        start -= len(_take(_REVERSED_START_OF_VALUE, before[::-1], 0))
        end += len(_take(_REST_OF_VALUE, text, end).rstrip(".,;:?)"))
        yield start, end


def _take(pattern: re.Pattern[str], text: str, position: int) -> str:
    match = pattern.match(text, position)
    return "" if match is None else match[0]


def mask_codes(text: str, question: str = "") -> str:
    """Return a text without what may be a code. The `question` that it answers may say that a bare number is none."""
    return _mask_codes(text, question[-2 * NEAR_CHARACTERS :]) if _has_digit(text) else text


@cache_by_text
def _mask_codes(text: str, question: str) -> str:
    return _RUN.sub(lambda run: MASK if _may_be_code(run, question) else run[0], text)


def _may_be_code(run: re.Match[str], question: str) -> bool:
    value = run[0].strip("!*_#-")
    if run["verbatim"] or len(value) < CODE_CHARACTERS_MIN or not _has_digit(value):
        return False
    text = run.string
    start = text.index(value, run.start())
    end = start + len(value)
    if _NAME.fullmatch(value) or is_quantity(text, start, end):
        return False
    before = _SENTENCE_END.split(text[max(start - NEAR_CHARACTERS, 0) : start])[-1]
    after = _SENTENCE_END.split(text[end : end + NEAR_CHARACTERS])[0]
    around = f"{question} {before} {after}"
    if value[0].isdigit() and speaks_of_quantity(around):
        return False
    return _REFERENCE_WORDS.isdisjoint(list_meanings(around))
