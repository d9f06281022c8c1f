"""Messages that are no query by themselves: a greeting needs no memory, and "yes please" needs the turns before it.

Other languages than English are translated with the lexicon. Such a message is a greeting only if each of its words is
part of one, and it has no question mark. It is searched together with the previous turns only if it names no subject;
in doubt, a prompt adds their memories to its own.
"""

import math
import re
from collections.abc import Sequence
from itertools import groupby
from typing import Final

from engram.inference.lexicon import find_letter_runs, get_lexicon
from engram.recall.text.first_person import is_about_author
from engram.recall.text.languages import ENGLISH, FUNCTION_WORDS_BY_LANGUAGE
from engram.recall.text.query_cues import has_question_mark
from engram.recall.text.terms import STOP_WORDS, split_words, strip_contractions
from engram.recall.text.text_cache import cache_by_text
from engram.recall.text.translation import Meanings, has_non_latin_letters, is_foreign, translate_words
from engram.recall.text.word_rarity import informativeness

SHORT_WORDS: Final = 2
"""A text of so few words is self-contained only if they are very specific: "Explain quicksort."."""

SHORT_SPECIFICITY_MIN: Final = 6.0
LONGER_WORDS: Final = 12
LONGER_SPECIFICITY_MIN: Final = 4.5
"""Minimum sum of `word_rarity.informativeness` over the words of a message that can be understood without the turns before it."""

CHARACTERS_MAX: Final = 200
"""A longer text says enough by itself."""

NUMBER_SPECIFICITY: Final = 3.0
"""What a number adds to the specificity of a text: as much as an uncommon word."""

AGREEING_CHARACTERS_MAX: Final = 24

GREETING_CHARACTERS_MAX: Final = 60
"""Small talk is hardly ever longer, and checking a text takes time."""

_GREETINGS = (
    "hello hi hey hiya thanks thank thx ty cheers bye goodbye welcome",
    "hallo danke dankeschön tschüss tschüs servus moin",
    "bonjour bonsoir salut merci",
    "hola gracias adiós adios",
    "olá obrigado obrigada tchau",
    "ciao buongiorno buonasera buonanotte grazie arrivederci salve",
    "hoi dag bedankt dankjewel doei goedemorgen goedenavond goedemiddag",
    "hej hejsan tack hejdå tjena",
    "привет здравствуйте спасибо пока cześć hej dziękuję dzięki dzień",
)
_PLEASANTRIES = (
    (
        "good morning afternoon evening night day there everyone all again very much so lots many nice great weekend see later soon "
        "that's that was everything nothing else for now today you too take care have it how are doing going up fine ok okay perfect"
    ),
    "guten gute morgen tag abend nacht schönen schönes wochenende bis bald später vielen sehr das war alles wie geht es dir ihnen",
    "bonne nuit soirée journée au revoir à demain beaucoup c'est tout ça va comment allez vous bien",
    "buenos buenas días tardes noches hasta luego mañana muchas eso es todo qué tal cómo estás está",
    "bom boa dia tarde noite até logo amanhã muito isso é tudo tudo bem",
    "buona notte giornata serata a presto domani mille molte è tutto come stai va",
    "goede nacht avond tot ziens morgen dank je wel dat was alles hoe gaat het",
    "god morgon natt kväll vi ses så mycket det var allt hur mår du läget",
    "добрый доброе день утро вечер ночи спокойной большое это всё как дела dobry dobranoc bardzo to wszystko",
)
_BACK_REFERENCES_TEXT = (
    "it that this one ones those these them him her he she there then other others same second third first last "
    "both either neither das es die der den dort andere anderen zweite erste beide ça ce lui elle là autre deuxième "
    "premier les eso esa ese él ella otro otra segundo segunda primero ambos isso ele ela outro outra segundo "
    "primeiro quello quella lui lei altro altra secondo primo dat die het andere tweede eerste beide den det andra "
    "första båda"
)
_BACK_REFERENCES = frozenset(_BACK_REFERENCES_TEXT.split())
"""Words that refer to something said before."""

