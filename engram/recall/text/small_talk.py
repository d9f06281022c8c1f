"""Messages that are no query by themselves: a greeting needs no memory, and "yes please" needs the turns before it."""

import math
from collections.abc import Sequence
from itertools import chain, groupby
from typing import Final

from engram.inference.lexicon import find_letter_runs, get_lexicon
from engram.recall.text.first_person import is_about_author
from engram.recall.text.languages import ENGLISH, FUNCTION_WORDS_BY_LANGUAGE
from engram.recall.text.terms import STOP_WORDS, split_words, strip_contractions
from engram.recall.text.text_cache import cache_by_text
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
_UNSPACED_GREETINGS = (
    "こんにちは",
    "こんばんは",
    "おはよう",
    "ありがとう",
    "さようなら",
    "おやすみ",
    "你好",
    "您好",
    "谢谢",
    "再见",
    "晚安",
    "早上好",
)
_AGREEING = (
    "yes yeah yep yup no nope sure ok okay please ja nein doch gerne oui non sí si no claro vale sim não claro sì "
    "no certo va bene nee graag nej gärna да нет tak nie"
)
_YES_AND_NO = frozenset(_AGREEING.split())
_polite_words = _YES_AND_NO | _greetings | {"you", "bitte", "por", "favor", "do", "go", "ahead"}


@cache_by_text
def is_small_talk(text: str) -> bool:
    """Return whether a message only greets, thanks or says goodbye: no memory is wanted for that."""
    if len(text) > CHARACTERS_MAX:
        return False
    plain = text.strip(" \t\r\n!！。.,、…~～🙏👋😊🙂").lower()  # noqa: RUF001
    if plain.startswith(_UNSPACED_GREETINGS) and len(plain) <= 2 * max(map(len, _UNSPACED_GREETINGS)):
        return True
    text_words = split_words(text)
    return (
        bool(text_words)
        and _pleasantries.issuperset(text_words)
        and (not _greetings.isdisjoint(text_words) or text_words[0] in _openers)
    )


def resembles_small_talk(text: str, *, with_addressee: bool = False) -> bool:
    """Return whether a message is small talk once its stretched letters are undone ("heyy") and its words translated ("merhaba").

    `with_addressee`: it may have one other word, as in "hey coach". That is less sure.
    """
    if is_small_talk(text):
        return True
    if len(text) > GREETING_CHARACTERS_MAX or any(map(str.isdigit, text)):
        return False
    words: list[str] = []
    others_left = int(with_addressee and "?" not in text)
    for word in chain.from_iterable(map(_normalize_word, find_letter_runs(text))):
        if word in _pleasantries:
            words.append(word)
        elif word not in {"s", "please"}:  # the first is what "that's" leaves
            if not others_left or not _has_greeting(words):
                return False
            others_left -= 1
    return _has_greeting(words)


def _has_greeting(words: Sequence[str]) -> bool:
    return not _greetings.isdisjoint(words) or (len(words) > 1 and words[0] in _openers)


def _normalize_word(run: str) -> Sequence[str]:
    """Return a run of letters as the words of small talk that it stands for, as far as it does."""
    if run in _pleasantries:
        return (run,)
    if (known := _by_single_letters.get(_collapse_letters(run))) is not None and len(known) < len(run):
        return (known,)
    lexicon = get_lexicon()
    entries = lexicon.find_words(run) if lexicon.foreign_language_score(run) > 0 else ()
    return [_choose_meaning(entry.meanings) for entry in entries] or (run,)


def _choose_meaning(meanings: Sequence[str]) -> str:
    """Return the nearest meaning of a word; for one like "morning", a greeting if it can mean that, too."""
    polite = next(filter(_pleasantries.__contains__, meanings[:2]), None)
    return meanings[0] if polite is None else next(filter(_greetings.__contains__, meanings), polite)


def _collapse_letters(word: str) -> str:
    return "".join(letter for letter, _ in groupby(word))


def is_comment_on_previous_turn(text: str) -> bool:
    """Return whether a message is a short comment on what came before, and no question, thanks or news of its writer."""
    text_words = [strip_contractions(word) for word in split_words(text)] if len(text) <= CHARACTERS_MAX else []
    is_other = "?" in text or is_small_talk(text) or is_about_author(text)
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
    return bool(words) and "?" not in text and (not others or (words[0] in _YES_AND_NO and is_short))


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


def is_function_word(word: str) -> bool:
    """Return whether a lower-case word is an article, a pronoun or the like, in any language that has a list of them."""
    return word in _function_words


def is_pleasantry(text: str) -> bool:
    """Return whether a text has only words of small talk, even if none of them greets: "Morning!"."""
    return len(text) <= CHARACTERS_MAX and _pleasantries.issuperset(split_words(text))


@cache_by_text
def has_back_reference(text: str) -> bool:
    """Return whether a text has a word that points at something said before."""
    return not _BACK_REFERENCES.isdisjoint(map(strip_contractions, split_words(text)))


def needs_previous_turns(text: str) -> bool:
    """Return whether a message can only be understood with what was said before it: "go ahead", "the second one", "why?"."""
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
