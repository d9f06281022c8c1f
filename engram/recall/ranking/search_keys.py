"""Search keys: further texts under which a message is found, such as a model's notes on it and their cues. Pure.

A message counts as having the words of its keys, and as being as near to a query as they are. So the ranking, the relevance filter and the
selection of exchanges need no rules of their own for notes.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from copy import copy
from typing import Final, NamedTuple

import numpy as np
import numpy.typing as npt

from engram.inference import builtin_embedder
from engram.inference.embedder import LocalEmbedder
from engram.projections.primary.record_vectors import RecordVersion
from engram.projections.primary.rows import EmbeddingSpace, MessageKey
from engram.recall.index.embedding_spaces import VectorsBySpace
from engram.recall.index.recall_vectors import ORDINAL_BITS, ScopeMessages
from engram.recall.index.vectors import Floats, Similarities
from engram.recall.ranking.bm25 import QueryPostings, merge_word_forms
from engram.recall.ranking.scope_rows import Booleans, Numbers
from engram.recall.text.terms import count_terms, split_words

KEY_SPACE: Final = EmbeddingSpace(builtin_embedder.MODEL, builtin_embedder.DIMENSION)

KEY_BYTES: Final = 2 * 4 * builtin_embedder.DIMENSION + 1_500
"""About what a message's keys take in a `KeyIndex`: their vector twice, and their terms."""


class SearchKey(NamedTuple):
    """A text under which a message is found."""

    note_id: str
    text: str
    note: RecordVersion = (0, "", 0)


class MessageKeys:
    """The search keys of one owner's messages. It never changes, so its identity says whether an index of it is current."""

    def __init__(self, owner: str, by_message: Mapping[MessageKey, Sequence[SearchKey]]) -> None:
        self.owner = owner
        """Tells owners apart within a tenant."""
        self.by_message = by_message
        self.notes = list(dict.fromkeys(key.note for keys in by_message.values() for key in keys))


class _IndexedText(NamedTuple):
    terms: Sequence[int]
    vector: Floats


class KeyIndex:
    """The terms and vectors of search keys, without their texts.

    All keys of a message share one vector: with one for each, more messages are near a query by chance.
    """

    def __init__(self, keys: MessageKeys, embedder: LocalEmbedder, previous: KeyIndex | None) -> None:
        """Texts that `previous` has are not indexed again."""
        texts = [" ".join(key.text for key in of_message) for of_message in keys.by_message.values()]
        existing = {} if previous is None else previous._by_hash  # noqa: SLF001 - of the same class
        new = [text for text in texts if hash(text) not in existing]
        self._by_hash: dict[int, _IndexedText] = {
            hash(text): existing[hash(text)] for text in texts if hash(text) in existing
        }
        for text, vector in zip(new, embedder.embed(new), strict=True):
            self._by_hash[hash(text)] = _IndexedText(list(count_terms(split_words(text), ()).counts), vector)
        indexed = [self._by_hash[hash(text)] for text in texts]
        positions_by_term: defaultdict[int, list[int]] = defaultdict(list)
        for position, each in enumerate(indexed):
            for term in each.terms:
                positions_by_term[term].append(position)
        self.positions_by_term: Mapping[int, Sequence[int]] = dict(positions_by_term)
        self.vectors: Floats = np.array([each.vector for each in indexed])
        self.messages = np.array([key << ORDINAL_BITS | ordinal for key, ordinal in keys.by_message], np.int64)
        """Session key and ordinal in one number."""
        self.model_vectors: Mapping[EmbeddingSpace, Floats] = {}
        """Like `vectors`, by the node's embedder."""

    def with_model_vectors(self, space: EmbeddingSpace, vectors: Floats) -> KeyIndex:
        """Return a copy that compares messages of `space` by these vectors, one for each message."""
        index = copy(self)
        index.model_vectors = {space: vectors}
        return index

    def has_any_session(self, session_keys: Iterable[int]) -> bool:
        """Return whether any of its messages is in one of these sessions."""
        return bool(np.isin(self.messages >> ORDINAL_BITS, list(session_keys)).any())


