"""Finds the few items that are worth reading closely: each distinct token is analyzed once, and an item is only split at its spaces."""

from array import array
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import count

import numpy as np

from engram.recall.index.vectors import Floats
from engram.recall.mentions.details import has_digit
from engram.recall.mentions.items import Item
from engram.recall.mentions.subject import join_hyphenated, normalize_words
from engram.recall.text.terms import WORD_CHARS_MAX, split_words, strip_contractions


class Vocabulary:
    """The words of some items, in every form in which a sentence of theirs can have them. `check_cancelled` raises to end the work."""

    def __init__(self, items: Sequence[Item], check_cancelled: Callable[[], None]) -> None:
        self.items, self.check_cancelled = items, check_cancelled
        token_ids = defaultdict[str, int](count().__next__)
        self._tokens, self._starts = array("i"), array("q")
        for item in items:
            self._starts.append(len(self._tokens))
            self._tokens.fromlist(list(map(token_ids.__getitem__, item.whole_text.split() or [""])))
        self._token_count = len(token_ids)
        self.tokens_by_word: defaultdict[str, list[int]] = defaultdict(list)
        for token, token_id in token_ids.items():
            check_cancelled()
            words = {*split_words(token), *normalize_words(token), *join_hyphenated(token)}
            for word in words | set(map(strip_contractions, words)):
                self.tokens_by_word[word].append(token_id)

    def find_best_scores(self, scores_by_word: Mapping[str, float]) -> Floats:
        """Return for each item the highest score of its words, at least 0."""
        scores = np.zeros(self._token_count, np.float32)
        for word in sorted(scores_by_word, key=scores_by_word.__getitem__):
            scores[self.tokens_by_word[word]] = max(scores_by_word[word], 0)
        return np.maximum.reduceat(scores[np.asarray(self._tokens)], self._starts) if self.items else scores

    def select(self, may_fit: Callable[[str], bool], search_words: Iterable[str]) -> list[Item]:
        """Return the items that have a word which may fit, or the beginning of a number among `search_words`: it can have spaces."""
        beginnings = {word[: end + 1] for word in filter(has_digit, search_words) for end in range(WORD_CHARS_MAX)}
        scores = self.find_best_scores({word: 1 for word in self.tokens_by_word if word in beginnings or may_fit(word)})
        return [self.items[position] for position in np.flatnonzero(scores).tolist()]
