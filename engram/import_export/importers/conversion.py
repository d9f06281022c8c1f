"""Conversations of other programs, written as an export of engram."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

import msgspec

from engram import __version__
from engram.errors import RequestError
from engram.events import Event, FactPinned, MessageAppended, MetadataList, MetadataValue, Scalar, SessionCreated
from engram.import_export.export_format import FOREIGN_STORE_ID, ExportHeader, ExportWriter
from engram.import_export.import_plan import check_event
from engram.import_export.importers import telegram
from engram.import_export.importers.attribution import NO_OWNER_OPTIONS, OwnerOptions
from engram.import_export.importers.conversation import ForeignConversation, ForeignFact, ForeignMessage
from engram.import_export.importers.formats import FORMATS
from engram.import_export.importers.json_stream import EnvelopeFields, Record
from engram.import_export.importers.message_ids import MessageIdChooser
from engram.import_export.importers.owners import snake_case_keys
from engram.import_export.importers.plain_messages import has_speaker
from engram.import_export.importers.replies import ReplyLinker
from engram.import_export.importers.session_resolver import SessionResolver, TargetNode, TargetSession
from engram.import_export.importers.times import UNREADABLE_TIME

TITLE_CHARACTERS_MAX: Final = 500

_NEXT_PAGE_FIELDS: Final = ("next", "next_cursor", "next_page", "next_page_token", "has_more")
"""Fields beside the records of a page that tell whether there is a next page."""

_PAGING_FIELDS: Final = frozenset(
    {
        *_NEXT_PAGE_FIELDS,
        "previous",
        "count",
        "total",
        "total_size",
        "total_count",
        "row_count",
        "page",
        "page_size",
        "object",
    }
)

_AMBIGUOUS_TIME_REASON: Final = (
    "times that are not certain (01/02 is a day in January, or in February): those of what was said before are taken"
)

_ALREADY_IMPORTED_REASON: Final = "messages that an earlier version imported"
_MISFILED_REASON: Final = "messages that an earlier version imported with other owners"
_OUTDATED_REASON: Final = "messages that an earlier import stored differently"
_PRIVATE_MARK: Final = "private messages"
_OTHER_USERS_HINT: Final = "--user is only for records that name no user; the others stay with theirs. --rename-user OLD NEW changes a user's id"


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
    owners: OwnerOptions = NO_OWNER_OPTIONS


class ExportConverter:
    """Makes the lines of one export, of records from any number of files."""

    def __init__(self, options: ConversionOptions) -> None:
        self.conversations: set[str] = set()
        self.messages = 0
        self.messages_without_user = 0
        self.facts = 0
        self.left_out: Counter[str] = Counter()
        self.marked: Counter[str] = Counter()
        """The private, forwarded and other marked messages, by kind."""
        self.outdated_sessions: dict[str, None] = {}
        """The node's sessions with internal messages, missing marks or wrong letters from an earlier import, in order."""
        self.named_senders: Counter[tuple[str, str]] = Counter()
        """The messages of the senders that became names, by name and role."""
        self.hints: dict[str, None] = {}
        """What the user should know, in order."""
        self._options = options
        self._writer = ExportWriter()
        self._line = 0
        self._sessions = SessionResolver(options.user_id, options.renamed_users, options.node)
        self._created: set[str] = set()
        self._message_ids = MessageIdChooser(self._sessions, options.now_ms)
        self.replies = ReplyLinker(self._sessions)
        self._versions: set[tuple[str, str]] = set()
        """Sessions and ids of the facts of which only the latest count."""
        self._latest: dict[str, tuple[str, ForeignConversation, int]] = {}
        """By session of which only the latest conversation counts: its kind, the conversation, and the default time."""

    def encode_header(self) -> bytes:
        """Return the first line."""
        head = ExportHeader(
            engram=__version__,
            created_at_ms=self._options.now_ms,
            store_id=FOREIGN_STORE_ID,
            cluster_id="",
            after=0,
            session_id=None,
        )
        return self._writer.encode_header(head)

    def convert_records(self, kind: str, records: Iterable[Record], at_ms: int, file: str) -> Iterator[bytes]:
        """Yield the lines of the records in a file, those of one conversation at a time; `at_ms` is the default time."""
        conversations = FORMATS[kind].read(self._filter_records(kind, records, file), file, self._options.owners)
        return self.convert_conversations(kind, conversations, at_ms, file)

    def convert_conversations(
        self, kind: str, conversations: Iterable[ForeignConversation], at_ms: int, file: str
    ) -> Iterator[bytes]:
        """Yield the lines of the conversations in a file, like `convert_records`."""
        for conversation in conversations:
            self.left_out.update(conversation.left_out)
            if conversation.hint:
                self.hints[f"{file}: {conversation.hint}"] = None
            if conversation.is_latest:
                self._keep_latest(kind, conversation, at_ms)
            else:
                yield b"".join(self._encode_conversation(kind, conversation, at_ms))

    def finish(self) -> bytes:
        """Return the last lines."""
        current = sum(len(conversation.facts) for _, conversation, _ in self._latest.values())
        self.left_out["instructions that the user has changed since"] += len(self._versions) - current
        latest = [line for each in self._latest.values() for line in self._encode_conversation(*each)]
        return b"".join(latest) + self._writer.encode_trailer(self._line)

    def _filter_records(self, kind: str, records: Iterable[Record], file: str) -> Iterator[Record]:
        for record in records:
            if telegram.is_part_of_account(record) and (left_out := telegram.count_left_out(record)):
                self.left_out.update(dict([left_out]))
                continue
            if next_page_field := next((key for key in _NEXT_PAGE_FIELDS if snake_case_keys(record).get(key)), None):
                self.hints[
                    f"{file} is one page of several: {next_page_field!r} in it leads to the next, which is to be saved, too"
                ] = None
            matches = has_speaker(record) if FORMATS[kind].reads_unmatched else FORMATS[kind].matches(record)
            if matches or (FORMATS[kind].reads_unmatched and not isinstance(record, EnvelopeFields)):
                yield record
            if not matches:
                self.left_out[f"records that are not in the format of {kind}"] += _record_count(record)

    def _keep_latest(self, kind: str, conversation: ForeignConversation, at_ms: int) -> None:
        key = self._sessions.resolve(conversation).session_id
        existing = self._latest.get(key)
        if existing is None or (existing[1].at_ms or 0) <= (conversation.at_ms or 0):
            self._latest[key] = (kind, conversation, at_ms)
        self._versions.update((key, fact.fact_id) for fact in conversation.facts)

    def _encode_conversation(self, kind: str, conversation: ForeignConversation, at_ms: int) -> Iterator[bytes]:
        contents: list[ForeignMessage | ForeignFact] = [*conversation.messages, *conversation.facts]
        if not contents:
            self.left_out["conversations without messages"] += not (conversation.left_out or conversation.hint)
            return
        times = [self._drop_unreadable_time(content.at_ms) for content in contents]
        first_ms = next((content for content in times if content is not None), at_ms)
        begun_ms = self._drop_unreadable_time(conversation.at_ms)
        last_ms = min(first_ms if begun_ms is None else begun_ms, self._options.now_ms)
        session = self._sessions.resolve(conversation)
        if self._options.user_id not in {None, session.owners.user_id}:
            self.hints[_OTHER_USERS_HINT] = None
        created = SessionCreated(
            session_id=session.session_id, at_ms=last_ms, metadata={"source": kind}, **session.owners._asdict()
        )
        metadata = {"title": conversation.title[:TITLE_CHARACTERS_MAX]} if conversation.title else {}
        for content, content_ms in zip(contents, times, strict=True):
            last_ms = min(last_ms if content_ms is None else content_ms, self._options.now_ms)
            content_id = content.fact_id if isinstance(content, ForeignFact) else self._admit_message(session, content)
            if content_id and (event := self._build_event(session, content, content_id, last_ms, metadata)):
                self.messages_without_user += isinstance(event, MessageAppended) and created.user_id is None
                yield from self._encode_with_session(created, event, session)

    def _admit_message(self, session: TargetSession, message: ForeignMessage) -> str:
        """Return the id of a message; nothing if it is left out, which is counted."""
        earlier = self._sessions.find_earlier_copy(session, message)
        message_id = (
            (message.former_id or message.message_id) if earlier else self._message_ids.choose(session, message)
        )
        if outdated := self._sessions.find_outdated_copy(session, message, message_id):
            self.outdated_sessions[outdated] = None
        if message.internal_field:
            self.left_out[f"internal messages, which {message.internal_field!r} marks as only for staff"] += 1
        elif earlier and session.misfiled_in:
            self.left_out[_MISFILED_REASON] += 1
            self.hints[f"to give the messages in session {earlier!r} their owners, delete it and import again"] = None
        elif earlier:
            self.left_out[_ALREADY_IMPORTED_REASON] += 1
            self.replies.add(session, message, message.former_id)
        elif outdated:
            self.left_out[_OUTDATED_REASON] += 1
        else:
            return message_id
        return ""

    def _encode_with_session(self, created: SessionCreated, event: Event, session: TargetSession) -> Iterator[bytes]:
        formerly = session.formerly or (session.misfiled_in if isinstance(event, FactPinned) else "")
        self.conversations.add(session.session_id)
        if formerly or self._options.may_skip_lines:
            # Each line makes the session if it is needed: none is made if everything exists under the earlier id,
            # and a line that is skipped for a conflict of owners takes its message with it.
            yield self._encode_entry([msgspec.structs.replace(created, at_ms=event.at_ms), event], formerly)
            return
        if session.session_id not in self._created:
            self._created.add(session.session_id)
            yield self._encode_entry([created])
        yield self._encode_entry([event])

    def _drop_unreadable_time(self, at_ms: int | None) -> int | None:
        if at_ms != UNREADABLE_TIME:
            return at_ms
        self.left_out[_AMBIGUOUS_TIME_REASON] += 1
        return None

    def _build_event(
        self,
        session: TargetSession,
        content: ForeignMessage | ForeignFact,
        content_id: str,
        at_ms: int,
        metadata: Mapping[str, MetadataValue],
    ) -> Event | None:
        session_id, tokens = session.session_id, self._options.count_tokens(content.text)
        event: MessageAppended | FactPinned
        if isinstance(content, ForeignFact):
            event = FactPinned(session_id=session_id, at_ms=at_ms, fact_id=content_id, text=content.text, tokens=tokens)
        else:
            scalars, lists = _split_scalars_and_lists({**metadata, **content.metadata})
            event = MessageAppended(
                session_id=session_id,
                at_ms=at_ms,
                message_id=content_id,
                role=content.role,
                text=content.text,
                name=content.name,
                tokens=tokens,
                metadata=scalars,
                lists=lists,
                original=self.replies.link(session, content),
                private=content.private,
            )
        try:
            check_event(event, now_ms=self._options.now_ms)
        except RequestError as error:
            self.left_out[f"refused, as {error}"] += 1
            return None
        if isinstance(content, ForeignMessage) and isinstance(event, MessageAppended):
            self._note_message(session, content, event.message_id)
        self.facts += isinstance(content, ForeignFact)
        return event

    def _note_message(self, session: TargetSession, message: ForeignMessage, message_id: str) -> None:
        self.messages += 1
        self.marked.update(sorted(message.text_marks))
        self.marked[_PRIVATE_MARK] += message.private
        self.replies.add(session, message, message_id)
        if message.name and message.is_named_after_sender:
            self.named_senders[message.name, message.role] += 1

    def _encode_entry(self, events: Sequence[Event], formerly: str = "") -> bytes:
        self._line += 1
        return self._writer.encode_entry(self._line, events, formerly)


def _record_count(record: Record) -> int:
    """Return how many records an unknown object stands for: none if it only describes a page, or the list in it."""
    if record and not isinstance(record, EnvelopeFields):
        return int(not snake_case_keys(record).keys() <= _PAGING_FIELDS)
    lists = (value for value in record.values() if isinstance(value, list))
    return sum(isinstance(each, dict) for value in lists for each in value) if record else 1


def _split_scalars_and_lists(
    metadata: Mapping[str, MetadataValue],
) -> tuple[Mapping[str, Scalar], Mapping[str, MetadataList]]:
    """Return metadata as events store it: single values, and lists."""
    lists = {key: value for key, value in metadata.items() if isinstance(value, tuple)}
    return {key: value for key, value in metadata.items() if not isinstance(value, tuple)}, lists
