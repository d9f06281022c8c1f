"""Guesses the encoding of a text that is not Unicode.

charset-normalizer tells scripts apart, but often confuses the code pages for Latin letters, which differ only in a few accents.
Those are told apart here, by whether the accented letters belong to one language.
"""

import re
from collections import Counter
from typing import Final

_SAMPLE_BYTES: Final = 32 * 1024

_CENTRAL_ALPHABETS: Final = ("ąćęłńóśźż", "áčďéěíňóřšťúůýž", "áäčďéíĺľňóôŕšťúýž", "áéíóöőúüű", "čćđšž", "ăâîşţ")
_ALPHABETS: Final = {
    "cp1252": (
        *("àâæçèéêëîïôœùûü", "äöüßé", "áéíñóúü", "àáâãçéêíóôõú", "àèéìòóù", "àçèéíïòóúü", "áèéëïóöü"),
        *("åæøé", "åäöéšž", "áæðéíóöúýþ"),
    ),
    "cp1250": _CENTRAL_ALPHABETS,
    "iso8859_2": _CENTRAL_ALPHABETS,
    "cp1254": ("âçğıİöşü",),
    "cp1257": ("ąčęėįšųūž", "āčēģīķļņšūž", "äõöüšž"),
}
"""The letters beyond ASCII of each language, by code page. Of two that fit equally well, the first is taken."""

_SIGNS: Final = "€£¥¢§©®™°±¹²³µ·×÷¼½¾ºª¿¡«»„“”‘’‚‹›–—…•´\xa0\xad"  # noqa: RUF001 - these very characters
_SIGN_IN_WORD: Final = re.compile(r"[^\W\d][£¥¹³¼½¾¿±®©»][^\W\d]")

_OTHER_ENCODINGS: Final = [
    *("cp1251", "cp1253", "cp1255", "cp1256", "cp874", "gb18030", "cp932", "cp949", "cp950", "euc_jp"),
    *("koi8_r", "cp866", "iso8859_5", "iso8859_7", "cp1258", "mac_roman", "cp850"),
]
"""The common ones. The rare ones that the detector also knows would only add wrong guesses."""

_NOT_ASCII: Final = re.compile(rb"[\x80-\xff]+")


def guess_legacy_encoding(data: bytes) -> str | None:
    """Return the name of the codec that fits `data` best, or None if none does. Only some lines are looked at."""
    sample = _select_sample(data)
    run_lengths = [len(run) for run in _NOT_ASCII.findall(sample)]
    # Accented letters stand between ASCII ones; other scripts have whole words without those.
    if sum(length for length in run_lengths if length > 3) <= 0.1 * sum(run_lengths):  # noqa: PLR2004
        fits = {encoding: _measure_fit(sample, encoding) for encoding in _ALPHABETS}
        encoding = max(fits, key=fits.__getitem__)
        if fits[encoding] >= 0.65 * sum(run_lengths):
            return encoding
    import charset_normalizer  # noqa: PLC0415 - few files need it

    encodings = [*_ALPHABETS, *_OTHER_ENCODINGS]
    best = charset_normalizer.from_bytes(sample, cp_isolation=encodings, preemptive_behaviour=False).best()
    return None if best is None else best.encoding


def _select_sample(data: bytes) -> bytes:
    """Return some lines that are not ASCII: only those tell encodings apart."""
    first = _NOT_ASCII.search(data)
    start = max(0, first.start() - 200) if first else 0
    sample = data[start : start + _SAMPLE_BYTES]
    if start + _SAMPLE_BYTES < len(data):  # the cut must not split a character of two bytes
        sample = sample[: max(sample.rfind(b"\n"), sample.rfind(b" "))]
    return b"\n".join(line for line in sample.splitlines() if not line.isascii())


def _measure_fit(sample: bytes, encoding: str) -> float:
    """Count the characters beyond ASCII that fit one language of `encoding`. Other letters, as in names, count half."""
    text = sample.decode(encoding, "replace")
    counts = {character: count for character, count in Counter(text).items() if not character.isascii()}
    fit = max(
        sum(count if character in usual else count / 2 * character.isalpha() for character, count in counts.items())
        for usual in (alphabet + alphabet.upper() + _SIGNS for alphabet in _ALPHABETS[encoding])
    )
    return (fit - len(_SIGN_IN_WORD.findall(text))) * (1.03 if encoding == "cp1252" else 1)  # by far the most common
