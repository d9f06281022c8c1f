"""The built-in embedder: static token vectors in a file next to this module, so nothing is downloaded.

A text's vector is the sum of the vectors of its tokens, normalized. The vectors and the tokenizer are WordLlama's
(their source and licence: `wordllama_l2_supercat.NOTICE`). The package itself is not used: it has no wheel for some
platforms, and its `embed` pads every batch to its longest text. The float16 matrix is kept as float32: 32 MB, which all processes
of a node share.

The vectors know English. A text in another language is embedded by what its words mean in English (`lexicon`).
"""

import re
import sys
from array import array
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cache
from itertools import filterfalse
from mmap import ACCESS_READ, mmap
from pathlib import Path
from typing import Self

import numpy as np
import numpy.typing as npt

from engram.errors import ConfigError
from engram.inference.chunking import split_text
from engram.inference.code_fences import strip_fenced_code
from engram.inference.embedder import l2_normalize
from engram.inference.lexicon import MEANING_WEIGHTS, get_lexicon
from engram.inference.pretrained.tensors import SafetensorsFile, StoredTensor
from engram.inference.subword_tokenizer import create_encoder
from engram.processes.shared_memory import create_shared_memory

PACKAGE_DIR = Path(__file__).parent
VECTORS_FILE = PACKAGE_DIR / "wordllama_l2_supercat_256.safetensors"
TOKENIZER_FILE = PACKAGE_DIR / "wordllama_l2_supercat_tokenizer.json"

MODEL = "wordllama-l2-supercat-256"
DIMENSION = 256
"""Also the number of columns of the matrix in the file."""

TOKEN_COUNT = 32_000
"""Its number of rows."""

TOKENS_PER_SUM = 255
"""Tokens whose vectors are gathered at once: 255 KiB fit into the CPU cache. Sixteen times as many take up to a fifth longer."""

PART_BYTES = 32 * 1024
"""Longer texts are embedded in parts of this size: tokenizing time grows faster than linearly with length."""

CACHED_WORDS_MAX = 65_536
"""Words of texts whose tokens are cached, some 150 bytes each."""

WORD_CHARACTERS_MAX = 64
"""Longer words are not cached: they are unlikely to recur."""

TRANSLATED_CHARACTERS_MAX = 1024
"""How much of a non-English text is looked up in the lexicon. More hardly improves the vector, and Chinese takes 4 ms at this length."""

TOKEN_VECTOR_WEIGHT_MIN = 0.3
"""Minimum weight of a non-English text's own tokens, which carry names and numbers, beside its translation. The weight is higher if
the text has few foreign words, since those may be names in an English text.
"""

TEXT_SEPARATOR = "</s>"
"""A special token, which separates words that are tokenized in one call."""

_between_words = re.compile("(?<=[^ ]) ")

_SPECIAL_TOKEN = re.compile("</?s>|<unk>|\u2581")
"""Special tokens, at which the tokenizer splits a text, and the character that it writes for a space."""

Vectors = npt.NDArray[np.float32]

StoredVectors = npt.NDArray[np.float32 | np.float16]
"""Both give the same results. float16 is as in the file, and slower to read."""

PackedTokenIds = bytes
"""Token ids, 16 bits each. A list of integers is scattered in memory, and gathering it takes longer than summing the vectors."""

TOKEN_BYTES = 2


class SharedTokenMatrix:
    """The token vector matrix, in memory that other processes can share."""

    def __init__(self, fd: int) -> None:
        """Map the shared memory with this file descriptor."""
        self.fd = fd
        self.matrix: Vectors = np.frombuffer(mmap(fd, 0, access=ACCESS_READ), np.float32).reshape(-1, DIMENSION)

    @classmethod
    def load(cls) -> Self:
        """Load the matrix from its file into new shared memory.

        Raises:
            ConfigError: The file is missing or invalid.
        """
        matrix = read_token_matrix(VECTORS_FILE)
        fd = create_shared_memory(matrix.nbytes)
        with mmap(fd, matrix.nbytes) as memory:
            memory.write(matrix.data)
        return cls(fd)


@cache
def get_token_matrix() -> SharedTokenMatrix:
    """Return this process's token matrix, loading it on first use."""
    return SharedTokenMatrix.load()


_given_matrix: StoredVectors | None = None


def use_token_matrix(matrix: StoredVectors) -> None:
    """Let the embedders that this process creates from now on use `matrix`, so that it loads no copy of its own."""
    global _given_matrix  # noqa: PLW0603 - `get_builtin_embedder` is called from all over a process
    _given_matrix = matrix


