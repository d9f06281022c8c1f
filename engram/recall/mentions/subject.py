"""Whether a text names a subject: one sentence has all its words, in any order and grammatical form."""

import re
import unicodedata
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import reduce
from itertools import pairwise, takewhile
from operator import eq, or_
from typing import Final, Literal, NamedTuple

from engram.errors import InvalidError
from engram.inference.builtin_embedder import get_builtin_embedder
from engram.recall.text.alphabets import LANGUAGES, possible_languages
from engram.recall.text.first_person import has_first_person
from engram.recall.text.languages import ENGLISH, ENGLISH_MARKER_WORDS, FUNCTION_WORDS_BY_LANGUAGE, detect_language
from engram.recall.text.terms import (
    STOP_WORDS,
    UNSPACED,
    WORD_CHARS_MAX,
    find_word_terms,
    hash_terms,
    split_words,
    strip_accents,
    strip_contractions,
)
from engram.recall.text.word_rarity import informativeness

SUBJECT_CHARACTERS_MAX: Final = 200

SPAN_WORDS_MAX: Final = 8
"""For each word of a subject, how far apart they may be: a table or a transcript can be one sentence."""

ROOT_LETTERS_MIN: Final = 5
ENDING_LETTERS_MAX: Final = 4
"""Two words can be derived from one root, as "allergy" and "allergic" are, if they differ only in short endings, ..."""

SAME_MEANING_MIN: Final = 0.6
RELATED_MEANING_MIN: Final = 0.5
"""... and their built-in vectors agree, as those of "police" and "policy" do not. Outside English the vectors are coarser."""

RARE_WORD_MIN: Final = 3.5
"""By `informativeness`: a rarer word seldom has several senses."""

_VAGUE_WORDS: Final = frozenset({"about", "all", "am", "any", "anything", "everything", "something", "these", "those"})
_ENGLISH_FUNCTION_WORDS: Final = STOP_WORDS | ENGLISH_MARKER_WORDS
_SENTENCE_END: Final = re.compile(
    r"(?<=[.!?\u061f\u0964])(?<!\b[A-Z]\.)(?<!\b[A-Z][rst]\.)(?<!Mrs\.)\s|[\n\f]|(?<=\u3002)"
)
_WORD_OR_STOP: Final = re.compile(r"\w+|[^\w ,]")
_THOUSANDS_SEPARATOR: Final = re.compile(r"[,.' ](?<=\d.)(?<!\d{4}.)(?=\d{3}(?!\d|[ -]\d{4}))")
_THOUSANDS_LETTER: Final = re.compile(r"\b(\d{1,4})[kK]\b")
_GROUPED_NUMBER: Final = re.compile(
    r"\b(?:[A-Za-z]{2}\d\d(?: [A-Z]{4})?|\d{4})(?:[ -]\d{4}){3,7}(?:[ -]\d{1,3}(?![/.,]?\d))?\b"
)
"""That of a card or a bank account, which is written with and without its spaces."""
_USERS_OWN: Final = re.compile(r"^(?:the )?user['\u2019]s\b", re.IGNORECASE)
"""How a model says "my"."""
_POSSESSIVES: Final = frozenset({"my", "our", "your"})
_UNSPACED_POSSESSIVE: Final = re.compile(r"^(?:[我你他她]们?的?|[私僕俺]の|[내제] )|(?<=\w)[的の](?=\w)")
_ENGLISH_INFLECTION: Final = re.compile(r"[ey]?|i?e?[sd]|.?(?:ing|ed)")

type Fit = Literal["same", "similar"]


class SubjectWord(NamedTuple):
    """A word of a subject, or two characters in a script without spaces."""

    text: str
    parts: int
    """A bit for each word or character of the subject that it stands for."""


class Sentence(NamedTuple):
    """A sentence, and where it has the subject."""

    text: str
    words: Sequence[str]
    position: int | None = None
    """That of the word which completes the subject; None: it does not name the subject."""


