"""Tells which of several secrets a question means, by the words around each. Pure; takes linear time."""

import re
from collections.abc import Collection, Iterable
from itertools import takewhile
from typing import Final, NamedTuple

from engram.inference.lexicon import find_letter_runs, get_lexicon
from engram.inference.secret_detection import TYPED_CHARACTERS_MAX
from engram.recall.text.terms import hash_terms

NEAR_CHARACTERS: Final = 160
OWNER_WORDS_MAX: Final = 3

_SYNONYMS: Final = (
    "wifi wlan wireless router network internet hotspot",
    "email mail gmail google outlook hotmail yahoo inbox mailbox protonmail",
    "phone iphone mobile smartphone cellphone android",
    "computer laptop notebook pc mac macbook desktop windows",
    "tablet ipad",
    "bank banking iban checking savings",
    "card visa mastercard amex debit credit atm cash",
    "door entrance entry house home building flat apartment",
    "database db postgres mysql",
    "licence license driving driver dl",
    "ssn social",
    "insurance ni nino",
    "tax taxpayer tin ein itin utr tfn",
    "work office company",
    "mum mom mother",
    "password passwords pw pwd passwd passphrase passcode login credentials",
    "code codes combination combo",
)
_CANONICAL: Final = {word: group.split()[0] for group in _SYNONYMS for word in group.split()}

_LABELS = "password code pin puk key token secret phrase word answer number cvv cvc"
_LABEL_WORDS: Final = frozenset(_LABELS.split())
_THINGS: Final = frozenset(hash_terms(_CANONICAL.values()))
_BANKING: Final = frozenset(hash_terms(["bank", "card"]))
"""Near enough that "my bank PIN" means the card's, unless the bank has one of its own."""
_DOCUMENTS: Final = frozenset({"passport", "licence", "ssn", "tax"})
"""Labels that also say what they belong to."""
_VAGUE = "new old current latest other account secret security access api admin master main s hidden number"
_VAGUE_WORDS: Final = frozenset(_VAGUE.split())
_PREPOSITIONS: Final = frozenset({"for", "to", "of", "on", "at"})
_ARTICLES: Final = frozenset({"the", "my", "our", "his", "her", "their", "your"})

_CLAUSE_END: Final = re.compile(r"[,;.!?] |[\n。\uff0c]| (?:and|but|und|et|y) ")
_SENTENCE_END: Final = re.compile(r"[.!?] |[\n。]")
_HYPHEN_OF_WORD: Final = re.compile(r"(?i)(?<=\bwi)[- ](?=fi\b)|(?<=\be)-(?=mail)")


class Subject(NamedTuple):
    """What a text says of a secret, as terms."""

    words: frozenset[int] = frozenset()
    labels: frozenset[int] = frozenset()
    """Those that name its kind: "password"."""
    owners: frozenset[int] = frozenset()
    """Those beside a label that say what it opens: "wifi"."""

    def merge(self, other: Subject) -> Subject:
        """Return what both texts say."""
        return Subject(self.words | other.words, self.labels | other.labels, self.owners | other.owners)


def is_another(secret: Subject, question: Subject, rivals: Iterable[Subject]) -> bool:
    """Return whether a question means another secret: it names another owner, or all that fits this one fits a rival, and more."""
    asked = (question.words - question.labels) | (_BANKING if question.owners & _BANKING else frozenset())
    if secret.owners and question.owners and secret.words.isdisjoint(asked):
        return True
    if secret.owners and secret.owners | secret.labels <= question.words:
        return False
    shared = secret.words & question.words
    named = question.owners | question.labels
    return any(shared < (other := rival.words & question.words) and (other - shared) & named for rival in rivals)


def describe_question(question: str) -> Subject:
    """Return what a question says of the secret that it asks for."""
    subject = _describe(question[-TYPED_CHARACTERS_MAX:])
    # "How do I get on the wifi?" has no label for an owner to stand beside.
    return subject if subject.labels else subject._replace(owners=subject.owners | subject.words & _THINGS)


def describe_secrets(text: str, secrets: Collection[str], question: str = "") -> dict[str, Subject]:
    """Return what its clause says of each secret that is in a text. The first one may answer a `question`."""
    places = sorted((start, -len(secret), secret) for secret in secrets if (start := text.find(secret)) >= 0)
    subjects: dict[str, Subject] = {}
    subject, position, last_end = Subject(), 0, 0
    for index, (start, _, secret) in enumerate(places):
        if start >= last_end:  # else it is a part of the last one
            last_end = start + len(secret)
            following = next((place[0] for place in places[index:] if place[0] >= last_end), None)
            after = text[last_end:following][:NEAR_CHARACTERS]
            after = (_SENTENCE_END if following is None else _CLAUSE_END).split(after, maxsplit=1)[0]
            before = text[max(position, start - NEAR_CHARACTERS) : start]
            own = _describe_clause(before, after)
            if not index and not own.owners:
                own = own.merge(_describe(question))
            subject = own if own.words else subject  # "4821 or 7733"
            position = last_end + len(after)
        subjects[secret] = subject
    return subjects


def _describe_clause(before: str, after: str) -> Subject:
    """The text further away counts only if the clause names no owner: "I have a new router. The password is"."""
    near = _describe(f"{_CLAUSE_END.split(before)[-1]} is {_CLAUSE_END.split(after, maxsplit=1)[0]}")
    if near.owners:
        return near._replace(words=near.words | _describe(_SENTENCE_END.split(before)[-1]).words)
    return _describe(f"{before} is {after}")


def _describe(text: str) -> Subject:
    words = [_CANONICAL.get(word, word) for word in find_letter_runs(_HYPHEN_OF_WORD.sub("", text))]
    owners = [word for word in words if word in _DOCUMENTS]
    if get_lexicon().foreign_language_score(text) > 0:  # the order of its words tells nothing here
        meanings = (meaning for word in get_lexicon().find_words(text) for meaning in word.meanings[:2])
        words += [_CANONICAL.get(meaning, meaning) for meaning in meanings]
        owners += [word for word in words if word in _CANONICAL]
    else:
        for index in (index for index, word in enumerate(words) if word in _LABEL_WORDS):
            owners += _take_name(reversed(words[max(index - OWNER_WORDS_MAX, 0) : index]))
            if not _PREPOSITIONS.isdisjoint(words[index + 1 : index + 2]):
                owners += _take_name(word for word in words[index + 2 : index + 5] if word not in _ARTICLES)
    labels = _LABEL_WORDS.intersection(words)
    specific = (word for word in words if word in labels or word not in _VAGUE_WORDS)
    return Subject(*(frozenset(hash_terms(each)) for each in (specific, labels, set(owners) - _VAGUE_WORDS - labels)))


def _take_name(words: Iterable[str]) -> list[str]:
    return list(takewhile(lambda word: word == "s" or hash_terms([word]), words))