_greetings = frozenset(word for group in _GREETINGS for word in group.split())
_pleasantries = _greetings.union(*(group.split() for group in _PLEASANTRIES), {"good", "night"})
_OPENING = "good guten gute bonne buenos buenas bom boa buona goede god добрый доброе dobry"
_openers = frozenset(_OPENING.split())
_english_pleasantries = frozenset(f"{_GREETINGS[0]} {_PLEASANTRIES[0]}".split())
_UNSPACED_GREETINGS: Final = re.compile(
    r"""(?: (?: (?:[你您]好吗?|谢谢|再见|晚安|早上好) (?:你们|大家|[你您](?!好))? (?:的帮[助忙])? [啊呀啦了哦哈]{0,2}  # 谢谢你啦
              | (?:こんにちは|こんばんは|おはよう|ありがとう|さようなら|おやすみ) (?:ございま(?:す|した)|なさい)? [ねー]?  # おやすみなさい
            ) \W*+ ){1,3}""",
    re.VERBOSE,
)
_HOW_ARE_YOU: Final = re.compile(
    r"\b(?:wie geht es(?: dir| ihnen)?|alles gut|ça va(?: bien)?|allez vous|qué tal|cómo estás?|tudo b[eo]m|come (?:stai|va)"
    r"|hoe gaat het|hur mår du|läget|как дела|how are you(?: doing)?)$"
)
_PARTS_OF_GREETINGS_TEXT = (
    "good nice great morning afternoon evening night day very much many lots you everyone all please"
)
_parts_of_greetings = _greetings.union(_PARTS_OF_GREETINGS_TEXT.split())
"""What a translated word of small talk can mean. One for "how" or "today" may be a whole question."""
_QUESTION_WORDS: Final = frozenset({"how", "what", "when", "where", "which", "who", "why"})
_AGREEING = (
    "yes yeah yep yup no nope sure ok okay please ja nein doch gerne oui non sí si no claro vale sim não claro sì "
    "no certo va bene nee graag nej gärna да нет tak nie"
)
_YES_AND_NO = frozenset(_AGREEING.split())
_polite_words = _YES_AND_NO | _greetings | {"you", "bitte", "por", "favor", "do", "go", "ahead"}

_STEERING_TEXT = (
    "good well alright fine right agree agreed course certainly oh uh let can could will would shall want need "
    "more further else also too again another next latter former option all some little bit why really about "
    "continue proceed start begin try tell say speak explain show give detail details detailed example shorter longer"
)
_reply_words = STOP_WORDS.union(_STEERING_TEXT.split(), _polite_words, _BACK_REFERENCES)
"""They agree, choose or ask for more, and name no subject."""

_PARTICLES_TEXT = "ага угу ладно ну же ка ли бы 行 嗯 啊 呀 吧 啦 嘛 哦 点 一点 些 下 一下 个 就 麻烦"  # noqa: RUF001
_PARTICLES: Final = frozenset(_PARTICLES_TEXT.split())
"""Russian and Chinese words that assent or soften a request. English has none like them, so the lexicon gives other senses."""


@cache_by_text
def is_small_talk(text: str) -> bool:
    """Return whether a message only greets, thanks or says goodbye: no memory is wanted for that."""
    if len(text) > CHARACTERS_MAX:
        return False
    if not text.isascii() and _UNSPACED_GREETINGS.fullmatch(text.lstrip(" \t\r\n🙏👋😊🙂")):
        return True
    text_words = split_words(text)
    return (
        bool(text_words)
        and _pleasantries.issuperset(text_words)
        and (not _greetings.isdisjoint(text_words) or text_words[0] in _openers)
        and not _is_foreign_question(text, text_words)
    )


def _is_foreign_question(text: str, words: Sequence[str]) -> bool:
    """Return whether words of small talk ask something other than "how are you?": "Gracias, ¿qué día es?"."""
    if len(words) <= 1 and _greetings.issuperset(words):  # "Hallo?"
        return False
    if not has_question_mark(text) or _english_pleasantries.issuperset(words):
        return False
    return is_foreign(text) and _HOW_ARE_YOU.search(" ".join(words)) is None


