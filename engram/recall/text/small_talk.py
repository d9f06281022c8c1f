"""Messages that are no query by themselves: a greeting needs no memory, and "yes please" needs the turns before it."""

import math
from typing import Final

from engram.recall.text.first_person import is_of_writer
from engram.recall.text.languages import ENGLISH, SMALL_WORDS
from engram.recall.text.terms import STOP_WORDS, bare, words
from engram.recall.text.word_rarity import informativeness

SHORT_WORDS: Final = 2
"""A text of so few words is self-contained only if they are very specific: "Explain quicksort."."""

SHORT_TELLS: Final = 6.0
LONGER_WORDS: Final = 12
LONGER_TELLS: Final = 4.5
"""Minimum sum of `word_rarity.informativeness` over the words of a message that can be understood without the turns before it."""

CHARACTERS_MAX: Final = 200
"""A longer text says enough by itself."""

NUMBER_TELLS: Final = 3.0
"""What a number adds to the specificity of a text: as much as an uncommon word."""

AGREEING_CHARACTERS_MAX: Final = 24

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
_POINTING = (
    "it that this one ones those these them him her he she there then other others same second third first last "
    "both either neither das es die der den dort andere anderen zweite erste beide ça ce lui elle là autre deuxième "
    "premier les eso esa ese él ella otro otra segundo segunda primero ambos isso ele ela outro outra segundo "
    "primeiro quello quella lui lei altro altra secondo primo dat die het andere tweede eerste beide den det andra "
    "första båda"
)
_POINTERS = frozenset(_POINTING.split())
"""Words that refer to something said before."""

_greetings = frozenset(word for group in _GREETINGS for word in group.split())
_pleasantries = _greetings.union(*(group.split() for group in _PLEASANTRIES), {"good", "night"})
_OPENING = "good guten gute bonne buenos buenas bom boa buona goede god добрый доброе dobry"
_openers = frozenset(_OPENING.split())
_UNSPACED = (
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
_only_polite = _YES_AND_NO | _greetings | {"you", "bitte", "por", "favor", "do", "go", "ahead"}


def is_small_talk(text: str) -> bool:
    """Return whether a message only greets, thanks or says goodbye: no memory is wanted for that."""
    if len(text) > CHARACTERS_MAX:
        return False
    plain = text.strip(" \t\r\n!！。.,、…~～🙏👋😊🙂").lower()  # noqa: RUF001
    if plain.startswith(_UNSPACED) and len(plain) <= 2 * max(map(len, _UNSPACED)):
        return True
    found = words(text)
    return (
        bool(found) and _pleasantries.issuperset(found) and (not _greetings.isdisjoint(found) or found[0] in _openers)
    )


def is_remark(text: str) -> bool:
    """Return whether a message is a short comment on what came before, and no question, thanks or news of its writer."""
    found = [bare(word) for word in words(text)] if len(text) <= CHARACTERS_MAX else []
    is_other = "?" in text or is_small_talk(text) or is_of_writer(text)
    return len(found) <= LONGER_WORDS and not _POINTERS.isdisjoint(found) and not is_other


def only_agrees(text: str) -> bool:
    """Return whether a message is a yes or a no and nothing else: "Yes, please.", "No, thanks"."""
    found = words(text) if len(text) <= AGREEING_CHARACTERS_MAX else []
    return bool(found) and found[0] in _YES_AND_NO and _only_polite.issuperset(found)


def specificity(text: str) -> float:
    """Return how much of a subject a text has: the sum of the rarities of its words. A long one has enough."""
    if len(text) > CHARACTERS_MAX:
        return math.inf
    return sum(
        NUMBER_TELLS if word.isdigit() else informativeness(word)
        for word in map(bare, words(text))
        if word not in _small and word not in _only_polite and word not in _pleasantries
    )


def is_pleasantry(text: str) -> bool:
    """Return whether a text has only words of small talk, even if none of them greets: "Morning!"."""
    return len(text) <= CHARACTERS_MAX and _pleasantries.issuperset(words(text))


def points_back(text: str) -> bool:
    """Return whether a text has a word that points at something said before."""
    return not _POINTERS.isdisjoint(map(bare, words(text)))


def needs_previous_turns(text: str) -> bool:
    """Return whether a message can only be understood with what was said before it: "go ahead", "the second one", "why?"."""
    if len(text) > CHARACTERS_MAX:
        return False
    found = [bare(word) for word in words(text)]
    if len(found) > LONGER_WORDS:
        return False
    telling = [word for word in found if word not in _small and word not in _YES_AND_NO]
    told = sum(map(informativeness, telling))
    answers = found[:1] and found[0] in _YES_AND_NO
    if is_of_writer(text) and not answers and _POINTERS.isdisjoint(found):
        return not telling  # "How much is my rent?" says enough
    if len(found) <= SHORT_WORDS:
        return bool(answers) or told < SHORT_TELLS
    return told < LONGER_TELLS


_small = STOP_WORDS.union(*SMALL_WORDS.values())
assert ENGLISH not in SMALL_WORDS, "English small words are the stop words"
