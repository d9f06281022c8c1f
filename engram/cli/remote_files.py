"""The files of one owner on a node, for `engram add`."""

from collections.abc import Mapping
from typing import Final
from urllib.parse import quote

from engram.api.schemas.files import FileList, FileStored, FileView
from engram.cli.node_client import NodeClient, RawBody, RemoteError, RetryPolicy, is_transient
from engram.cli.progress import ProgressReporter

RETRY_S: Final = 15.0
"""Enough for an election or a restart."""

PAGE_SIZE: Final = 200


class RemoteFiles:
    """Lists, stores and erases files, with retries. Every method can raise RemoteError."""

    def __init__(self, node: NodeClient, owner: Mapping[str, str], progress: ProgressReporter) -> None:
        self._node = node
        self._owner = owner
        self._progress = progress
        # A node that has never answered is more likely a wrong address than a restart.
        self._retry = RetryPolicy(
            is_retryable=lambda error: node.has_answered and is_transient(error),
            duration_s=RETRY_S,
            on_retry=self._report_retry,
        )

    async def list_all(self) -> list[FileView]:
        """Return the owner's files, as the leader has them: a follower may have the hash of a replaced version."""
        query, files = {**self._owner, "limit": str(PAGE_SIZE), "consistency": "linearizable"}, []
        while True:
            page = await self._node.request_json("GET", "/files", FileList, query=query, retry=self._retry)
            files += page.files
            if page.next_cursor is None:
                return files
            query["cursor"] = page.next_cursor

    async def put(
        self, name: str, data: bytes, *, origin: str | None, path_hash: str | None, replaces: bool, old_name: str | None
    ) -> FileStored:
        """Store a file, and erase the file `old_name` only if that succeeds."""
        given = {
            "origin": origin,
            "path_hash": path_hash,
            "replaces": None if replaces else "false",
            "old_name": old_name,
        }
        options = {field: value for field, value in given.items() if value}
        body, query = RawBody("application/octet-stream", data), {**self._owner, **options}
        return await self._node.request_json("PUT", _build_path(name), FileStored, body, query=query, retry=self._retry)

    async def forget(self, name: str) -> None:
        """Erase a file with all its versions."""
        await self._node.request_bytes("DELETE", _build_path(name), query=self._owner, retry=self._retry)

    def _report_retry(self, error: RemoteError, failure_count: int) -> None:
        if failure_count == 1:
            self._progress.report(f"{error}; retrying for {RETRY_S:g} s")


def _build_path(name: str) -> str:
    return f"/files/{quote(name, safe='')}"
