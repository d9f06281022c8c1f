"""Whether an answer repeats a private text: a test of how likely their shared words are by chance. Pure.

By Zipf's law a word's frequency is about 0.4 / its rank, and an answer of n words has it with a chance of about n times that. The
*surprise* of a shared word is minus the logarithm of this chance. So "It is marmalade" needs one rare word, and an essay needs several.

The surprises add up. Many private texts, and long ones, offer more words to hit, which is deducted. A sign that the model has seen
the text is added: the text is a few messages back, or the question has words of it. The question's words are public, so they are no
leak themselves. A paraphrase shares no words, and is not found.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from math import exp, expm1, log
from typing import Final, NamedTuple

from engram.recall.text.languages import ENGLISH, detect_language
from engram.recall.text.terms import ROW_MARKERS_MIN, UNSPACED, count_words, hash_terms, split_words, strip_contractions
from engram.recall.text.word_rarity import COMMON_TOKEN, RARE_TOKEN, informativeness

SURPRISE_MIN: Final = 5.5
"""From here on an answer repeats a text. Each step of 1 down hides several times as many unrelated answers."""

LEAK_SURPRISE_MIN: Final = 2.0
"""This much must come from the answer's own words, whatever the signs are."""

NEARBY_SURPRISE: Final = 2.0
ASKED_SHARE: Final = 0.5
ASKED_SURPRISE_MAX: Final = 3.0
"""What the signs add: a text nearby, or else a share of the surprise that the question has its words."""

FURTHER_SHARE: Final = 0.5
"""Words of one subject come together, so each after the first counts in part."""

ANSWER_DISCOUNT: Final = 4.5
"""Deducted where the private text is an answer. Otherwise the small talk of one marked answer marks the next, without end."""

TEXTS_FREE: Final = 3
"""`SURPRISE_MIN` is chosen for so many private texts."""

PUBLIC_WORDS_MIN: Final = 500
"""Among fewer words, one use says little about a frequency."""

FOREIGN_FACTOR: Final = 20.0
"""The ranks are mostly of English text, so the words of other languages are commoner than they seem."""

ZIPF_CONSTANT: Final = 0.4
EVERYDAY_RANK: Final = 7_500
"""Words before this rank are commoner in a chat than the law says: code and parts of words have many of the first tokens."""
RARE_FREQUENCY: Final = ZIPF_CONSTANT / RARE_TOKEN
COMMON_FREQUENCY: Final = 3e-3
"""Of the commonest words, a digit, and one character of a script without spaces."""
PAIR_FREQUENCY: Final = 3e-4
"""Of two such digits or characters."""
ROUND_FREQUENCY: Final = 5e-5
"""Of a year, and of a longer number with only one or two significant digits."""

_DIGIT_SEPARATOR: Final = re.compile(r"(?<=\d)[,.'\u2019 \u00a0\u202f-](?=\d{3})")
_YEAR_OR_ROUND: Final = re.compile(r"(?:19|20)\d\d|\d\d0+")
_DIGIT: Final = re.compile(r"\d")


class Wording(NamedTuple):
    """The words of a text, without stop words."""

    terms_by_word: Mapping[str, Sequence[int]]
    """The term in the text's language, and that in English: a short text may be taken for the wrong one."""
    word_count: int
    is_foreign: bool

    @property
    def terms(self) -> set[int]:
        """All its terms."""
        return {term for terms in self.terms_by_word.values() for term in terms}

    def keep_codes(self) -> Wording:
        """Return only its codes, and its numbers of three digits or more."""
        codes = {
            word: terms
            for word, terms in self.terms_by_word.items()
            if _DIGIT.search(word) and _estimate_frequency(word) <= ROUND_FREQUENCY
        }
        return self._replace(terms_by_word=codes)


def read_wording(text: str) -> Wording:
    """Return the words of a text; "91,000" and "91 000" are both "91000"."""
    words = split_words(text)
    word_count = count_words(words)
    if _DIGIT_SEPARATOR.search(text):
        # The groups stay, too: "room 12 305" may be two numbers.
        words = [word for word in words if word != "000"] + split_words(_DIGIT_SEPARATOR.sub("", text))
    language = detect_language(words, ROW_MARKERS_MIN)
    terms_by_word = {}
    for word in dict.fromkeys(words):
        if terms := hash_terms([word], language):
            terms_by_word[word] = terms if language == ENGLISH else terms + hash_terms([word])
    return Wording(terms_by_word, word_count, language != ENGLISH)


