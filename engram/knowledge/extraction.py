"""Rule-based extraction of the statements that people make about themselves and others. Pure.

The rules favour precision over recall: a false statement is worse than none. Messages without a trigger word are skipped, and in the
others only the clauses with such a word are read. Only English is supported; for other languages, clients add statements themselves.

Extracted statements are not stored. They are derived from the messages, so they add no cost to a write, and are forgotten with their
message.
"""

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from engram.knowledge.normalization import replaces_by_default
from engram.knowledge.statements import SourcedStatement, Statement
from engram.projections.primary.rows import MessageRow
from engram.projections.state_machine.state import ENTRY_BITS

CHARACTERS_MAX: Final = 16_384
"""How much of a message is read: the rest of a longer one is usually pasted text."""

STATEMENTS_PER_MESSAGE_MAX: Final = 32
"""Limit of statements that are extracted from one message."""

_NAME: Final = r"[A-Z][\w'&-]*(?: [A-Z][\w'&-]*){0,3}"
"""Capitalized words: an object ends at the first lower-case word."""

_RELATIONSHIP_WORDS: Final = (
    "sister|brother|mother|mom|mum|father|dad|son|daughter|wife|husband|partner|girlfriend|boyfriend|fiancée?|aunt|uncle|cousin|niece|nephew|"
    "grandmother|grandma|grandfather|grandpa|friend|boss|manager|colleague|roommate|neighbou?r|therapist|dog|cat"
)
_DIETS: Final = "vegan|vegetarian|pescatarian|lactose intolerant|gluten intolerant|diabetic"
_MONTHS: Final = "January|February|March|April|May|June|July|August|September|October|November|December"

_trigger_words: Final = re.compile(
    rf"\b(?:live|lives|moved|work|works|knows|likes|married|allergic|name|named|birthday|studying|study|{_DIETS}|{_RELATIONSHIP_WORDS})\b",
    re.IGNORECASE,
)
_code: Final = re.compile(r"```.*?(?:```|\Z)|`[^`\n]*`|^(?:>| {4}|\t).*$", re.DOTALL | re.MULTILINE)
_clause: Final = re.compile(r"[^.!?;\n]+(?:[.!?;](?!\s|$)[^.!?;\n]*)*[.!?;]?")
_hedge_words: Final = re.compile(
    r"\b(?:if|wish|would|could|should|might|(?-i:may)|maybe|perhaps|imagine|like|pretend|suppose|not|never|no longer|used to|when|once|hope|want|"
    r"think|thinking|guess|say|says|said|let's)\b|n['\u2019]t\b|['\u2019]d\b|\?",
    re.IGNORECASE,
)


class ExtractedStatement(NamedTuple):
    """A statement in a message."""

    subject: str
    """Empty: the speaker."""
    relation: str
    object: str
    quote: str


class _ExtractionRule(NamedTuple):
    """A pattern with the group `object`, and `subject` unless the speaker is meant. The group `kin` is appended to the relation."""

    pattern: re.Pattern[str]
    relation: str


def _compile_rule(pattern: str, relation: str) -> _ExtractionRule:
    return _ExtractionRule(re.compile(pattern), relation)


