"""Files, as they go over the wire."""

from typing import Annotated, Literal

from msgspec import Meta, Struct

from engram.api.http.common_schemas import Id, NextCursor
from engram.api.schemas.resources import DEFAULT_TOP_K, LogIndex, NonBlankText

FileStatus = Literal["created", "replaced", "unchanged"]


class FileView(Struct, kw_only=True):
    """A file of a user or an agent."""

    name: Annotated[Id, Meta(description="its name, which may have slashes")]
    user_id: Annotated[str, Meta(description="the user who has it")] | None
    agent_id: Annotated[str, Meta(description="the agent that has it")] | None
    format: Annotated[str, Meta(description="what it was read as, such as `text`, `markdown`, `pdf` or `word`")]
    size_bytes: Annotated[int, Meta(ge=0, description="the size of the upload")]
    text_bytes: Annotated[int, Meta(ge=0, description="the size of its text in UTF-8")]
    sha256: Annotated[str, Meta(description="the hash of the upload, in hexadecimal")]
    pages: Annotated[int, Meta(ge=1, description="the number of pages; null: its format has none")] | None
    pages_without_text: Annotated[int, Meta(ge=0, description="pages that cannot be found, such as scanned ones")]
    created_at: Annotated[str, Meta(description="when its first version was stored")]
    updated_at: Annotated[str, Meta(description="when this version was stored")]
    index: LogIndex
    origin: Annotated[str, Meta(description="the label for where it came from, if an upload had one")] | None = None
    path_hash: (
        Annotated[
            str,
            Meta(description="the hash of the path that it came from; empty: it had none; null: it predates 0.9"),
        ]
        | None
    ) = None
    unread: Annotated[
        dict[str, int],
        Meta(description="how many parts of each kind were not read, such as `pictures` or `attachments`"),
    ] = {}
    reader_version: Annotated[
        int, Meta(ge=1, description="the version of the reader that made its text and passages")
    ] = 1
    outdated: Annotated[
        bool,
        Meta(description="true: this node has a better reader, which reads the same bytes anew if you add them again"),
    ] = False


class FileStored(FileView, kw_only=True):
    """A file that was uploaded."""

    status: Annotated[
        FileStatus,
        Meta(
            description="`unchanged`: the file had these bytes already, and is not `outdated`. A key without `read` always gets `created`"
        ),
    ]


class FileText(FileView, kw_only=True):
    """A file with its text."""

    page: Annotated[int, Meta(ge=1, description="the page that `text` is; null: it is the whole file")] | None
    text: Annotated[str, Meta(description="plain text or Markdown; in a whole file, a form feed ends each page")]


class FileList(Struct, kw_only=True):
    """A page of files, sorted by name."""

    files: Annotated[list[FileView], Meta(description="the files on this page")]
    next_cursor: NextCursor


class FilesQuery(Struct, kw_only=True, forbid_unknown_fields=True):
    """What to look for, and in whose files: `user_id`, `agent_id` or both are needed."""

    query: Annotated[NonBlankText, Meta(description="what to look for")]
    user_id: Annotated[Id, Meta(description="the files of this user")] | None = None
    agent_id: Annotated[Id, Meta(description="the files of this agent")] | None = None
    project: Annotated[Id, Meta(description="also the files of this project of the user")] | None = None
    top_k: Annotated[int, Meta(ge=1, le=200, description="the most results")] | None = DEFAULT_TOP_K
    explain: Annotated[bool, Meta(description="true: explains the rank of each hit")] | None = False
