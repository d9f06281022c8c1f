"""Interface of the ledger's rules for a kind of event. The rules are in the module of the thing that the event is about."""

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
    """What must be known of one session to fold a batch."""

    __slots__ = ("all_keys", "deleted_ids", "key_ids", "message_ids", "summarized_ids", "things", "user_hashes")

    def __init__(self) -> None:
        self.message_ids: set[str] = set()
        self.deleted_ids: set[str] | None = None
        self.summarized_ids: set[str] | None = None
        """These and `deleted_ids` are also in `message_ids`; the summaries that cover them are needed, too."""
        self.things: dict[tuple[ItemKind[Any], str], set[str]] = {}
        """By kind and field: the values that the needed things have in that field."""
        self.user_hashes: set[int] = set()
        """Hashes of users all of whose sessions are needed."""
        self.key_ids: set[str] = set()
        """Keys that the entries were written with, or are about."""
        self.all_keys = False
        """Whether all keys of the tenant are needed, because it or a user is deleted."""

    def find(self, kind: ItemKind[Any], field: str, value: str) -> None:
        """Ask for the things of a kind that have `value` in a field."""
        self.things.setdefault((kind, field), set()).add(value)


class EntrySoFar:
    """The effects of the earlier events of an entry, for checking the later ones."""

    def __init__(self, life: SessionState | None) -> None:
        self.life = life
        self.created: SessionCreated | None = None
        """The session as an event of the entry creates it; None: none does."""
        self.things: dict[str, Any] = {}
        """What the entry adds so far, by subject; None: it deletes the subject."""

    def begin(self, event: Event, made: SessionCreated | None = None) -> None:
        """Note that an event creates the session, if it does not exist."""
        if self.life is None and self.created is None:
            self.created = made or SessionCreated(session_id=event.session_id, at_ms=event.at_ms)


class Rules(Generic[Kind]):
    """The rules of one kind of event, with defaults."""

    keeps_refused: ClassVar[bool] = True
    """Whether a refused entry stays in the log as long as the thing that it is about."""

    has_tokens: ClassVar[bool] = False
    """Whether the event has a `text` with its `tokens`, which an import counts again."""

    called: ClassVar[str] = ""
    """What clients call the thing that the event makes, in the error for one that is there with other content; empty: none is."""

    def id_of(self, event: Kind) -> str:  # noqa: ARG002
        """Return the id that clients know the message or thing by that the event is about; empty: it is about none."""
        return ""

    def check_limits(self, event: Kind) -> None:
        """Raise a RequestError if a value of its own is outside the limits of the commands: for what another engram recorded."""

    def need(self, event: Kind, needs: Needs) -> None:
        """Name what must be known to fold it."""

    def check_first(self, event: Kind) -> Verdict:  # noqa: ARG002
        """Do the same as `check` where the session does not exist."""
        return UNTOUCHED

    def check(self, life: SessionState, event: Kind) -> Verdict:  # noqa: ARG002
        """Return the verdict on it alone; CONFLICT or DELETED refuse its whole entry."""
        return UNTOUCHED

    def check_next(self, staged: EntrySoFar, event: Kind) -> Verdict:  # noqa: ARG002
        """Do the same after other events of the entry, and note in `staged` what this one changes."""
        return UNTOUCHED

    def fold(self, view: BatchState, event: Kind) -> Verdict:
        """Apply its effect to `view`; return the verdict on it."""
        raise NotImplementedError

    def counts(self, life: SessionState, event: Kind, log_index: int) -> bool | None:  # noqa: ARG002
        """Return whether it had an effect, in an entry that had some.

        None: unknown, because what it is about was deleted.
        """
        return True

    def makes(self, event: Kind) -> str:  # noqa: ARG002
        """Return the subject that it makes, which a second event of its entry cannot make again; empty: none."""
        return ""

    def ends(self, event: Kind) -> str:  # noqa: ARG002
        """Return the subject that it deletes; empty: none."""
        return ""

    def grave(self, event: Kind) -> str:  # noqa: ARG002
        """Return the thing, as in its grave, whose last deletion an import must know; empty: only that of the session."""
        return ""

    def carries(self, event: Kind, erasure: Erasure) -> bool:  # noqa: ARG002
        """Return whether it contains data that `erasure` must remove."""
        return False

    def arrives(self, life: SessionState | None, event: Kind, buried_ms: int) -> Outcome:  # noqa: ARG002
        """Return how an import treats it: ACCEPTED as new, DUPLICATE, DELETED since, or UNKNOWN if it is of no use here.

        `life` is its session, and `buried_ms` when the thing that it names was deleted here last.
        """
        outcome = Outcome.ACCEPTED if life is None else self.check(life, event).outcome
        return outcome if outcome in {Outcome.DUPLICATE, Outcome.DELETED} else Outcome.ACCEPTED

    def subjects(self, life: SessionState, event: Kind) -> Iterable[str]:  # noqa: ARG002
        """Return the subjects under which the eraser must find an entry with this event."""
        return ()

    def is_about(self, life: SessionState, event: Kind) -> bool:  # noqa: ARG002
        """Return whether it is about something that exists, and may be deleted later."""
        return False


class Deletes(Rules[Kind]):
    """The rules of an event that forgets one thing."""

    forgets: ErasureKind
    comes_again = False
    """Whether the same id can be used again after the deletion."""

    def stub(self, event: Event, subject: str) -> Kind:
        """Return a deletion of `subject`, to replace an event that contained data of it."""
        raise NotImplementedError
