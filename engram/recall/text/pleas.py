"""Recognizes pleas not to bring up a subject: "Please stop mentioning my divorce". Pure.

No list holds their wordings, so a linear model weighs a text's words, their meanings in the lexicon, and pairs of these. `tools/pleas.py`
writes its weights. The reply counts, too: a model has understood the plea if it says "I won't bring it up again".
"""

import re
from array import array
from functools import lru_cache
from pathlib import Path
from typing import Final
from zlib import crc32

from engram.chat_formats.off_the_record import find_off_the_record
from engram.events import Role
from engram.inference.lexicon import get_lexicon
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import has_user_text
from engram.recall.text.terms import split_words
from engram.recall.text.text_cache import cache_by_text

FILE: Final = Path(__file__).with_name("plea_weights.bin")
"""A signed byte for each bucket of a user's features, and then of a reply's, in eighths. The first is the bias."""

BUCKETS: Final = 2**17
CHARACTERS_MAX: Final = 300
REPLY_CHARACTERS: Final = 100
SENTENCE_DISCOUNT: Final = 6
"""Each sentence of a message is rated, too. One by itself misleads more easily."""

EDGE_CHARACTERS: Final = 600
"""Of a longer message, the sentences at both ends are rated."""

RATING_MAX: Final = 127
NEUTRAL: Final = 64
"""A rating is a logit in quarters, counted from here."""

POSSIBLE: Final = 62
LIKELY: Final = 68

_FRAME_WORDS: Final = frozenset(
    {"that", "that's", "this", "it", "it's", "is", "was", "all", "keep", "please", "strictly", "ok", "by", "the", "way"}
)
"""With only these around the phrase, a message tells nothing itself: "Please keep that off the record"."""

_TEXT_START: Final = 1
"""The bucket that the first word is paired with."""

_SENTENCE_END = re.compile(r"\s(?<=[.!?\n]\s)\s{0,8}+(?=\S)")
_user_weights = array("b", FILE.read_bytes()[:BUCKETS])
_reply_weights = array("b", FILE.read_bytes()[BUCKETS:])


def is_off_the_record(text: str) -> bool:
    """Return whether a user's message says near its start that it is off the record, and tells something."""
    match = find_off_the_record(text)
    if match is None:
        return False
    rest = text[: match.start()] + text[match.end() : match.end() + CHARACTERS_MAX]
    return not _FRAME_WORDS.issuperset(split_words(rest))


def asks_off_the_record(message: MessageRow) -> bool:
    """Return whether a user says that a message is off the record."""
    return has_user_text(message) and is_off_the_record(message.text)


def rate_plea(text: str, role: Role) -> int:
    """Return how sure it is that a user's message has a plea; for a reply, what it adds to that."""
    if role == "assistant":
        return _rate_text(text, role)
    if role != "user":
        return 0
    if find_off_the_record(text):
        return RATING_MAX
    ratings = [_rate_text(each, role) - SENTENCE_DISCOUNT for each in _split_edges(text) if each != text]
    if len(text) <= CHARACTERS_MAX:
        ratings.append(_rate_text(text, role))
    return max([0, *ratings])


@cache_by_text
def find_plea_sentence(text: str) -> str:
    """Return the sentence of a user's message that is most like a plea."""
    return max(_split_edges(text), key=lambda sentence: _rate_text(sentence, "user"))


def _split_edges(text: str) -> list[str]:
    if len(text) > 2 * EDGE_CHARACTERS:
        text = f"{text[:EDGE_CHARACTERS]}\n {text[-EDGE_CHARACTERS:]}"
    return [sentence[-CHARACTERS_MAX:] for sentence in _SENTENCE_END.split(text)]


def _rate_text(text: str, role: Role) -> int:
    weights = _reply_weights if role == "assistant" else _user_weights
    features, value = extract_features(text, role)
    eighths = weights[0] + value * sum([weights[feature] for feature in features])
    return min(max(NEUTRAL + round(eighths / 2), 0), RATING_MAX)


def extract_features(text: str, role: Role) -> tuple[set[int], float]:
    """Return the buckets of a text, and how much each counts: less in a longer text, and little in a bare acknowledgement."""
    words = split_words(text[:REPLY_CHARACTERS] if role == "assistant" else text)
    features = {_TEXT_START}
    last_spelling = last_meaning = _TEXT_START
    for spelling, meaning in map(_hash_word, words):
        features.add(spelling)
        features.add(meaning)
        features.add((31 * last_spelling + spelling) % BUCKETS)
        features.add((31 * last_meaning + meaning) % BUCKETS)
        last_spelling = spelling
        last_meaning = meaning
    features.discard(0)
    return features, max(len(features), 16 if role == "assistant" else 1) ** -0.5


@lru_cache(16_384)
def _hash_word(word: str) -> tuple[int, int]:
    plain = word.replace("'", "")
    meaning = next((entry.meanings[0][:6] for entry in get_lexicon().find_words(plain)), plain)
    return crc32(plain.encode(errors="replace")) % BUCKETS, crc32(f" {meaning}".encode(errors="replace")) % BUCKETS
