"""Tells a complaint about an answer from approval and from a neutral reply, in the languages of `instruction_phrases`. Pure.

Approval has few wordings, and complaints have many: "that got old fast". So a short comment on the answer is a complaint unless it approves,
or says something else, such as a time or a place. Words of praise and blame that are not listed are recognized by their meanings in the lexicon.
"""

import re
from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from engram.inference.lexicon import get_lexicon
from engram.recall.text.languages import FUNCTION_WORDS_BY_LANGUAGE
from engram.recall.text.query_cues import mentions_time
from engram.recall.text.small_talk import CHARACTERS_MAX, is_comment_on_previous_turn
from engram.recall.text.terms import STOP_WORDS, split_words, strip_contractions
from engram.recall.text.translation import has_non_latin_letters

MEANINGS_MAX: Final = 3
"""The nearest meanings of an unlisted word that are looked up among the English words of praise and blame."""


def _collect_words(*lists: str) -> frozenset[str]:
    return frozenset(" ".join(lists).split())


_PRAISE_IN_ENGLISH: Final = _collect_words(
    "good great perfect excellent wonderful amazing awesome brilliant beautiful lovely nice nicely perfectly better best love adore enjoy correct exactly "
    "clear easy easier helpful helps useful funny cool fine thanks"
)
_BLAME_IN_ENGLISH: Final = _collect_words(
    "bad worse terrible horrible awful annoying boring tired wrong mistake problem complaint hate stupid silly ridiculous confusing "
    "difficult ugly weird useless"
)
_PRAISE: Final = _PRAISE_IN_ENGLISH | _collect_words(
    "right well works suits sense keep continue carry stick stay leave nailed spot",
    "gut genau richtig passt gefällt klar weiter bleib behalte",
    "bien bon mieux plaît marche convient voilà continue garde",
    "bueno mejor gusta justo funciona sirve sigue",
    "bom bem melhor gostei gosto mesmo certo",
    "bene meglio piace proprio giusto funziona continua",
    "goed beter klopt precies werkt fijn houd hou",
    "bra bättre precis gillar funkar fungerar fortsätt behåll",
)
_BLAME: Final = _BLAME_IN_ENGLISH | _collect_words(
    "too enough hard stop change drop",
    "genug reicht ändern aufhören",
    "trop assez suffit nul mal arrête",
    "demasiado basta",
    "demais chega chato",
    "troppo male",
    "genoeg",
    "räcker sluta",
)
"""With the words for excess and for an end, which count like blame: "too long", and "don't stop"."""

_NEGATIONS: Final = _collect_words(
    "not no never nothing less hardly", "nicht nichts nie kein keine weniger", "pas rien jamais moins", "nada nunca menos não",
    "non niente mai meno", "niet niets nooit geen minder", "inte inget inga aldrig mindre",
)  # fmt: skip
_REFUSALS: Final = _collect_words("no nope nah nein non não nee nej")
_FILLERS: Final = _collect_words("right well fine ok okay bon bien bueno bom bene gut goed")
"""Alone between commas they praise nothing: "right, that got old"."""
_ACKNOWLEDGEMENTS: Final = _collect_words("yes yeah yep yup ja oui sí sì sim got noted understood like way one")
"""Like function words, they say nothing against an answer: "got it", "yep, like that"."""
_THE_ANSWER: Final = _collect_words("it that this das es ça ce eso isso quello dat het det")
"""The pronouns that can stand for an answer. "She" and "the second one" cannot."""