def resembles_small_talk(text: str, *, with_addressee: bool = False) -> bool:
    """Return whether a message is small talk once its stretched letters are undone ("heyy") and its words translated ("merhaba").

    `with_addressee`: it may have one other word, as in "hey coach". That is less sure.
    """
    if is_small_talk(text):
        return True
    if len(text) > GREETING_CHARACTERS_MAX or any(map(str.isdigit, text)):
        return False
    words: list[str] = []
    is_question = has_question_mark(text)
    # In a language without lists, one word can be a whole request.
    may_address = with_addressee and not is_question and not has_non_latin_letters(text)
    for run in find_letter_runs(text):
        if (word := _find_pleasantry(run)) is not None:
            words.append(word)
        elif not is_question and (translated := _translate_greeting(run)):
            may_address = may_address and _has_greeting(words)
            words += translated
        elif run != "please":
            if not may_address or not _has_greeting(words):
                return False
            may_address = False
    return _has_greeting(words) and not _is_foreign_question(text, words)


def _has_greeting(words: Sequence[str]) -> bool:
    return not _greetings.isdisjoint(words) or (len(words) > 1 and words[0] in _openers)


def _find_pleasantry(run: str) -> str | None:
    """Return the listed word of small talk that a run of letters is, or stretches."""
    if run in _pleasantries:
        return run
    known = _by_single_letters.get(_collapse_letters(run))
    return known if known is not None and len(known) < len(run) else None


def _translate_greeting(run: str) -> Sequence[str]:
    """Return a run of letters in English if all of it can be part of a greeting; else nothing."""
    if get_lexicon().foreign_language_score(run) <= 0:
        return ()
    words = [_choose_polite_meaning(meanings) for _, meanings in translate_words(run)]
    return words if _parts_of_greetings.issuperset(words) else ()


def _choose_polite_meaning(meanings: Meanings) -> str:
    """Return the nearest meaning of a word; for one like "morning", a greeting if it can mean that, too."""
    polite = next(filter(_parts_of_greetings.__contains__, meanings[:2]), None)
    if polite is None or not _QUESTION_WORDS.isdisjoint(meanings[:2]):
        return next(filter(_QUESTION_WORDS.__contains__, meanings), meanings[0])
    return next(filter(_greetings.__contains__, meanings), polite)


def _collapse_letters(word: str) -> str:
    return "".join(letter for letter, _ in groupby(word))


def is_comment_on_previous_turn(text: str) -> bool:
    """Return whether a message is a short comment on what came before, and no question, thanks or news of its writer."""
    text_words = [strip_contractions(word) for word in split_words(text)] if len(text) <= CHARACTERS_MAX else []
    is_other = has_question_mark(text) or is_small_talk(text) or is_about_author(text)
    return len(text_words) <= LONGER_WORDS and not _BACK_REFERENCES.isdisjoint(text_words) and not is_other


def is_bare_yes_or_no(text: str) -> bool:
    """Return whether a message is a yes or a no and nothing else: "Yes, please.", "No, thanks"."""
    text_words = split_words(text) if len(text) <= AGREEING_CHARACTERS_MAX else []
    return bool(text_words) and text_words[0] in _YES_AND_NO and _polite_words.issuperset(text_words)


def is_mere_reply(text: str) -> bool:
    """Return whether a message only agrees, refuses or chooses: "Yes, do it", "The second one". "Ok, let's carry on" says more."""
    words = [strip_contractions(word) for word in split_words(text)] if len(text) <= GREETING_CHARACTERS_MAX else []
    others = set(words) - _polite_words - _BACK_REFERENCES - {"the", "let", "lets"}
    is_short = len(others) <= 1 and not _BACK_REFERENCES.isdisjoint(words)  # "Sure, delete it"
    return bool(words) and not has_question_mark(text) and (not others or (words[0] in _YES_AND_NO and is_short))


