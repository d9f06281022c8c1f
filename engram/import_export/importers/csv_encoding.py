"""Chooses the encoding of a CSV file that is not Unicode, and refuses a doubtful one: wrong letters would stay in the memory."""

import re
from collections.abc import Sequence
from typing import Final

from engram.errors import CorruptionError
from engram.file_formats.plain_text import rank_legacy_encodings

ENCODING_ADVICE: Final = "save it as UTF-8, or name its encoding, as in --encoding windows-1251"

WESTERN_ENCODING: Final = "cp1252"

_LEAD_MIN: Final = 1.08
"""The best encoding must fit this much better than any that gives another text. Polish often fits two nearly as well."""

_EVIDENCE_BYTES_MIN: Final = 24
"""Any but the Western encoding needs this many bytes beyond ASCII. One Russian word may fit Greek or Chinese best."""

_RARE_ENCODINGS: Final = frozenset(f"iso8859-{part}" for part in (1, 3, 4, 10, 13, 14, 15, 16))
"""They fit most Western texts equally well, so they raise no doubt about those."""

_SIGN_IN_WORD: Final = re.compile(r"[A-Za-z][¡£¥¦¬¯±³¶¹¼¿]")
"""Where Windows-1252 has these signs, the encodings of Central Europe have letters."""

_ACCENTS_PER_SIGN_MIN: Final = 24
"""One `m³` among many accents raises no doubt."""

_WESTERN_ACCENTS_MIN: Final = 4
"""With fewer, a text that Windows-1250 reads otherwise is in doubt: the Polish `się` fits best as `siê`."""

_CONFUSABLE_WORD: Final = re.compile(r"[\u0370-\u05ff]{2,}")
"""Greek, Cyrillic or Hebrew. KOI8 has its capitals where the others have small letters, so only a word with both tells them apart."""

_READINGS_SHOWN: Final = 4
_CONTEXT_CHARACTERS: Final = 20


def choose_encoding(lines: Sequence[tuple[int, bytes]]) -> str:
    """Return the codec for these numbered lines, of which the first is not UTF-8.

    Raises:
        CorruptionError: None fits, or several do.
    """
    lines = [(number, line) for number, line in lines if not line.isascii()]
    data = b"".join(line for _, line in lines)
    ranking = {name: fit for name, fit in rank_legacy_encodings(data) if name and not name.startswith("utf")}
    if not ranking:
        raise CorruptionError(f"line {lines[0][0]} is in no known encoding: {ENCODING_ADVICE}")
    best = next(iter(ranking))
    text = data.decode(best, "replace")
    rivals = [name for name in ranking if data.decode(name, "replace") != text]
    is_western = data.decode(WESTERN_ENCODING, "replace") == text
    if is_western:
        rivals = [name for name in rivals if name not in _RARE_ENCODINGS]
    has_lead = all(ranking[best] >= _LEAD_MIN * ranking[name] for name in rivals)
    if has_lead and (_is_plausibly_western(data, text) if is_western else _has_evidence(data, text)):
        return WESTERN_ENCODING if is_western else best
    raise CorruptionError(_describe_doubt(lines, [best, *rivals]))


def _is_plausibly_western(data: bytes, text: str) -> bool:
    accents = sum(not each.isascii() for each in text)
    if accents < _WESTERN_ACCENTS_MIN and data.decode("cp1250", "replace") != text:
        return False
    return accents >= _ACCENTS_PER_SIGN_MIN * len(_SIGN_IN_WORD.findall(text))


def _has_evidence(data: bytes, text: str) -> bool:
    words = _CONFUSABLE_WORD.findall(text)
    is_long_enough = len(data) - len(data.decode("ascii", "ignore")) >= _EVIDENCE_BYTES_MIN
    return is_long_enough and (not words or any(map(str.istitle, words)))


def _describe_doubt(lines: Sequence[tuple[int, bytes]], encodings: Sequence[str]) -> str:
    """Return an error that shows a line in the likeliest encodings, so that its reader can tell which is right."""
    differing = (each for each in lines if len({each[1].decode(name, "replace") for name in encodings[:2]}) > 1)
    number, line = next(differing, lines[0])
    readings: dict[str, str] = {}
    for name in sorted(encodings, key=_RARE_ENCODINGS.__contains__):
        readings.setdefault(line.decode(name, "replace"), name)
    shown = [*readings.items()][:_READINGS_SHOWN]
    columns = enumerate(zip(*(text for text, _ in shown), strict=False))
    first_difference = next((position for position, letters in columns if len({*letters}) > 1), 0)
    start = max(first_difference - _CONTEXT_CHARACTERS, 0)
    choices = ", or ".join(
        f"{text[start : start + 2 * _CONTEXT_CHARACTERS].strip()!r} with --encoding {name}" for text, name in shown
    )
    return f"its encoding is not certain: line {number} has {choices}. Name the right encoding, or save it as UTF-8"
