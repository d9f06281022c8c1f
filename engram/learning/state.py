"""The records of learning besides notes: which messages were read, a tenant's settings and spending, and the cluster's model. Pure."""

from hashlib import blake2b
from typing import ClassVar, Final, TypeVar

import msgspec

from engram.commands import RecordDraft
from engram.events import LEARNED_COLLECTION
from engram.learning.notes import NoteKind
from engram.projections.primary.rows import MessageRow, RecordRow, SessionRow

STATE_COLLECTION: Final = "learning"
"""The collection of a tenant's state, in the session LEARNING_SESSION_ID."""

INSTRUCTIONS_CHARACTERS_MAX: Final = 2000

OPT_OUT_KEY: Final = "learn"
"""A session with `false` under this key of its metadata is never read."""

DAY_MS: Final = 24 * 60 * 60 * 1000


class ReadMarker(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Says that a message was read. It is written in one entry with the message's notes, and erased with the message."""

    version: str = ""
    """Of the model, the prompt and the tenant's settings; empty: the model failed on this message."""
    edited: bool = False
    """A client has corrected or deleted a note of the message, which is therefore never read again."""


class StateRecord(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A value of which a tenant has one. All fields have defaults."""

    KEY: ClassVar[str]


class TenantSettings(StateRecord, frozen=True, kw_only=True):
    """What a tenant wants learned."""

    KEY = "settings"

    enabled: bool = True
    enabled_at_ms: int = 0
    """When it was last turned on again: earlier messages are read only on request."""
    instructions: str = ""
    excluded_kinds: tuple[NoteKind, ...] = ()


class DailyUsage(StateRecord, frozen=True, kw_only=True):
    """The tokens that a tenant has used on one day, in UTC."""

    KEY = "usage"

    day: int = 0
    tokens: int = 0

    def tokens_at(self, now_ms: int) -> int:
        """Return the tokens used on the day of `now_ms`."""
        return self.tokens if self.day == now_ms // DAY_MS else 0

    def add(self, tokens: int, now_ms: int) -> "DailyUsage":
        """Return the usage after a call."""
        return DailyUsage(day=now_ms // DAY_MS, tokens=self.tokens_at(now_ms) + tokens)


class LearningStart(StateRecord, frozen=True, kw_only=True):
    """When learning was turned on: earlier messages are read only on request. The default tenant keeps it for all."""

    KEY = "start"

    at_ms: int = 0
    """0: it is off."""
    log_index: int = 0


class CheckResult(StateRecord, frozen=True, kw_only=True):
    """The result of the last check of a model. The default tenant keeps it for all."""

    KEY = "check"

    model: str = ""
    prompt_version: str = ""
    points: int = 0


StateT = TypeVar("StateT", bound=StateRecord)


def decode_state(kind: type[StateT], row: RecordRow | None) -> StateT:
    """Return the value of a record; the defaults if there is none, or if an import brought something else."""
    try:
        return kind() if row is None else msgspec.json.decode(row.value, type=kind)
    except msgspec.MsgspecError:
        return kind()


def build_state_draft(state: StateRecord) -> RecordDraft:
    """Return the record of a tenant's state."""
    return RecordDraft(state.KEY, msgspec.json.encode(state).decode(), STATE_COLLECTION, paths=())


def build_marker_draft(message: MessageRow, marker: ReadMarker, expected_index: int | None) -> RecordDraft:
    """Return the record that marks a message as read. With `expected_index` two leaders cannot both record its notes."""
    return RecordDraft(
        message.message_id, msgspec.json.encode(marker).decode(), LEARNED_COLLECTION, paths=(),
        message_id=message.message_id, source_index=message.log_index, expected_index=expected_index,
    )  # fmt: skip


def compute_version(model: str, prompt_version: str, settings: TenantSettings, *, is_trusted: bool) -> str:
    """Return a short digest of all that decides which notes a message gets."""
    parts = (model, prompt_version, is_trusted, settings.instructions, sorted(settings.excluded_kinds))
    return blake2b(msgspec.json.encode(parts), digest_size=4).hexdigest()


def has_opted_out(session: SessionRow) -> bool:
    """Return whether a session's metadata turns learning off."""
    return session.metadata.get(OPT_OUT_KEY) in (False, "false")