@cache
def load_tokenizer() -> Callable[[str], list[int]]:
    """Return the function from a text to its tokens, which is loaded once."""
    return create_encoder(TOKENIZER_FILE.read_text("utf-8"))


class BuiltinEmbedder:
    """Embeds texts on the CPU, a short one in about 30 microseconds. Any thread may call it."""

    model = MODEL
    dimension = DIMENSION

    def __init__(self) -> None:
        """Load the tokenizer, and the matrix unless this process has one, in about 0.15 s.

        Raises:
            ConfigError: A file is missing, or holds something else.
        """
        self._encode = load_tokenizer()
        [self._separator_id] = self._encode(TEXT_SEPARATOR)
        self._blank_ids = _pack_token_ids(self._encode("a ")[1:])
        self._matrix = get_token_matrix().matrix if _given_matrix is None else _given_matrix
        self._lexicon = get_lexicon()
        self._word_cache: dict[str, PackedTokenIds] = {}

    def embed(self, texts: Sequence[str]) -> Vectors:
        """Return one L2-normalized row a text; a text without tokens gets a row of zeros.

        Fenced code is left out of a text that has more than that: it would drown what the text says.
        """
        texts = list(map(strip_fenced_code, texts))
        vectors = np.empty((len(texts), self.dimension), np.float32)
        if max(map(len, texts), default=0) <= PART_BYTES:
            for row, token_ids in enumerate(self._tokenize(texts)):
                vectors[row] = self._sum_token_vectors(token_ids)
        else:
            for row, text in enumerate(texts):
                parts = [text[start:end].removesuffix(" ") for start, end in split_text(text, PART_BYTES)]
                vectors[row] = sum(
                    self._sum_token_vectors(token_ids) for part in parts for token_ids in self._tokenize([part])
                )
        norms = np.sqrt(np.einsum("ij,ij->i", vectors, vectors))
        norms[norms == 0] = 1.0
        vectors /= norms[:, None]
        for row, text in enumerate(texts):
            if (foreign_score := self._lexicon.foreign_language_score(text)) > 0:
                vectors[row] = self._embed_translated(vectors[row], text, foreign_score, {})
        return vectors

    def embed_query(self, weights: Mapping[str, float], text: str = "") -> Vectors:
        """Return the L2-normalized sum of the words' token vectors, each word's times its weight.

        Zeros when there are no words, or when they cancel out. `text` is the whole query, if it is known.
        """
        if not weights:
            return np.zeros(self.dimension, np.float32)
        try:
            tokens = list(map(self._word_cache.__getitem__, weights))
        except KeyError:
            tokens = self._tokenize(list(weights))
        sums = np.array(list(map(self._sum_token_vectors, tokens)))
        sums *= np.array(list(weights.values()), np.float32)[:, None]
        token_vector = l2_normalize(np.add.reduce(sums))
        text = text or " ".join(weights)
        foreign_score = self._lexicon.foreign_language_score(text)
        return self._embed_translated(token_vector, text, foreign_score, weights) if foreign_score > 0 else token_vector

    def _embed_translated(
        self, token_vector: Vectors, text: str, foreign_score: int, weights: Mapping[str, float]
    ) -> Vectors:
        """Return the vector of a non-English text: that of its words' English meanings, mixed with that of its own tokens.

        A word without a weight gets the mean weight.
        """
        mean_weight = sum(weights.values()) / len(weights) if weights else 1.0
        meaning_weights: dict[str, float] = {}
        for word in self._lexicon.find_words(text[:TRANSLATED_CHARACTERS_MAX]):
            weight = word.weight * weights.get(word.text, mean_weight)
            for meaning, share in zip(word.meanings, MEANING_WEIGHTS, strict=True):
                meaning_weights[meaning] = meaning_weights.get(meaning, 0.0) + weight * share
        token_ids = self._tokenize(list(meaning_weights))
        token_weights = np.array(list(meaning_weights.values()), np.float32).repeat(
            [len(ids) // TOKEN_BYTES for ids in token_ids]
        )
        translated_vector = l2_normalize(
            token_weights @ self._read_vectors(np.frombuffer(b"".join(token_ids), np.uint16))
        )
        return l2_normalize(
            translated_vector + np.float32(max(TOKEN_VECTOR_WEIGHT_MIN, 1 / foreign_score)) * token_vector
        )

    def _tokenize(self, texts: Sequence[str]) -> list[PackedTokenIds]:
        """Return each text's tokens: those of its words, one after another, because no token has a space inside.

        Tokens of words are cached: most words have been seen before, and the tokenizer is slow on long texts. A word that cannot be
        tokenized by itself is never cached, and its text is tokenized as a whole.
        """
        word_cache = self._word_cache
        token_ids: list[PackedTokenIds] = []
        incomplete: dict[int, Sequence[str]] = {}
        uncached_words: set[str] = set()
        for row, text in enumerate(texts):
            words = _split_words(text)
            try:
                token_ids.append(b"".join(map(word_cache.__getitem__, words)) if text else b"")
            except KeyError:
                token_ids.append(b"")
                incomplete[row] = words
                uncached_words.update(filterfalse(word_cache.__contains__, words))
        if uncached_words:
            self._cache_words(word_cache, uncached_words)
        for row, words in incomplete.items():
            token_ids[row] = self._tokenize_from_cache(word_cache, texts[row], words)
        if len(word_cache) > CACHED_WORDS_MAX:
            self._word_cache = {}  # a new one: another thread may be looking words up in the old one
        return token_ids

    def _cache_words(self, word_cache: dict[str, PackedTokenIds], words: Iterable[str]) -> None:
        """Cache the tokens of those `words` that have the same ones inside a text.

        All are tokenized in one call, separated by a special token, at which the tokenizer splits a text first: one call for each word
        takes three times as long.
        """
        word_cache[""] = self._blank_ids  # what a space at the end of a text leaves behind it
        cacheable = [word for word in words if 0 < len(word) <= WORD_CHARACTERS_MAX and not _SPECIAL_TOKEN.search(word)]
        if not cacheable:
            return
        token_ids = self._encode(TEXT_SEPARATOR.join(cacheable))
        start = 0
        for word in cacheable[:-1]:
            end = token_ids.index(self._separator_id, start)
            word_cache[word] = _pack_token_ids(token_ids[start:end])
            start = end + 1
        word_cache[cacheable[-1]] = _pack_token_ids(token_ids[start:])

    def _tokenize_from_cache(
        self, word_cache: Mapping[str, PackedTokenIds], text: str, words: Sequence[str]
    ) -> PackedTokenIds:
        try:
            return b"".join(map(word_cache.__getitem__, words))
        except KeyError:
            return _pack_token_ids(self._encode(text))

    def _sum_token_vectors(self, tokens: PackedTokenIds) -> Vectors:
        if len(tokens) == TOKEN_BYTES:  # as most words of a query
            row: Vectors = self._matrix[int.from_bytes(tokens, sys.byteorder)].astype(np.float32, copy=False)
            return row
        total: Vectors
        token_ids = np.frombuffer(tokens, np.uint16)
        if len(token_ids) <= TOKENS_PER_SUM:
            total = np.add.reduce(self._read_vectors(token_ids))
            return total
        token_id, count = np.unique(token_ids, return_counts=True)
        total = np.zeros(self.dimension, np.float32)
        for start in range(0, len(token_id), TOKENS_PER_SUM):
            block = slice(start, start + TOKENS_PER_SUM)
            total += count[block].astype(np.float32) @ self._read_vectors(token_id[block])
        return total

    def _read_vectors(self, token_ids: npt.NDArray[np.uint16]) -> Vectors:
        return self._matrix.take(token_ids, axis=0).astype(np.float32, copy=False)


@cache
def get_builtin_embedder() -> BuiltinEmbedder:
    """Return an embedder that this process shares, loading it on first use."""
    return BuiltinEmbedder()


def is_loaded() -> bool:
    """Return whether `get_builtin_embedder` returns at once."""
    return get_builtin_embedder.cache_info().currsize > 0


def _pack_token_ids(token_ids: Iterable[int]) -> PackedTokenIds:
    return array("H", token_ids).tobytes()


def _split_words(text: str) -> Sequence[str]:
    """Split a text at its spaces. Of several spaces in a row all but the first belong to the word after them."""
    return _between_words.split(text) if "  " in text or text[:1] == " " else text.split(" ")


def read_token_matrix(path: Path, rows: int = TOKEN_COUNT) -> Vectors:
    """Return the token vectors in a safetensors file.

    Raises:
        ConfigError: The file cannot be read, or holds something else.
    """
    return map_token_matrix(path, rows).to_array()


def map_token_matrix(path: Path = VECTORS_FILE, rows: int = TOKEN_COUNT) -> StoredTensor:
    """Like `read_token_matrix`, but leave the vectors in their file."""
    try:
        return SafetensorsFile(path).get_tensor("embedding.weight", rows, DIMENSION)
    except ConfigError as error:
        raise ConfigError(f"cannot read the built-in embedder's vectors: {error}") from error