_CLAUSE_END: Final = re.compile(r"[,.;:!…–—]")  # noqa: RUF001
_BUT: Final = re.compile(r"\b(?:but|aber|pero|maar)\b|, (?:mais|mas|ma|men)\b")
"""Without the comma, the latter are other words in other languages."""
_IS_FOR: Final = re.compile(
    r"\b(?:is|s|was|ist|est|es|é|è|är) (?:for|in|at|from|für|pour|dans|para|en|em|per|voor|i)\b"
)
"""It says where a thing is, or what it is for."""
_WAS_BETTER: Final = re.compile(
    r"\b(?:better before|(?:vorher|früher) besser|besser vorher|mieux avant|mejor antes|melhor antes|meglio prima|"
    r"(?:eerst|eerder) beter|bättre (?:förut|innan)|(?:can|could|should) (?:be|do) better)\b"
)
_TOO: Final = re.compile(r"\b(?:ist|war|wird|viel|etwas|is|was|wordt|veel|är|blev|blir) (?:zu|te|för)\b")
"""Elsewhere these words are prepositions."""
_RUSSIAN_OR_CHINESE_COMPLAINT: Final = re.compile(
    r"""(?:(?:нет|ну|ой|ладно|不|不行|算了|唉)\W{1,2})?
        (?: (?:это|так|мне\ (?:это|так))\ (?:уже\ |стало\ |быстро\ )?
            (?:слишком\ (?:коротко|кратко|длинно|подробно|сухо|официально)|надоело|раздражает|хуже|неудобно|не\ нравится)  # так хуже
          | раньше\ было\ лучше
          | 这样?也?(?:(?:太|有点)(?:短|长|简短|啰嗦|烦人?|正式|别扭)|不好|更差)[了吧]{0,2}  # 这样太短了
          | 我不喜欢这样 | 还是(?:之前|以前|原来)的?好
        )[.!。！]*""",  # noqa: RUF001
    re.VERBOSE,
)

_function_words = STOP_WORDS.union(*FUNCTION_WORDS_BY_LANGUAGE.values(), _THE_ANSWER, _FILLERS, _ACKNOWLEDGEMENTS)


def is_complaint(text: str) -> bool:
    """Return whether a user's reply to an answer is a short comment that objects to it, or may do so."""
    if has_non_latin_letters(text):  # approval is not known there, so its absence means nothing
        return _RUSSIAN_OR_CHINESE_COMPLAINT.fullmatch(text.strip().lower()) is not None
    words = [strip_contractions(word) for word in split_words(text)] if is_comment_on_previous_turn(text) else []
    if _THE_ANSWER.isdisjoint(words):
        return False
    ratings = _rate_clauses(text)
    if any(ratings):
        return min(ratings) < 0
    has_name = any(word.istitle() and not before.endswith((".", "!")) for before, word in pairwise(text.split()))
    is_news = has_name or mentions_time(words) or any(map(str.isdigit, words)) or _IS_FOR.search(text.lower())
    return not (is_news or _function_words.issuperset(words))


def is_approval(text: str) -> bool:
    """Return whether a sentence has praise or asks to go on, and has no blame."""
    ratings = _rate_clauses(text)
    return any(ratings) and min(ratings) >= 0


def is_bare_approval(text: str) -> bool:
    """Return whether a message approves, and says nothing else: "Perfect, keep it that way"."""
    if len(text) > CHARACTERS_MAX or not is_approval(text):
        return False
    return all(word in _function_words or _rate_word(word) > 0 for word in map(strip_contractions, split_words(text)))


def remove_praise(words: Sequence[str]) -> list[str]:
    """Return words without the listed ones of praise."""
    return [word for word in words if word not in _PRAISE]


def _rate_clauses(text: str) -> list[int]:
    """Return the rating of each clause. What follows "but" is what counts, and is a complaint unless it approves."""
    *conceded, main = _BUT.split(text.lower().replace("’", "'"))  # noqa: RUF001
    ratings = [_rate_clause(clause) for clause in _CLAUSE_END.split(main)]
    return [-1] if conceded and not any(ratings) else ratings


def _rate_clause(clause: str) -> int:
    """Return 1 for approval, -1 for a complaint, and 0 for neither."""
    words = [strip_contractions(word) for word in split_words(clause.replace("n't", " not"))]
    if _FILLERS.issuperset(words):
        return 0
    if _REFUSALS.issuperset(words) or _WAS_BETTER.search(clause):
        return -1
    ratings = {_rate_word(word) for word in words}
    has_blame = -1 in ratings or _TOO.search(clause) is not None
    if not _NEGATIONS.isdisjoint(words):
        return 1 if has_blame else -1
    return -1 if has_blame else int(1 in ratings)


def _rate_word(word: str) -> int:
    if word in _BLAME or word in _PRAISE:
        return -1 if word in _BLAME else 1
    if word in _function_words or word in _NEGATIONS:
        return 0
    meanings = {meaning for entry in get_lexicon().find_words(word) for meaning in entry.meanings[:MEANINGS_MAX]}
    return int(not _PRAISE_IN_ENGLISH.isdisjoint(meanings)) if _BLAME_IN_ENGLISH.isdisjoint(meanings) else -1
