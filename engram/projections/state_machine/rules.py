"""The interface that the rules of each event type implement. The implementations are in the modules `messages`, `facts`, and so on."""

from collections.abc import Iterable
from typing import Any, ClassVar, Final, Generic, TypeVar

from engram.events import Event, SessionCreated
from engram.projections.state_machine.erasures import Erasure, ErasureKind
from engram.projections.state_machine.named_items import ItemKind
from engram.projections.state_machine.state import BatchState, Outcome, SessionState, Verdict

Kind = TypeVar("Kind", bound=Event)

CONFLICT: Final = Verdict(Outcome.CONFLICT, 0)
DELETED: Final = Verdict(Outcome.DELETED, 0)
UNTOUCHED: Final = Verdict(Outcome.ACCEPTED, 0)
"""No objection: in an entry of its own, the event would be accepted."""


def in_place_of(event: Event) -> dict[str, Any]:
    """Return the common fields for an event that replaces `event`: the same session and time."""
    return {name: getattr(event, name) for name in ("session_id", "at_ms", "tenant", "clock_back")}


class Needs:
    """What must be loaded of one session to fold a batch."""

    __slots__ = ("all_keys", "deleted_ids", "key_ids", "message_ids", "summarized_ids", "things", "user_hashes")

    def __init__(self) -> None:
        self.message_ids: set[str] = set()
        self.deleted_ids: set[str] | None = None
        self.summarized_ids: set[str] | None = None
        """These and `deleted_ids` are also in `message_ids`; the summaries that cover them are needed, too."""
        self.things: dict[tuple[ItemKind[Any], str], set[str]] = {}
        """(kind, field) -> the values of that field by which items must be loaded."""
        self.user_hashes: set[int] = set()
        """Hashes of users all of whose sessions are needed."""
        self.key_ids: set[str] = set()
        """Keys that the entries were written with, or are about."""
        self.all_keys = False
        """Whether all keys of the tenant are needed, because it or a user is deleted."""

    def find(self, kind: ItemKind[Any], field: str, value: str) -> None:
        """Require the items of a kind that have `value` in a field."""
        self.things.setdefault((kind, field), set()).add(value)


class EntrySoFar:
    """The effects of the earlier events of an entry, for checking the later ones."""

    def __init__(self, life: SessionState | None) -> None:
        self.life = life
        self.created: SessionCreated | None = None
        """The event of this entry that creates the session; None if there is none."""
        self.things: dict[str, Any] = {}
        """What the entry adds so far, by subject; None: it deletes the subject."""

    def begin(self, event: Event, made: SessionCreated | None = None) -> None:
        """Record that an event creates the session, unless it exists."""
        if self.life is None and self.created is None:
            self.created = made or SessionCreated(session_id=event.session_id, at_ms=event.at_ms)


class Rules(Generic[Kind]):
    """The rules of one event type, with defaults."""

    keeps_refused: ClassVar[bool] = True
    """Whether a refused entry stays in the log until the data that it refers to is deleted."""

    has_tokens: ClassVar[bool] = False
    """Whether the event has a `text` with its `tokens`, which an import counts again."""

    called: ClassVar[str] = ""
    """What clients call the object that the event creates, for use in conflict errors; empty if there is no such error."""

    def id_of(self, event: Kind) -> str:  # noqa: ARG002
        """Return the id by which clients know the message or item of the event; empty if it has none."""
        return ""

    def check_limits(self, event: Kind) -> None:
        """Raise a RequestError if a field exceeds the limits that commands enforce. Used for events from another installation."""

    def need(self, event: Kind, needs: Needs) -> None:
        """Add to `needs` what must be loaded to fold the event."""

    def check_first(self, event: Kind) -> Verdict:  # noqa: ARG002
        """Return the verdict of `check` for a session that does not exist."""
        return UNTOUCHED

    def check(self, life: SessionState, event: Kind) -> Verdict:  # noqa: ARG002
        """Return the verdict on the event alone. CONFLICT or DELETED refuses its whole entry."""
        return UNTOUCHED

    def check_next(self, staged: EntrySoFar, event: Kind) -> Verdict:  # noqa: ARG002
        """Like `check`, but after the earlier events of the entry. Record in `staged` what this event changes."""
        return UNTOUCHED

    def fold(self, view: BatchState, event: Kind) -> Verdict:
        """Apply the event to `batch`, and return its verdict."""
        raise NotImplementedError

    def counts(self, life: SessionState, event: Kind, log_index: int) -> bool | None:  # noqa: ARG002
        """Return whether the event had an effect, given that its entry had one.

        None means unknown, because the data that it refers to was deleted.
        """
        return True

    def makes(self, event: Kind) -> str:  # noqa: ARG002
        """Return the trace subject that the event creates, which its entry cannot create twice; empty if none."""
        return ""

    def ends(self, event: Kind) -> str:  # noqa: ARG002
        """Return the trace subject that the event deletes; empty if none."""
        return ""

    def grave(self, event: Kind) -> str:  # noqa: ARG002
        """Return the item name of the tombstone that an import must check; empty if only that of the session matters."""
        return ""

    def carries(self, event: Kind, erasure: Erasure) -> bool:  # noqa: ARG002
        """Return whether the event contains data that `erasure` must remove."""
        return False

    def arrives(self, life: SessionState | None, event: Kind, buried_ms: int) -> Outcome:  # noqa: ARG002
        """Return how an import treats the event: ACCEPTED as new, DUPLICATE, DELETED since, or UNKNOWN if it does not apply here.

        `session` is its session, and `deleted_at_ms` the time at which its item was last deleted here.
        """
        outcome = Outcome.ACCEPTED if life is None else self.check(life, event).outcome
        return outcome if outcome in {Outcome.DUPLICATE, Outcome.DELETED} else Outcome.ACCEPTED

    def subjects(self, life: SessionState, event: Kind) -> Iterable[str]:  # noqa: ARG002
        """Return the subjects under which the eraser must find an entry with this event."""
        return ()

    def is_about(self, life: SessionState, event: Kind) -> bool:  # noqa: ARG002
        """Return whether the event refers to something that exists, and may be deleted later."""
        return False


class Deletes(Rules[Kind]):
    """The rules of an event that deletes one message or item."""

    forgets: ErasureKind
    comes_again = False
    """Whether the same id can be used again after the deletion."""

    def stub(self, event: Event, subject: str) -> Kind:
        """Return a deletion of `subject`, to replace an event that contained data of it."""
        raise NotImplementedError
