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

WORDS: Final[Mapping[str, int]] = {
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


def frequencies(language: str) -> Iterator[tuple[str, float]]:
    """Yield the words of a language as the lexicon writes them, the commonest first, each with its share of all words."""
    for word, share in import_module("wordfreq").get_frequency_dict(language).items():
        if lexicon.runs(word) == [plain := lexicon.plain(word)]:
            yield plain, share


class Vocabulary(NamedTuple):
    """The words of the lexicon, and how common words are."""

    words: Sequence[str]
    english: Mapping[str, float]
    """The share of each among English words."""
    abroad: Mapping[str, float]
    """The same in the other language in which it is commonest, ..."""
    languages: Mapping[str, str]
    """... and that language."""

    def written(self, word: str) -> str:
        """Return a word as the teacher knows it best: German nouns only with their capital, and other words also begin sentences."""
        is_german = self.languages.get(word) == "de" and self.abroad[word] > self.english.get(word, 0.0)
        return word.capitalize() if is_german else word


def vocabulary() -> Vocabulary:
    """Return the commonest words, without those that only add a short ending to a commoner one: they are found as that."""
    english = dict(reversed(list(frequencies("en"))))
    abroad: dict[str, float] = {}
    languages: dict[str, str] = {}
    taken = set(list(english)[-ENGLISH_WORDS:])
    for language, count in WORDS.items():
        for place, (word, share) in enumerate(frequencies(language)):
            if share > abroad.get(word, 0.0):
                abroad[word], languages[word] = share, language
            if place < count:
                taken.add(word)
    words: set[str] = set()
    for word in sorted(taken, key=len):
        stems = (word[:end] for end in range(len(word) - 1, max(STEM_LETTERS, len(word) - 2) - 1, -1))
        stem = next(filter(words.__contains__, stems), "")
        is_form = stem in languages and languages[stem] == languages.get(word) and abroad[stem] >= abroad[word]
        if not is_form or english.get(word, 0.0) > abroad[word]:
            words.add(word)
    return Vocabulary(sorted(words), english, abroad, languages)


def meanings(known: Vocabulary) -> Sequence[str]:
    """Return the English words by which others are explained: no names, and none that rather belongs to another language."""
    words = Path(hf_hub_download(CASED, "vocab.txt")).read_text("utf-8").split()
    return sorted(
        word for word in words if word.isascii() and 3 * known.english.get(word, 0.0) > known.abroad.get(word, 1e-7)
    )


def read(words: Sequence[str]) -> Iterator[tuple[Sequence[int], Rows]]:
    """Yield batches of word positions with the teacher's vectors for them. Words with the same token count are embedded together."""
    torch, transformers = import_module("torch"), import_module("transformers")
    model = transformers.AutoModel.from_pretrained(TEACHER, dtype=torch.bfloat16, add_pooling_layer=False)
    tokens = transformers.AutoTokenizer.from_pretrained(TEACHER)(list(words))["input_ids"]
    by_length: dict[int, list[int]] = {}
    for place, ids in enumerate(tokens):
        by_length.setdefault(len(ids), []).append(place)
    batches = [alike[start : start + BATCH] for alike in by_length.values() for start in range(0, len(alike), BATCH)]
    for places in track(batches, f"reading {len(words)} words"):
        with torch.inference_mode():
            outputs = model(torch.tensor([tokens[place] for place in places])).last_hidden_state
        yield places, outputs[:, 0].float().numpy()


def nearest(words: Sequence[str], among: Sequence[str], count: int) -> Rows:
    """Return for each word the positions of the `count` nearest words in `candidates`, nearest first."""
    places, vectors = zip(*read(among), strict=True)
    known = np.concatenate(vectors)[np.argsort(np.concatenate(places))]
    middle = known.mean(axis=0)  # all words are near to one another, for being single words
    known -= middle
    known /= np.linalg.norm(known, axis=1, keepdims=True)
    found = np.empty((len(words), count), np.uint16)
    for some, rows in read(words):
        near = (rows - middle) @ known.T
        best = np.argpartition(-near, count, axis=1)[:, :count]
        found[some] = np.take_along_axis(best, np.argsort(-np.take_along_axis(near, best, axis=1)), axis=1)
    return found


def entries(known: Vocabulary, near: Rows) -> Rows:
    """Return the rows of the lexicon, in the order of the words."""
    here, there = (
        np.array([shares.get(word, 0.0) for word in known.words]) for shares in (known.english, known.abroad)
    )
    rows = np.zeros(len(known.words), lexicon.ENTRY)
    rows["leaning"] = (there > FOREIGN_TIMES * here).astype(np.int8) - (here > ENGLISH_TIMES * there)
    rows["weight"] = np.rint(255 * COMMON / (COMMON + np.maximum(here, there)))
    rows["meanings"] = near
    return rows


def main() -> int:
    """Write the file."""
    known = vocabulary()
    among = meanings(known)
    near = nearest(list(map(known.written, known.words)), among, lexicon.MEANINGS)
    lexicon.write(known.words, entries(known, near), among)
    sys.stdout.write(f"{len(known.words)} words in {lexicon.FILE}\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
