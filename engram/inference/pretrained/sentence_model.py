"""Sentence embedding models: they make one vector of a text; that of a query depends on the weights of its words."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache
from typing import Final, NamedTuple, Self

import numpy as np
from numpy.typing import NDArray

from engram.errors import ConfigError
from engram.inference.embedder import Matrix, normalized
from engram.inference.pretrained.architectures import ARCHITECTURES
from engram.inference.pretrained.files import UnsupportedModelError, model_name
from engram.inference.pretrained.loader import MARKS, Loaded
from engram.inference.pretrained.pooling import PoolingConfig, Prefixes, possible_prefixes, reading_of, takes_first
from engram.inference.pretrained.tensors import Tensor

MINILM: Final = "sentence-transformers/all-MiniLM-L6-v2"
MINILM_NAME: Final = "all-MiniLM-L6-v2-int8"
"""The model name of its vectors. The first ones were made with rounded weights, at a cosine of .999 to those of today."""
MINILM_DIMENSION: Final = 384

MINILM_MADE_OF: Final = "bert-75c5fceaf04f"
"""The name that `_name` would give it otherwise."""

MULTILINGUAL: Final = "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2"
MULTILINGUAL_NAME: Final = "bert-f700e82eb1f3"

NAME: Final = re.compile(r"bert-[0-9a-f]{12}")
"""Model names of vectors: a hash of the weights and settings, so that the source of the files does not matter."""

CHUNK_BYTES_MAX: Final = 800
"""About 180 tokens of English. More in one vector blurs it, whatever a model can read."""

CHUNK_TOKENS: Final = 256
"""Tokens that a chunk may have in languages with shorter tokens than English. A model with a smaller context gets shorter chunks."""

QUERY_TOKENS_MAX: Final = 128
"""Of one query. Their outputs are cached, 768 bytes each at a width of 384."""

RUN_TOKENS_MAX: Final = 1024
"""Tokens that are read at a time: bounds the working memory to some 30 MB."""

_before_spaces = re.compile("(?= )")
_question_marks = re.compile("[?\u00bf\uff1f\u061f]")
_word = re.compile(r"[^\W_]+(?:'[^\W_]+)*")


class QueryTokens(NamedTuple):
    """The tokens of a query, with their contextual embeddings."""

    words: Sequence[str]
    """The word that each token is in, lower-case; "" outside of words."""
    outputs: NDArray[np.float16]
    """The model's output for each token."""

    def pooled(self, weights: Mapping[str, float]) -> Tensor:
        """Return the sum of the outputs, each times its word's weight, L2-normalized.

        Words without a weight count nothing; if that leaves nothing, all count alike.
        """
        weight_of = {word: _weight(word, weights) for word in set(self.words)}
        shares = np.array([weight_of[word] for word in self.words], np.float32)
        if not shares.any():
            shares[:] = 1.0
        return normalized(shares @ self.outputs.astype(np.float32))


