"""Replaces secrets and codes in a text, and leaves their sentences. Pure; takes linear time."""

import re
from collections.abc import Iterable, Iterator
from typing import Final

from engram.inference.lexicon import find_letter_runs
from engram.inference.quantities import has_unit, is_quantity, list_meanings, speaks_of_quantity
from engram.inference.secret_detection import introduces_name, is_label
from engram.inference.secret_phrases import find_answer
from engram.recall.text.query_cues import is_question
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
_FULL_STOP: Final = re.compile(r"([.!?]\s|。)")
_has_digit: Final = re.compile(r"[0-9]").search
_has_joined_digit: Final = re.compile(r"[0-9](?:(?<=\S\S)|[^\s.]|[ .][0-9]|\.[a-z])").search
"""Most answers have only the numbers of a list."""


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


def mask_codes(text: str, previous: str = "", *, by_shape: bool = False) -> str:
    """Return a text without its codes.

    A code needs a label in its sentence, or in the `previous` message if that asks for it or has it, too.
    `by_shape`: it needs none. Words count, too, if they answer a question for a password.
    """
    previous = previous[-2 * NEAR_CHARACTERS :]
    if previous and (answer := find_answer(previous, text[: 2 * NEAR_CHARACTERS])):
        text = mask_secrets(text, [answer])
    return _mask_codes(text, previous, by_shape=by_shape) if _may_have_code(text) else text


def list_codes(text: str, previous: str, *, by_shape: bool) -> list[str]:
    """Return the values that `mask_codes` replaces."""
    runs = _RUN.finditer(text) if _may_have_code(text) else ()
    previous = previous[-2 * NEAR_CHARACTERS :]
    codes = [run[0].strip("!*_#-") for run in runs if _is_code(run, previous, by_shape=by_shape)]
    return [*codes, answer] if (answer := find_answer(previous, text[: 2 * NEAR_CHARACTERS])) else codes


def mask_repeated_codes(text: str, answer: str, question: str) -> str:
    """Return a text without the codes of a short answer: "Your PIN?", "4821", and then "4821 has worked"."""
    if len(answer) > 2 * NEAR_CHARACTERS or not _may_have_code(answer) or not _has_digit(text):
        return text
    masked = mask_codes(answer, question)
    if masked == answer:
        return text
    return mask_secrets(text, [run[0].strip("!*_#-") for run in _RUN.finditer(answer) if run[0] not in masked])


def mask_codes_beside_secrets(text: str) -> str:
    """Return a masked text without the codes in the sentences of its masks: one label may stand for several values."""
    sentences = _FULL_STOP.split(text)
    return "".join(mask_codes(each, by_shape=True) if MASK in each else each for each in sentences)


@cache_by_text
def _mask_codes(text: str, previous: str, *, by_shape: bool) -> str:
    return _RUN.sub(lambda run: MASK if _is_code(run, previous, by_shape=by_shape) else run[0], text)


@cache_by_text
def _may_have_code(text: str) -> bool:
    return bool(_has_joined_digit(text)) and any(
        _locate_value(run) for run in _RUN.finditer(text) if not run["verbatim"]
    )


def _locate_value(run: re.Match[str]) -> tuple[int, int] | None:
    """Return the span of a run without its markup, if that has the shape of a code."""
    value = run[0].strip("!*_#-")
    if run["verbatim"] or len(value) < CODE_CHARACTERS_MIN or not _has_digit(value):
        return None
    start = run.string.index(value, run.start())
    end = start + len(value)
    return None if _NAME.fullmatch(value) or is_quantity(run.string, start, end) else (start, end)


def _is_code(run: re.Match[str], previous: str, *, by_shape: bool) -> bool:
    if (span := _locate_value(run)) is None:
        return False
    value = run.string[slice(*span)]
    if not by_shape and introduces_name(run.string[max(span[0] - NEAR_CHARACTERS, 0) : span[0]]):
        return False
    around = f"{_find_introduction(previous, value)} {_take_words_around(run.string, *span)}"
    if value[0].isdigit() and speaks_of_quantity(around):
        return False
    meanings = list_meanings(around)
    if not _REFERENCE_WORDS.isdisjoint(meanings):
        return False
    return by_shape or _has_label(around, meanings, value)


def _find_introduction(previous: str, value: str) -> str:
    """Return the words of the previous message that say what a value is: those around it, or its question."""
    if (start := previous.find(value)) >= 0:
        return _take_words_around(previous, start, start + len(value))
    return previous if is_question(previous) else ""


def _take_words_around(text: str, start: int, end: int) -> str:
    before = _SENTENCE_END.split(text[max(start - NEAR_CHARACTERS, 0) : start])[-1]
    after = _SENTENCE_END.split(text[end : end + NEAR_CHARACTERS])[0]
    return f"{before} {after}"


def _has_label(around: str, meanings: set[str], value: str) -> bool:
    """The words count in their order, as "zip code" is no label. Their translations have none."""
    words = list(find_letter_runs(around))
    translations = meanings.difference(words, (word.removesuffix("s") for word in words))
    return any(is_label(each, value) for each in (" ".join(words), *translations))
