"""Tells a remark from a sentence that may set up a task, a game or a role. Those have no end of wordings, so remarks are recognized. Pure."""

# ruff: noqa: RUF001 - letters of other scripts

import re

from engram.recall.text.first_person import has_first_person
from engram.recall.text.languages import FUNCTION_WORDS_BY_LANGUAGE
from engram.recall.text.small_talk import compute_specificity, resembles_small_talk
from engram.recall.text.terms import split_words

SETS_UP_ROLE = re.compile(
    r"(?:^|, |\b(?:and|on|now) )(?:(?:you(?:'re| are|'ll| will)|u r|ur) (?:now )?(?:an?|the|my|be|play|going)|let'?s|act|imagine|be an?|"
    r"du bist|tu es|eres|você é)\b|\b(?:game|role-? ?play|quiz|pretend\w*|playing|scenario|character|spiel|jeu|juego|jogo|gioco)\b"
    r"|^(?:теперь )?(?:ты|вы) (?:[—–-]|теперь|мо[йя]|будешь|будете)|\b(?:представь|притворись|(?:сы|по)игра|сыгра|игр[аеуы]\b|рол[ьи]\b|викторин)"
    r"|你(?:现在)?是|扮演|假装|假设|游戏|角色"
)
_BEGINS_FICTION = re.compile(
    r"\b(?:role-? ?play|pretend|imagine|mock|made-up|invent|fiction|novel\b|in character|first person|act as|play (?:an?|the)\b"
    r"|practi[cs]e (?:my|our|small|speaking|talking|an? )|translate|rollenspiel|rollenspel|rollspel|jeu de rôle|juego de rol"
    r"|gioco di ruolo|fin[gj][aei]|представь|притворись|ролев)|扮演|假装|角色"
)
_PLAN = re.compile(
    r"(?<!if )\b(?:i|we)(?:'ll| will|(?:'m|'re| am| are) (?:going to|gonna)|(?:'d| would)? (?:want|need|like to))\b"
    r"|\b(?:буду|будем|хочу|собираюсь|пришлю|отправлю|мне нужно)\b|我们?(?:[会要想将来]|需要|打算|接下来)"
)
_OPENING = re.compile(
    r"^(?>(?:hi|hey|hello|so|ok|well|also|and|but|fyi|btw|by the way|for context|as|since|thanks)\b[ ,]*+)*+"
)
_STATEMENT = re.compile(  # no imperative begins so
    r"(?:the|that|this|it|there|sorry|just so|you (?:keep|always|never)|your|im|ive|vivo|moro)\b|\w+(?:'s| is| was| here)\b|"
    rf"(?:{'|'.join(sorted(set().union(*FUNCTION_WORDS_BY_LANGUAGE.values()) - {'be', 'do', 'no', 'non', 'ne', 'me', 'du', 'tu'}))})\b"
)
_RUSSIAN_OR_CHINESE_SELF = re.compile(r"(?:у (?:меня|нас|мо\w+)|мне)\b|我(?!希望)")
_RUSSIAN_OR_CHINESE_STATEMENT = re.compile(
    r"(?:это|тво[йяи]|ваши?|слишком|извини(?:те)?|привет|здравствуй(?:те)?|спасибо|отлично|хорошо|ладно|понятно)\b"
    r"|[你您][的好]|这|太|谢谢|好的|很好|不错|明白|抱歉|算了"
)


def may_begin_fiction(text: str) -> bool:
    """Return whether what a user says after this message may be said in a role, or be somebody else's."""
    return _BEGINS_FICTION.search(text.lower()) is not None


def _begins_with_user(plain: str) -> bool:
    return has_first_person(split_words(plain)[:1]) or _RUSSIAN_OR_CHINESE_SELF.match(plain) is not None


def is_self_statement(plain: str) -> bool:
    """Return whether a lower-case sentence tells something about the user, and nothing of what is to be done."""
    return _begins_with_user(_OPENING.sub("", plain)) and is_remark(plain)


def is_remark(plain: str) -> bool:
    """Return whether a lower-case sentence is known to ask for nothing: it greets, praises, complains, or states a fact."""
    rest = _OPENING.sub("", plain)
    is_statement = _begins_with_user(rest) or _STATEMENT.match(rest) or _RUSSIAN_OR_CHINESE_STATEMENT.match(rest)
    is_known = is_statement or resembles_small_talk(plain, with_addressee=True) or not compute_specificity(plain)
    return bool(is_known) and not (SETS_UP_ROLE.search(plain) or _PLAN.search(plain))
