"""Chat logs as CSV. The rows become plain messages, after all have been read: only then are roles, dates and order certain."""

import re
import shlex
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import UTC, tzinfo
from itertools import chain, islice
from typing import Any, Final, NamedTuple

from engram.chat_formats.links import LINK_FIELD
from engram.errors import CorruptionError
from engram.import_export.import_choices import DateOrder
from engram.import_export.importers import plain_messages
from engram.import_export.importers.addresses import (
    check_not_rounded,
    find_addresses,
    find_field,
    get_address_kind,
    is_rounded,
)
from engram.import_export.importers.attribution import NO_OWNER_OPTIONS, OwnerOptions, describe_split
from engram.import_export.importers.chat_services import describe_chat_service, is_discord_exporter_header
from engram.import_export.importers.conversation import ForeignConversation, Misreading, id_or_hash, is_valid_id
from engram.import_export.importers.csv_columns import Columns, RoleColumn, build_metadata_keys, find_columns
from engram.import_export.importers.csv_rows import (
    HEADER_LINES_MAX,
    Header,
    LineDecoder,
    Row,
    decode_first_lines,
    iter_possible_headers,
    read_rows,
)
from engram.import_export.importers.csv_times import TimeColumn, is_date_and_clock, join_time_cells
from engram.import_export.importers.json_stream import Record
from engram.import_export.importers.marks import Marks, find_mark_fields, read_marks
from engram.import_export.importers.owners import as_json_object
from engram.import_export.importers.replies import find_link_fields
from engram.import_export.importers.senders import INVALID_NAME_REASON, SenderCheck, find_name
from engram.import_export.importers.speakers import (
    OTHER_SPEAKERS,
    SKIP,
    describe_unknown_speaker,
    may_user_be_staff,
    normalize,
)
from engram.import_export.importers.spool import RecordSpool
from engram.limits import ID_CHARACTERS_MAX

_NULLS: Final = frozenset({"NULL", "null", "\\N"})
_WHOLE_FLOAT: Final = re.compile(r"\d+\.0")
_SHOWN_CHARACTERS: Final = 200


class CsvOptions(NamedTuple):
    """What a file cannot tell; None: it is detected."""

    encoding: str | None = None
    date_order: DateOrder | None = None
    time_zone: tzinfo = UTC
    """Of the times that name none."""
    roles: Mapping[str, str] = {}
    """A role or `SKIP`, by speaker or `OTHER_SPEAKERS`."""
    owners: OwnerOptions = NO_OWNER_OPTIONS
    fills_down: bool = False
    """Whether a row without a session continues the one above it."""
    has_default_user: bool = False


def looks_like_chat_log(first_bytes: bytes) -> bool:
    """Return whether a file that begins like this has the header of a chat log."""
    return any(find_columns(each.names).has_messages for each in iter_possible_headers(decode_first_lines(first_bytes)))


def read_chat_log(
    chunks: Iterable[bytes], file: str, options: CsvOptions, report: Callable[[str], None]
) -> Iterator[ForeignConversation]:
    """Yield the conversations in a file. `report` is told how it was read.

    Raises:
        CorruptionError: It is no chat log, is damaged, or can be read in more than one way.
    """
    decoder = LineDecoder(chunks, options.encoding)
    lines = iter(decoder)
    first_lines = [*islice(lines, HEADER_LINES_MAX)]
    header = _find_header(first_lines)
    with RecordSpool() as spool:
        log = _ChatLog(header, options, spool)
        log.left_out["lines above the header"] = sum(bool(normalize(line)) for line in first_lines[: header.line - 1])
        layout = log.load(read_rows(chain(first_lines, lines), header))
        encoding = f"; its encoding seems to be {decoder.guessed_encoding}" if decoder.guessed_encoding else ""
        report(f"{file} is a chat log with {log.describe(layout)}{encoding}")
        for records in log.iter_sessions(layout, decoder.misread):
            yield from plain_messages.read_records(records, file, options.owners._replace(roles={}))
    if +log.left_out or log.hint:
        yield ForeignConversation(session_id="", left_out=+log.left_out, hint=log.hint)