class TextMatch(NamedTuple):
    """How a text names a subject."""

    sentences: Sequence[Sentence]
    """All of the text."""
    best: Sentence
    """The first one that names the subject; without any, one that has a similar word or a part of the subject."""

    @property
    def naming(self) -> list[Sentence]:
        """The sentences that name the subject."""
        return [sentence for sentence in self.sentences if sentence.position is not None]


def normalize_words(text: str) -> list[str]:
    """Return the words of a text, with 48,000 and 48k as 48000. A sister-in-law is one word, because she is no sister."""
    text = unicodedata.normalize("NFKC", text).replace("-in-law", "inlaw")
    text = _GROUPED_NUMBER.sub(lambda number: number[0].replace(" ", "").replace("-", ""), text)
    return split_words(_THOUSANDS_LETTER.sub(r"\g<1>000", _THOUSANDS_SEPARATOR.sub("", text)))


def split_sentences(text: str) -> list[Sentence]:
    """Return the sentences and lines of a text."""
    parts = _SENTENCE_END.split(unicodedata.normalize("NFKC", text))
    return [Sentence(part.strip(), words) for part in parts if (words := normalize_words(part))]


class Subject:
    """A subject to look for. It caches the words that it has seen, so make one for each request."""

    def __init__(self, text: str, check_cancelled: Callable[[], None]) -> None:
        """Raise InvalidError if the text is too long, or names nothing. Any thread calls `check_cancelled`, which raises to stop."""
        self.check_cancelled = check_cancelled
        if len(text) > SUBJECT_CHARACTERS_MAX:
            raise InvalidError(f"subject has {len(text)} characters; it takes at most {SUBJECT_CHARACTERS_MAX}")
        self._text = _USERS_OWN.sub("my", unicodedata.normalize("NFKC", text).strip())
        self._words = list(_parse_subject(self._text))
        if not self._words:
            raise InvalidError(
                f"subject is {text!r}, which names nothing; it takes the words to look for, such as 'door code', or a capitalized name"
            )
        self._all_parts = _combine(word.parts for word in self._words)
        self._compounds = [SubjectWord(a.text + b.text, a.parts | b.parts) for a, b in pairwise(self._words)]
        self._plain_words = [strip_accents(word.text) for word in self._words]
        all_words = [*self._words, *self._compounds]
        self._loose_fits = [
            _WordFits(all_words, 0, name, (*LANGUAGES,)) for name in (ENGLISH, *FUNCTION_WORDS_BY_LANGUAGE)
        ]
        self._name_parts = 0
        self._fits: dict[tuple[str, tuple[str, ...]], _WordFits] = {}
        self.is_users_own = split_words(self._text)[0] in {"my", "our"}

    @property
    def words(self) -> list[str]:
        """Its words that name something."""
        return [word.text for word in self._words]

    @property
    def is_everyday_word(self) -> bool:
        """Whether it is a single word that is no name or number, and not rare."""
        word = self._words[0].text
        return (
            len(self._words) == 1 and not self._name_parts and word.isalpha() and informativeness(word) < RARE_WORD_MIN
        )

    def recognize_names(self, user_texts: Iterable[str]) -> None:
        """Take those capitalized words for names that the user capitalizes in an English sentence, too. Call it before `match`."""
        capitalized = {word.text.title(): word.parts for word in self._words if word.text.title() in self._text}
        for text in user_texts if capitalized else ():
            if any(name in text for name in capitalized) and detect_language(split_words(text), 1) == ENGLISH:
                inside = (
                    word
                    for before, word in pairwise(_WORD_OR_STOP.findall(text))
                    if before.islower() and word.istitle()
                )
                self._name_parts |= _combine(capitalized.get(word, 0) for word in inside)

    def may_fit(self, word: str) -> bool:
        """Return False if `match` has no use for a word, whatever the language of its text."""
        plain = strip_accents(strip_contractions(word))
        # A stemmer keeps the beginning of a Latin word, or removes a prefix from one of two.
        is_near = any(plain[:1] == own[0] or own[:3] in plain or plain[:3] in own for own in self._plain_words)
        return (is_near or not word.isascii()) and any(fits.select({word}) for fits in self._loose_fits)

    def match(self, text: str) -> TextMatch | None:
        """Return how a text names the subject, or nearly does; None if it does not."""
        self.check_cancelled()
        words = {*normalize_words(text), *join_hyphenated(text)}
        key = detect_language(words, 1), possible_languages(words)
        fits = self._fits.get(key) or _WordFits([*self._words, *self._compounds], self._name_parts, *key)
        self._fits[key] = fits
        found = fits.select(words)
        if not found:
            return None
        required = self._all_parts & ~self._find_function_parts(words) or self._all_parts
        if required & ~_combine(found.values()) and not any(
            fits.same.get(word, 0) & self._name_parts for word in found
        ):
            return None
        sentences = [self._locate(sentence, fits.same, required) for sentence in split_sentences(text)]
        best = max(sentences, key=lambda each: (each.position is not None, not found.keys().isdisjoint(each.words)))
        return TextMatch(sentences, best)

    def is_named_by(self, text: str) -> bool:
        """Return whether a sentence of a text names the subject."""
        return (match := self.match(text)) is not None and bool(match.naming)

    def may_have_other_sense(self, sentence: Sentence) -> bool:
        """Return whether a sentence has the subject's one everyday word, but does not seem to mean the user's.

        "to address" is not "my address", nor is "What weight is best?" "my weight". "It works" is not "where I work".
        """
        if not self.is_everyday_word:
            return False
        *before, word = ["", *sentence.words[: (sentence.position or 0) + 1]]
        if "i" in split_words(self._text):
            is_users = before[-1] in _POSSESSIVES or {"i", "we", "you"} & set(map(strip_contractions, before[-3:]))
            return not is_users
        is_verb = before[-1] == "to" or (word != self._words[0].text and word.endswith(("ed", "ing")))
        is_general_question = sentence.text.endswith("?") and _POSSESSIVES.isdisjoint(before[-3:])
        begins_compound = sentence.text.lower().count(f"{word}-") >= sentence.words.count(word)
        return self.is_users_own and (
            is_general_question or begins_compound or (is_verb and not has_first_person(sentence.words))
        )

    def _find_function_parts(self, words: set[str]) -> int:
        """Return the parts that are function words in the language of a text: "door" is one in Dutch, and "son" in Spanish."""
        english_count = len(words & _ENGLISH_FUNCTION_WORDS)
        return _combine(
            word.parts
            for word in self._words
            for function_words in FUNCTION_WORDS_BY_LANGUAGE.values()
            if word.text in function_words and not word.parts & self._name_parts
            if len(words & function_words) + has_first_person([word.text]) > english_count
        )

    def _locate(self, sentence: Sentence, parts_by_word: dict[str, int], required: int) -> Sentence:
        last_positions: dict[int, int] = {}
        span = SPAN_WORDS_MAX * required.bit_count()
        names = {word for word in sentence.words if parts_by_word.get(word, 0) & self._name_parts}
        common_nouns = {word for word in names if _is_common_noun(word, sentence.text)}
        joined = set(join_hyphenated(sentence.text))
        for position, (previous, word) in enumerate(pairwise(["", *sentence.words])):
            parts = parts_by_word.get(word, 0) | (
                parts_by_word.get(previous + word, 0) if previous + word in joined else 0
            )
            if parts and word not in common_nouns:
                last_positions[parts] = position
                if not required & ~_combine(each for each, last in last_positions.items() if position - last <= span):
                    return sentence._replace(position=position)
        return sentence