@cache_by_text
def compute_specificity(text: str) -> float:
    """Return how much of a subject a text has: the sum of the rarities of its words. A long one has enough."""
    if len(text) > CHARACTERS_MAX:
        return math.inf
    return sum(
        NUMBER_SPECIFICITY if word.isdigit() else informativeness(word)
        for word in map(strip_contractions, split_words(text))
        if word not in _function_words and word not in _polite_words and word not in _pleasantries
    )


@cache_by_text
def translate_roughly(text: str) -> str | None:
    """Return the words of a short foreign text in their plainest English, and its numbers; None for any other text."""
    if len(text) > CHARACTERS_MAX or not is_foreign(text):
        return None
    words = [
        _choose_plain_meaning(word, meanings) for word, meanings in translate_words(text) if word not in _PARTICLES
    ]
    return " ".join([*words, *re.findall(r"\d+", text)])


def _choose_plain_meaning(word: str, meanings: Meanings) -> str:
    nearest = meanings[:2]
    if word in _reply_words and word.isascii():
        return word
    if (plain := next(filter(_reply_words.__contains__, nearest), None)) is not None:
        return plain
    return word if word in _function_words else min(nearest, key=informativeness)


def estimate_specificity(text: str) -> float:
    """Like `compute_specificity`, but a foreign text counts as its translation if that says less. Hide nothing for this."""
    specificity = compute_specificity(text)
    english = translate_roughly(text)
    return specificity if english is None else min(specificity, compute_specificity(english))


def is_function_word(word: str) -> bool:
    """Return whether a lower-case word is an article, a pronoun or the like, in any language that has a list of them."""
    return word in _function_words


def is_pleasantry(text: str) -> bool:
    """Return whether a text has only words of small talk, even if none of them greets: "Morning!"."""
    if len(text) > CHARACTERS_MAX:
        return False
    words = split_words(text)
    return _pleasantries.issuperset(words) and not _is_foreign_question(text, words)


@cache_by_text
def has_back_reference(text: str) -> bool:
    """Return whether a text has a word that points at something said before."""
    return not _BACK_REFERENCES.isdisjoint(map(strip_contractions, split_words(text)))


def needs_previous_turns(text: str) -> bool:
    """Return whether a message seems to make sense only with what was said before it: "go ahead", "the second one", "why?"."""
    english = translate_roughly(text)
    if english is None:
        return _says_little(text)
    return lacks_subject(text) or (_says_little(english) and not is_about_author(text))


def lacks_subject(text: str) -> bool:
    """Like `needs_previous_turns`, but sure enough to search for the earlier turns in place of the message alone.

    A translation can turn a subject into a common word, so it must have nothing but the words of a reply.
    """
    if _says_little(text):
        return True
    english = translate_roughly(text)
    if english is None or is_about_author(english):
        return False
    return _function_words.issuperset(set(english.split()) - _reply_words)


@cache_by_text
def _says_little(text: str) -> bool:
    if len(text) > CHARACTERS_MAX:
        return False
    text_words = [strip_contractions(word) for word in split_words(text)]
    if len(text_words) > LONGER_WORDS:
        return False
    content_words = [word for word in text_words if word not in _function_words and word not in _YES_AND_NO]
    total_rarity = sum(map(informativeness, content_words))
    starts_with_yes_or_no = text_words[:1] and text_words[0] in _YES_AND_NO
    if is_about_author(text) and not starts_with_yes_or_no and _BACK_REFERENCES.isdisjoint(text_words):
        return not content_words  # "How much is my rent?" says enough
    if len(text_words) <= SHORT_WORDS:
        return bool(starts_with_yes_or_no) or total_rarity < SHORT_SPECIFICITY_MIN
    return total_rarity < LONGER_SPECIFICITY_MIN


_by_single_letters = {_collapse_letters(word): word for word in sorted(_pleasantries)}
_function_words = STOP_WORDS.union(*FUNCTION_WORDS_BY_LANGUAGE.values())
assert ENGLISH not in FUNCTION_WORDS_BY_LANGUAGE, "English small words are the stop words"
