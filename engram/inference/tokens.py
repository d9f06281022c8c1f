"""Counting tokens the way the budgets are written: cl100k_base, from a file next to this module (its source and licence: `cl100k_base.NOTICE`)."""

import hashlib
import re
from binascii import a2b_base64
from collections.abc import Sequence
from functools import cache
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

import numpy as np
import tiktoken

from engram.errors import ConfigError

VOCABULARY = Path(__file__).parent / "cl100k_base.tiktoken"
VOCABULARY_SHA256 = "223921b76ee99bde995b7ff738513eef100fb51d18c93597a113bcffe865b2a7"

PATTERN = r"""'(?i:[sdmt]|ll|ve|re)|[^\r\n\p{L}\p{N}]?+\p{L}++|\p{N}{1,3}+| ?[^\s\p{L}\p{N}]++[\r\n]*+|\s++$|\s*[\r\n]|\s+(?!\S)|\s"""
"""How cl100k_base splits a text before it looks for tokens."""

ENDOFTEXT = "<|endoftext|>"
SPECIAL_TOKENS = {
    ENDOFTEXT: 100257,
    "<|fim_prefix|>": 100258,
    "<|fim_middle|>": 100259,
    "<|fim_suffix|>": 100260,
    "<|endofprompt|>": 100276,
}

SHORT_TEXTS_MAX = 32_768
"""Beginnings and ends of texts whose token counts are cached, some 150 bytes each."""

COUNTED_TEXTS_MAX = 2**19
"""Texts whose token counts are cached, 16 bytes each. Of the last 100 000 texts some nine in ten are still there."""

LINES_MAX = 4096
LINE_CHARACTERS_MAX = 2000
"""Contexts of a session show mostly the same lines: what these cost is looked up by their text, in a third of the time."""

SHORT_CHARACTERS_MAX = 100
"""A text up to this length is counted as fast as its digest is looked up."""

RECORD_BYTES = 16
COUNT_BYTES = 3
TOKENS_MAX = 256**COUNT_BYTES
"""A record has the end of a text's digest and its tokens; the beginning of the digest gives its place."""

SPACES_MAX = 900_000
"""White space in a row that is counted as one piece: the encoder gives up at a million characters of it."""

SPACES_PART = 2**19
"""A longer run is counted in parts of this size. White space tokens have power-of-two lengths, except the last, so the sum is nearly
exact.
"""

EDGE_CHARACTERS = 128
"""How far from its ends a text is searched for a place where it is always split."""

PUNCTUATION = r",.!?:;\u2026\u3001\u3002\uff01\uff0c\uff1a\uff1b\uff1f\u0964\u060c\u061f"
"""Marks that follow words, those of scripts without spaces among them."""

_SAFE_SPLIT = rf"(?:(?<=\S)(?= )|(?<=[^\W_])(?=[{PUNCTUATION}]))"
"""Where cl100k_base always splits a text before it looks for tokens: before a space that does not follow white space, and between a letter
or digit and a punctuation mark. So the token counts of both sides add up."""

_spaces = re.compile(rf"(?<!\s)\s{{{SPACES_MAX},}}")
_head = re.compile(rf".+?{_SAFE_SPLIT}", re.DOTALL)
_to_tail = re.compile(rf".+{_SAFE_SPLIT}", re.DOTALL)


def tail_after_safe_split(text: str) -> str:
    """Return the end of `text` after the last place where it is always split; all of it if none is near the end."""
    start = max(0, len(text) - EDGE_CHARACTERS)
    match = _to_tail.match(text[start:])
    return text if match is None else text[start + match.end() :]


@cache
def load_encoding() -> tiktoken.Encoding:
    """Return cl100k_base, which is read once: that takes about 0.3 s and 20 MB."""
    ranks = read_ranks(VOCABULARY)
    encoding = tiktoken.Encoding("cl100k_base", pat_str=PATTERN, mergeable_ranks=ranks, special_tokens=SPECIAL_TOKENS)
    ranks.clear()  # 15 MB that tiktoken keeps only for pickling: its encoder has a copy
    return encoding


