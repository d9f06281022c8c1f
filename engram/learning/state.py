"""The records of learning besides notes: which messages were read, a tenant's settings and spending, and the cluster's model. Pure."""

from collections import Counter
from collections.abc import Iterable
from hashlib import blake2b
from typing import Annotated, ClassVar, Final, Literal, NamedTuple

import msgspec

from engram.commands import RecordDraft
from engram.events import LEARNED_COLLECTION, SessionRestriction
from engram.learning.notes import NoteKind
from engram.projections.primary.rows import MessageRow, RecordRow, SessionRow
from engram.util.clock import DAY_MS

STATE_COLLECTION: Final = "learning"
"""The collection of a tenant's state, in the session LEARNING_SESSION_ID."""

INSTRUCTIONS_CHARACTERS_MAX: Final = 2000

OPT_OUT_KEY: Final = "learn"
"""A session with `false` under this key of its metadata is never read."""

SHARES_MAX: Final = 16
"""Restricted keys whose spending is kept apart."""

SkipReason = Literal["refused", "timeout", "too_long", "unusable", "failed", "unknown"]


class ReadMarker(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Says that a message was read. It is written in one entry with the message's notes, and erased with the message."""

    version: str = ""
    """Of the model, the prompt and the tenant's settings; empty: the model failed on this message."""
    edited: bool = False
    """A client has corrected or deleted a note of the message, which is therefore never read again."""
    skipped: str = ""
    """The SkipReason, if the model failed on this message."""
    dropped: dict[str, Annotated[int, msgspec.Meta(ge=0)]] = {}
    """On the first message of a batch: how many of the batch's notes the checks dropped, by reason."""


class Losses(NamedTuple):
    """What did not become a note, by reason."""

    skipped_messages: Counter[str]
    dropped_notes: Counter[str]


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
    events: bool = True
    """Whether events and plans get notes."""


class DailyUsage(StateRecord, frozen=True, kw_only=True):
    """The tokens that a tenant has used on one day, in UTC."""

    KEY = "usage"

    day: int = 0
    tokens: int = 0
    shares: dict[str, int] = {}
    """The part of `tokens` of the restricted keys that have used most, by `compute_share_id`."""

    def tokens_at(self, now_ms: int) -> int:
        """Return the tokens used on the day of `now_ms`."""
        return self.tokens if self.day == now_ms // DAY_MS else 0

    def share_at(self, now_ms: int, share_id: str) -> int:
        """Return at least the tokens that a restricted key has used on the day of `now_ms`.

        A key that is not listed may have been displaced, so it counts like the one that has used least (the Space-Saving algorithm).
        """
        shares = self._shares_at(now_ms)
        return shares.get(share_id, min(shares.values()) if len(shares) >= SHARES_MAX else 0)

    def add(self, tokens: int, now_ms: int, share_id: str | None = None) -> DailyUsage:
        """Return the usage after a call."""
        shares = Counter(self._shares_at(now_ms))
        if share_id is not None:
            shares[share_id] = self.share_at(now_ms, share_id) + tokens
        return DailyUsage(
            day=now_ms // DAY_MS, tokens=self.tokens_at(now_ms) + tokens, shares=dict(shares.most_common(SHARES_MAX))
        )

    def _shares_at(self, now_ms: int) -> dict[str, int]:
        return self.shares if self.day == now_ms // DAY_MS else {}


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


def decode_state[StateT: StateRecord](kind: type[StateT], row: RecordRow | None) -> StateT:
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
        message_id=message.message_id, source_index=message.version, expected_index=expected_index,
    )  # fmt: skip


def decode_marker(value: str) -> ReadMarker | None:
    """Return the marker in a record; None if an import brought something else."""
    try:
        return msgspec.json.decode(value, type=ReadMarker)
    except msgspec.MsgspecError:
        return None


def sum_losses(marker_counts: Iterable[tuple[str, int]]) -> Losses:
    """Return the totals of markers, given as each value and how many have it."""
    losses = Losses(Counter(), Counter())
    for value, count in marker_counts:
        marker = decode_marker(value)
        if marker is None:
            continue
        if marker.skipped or marker == ReadMarker():  # release 0660b8c7 recorded no reason
            losses.skipped_messages[marker.skipped or "unknown"] += count
        losses.dropped_notes.update({reason: count * notes for reason, notes in marker.dropped.items()})
    return losses


def compute_share_id(reach: SessionRestriction) -> str | None:
    """Return a short digest under which keys with this restriction spend tokens; None if it restricts nothing."""
    return blake2b(msgspec.json.encode(reach), digest_size=6).hexdigest() if reach.is_limited else None


def compute_version(model: str, prompt_version: str, settings: TenantSettings, *, is_trusted: bool) -> str:
    """Return a short digest of all that decides which notes a message gets."""
    parts = (model, prompt_version, is_trusted, settings.instructions, sorted(settings.excluded_kinds), settings.events)
    return blake2b(msgspec.json.encode(parts), digest_size=4).hexdigest()


def has_opted_out(session: SessionRow) -> bool:
    """Return whether a session's metadata turns learning off."""
    return session.metadata.get(OPT_OUT_KEY) in (False, "false")
