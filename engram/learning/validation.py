"""Turns a model's answer into notes. The answer is untrusted: a note is kept only as far as its message supports it. Pure."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final, Literal, NamedTuple, get_args

from msgspec.structs import replace

from engram.inference.json_answers import decode_json_list
from engram.inference.secret_detection import find_secrets, has_secret
from engram.learning.evidence import Evidence, Source, shares_words
from engram.learning.exchanges import find_question, format_exchange
from engram.learning.notes import CRITICAL_KINDS, CUE_CHARACTERS_MAX, CUES_MAX, TEXT_CHARACTERS_MAX, Note, NoteKind
from engram.learning.prompt import ENDED, EVENT, NOTES_MAX, RELATIONS, SECRET, Batch, Turn
from engram.learning.proposals import Proposal, parse_proposal
from engram.learning.quotes import find_mended_quote, find_quote, fold_text

DropReason = Literal["form", "quote", "secret", "duplicate", "kind", "excess", "cue", "group"]
"""`excess`: beyond NOTES_MAX. `cue`: only a cue, not its note. `group`: a message or a note of a guest, or of a session with several named speakers."""

QUOTE_CHARACTERS_MAX: Final = 1000

_STORED_KINDS: Final[Mapping[str, NoteKind]] = {
    **{kind: kind for kind in get_args(NoteKind)},
    EVENT: "other",
    ENDED: "other",
}

_UNNAMED_RELATIONS: Final = frozenset({"", "age", "birthday", "works_as", "allergic_to", "likes"})
"""The objects of all other relations are names."""


class ValidNote(NamedTuple):
    """A note that passed the checks."""

    note: Note
    turn_index: int
    """The position of its message in the batch."""
    known_indexes: tuple[int, ...]
    """The positions of the known notes that it replaces."""
    sources: tuple[Source, ...] = ()
    """The other messages of the batch that its words come from. It must be erased with each of them."""


class ValidatedAnswer(NamedTuple):
    """The notes of an answer, and why others were dropped."""

    notes: Sequence[ValidNote]
    dropped: Sequence[DropReason]
    repeats: Sequence[ValidNote] = ()
    """Those of the duplicates with which the user has said an existing note again."""

    @property
    def is_full(self) -> bool:
        """Whether the answer has as many different notes as it may have, so that some may be missing."""
        others = sum(reason not in {"duplicate", "cue", "excess"} for reason in self.dropped)
        return len(self.notes) + len(self.repeats) + others >= NOTES_MAX


def validate_answer(
    answer: str,
    batch: Batch,
    *,
    known_notes: Sequence[Note] = (),
    existing_texts: Iterable[str] = (),
    excluded_kinds: Collection[str] = (),
) -> ValidatedAnswer:
    """Return the notes of a model's answer to `batch`.

    Args:
        answer: What the model wrote.
        batch: What it read.
        known_notes: The notes of the batch's known texts, if they are stored ones.
        existing_texts: Those of all current notes, also of the ones that the model was not shown.
        excluded_kinds: Kinds of notes, and EVENT.

    Raises:
        ChatError: The answer is not a JSON object with a list of notes.
    """
    raws = decode_json_list(answer, "notes", item_field="quote")
    validator = _Validator(batch, known_notes, existing_texts, excluded_kinds)
    proposals = [parse_proposal(raw) for raw in raws[:NOTES_MAX]]
    validator.dropped += ["form"] * proposals.count(None)
    validator.dropped += ["excess"] * len(raws[NOTES_MAX:])
    for proposal in sorted(filter(None, proposals), key=lambda proposal: proposal.message):
        validator.add(proposal)
    return ValidatedAnswer(validator.notes, validator.dropped, validator.repeats)


class _Validator:
    """Checks the notes of one answer, in the order of their messages."""

    def __init__(
        self, batch: Batch, known_notes: Sequence[Note], existing_texts: Iterable[str], excluded_kinds: Collection[str]
    ) -> None:
        self.notes: list[ValidNote] = []
        self.repeats: list[ValidNote] = []
        self.dropped: list[DropReason] = []
        self._batch = batch
        self._known_kinds = {index: note.kind for index, note in enumerate(known_notes)}
        self._known_keys = list(map(fold_text, batch.known_texts))
        self._existing_keys = {*self._known_keys, *map(fold_text, existing_texts)}
        self._added_keys: set[str] = set()
        self._positions: dict[str, int] = {}
        """In `notes`, by the key of a text."""
        self._excluded_kinds = excluded_kinds
        self._evidence = Evidence(
            batch, (note.object for note in known_notes if note.relation not in _UNNAMED_RELATIONS)
        )

    def add(self, proposal: Proposal) -> None:
        """Keep a note, or count why not."""
        located = self._locate(proposal)
        if not isinstance(located, ValidNote):
            self.dropped.append(located)
            return
        key = fold_text(proposal.text)
        links = tuple(index for index in located.known_indexes if self._known_keys[index] != key)
        if key in self._added_keys or (key in self._existing_keys and not links):
            self.dropped.append("duplicate")
            if key not in self._added_keys:
                self._add_repeat(located, proposal)
            self._add_links(key, located.turn_index, links)
            return
        twins = (index for index, known_key in enumerate(self._known_keys) if known_key == key)
        valid = self._confirm(located._replace(known_indexes=(*links, *twins)))
        if located.note.kind == "home" and valid.note.kind == "other" and not located.note.ends:
            # "We're in!" cannot keep the town that it took from a known note, so that note must go on saying it.
            kept = tuple(
                index for index in valid.known_indexes if not self._evidence.has_names_of(proposal.text, index)
            )
            valid = valid._replace(known_indexes=kept)
        if valid.note.kind in self._excluded_kinds:
            self.dropped.append("kind")
        elif has_secret(f"{valid.note.text} {valid.note.question}", in_doubt=True):
            self.dropped.append("secret")
        elif (kept_key := fold_text(valid.note.text)) != key and kept_key in self._added_keys:
            self.dropped.append("duplicate")
            self._add_links(kept_key, valid.turn_index, valid.known_indexes)
        else:
            self._added_keys |= {key, kept_key}
            self._positions |= dict.fromkeys((key, kept_key), len(self.notes))
            self._existing_keys -= {self._known_keys[index] for index in links}
            self.notes.append(self._add_cues(valid, proposal))

    def _add_links(self, key: str, turn_index: int, links: Sequence[int]) -> None:
        """Give a note the links of its duplicate: a model may write one change once for each note that it ends."""
        position = self._positions.get(key)
        if position is not None and (first := self.notes[position]).turn_index == turn_index:
            self.notes[position] = first._replace(known_indexes=tuple(dict.fromkeys([*first.known_indexes, *links])))
            self._existing_keys -= {self._known_keys[index] for index in links}

    def _locate(self, proposal: Proposal) -> ValidNote | DropReason:
        """Return a note with its message and its links, before its text is checked."""
        if proposal.kind == SECRET:
            return "secret"
        links = tuple(number - 1 for number in proposal.replaces if 0 < number <= len(self._known_keys))
        kind, ends = _STORED_KINDS.get(proposal.kind), proposal.kind == ENDED
        if kind is None or not proposal.text or (len(links) < len(proposal.replaces) and kind not in CRITICAL_KINDS):
            return "form"
        if ends and links:
            # The end of a wish is shown nowhere, so it gives its kind only if nothing else ends.
            link = next((index for index in links if self._known_kinds.get(index) != "wish"), links[0])
            kind = self._known_kinds.get(link, kind)
        if kind in self._excluded_kinds or (proposal.kind in self._excluded_kinds and not links):
            return "kind"
        source = _find_source(proposal, self._batch.turns)
        if source is None:
            return self._keep_unquoted(proposal, kind) or "quote"
        turn_index, quote = source
        noted, secrets = f"{quote} {proposal.text}", find_secrets(self._batch.turns[turn_index].user_text)
        if has_secret(noted, in_doubt=True) or any(secret in noted for secret in secrets):
            return "secret"
        related = find_quote(proposal.object[:TEXT_CHARACTERS_MAX], quote) if proposal.relation in RELATIONS else None
        note = Note(text=proposal.text, kind=kind, quote=quote, core=proposal.core, ends=ends)
        if related and not ends:
            note = replace(note, relation=proposal.relation, object=related)
        return ValidNote(note, turn_index, links)

    def _keep_unquoted(self, proposal: Proposal, kind: NoteKind) -> ValidNote | None:
        """Return the exchange of a critical note whose quote is wrong, if its message is on that subject. It replaces nothing."""
        if kind not in CRITICAL_KINDS or not 0 < proposal.message <= len(self._batch.turns):
            return None
        turn = self._batch.turns[proposal.message - 1]
        is_on_subject = shares_words(proposal.text, f"{find_question(turn)} {turn.user_text}")
        if not (is_on_subject and 0 < len(turn.user_text) <= TEXT_CHARACTERS_MAX):
            return None
        return ValidNote(Note(text="", kind=kind, quote=turn.user_text, core=proposal.core), proposal.message - 1, ())

    def _confirm(self, located: ValidNote) -> ValidNote:
        """Return a note with its sources. If they do not confirm its text, the exchange takes the place of that."""
        note, turn = located.note, self._batch.turns[located.turn_index]
        assistant = Source(located.turn_index, "assistant")
        trace = self._evidence.trace(note.text[:TEXT_CHARACTERS_MAX], located.turn_index)
        sources = set(trace.sources)
        if note.kind == "wish" and (assistant in sources or not shares_words(note.text, note.quote)):
            note = replace(note, question=find_question(turn, takes_statement=assistant in sources))
        if not (trace.is_confirmed and 0 < len(note.text) <= TEXT_CHARACTERS_MAX):
            # Words that need other messages to be understood would be a line without a subject in every context.
            needs_others = not note.relation and (trace.uses_known_notes or bool(sources - {assistant}))
            has_lead = needs_others and note.kind in CRITICAL_KINDS
            text = format_exchange(turn, note.quote, trace.masked_text if has_lead else "")
            is_shown = not needs_others or note.kind in {*CRITICAL_KINDS, "wish"}
            note = replace(note, text=text, kind=note.kind if is_shown else "other")
            sources = (sources if has_lead else set()) | ({assistant} if find_question(turn) else set())
        if note.question:
            sources.add(assistant)
        return located._replace(note=note, sources=tuple(sorted(sources)))

    def _add_repeat(self, located: ValidNote, proposal: Proposal) -> None:
        """Keep a duplicate if its own turn says it, but for a verb: it will outlive the note that it repeats."""
        valid = self._confirm(located._replace(known_indexes=()))
        if valid.note.text == proposal.text and self._evidence.count_unsaid_words(proposal.text, valid.turn_index) <= 1:
            self._added_keys.add(fold_text(proposal.text))
            self.repeats.append(self._add_cues(valid, proposal))

    def _add_cues(self, valid: ValidNote, proposal: Proposal) -> ValidNote:
        cues = tuple(
            cue
            for cue in proposal.cues[: 2 * CUES_MAX]
            if len(cue) <= CUE_CHARACTERS_MAX
            and not has_secret(cue, in_doubt=True)
            and self._evidence.allows_cue(cue, valid.note.text, valid.turn_index)
        )[:CUES_MAX]
        self.dropped += ["cue"] * (len(proposal.cues) - len(cues))
        return valid._replace(note=replace(valid.note, cues=cues))


def _find_source(proposal: Proposal, turns: Sequence[Turn]) -> tuple[int, str] | None:
    """Return the position of the message that has the quote, the named one if it does, and the quote as the message has it."""
    indexes = sorted(range(len(turns)), key=lambda index: index != proposal.message - 1)
    for find in (find_quote, find_mended_quote) if len(proposal.quote) <= QUOTE_CHARACTERS_MAX else ():
        for index in indexes:
            quote = find(proposal.quote, turns[index].user_text)
            if quote is not None and len(quote) <= QUOTE_CHARACTERS_MAX:
                return index, quote
    return None
