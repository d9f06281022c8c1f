"""Tells a question or an order from a statement. Pure."""

import re
from typing import Final

from engram.recall.text.first_person import has_first_person
from engram.recall.text.instructions import is_request
from engram.recall.text.query_cues import is_question
from engram.recall.text.terms import split_words
from engram.recall.text.text_cache import cache_by_text
from engram.recall.text.translation import is_foreign, translate_words

CHARACTERS_MAX: Final = 200

_ORDER: Final = re.compile(
    r"""\b(?:please|pls)\b
      | ^(?:can|could|may|will|would|do|does|is|are|should)\ \w         # a question without its mark
      | ^(?!(?:and|but|so|then|also|in|on|at|for|with|since|after|when|if|today)\b)
         [a-z]{3,12}+(?<!ed)(?<![^s]s)(?<!ing)(?<!ly) \ (?:me|us|my|our|it|the|an?|that|this)\b   # cancel my order
      | ^i(?:\ want|\ demand|\ need|'d\ like)\ (?:you|an?|my)\b""",
    re.VERBOSE,
)
_ASSENT_TEXT = "yes yeah ok okay good well great clear understand understood noted received agreed thanks all of been"
_ASSENT: Final = frozenset(_ASSENT_TEXT.split())
"""The last two are what the lexicon makes of particles."""


@cache_by_text
def asks_for_something(text: str) -> bool:
    """Return whether a user's message may expect a decision or a fact, and not just an acknowledgement."""
    plain = text[:CHARACTERS_MAX].lower()
    return is_question(text) or _ORDER.search(plain) is not None or is_request(plain)


@cache_by_text
def may_decide_foreign_order(answer: str, request: str) -> bool:
    """Return whether a short answer may decide on an order that no rule can read: it is not known to be a mere "all right"."""
    if not is_foreign(request) or has_first_person(split_words(request[:CHARACTERS_MAX])[:1]):
        return False
    if not is_foreign(f"{request[:CHARACTERS_MAX]} {answer}"):  # one odd word in an English exchange
        return False
    return any(_ASSENT.isdisjoint(meanings[:2]) for _, meanings in translate_words(answer[:CHARACTERS_MAX]))
