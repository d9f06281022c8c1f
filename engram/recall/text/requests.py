"""Tells a question or an order from a statement. Pure."""

import re
from typing import Final

from engram.recall.text.instructions import is_request
from engram.recall.text.query_cues import is_question
from engram.recall.text.text_cache import cache_by_text

CHARACTERS_MAX: Final = 200

_ORDER: Final = re.compile(
    r"""\b(?:please|pls)\b
      | ^(?:can|could|may|will|would|do|does|is|are|should)\ \w         # a question without its mark
      | ^(?!(?:and|but|so|then|also|in|on|at|for|with|since|after|when|if|today)\b)
         [a-z]{3,12}+(?<!ed)(?<![^s]s)(?<!ing)(?<!ly) \ (?:me|us|my|our|it|the|an?|that|this)\b   # cancel my order
      | ^i(?:\ want|\ demand|\ need|'d\ like)\ (?:you|an?|my)\b""",
    re.VERBOSE,
)


@cache_by_text
def asks_for_something(text: str) -> bool:
    """Return whether a user's message may expect a decision or a fact, and not just an acknowledgement."""
    plain = text[:CHARACTERS_MAX].lower()
    return is_question(text) or _ORDER.search(plain) is not None or is_request(plain)
