"""A file as records of its owner's session: a head under the file's name, and the text in parts. One log entry has them all."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Annotated, Final, Literal, NamedTuple

import msgspec

from engram.commands import RecordDraft
from engram.errors import TooLargeError
from engram.events import FILE_PARTS_COLLECTION, FILES_COLLECTION, SessionRestriction, record_name
from engram.limits import FILE_BYTES_MAX, FILE_JSON_BYTES_MAX, FILE_TEXT_BYTES_MAX
from engram.projections.primary.rows import RecordRow
from engram.session_ids import files_session_id

READER_VERSION: Final = 3
"""Of the parsers and the cuts together. Raise it when they read a file better: the same bytes are then read anew."""

PAGE_END: Final = "\f"

PART_BYTES: Final = 128_000
"""JSON may double a text, and must then still fit a record."""

PARTS_MAX: Final = 25
"""Parts of the longest text."""

EMPTY_PART: Final = '{"text":""}'
"""The value of a part that only an earlier version needed."""

MISPLACED_SIGN: Final = re.compile(r"\| ([$€£¥][^|\n]*+|[^|\n]*+(?<=[%)] ))\| \1\||\d \| €[\d(-]")
"""Reader version 2 wrote a sign and the number beside it into both their columns, and gave the € after a number to the next one."""

_UnreadKind = Annotated[str, msgspec.Meta(pattern=r"\A[a-z_]{1,32}\Z")]
_UnreadCount = Annotated[int, msgspec.Meta(ge=1, le=2**31)]


class FileOwner(NamedTuple):
    """The user, the user's project or the agent that has files."""

    kind: Literal["user", "agent"]
    owner_id: str
    project: str | None = None

    @property
    def user_id(self) -> str | None:
        """The id, if it is a user."""
        return self.owner_id if self.kind == "user" else None

    @property
    def agent_id(self) -> str | None:
        """The id, if it is an agent."""
        return self.owner_id if self.kind == "agent" else None

    @property
    def session_id(self) -> str:
        """The session that has the records."""
        return files_session_id(self.kind, self.owner_id, self.project)

    def is_writable_by(self, reach: SessionRestriction) -> bool:
        """Return whether a key with this restriction may change the files."""
        return reach.allows(self.session_id, self.user_id, self.agent_id)

    def is_readable_by(self, reach: SessionRestriction) -> bool:
        """Return whether such a key may read them. An agent's files are for all of its users."""
        return reach.allows(self.session_id, self.user_id or reach.user_id, self.agent_id)


def list_readable_owners(
    user_id: str | None, agent_ids: Sequence[str | None], reach: SessionRestriction, project: str | None = None
) -> list[FileOwner]:
    """Return those of a project, its user and some agents whose files a key may read, in this order."""
    owners = [FileOwner("agent", agent_id) for agent_id in dict.fromkeys(agent_ids) if agent_id is not None]
    if user_id is not None:
        owners[:0] = [FileOwner("user", user_id, each) for each in dict.fromkeys([project, None])]
    return [owner for owner in owners if owner.is_readable_by(reach)]


class FileContent(msgspec.Struct, frozen=True, kw_only=True):
    """What is kept of an upload."""

    text: str
    """If the file has pages, `PAGE_END` ends each."""
    format: Annotated[str, msgspec.Meta(pattern=r"\A[a-z]{1,32}\Z")]
    size_bytes: Annotated[int, msgspec.Meta(ge=0, le=FILE_BYTES_MAX)]
    sha256: Annotated[str, msgspec.Meta(pattern=r"\A[0-9a-f]{64}\Z")]
    reader_version: Annotated[int, msgspec.Meta(ge=1, le=1_000_000)] = 1
    """The follower that read the upload may be older than the leader."""
    unread: Annotated[dict[_UnreadKind, _UnreadCount], msgspec.Meta(max_length=32)] = {}