class KeyedRows:
    """The keys of the rows of a scope, during one search."""

    def __init__(self, keys: KeyIndex, messages: ScopeMessages, row_count: int) -> None:
        self._keys = keys
        self._rows: Numbers = messages.find_rows(keys.messages)
        """For each message of the keys; -1 if it is not in the scope."""
        self.gained: Booleans = np.zeros(row_count, np.bool_)
        """The rows that have got a word or a higher cosine from their keys."""

    def has_keys(self, rows: Numbers) -> Booleans:
        """Return which of `rows` have a key."""
        return np.isin(rows, self._rows)

    def add_postings(self, postings: QueryPostings, terms: Sequence[int]) -> QueryPostings:
        """Return the postings of `terms`, in which a row has each term of its keys at least once."""
        found = [self._rows[np.array(self._keys.positions_by_term.get(term, ()), np.intp)] for term in terms]
        if not any(map(len, found)):
            return postings
        slots, rows = np.repeat(np.arange(len(terms)), list(map(len, found))), np.concatenate(found)
        slots, rows = slots[rows >= 0], rows[rows >= 0]
        row_count = len(self.gained)
        before = np.bincount(postings.rows, minlength=row_count)
        combined = QueryPostings(
            np.concatenate([postings.slots, slots]),
            np.concatenate([postings.rows, rows]),
            np.concatenate([postings.counts, np.ones(len(rows), postings.counts.dtype)]),
        )
        merged = merge_word_forms(combined, range(len(terms)))
        self.gained |= np.bincount(merged.rows, minlength=row_count) > before
        return merged

    def raise_cosines(self, similarities: Similarities, query_vectors: VectorsBySpace) -> None:
        """Give each row that has a vector the cosine of its keys, if that is higher."""
        if KEY_SPACE not in query_vectors:
            return
        cosines, has_vector, spaces = similarities
        (positions,) = ((self._rows >= 0) & has_vector[self._rows]).nonzero()
        rows, key_cosines = self._rows[positions], (self._keys.vectors @ query_vectors[KEY_SPACE])[positions]
        for number, space in enumerate(sorted(query_vectors)):
            in_space = spaces[rows] == number
            if space in self._keys.model_vectors:
                key_cosines[in_space] = (self._keys.model_vectors[space] @ query_vectors[space])[positions[in_space]]
            elif space != KEY_SPACE and in_space.any():
                key_cosines[in_space] = _convert_cosines(
                    key_cosines[in_space], cosines[has_vector & (spaces == number)]
                )
        is_higher = key_cosines > cosines[rows]
        cosines[rows[is_higher]] = np.minimum(key_cosines[is_higher], 1.0)
        self.gained[rows[is_higher]] = True


def _convert_cosines(builtin_cosines: Floats, other_cosines: Floats) -> npt.NDArray[np.floating]:
    """Return cosines of the built-in model on the scale of another one, as the same share of the way from an unrelated text to 1.

    An unrelated text has about 0 with the built-in model, and with the other one the lower quartile of the scope's cosines.
    """
    unrelated = float(np.quantile(other_cosines, 0.25))
    return unrelated + builtin_cosines * (1.0 - unrelated)


def find_best_key(keys: Sequence[SearchKey], query: str, embedder: LocalEmbedder) -> SearchKey:
    """Return the one of a message's keys that matches a query best: by shared words, then by meaning."""
    query_terms = count_terms(split_words(query), ()).counts.keys()
    vectors = embedder.embed([query, *(key.text for key in keys)])
    scores = [
        (len(query_terms & count_terms(split_words(key.text), ()).counts.keys()), float(vector @ vectors[0]))
        for key, vector in zip(keys, vectors[1:], strict=True)
    ]
    return keys[scores.index(max(scores))]
