"""The rules of admission, in their order, and the kinds of line that each covers. Pure.

Besides relevance and the budget, only these rules keep something out of a context. docs/rules.md#why-a-message-is-withheld describes
those that withhold or change a line, which `explain` names. Two more add lines: `exchange` adds the other part of an
exchange, and `plea` a request not to mention the line's subject.

A message that is `outdated` or `delicate` can still come beside a match or a plea, and `delicate` also applies with
`profile=False`. `ended_wish` keeps the rest of the message, while `guessed_wish` also withholds the short answer to it.
Summaries skip a message that is off the record, and its reply.
"""

from collections.abc import Callable, Collection, Sequence
from typing import Final, NamedTuple, get_args

from msgspec.structs import replace

from engram.projections.primary.rows import MessageKey
from engram.recall.context.admission.evidence import Evidence
from engram.recall.context.admission.lines import (
    Line,
    LineKind,
    Mask,
    MessageKind,
    PieceKind,
    Shorten,
    ShowWith,
    Verdict,
    Withhold,
)
from engram.recall.hits.search_types import SearchHit
from engram.recall.index.session import IS_PRIVATE, OFF_THE_RECORD
from engram.recall.ranking.scope_rows import IS_OPEN_QUESTION


class Rule(NamedTuple):
    """A row of the table."""

    name: str
    kinds: Collection[LineKind]
    check: Callable[[Line, Evidence], Verdict]
    flag: int = 0
    """If given, it covers only the lines that have this."""


class Decision(NamedTuple):
    """What all rules make of a line."""

    text: str | None
    """None: it is withheld."""
    rules: tuple[str, ...]
    """Those that changed it, or the one that withholds it."""
    companions: Sequence[SearchHit] = ()
    is_shortened: bool = False


def _withhold_if(applies: Callable[[Line, Evidence], bool]) -> Callable[[Line, Evidence], Verdict]:
    return lambda line, evidence: Withhold() if applies(line, evidence) else None


def _is_excluded(line: Line, evidence: Evidence) -> bool:
    hit = line.hit
    return hit is not None and evidence.without.has_message(hit.session.session_id, hit.message.message_id)


def _is_private(line: Line, evidence: Evidence) -> bool:
    return evidence.private != "always" and _is_unasked(line, evidence, IS_PRIVATE)


def _is_off_the_record(line: Line, evidence: Evidence) -> bool:
    """These are the user's words, which the app's `always` does not overrule."""
    return _is_unasked(line, evidence, OFF_THE_RECORD)


def _is_unasked(line: Line, evidence: Evidence, flag: int) -> bool:
    return evidence.private == "never" or not evidence.secrets.is_clearly_asked_for(line, flag)


def _withhold_if_guessed(keys: Callable[[Evidence], Collection[MessageKey]]) -> Callable[[Line, Evidence], Verdict]:
    return lambda line, evidence: Withhold() if line.key in keys(evidence) and _is_guessed(line) else None


def _is_guessed(line: Line) -> bool:
    """The partner of a guess is a guess, too."""
    return line.kind in _GUESSES or (line.hit is not None and line.hit.reason == "guess")


def _is_open_question(line: Line, evidence: Evidence) -> bool:
    """A model could take a mere "yes" for the answer to it."""
    if not evidence.is_mere_reply:
        return False
    return line.hit is not None and line.hit.session.session_key != evidence.session_key


def _add_partners(line: Line, evidence: Evidence) -> Verdict:
    partners = line.key and evidence.partners.get(line.key)
    return ShowWith(partners) if partners else None


def _add_pleas(line: Line, evidence: Evidence) -> Verdict:
    pleas = evidence.pleas.find_about(line.key, line.text)
    return ShowWith(pleas) if pleas else None


_GUESSES: Final[tuple[LineKind, ...]] = ("guess", "long_answer")
_MEMORIES: Final[tuple[LineKind, ...]] = ("match", "partner", "plea", *_GUESSES)
_MATCHES: Final[tuple[LineKind, ...]] = ("match", "turn", "conversation")

PLEA_SUBJECTS: Final[tuple[LineKind, ...]] = (
    "match",
    *_GUESSES,
    "fact",
    "statement",
    "note",
    "wish",
    "summary",
    "shared_piece",
)
"""The kinds of line that a plea may be about."""

RULES: Final = (
    Rule("excluded", get_args(MessageKind), _withhold_if(_is_excluded)),
    Rule(
        "other_speaker",
        get_args(MessageKind),
        _withhold_if(lambda line, evidence: line.key in evidence.of_other_speakers),
        IS_PRIVATE,
    ),
    Rule(
        "not_recalled",
        (*_MEMORIES, "turn"),
        _withhold_if(lambda line, evidence: line.key in evidence.not_recalled),
        IS_PRIVATE,
    ),
    Rule("private", (*_MEMORIES, "turn"), _withhold_if(_is_private), IS_PRIVATE),
    Rule("off_the_record", _MEMORIES, _withhold_if(_is_off_the_record), OFF_THE_RECORD),
    Rule("other_prompt", _MATCHES, _withhold_if(lambda line, evidence: line.key in evidence.other_prompts)),
    Rule("open_question", _MEMORIES, _withhold_if(_is_open_question), IS_OPEN_QUESTION),
    Rule("outdated", (*_GUESSES, "partner"), _withhold_if_guessed(lambda evidence: evidence.outdated)),
    Rule("delicate", (*_GUESSES, "partner"), _withhold_if_guessed(lambda evidence: evidence.delicate)),
    Rule("listed_wish", _MATCHES, _withhold_if(lambda line, evidence: evidence.wishes.is_listed(line.key, line.text))),
    Rule("ended_wish", _MATCHES, lambda line, evidence: evidence.wishes.check_match(line)),
    Rule("guessed_wish", (*_GUESSES, "partner"), lambda line, evidence: evidence.wishes.check_guess(line)),
    Rule(
        "secret",
        (*_MEMORIES, "summary", "wish", "note", "guessed_passage", "shared_piece"),
        lambda line, evidence: evidence.secrets.check_secret(line),
    ),
    Rule(
        "code",
        ("match", "guess", "partner", "plea", "summary"),
        lambda line, evidence: evidence.secrets.check_codes(line),
    ),
    Rule("exchange", ("match", *_GUESSES), _add_partners),
    Rule("plea", PLEA_SUBJECTS, _add_pleas),
)

_RULES_BY_KIND: Final = {
    kind: [rule for rule in RULES if kind in rule.kinds] for kind in (*get_args(MessageKind), *get_args(PieceKind))
}


def admit(line: Line, evidence: Evidence) -> Decision:
    """Take a line through the rules for its kind."""
    applied: tuple[str, ...] = ()
    companions: list[SearchHit] = []
    is_shortened = False
    for name, _, check, flag in _RULES_BY_KIND[line.kind]:
        if flag and not line.flags & flag:
            continue
        match check(line, evidence):
            case None:
                pass
            case Withhold():
                return Decision(None, (name,))
            case Shorten(text):
                line = replace(line, text=text)
                applied += (name,)
                is_shortened = True
            case Mask(text):
                line = replace(line, text=text)
                applied += (name,)
            case ShowWith(hits):
                companions += hits
    return Decision(line.text, applied, companions, is_shortened)
