"""What a text says about a subject, by which a reply that only repeats it is recognized: "Got it, 48,000."."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Final

from engram.inference.word_classes import classify_word
from engram.recall.mentions.subject import RARE_WORD_MIN, Sentence, TextMatch, normalize_words, split_sentences
from engram.recall.text.first_person import is_about_addressee
from engram.recall.text.languages import detect_language
from engram.recall.text.small_talk import has_back_reference
from engram.recall.text.terms import MONTHS, UNSPACED, WEEKDAYS, hash_terms, strip_contractions
from engram.recall.text.word_rarity import informativeness

DETAIL_RARITY_MIN: Final = 2.0
"""By `informativeness`: any reply may have a commoner word, such as "year" or "remember"."""

FRAGMENT_WORDS_MAX: Final = 3
"""So short a sentence continues the one before it."""

VALUE_CHARACTERS_MIN: Final = 4
"""A shorter number recurs by chance."""

VALUE_DISTANCE_WORDS_MAX: Final = 8
PHRASE_WORDS: Final = 3
DATE_DIGITS: Final = 8

_DIGIT: Final = re.compile(r"\d")
_ORDINARY_NUMBER: Final = re.compile(r"(?:19|20)\d\ds?|\d0{1,20}|\d{1,3}[a-z]{1,8}")
"""A year, a very round number, or a small one with a unit."""

_LINKING_WORDS: Final = frozenset({"is", "called", "named", "name", "my"})
_THIRD_PERSON: Final = frozenset({"his", "her", "their"})


def has_digit(word: str) -> bool:
    """Return whether a word is a number or a code."""
    return _DIGIT.search(word) is not None


def is_question(text: str) -> bool:
    """Return whether a text ends with a question mark."""
    return text.rstrip().endswith(("?", "\uff1f", "\u061f"))


def select_statement(match: TextMatch) -> Iterator[Sentence]:
    """Yield the sentences that name the subject, each with those that continue it."""
    is_about_subject = False
    for sentence in match.sentences:
        is_fragment = len(sentence.words) <= FRAGMENT_WORDS_MAX and ": " not in sentence.text  # that is another field
        is_about_subject = sentence.position is not None or (
            is_about_subject and (is_fragment or has_back_reference(sentence.text))
        )
        if is_about_subject:
            yield sentence


def extract_details(sentences: Iterable[Sentence], *, with_common_words: bool = False) -> set[int]:
    """Return the terms of the numbers, names and uncommon words; `with_common_words`: of all but function words and politeness."""
    details: set[int] = set()
    for sentence in sentences:
        language, names = detect_language(sentence.words, 1), _find_names(sentence)
        words = [word for word in sentence.words if hash_terms([word], language) and classify_word(word) != "polite"]
        details.update(
            hash_terms(
                word for word in words if with_common_words or word in names or _is_specific(strip_contractions(word))
            )
        )
    return details


def find_value(sentence: Sentence) -> str | None:
    """Return the number or code next to the subject, if it is distinctive enough to be recognized in another conversation.

    That of an address or a telephone comes with the next two words: "12 mill lane", "555 867 5309".
    """
    position, words = sentence.position or 0, sentence.words
    distance = VALUE_DISTANCE_WORDS_MAX
    nearby = [*range(position, len(words))[: distance + 1], *reversed(range(position)[-distance:])]
    start = next((each for each in nearby if has_digit(words[each])), None)
    if start is None:
        return None
    phrase, names = words[start : start + PHRASE_WORDS], _find_names(sentence) - {*MONTHS, *WEEKDAYS}
    is_telephone = all(map(str.isdigit, phrase)) and len("".join(phrase)) > DATE_DIGITS
    if len(phrase) == PHRASE_WORDS and (is_telephone or names.issuperset(phrase[1:])):
        return " ".join(phrase)
    return phrase[0] if len(phrase[0]) >= VALUE_CHARACTERS_MIN and not _ORDINARY_NUMBER.fullmatch(phrase[0]) else None


def has_phrase(words: Sequence[str], phrase: str) -> bool:
    """Return whether the words have those of a value or an alias, in a row."""
    return f" {phrase} " in f" {' '.join(map(strip_contractions, words))} "


def find_phrases(text: str, phrases_by_word: Mapping[str, Sequence[str]]) -> Iterator[tuple[str, Sentence]]:
    """Yield the phrases, given by their first word, that a text has, each with its sentence."""
    if not phrases_by_word.keys().isdisjoint(map(strip_contractions, normalize_words(text))):
        for sentence in split_sentences(text):
            for word in dict.fromkeys(map(strip_contractions, sentence.words)):
                yield from (
                    (each, sentence) for each in phrases_by_word.get(word, ()) if has_phrase(sentence.words, each)
                )


def is_round(value: str) -> bool:
    """Return whether other things may well have this value."""
    return len(value.rstrip("0")) < VALUE_CHARACTERS_MIN


def find_unit(words: Sequence[str], value: str) -> set[int]:
    """Return the term of the word after a value, unless it is a function word: 48,000 miles are no salary."""
    return set(hash_terms((after for word, after in pairwise(words) if word == value), detect_language(words, 1)))


def find_aliases(sentence: Sentence) -> Iterator[str]:
    """Yield what the subject is called: "my sister Ana", "Ana is my sister", "my password is bluefalcon"."""
    if sentence.position is None:
        return
    names = _find_names(sentence)
    for side in (sentence.words[sentence.position + 1 :], sentence.words[: sentence.position][::-1]):
        word, *rest = [word for word in side if word not in _LINKING_WORDS] or [""]
        if word in names or (not rest and "is" in side and informativeness(word) >= RARE_WORD_MIN):
            yield from {word} - {"", *MONTHS, *WEEKDAYS}


def is_of_another_person(sentence: Sentence, subject_words: Sequence[str]) -> bool:
    """Return whether the subject is somebody else's: "his sister", "Tom's sister", "my friend's sister"."""
    words = sentence.words[: sentence.position]
    before = ["", "", *(word for word in words if word.removesuffix("'s") not in subject_words)]
    has_adjective = "'" not in before[-1] and before[-2].endswith("'s") and hash_terms(before[-1:])
    *_, first, owner = before[:-1] if has_adjective else before
    is_person = first in {"my", "your"} or strip_contractions(owner) in _find_names(sentence)
    is_first_word = not first and informativeness(strip_contractions(owner)) >= DETAIL_RARITY_MIN
    return owner in _THIRD_PERSON or (owner.endswith("'s") and (is_person or is_first_word))


def is_of_addressee(sentence: Sentence) -> bool:
    """Return whether a word like "your" comes just before the subject."""
    return any(
        strip_contractions(word) != "you" and is_about_addressee(word)
        for word in sentence.words[: sentence.position][-PHRASE_WORDS:]
    )


def _find_names(sentence: Sentence) -> set[str]:
    return {
        word.lower() for word in re.findall(r"\w+", sentence.text)[1:] if word.istitle() and hash_terms([word.lower()])
    }


def _is_specific(word: str) -> bool:
    return len(word) > 1 and bool(has_digit(word) or UNSPACED.match(word) or informativeness(word) >= DETAIL_RARITY_MIN)
