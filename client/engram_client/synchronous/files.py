# Made from asynchronous/files.py by tools/generate_sync_client.py: change it there.
"""Files of a user or an agent, whose passages contexts show."""

from functools import partial
from typing import Final

from engram_client.concurrency import run_blocking
from engram_client.errors import ConflictError, InvalidError
from engram_client.http import routes
from engram_client.http.call import ApiCall, AsOf, check_identifier, encode_json, make_json_reader, make_page_reader
from engram_client.http.responses import was_deleted
from engram_client.http.retry import SLOW_NODE_BYTES_PER_S
from engram_client.owner_queries import Owner, build_owner
from engram_client.synchronous.pagination import Pages
from engram_client.synchronous.transport import Transport
from engram_client.uploads import FileSource, hash_path, read_upload
from engram_client.wire import FileList, FileStored, FileText, FileView, SearchResults

UPLOAD_TIMEOUT_S: Final = 150.0
"""A node may take two minutes for a file. The time to send it is added."""

_read_stored = make_json_reader(FileStored)
_read_text = make_json_reader(FileText)
_read_search_results = make_json_reader(SearchResults)
_read_files_page = make_page_reader(FileList, lambda page: page.files)


class Files:
    """The files of one owner: `user.files`, `engram.files(agent_id=...)`. The node keeps their text, not the uploads."""

    def __init__(self, transport: Transport, owner: Owner) -> None:
        if not owner:
            raise InvalidError("files have an owner; pass user_id or agent_id")
        self._transport = transport
        self._owner = {field: check_identifier(field, value) for field, value in owner.items()}

    def add(self, file: FileSource, *, name: str | None = None, replaces: bool | None = None) -> FileStored:
        """Store a file, or a new version of it, and return when it can be found.

        `file` is a path, bytes, or a file that is open in binary mode. `name` defaults to the base name, and may have slashes.
        The same path again updates its file. Another file of that name is replaced only with `replaces`, which defaults to
        whether `name` is given. The node gets only a hash of the path.
        It waits for minutes if the node needs them, whatever the client's timeout. After an error the old version stays.

        Raises:
            ConflictError: The name is taken by a file from another place.
            InvalidError: The format is unknown or contradicts the name, or the file is damaged, locked or without text.
                With `redact`: it is not plain text.
            TooLargeError: It has more than 50 MiB, or its text exceeds a limit of the node.
            OSError: It cannot be read.
        """
        upload = run_blocking(partial(read_upload, file, name))
        owner_id = next(iter(self._owner.values()))
        path_hash = None if upload.path is None else hash_path(upload.path, owner_id)
        replaces = name is not None if replaces is None else replaces
        call = ApiCall(
            route=routes.PUT_FILE,
            read_response=_read_stored,
            path_params=[upload.name],
            query={**self._owner, "path_hash": path_hash, "replaces": None if replaces else False},
            body=upload.data,
            headers={"Content-Type": "application/octet-stream"},
            written_ids=[upload.name],
            read_timeout_s=UPLOAD_TIMEOUT_S + len(upload.data) / SLOW_NODE_BYTES_PER_S,
        )
        try:
            return self._transport.request(call)
        except ConflictError as error:
            if error.code == "file_conflict":
                error.detail += "; pass another name to keep both, or replaces=True to replace it"
            raise

    def list(self, *, prefix: str | None = None, as_of: AsOf = None) -> Pages[FileView]:
        """Return the files in the order of their names; with `prefix`, those whose names begin with it."""
        query = {**self._owner, "prefix": prefix, "as_of": as_of}
        return Pages(self._transport, ApiCall(route=routes.LIST_FILES, read_response=_read_files_page, query=query))

    def read(self, name: str | FileView, *, page: int | None = None, as_of: AsOf = None) -> FileText:
        """Return the text of a file, in which a form feed ends each page, or of one `page`, counted from 1.

        Raises:
            NotFoundError: There is no such file or page.
        """
        query = {**self._owner, "page": page, "as_of": as_of}
        return self._transport.request(
            ApiCall(route=routes.GET_FILE, read_response=_read_text, path_params=[_get_name(name)], query=query)
        )

    def search(
        self, query: str, *, agent_id: str | None = None, top_k: int = 10, explain: bool = False
    ) -> SearchResults:
        """Return the passages that fit a query best, best first, also unrelated ones. `agent_id` adds that agent's files to a user's."""
        owner = {**self._owner, **build_owner(None, agent_id)}
        body = encode_json({"query": query, **owner, "top_k": top_k, "explain": explain})
        return self._transport.request(
            ApiCall(route=routes.SEARCH_FILES, read_response=_read_search_results, body=body)
        )

    def forget(self, name: str | FileView) -> bool:
        """Erase a whole file with all its versions, and return whether it was there."""
        return self._transport.delete(
            ApiCall(
                route=routes.DELETE_FILE, read_response=was_deleted, path_params=[_get_name(name)], query=self._owner
            )
        )


def _get_name(file: str | FileView) -> str:
    name = file.name if isinstance(file, FileView | FileStored | FileText) else file
    if not isinstance(name, str) or not name:
        raise InvalidError(f"name is {name!r:.200}; it takes the name of a file, as `list` shows it, or a hit's `file`")
    return name
