"""Whether an owner's memory needs the multilingual recall model."""

import re
from collections.abc import Mapping
from typing import Final

from engram.disk.database import Connection
from engram.inference.lexicon import get_lexicon
from engram.projections.primary import recall_vectors
from engram.projections.primary.text_samples import sample_files, sample_messages
from engram.recall.models.recall_model import COVERAGE_MIN
from engram.recall.ranking.rank import FOREIGN_WORDS_MIN
from engram.recall.text.languages import LATIN_END

SAMPLE_SIZE: Final = 64

TEXT_BYTES_MIN: Final = 20
"""A shorter text, such as "ok, thanks", does not tell its language."""

FOREIGN_SHARE_TO_START: Final = 0.5
"""An owner gets the multilingual model when more than this share of the sample is not English."""

FOREIGN_SHARE_TO_STAY: Final = 1 - COVERAGE_MIN
"""With less, English queries would be ranked by MiniLM."""

_plain_word: Final = re.compile(r"[A-Za-z][a-z'-]*[.,?!]?")


def needs_multilingual_model(connection: Connection, message_counts: Mapping[int, int]) -> bool:
    """Decide by a sample of an owner's sessions, given with their numbers of messages.

    Files only fill it up: a large manual should not choose the model for a long history in another language.
    """
    texts = sample_messages(connection, message_counts, SAMPLE_SIZE)
    if len(texts) < SAMPLE_SIZE:
        texts += sample_files(connection, message_counts, SAMPLE_SIZE - len(texts))
    texts = [text for text in texts if len(text.encode()) >= TEXT_BYTES_MIN]
    has_started = recall_vectors.has_any_in(connection, "multilingual", message_counts)
    share_min = FOREIGN_SHARE_TO_STAY if has_started else FOREIGN_SHARE_TO_START
    return sum(map(is_foreign_prose, texts)) > share_min * len(texts)


def is_foreign_prose(text: str) -> bool:
    """Return whether a text is in another language than English. Code and ids are not, though the lexicon finds words in them."""
    prose = " ".join(piece for piece in text.split() if not piece.isascii() or _plain_word.fullmatch(piece))
    letters = list(filter(str.isalpha, prose))
    if 3 * len(letters) < len(text):
        return False
    is_other_script = not prose.isascii() and 2 * sum(ord(letter) >= LATIN_END for letter in letters) > len(letters)
    return is_other_script or get_lexicon().foreign_language_score(prose) >= FOREIGN_WORDS_MIN
