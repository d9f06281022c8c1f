"""A memory over HTTP as the quality benchmarks use it: one connection, one request at a time.

Requests to a server that is not ready (503) are retried; all requests are idempotent, since messages have ids.
"""

import http.client
import json
import re
import time
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple
from urllib.parse import quote, urlencode, urlsplit

Json = Any

TRIES_MAX = 10
WAIT_S = 0.25
"""Pause before the first retry, doubled before each further one, up to `WAIT_S_MAX`."""
WAIT_S_MAX = 2.0

BATCH_MESSAGES_MAX = 100
BATCH_CHARACTERS_MAX = 256 * 1024
"""Characters in one request: a body may have 2 MiB, and a character has up to 6 bytes in JSON."""

MESSAGE_SECTIONS = frozenset({"memories", "conversation"})
"""The sections of a context that hold messages; the others hold facts and summaries."""

EMBEDDER_COUNT = re.compile(r'^engram_memory_embedding_duration_seconds_count\{model="([^"]+)"\}', re.MULTILINE)
RSS_GAUGE = "process_resident_memory_bytes"

OK, NO_CONTENT, REDIRECT, UNAVAILABLE = 200, 204, 307, 503


class ServerError(Exception):
    """The server refused a request, or did not answer; the message has the reason."""


class Message(NamedTuple):
    """A message to write; `timestamp` in RFC 3339."""

    message_id: str
    role: str
    content: str
    timestamp: str | None

    def to_json(self) -> dict[str, str]:
        """Return the message as an object for JSON."""
        fields = {"id": self.message_id, "role": self.role, "content": self.content}
        return fields if self.timestamp is None else {**fields, "timestamp": self.timestamp}


class Hit(NamedTuple):
    """A message that was found; the predecessor gave no id."""

    message_id: str | None
    text: str
    score: float


class Context(NamedTuple):
    """What a memory gives for a prompt. The predecessor gave its text alone: no ids, and 0 tokens."""

    text: str
    message_ids: frozenset[str] | None
    """Ids of the messages in it, both memories and those of the conversation."""
    tokens: int
    memories_tokens: int = 0
    """Tokens of the memories alone."""


class HttpClient:
    """Requests to one server, over one connection that is kept."""

    def __init__(self, url: str, timeout_s: float) -> None:
        self._url = url
        self._timeout_s = timeout_s
        self._connection: http.client.HTTPConnection | None = None

    def send(
        self, method: str, path: str, body: Json = None, headers: Mapping[str, str] | None = None
    ) -> tuple[int, bytes]:
        """Return the status and the body of the answer, also of an error.

        Raises:
            RefusedError: There is no answer.
        """
        data = None if body is None else json.dumps(body).encode()
        all_headers = {**({} if data is None else {"Content-Type": "application/json"}), **(headers or {})}
        is_new = self._connection is None
        try:
            return self._send(method, path, data, all_headers)
        except (OSError, http.client.HTTPException) as error:
            self.close()
            if is_new:
                raise ServerError(f"{self._url} cannot be reached: {_describe_error(error)}") from None
        try:
            return self._send(method, path, data, all_headers)  # the server had closed the idle connection
        except (OSError, http.client.HTTPException) as error:
            self.close()
            raise ServerError(f"{self._url} does not answer: {_describe_error(error)}") from None

    def switch_url(self, url: str) -> None:
        """Send everything to another server from now on."""
        self.close()
        self._url = url

    def close(self) -> None:
        """Close the connection."""
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def _send(self, method: str, path: str, data: bytes | None, headers: Mapping[str, str]) -> tuple[int, bytes]:
        parts = urlsplit(self._url)
        if self._connection is None:
            kind = http.client.HTTPSConnection if parts.scheme == "https" else http.client.HTTPConnection
            self._connection = kind(parts.hostname or "", parts.port, timeout=self._timeout_s)
        self._connection.request(method, parts.path + path, data, dict(headers))
        response = self._connection.getresponse()
        body = response.read()
        if response.status == REDIRECT:
            return response.status, (response.headers["Location"] or "").encode()
        return response.status, body


