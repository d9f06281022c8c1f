"""A tokenizer for a large SentencePiece vocabulary, in little memory.

For 250 000 pieces, `tokenizers` builds a tree of 290 MB in each process, and holds the GIL for over a second meanwhile. So it gets only
the single characters, with which it normalizes a text. They are joined to pieces here, by a table of hashes that has 5 MB.
"""

import math
import re
from typing import Final

import msgspec
import numpy as np

from engram.inference.subword_tokenizer import create_encoder

_word: Final = re.compile("\u2581[^\u2581]*")
"""SentencePiece begins each word with this mark, and no piece spans two words."""


class _Piece(msgspec.Struct, array_like=True, gc=False):
    """No tuple: those would start the garbage collector again and again, while decoding holds the GIL."""

    text: str
    score: float
    """Its log probability."""


class _UnigramModel(msgspec.Struct, tag="Unigram"):
    unk_id: int
    """The last of the special tokens, which come first."""
    vocab: list[_Piece]
    """By id."""


class UnigramTokenizer:
    """Any thread may call it."""

    def __init__(self, definition: bytes) -> None:
        """Read a `tokenizer.json` like that of XLM-RoBERTa."""
        fields = msgspec.json.decode(definition, type=dict[str, msgspec.Raw])
        model = msgspec.json.decode(fields["model"], type=_UnigramModel)
        # As strings, two Latin letters have the hash of one Chinese character.
        hashes = np.fromiter((hash(piece.text.encode()) for piece in model.vocab), np.int64)
        self._ids = hashes.argsort().astype(np.int32)
        self._hashes = hashes[self._ids]
        self._scores = np.fromiter((piece.score for piece in model.vocab), np.float64)[self._ids]
        self._piece_length_max = max(len(piece.text) for piece in model.vocab)

        model.vocab = [each for number, each in enumerate(model.vocab) if number <= model.unk_id or len(each.text) == 1]
        self._characters = np.array([piece.text for piece in model.vocab])
        """An array: the strings lie scattered among the other pieces, and would keep all their memory from being freed."""
        reduced = msgspec.json.encode({**fields, "model": model, "added_tokens": []})
        self._encode_characters = create_encoder(reduced.decode(), add_special_tokens=True)

    def encode(self, text: str) -> list[int]:
        """Return the tokens of a text, with a special one at each end."""
        first, *character_ids, last = self._encode_characters(text)
        # Unknown characters become `<unk>`. That is a piece with the highest score, so it stays whole.
        normalized = "".join(self._characters[character_ids].tolist())
        return [first, *(token for word in _word.findall(normalized) for token in self._split_word(word)), last]

    def _split_word(self, word: str) -> list[int]:
        """Return the most probable pieces, by the Viterbi algorithm."""
        best_scores = [0.0] + [-math.inf] * len(word)
        last_pieces: dict[int, tuple[int, int]] = {}
        for start, end, token, score in self._find_pieces(word):
            if best_scores[start] + score > best_scores[end]:
                best_scores[end] = best_scores[start] + score
                last_pieces[end] = start, token
        tokens = []
        end = len(word)
        while end:
            end, token = last_pieces[end]
            tokens.append(token)
        return tokens[::-1]

    def _find_pieces(self, word: str) -> list[tuple[int, int, int, float]]:
        """Return start, end, token and score of all pieces in a word, by their start."""
        spans = [
            (start, end)
            for start in range(len(word))
            for end in range(start + 1, min(start + self._piece_length_max, len(word)) + 1)
        ]
        hashes = np.array([hash(word[start:end].encode()) for start, end in spans], np.int64)
        rows = self._hashes.searchsorted(hashes) % len(self._hashes)
        (found,) = (self._hashes[rows] == hashes).nonzero()
        return [
            (*spans[number], self._ids.item(row), self._scores.item(row))
            for number, row in zip(found.tolist(), rows[found].tolist(), strict=True)
        ]