_FIRST_PERSON: Final = r"(?:^|[\s,(])(?:[Ii])"
_RULES: Final = (
    _compile_rule(
        rf"{_FIRST_PERSON} (?:(?:currently |now )?live in|(?:just |recently )?moved to) (?P<object>{_NAME})", "lives_in"
    ),
    _compile_rule(rf"{_FIRST_PERSON} (?:currently |now )?work (?:at|for) (?P<object>{_NAME})", "works_at"),
    _compile_rule(
        rf"{_FIRST_PERSON} (?:currently |now )?work as an? (?P<object>[a-z]+(?: [a-z]+)?)(?= at\b| for\b| in\b|[,.!]|$)",
        "works_as",
    ),
    _compile_rule(
        rf"{_FIRST_PERSON}(?:'m| am) (?:severely )?allergic to (?P<object>[a-z]+)(?=[,.!]|$| and\b)", "allergic_to"
    ),
    _compile_rule(rf"{_FIRST_PERSON}(?:'m| am) (?:an? )?(?P<object>{_DIETS})\b", "is"),
    _compile_rule(rf"{_FIRST_PERSON}(?:'m| am) married to (?P<object>{_NAME})", "married_to"),
    _compile_rule(rf"(?:^|\s)[Mm]y name is (?P<object>{_NAME})", "named"),
    _compile_rule(
        rf"(?:^|\s)[Mm]y birthday is (?:on )?(?P<object>(?:{_MONTHS}) \d{{1,2}}|\d{{1,2}} (?:{_MONTHS}))\b", "birthday"
    ),
    _compile_rule(
        rf"(?:^|\s)[Mm]y (?P<kin>{_RELATIONSHIP_WORDS}),? (?P<object>[A-Z][\w'-]*(?: [A-Z][\w'-]*)?)(?![\w'])", "has_"
    ),
    _compile_rule(
        rf"(?:^|\s)[Mm]y (?P<kin>{_RELATIONSHIP_WORDS})(?:'s name is| is (?:called|named)) (?P<object>{_NAME})", "has_"
    ),
    _compile_rule(rf"(?:^|[\s,])(?P<subject>{_NAME}) (?:works at|works for) (?P<object>{_NAME})", "works_at"),
    _compile_rule(rf"(?:^|[\s,])(?P<subject>{_NAME}) lives in (?P<object>{_NAME})", "lives_in"),
    _compile_rule(rf"(?:^|[\s,])(?P<subject>{_NAME}) is married to (?P<object>{_NAME})", "married_to"),
    _compile_rule(rf"(?:^|[\s,])(?P<subject>{_NAME}) (?P<kin>knows|likes) (?P<object>{_NAME})", ""),
)
_NON_NAME_WORDS: Final = frozenset(
    [
        "I",
        "He",
        "She",
        "It",
        "They",
        "We",
        "You",
        "This",
        "That",
        "These",
        "Those",
        "Who",
        "What",
        "Everyone",
        "Everybody",
        "Someone",
        "Somebody",
        "Nobody",
        "My",
        "Your",
        "His",
        "Her",
        "Our",
        "Their",
        "The",
        "A",
        "An",
        "And",
        "But",
        "So",
        "Or",
        "Also",
        "Then",
        "Now",
        "Here",
        "There",
        "Yes",
        "No",
        "Monday",
        "Tuesday",
        "Wednesday",
        "Thursday",
        "Friday",
        "Saturday",
        "Sunday",
    ]
)
"""Words that may be capitalized, as at the start of a sentence, but are not names."""


def extract_from_text(text: str) -> list[ExtractedStatement]:
    """Extract the statements from the text of a person's message."""
    if _trigger_words.search(text, 0, CHARACTERS_MAX) is None:
        return []
    plain = _code.sub(lambda code: " " * len(code[0]), text[:CHARACTERS_MAX])
    statements = {
        (each.subject, each.relation, each.object): each
        for clause in _clause.finditer(plain)
        if _trigger_words.search(clause[0])
        for each in _extract_from_clause(clause[0].strip())
    }
    return list(statements.values())[:STATEMENTS_PER_MESSAGE_MAX]


def _extract_from_clause(clause: str) -> Iterator[ExtractedStatement]:
    hedge = _hedge_words.search(clause)
    for rule in _RULES:
        match = rule.pattern.search(clause)
        if match is None or (hedge is not None and (hedge.start() < match.end() or clause.endswith("?"))):
            continue
        groups = match.groupdict()
        subject = groups.get("subject") or ""
        if any(name.partition(" ")[0].partition("'")[0] in _NON_NAME_WORDS for name in (subject, groups["object"])):
            continue
        object_name = groups["object"].removesuffix("'s")
        yield ExtractedStatement(
            subject, rule.relation + (groups.get("kin") or "").lower(), object_name, match[0].strip(" ,(")
        )


_MESSAGE_POSITIONS_PER_ENTRY: Final = 2**15
"""Number of distinct positions for the messages of one log entry."""


def extract_from_message(message: MessageRow) -> list[SourcedStatement]:
    """Extract the statements from a message with the role `user`. The speaker is the message's `name` if it has one, else the user."""
    if message.role != "user":
        return []
    first_slot = (
        message.log_index << ENTRY_BITS
    ) + message.ordinal % _MESSAGE_POSITIONS_PER_ENTRY * STATEMENTS_PER_MESSAGE_MAX
    return [
        SourcedStatement(
            statement=Statement(
                subject=extracted.subject or message.name or "",
                relation=extracted.relation,
                object=extracted.object,
                replaces=replaces_by_default(extracted.relation),
                valid_from_ms=message.when_ms,
            ),
            statement_id="",
            slot=first_slot + position,
            log_index=message.log_index,
            at_ms=message.when_ms,
            session_id="",
            message_id=message.message_id,
            by="rules",
            quote=extracted.quote,
        )
        for position, extracted in enumerate(extract_from_text(message.text))
    ]