class _WordFits:
    """The parts of a subject that the words of one language stand for."""

    def __init__(
        self, words: Sequence[SubjectWord], name_parts: int, language: str, alphabets: tuple[str, ...]
    ) -> None:
        self._terms = {word: find_word_terms(word.text, language, alphabets) for word in words}
        self._name_parts = name_parts
        self._language, self._alphabets = language, alphabets
        self._seen: set[str] = set()
        self._same_or_similar: dict[str, int] = {}
        self.same: dict[str, int] = {}

    def select(self, words: set[str]) -> dict[str, int]:
        """Return those of the words that are forms of the subject's, or similar, each with its parts."""
        for word in words - self._seen:
            plain, terms = (
                strip_accents(strip_contractions(word)),
                find_word_terms(word, self._language, self._alphabets),
            )
            for own, own_terms in self._terms.items():
                fit = self._compare(own, plain, has_same_stem=not terms.isdisjoint(own_terms))
                if fit is not None:
                    self._same_or_similar[word] = self._same_or_similar.get(word, 0) | own.parts
                if fit == "same":
                    self.same[word] = self.same.get(word, 0) | own.parts
        self._seen |= words
        return {word: self._same_or_similar[word] for word in words if word in self._same_or_similar}

    def _compare(self, own: SubjectWord, word: str, *, has_same_stem: bool) -> Fit | None:
        text = strip_accents(own.text)
        if word == text or (len(text) == 1 and UNSPACED.match(text) and word.startswith(text)):
            return "same"
        if len(word) > WORD_CHARS_MAX or text.isdigit():
            return None
        if has_same_stem or word[:ROOT_LETTERS_MIN] == text[:ROOT_LETTERS_MIN]:
            is_english = self._language == ENGLISH and not self._alphabets and word.isascii()
            if fit := _compare_forms(text, word, has_same_stem=has_same_stem, is_english=is_english):
                return "similar" if own.parts & self._name_parts else fit
        return "similar" if len(text) >= ROOT_LETTERS_MIN and (word.startswith(text) or word.endswith(text)) else None


