"""Sentence embedding models: they make one vector of a text; that of a query depends on the weights of its words."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache
from typing import Final, NamedTuple, Self

import numpy as np
from numpy.typing import NDArray

from engram.errors import ConfigError
from engram.inference.embedder import Matrix, l2_normalize
from engram.inference.pretrained.architectures import ARCHITECTURES
from engram.inference.pretrained.loader import SPECIAL_TOKEN_COUNT, Encode, PretrainedModel
from engram.inference.pretrained.model_files import UnsupportedModelError, model_name
from engram.inference.pretrained.model_settings import (
    PoolingConfig,
    Prefixes,
    possible_prefixes,
    read_pooling_config,
    uses_cls_pooling,
)
from engram.inference.pretrained.onnxruntime_bert import OnnxRuntimeEncoder
from engram.inference.pretrained.tensors import SafetensorsFile, Tensor

MINILM: Final = "sentence-transformers/all-MiniLM-L6-v2"
MINILM_NAME: Final = "all-MiniLM-L6-v2-int8"
"""The model name of its vectors. The first ones were made with rounded weights, at a cosine of .999 to those of today."""
MINILM_DIMENSION: Final = 384

MINILM_HASHED_NAME: Final = "bert-75c5fceaf04f"
"""The name that `_vector_model_name` would give it otherwise."""

MULTILINGUAL: Final = "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2"
MULTILINGUAL_NAME: Final = "bert-f700e82eb1f3"

HASHED_NAME_PATTERN: Final = re.compile(r"bert-[0-9a-f]{12}")
"""Model names of vectors: a hash of the weights and settings, so that the source of the files does not matter."""

CHUNK_BYTES_MAX: Final = 800
"""About 180 tokens of English. More in one vector blurs it, whatever a model can read."""

CHUNK_TOKENS: Final = 256
"""Tokens that a chunk may have in languages with shorter tokens than English. A model with a smaller context gets shorter chunks."""

QUERY_TOKENS_MAX: Final = 128
"""Of one query. Their outputs are cached, 768 bytes each at a width of 384."""

BATCH_TOKENS_MAX: Final = 256
"""Tokens that are read at a time: bounds the working memory. With more, each layer frees its pages and gets new ones."""

_TYPOGRAPHIC_APOSTROPHE: Final = "\u2019"

_before_spaces = re.compile("(?= )")
_question_marks = re.compile("[?\u00bf\uff1f\u061f]")
_word = re.compile(r"[^\W_]+(?:'[^\W_]+)*")


class ModelInput(NamedTuple):
    """The ids that the model reads for a text, with `QueryTokens.words`."""

    ids: list[int]
    words: Sequence[str]


class QueryTokens(NamedTuple):
    """The tokens of a query, with their contextual embeddings."""

    words: Sequence[str]
    """The word that each token is in, lower-case; "" outside of words."""
    outputs: NDArray[np.float16]
    """The model's output for each token."""

    def weighted_pool(self, weights: Mapping[str, float]) -> Tensor:
        """Return the sum of the outputs, each times its word's weight, L2-normalized.

        Words without a weight count nothing; if that leaves nothing, all count alike.
        """
        weight_by_word = {word: _word_weight(word, weights) for word in set(self.words)}
        token_weights = np.array([weight_by_word[word] for word in self.words], np.float32)
        if not token_weights.any():
            token_weights[:] = 1.0
        return l2_normalize(token_weights @ self.outputs.astype(np.float32))