class MemoryClient:
    """A memory server."""

    def __init__(self, url: str, timeout_s: float) -> None:
        self._http = HttpClient(url, timeout_s)
        self.url = url

    def close(self) -> None:
        """Close the connection."""
        self._http.close()

    def open_session(self, session_id: str, user_id: str | None = None) -> str:
        """Return an empty session's id: this one, or another if the server makes its own."""
        self.delete_session(session_id)  # of a run that was killed
        params = {"session_id": session_id, **({} if user_id is None else {"user_id": user_id})}
        return str(json.loads(self._request("POST", "/sessions", params))["session_id"])

    def delete_session(self, session_id: str) -> None:
        """Delete a session, if it exists."""
        self._request("DELETE", _session_path(session_id))

    def write(self, session_id: str, messages: Sequence[Message]) -> None:
        """Write messages in batches; each is a request of its own."""
        for batch in _split_into_batches(messages):
            self._request(
                "POST", _session_path(session_id, "/messages"), {"messages": [message.to_json() for message in batch]}
            )

    def write_one(self, session_id: str, message: Message) -> None:
        """Write one message in a request of its own."""
        self._request("POST", _session_path(session_id, "/messages"), message.to_json())

    def search(self, session_id: str, query: str, top_k: int, now: str | None) -> list[Hit]:
        """Return what is found, best first."""
        params = {"query": query, "top_k": top_k, **({} if now is None else {"now": now})}
        hits = json.loads(self._request("POST", _session_path(session_id, "/search"), params))["results"]
        return [Hit(hit.get("id"), hit["text"], float(hit["score"])) for hit in hits]

    def context(self, session_id: str, query: str, max_tokens: int, now: str | None) -> Context:
        """Return the context for a question."""
        params = {"query": query, "max_tokens": max_tokens, **({} if now is None else {"now": now})}
        response = json.loads(self._request("GET", _session_path(session_id, f"/context?{urlencode(params)}")))
        memories = [part["tokens"] for part in response.get("sections", ()) if part["name"] == "memories"]
        return Context(str(response["context"]), _message_ids(response), int(response.get("tokens", 0)), sum(memories))

    def learning_status(self) -> Json:
        """Return the response of `GET /learning`."""
        return json.loads(self._request("GET", "/learning"))

    def set_learning(self, *, is_enabled: bool) -> None:
        """Turn learning on or off."""
        self._request("PATCH", "/learning", {"enabled": is_enabled})

    def learn(self, session_id: str, wait_s: int) -> Json:
        """Have the model read a session's unread messages, beginning batches for `wait_s`; return the progress."""
        return json.loads(self._request("POST", _session_path(session_id, f"/learn?wait={wait_s}")))

    def count_notes(self, session_id: str) -> int:
        """Return the number of a session's current notes."""
        count, query = 0, ""
        while True:
            page = json.loads(self._request("GET", _session_path(session_id, f"/notes{query}")))
            count += len(page["notes"])
            if page["next_cursor"] is None:
                return count
            query = f"?{urlencode({'cursor': page['next_cursor']})}"

    def read_counters(self, series: Sequence[str]) -> list[int]:
        """Return counters of `/metrics`, each named with its labels. One that has not counted yet is 0."""
        values = dict(line.rpartition(" ")[::2] for line in self._request("GET", "/metrics").decode().splitlines())
        return [int(float(values.get(name, 0))) for name in series]

    def read_gauge(self, name: str) -> float:
        """Return the value of a gauge in `/metrics`.

        Raises:
            RefusedError: It has no such gauge.
        """
        for line in self._request("GET", "/metrics").decode().splitlines():
            parts = line.split()
            if line.startswith(name) and len(parts) == 2:  # noqa: PLR2004 - a name and a value
                return float(parts[1])
        raise ServerError(f"{self.url}/metrics has no gauge {name}: name one with --queue-metric-name")

    def rss_mb(self) -> float | None:
        """Return the memory that the server has resident, in 10**6 bytes; None if `/metrics` does not say."""
        try:
            return round(self.read_gauge(RSS_GAUGE) / 1e6, 1)
        except ServerError:
            return None

    def embedder_name(self) -> str:
        """Return the name of the model that the server embeds with; empty if `/metrics` does not say."""
        models = EMBEDDER_COUNT.findall(self._request("GET", "/metrics").decode())
        return ", ".join(dict.fromkeys(models))

    def wait_until_healthy(self, timeout_s: float) -> None:
        """Wait until the server is healthy.

        Raises:
            RefusedError: It is not, after `timeout_s`.
        """
        until_s = time.perf_counter() + timeout_s
        while True:
            try:
                if self._http.send("GET", "/health")[0] == OK:
                    return
                problem = "is not healthy"
            except ServerError as error:
                problem = str(error)
            if time.perf_counter() > until_s:
                raise ServerError(f"no healthy server at {self.url} after {timeout_s:g} s: {problem}")
            time.sleep(0.1)

    def wait_until_embedded(self, gauge: str, *, timeout_s: float, settle_s: float | None, poll_s: float) -> None:
        """Wait until no message waits for a vector: until the gauge was 0 or less for `settle_s` without a break.

        None: for two seconds if it was above 0 before, else the first value is enough, because engram's gauge counts all
        unfinished messages.

        Raises:
            RefusedError: Some still do after `timeout_s`.
        """
        until_s = time.perf_counter() + timeout_s
        settled_from_s: float | None = None
        need_s = 0.0 if settle_s is None else settle_s
        while True:
            waiting = self.read_gauge(gauge)
            now_s = time.perf_counter()
            if waiting > 0:
                settled_from_s = None
                need_s = 2.0 if settle_s is None else settle_s
            else:
                settled_from_s = now_s if settled_from_s is None else settled_from_s
                if now_s - settled_from_s >= need_s:
                    return
            if now_s > until_s:
                raise ServerError(f"{waiting:g} messages still wait for a vector after {timeout_s:g} s")
            time.sleep(poll_s)

    def _request(self, method: str, path: str, body: Json = None) -> bytes:
        wait_s = WAIT_S
        for tries_left in reversed(range(TRIES_MAX)):
            status, response = self._http.send(method, path, body)
            if status in {OK, NO_CONTENT}:
                return response
            if status not in {REDIRECT, UNAVAILABLE} or not tries_left:
                raise ServerError(
                    f"{method} {path.partition('?')[0]} was answered with {status}: {_parse_error_detail(response)}"
                )
            if status == REDIRECT:
                leader = urlsplit(response.decode())
                self._http.switch_url(f"{leader.scheme}://{leader.netloc}")
            else:
                time.sleep(wait_s)
                wait_s = min(2 * wait_s, WAIT_S_MAX)
        raise AssertionError("the last try returns or raises")


def _message_ids(response: Json) -> frozenset[str] | None:
    if "sections" not in response:
        return None
    return frozenset(
        item["id"] for part in response["sections"] if part["name"] in MESSAGE_SECTIONS for item in part["items"]
    )


def _split_into_batches(messages: Sequence[Message]) -> Iterator[Sequence[Message]]:
    batch: list[Message] = []
    for message in messages:
        characters = sum(len(one.content) for one in batch) + len(message.content)
        if batch and (len(batch) == BATCH_MESSAGES_MAX or characters > BATCH_CHARACTERS_MAX):
            yield batch
            batch = []
        batch.append(message)
    if batch:
        yield batch


def _session_path(session_id: str, rest: str = "") -> str:
    return f"/sessions/{quote(session_id, safe='')}{rest}"


def _describe_error(error: Exception) -> str:
    return str(error) or type(error).__name__


def _parse_error_detail(response: bytes) -> str:
    """Return the detail in the body of an error."""
    try:
        return str(json.loads(response)["detail"])
    except ValueError, KeyError, TypeError:
        return response[:300].decode(errors="replace")