def _compare_forms(one: str, other: str, *, has_same_stem: bool, is_english: bool) -> Fit | None:
    """Compare two words that begin alike. Stems alone would join "universe" and "university", or "hermana" and "hermano"."""
    root_length = sum(takewhile(bool, map(eq, one, other, strict=False)))
    endings = one[root_length:], other[root_length:]
    if {ending.removesuffix("s") for ending in endings} in ({"a", "o"}, {"", "o"}):
        return None
    if has_same_stem and (not is_english or all(map(_ENGLISH_INFLECTION.fullmatch, endings))):
        return "same"
    if not has_same_stem and not all(0 < len(ending) <= ENDING_LETTERS_MAX for ending in endings):
        return None
    vectors = get_builtin_embedder().embed([one, other])
    similarity = float(vectors[0] @ vectors[1])
    if similarity < RELATED_MEANING_MIN:
        return None
    return "same" if similarity >= SAME_MEANING_MIN or not is_english else "similar"


def _parse_subject(text: str) -> Iterator[SubjectWord]:
    """Yield the words that name something. Without spaces, each character must be found next to one of its neighbours."""
    text = _UNSPACED_POSSESSIVE.sub(" ", text)
    spaced = dict.fromkeys(map(strip_contractions, normalize_words(UNSPACED.sub(" ", text))))
    words = [word for word in spaced if hash_terms([word]) and word not in _VAGUE_WORDS]
    if words and not text.isupper():  # "IT job", "vitamin A"
        words += [
            word for word in spaced if word not in {*words, "i"} and word.upper() in text.removeprefix("A ").split()
        ]
    if not text.istitle() and not hash_terms(words, detect_language(list(spaced), 1)):
        words = []
    yield from (SubjectWord(word, 1 << number) for number, word in enumerate(words))
    first = len(words)
    for run in UNSPACED.findall(text):
        if hash_terms(split_words(run)):
            pairs = [SubjectWord(run[start : start + 2], 0b11 << (first + start)) for start in range(len(run) - 1)]
            yield from pairs or [SubjectWord(run, 1 << first)]
            first += len(run)


def join_hyphenated(text: str) -> list[str]:
    """Return "wifi" for "Wi-Fi"."""
    return split_words(" ".join(word.replace("-", "") for word in text.split() if "-" in word)) if "-" in text else []


def _is_common_noun(word: str, sentence: str) -> bool:
    """Return whether a name is in lower case although its writer uses capitals: "The bill came" is not about Bill."""
    plain = strip_contractions(word)
    return (
        sentence[0].isupper()
        and plain.title() not in sentence
        and plain.upper() not in sentence
        and informativeness(plain) < RARE_WORD_MIN
    )


def _combine(parts: Iterable[int]) -> int:
    return reduce(or_, parts, 0)