class SentenceModel:
    """A model with its settings and tokenizer. Thread-safe."""

    def __init__(self, model: PretrainedModel, pooling: PoolingConfig, digest: Callable[[object], str]) -> None:
        """Wrap a loaded model; `digest` hashes its weights together with settings."""
        self.name = _vector_model_name(digest, pooling)
        """The model name of its vectors."""
        self.prefixes: Prefixes = (pooling.query_prefix, pooling.message_prefix)
        self.dimension = model.config.hidden_size
        self.chunk_bytes_max = CHUNK_BYTES_MAX * min(pooling.tokens_max, CHUNK_TOKENS) // CHUNK_TOKENS
        """UTF-8 bytes of the longest text that one vector describes well."""
        self._model, self._digest = model, digest
        self._bert = model.bert
        self._run_encoder = model.bert.encode
        self._pooling = pooling
        self._encode = model.encode
        self._cls_id, self._sep_id = model.encode("")

    @classmethod
    def load(cls, location: str, encode: Encode | None = None) -> Self:
        """Load a model from a folder or, by its name, from the hub. `encode` takes the place of its tokenizer.

        Raises:
            ConfigError: It cannot be loaded, or is of a kind that is not supported. The message names the file.
        """
        try:
            model = PretrainedModel.load(location, uses_cls_pooling, encode)
            pooling = read_pooling_config(model.folder, model_name(model.folder, location), model.config.tokens_max)
        except UnsupportedModelError as error:
            raise ConfigError(
                f"{error}. The supported architectures are {ARCHITECTURES}. Run any other model in a server such as Ollama, "
                "vLLM or Text Embeddings Inference, and set EMBEDDER=openai, OPENAI_BASE_URL and EMBEDDING_MODEL"
            ) from error
        return cls(model, pooling, model.make_hasher())

    def with_prefixes(self, prefixes: Prefixes) -> Self:
        """Return the same model with other prefixes; its vectors have another name."""
        pooling = self._pooling._replace(query_prefix=prefixes[0], message_prefix=prefixes[1])
        return type(self)(self._model, pooling, self._digest)

    def prefix_variants(self) -> Sequence[Self]:
        """Return this model, and the same with each pair of prefixes that stored vectors may have been made with by default."""
        return [self, *map(self.with_prefixes, possible_prefixes(self._model.folder))]

    def embed(self, texts: Sequence[str]) -> Matrix:
        """Return the L2-normalized vector of each text; zeros for a text without a character to read."""
        vectors = np.zeros((len(texts), self.dimension), np.float32)
        prefix = self._pooling.message_prefix
        prefix_tokens = len(self._tokenize(prefix))
        tokens = [self._tokenize(prefix + text) for text in texts]
        indexes = [index for index, ids in enumerate(tokens) if len(ids) > prefix_tokens]
        for batch in _batch_by_tokens(
            indexes, [min(len(ids) + SPECIAL_TOKEN_COUNT, self._pooling.tokens_max) for ids in tokens]
        ):
            input_ids = [self._add_special_tokens(tokens[index], self._pooling.tokens_max) for index in batch]
            if self._pooling.uses_cls_pooling:
                vectors[batch] = self._bert.encode_first_tokens(input_ids)
            else:
                vectors[batch] = [rows.mean(axis=0) for rows in self._run_encoder(input_ids)]
        norms = np.linalg.norm(vectors, axis=1, keepdims=True)
        norms[norms == 0] = 1.0
        vectors /= norms
        return vectors

    def encode_query(self, query: str) -> QueryTokens:
        """Return the tokens of the beginning of a query."""
        return self.encode_input(self.tokenize_query(query))

    def tokenize_message(self, text: str) -> ModelInput:
        """Return the input for a message, in which all tokens count alike."""
        plain = text.replace(_TYPOGRAPHIC_APOSTROPHE, "'")
        ids = self._add_special_tokens(self._tokenize(self._pooling.message_prefix + plain), self._pooling.tokens_max)
        return ModelInput(ids, [""] * len(ids))

    def tokenize_query(self, query: str) -> ModelInput:
        """Return the input for the beginning of a query."""
        tokens_max = min(QUERY_TOKENS_MAX, self._pooling.tokens_max)
        plain = query.replace(_TYPOGRAPHIC_APOSTROPHE, "'")
        if self.name == MULTILINGUAL_NAME:  # trained on paraphrases, and a question is none of its answer
            plain = _question_marks.sub("", plain)
        ids = self._tokenize(self._pooling.query_prefix)
        words = [""] * (len(ids) + 1)
        for part in _before_spaces.split(plain):  # where the tokenizer parts a text, too
            part_ids = self._tokenize(part)
            ids += part_ids
            words += self._map_tokens_to_words(part, min(len(part_ids), tokens_max))
            if len(ids) >= tokens_max:
                break
        input_ids = self._add_special_tokens(ids, tokens_max)
        return ModelInput(input_ids, [*words[: len(input_ids) - 1], ""])

    def encode_input(self, text: ModelInput) -> QueryTokens:
        """Run the model on one text."""
        return self.encode_inputs([text])[0]

    def encode_inputs(self, texts: Sequence[ModelInput]) -> list[QueryTokens]:
        """Run the model on several texts. numpy is faster with batches, and onnxruntime reads each alone."""
        batches = _batch_by_tokens(range(len(texts)), [len(text.ids) for text in texts])
        outputs = (rows for batch in batches for rows in self._run_encoder([texts[index].ids for index in batch]))
        pooled = slice(1 if self._pooling.uses_cls_pooling else None)
        return [
            QueryTokens(text.words[pooled], rows[pooled].astype(np.float16))
            for text, rows in zip(texts, outputs, strict=True)
        ]

    def use_onnxruntime(self) -> None:
        """Run in onnxruntime from now on.

        Raises:
            ImportError: It is not installed, or does not work on this machine.
        """
        self._run_encoder = OnnxRuntimeEncoder(self._bert, self._model.config).encode

    def release_memory(self) -> None:
        """Give back the memory of the weights until they are used again."""
        if isinstance(self._model.tensors, SafetensorsFile):
            self._model.tensors.release_memory()

    def _tokenize(self, text: str) -> list[int]:
        return self._encode(text)[1:-1]

    def _add_special_tokens(self, ids: Sequence[int], tokens_max: int) -> list[int]:
        return [self._cls_id, *ids[: tokens_max - SPECIAL_TOKEN_COUNT], self._sep_id]

    def _map_tokens_to_words(self, part: str, tokens: int) -> list[str]:
        """Return the word that each of the first tokens of `part` is in; "" for one that is in none."""
        words = [""] * tokens
        for word in _word.finditer(part):
            start, end = (
                0
                if not part[:offset].strip()
                else tokens
                if offset == len(part)
                else min(tokens, len(self._tokenize(part[:offset])))
                for offset in word.span()
            )
            words[start:end] = [word[0].lower()] * (end - start)
            if end == tokens:  # in a script without spaces, the part is the whole query
                break
        return words


