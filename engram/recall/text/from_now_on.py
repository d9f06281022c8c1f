"""Tells whether an English sentence with "from now on" is addressed to the assistant, by its grammar and not by a list of verbs. Pure.

It is if it says "you", or has a clause without a subject: "keep answers short", "no emojis", but not "the shop closes at six".
A singular noun can pass for a verb. That costs a line in each prompt, which the model reads as the fact that it is.
"""

import re

from engram.recall.text.terms import STOP_WORDS

_PHRASE = re.compile(r"\b(?:from (?:now|today|here|this point) on(?:wards?)?|going forward|henceforth)\b")
_CLAUSE_BREAK = re.compile(r",|\bso\b")
_OPENING = re.compile(
    r"(?>(?:and|but|also|please|pls|ok(?:ay)?|hey|just|only|always|never|(?:can|could|would) you) )*+"
)
_POLITE_REQUEST = re.compile(r"\b(?:can|could|would) (?:you|u)\b")
_ADDRESSEE = re.compile(r"\b(?:you|your|u|ur)\b")
_ASSIGNS_ROLE = re.compile(r"(?:^|\bon |\bforward |, )(?:you(?:'re| are|'ll| will)|your name)\b")
_OTHER_SPEECH = re.compile(r"\b(?:we|he|she|said|says|saying|told|telling|translate|proofread)\b")
_QUESTION = re.compile(r"(?:what|how|why|who|which|where)\b")
_SINGLE_TASK = re.compile(r" ?(?:\w+ ){1,3}(?:an?|how) ")
"""In "draft a mail about paying by card from now on", the phrase belongs to the object."""

_OPENS_WITHOUT_SUBJECT = re.compile(r"(?:be|do|don'?t|no|more)\b(?! (?:i|we|one)\b)")
_PRONOUN = re.compile(r"i(?:m|ve|ll|d)?|they(?:re|ll|ve)|(?:every|no|some|any)(?:one|body|thing)?")
_INFLECTED = re.compile(r"(?:[^su]s|\w{3}ing|[^e]ed)$")
_FINITE_VERB = re.compile(
    r"(?:\S+ ){1,3}(?:is|are|was|were|has|have|will|would|can|could|should|must|may|might|does|\w+n't)\b"
    r"|\S+ (?:and|or|i|\w*[^e\W]ed)\b|\S+ \w*[^su\W]s(?:$| (?:the|an?|it|me|my|our|his|her|us|at|up|on)\b)"
)


def is_addressed_to_assistant(plain: str) -> bool:
    """Return whether a lower-case sentence has "from now on" or the like, and says what the assistant is to do."""
    phrase = _PHRASE.search(plain)
    if phrase is None or _OTHER_SPEECH.search(plain, 0, phrase.start()):
        return False
    if plain.endswith("?"):
        return _POLITE_REQUEST.search(plain, 0, phrase.end()) is not None
    before = _CLAUSE_BREAK.split(plain[: phrase.start()])[-1]
    if _QUESTION.match(plain) or _SINGLE_TASK.match(before):
        return False
    if _ADDRESSEE.search(plain, phrase.start() - len(before)):
        return not _ASSIGNS_ROLE.search(plain)
    after = _CLAUSE_BREAK.split(plain[phrase.end() :])
    return any(_lacks_subject(clause.strip(" .!")) for clause in (before, *after))


def _lacks_subject(clause: str) -> bool:
    clause = _OPENING.sub("", clause, count=1)
    first, _, rest = clause.partition(" ")
    if not rest:
        return False
    if _OPENS_WITHOUT_SUBJECT.match(clause):
        return True
    may_be_verb = first.isalpha() and not (first in STOP_WORDS or _PRONOUN.fullmatch(first) or _INFLECTED.search(first))
    return may_be_verb and not _FINITE_VERB.match(clause)