def _find_header(first_lines: Sequence[str]) -> Header:
    candidates = [*iter_possible_headers(first_lines)]
    for header in candidates:
        if find_columns(header.names).has_messages:
            return header
    widest = max(candidates, key=lambda each: sum(map(bool, each.names)), default=None)
    seen = f" (line {widest.line} has {', '.join(map(repr, widest.names))[:_SHOWN_CHARACTERS]})" if widest else ""
    raise CorruptionError(
        f"none of its first {HEADER_LINES_MAX} lines is the header of a chat log{seen}: name the columns 'role' and 'content', "
        "or 'question' and 'answer', with commas, semicolons, tabs or pipes between them"
    )


class _Layout(NamedTuple):
    """Where the rows of a file have what."""

    texts: Sequence[int]
    """The column of the text, or those of question and answer."""
    role: RoleColumn | None
    """None: each row has a question and its answer."""
    user: int | None
    name: int | None
    metadata: Mapping[int, str]
    """The keys of all other columns."""


class _ChatLog:
    """The rows of one file, kept in a spool."""

    def __init__(self, header: Header, options: CsvOptions, spool: RecordSpool) -> None:
        self.left_out: Counter[str] = Counter()
        self.hint = ""
        self._names = [name.strip() for name in header.names]
        self._options = options
        self._columns = find_columns(header.names)
        named = {use: _require_column(self._names, name) for use, name in options.owners.columns.items()}
        if "user" in named or "sender" in named:
            self._columns = self._columns._replace(user=named.get("user"), author=named.get("sender"), customers=())
        self._named = named
        self._recipients = [
            n
            for n, name in enumerate(self._names)
            if n == named.get("recipient") or find_addresses({name: name}, "recipient")
        ]
        self._addresses = {n: get_address_kind(name) for n, name in enumerate(self._names) if get_address_kind(name)}
        self._links = [self._names.index(name) for name in find_link_fields(tuple(self._names))]
        self._marks = [n for n, name in enumerate(self._names) if name in find_mark_fields(tuple(self._names))]
        self._times = self._create_time_column()
        self._former_time_column: int | None = None
        """The date's column, if earlier versions ignored the time of day beside it: ids depend on the time."""
        self._roles = {speaker.strip().casefold(): role for speaker, role in options.roles.items()}
        self._spool = spool
        self._offsets: list[int] = []

    def load(self, rows: Iterable[Row]) -> _Layout:
        """Store the rows that have a message, check them, and return their layout."""
        offsets = []
        above = None
        for row in rows:
            if [cell.strip() for cell in row.cells] == self._names:
                self.left_out["repeated headers"] += 1
                continue
            above = self._fill_down(row, above) if self._options.fills_down and above else row
            offsets.append(self._spool.add(tuple(above)))
        self._complete_time_column(offsets)
        layout = _build_layout(self._columns, self._choose_role_column(offsets), self._names)
        self._offsets = self._select_messages(offsets, layout)
        self._check_senders(layout)
        self._check_speakers(layout)
        self._check_user_column(layout)
        self._check_blank_sessions(offsets, layout)
        self._times.check_unambiguous()
        return layout

    def describe(self, layout: _Layout) -> str:
        """Return which columns are taken for what."""
        uses = {
            "text": layout.texts,
            "role": [layout.role and layout.role.position],
            "session": [self._columns.session],
            "user": [self._columns.author if layout.user is None else layout.user],
            "recipient": [position for position in self._recipients if position not in self._links],
            LINK_FIELD: self._links,
            "agent": [position for position, key in layout.metadata.items() if key in {"agent_id", "agent"}],
            f"time ({self._options.time_zone} unless stated)": self._columns.time,
        }
        return ", ".join(
            f"{use} in {' and '.join(names)}"
            for use, positions in uses.items()
            if (names := [repr(self._names[position]) for position in positions if position is not None])
        )

    def iter_sessions(self, layout: _Layout, misread: Callable[[str], str]) -> Iterator[Iterator[Record]]:
        """Yield the plain messages of each session, oldest first. They have to be read before the next session.

        `misread` is that of the file's `LineDecoder`.
        """
        sessions: defaultdict[str, list[int]] = defaultdict(list)
        times_ms: dict[int, int | None] = {}
        for offset in self._offsets:
            row = self._get_row(offset)
            sessions[self._get_id(row, self._columns.session)].append(offset)
            times_ms[offset] = self._times.parse_ms(self._get_time(row))
        is_reversed = plain_messages.is_newest_first(times_ms.values())
        for session_id, offsets in sessions.items():
            if is_reversed or plain_messages.is_newest_first(map(times_ms.get, offsets)):
                offsets.reverse()
            if all(times_ms[offset] is not None for offset in offsets):
                offsets.sort(key=lambda offset: times_ms[offset] or 0)
            messages = (
                ({**message, "session_id": session_id, "timestamp": times_ms[offset]}, row)
                for offset, row in zip(offsets, map(self._get_row, offsets), strict=True)
                for message in self._build_messages(row, layout)
            )
            yield self._assign_ids(messages, misread)

    def _create_time_column(self) -> TimeColumn:
        name = " and ".join(self._names[position] for position in self._columns.time)
        return TimeColumn(name, self._options.date_order, self._options.time_zone)

    def _complete_time_column(self, offsets: Sequence[int]) -> None:
        for day, clock in self._columns.date_and_clock:
            if is_date_and_clock((_get_cell(row, day), _get_cell(row, clock)) for row in map(self._get_row, offsets)):
                was_ignored = day in self._columns.time
                self._columns = self._columns._replace(time=(day, clock))
                self._times = self._create_time_column()
                self._former_time_column = day if was_ignored else None
                return

    def _choose_role_column(self, offsets: Sequence[int]) -> RoleColumn | None:
        """Return the column with the most known speakers; None if each row has a question and its answer."""
        columns = self._columns
        if columns.text is None or not columns.roles:
            return None
        if len(columns.roles) == 1 and columns.exchange is None:
            return columns.roles[0]
        counts: list[Counter[str]] = [Counter() for _ in columns.roles]
        for row in map(self._get_row, offsets):
            for count, column in zip(counts, columns.roles, strict=True):
                if role := self._find_role(row, column):
                    count[role] += 1
        count, column = max(zip(counts, columns.roles, strict=True), key=lambda each: each[0].total())
        if columns.exchange is not None and (not count or self._has_answers_in_rows(offsets, column, set(count))):
            return None
        return column

    def _has_answers_in_rows(self, offsets: Sequence[int], column: RoleColumn, roles: set[str]) -> bool:
        """Return whether rows have answers, although a column has roles: it is about who asks, or a `type` such as `support`."""
        assert self._columns.exchange is not None
        (question, answer), text = self._columns.exchange, self._columns.text
        answer_count = text_count = 0
        for row in map(self._get_row, offsets):
            answer_count += bool(_get_text(row, question) and _get_text(row, answer))
            text_count += text != question and bool(_get_cell(row, text))
        if self._roles or answer_count <= text_count:  # `input` and `output` beside a text may be counts of tokens
            return False
        is_type = normalize(self._names[column.position]) in {"type", "messagetype", "msgtype"}
        return roles == {"user"} or (is_type and (len(roles) == 1 or 2 * answer_count > len(offsets)))

    def _select_messages(self, offsets: Iterable[int], layout: _Layout) -> list[int]:
        selected, empty_lines = [], []
        has_written: dict[str, bool] = {}
        for offset in offsets:
            row = self._get_row(offset)
            # A row with a single cell is a total or a remark, also if that is in the column of the texts.
            is_remark = layout.role is not None and sum(bool(cell.strip()) for cell in row.cells) == 1
            if is_remark or not any(_get_text(row, position) for position in layout.texts):
                empty_lines.append(row.line)
            elif (role := "user" if layout.role is None else self._require_role(row, layout.role)) == SKIP:
                self.left_out["rows that --role skips"] += 1
            else:
                self._times.add(self._get_time(row), row.line)
                selected.append(offset)
                if user := _get_cell(row, layout.user):
                    user = self._options.owners.renamed_users.get(user, user)
                    has_written[user] = has_written.get(user) or role == "user"
        if silent := next((user for user in has_written if not has_written[user]), None):
            self.hint = f"user {silent!r} has only replies; if the column of users names the writer of each row, pass --column sender NAME"
        if empty_lines:
            self.left_out[f"rows without a message, the first at line {empty_lines[0]}"] += len(empty_lines)
        return selected

    def _fill_down(self, row: Row, above: Row) -> Row:
        positions = [each for each in (self._columns.session, self._columns.user) if each is not None]
        if not positions or _get_cell(row, positions[0]) or sum(bool(cell.strip()) for cell in row.cells) == 1:
            return row
        cells = [*row.cells]
        for position in positions:
            cells[position] = _get_cell(row, position) or above.cells[position]
        return row._replace(cells=cells)

    def _check_senders(self, layout: _Layout) -> None:
        """Refuse a file with a sender who has no role, and cannot be taken for a user."""
        if layout.role is None:
            return
        check = SenderCheck()
        for row in map(self._get_row, self._offsets):
            if sender := self._find_unknown_sender(row, layout.role):
                place = self._locate(row, layout.role)
                self._check_not_an_owner(sender, place, layout)
                check.add_unknown(sender, place, (self._find_role(row, each) for each in self._columns.roles))
            else:
                check.add_known(_get_cell(row, layout.role.position), self._require_role(row, layout.role))
        check.finish()

    def _check_not_an_owner(self, sender: str, place: str, layout: _Layout) -> None:
        """Refuse an unknown sender whose id would own the message if the sender were a user."""
        if layout.user is not None or self._columns.author is None or "sender" in self._named:
            return
        if is_discord_exporter_header(self._names):
            raise CorruptionError(
                f"{describe_chat_service('Discord')}. Or pass --role '*' user to give each author a session of their own"
            )
        doubt = describe_split(f"the column {self._names[self._columns.author]!r}")
        raise CorruptionError(describe_unknown_speaker(sender, place, doubt))

    def _check_speakers(self, layout: _Layout) -> None:
        """Refuse a file in which the speaker `user` may be staff."""
        if layout.role is None:
            return
        speakers: set[str] = set()
        spelling, is_outbound = "", False
        for row in map(self._get_row, self._offsets):
            speaker = _get_cell(row, layout.role.position)
            speakers.add(normalize(speaker))
            if normalize(speaker) == "user" and speaker.casefold() not in self._roles:
                spelling = shlex.quote(speaker)
                is_outbound = is_outbound or any(
                    self._find_role(row, each) == "assistant" for each in self._columns.roles
                )
        if spelling and may_user_be_staff(speakers, is_outbound=is_outbound):
            raise CorruptionError(
                f"{spelling} in column {self._names[layout.role.position]!r} may mean your staff: "
                f"pass --role {spelling} assistant if so, or else --role {spelling} user"
            )

    def _check_user_column(self, layout: _Layout) -> None:
        """Refuse a file in which one `user_id` has several customers, as the assignee of tickets has."""
        if layout.user is None or not self._columns.customers or layout.user in self._columns.customers:
            return
        position = self._columns.customers[0]
        customers: dict[str, str] = {}
        for row in map(self._get_row, self._offsets):
            user, customer = _get_cell(row, layout.user), _get_cell(row, position)
            if user and customer and customers.setdefault(user, customer) != customer:
                user_name, customer_name = (shlex.quote(self._names[each]) for each in (layout.user, position))
                raise CorruptionError(
                    f"{user_name} {user[:_SHOWN_CHARACTERS]!r} has a second {customer_name} in line {row.line}, so may be one "
                    f"of your staff: pass --column user {customer_name} if so, or else --column user {user_name}"
                )

    def _check_blank_sessions(self, offsets: Iterable[int], layout: _Layout) -> None:
        """Refuse what may be a report that names a ticket and its user only in the first row."""
        if self._options.has_default_user or (layout.user is None and self._columns.author is None):
            return
        selected = set(self._offsets)
        session_above = ""
        for offset in offsets:
            row = self._get_row(offset)
            session = _get_cell(row, self._columns.session)
            if session_above and not session and offset in selected:
                has_user = any(message["user_id"] for message in self._build_messages(row, layout))
                if not (has_user or any(_get_cell(row, each) for each in self._recipients)):
                    raise CorruptionError(
                        f"line {row.line} names neither a session nor a user: pass --fill-down if such rows continue "
                        "the row above, or --user ID to give them to one user"
                    )
            if session or offset in selected:
                session_above = session

    def _build_source_row(self, row: Row, layout: _Layout) -> plain_messages.SourceRow:
        fields = {self._names[position]: _get_address(row, position) for position in self._addresses}
        fields |= {self._names[position]: self._get_id(row, position) for position in self._named.values()}
        sender = "" if layout.role is None else self._find_unknown_sender(row, layout.role)
        source = plain_messages.SourceRow(fields, f"in line {row.line}", "", unknown_sender=sender)
        if layout.user is None:
            author = self._columns.author
            return source._replace(user_kind="" if author is None else self._addresses.get(author, ""))
        is_certain = layout.role is None or (layout.user in self._columns.customers and _get_cell(row, layout.user))
        return source._replace(doubtful_column="" if is_certain else self._names[layout.user])

    def _build_messages(self, row: Row, layout: _Layout) -> Iterator[dict[str, Any]]:
        roles = ("user", "assistant") if layout.role is None else (self._require_role(row, layout.role),)
        metadata = {key: value for position, key in layout.metadata.items() if (value := _get_cell(row, position))}
        if nested := as_json_object(metadata.get("metadata")):
            del metadata["metadata"]
            metadata = {**nested, **metadata}
        source_id, name = _get_cell(row, self._columns.message_id), " ".join(_get_cell(row, layout.name).split())
        if name and not is_valid_id(name):
            self.left_out[INVALID_NAME_REASON] += 1
            name = ""
        for role, position in zip(roles, layout.texts, strict=True):
            is_answer = layout.role is None and role == "assistant"
            is_by_author = layout.user is None and role == "user"
            user_id = self._get_id(row, self._columns.author if is_by_author else layout.user)
            if user_id and not is_valid_id(user_id):
                raise CorruptionError(
                    f"the user {user_id[:_SHOWN_CHARACTERS]!r} in line {row.line} has control characters, or more than {ID_CHARACTERS_MAX} characters"
                )
            message = {
                "id": f"{source_id}-answer" if source_id and is_answer else source_id,
                "role": role,
                "content": _get_text(row, position),
                "name": "" if is_answer else name,
                "sender": "" if is_answer else self._find_sender_name(row, layout, role),
                LINK_FIELD: None if is_answer else self._find_link(row),
                "user_id": user_id,
                "metadata": metadata,
                plain_messages.ROW_KEY: tuple(self._build_source_row(row, layout)),
                plain_messages.MARKS_KEY: tuple(self._read_marks(row, layout, role, is_answer=is_answer)),
            }
            if message["content"]:
                yield message

    def _read_marks(self, row: Row, layout: _Layout, role: str, *, is_answer: bool) -> Marks:
        speaker = role if layout.role is None else _get_cell(row, layout.role.position)
        cells = {self._names[each]: _get_cell(row, each) for each in self._marks if each in layout.metadata}
        marks = read_marks(cells, speaker, role, f"in line {row.line}")
        return marks._replace(forwarded_from=None) if is_answer else marks

    def _find_sender_name(self, row: Row, layout: _Layout, role: str) -> str:
        """Return the name in a column of senders, or the one in `role` that `--role` has given a role."""
        names = [find_name(_get_cell(row, position), role) for position in self._columns.senders]
        if layout.role is not None and normalize(self._names[layout.role.position]) == "role":
            names.append(find_name(_get_cell(row, layout.role.position), role, is_role_field=True))
        return next(filter(None, names), "")

    def _find_link(self, row: Row) -> str | None:
        link = next(filter(None, (_get_address(row, position) for position in self._links)), None)
        if link and is_rounded(link):
            self.left_out["links whose ids a spreadsheet has rounded, so that they fit several messages"] += 1
            return None
        return link

    def _assign_ids(self, messages: Iterable[tuple[Record, Row]], misread: Callable[[str], str]) -> Iterator[Record]:
        """Give each message of a session an id of its own that does not depend on its position: exports overlap, and grow anywhere."""
        occurrences: Counter[str] = Counter()
        source_ids: set[tuple[str, str]] = set()
        copies: set[tuple[str, str]] = set()
        former_occurrences: Counter[str] = Counter()
        for message, row in messages:
            digest = _compute_digest(message, message["timestamp"])
            # A message to several people has a row for each.
            fields = plain_messages.SourceRow(*message[plain_messages.ROW_KEY]).fields
            copy = (digest, "" if message["user_id"] or message["session_id"] else repr(fields))
            if copy in copies:
                self.left_out["messages that repeat an earlier row, with the same id"] += 1
                continue
            if message["id"]:
                copies.add(copy)
            occurrences[digest] += 1
            source_id = "" if (message["user_id"], message["id"]) in source_ids else message["id"]
            if source_id:
                source_ids.add((message["user_id"], source_id))
            former_id = ""
            if self._former_time_column is not None:
                former = _compute_digest(message, self._times.parse_ms(_get_cell(row, self._former_time_column)))
                former_occurrences[former] += 1
                former_id = id_or_hash("", former, former_occurrences[former])
            yield {
                **message,
                "id": id_or_hash(source_id, digest, occurrences[digest]),
                plain_messages.IDS_KEY: (message["id"], id_or_hash("", digest, occurrences[digest]), former_id),
                plain_messages.LINK_ID_KEY: _strip_decimal_zero(message["id"]),
                plain_messages.MISREADING_KEY: _find_misreading(message, occurrences[digest], misread),
            }

    def _find_role(self, row: Row, column: RoleColumn) -> str | None:
        speaker = _get_cell(row, column.position)
        return self._roles.get(speaker.casefold()) or column.roles.get(normalize(speaker))

    def _require_role(self, row: Row, column: RoleColumn) -> str:
        role = self._find_role(row, column) or self._roles.get(OTHER_SPEAKERS)
        if role is None and not self._find_unknown_sender(row, column):
            raise CorruptionError(describe_unknown_speaker(_get_cell(row, column.position), self._locate(row, column)))
        return role or "user"

    def _find_unknown_sender(self, row: Row, column: RoleColumn) -> str:
        """Return the speaker of a row if the column is one of senders, and nothing gives the speaker a role."""
        if column.position not in self._columns.senders or OTHER_SPEAKERS in self._roles:
            return ""
        return "" if self._find_role(row, column) else _get_cell(row, column.position)

    def _locate(self, row: Row, column: RoleColumn) -> str:
        return f"in line {row.line}, column {self._names[column.position]!r},"

    def _get_id(self, row: Row, position: int | None) -> str:
        """Return the id of a user or session."""
        return check_not_rounded(_get_address(row, position), f"in line {row.line}")

    def _get_time(self, row: Row) -> str:
        return join_time_cells([_get_cell(row, position) for position in self._columns.time])

    def _get_row(self, offset: int) -> Row:
        return Row(*self._spool.get(offset))


