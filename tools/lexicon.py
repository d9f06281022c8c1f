"""Write the lexicon of the built-in embedder: for common words of 41 languages, the English words that mean most nearly the same.

    pip install wordfreq torch transformers
    python -m tools.lexicon          downloads 2 GB, and takes some 40 minutes of one core

The words and how common they are come from wordfreq. What is near in meaning comes from LaBSE, a model that was trained to find
translations: it reads each word alone. `engram/inference/lexicon.py` says how the result is laid out and used.
"""

import sys
from collections.abc import Iterator, Mapping, Sequence
from importlib import import_module
from pathlib import Path
from typing import Any, Final, NamedTuple

import numpy as np
from huggingface_hub import hf_hub_download
from numpy.typing import NDArray
from rich.progress import track

from engram.inference import lexicon

TEACHER: Final = "sentence-transformers/LaBSE"
CASED: Final = "google-bert/bert-base-cased"
"""Its vocabulary tells English words from names, which it has with a capital."""

WORDS_PER_LANGUAGE: Final[Mapping[str, int]] = {
    **dict.fromkeys(["de", "es", "fr", "it", "ja", "pt", "ru", "zh"], 30_000),
    **dict.fromkeys(["ar", "ko", "nl", "pl", "tr", "uk"], 20_000),
    **dict.fromkeys("bg bn ca cs da el fa fi fil he hi hu id is lt lv mk ms nb ro sh sk sl sv ta ur vi".split(), 8_000),  # noqa: SIM905
}
"""How many of the commonest words are taken, by language. From 10 000 to 30 000 the answer is among the first five hits for 7 more
questions of 100, to 50 000 for one more."""

ENGLISH_WORDS: Final = 20_000

ENGLISH_TIMES: Final = 2.0
FOREIGN_TIMES: Final = 10.0
"""A word speaks for English, or for another language, if it is so many times as common there. Other languages borrow much from English."""

COMMON: Final = 5e-4
"""A word that is such a share of all words of a language counts half: the commoner, the less it says."""

STEM_LETTERS: Final = 5

BATCH: Final = 256

Rows = NDArray[Any]


def word_frequencies(language: str) -> Iterator[tuple[str, float]]:
    """Yield the words of a language as the lexicon writes them, the commonest first, each with its share of all words."""
    for word, share in import_module("wordfreq").get_frequency_dict(language).items():
        if lexicon.find_letter_runs(word) == [plain := lexicon.normalize_spelling(word)]:
            yield plain, share


class Vocabulary(NamedTuple):
    """The words of the lexicon, and how common words are."""

    words: Sequence[str]
    english: Mapping[str, float]
    """The share of each among English words."""
    foreign: Mapping[str, float]
    """The same in the other language in which it is commonest, ..."""
    languages: Mapping[str, str]
    """... and that language."""

    def teacher_spelling(self, word: str) -> str:
        """Return a word as the teacher knows it best: German nouns only with their capital, and other words also begin sentences."""
        is_german = self.languages.get(word) == "de" and self.foreign[word] > self.english.get(word, 0.0)
        return word.capitalize() if is_german else word


def build_vocabulary() -> Vocabulary:
    """Return the commonest words, without those that only add a short ending to a commoner one: they are found as that."""
    english = dict(reversed(list(word_frequencies("en"))))
    abroad: dict[str, float] = {}
    languages: dict[str, str] = {}
    selected = set(list(english)[-ENGLISH_WORDS:])
    for language, count in WORDS_PER_LANGUAGE.items():
        for position, (word, share) in enumerate(word_frequencies(language)):
            if share > abroad.get(word, 0.0):
                abroad[word], languages[word] = share, language
            if position < count:
                selected.add(word)
    words: set[str] = set()
    for word in sorted(selected, key=len):
        stems = (word[:end] for end in range(len(word) - 1, max(STEM_LETTERS, len(word) - 2) - 1, -1))
        stem = next(filter(words.__contains__, stems), "")
        is_form = stem in languages and languages[stem] == languages.get(word) and abroad[stem] >= abroad[word]
        if not is_form or english.get(word, 0.0) > abroad[word]:
            words.add(word)
    return Vocabulary(sorted(words), english, abroad, languages)