class FileHead(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The value of a file's first record."""

    format: str
    size_bytes: int
    sha256: str
    text_bytes: int
    parts: int
    pages: int | None = None
    pages_without_text: int = 0
    reader_version: int = 1
    unread: dict[str, int] = {}
    origin: str | None = None
    path_hash: str | None = None
    is_superseded: bool = False
    """The file goes on under another spelling of its name. This head has no text, and only keeps the earlier versions."""


class StoredFile(NamedTuple):
    """One version of a file."""

    name: str
    head: FileHead
    log_index: int
    at_ms: int
    created_at_ms: int
    """When its first version was stored."""

    @property
    def part_names(self) -> list[str]:
        """The names of the records with its text, in order."""
        return list_record_names(self.name, self.head.parts)[1:]


class _Part(msgspec.Struct, frozen=True):
    text: str


def build_file_drafts(
    name: str,
    content: FileContent,
    previous: StoredFile | None = None,
    origin: str | None = None,
    path_hash: str | None = None,
) -> list[RecordDraft]:
    """Return the records that put a file in place of its `previous` version, the head first.

    Raises:
        TooLargeError: The text does not fit one log entry.
    """
    text_bytes = len(content.text.encode())
    if text_bytes > FILE_TEXT_BYTES_MAX:
        raise TooLargeError(f"the text of {name!r}", size_bytes=text_bytes, limit_bytes=FILE_TEXT_BYTES_MAX)
    parts, pages = list(_split_parts(content.text)), split_pages(content.text)
    head = FileHead(
        format=content.format,
        size_bytes=content.size_bytes,
        sha256=content.sha256,
        text_bytes=text_bytes,
        parts=len(parts),
        pages=len(pages) or None,
        pages_without_text=sum(not page.strip() for page in pages) + content.unread.get("stamped_scans", 0),
        reader_version=content.reader_version,
        unread=content.unread,
        origin=origin,
        path_hash=path_hash,
    )
    return _build_drafts(name, head, parts, previous)


def build_superseding_drafts(file: StoredFile) -> list[RecordDraft]:
    """Return the records that end a file without erasing its past."""
    head = FileHead(format=file.head.format, size_bytes=0, sha256="", text_bytes=0, parts=0, is_superseded=True)
    return _build_drafts(file.name, head, [], file)


def _build_drafts(name: str, head: FileHead, parts: list[str], previous: StoredFile | None) -> list[RecordDraft]:
    if previous is not None:  # surplus parts are emptied: to delete them would erase the previous version
        parts += [""] * (previous.head.parts - len(parts))
    values = [msgspec.json.encode(_Part(part)) for part in parts]
    if (json_bytes := sum(map(len, values))) > FILE_JSON_BYTES_MAX:
        raise TooLargeError(f"the text of {name!r}, as JSON,", size_bytes=json_bytes, limit_bytes=FILE_JSON_BYTES_MAX)
    expected_index = 0 if previous is None else previous.log_index
    return [
        RecordDraft(name, msgspec.json.encode(head).decode(), FILES_COLLECTION, (), expected_index=expected_index),
        *(
            RecordDraft(key, value.decode(), FILE_PARTS_COLLECTION, ())
            for key, value in zip(list_part_keys(name, len(values)), values, strict=True)
        ),
    ]


def list_record_names(name: str, part_count: int = PARTS_MAX) -> list[str]:
    """Return the names of a file's head and parts; by default of all that it can have.

    A deletion names them all, so that it also covers a longer version in a store that it is imported into.
    """
    parts = (record_name(FILE_PARTS_COLLECTION, key) for key in list_part_keys(name, part_count))
    return [record_name(FILES_COLLECTION, name), *parts]


def parse_file(record: RecordRow) -> StoredFile | None:
    """Return the file of a head; None if retention has emptied that version, or an import brought something else."""
    try:
        head = msgspec.json.decode(record.value, type=FileHead)
    except msgspec.MsgspecError:
        return None
    file = StoredFile(record.key, head, record.log_index, record.at_ms, record.created_at_ms)
    return file if 0 <= head.parts <= PARTS_MAX else None


def parse_files(heads: Sequence[RecordRow]) -> list[StoredFile]:
    """Return the files of heads, sorted by name, without superseded ones."""
    files = (file for file in map(parse_file, heads) if file is not None and not file.head.is_superseded)
    return sorted(files, key=lambda file: file.name)


def join_parts(file: StoredFile, records: Mapping[str, RecordRow]) -> str | None:
    """Return the text of a file from records by name; None unless they have all parts of this version."""
    parts = [records.get(name) for name in file.part_names]
    values = [part.value for part in parts if part is not None and part.log_index == file.log_index]
    try:
        texts = [msgspec.json.decode(value, type=_Part).text for value in values]
    except msgspec.MsgspecError:
        return None
    return "".join(texts) if len(texts) == len(parts) else None


def split_pages(text: str) -> list[str]:
    """Return the pages of a text; none if it has no pages."""
    return text.removesuffix(PAGE_END).split(PAGE_END) if PAGE_END in text else []


def list_part_keys(name: str, count: int) -> list[str]:
    """Return the keys of a file's parts. A name can be as long as a key, so they have its hash."""
    head_name = record_name(FILES_COLLECTION, name)
    return [f"{head_name}/{number}" for number in range(count)]


def _split_parts(text: str) -> Iterator[str]:
    start = 0
    while start < len(text):
        part = text[start : start + PART_BYTES].encode()[:PART_BYTES].decode(errors="ignore")
        start += len(part)
        yield part
