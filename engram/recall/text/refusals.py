"""Recognizes a reply that may refuse what the user asked for. A wrong guess only shows one line more. Pure."""

import re
from typing import Final

CHARACTERS_MAX: Final = 240
"""A refusal comes at the start of a reply."""

_REFUSAL: Final = re.compile(
    r"""^\W{0,3} (?:no|nope|nein|non|não|nee|nej|нет) (?:[.,!:;]|$)                      # No, ...
      | \b(?: (?:i|we) \ (?:can['\u2019]?t|can\ ?not|must\ decline|have\ to\ decline) (?!\ (?:wait|believe|imagine))
            | unable | unfortunately | afraid\ (?:not|i|we|that) | declined | denied | no\ such
            | leider | kann\ ich\ nicht | nicht\ möglich | ne\ (?:peux|pouvons) | malheureusement
            | no\ (?:puedo|podemos|es\ posible) | lamentablemente | não\ posso | non\ posso | infelizmente | purtroppo
            | helaas | tyvärr | не\ мо(?:гу|жем) | сожалению | нельзя )\b
      | n(?:(?<!\wn)ot|['\u2019]t) \ (?:be\ )?                                           # not able, won't be able
        (?:able|possible|allowed|permitted|eligible|available|authori[sz]ed|something)\b
      | 无法 | 不能 | 不可以 | 不行""",  # noqa: RUF001
    re.IGNORECASE | re.VERBOSE,
)
_LOWER_CASE_REFUSAL: Final = re.compile(_REFUSAL.pattern, re.VERBOSE)
"""Several times as fast: without `IGNORECASE`, an alternative is skipped by its first letter."""
_ASSENT: Final = re.compile(
    r"(?i)\W{0,3}(?:yes|sure|ok|okay|understood|noted|got it|will do|of course|certainly|all ?right|done|sorry about"
    r"|no (?:problem|worries|more)|verstanden|alles klar|d'accord|entendu|entendido|de acuerdo|claro)\b"
)
_OBJECTION: Final = re.compile(
    r"(?i)\b(?:but|however|only|no|(?:is|are|do|does|has|have)(?: not|n['\u2019]t)|aber|keine?|mais|pero|но)\b"
)


def may_refuse(text: str, *, in_doubt: bool = False) -> bool:
    """Return whether a reply has words of refusal. `in_doubt`: also if it denies something, and does not begin by agreeing."""
    start = text[:CHARACTERS_MAX]
    refusal = _LOWER_CASE_REFUSAL.search(start.lower()) if start.isascii() else _REFUSAL.search(start)
    if refusal:
        return True
    return in_doubt and _OBJECTION.search(start) is not None and not begins_by_agreeing(start)


def begins_by_agreeing(text: str) -> bool:
    """Return whether a reply begins with "Understood" or the like."""
    return _ASSENT.match(text) is not None