def select_english_meanings(vocab: Vocabulary) -> Sequence[str]:
    """Return the English words by which others are explained: no names, and none that rather belongs to another language."""
    words = Path(hf_hub_download(CASED, "vocab.txt")).read_text("utf-8").split()
    return sorted(
        word for word in words if word.isascii() and 3 * vocab.english.get(word, 0.0) > vocab.foreign.get(word, 1e-7)
    )


def embed_words(words: Sequence[str]) -> Iterator[tuple[Sequence[int], Rows]]:
    """Yield batches of word positions with the teacher's vectors for them. Words with the same token count are embedded together."""
    torch, transformers = import_module("torch"), import_module("transformers")
    model = transformers.AutoModel.from_pretrained(TEACHER, dtype=torch.bfloat16, add_pooling_layer=False)
    tokens = transformers.AutoTokenizer.from_pretrained(TEACHER)(list(words))["input_ids"]
    by_length: dict[int, list[int]] = {}
    for position, ids in enumerate(tokens):
        by_length.setdefault(len(ids), []).append(position)
    batches = [alike[start : start + BATCH] for alike in by_length.values() for start in range(0, len(alike), BATCH)]
    for positions in track(batches, f"reading {len(words)} words"):
        with torch.inference_mode():
            outputs = model(torch.tensor([tokens[position] for position in positions])).last_hidden_state
        yield positions, outputs[:, 0].float().numpy()


def find_nearest_words(words: Sequence[str], candidates: Sequence[str], count: int) -> Rows:
    """Return for each word the positions of the `count` nearest words in `candidates`, nearest first."""
    positions, vectors = zip(*embed_words(candidates), strict=True)
    candidate_vectors = np.concatenate(vectors)[np.argsort(np.concatenate(positions))]
    middle = candidate_vectors.mean(axis=0)  # all words are near to one another, for being single words
    candidate_vectors -= middle
    candidate_vectors /= np.linalg.norm(candidate_vectors, axis=1, keepdims=True)
    neighbours = np.empty((len(words), count), np.uint16)
    for batch_positions, rows in embed_words(words):
        near = (rows - middle) @ candidate_vectors.T
        best = np.argpartition(-near, count, axis=1)[:, :count]
        neighbours[batch_positions] = np.take_along_axis(
            best, np.argsort(-np.take_along_axis(near, best, axis=1)), axis=1
        )
    return neighbours


def build_lexicon_rows(vocab: Vocabulary, near: Rows) -> Rows:
    """Return the rows of the lexicon, in the order of the words."""
    english_shares, foreign_shares = (
        np.array([shares.get(word, 0.0) for word in vocab.words]) for shares in (vocab.english, vocab.foreign)
    )
    rows = np.zeros(len(vocab.words), lexicon.ENTRY_DTYPE)
    rows["leaning"] = (foreign_shares > FOREIGN_TIMES * english_shares).astype(np.int8) - (
        english_shares > ENGLISH_TIMES * foreign_shares
    )
    rows["weight"] = np.rint(255 * COMMON / (COMMON + np.maximum(english_shares, foreign_shares)))
    rows["meanings"] = near
    return rows


def write_lexicon(words: Sequence[str], entries: NDArray[Any], english: Sequence[str]) -> None:
    """Write the files: `entries` are those of `words`, without their keys. Of words with one hash the first is kept."""
    entries["key"] = list(map(lexicon.hash_word, words))
    np.save(lexicon.FILE, entries[np.unique(entries["key"], return_index=True)[1]])
    lexicon.ENGLISH_FILE.write_text("".join(f"{word}\n" for word in english), "ascii")


def main() -> int:
    """Write the file."""
    vocab = build_vocabulary()
    candidates = select_english_meanings(vocab)
    near = find_nearest_words(list(map(vocab.teacher_spelling, vocab.words)), candidates, lexicon.MEANINGS_PER_WORD)
    write_lexicon(vocab.words, build_lexicon_rows(vocab, near), candidates)
    sys.stdout.write(f"{len(vocab.words)} words in {lexicon.FILE}\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
