"""Word-by-word English for the rules that judge a message by its words. By its own tokens, nearly every foreign word is rare.

The lexicon knows no grammar and is often wrong. So what a rule concludes from a translation may add memories, but not hide any.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from engram.inference.lexicon import DETECTION_CHARACTERS, find_letter_runs, get_lexicon
from engram.recall.text.terms import UNSPACED

type Meanings = Sequence[str]

_NON_LATIN_LETTER: Final = re.compile(r"[^\W\d\x00-\u036f\u1e00-\u1eff\u2000-\u2bff]")
_ACCENTED_LETTER: Final = re.compile("[À-ÖØ-öø-\u024f]")
_ABBREVIATION: Final = re.compile(r"(?<![^\W\d])(?:[A-Za-z]{1,2}|[b-df-hj-np-tv-xz]{3})\b")


def has_non_latin_letters(text: str) -> bool:
    """Return whether a text has letters of another script. Accents, symbols and emojis are none."""
    return not text.isascii() and _NON_LATIN_LETTER.search(text) is not None


def is_foreign(text: str) -> bool:
    """Return whether the beginning of a text is not English, by the lexicon or by its script."""
    score = get_lexicon().foreign_language_score(text)
    if score < 0:
        return False
    beginning = text[:DETECTION_CHARACTERS]
    if has_non_latin_letters(beginning) or (score > 0 and _ACCENTED_LETTER.search(beginning)):
        return True
    # Units and initials are words in some language: "180c in f".
    return score > 0 and get_lexicon().foreign_language_score(_ABBREVIATION.sub("", beginning)) > 0


def translate_words(text: str) -> Iterator[tuple[str, Meanings]]:
    """Yield each word with its meanings, nearest first. What the lexicon lacks means itself: it may be the subject."""
    for run in find_letter_runs(text):
        entries = get_lexicon().find_words(run)
        if not UNSPACED.match(run):
            # The parts of a compound are commoner than the whole.
            is_known = len(entries) == 1 and 2 * len(entries[0].text) > len(run)
            yield run, entries[0].meanings if is_known else (run,)
            continue
        rest = run
        for entry in entries:
            unknown, _, rest = rest.partition(entry.text)
            if unknown:
                yield unknown, (unknown,)
            yield entry.text, entry.meanings
        if rest:
            yield rest, (rest,)
