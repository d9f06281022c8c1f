"""Conversations of other programs, written as an export of engram."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

import msgspec

from engram import __version__
from engram.errors import RequestError
from engram.events import Event, FactPinned, Items, Label, MessageAppended, Scalar, SessionCreated
from engram.import_export.export_format import FOREIGN, ExportHead, ExportWriter
from engram.import_export.import_plan import check_event
from engram.import_export.importers.conversation import Fact, ForeignConversation, ForeignMessage, named
from engram.import_export.importers.formats import FORMATS
from engram.import_export.importers.json_stream import Record, Remainder
from engram.import_export.importers.owners import snake_case
from engram.import_export.importers.sessions import SessionResolver, TargetNode, TargetSession
from engram.import_export.importers.times import UNREADABLE

TITLE_CHARACTERS_MAX: Final = 500

_NEXT: Final = ("next", "next_cursor", "next_page", "next_page_token", "has_more")
"""Fields beside the records of a page that tell whether there is a next page."""

_PAGING: Final = frozenset(
    {*_NEXT, "previous", "count", "total", "total_size", "total_count", "row_count", "page", "page_size", "object"}
)

_UNDATED: Final = (
    "times that are not certain (01/02 is a day in January, or in February): those of what was said before are taken"
)

_IMPORTED: Final = "messages that an earlier version imported"
_MISFILED: Final = "messages that an earlier version imported with other owners"
_OTHER_USERS: Final = "--user is only for records that name no user; the others stay with theirs. --rename-user OLD NEW changes a user's id"

_IDS_REMEMBERED: Final = 100_000
"""Messages among which a reused id is noticed; about 10 MB."""


class ConversionOptions(NamedTuple):
    """Parameters of a conversion."""

    now_ms: int
    user_id: str | None
    """The user of the conversations that name none."""
    count_tokens: Callable[[str], int]
    node: TargetNode | None = None
    """The running node that gets it, and may have some of it already; None: a new one."""
    may_skip_lines: bool = False
    """Whether the import goes on after a conflict."""
    renamed_users: Mapping[str, str] = {}
    """Ids of users here, by their ids in the source."""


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
        self._sessions = SessionResolver(made.user_id, made.renamed_users, made.node)
        self._created: set[str] = set()
        self._texts: dict[int, int] = {}
        """Hashes of the recent messages, by hashes of their sessions and ids."""
        self._versions: set[tuple[str, str]] = set()
        """Sessions and ids of the facts of which only the latest count."""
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
        current = sum(len(conversation.facts) for _, conversation, _ in self._latest.values())
        self.left_out["instructions that the user has changed since"] += len(self._versions) - current
        latest = [line for each in self._latest.values() for line in self._lines(*each)]
        return b"".join(latest) + self._writer.end(self._line)

    def _known(self, kind: str, found: Iterable[Record], file: str) -> Iterator[Record]:
        for record in found:
            if further := next((key for key in _NEXT if snake_case(record).get(key)), None):
                self.hints[
                    f"{file} is one page of several: {further!r} in it leads to the next, which is to be saved, too"
                ] = None
            is_known = FORMATS[kind].knows(record)
            if is_known or (FORMATS[kind].sees_skipped and not isinstance(record, Remainder)):
                yield record
            if not is_known:
                self.left_out[f"records that are none of {kind}"] += _record_count(record)

    def _keep_latest(self, kind: str, conversation: ForeignConversation, at_ms: int) -> None:
        key = self._sessions.resolve(conversation).session_id
        existing = self._latest.get(key)
        if existing is None or (existing[1].at_ms or 0) <= (conversation.at_ms or 0):
            self._latest[key] = (kind, conversation, at_ms)
        self._versions.update((key, fact.fact_id) for fact in conversation.facts)

    def _lines(self, kind: str, conversation: ForeignConversation, at_ms: int) -> Iterator[bytes]:
        sayings: list[ForeignMessage | Fact] = [*conversation.messages, *conversation.facts]
        if not sayings:
            self.left_out["conversations without messages"] += not (conversation.left_out or conversation.hint)
            return
        times = [self._time(each.at_ms) for each in sayings]
        first_ms = next((each for each in times if each is not None), at_ms)
        begun_ms = self._time(conversation.at_ms)
        last_ms = min(first_ms if begun_ms is None else begun_ms, self._made.now_ms)
        session = self._sessions.resolve(conversation)
        if self._made.user_id not in {None, session.owners.user_id}:
            self.hints[_OTHER_USERS] = None
        created = SessionCreated(
            session_id=session.session_id, at_ms=last_ms, metadata={"source": kind}, **session.owners._asdict()
        )
        metadata = {"title": conversation.title[:TITLE_CHARACTERS_MAX]} if conversation.title else {}
        for each, said_ms in zip(sayings, times, strict=True):
            last_ms = min(last_ms if said_ms is None else said_ms, self._made.now_ms)
            if isinstance(each, ForeignMessage) and (earlier := self._sessions.earlier_copy(session, each)):
                self.left_out[_MISFILED if session.misfiled_in else _IMPORTED] += 1
                if session.misfiled_in:
                    self.hints[
                        f"to give the messages in session {earlier!r} their owners, delete it and import again"
                    ] = None
            elif (event := self._event(session.session_id, each, last_ms, metadata)) is not None:
                yield from self._entries(created, event, session)

    def _entries(self, created: SessionCreated, event: Event, session: TargetSession) -> Iterator[bytes]:
        formerly = session.formerly or (session.misfiled_in if isinstance(event, FactPinned) else "")
        self.conversations.add(session.session_id)
        if formerly or self._made.may_skip_lines:
            # Each line makes the session if it is needed: none is made if everything exists under the earlier id,
            # and a line that is skipped for a conflict of owners takes its message with it.
            yield self._write([msgspec.structs.replace(created, at_ms=event.at_ms), event], formerly)
            return
        if session.session_id not in self._created:
            self._created.add(session.session_id)
            yield self._write([created])
        yield self._write([event])

    def _time(self, at_ms: int | None) -> int | None:
        if at_ms != UNREADABLE:
            return at_ms
        self.left_out[_UNDATED] += 1
        return None

    def _event(
        self, session_id: str, each: ForeignMessage | Fact, at_ms: int, metadata: Mapping[str, Label]
    ) -> Event | None:
        tokens = self._made.count_tokens(each.text)
        event: MessageAppended | FactPinned
        if isinstance(each, Fact):
            event = FactPinned(session_id=session_id, at_ms=at_ms, fact_id=each.fact_id, text=each.text, tokens=tokens)
        else:
            scalars, lists = _parted({**metadata, **each.metadata})
            event = MessageAppended(
                session_id=session_id,
                at_ms=at_ms,
                message_id=self._distinct_id(session_id, each),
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
            return None
        self.messages += isinstance(each, ForeignMessage)
        self.facts += isinstance(each, Fact)
        return event

    def _distinct_id(self, session_id: str, message: ForeignMessage) -> str:
        """Return the id of a message, or another if the session has that for a different text: the node would drop it."""
        if len(self._texts) >= _IDS_REMEMBERED:
            self._texts.clear()
        text = hash((message.role, message.text))
        is_free = self._texts.setdefault(hash((session_id, message.message_id)), text) == text
        return message.message_id if is_free else named("", message.message_id, message.role, message.text)

    def _write(self, events: Sequence[Event], formerly: str = "") -> bytes:
        self._line += 1
        return self._writer.add(self._line, events, formerly)


def _record_count(record: Record) -> int:
    """Return how many records an unknown object stands for: none if it only describes a page, or the list in it."""
    if record and not isinstance(record, Remainder):
        return int(not snake_case(record).keys() <= _PAGING)
    lists = (value for value in record.values() if isinstance(value, list))
    return sum(isinstance(each, dict) for value in lists for each in value) if record else 1


def _parted(metadata: Mapping[str, Label]) -> tuple[Mapping[str, Scalar], Mapping[str, Items]]:
    """Return metadata as events store it: single values, and lists."""
    lists = {key: value for key, value in metadata.items() if isinstance(value, tuple)}
    return {key: value for key, value in metadata.items() if not isinstance(value, tuple)}, lists
