"""Turns a model's answer into notes. The answer is untrusted: a note is kept only as far as its message supports it. Pure."""

import re
from collections.abc import Collection, Iterable, Sequence
from typing import Final, Literal, NamedTuple

import msgspec

from engram.inference.chat import decode_json_answer
from engram.learning.notes import TEXT_CHARACTERS_MAX, Note, NoteKind
from engram.learning.prompt import NOTES_MAX, RELATIONS, Batch, Turn
from engram.learning.quotes import find_quote, normalize

DropReason = Literal["form", "quote", "secret", "duplicate", "kind"]

QUOTE_CHARACTERS_MAX: Final = 1000

NAME_PREFIX_CHARACTERS: Final = 5
"""So much of a name must be in the message: names are inflected."""

GERMAN_SUBJECTS: Final = ("nutzer", "benutzer", "user")
"""German capitalizes nouns, so "the user" would look like a name."""

KEY_CHARACTERS_MIN: Final = 20

_word: Final = re.compile(r"\w+")
_number: Final = re.compile(r"\d+")
_address_mark: Final = re.compile(r"@|://|[a-z0-9]\.[a-z]{2}", re.IGNORECASE)
_secret_word: Final = re.compile(r"passw|contraseña|api.?key|\d(?:[ -]?\d){14}", re.IGNORECASE)
"""The digits are those of a payment card."""
_ascii_token: Final = re.compile(r"[\w-]+", re.ASCII)


class _Proposal(msgspec.Struct):
    quote: str
    text: str
    kind: NoteKind
    message: int = 0
    replaces: int | None = None
    relation: str | None = None
    object: str | None = None


class _Answer(msgspec.Struct):
    notes: list[msgspec.Raw]


class ValidNote(NamedTuple):
    """A note that passed the checks."""

    note: Note
    turn_index: int
    """The position of its message in the batch."""
    known_index: int | None
    """The position of the known note that it replaces."""


class ValidatedAnswer(NamedTuple):
    """The notes of an answer, and why others were dropped."""

    notes: Sequence[ValidNote]
    dropped: Sequence[DropReason]

    @property
    def is_full(self) -> bool:
        """Whether the answer has as many different notes as it may have, so that some may be missing."""
        return len(self.notes) + sum(reason != "duplicate" for reason in self.dropped) >= NOTES_MAX


def validate_answer(
    answer: str, batch: Batch, *, existing_texts: Iterable[str] = (), excluded_kinds: Collection[NoteKind] = ()
) -> ValidatedAnswer:
    """Return the notes of a model's answer to `batch`. `existing_texts` are those of current notes, also the ones that it was not shown.

    Raises:
        ChatError: The answer is not a JSON object with a list of notes.
    """
    notes: list[ValidNote] = []
    dropped: list[DropReason] = []
    seen = set(map(normalize, (*batch.known_texts, *existing_texts)))
    for raw in decode_json_answer(answer, _Answer).notes[:NOTES_MAX]:
        result = _validate_note(raw, batch)
        if not isinstance(result, ValidNote):
            dropped.append(result)
        elif result.note.kind in excluded_kinds:
            dropped.append("kind")
        elif normalize(result.note.text) in seen:
            dropped.append("duplicate")
        else:
            seen.add(normalize(result.note.text))
            notes.append(result)
    return ValidatedAnswer(notes, dropped)


def _validate_note(raw: msgspec.Raw, batch: Batch) -> ValidNote | DropReason:
    try:
        proposal = msgspec.json.decode(raw, type=_Proposal, strict=False)
    except msgspec.MsgspecError:
        return "form"
    text, replaces = " ".join(proposal.text.split()), proposal.replaces or 0
    if not (0 < len(text) <= TEXT_CHARACTERS_MAX and 0 <= replaces <= len(batch.known_texts)):
        return "form"
    source = _find_source(proposal, batch.turns) if len(proposal.quote) <= QUOTE_CHARACTERS_MAX else None
    if source is None:
        return "quote"
    turn_index, quote = source
    if not _is_supported(text, batch.turns[turn_index]):
        text = quote  # a name from another message would outlive that message
    if len(text) > TEXT_CHARACTERS_MAX or len(quote) > QUOTE_CHARACTERS_MAX:
        return "form"
    if _has_secret(f"{quote} {text}"):
        return "secret"
    relation = proposal.relation if proposal.relation in RELATIONS else None
    related = relation and find_quote((proposal.object or "")[:TEXT_CHARACTERS_MAX], quote)
    note = Note(text=text, kind=proposal.kind, quote=quote, relation=(related and relation) or "", object=related or "")
    return ValidNote(note, turn_index, replaces - 1 if replaces else None)


def _find_source(proposal: _Proposal, turns: Sequence[Turn]) -> tuple[int, str] | None:
    """Return the position of the message that has the quote, the named one if it does, and the quote as the message has it."""
    for index in sorted(range(len(turns)), key=lambda index: index != proposal.message - 1):
        quote = find_quote(proposal.quote, turns[index].user_text)
        if quote is not None:
            return index, quote
    return None


def _is_supported(text: str, turn: Turn) -> bool:
    """Return whether a text's names and numbers are in its message or the assistant's before it, and its addresses in its message."""
    source = f"{turn.assistant_text} {turn.user_text}".casefold()
    names = [word.casefold() for word in _word.findall(text)[1:] if word[0].isupper()]
    addresses = [word for word in text.split() if _address_mark.search(word)]
    return (
        text.isprintable()
        and all(name[:NAME_PREFIX_CHARACTERS] in source or name.startswith(GERMAN_SUBJECTS) for name in names)
        and set(_number.findall(text)) <= set(_number.findall(source))
        and all(find_quote(address, turn.user_text) for address in addresses)
    )


def _has_secret(text: str) -> bool:
    long_tokens = (token for token in _ascii_token.findall(text) if len(token) >= KEY_CHARACTERS_MIN)
    return _secret_word.search(text) is not None or any(
        any(map(str.isdigit, token)) and any(map(str.isalpha, token)) for token in long_tokens
    )
