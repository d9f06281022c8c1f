"""Requests to the node: the one that ENGRAM_URL names, else that of the hooks' folder, which is started on demand."""

import json
import os
from typing import Any, Final
from urllib.parse import quote

from engram_hooks.clock import monotonic_s
from engram_hooks.files import HookError
from engram_hooks.folder_key import KEY_HEADER, format_console_url, split_console_url
from engram_hooks.http_request import send_request
from engram_hooks.local_node import wait_for_address
from engram_hooks.turns import Json

WAIT_S_MAX: Final = 60

_REDIRECTS_START: Final = 300
_NOT_LEADER: Final = 307

_CONTENT_ERRORS: Final = frozenset({"invalid_id", "invalid_value", "malformed_json", "too_large"})


class RefusedError(HookError):
    """The node answered with an error."""

    def __init__(self, message: str, code: str) -> None:
        super().__init__(message)
        self.code = code

    @property
    def is_permanent(self) -> bool:
        """Whether the cause is the content of the request, so that it is useless to send it again."""
        return self.code in _CONTENT_ERRORS or self.code in {"session_conflict", "deleted_meanwhile"}


class Node:
    """One node, or several of a cluster. No request waits beyond `deadline_s`, a time of the monotonic clock."""

    def __init__(self, urls: list[str], deadline_s: float) -> None:
        self._folder_keys = {url.rstrip("/"): key for url, key in map(split_console_url, urls)}
        self.urls = list(self._folder_keys)
        self.deadline_s = deadline_s
        self.has_answered = False

    @property
    def console_urls(self) -> list[str]:
        """The addresses of the consoles. That of a local node has its key, so errors name `urls`."""
        return [format_console_url(url, key) for url, key in self._folder_keys.items()]

    def request(self, method: str, path: str, body: Json | None = None, age_ms: int = 0) -> Any:
        """Return the JSON that the first node answers which is reachable and, for a write, leads.

        Raises:
            RefusedError: It answered with an error.
            HookError: None answered.
        """
        failures = []
        for url in self.urls:
            try:
                status, answer = self._send(url, path, method, body, age_ms)
            except (OSError, ValueError) as error:
                failures.append(f"no usable answer from {url}: {error}")
                continue
            if status == _NOT_LEADER:
                failures.append(f"{url} is not the leader: list all nodes in ENGRAM_URL, with commas")
            elif status >= _REDIRECTS_START:
                raise RefusedError(f"{url} answered {status}: {answer.get('detail')}", answer.get("code", ""))
            else:
                self.has_answered = True
                return answer
        raise HookError("; ".join(failures))

    def store(self, session_id: str, owner: Json, messages: list[Json], age_ms: int = 0) -> int:
        """Append messages, and return how many were new. One whose id is taken or was deleted counts as stored before.

        Raises:
            RefusedError: `deleted_meanwhile`, if their session or user was deleted within `age_ms`.
        """
        path = f"/sessions/{quote(session_id, safe='')}/messages"
        try:
            answer = self.request("POST", path, {"messages": messages, "session": owner}, age_ms)
        except RefusedError as error:
            if error.code == "session_conflict" and "agent_id" in owner:  # it stays in the repository where it began
                return self.store(session_id, {"user_id": owner["user_id"]}, messages, age_ms)
            if error.code not in {"message_conflict", "message_deleted"}:
                raise
            return sum(self.store(session_id, owner, [each], age_ms) for each in messages) if len(messages) > 1 else 0
        return sum(each["status"] == "created" for each in answer["messages"])

    def _send(self, url: str, path: str, method: str, body: Json | None, age_ms: int) -> tuple[int, Any]:
        headers = {"Content-Type": "application/json", "User-Agent": "engram-hooks"}
        if age_ms > 0:
            headers["Engram-Age-Ms"] = str(age_ms)
        if key := os.environ.get("ENGRAM_KEY", "").strip():
            if not (key.isascii() and key.isprintable()):
                raise HookError(f"ENGRAM_KEY has {len(key)} characters; it takes printable ASCII")
            headers["Authorization"] = f"Bearer {key}"
        if folder_key := self._folder_keys[url]:
            if not (folder_key.isascii() and folder_key.isalnum()):
                raise HookError(f"the key after {url} has {len(folder_key)} characters; it takes letters and digits")
            headers[KEY_HEADER] = folder_key
        data = b"" if body is None else json.dumps(body).encode()
        response = send_request(method, url + path, headers, data, max(self.deadline_s - monotonic_s(), 0.001))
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


def wait_for_node(start_s_max: float = WAIT_S_MAX, total_s_max: float = 2 * WAIT_S_MAX) -> Node:
    """Return the node, for requests until `total_s_max` from now. Without ENGRAM_URL it is the local one, which is started if necessary.

    Raises:
        NodeStartingError: It does not serve after `start_s_max`, but goes on starting.
        HookError: It does not start; the message has the end of its log.
    """
    began_s = monotonic_s()
    # A hook does not wait long enough to see a node fail, so it reports the last failure, and does not start one for each prompt.
    urls = get_configured_urls() or [wait_for_address(start_s_max, retries_at_once=start_s_max >= WAIT_S_MAX)]
    return Node(urls, began_s + total_s_max)