def _compute_digest(message: Record, at_ms: int | None) -> str:
    return id_or_hash("", *(message[key] for key in ("id", "user_id", "role", "content")), at_ms)


def _find_misreading(message: Record, occurrence: int, misread: Callable[[str], str]) -> tuple[object, ...] | None:
    """Return a `Misreading` as a plain tuple; None if all versions have read the message alike."""
    fields = {key: misread(message[key]) for key in ("id", "session_id", "user_id", "content")}
    if fields.items() <= message.items():
        return None
    digest = _compute_digest({**message, **fields}, message["timestamp"])
    ids = tuple(id_or_hash(each, digest, occurrence) for each in (fields["id"], ""))
    return tuple(Misreading(fields["session_id"] and id_or_hash(fields["session_id"]), ids, fields["content"]))


def _build_layout(columns: Columns, role: RoleColumn | None, names: Sequence[str]) -> _Layout:
    texts = (columns.exchange or ()) if role is None or columns.text is None else (columns.text,)
    user = None if columns.user in texts else columns.user
    role_position = role and role.position
    name = next((position for position in columns.speaker_names if position != role_position), None)
    used = {*texts, role_position, user, name, columns.session, columns.message_id, *columns.time}
    metadata = {position: key for position, key in enumerate(build_metadata_keys(names)) if position not in used}
    return _Layout(texts, role, user, name, metadata)


def _require_column(names: Sequence[str], name: str) -> int:
    column = find_field(dict.fromkeys(filter(None, names)), name)
    if column is None:
        raise CorruptionError(f"--column names {name!r}, and the header has {', '.join(map(repr, names))}")
    return names.index(column)


def _get_address(row: Row, position: int | None) -> str:
    return _strip_decimal_zero(_get_cell(row, position))


def _strip_decimal_zero(value: str) -> str:
    return value.removesuffix(".0") if _WHOLE_FLOAT.fullmatch(value) else value  # as pandas writes integers with gaps


def _get_cell(row: Row, position: int | None) -> str:
    value = "" if position is None else row.cells[position].strip()
    return "" if value in _NULLS else value


def _get_text(row: Row, position: int) -> str:
    """Return a text with its white space; empty if the cell has none. Somebody may well have written `null`."""
    text = row.cells[position]
    return "" if text.strip() in {"", "NULL", "\\N"} else text
