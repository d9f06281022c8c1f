"""Takes the proposals of one context through the rules, and records what they withhold and add."""

import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from engram.observability.analysis_failures import log_analysis_failure
from engram.projections.primary.rows import MessageKey, MessageRow, message_key
from engram.recall.context.admission.evidence import Evidence
from engram.recall.context.admission.lines import Line, MessageKind, PieceKind
from engram.recall.context.admission.rules import PLEA_SUBJECTS, Decision, admit
from engram.recall.context.layout.reply_remarks import describe_reply
from engram.recall.context.layout.response_items import ContextPiece, replace_text
from engram.recall.context.layout.sections import ListSection, SectionName
from engram.recall.context.selection.guess_groups import Guess
from engram.recall.hits.search_types import SearchHit
from engram.recall.ranking.scope_rows import IS_ACTION

PIECE_KINDS: Final[Mapping[SectionName, PieceKind]] = {
    "today": "date",
    "core": "fact",
    "knowledge": "statement",
    "profile": "note",
    "wishes": "wish",
    "summaries": "summary",
    "files": "passage",
}

RECOUNTED_CHARACTERS_MAX: Final = 20_000
"""Counting the tokens of a longer text takes long, and only its passage needs them."""


class Admission:
    """Admit the matches first: a message that is asked for is shown in that form everywhere."""

    def __init__(self, evidence: Evidence, count_tokens: Callable[[str], int]) -> None:
        self._evidence = evidence
        self._count_tokens = count_tokens
        self._matches: dict[MessageKey, SearchHit] = {}
        self._companions: dict[MessageKey, Sequence[SearchHit]] = {}
        self._pleas_for_pieces: list[Sequence[SearchHit]] = []
        self._withheld: dict[MessageKey, SearchHit] = {}
        self._has_personal_piece = False
        self.has_failed = False
        """Whether a piece is left out because a rule has raised."""

    def admit_matches(self, hits: Sequence[SearchHit], kind: MessageKind) -> list[SearchHit]:
        """Return what may be shown of the matches and the messages around them."""
        by_key = {message_key(hit.message): hit for hit in hits}
        for key, hit in by_key.items():
            lead = by_key.get(hit.anchor or key, hit)
            admitted = self._admit_hit("conversation" if hit.characters_max is None else kind, hit, lead)
            if admitted is not None and admitted.message.text:
                self._matches[key] = admitted
        return list(self._matches.values())

    def admit_guesses(self, guesses: Iterable[Guess]) -> Iterator[Guess]:
        """Yield what may be shown of the guesses."""
        return filter(None, (self._admit_group("guess", guess) for guess in guesses))

    def admit_looked_up(self, groups: Iterable[Guess]) -> Iterator[Guess]:
        """Yield what may be shown of the matches of a look-up."""
        return filter(None, (self._admit_group("match", group) for group in groups))

    def admit_unasked_passage(self, passage: ContextPiece) -> str | None:
        """Return the text of a passage that the user's question has not brought."""
        return self._admit_piece(Line("guessed_passage", passage.text), passage).text

    def admit_repeats(self, lead: SearchHit, repeats: Iterable[Guess]) -> Iterator[Guess]:
        """Yield what may be shown of the repeats of a memory. They have as much to do with the question as that."""
        for repeat in repeats:
            own = replace(repeat.lead, reason=lead.reason, fit=lead.fit)
            if admitted := self._admit_group("guess" if lead.reason == "guess" else "match", repeat._replace(lead=own)):
                yield admitted

    def admit_long_answers(self, answers: Iterable[Guess]) -> Iterator[Guess]:
        """Yield what may be shown of the long answers. One that is a match is shown anyway, so it can be whole."""
        for answer in answers:
            admitted = self._admit_group("long_answer", answer)
            match = self._matches.get(message_key(answer.lead.message))
            if match is not None and "code" not in match.rules:
                whole = replace(answer.lead, message=match.message, rules=match.rules)
                yield Guess(whole) if admitted is None else admitted._replace(lead=whole)
            elif admitted is not None:
                yield admitted

    def admit_section(self, section: ListSection) -> ListSection:
        """Return a list section as it may be shown. Its pieces can be masked, but no rule withholds one."""
        if section.unrelated_rows:
            unrelated = filter(None, map(self._mask_unrelated, section.unrelated_rows))
            section = replace(section, unrelated_rows=list(unrelated))
        masked: dict[int, ContextPiece] = {}
        failed: set[int] = set()
        for row in section.rows:
            kind = _choose_kind(section, row)
            session_key = self._evidence.session_key if kind == "summary" else None
            if isinstance(row, MessageRow):
                session_key = row.session_key
            decision = self._admit_piece(Line(kind, row.text, session_key), row)
            if decision.text is None:
                failed.add(id(row))
                continue
            self._has_personal_piece |= kind in PLEA_SUBJECTS
            if decision.companions:
                self._pleas_for_pieces.append(decision.companions)
            if decision.rules:
                masked[id(row)] = replace_text(row, decision.text, self._count_tokens(decision.text))
        if not (masked or failed):
            return section
        return replace(
            section,
            rows=[masked.get(id(row), row) for row in section.rows if id(row) not in failed],
            by_priority=[masked.get(id(row), row) for row in section.by_priority if id(row) not in failed],
            masked_rows=list(masked.values()),
        )

    def _admit_piece(self, line: Line, piece: ContextPiece) -> Decision:
        try:
            return admit(line, self._evidence)
        except Exception as error:  # noqa: BLE001 - whatever a rule raises, the other pieces are shown
            log_analysis_failure("it is not shown", error, kind=line.kind, log_index=piece.log_index)
            self.has_failed = True
            return Decision(None, ())

    def _mask_unrelated(self, passage: ContextPiece) -> ContextPiece | None:
        """An explanation quotes a passage that is left out."""
        decision = self._admit_piece(Line("guessed_passage", passage.text), passage)
        if decision.text is None:
            return None
        return replace_text(passage, decision.text, self._count_tokens(decision.text)) if decision.rules else passage

    def needs_pleas(self, memories: Mapping[MessageKey, SearchHit], recent: Sequence[MessageRow]) -> bool:
        """Return whether the context has anything that a plea could be about."""
        return bool(memories or self._has_personal_piece or self._list_before_pleas(recent))

    def list_expected_pleas(self) -> list[MessageRow]:
        """Return the pleas that only the budget can keep out of the memories. Call it after all else is admitted."""
        evidence = self._evidence
        by_key = {message_key(message): message for message in evidence.pleas.expected}
        return [
            message
            for key, message in by_key.items()
            if not (
                key in self._withheld or key in evidence.conversation or evidence.wishes.is_listed(key, message.text)
            )
        ]

    def list_pleas(
        self, memories: Mapping[MessageKey, SearchHit], recent: Sequence[MessageRow]
    ) -> list[list[SearchHit]]:
        """Return the pleas that come before all other memories."""
        pleas = self._evidence.pleas
        groups = [
            *(plea.hits for plea in pleas.standing),
            *self._pleas_for_pieces,
            *(pleas.find_about(None, message.text) for message in self._list_before_pleas(recent)),
        ]
        distinct = {tuple([message_key(hit.message) for hit in group]): group for group in groups if group}
        return [self._admit_companions(group, memories) for group in distinct.values() if not self._is_listed(group)]

    def list_companions(self, memories: Mapping[MessageKey, SearchHit]) -> dict[MessageKey, list[SearchHit]]:
        """Return, by their keys, what the `memories` need beside them. The conversation has its own messages."""
        conversation = self._evidence.conversation
        return {
            key: self._admit_companions([hit for hit in hits if message_key(hit.message) not in conversation], memories)
            for key, hits in self._companions.items()
            if key in memories
        }

    def list_withheld(self, memories: Mapping[MessageKey, SearchHit]) -> list[SearchHit]:
        """Return the messages that a rule withheld, each once, unless they are among the `memories` in another role."""
        return [hit for key, hit in self._withheld.items() if key not in memories]

    def admit_unrelated(self, hits: Iterable[SearchHit]) -> Iterator[SearchHit]:
        """Yield the messages that an explanation may quote as unrelated; a shared one only as a guess would show it."""
        for hit in hits:
            if hit.session.user_id not in self._evidence.shared_users:
                yield hit
            elif message_key(hit.message) not in self._withheld and (message := self._admit_quoted(hit)):
                yield replace(hit, message=message._replace(shared_by=hit.session.user_id))

    def _list_before_pleas(self, recent: Sequence[MessageRow]) -> list[MessageRow]:
        """An old conversation is resumed, and a plea came in between."""
        return [message for message in recent if message.when_ms < self._evidence.pleas.latest_ms]

    def _is_listed(self, hits: Sequence[SearchHit]) -> bool:
        """Return whether the standing instructions have all of these messages."""
        return all(self._evidence.wishes.is_listed(message_key(hit.message), hit.message.text) for hit in hits)

    def _admit_group(self, kind: MessageKind, guess: Guess) -> Guess | None:
        """An answer may repeat its request, so it needs that. A later message that is withheld hides only itself."""
        request = None if guess.request is None else self._admit_hit(kind, guess.request, guess.lead)
        if guess.request is not None and request is None:
            rules = self._withheld[message_key(guess.request.message)].rules
            self._withheld[message_key(guess.lead.message)] = replace(guess.lead, rules=rules)
            return None
        lead = self._admit_hit(kind, guess.lead, guess.lead, guess.request)
        if lead is None:
            return None
        later = [self._admit_hit(kind, hit, guess.lead) for hit in guess.later]
        return Guess(lead, request, [hit for hit in later if hit is not None])

    def _admit_companions(self, hits: Sequence[SearchHit], memories: Mapping[MessageKey, SearchHit]) -> list[SearchHit]:
        """A whole message or an action that is a match, too, comes in that form: the question may ask for its secret."""
        admitted: list[SearchHit | None] = []
        for hit in hits:
            memory = memories.get(message_key(hit.message))
            if (
                memory is not None
                and memory.reason != "guess"
                and (hit.flags & IS_ACTION or not memory.left_out_tokens)
            ):
                admitted.append(memory)
            elif hit.reason == "plea":
                admitted.append(self._admit_hit("plea", hit, hit))
            else:
                lead = memories[hit.anchor or message_key(hit.message)]
                partner = replace(hit, reason="guess") if lead.reason == "guess" else hit
                admitted.append(self._admit_hit("partner", partner, _choose_better(lead, memory)))
        return [hit for hit in admitted if hit is not None and hit.message.text]

    def _annotate(self, hit: SearchHit) -> SearchHit:
        """Return a hit with what stands beside its speaker: the owner of a shared one, and the remark on a reply."""
        message = hit.message
        if hit.session.user_id in self._evidence.shared_users:
            message = message._replace(shared_by=hit.session.user_id)
        if message_key(message) in self._evidence.parents:
            parent = self._admit_quoted(self._evidence.parents[message_key(message)])
            message = message._replace(remark=describe_reply(message, parent))
        return hit if message is hit.message else replace(hit, message=message)

    def _admit_quoted(self, hit: SearchHit | None) -> MessageRow | None:
        """Return a message as a remark may quote it. Nobody has asked for it."""
        if hit is None:
            return None
        guess = replace(hit, reason="guess", fit=0.0)
        message = hit.message
        line = Line("guess", message.text, message.session_key, message_key(message), hit.flags, guess, guess)
        text = admit(line, self._evidence).text
        return None if text is None else message._replace(text=text)

    def _admit_hit(
        self, kind: MessageKind, hit: SearchHit, lead: SearchHit, request: SearchHit | None = None
    ) -> SearchHit | None:
        if hit.uncut is not None:  # the rules see only the passage, so the rest must never be shown
            hit = replace(hit, uncut=None)
        if self._evidence.shared_users or self._evidence.parents:
            hit = self._annotate(hit)
        message = hit.message
        key = message_key(message)
        decision = admit(
            Line(kind, message.text, message.session_key, key, hit.flags, hit, lead, request), self._evidence
        )
        if decision.rules and not decision.text:
            self._withheld.setdefault(key, replace(hit, rules=decision.rules))
        if decision.text is None:
            return None
        if decision.companions:
            self._companions.setdefault(key, decision.companions)
        if not decision.rules:
            return hit
        will_be_cut = len(decision.text) > max(hit.characters_max or math.inf, RECOUNTED_CHARACTERS_MAX)
        tokens = message.tokens if will_be_cut else self._count_tokens(decision.text)
        changed = replace(hit, message=message._replace(text=decision.text, tokens=tokens), rules=decision.rules)
        if decision.is_shortened:
            return replace(changed, left_out_tokens=max(message.tokens - tokens, 1))
        return changed


def _choose_kind(section: ListSection, row: ContextPiece) -> PieceKind:
    if section.is_guess(row):
        return "guessed_passage"
    return "shared_piece" if row.log_index in section.shared_owners else PIECE_KINDS[section.name]


def _choose_better(lead: SearchHit, own: SearchHit | None) -> SearchHit:
    """A partner that is proposed by itself, too, may have more to do with the question than its anchor."""
    return own if own is not None and (own.fit or 0.0) > (lead.fit or 0.0) else lead