class SentenceModel:
    """A model with its settings and tokenizer. Thread-safe."""

    def __init__(self, model: Loaded, reading: PoolingConfig, digest: Callable[[object], str]) -> None:
        """Wrap a loaded model; `digest` hashes its weights together with settings."""
        self.name = _name(digest, reading)
        """The model name of its vectors."""
        self.prefixes: Prefixes = (reading.before_queries, reading.before_messages)
        self.dimension = model.shape.hidden_size
        self.chunk_bytes_max = CHUNK_BYTES_MAX * min(reading.tokens_max, CHUNK_TOKENS) // CHUNK_TOKENS
        """UTF-8 bytes of the longest text that one vector describes well."""
        self._model, self._digest = model, digest
        self._bert = model.bert
        self._reading = reading
        self._encode = model.encode
        self._first, self._last = model.encode("")

    @classmethod
    def loaded(cls, place: str) -> Self:
        """Load a model from a folder or, by its name, from the hub.

        Raises:
            ConfigError: It cannot be loaded, or is of a kind that is not supported. The message names the file.
        """
        try:
            model = Loaded.of(place, takes_first)
            reading = reading_of(model.folder, model_name(model.folder, place), model.shape.tokens_max)
        except UnsupportedModelError as error:
            raise ConfigError(
                f"{error}. The supported architectures are {ARCHITECTURES}. Run any other model in a server such as Ollama, "
                "vLLM or Text Embeddings Inference, and set EMBEDDER=openai, OPENAI_BASE_URL and EMBEDDING_MODEL"
            ) from error
        return cls(model, reading, model.hasher())

    def with_prefixes(self, prefixes: Prefixes) -> Self:
        """Return the same model with other prefixes; its vectors have another name."""
        reading = self._reading._replace(before_queries=prefixes[0], before_messages=prefixes[1])
        return type(self)(self._model, reading, self._digest)

    def variants(self) -> Sequence[Self]:
        """Return this model, and the same with each pair of prefixes that stored vectors may have been made with by default."""
        return [self, *map(self.with_prefixes, possible_prefixes(self._model.folder))]

    def embed(self, texts: Sequence[str]) -> Matrix:
        """Return the L2-normalized vector of each text; zeros for a text without a character to read."""
        vectors = np.zeros((len(texts), self.dimension), np.float32)
        before = self._reading.before_messages
        blank = len(self._ids(before))
        tokens = [self._ids(before + text) for text in texts]
        places = [place for place, ids in enumerate(tokens) if len(ids) > blank]
        for run in _runs(places, [min(len(ids) + MARKS, self._reading.tokens_max) for ids in tokens]):
            marked = [self._marked(tokens[place], self._reading.tokens_max) for place in run]
            if self._reading.takes_first:
                vectors[run] = self._bert.read_firsts(marked)
            else:
                vectors[run] = [rows.mean(axis=0) for rows in self._bert.read(marked)]
        norms = np.linalg.norm(vectors, axis=1, keepdims=True)
        norms[norms == 0] = 1.0
        vectors /= norms
        return vectors

    def read(self, query: str) -> QueryTokens:
        """Return the tokens of the beginning of a query."""
        tokens_max = min(QUERY_TOKENS_MAX, self._reading.tokens_max)
        plain = query.replace("’", "'")  # noqa: RUF001 - the typographic apostrophe
        if self.name == MULTILINGUAL_NAME:  # trained on paraphrases, and a question is none of its answer
            plain = _question_marks.sub("", plain)
        ids = self._ids(self._reading.before_queries)
        words = [""] * (len(ids) + 1)
        for part in _before_spaces.split(plain):  # where the tokenizer parts a text, too
            found = self._ids(part)
            ids += found
            words += self._words(part, len(found))
            if len(ids) >= tokens_max:
                break
        marked = self._marked(ids, tokens_max)
        (outputs,) = self._bert.read([marked])
        words = [*words[: len(marked) - 1], ""]
        described = 1 if self._reading.takes_first else len(marked)
        return QueryTokens(words[:described], outputs[:described].astype(np.float16))

    def _ids(self, text: str) -> list[int]:
        return self._encode(text)[1:-1]

    def _marked(self, ids: Sequence[int], tokens_max: int) -> list[int]:
        return [self._first, *ids[: tokens_max - MARKS], self._last]

    def _words(self, part: str, tokens: int) -> list[str]:
        """Return the word that each of the tokens of `part` is in; "" for one that is in none."""
        words = [""] * tokens
        for word in _word.finditer(part):
            start, end = (
                0
                if not part[:place].strip()
                else tokens
                if place == len(part)
                else min(tokens, len(self._ids(part[:place])))
                for place in word.span()
            )
            words[start:end] = [word[0].lower()] * (end - start)
        return words


@cache
def sentence_model(place: str) -> SentenceModel:
    """Return the model of this name or folder, loaded when it is first needed.

    Raises:
        ConfigError: It cannot be loaded; the next call tries again.
    """
    return SentenceModel.loaded(place)


def _name(digest: Callable[[object], str], reading: PoolingConfig) -> str:
    """Return the model name of vectors that are made with this model and these settings."""
    name = f"bert-{digest((reading.takes_first, reading.before_queries, reading.before_messages))[:12]}"
    return MINILM_NAME if name == MINILM_MADE_OF else name


def _runs(places: Sequence[int], lengths: Sequence[int]) -> Iterator[list[int]]:
    """Yield the indexes in batches of at most BATCH_TOKENS_MAX tokens; a longer text gets a batch of its own."""
    run: list[int] = []
    tokens = 0
    for place in places:
        if run and tokens + lengths[place] > RUN_TOKENS_MAX:
            yield run
            run, tokens = [], 0
        run.append(place)
        tokens += lengths[place]
    if run:
        yield run


def _weight(word: str, weights: Mapping[str, float]) -> float:
    """Return the weight of a word, or the highest one of its parts: "o'brien's" is known as obrien, 東京 by pairs."""
    if word in weights or (word.isascii() and "'" not in word):
        return weights.get(word, 0.0)
    plain = word.replace("'", "")
    return max((weight for part, weight in weights.items() if part in plain), default=0.0)
