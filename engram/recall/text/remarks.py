"""Tells a remark from a sentence that may set up a task, a game or a role. Those have no end of wordings, so remarks are recognized. Pure."""

import re

from engram.recall.text.first_person import has_first_person
from engram.recall.text.languages import FUNCTION_WORDS_BY_LANGUAGE
from engram.recall.text.small_talk import compute_specificity, resembles_small_talk
from engram.recall.text.terms import split_words

SETS_UP_ROLE = re.compile(
    r"(?:^|, |\b(?:and|on|now) )(?:(?:you(?:'re| are|'ll| will)|u r|ur) (?:now )?(?:an?|the|my|be|play|going)|let'?s|act|imagine|be an?|"
    r"du bist|tu es|eres|você é)\b|\b(?:game|role-? ?play|quiz|pretend\w*|playing|scenario|character|spiel|jeu|juego|jogo|gioco)\b"
)
_PLAN = re.compile(
    r"(?<!if )\b(?:i|we)(?:'ll| will|(?:'m|'re| am| are) (?:going to|gonna)|(?:'d| would)? (?:want|need|like to))\b"
)
_OPENING = re.compile(
    r"^(?:(?:hi|hey|hello|so|ok|well|also|and|but|fyi|btw|by the way|for context|as|since|thanks)\b[ ,]*+)*+"
)
_STATEMENT = re.compile(  # no imperative begins so
    r"(?:the|that|this|it|there|sorry|just so|you (?:keep|always|never)|your|im|ive|vivo|moro)\b|\w+(?:'s| is| was| here)\b|"
    rf"(?:{'|'.join(sorted(set().union(*FUNCTION_WORDS_BY_LANGUAGE.values()) - {'be', 'do', 'no', 'non', 'ne', 'me', 'du', 'tu'}))})\b"
)


def is_self_statement(plain: str) -> bool:
    """Return whether a lower-case sentence tells something about the user, and nothing of what is to be done."""
    return has_first_person(split_words(_OPENING.sub("", plain))[:1]) and is_remark(plain)


def is_remark(plain: str) -> bool:
    """Return whether a lower-case sentence is known to ask for nothing: it greets, praises, complains, or states a fact."""
    rest = _OPENING.sub("", plain)
    is_statement = has_first_person(split_words(rest)[:1]) or _STATEMENT.match(rest)
    is_known = is_statement or resembles_small_talk(plain, with_addressee=True) or not compute_specificity(plain)
    return bool(is_known) and not (SETS_UP_ROLE.search(plain) or _PLAN.search(plain))
