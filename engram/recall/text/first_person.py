"""Whether a text is about its author: "my rent", "where did we stay?"; "the capital of Peru" is not."""

import re
from collections.abc import Collection, Sequence
from typing import Final

from engram.recall.text.text_cache import cache_by_text

CHARACTERS_MAX: Final = 4096
"""How much of a text is read."""

POSSESSION: Final = re.compile(r"(?i)(?:\b(?:my|our|meine?[nmr]?|mon|ma|mis?|meu|minha|mi[ao]|mijn) |我的|私の)(\w++)")

_WORD = re.compile(r"\w+")
_HOW = "how know back bored question ask wie comment cómo como come hoe hur"
_HOW_TO_WORDS = frozenset(_HOW.split())
"""Each phrase of a general question, which anybody could ask, has one of these words, ..."""
_HOW_TO = re.compile(
    r"\bhow (?:do|can|could|would|should|to) (?:i|we)\b|\bi(?:'d| would) like to know\b|\bi(?:'m| am) (?:back|bored)\b"
    r"|\bi have a question\b|\bcan i ask\b"
    r"|\bwie (?:kann|soll|muss|mache?) (?:ich|man|wir)\b|\bcomment (?:est-ce que )?(?:je|on|faire)\b|\bcómo (?:puedo|se)\b"
    r"|\bcomo (?:posso|eu faço)\b|\bcome (?:posso|si)\b|\bhoe (?:kan|moet) (?:ik|je)\b|\bhur (?:kan|ska|gör) (?:jag|man)\b"
)
"""... and these are the phrases."""

_FIRST_PERSON = (
    "i my mine myself we our ours",
    "ich mein meine meinen meinem meiner meines wir unser unsere unseren unserem unserer",
    "je mon ma mes nous notre nos",
    "yo mi mis mío mía tengo tenemos nosotros nuestro nuestra nuestros nuestras",
    "eu meu minha meus minhas tenho temos nós nosso nossa nossos nossas",
    "io mio mia miei mie ho abbiamo noi nostro nostra nostri nostre",
    "ik mijn wij we ons onze",
    "jag min mitt mina vi vår vårt våra",
    "я мой моя моё мои моей моего моих мы наш наша наше наши меня нас",
    "ja mój moja moje moich mam my nasz nasza nasze",
)
_AMBIGUOUS_PRONOUNS = {"min", "mine", "ons", "mam", "mi"}
"""Left out: they often mean something else in another language."""
_FIRST_PERSON_WORDS = frozenset(word for words in _FIRST_PERSON for word in words.split()) - _AMBIGUOUS_PRONOUNS
_ABOUT_ME = (
    "about me|about us|of me|of us|describe me|introduce me|know me|know us|von mir|de moi|de mí|de mim|di me|van mij|av mig|über mich|über uns|sur moi|sur nous|sobre mí|sobre mim|sobre nosotros|su di me|over mij|om mig"
    "|обо мне|o mnie|remind me|last time|we talked|you told|you said|letztes mal|dernière fois|última vez|l'ultima volta|vorige keer"  # noqa: RUF001
    "|förra gången|j'ai|j'avais|私|僕|俺|うち|我|咱"
)
_PHRASES = tuple(_ABOUT_ME.split("|"))
_WHOLE_PERSON = re.compile(
    r"\b(?:(?:about|describe|summari[sz]e|introduce) (?:me|myself)|who (?:am i|i am)(?! (?!to you))|über mich|wer (?:bin ich|ich bin)|(?:sur|de) moi"
    r"|qui (?:suis-je|je suis)|(?:sobre|de) (?:mí|mim)|quién soy|quem (?:sou|eu sou)|di me|chi sono|over (?:mij|mezelf)|wie ben ik"
    r"|om mig|vem är jag|обо мне|кто я|o mnie|kim jestem)\b(?: (?:selbst|mism[oa]|mesm[oa]|stess[oa]|själv))?"  # noqa: RUF001
)
_SECOND_PERSON = re.compile(
    r"\b(?:you|your|yours|du|dich|dir|dein\w*|ihr\w*|sie|tu|te|toi|ton|ta|tes|vous|votre|vos|tú|ti|usted|su|sus|você|seu|sua|voi|vi|tuo|tua|jij|"
    r"je|jouw|dig|din|ditt|ты|вы|ваш\w*|твой|твоя)\b|あなた|你|您"
)


@cache_by_text
def is_about_author(text: str) -> bool:
    """Return whether a text is about its author."""
    plain = text[:CHARACTERS_MAX].lower().replace("’", "'")  # noqa: RUF001
    text_words = _WORD.findall(plain)
    if not _has_self_reference(plain, text_words):
        return False
    if _HOW_TO_WORDS.isdisjoint(text_words):
        return True
    plain = _HOW_TO.sub(" ", plain)
    return _has_self_reference(plain, _WORD.findall(plain))


def remove_whole_person(text: str) -> str | None:
    """Return a text without its "about me" or "who am I"; None if it has neither."""
    rest, count = _WHOLE_PERSON.subn("", text[:CHARACTERS_MAX].lower())
    return rest if count else None


def has_first_person(text_words: Collection[str]) -> bool:
    """Return whether words of `terms.words` have "I", "my", "we" or the like."""
    if not _FIRST_PERSON_WORDS.isdisjoint(text_words):
        return True
    return not _FIRST_PERSON_WORDS.isdisjoint(word.partition("'")[0] for word in text_words if "'" in word)


def _has_self_reference(plain: str, text_words: Sequence[str]) -> bool:
    return not _FIRST_PERSON_WORDS.isdisjoint(text_words) or any(phrase in plain for phrase in _PHRASES)


def is_about_addressee(text: str) -> bool:
    """Return whether a text is about its addressee: an assistant's "the hotel that you liked" is about the user."""
    return _SECOND_PERSON.search(text[:CHARACTERS_MAX].lower()) is not None