def read_ranks(path: Path) -> dict[bytes, int]:
    """Return the tokens of cl100k_base, and their ranks.

    tiktoken's own loader copies the file to a folder that all users of a machine share, and fails where one cannot read what another wrote.

    Raises:
        ConfigError: The file is missing or was changed.
    """
    try:
        data = path.read_bytes()
    except OSError as error:
        raise ConfigError(f"cannot read {path} ({error.strerror}): install engram again") from error
    digest = hashlib.sha256(data).hexdigest()
    if digest != VOCABULARY_SHA256:
        raise ConfigError(f"{path} has the SHA-256 {digest}, not {VOCABULARY_SHA256}: install engram again")
    tokens = data.split()[::2]  # each line has a token and its rank, which is the line's number
    return dict(zip(map(a2b_base64, tokens), range(len(tokens)), strict=True))


class LineCounts(NamedTuple):
    """Cached token counts of lines."""

    texts: dict[str, int]
    """Each text in its line, up to LINE_CHARACTERS_MAX."""
    prefixes: dict[str, int]


class TokenCounter:
    """Counts cl100k_base tokens. Share one: it caches the counts. Any thread may call it."""

    def __init__(self, *, counted_texts_max: int = COUNTED_TEXTS_MAX) -> None:
        self._encoding = load_encoding()
        self._count_table = _TokenCountTable(counted_texts_max)
        self._short_counts: dict[str, int] = {}
        self._lines = LineCounts({}, {})
        self._endings: dict[tuple[str, str], int] = {}

    def count(self, text: str) -> int:
        """Return the number of tokens of `text`; a special token's name inside it is ordinary text."""
        if len(text) <= SHORT_CHARACTERS_MAX:
            return self._count_short(text)
        digest, _ = _text_and_line_digests(text)
        tokens = self._count_table.get(digest)
        if tokens is None:
            self._count_table.put(digest, tokens := self._count_uncached(text))
        return tokens

    def count_line(self, text: str) -> int:
        """Return the number of tokens of `text` with a space before it and a line break after it, as in a line.

        Of a long text that was counted before, as all are that this node has written, only the ends are counted again.
        """
        text_digest, line_digest = _text_and_line_digests(text)
        tokens = self._count_table.get(line_digest)
        if tokens is None:
            tokens = self._count_line(text, self._count_table.get(text_digest))
            self._count_table.put(line_digest, tokens)
        return tokens

    def count_ending_delta(self, text: str, ending: str) -> int:
        """Return how many tokens such a line gains if `ending`, white space or nothing, replaces its line break."""
        cache_key = (text[-EDGE_CHARACTERS:], ending)
        delta = self._endings.get(cache_key)
        if delta is None:
            last = tail_after_safe_split(f" {text}")
            if len(last) > EDGE_CHARACTERS:
                return self._count_uncached(last + ending) - self._count_uncached(f"{last}\n")
            delta = self._endings[cache_key] = self._count_short(last + ending) - self._count_short(f"{last}\n")
            if len(self._endings) > LINES_MAX:
                self._endings = {}
        return delta

    def count_all(self, texts: Sequence[str]) -> list[int]:
        """Return the number of tokens of each of `texts`, and remember it of the longer ones."""
        tokens = self._count_batch(texts)
        for text, count in zip(texts, tokens, strict=True):
            if len(text) > SHORT_CHARACTERS_MAX:
                self._count_table.put(_text_and_line_digests(text)[0], count)
        return tokens

    def line_cache(self) -> LineCounts:
        """Return the cached costs of lines of earlier contexts; the caller adds those that it counts."""
        if len(self._lines.texts) + len(self._lines.prefixes) > LINES_MAX:
            self._lines = LineCounts({}, {})  # another thread may be looking lines up in the old ones
        return self._lines

    def clear_cached_texts(self) -> None:
        """Drop all cached texts, because one of them was deleted. Digests of texts stay."""
        self._short_counts, self._lines, self._endings = {}, LineCounts({}, {}), {}

    def _count_line(self, text: str, tokens: int | None) -> int:
        """Return the tokens of a line; `tokens` is what its text has alone, if that is known."""
        head, last = _head.match(text[:EDGE_CHARACTERS]), tail_after_safe_split(text)
        if tokens is None or head is None or len(last) > EDGE_CHARACTERS:
            return self._count_uncached(f" {text}\n")
        first = head.group()
        count = self._count_short
        return tokens + count(f" {first}") - count(first) + count(f"{last}\n") - count(last)

    def _count_short(self, text: str) -> int:
        """Return the cached token count of a short text, such as the beginning of a line or the end of a text."""
        tokens = self._short_counts.get(text)
        if tokens is None:
            tokens = self._short_counts[text] = self._count_uncached(text)
            if len(self._short_counts) > SHORT_TEXTS_MAX:
                self._short_counts = {}  # another thread may be looking texts up in the old one
        return tokens

    def _count_uncached(self, text: str) -> int:
        if len(text) <= SPACES_MAX:
            return len(self._encoding.encode_ordinary(text))
        cuts = [
            cut for run in _spaces.finditer(text) for cut in range(run.start() + SPACES_PART, run.end(), SPACES_PART)
        ]
        parts = (text[start:end] for start, end in pairwise([0, *cuts, len(text)]))
        return sum(len(self._encoding.encode_ordinary(part)) for part in parts)

    def _count_batch(self, texts: Sequence[str]) -> list[int]:
        """Return the tokens of each of `texts`, which are encoded in one call, separated by a special token.

        The encoder splits a text there first. One call is faster than many: each releases the GIL, and has to wait for it if other threads
        are busy.
        """
        if len(texts) <= 1 or any(ENDOFTEXT in text or len(text) > SPACES_MAX for text in texts):
            return list(map(self._count_uncached, texts))
        try:
            tokens = self._encoding.encode_to_numpy(
                ENDOFTEXT.join(texts), allowed_special={ENDOFTEXT}, disallowed_special=()
            )
        except UnicodeEncodeError:  # a lone surrogate, which only the other way of encoding takes
            return list(map(self._count_uncached, texts))
        separators = np.flatnonzero(tokens == self._encoding.eot_token)
        bounds = np.concatenate(([-1], separators, [len(tokens)]))
        return [int(count) for count in np.diff(bounds) - 1]


