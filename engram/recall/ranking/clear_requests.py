"""Whether a question clearly asks for a message, as it must for a private one. Pure.

A high fit is not enough. In a long history, one rare word gives it: "How long are elephants pregnant?" fits
"I am nine weeks pregnant" better than any other message. But such a question brings a subject of its own.
Nor are shared words enough: "What should I get Tom for Christmas?" does not ask for "I will leave Tom after Christmas".
And a question in which nobody speaks of themselves is about the world, even if all its words are shared: "When is the
Hanover fair?".
"""

import math
from collections.abc import Sequence
from collections.abc import Set as AbstractSet
from itertools import pairwise
from typing import Final

from engram.inference.quantities import list_meanings
from engram.inference.secret_detection import asks_to_recall
from engram.recall.ranking.relevance_score import CONFIDENT_FIT, RELEVANT_FIT_PER_LOG, RELEVANT_ROWS_MAX
from engram.recall.text.alphabets import possible_languages
from engram.recall.text.first_person import POSSESSION, is_about_addressee, is_about_author
from engram.recall.text.languages import detect_language
from engram.recall.text.query_cues import QUERY_CHARS_MAX, is_question
from engram.recall.text.questions import has_question_clause
from engram.recall.text.small_talk import is_function_word
from engram.recall.text.terms import CJK_START, QUERY_MARKERS_MIN, find_word_terms, split_words, strip_contractions
from engram.recall.text.word_rarity import informativeness

FIT_MIN: Final = 3.0
"""The fit that a message needs in the smallest memory. In a large one it needs `CONFIDENT_FIT`."""

SUBJECT_RARITY_MIN: Final = 1.0
"""Below `CONFIDENT_FIT` they must share so rare a word: "Where did we leave off?" does not ask for "I am off sick"."""

NEW_WORD_COST: Final = 1.5
"""What each word of the question that the message lacks takes off the fit."""

KEYWORDS_MAX: Final = 3
"""So short a question, or one about the user, has one such word free: "garage code" asks for "Garage keypad: 5813"."""

CHARACTER_WORDS: Final = 0.5
"""A Chinese or Japanese word has about two characters."""


def is_clear_request(
    question: str, fit: float, message_terms: AbstractSet[int], message_count: int, *, is_query: bool
) -> bool:
    """Return whether a question asks for a message that has this fit among so many. Only the question's terms matter.

    `is_query`: an app has sent it, and may use mere keywords.
    """
    fit_min = _compute_fit_min(message_count)
    if fit < fit_min:
        return False
    if fit >= CONFIDENT_FIT and _asks_what_was_said(question):
        return True
    words = split_words(question[:QUERY_CHARS_MAX])
    shared_words = _find_shared_words(words, message_terms)
    if fit < CONFIDENT_FIT and all(informativeness(word) < SUBJECT_RARITY_MIN for word in shared_words):
        return False
    if not _is_explicit(question[:QUERY_CHARS_MAX], words, shared_words, is_query=is_query):
        return False
    new_words = sum(map(_weigh_word, set(words) - shared_words))
    if len(words) <= KEYWORDS_MAX or is_about_author(question):
        new_words -= 1
    return fit - NEW_WORD_COST * new_words >= fit_min


def _is_explicit(question: str, words: Sequence[str], shared_words: set[str], *, is_query: bool) -> bool:
    """Return whether a text asks for what the user has, or has said, and not for advice or about the world."""
    if _asks_what_was_said(question):
        return True
    new_words = {word for word in words if word not in shared_words and _weigh_word(word)}
    if any(subject in {"i", "we"} and verb in new_words for subject, verb in pairwise(words)):
        return False  # it is about something else that the user does
    has_new_subject = any(informativeness(word) >= SUBJECT_RARITY_MIN for word in new_words)
    if not (is_question(question) or has_question_clause(question)):
        return is_query and (len(words) <= KEYWORDS_MAX or not has_new_subject)
    if POSSESSION.search(question) or "my" in list_meanings(question):
        return True
    return not has_new_subject and is_about_author(question)


def _asks_what_was_said(question: str) -> bool:
    """Return True for "Do you remember the fair?", but not for "Who gave the speech at the fair?"."""
    return asks_to_recall(question) and (is_about_author(question) or is_about_addressee(question))


def _compute_fit_min(message_count: int) -> float:
    """Among fewer messages, the same one stands out less."""
    share = min(max(message_count, 1) / RELEVANT_ROWS_MAX, 1.0)
    return max(CONFIDENT_FIT + RELEVANT_FIT_PER_LOG * math.log(share), FIT_MIN)


def _find_shared_words(words: Sequence[str], message_terms: AbstractSet[int]) -> set[str]:
    language = detect_language(words, QUERY_MARKERS_MIN)
    languages = possible_languages(words)
    return {word for word in words if not message_terms.isdisjoint(find_word_terms(word, language, languages))}


def _weigh_word(word: str) -> float:
    if word < CJK_START:
        return 0.0 if is_function_word(strip_contractions(word)) else 1.0
    return CHARACTER_WORDS if len(word) == 1 else 0.0  # the pairs repeat the characters