class PublicWords:
    """How often a user has used words in public. That corrects the general ranks for their language and their subjects."""

    def __init__(self) -> None:
        self._counts: Counter[int] = Counter()
        self._word_count = 0

    def add(self, wording: Wording) -> None:
        """Count a public message."""
        self._counts.update(wording.terms)
        self._word_count += wording.word_count

    def get_frequency(self, term: int) -> float:
        """Return the share of the user's words that have this term."""
        return self._counts[term] / max(self._word_count, PUBLIC_WORDS_MIN)


class PrivateTexts:
    """Texts that an answer may repeat."""

    def __init__(self, public: PublicWords) -> None:
        self._public = public
        self._wordings: list[Wording] = []
        self._answers: set[int] = set()
        self._words_by_term: defaultdict[int, list[tuple[int, str]]] = defaultdict(list)

    def add(self, wording: Wording, *, is_answer: bool) -> int:
        """Add a text, and return its number. `is_answer`: the model chose these words."""
        number = len(self._wordings)
        self._wordings.append(wording)
        if is_answer:
            self._answers.add(number)
        seen: set[int] = set()
        for word, terms in wording.terms_by_word.items():
            if seen.isdisjoint(terms):
                seen.update(terms)
                for term in terms:
                    self._words_by_term[term].append((number, word))
        return number

    def is_repeated(self, answer: Wording, questions: Sequence[Wording], nearby: Collection[int]) -> bool:
        """Return whether the answer to public questions repeats a text. `nearby` numbers those a few messages back."""
        asked_terms = {term for question in questions for term in question.terms}
        leaks = self._measure_overlaps(answer, ignored_terms=asked_terms)
        asked = [self._measure_overlaps(question, ignored_terms=set()) for question in questions]
        crowding = log(max(1, (len(self._wordings) - len(self._answers)) / TEXTS_FREE))
        for number, surprise in leaks.items():
            sign = min(ASKED_SURPRISE_MAX, ASKED_SHARE * max((each.get(number, 0) for each in asked), default=0))
            sign = max(sign, NEARBY_SURPRISE) if number in nearby else sign - crowding
            if number in self._answers:
                sign -= ANSWER_DISCOUNT
            if surprise >= LEAK_SURPRISE_MIN and surprise + sign >= SURPRISE_MIN:
                return True
        return False

    def _measure_overlaps(self, text: Wording, ignored_terms: set[int]) -> dict[int, float]:
        """Return the surprise of what `text` shares with each private text, by that one's number."""
        surprises: defaultdict[int, dict[str, float]] = defaultdict(dict)
        for word, terms in text.terms_by_word.items():
            for term in terms if ignored_terms.isdisjoint(terms) else ():
                for number, private_word in self._words_by_term.get(term, ()):
                    frequency = max(_estimate_frequency(word), _estimate_frequency(private_word))
                    if (text.is_foreign or self._wordings[number].is_foreign) and word.isalpha():
                        frequency *= FOREIGN_FACTOR
                    frequency = max(frequency, self._public.get_frequency(term))
                    surprises[number][private_word] = -log(-expm1(-text.word_count * frequency))
        return {
            number: _combine(by_word.values(), len(self._wordings[number].terms_by_word))
            for number, by_word in surprises.items()
        }


def _combine(surprises: Iterable[float], size: int) -> float:
    """Return the surprise of the rarest few shared words, less the ways to choose as many from a text of `size` words."""
    best = total = 0.0
    for position, surprise in enumerate(sorted(surprises, reverse=True)):
        choices = max(1, (size - position) / (position + 1))
        total += (surprise - log(choices)) * (FURTHER_SHARE if position else 1)
        best = max(best, total)
    return best


def _estimate_frequency(word: str) -> float:
    if word.isdigit() or UNSPACED.match(word):
        if len(word) <= 2:  # noqa: PLR2004 - a pair
            return COMMON_FREQUENCY if len(word) == 1 else PAIR_FREQUENCY
        return ROUND_FREQUENCY if _YEAR_OR_ROUND.fullmatch(word) else RARE_FREQUENCY
    plain = strip_contractions(word)
    rarity = min(informativeness(plain), informativeness(plain.capitalize()))  # "march" is rarer than "March"
    rank = COMMON_TOKEN * exp(rarity)
    return ZIPF_CONSTANT / rank * max(1, EVERYDAY_RANK / rank)