class _TokenCountTable:
    """Token counts by text digest, in a hash table of fixed size in which a new entry may overwrite an old one."""

    def __init__(self, texts_max: int) -> None:
        self._texts_max = texts_max
        self._records = memoryview(np.zeros(texts_max * RECORD_BYTES, np.uint8).data)
        """Pages that were never written take no memory. Each record is read and written at once, so threads need no lock."""

    def get(self, digest: bytes) -> int | None:
        """Return the tokens that were put here with `digest`, if they still are."""
        start = self._record_offset(digest)
        record = bytes(self._records[start : start + RECORD_BYTES])
        return int.from_bytes(record[-COUNT_BYTES:]) if record.startswith(digest[COUNT_BYTES:]) else None

    def put(self, digest: bytes, tokens: int) -> None:
        """Remember the tokens of a text."""
        if tokens < TOKENS_MAX:
            start = self._record_offset(digest)
            self._records[start : start + RECORD_BYTES] = digest[COUNT_BYTES:] + tokens.to_bytes(COUNT_BYTES)

    def _record_offset(self, digest: bytes) -> int:
        return int.from_bytes(digest[:COUNT_BYTES]) % self._texts_max * RECORD_BYTES


def _text_and_line_digests(text: str) -> tuple[bytes, bytes]:
    """Return the digests of a text and of its line, by which their counts are cached."""
    both = hashlib.blake2b(text.encode(errors="surrogatepass"), digest_size=2 * RECORD_BYTES).digest()
    return both[:RECORD_BYTES], both[RECORD_BYTES:]
