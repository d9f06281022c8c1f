"""Requests to the node: the one that ENGRAM_URL names, else that of the hooks' folder, which is started on demand."""

import json
import os
import sys
import time
from contextlib import suppress
from importlib.machinery import PathFinder
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote

from engram_hooks.clock import monotonic_s
from engram_hooks.files import HookError, ensure_folder, open_private
from engram_hooks.http_request import send_request
from engram_hooks.turns import Json

IDLE_EXIT: Final = "30m"
LOG_FILE: Final = "node.log"
LOG_TAIL_CHARACTERS: Final = 1_000

WAIT_S_MAX: Final = 60
POLL_S: Final = 0.05

SERVER_MISSING: Final = (
    "the package engram-server is not installed beside the hooks: run `pip install engram-server`, "
    "or set ENGRAM_URL to a node"
)

_INHERITED_VARIABLES: Final = ("HOME", "LANG", "TMPDIR", "TZ")
"""All that the node gets of the host's environment: with OPENAI_API_KEY, for example, it would send every memory to be embedded."""

_REDIRECTS_START: Final = 300
_NOT_LEADER: Final = 307

_CONTENT_ERRORS: Final = frozenset({"invalid_id", "invalid_value", "malformed_json", "too_large"})


class NodeStartingError(HookError):
    """The local node does not serve yet."""


class RefusedError(HookError):
    """The node answered with an error."""

    def __init__(self, message: str, code: str) -> None:
        super().__init__(message)
        self.code = code

    @property
    def is_permanent(self) -> bool:
        """Whether the cause is the content of the request, so that it is useless to send it again."""
        return self.code in _CONTENT_ERRORS or self.code == "session_conflict"


class Node:
    """One node, or several of a cluster. No request waits beyond `deadline_s`, a time of the monotonic clock."""

    def __init__(self, urls: list[str], deadline_s: float) -> None:
        self.urls = urls
        self.deadline_s = deadline_s

    def request(self, method: str, path: str, body: Json | None = None) -> Any:
        """Return the JSON that the first node answers which is reachable and, for a write, leads.

        Raises:
            RefusedError: It answered with an error.
            HookError: None answered.
        """
        failures = []
        for url in self.urls:
            try:
                status, answer = self._send(url + path, method, body)
            except (OSError, ValueError) as error:
                failures.append(f"no usable answer from {url}: {error}")
                continue
            if status == _NOT_LEADER:
                failures.append(f"{url} is not the leader: list all nodes in ENGRAM_URL, with commas")
            elif status >= _REDIRECTS_START:
                raise RefusedError(f"{url} answered {status}: {answer.get('detail')}", answer.get("code", ""))
            else:
                return answer
        raise HookError("; ".join(failures))

    def store(self, session_id: str, owner: Json, messages: list[Json]) -> int:
        """Append messages, and return how many were new. One whose id is taken or was deleted counts as stored before."""
        path = f"/sessions/{quote(session_id, safe='')}/messages"
        try:
            answer = self.request("POST", path, {"messages": messages, "session": owner})
        except RefusedError as error:
            if error.code == "session_conflict" and "agent_id" in owner:  # it stays in the repository where it began
                return self.store(session_id, {"user_id": owner["user_id"]}, messages)
            if error.code not in {"message_conflict", "message_deleted"}:
                raise
            return sum(self.store(session_id, owner, [each]) for each in messages) if len(messages) > 1 else 0
        return sum(each["status"] == "created" for each in answer["messages"])

    def _send(self, url: str, method: str, body: Json | None) -> tuple[int, Any]:
        headers = {"Content-Type": "application/json", "User-Agent": "engram-hooks"}
        if key := os.environ.get("ENGRAM_KEY", "").strip():
            if not (key.isascii() and key.isprintable()):
                raise HookError(f"ENGRAM_KEY has {len(key)} characters; it takes printable ASCII")
            headers["Authorization"] = f"Bearer {key}"
        data = b"" if body is None else json.dumps(body).encode()
        response = send_request(method, url, headers, data, max(self.deadline_s - monotonic_s(), 0.001))
        if not response.is_json and response.status < _REDIRECTS_START:
            raise ValueError("the response is not JSON")
        return response.status, json.loads(response.body) if response.is_json else {}


def get_configured_urls() -> list[str]:
    """Return the nodes that ENGRAM_URL names.

    Raises:
        HookError: It has something else.
    """
    urls = [url.strip().rstrip("/") for url in os.environ.get("ENGRAM_URL", "").split(",") if url.strip()]
    if any("@" in url or not url.startswith(("http://", "https://")) for url in urls):
        raise HookError("ENGRAM_URL takes addresses such as http://127.0.0.1:3000, with commas and without passwords")
    return urls


def is_server_installed() -> bool:
    """Return whether a local node can be started."""
    return PathFinder.find_spec("engram") is not None


def wait_for_node(start_s_max: float = WAIT_S_MAX, total_s_max: float = 2 * WAIT_S_MAX) -> Node:
    """Return the node, for requests until `total_s_max` from now. Without ENGRAM_URL it is the local one, which is started if necessary.

    Raises:
        NodeStartingError: It does not serve after `start_s_max`, but goes on starting.
        HookError: It does not start; the message has the end of its log.
    """
    began_s, has_started = monotonic_s(), False
    urls = get_configured_urls()
    while not urls:
        has_started |= _ensure_running(may_start=not has_started)
        with suppress(FileNotFoundError):
            urls = [_get_address_path().read_text().strip()]
            break
        if monotonic_s() - began_s > start_s_max:
            raise NodeStartingError(f"the node did not start within {start_s_max} s; see {ensure_folder() / LOG_FILE}")
        time.sleep(POLL_S)
    return Node(urls, began_s + total_s_max)


def _get_address_path() -> Path:
    return ensure_folder() / "data" / "address"


def _ensure_running(*, may_start: bool) -> bool:
    """Start the local node unless one holds the lock, and return whether this call started it."""
    import fcntl  # noqa: PLC0415 - Windows has none, and engram-mcp imports this module there

    with open_private(ensure_folder() / "node.lock", os.O_APPEND) as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
        if not may_start:
            log = (ensure_folder() / LOG_FILE).read_text(errors="replace")
            raise HookError(f"the node ended while it started:\n{log[-LOG_TAIL_CHARACTERS:].strip()}")
        _get_address_path().unlink(missing_ok=True)  # of a node that was killed: another program may have its port
        _start_node(lock.fileno())
    return True


def _start_node(lock: int) -> None:
    """Start a detached node that inherits `lock`, and so holds it for as long as it lives."""
    import subprocess  # noqa: PLC0415 - most hooks start nothing

    if not is_server_installed():
        raise HookError(SERVER_MISSING)
    folder, idle_exit = ensure_folder(), os.environ.get("ENGRAM_HOOKS_IDLE_EXIT") or IDLE_EXIT
    command = [sys.executable, "-P", "-m", "engram", "serve", "--host", "127.0.0.1", "--port", "0"]
    with open_private(folder / LOG_FILE, os.O_TRUNC) as log:
        process = subprocess.Popen(  # noqa: S603 - the arguments are fixed
            [*command, "--data-dir", str(folder / "data"), "--idle-exit", idle_exit],
            cwd=folder,  # a node reads the `.env` of its working directory
            env={"LOG_LEVEL": "warning"}
            | {name: os.environ[name] for name in _INHERITED_VARIABLES if name in os.environ},
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            pass_fds=[lock],
            start_new_session=True,
            umask=0o077,
        )
    os.ftruncate(lock, 0)
    os.write(lock, str(process.pid).encode())
