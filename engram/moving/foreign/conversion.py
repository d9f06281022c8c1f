"""Conversations of other programs, written as an export of engram."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from engram import __version__
from engram.errors import RequestError
from engram.events import Event, FactPinned, Items, Label, MessageAppended, Scalar, SessionCreated
from engram.moving.export_format import FOREIGN, ExportHead, ExportWriter
from engram.moving.foreign.conversation import Fact, ForeignConversation, ForeignMessage, named
from engram.moving.foreign.formats import FORMATS
from engram.moving.foreign.json_text import Record
from engram.moving.foreign.times import UNREADABLE
from engram.moving.import_sorting import check_event

TITLE_CHARACTERS_MAX: Final = 500

_NEXT: Final = ("next", "next_cursor", "next_page", "next_page_token", "has_more")
"""Fields beside the records of a page that tell whether there is a next page."""

_PAGING: Final = frozenset(
    {*_NEXT, "previous", "count", "total", "total_size", "total_count", "row_count", "page", "page_size", "object"}
)

_UNDATED: Final = (
    "times that are not certain (01/02 is a day in January, or in February): those of what was said before are taken"
)


class ConversionOptions(NamedTuple):
    """Parameters of a conversion."""

    now_ms: int
    user_id: str | None
    """Whose conversations they are; None: as the source says, if it does."""
    count_tokens: Callable[[str], int]
    may_be_there: bool = False
    """Whether some of it may have been imported before, by any version."""


class _Session(NamedTuple):
    """What the conversations of one session have in common."""

    created: SessionCreated
    formerly: str
    """Its id in earlier versions; empty if that was the same, or if nothing was imported before."""


class Conversion:
    """Makes the lines of one export, of records from any number of files."""

    def __init__(self, made: ConversionOptions) -> None:
        self.conversations: set[str] = set()
        self.messages = 0
        self.facts = 0
        self.left_out: Counter[str] = Counter()
        self.hints: dict[str, None] = {}
        """What the user should know, in order."""
        self._made = made
        self._writer = ExportWriter()
        self._line = 0
        self._latest: dict[str, tuple[str, ForeignConversation, int]] = {}
        """By session of which only the latest conversation counts: its kind, the conversation, and the default time."""

    def begin(self) -> bytes:
        """Return the first line."""
        head = ExportHead(
            engram=__version__,
            created_at_ms=self._made.now_ms,
            store_id=FOREIGN,
            cluster_id="",
            after=0,
            session_id=None,
        )
        return self._writer.begin(head)

    def add(self, kind: str, found: Iterable[Record], at_ms: int, file: str) -> Iterator[bytes]:
        """Yield the lines of the records in a file, those of one conversation at a time; `at_ms` is the default time."""
        for conversation in FORMATS[kind].read(self._known(kind, found, file), file):
            self.left_out.update(conversation.left_out)
            if conversation.hint:
                self.hints[f"{file}: {conversation.hint}"] = None
            if conversation.is_latest:
                self._keep_latest(kind, conversation, at_ms)
            else:
                yield b"".join(self._lines(kind, conversation, at_ms))

    def end(self) -> bytes:
        """Return the last lines."""
        latest = [line for each in self._latest.values() for line in self._lines(*each)]
        return b"".join(latest) + self._writer.end(self._line)

    def _known(self, kind: str, found: Iterable[Record], file: str) -> Iterator[Record]:
        for record in found:
            if FORMATS[kind].knows(record):
                yield record
            elif record.keys().isdisjoint(_NEXT):
                self.left_out[f"records that are none of {kind}"] += not record.keys() <= _PAGING
            elif further := next((key for key in _NEXT if record.get(key)), None):
                self.hints[
                    f"{file} is one page of several: {further!r} in it leads to the next, which is to be saved, too"
                ] = None

    def _keep_latest(self, kind: str, conversation: ForeignConversation, at_ms: int) -> None:
        known = self._latest.get(conversation.session_id)
        if known is None or (known[1].at_ms or 0) <= (conversation.at_ms or 0):
            self._latest[conversation.session_id] = (kind, conversation, at_ms)

    def _lines(self, kind: str, conversation: ForeignConversation, at_ms: int) -> Iterator[bytes]:
        sayings: list[ForeignMessage | Fact] = [*conversation.messages, *conversation.facts]
        if not sayings:
            self.left_out["conversations without messages"] += not (conversation.left_out or conversation.hint)
            return
        times = [self._time(each.at_ms) for each in sayings]
        first_ms = next((each for each in times if each is not None), at_ms)
        begun_ms = self._time(conversation.at_ms)
        last_ms = min(first_ms if begun_ms is None else begun_ms, self._made.now_ms)
        session = self._session(kind, conversation, last_ms)
        session_id = session.created.session_id
        if session_id not in self.conversations:
            self.conversations.add(session_id)
            if not session.formerly:
                yield self._write([session.created])
        metadata = {"title": conversation.title[:TITLE_CHARACTERS_MAX]} if conversation.title else {}
        for each, said_ms in zip(sayings, times, strict=True):
            last_ms = min(last_ms if said_ms is None else said_ms, self._made.now_ms)
            yield self._said(session, each, last_ms, metadata)

    def _time(self, at_ms: int | None) -> int | None:
        if at_ms != UNREADABLE:
            return at_ms
        self.left_out[_UNDATED] += 1
        return None

    def _session(self, kind: str, conversation: ForeignConversation, at_ms: int) -> _Session:
        known_user = self._made.user_id or conversation.user_id
        user_id = known_user or conversation.user_uuid
        created = SessionCreated(
            session_id=name_of(conversation, user_id), at_ms=at_ms, user_id=user_id, metadata={"source": kind}
        )
        earlier = _earlier_name(conversation, known_user) if self._made.may_be_there else ""
        return _Session(created, "" if earlier == created.session_id else earlier)

    def _said(self, session: _Session, each: ForeignMessage | Fact, at_ms: int, metadata: Mapping[str, Label]) -> bytes:
        tokens = self._made.count_tokens(each.text)
        session_id = session.created.session_id
        event: MessageAppended | FactPinned
        if isinstance(each, Fact):
            event = FactPinned(session_id=session_id, at_ms=at_ms, fact_id=each.fact_id, text=each.text, tokens=tokens)
        else:
            scalars, lists = _parted({**metadata, **each.metadata})
            event = MessageAppended(
                session_id=session_id,
                at_ms=at_ms,
                message_id=each.message_id,
                role=each.role,
                text=each.text,
                name=each.name,
                tokens=tokens,
                metadata=scalars,
                lists=lists,
                original=each.original,
            )
        try:
            check_event(event, now_ms=self._made.now_ms)
        except RequestError as error:
            self.left_out[f"refused, as {error}"] += 1
            return b""
        self.messages += isinstance(each, ForeignMessage)
        self.facts += isinstance(each, Fact)
        if not session.formerly:
            return self._write([event])
        # If everything exists under the earlier id, no session may be made: so each line makes the session if it is needed.
        created = SessionCreated(
            session_id=session_id, at_ms=at_ms, user_id=session.created.user_id, metadata=session.created.metadata
        )
        return self._write([created, event], session.formerly)

    def _write(self, events: Sequence[Event], formerly: str = "") -> bytes:
        self._line += 1
        return self._writer.add(self._line, events, formerly)


def name_of(conversation: ForeignConversation, user_id: str | None) -> str:
    """Return the id of the session. Ids are never erased, so it contains only a hash of its owners."""
    whose = [conversation.owner, user_id]
    if not conversation.is_of_user or not any(whose):
        return conversation.session_id
    return named(f"{conversation.session_id}-{named('', conversation.session_id, *whose)}")


def _earlier_name(conversation: ForeignConversation, user_id: str | None) -> str:
    """Return the session id in versions in which it contained the user's id."""
    if conversation.formerly:
        return named(f"{conversation.formerly}-{user_id}") if user_id else conversation.formerly
    if not conversation.is_of_user:
        return conversation.session_id
    name = named(f"{conversation.session_id}-{conversation.owner}") if conversation.owner else conversation.session_id
    return named(f"{name}-{user_id}") if user_id else name


def _parted(metadata: Mapping[str, Label]) -> tuple[Mapping[str, Scalar], Mapping[str, Items]]:
    """Return metadata as events store it: single values, and lists."""
    lists = {key: value for key, value in metadata.items() if isinstance(value, tuple)}
    return {key: value for key, value in metadata.items() if not isinstance(value, tuple)}, lists