@cache
def get_sentence_model(location: str) -> SentenceModel:
    """Return the model of this name or folder, loaded when it is first needed.

    Raises:
        ConfigError: It cannot be loaded; the next call tries again.
    """
    return SentenceModel.load(location)


def _vector_model_name(digest: Callable[[object], str], pooling: PoolingConfig) -> str:
    """Return the model name of vectors that are made with this model and these settings."""
    name = f"bert-{digest((pooling.uses_cls_pooling, pooling.query_prefix, pooling.message_prefix))[:12]}"
    return MINILM_NAME if name == MINILM_HASHED_NAME else name


def _batch_by_tokens(indexes: Sequence[int], lengths: Sequence[int]) -> Iterator[list[int]]:
    """Yield the indexes in batches of at most BATCH_TOKENS_MAX tokens; a longer text gets a batch of its own."""
    batch: list[int] = []
    tokens = 0
    for index in indexes:
        if batch and tokens + lengths[index] > BATCH_TOKENS_MAX:
            yield batch
            batch, tokens = [], 0
        batch.append(index)
        tokens += lengths[index]
    if batch:
        yield batch


def _word_weight(word: str, weights: Mapping[str, float]) -> float:
    """Return the weight of a word, or the highest one of its parts: "o'brien's" is known as obrien, 東京 by pairs."""
    if word in weights or (word.isascii() and "'" not in word):
        return weights.get(word, 0.0)
    plain = word.replace("'", "")
    return max((weight for part, weight in weights.items() if part in plain), default=0.0)


def describe_model(vector_name: str) -> str:
    """Return a model's name for people. The multilingual model's vectors are stored under a hash."""
    return MULTILINGUAL.partition("/")[2] if vector_name == MULTILINGUAL_NAME else vector_name
