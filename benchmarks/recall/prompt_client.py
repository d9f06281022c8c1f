"""Uses a node as a chat app does: stores a user's earlier chats, and gets the prompt of a new one."""

import json
import re
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple
from urllib.request import Request, urlopen
from uuid import uuid4

from rich.console import Console

from benchmarks.recall.datasets import STEP

Json = Any

PROMPT_DELAY: Final = timedelta(minutes=2)
"""From the first message of a new chat to its prompt."""

TRIES_MAX: Final = 5
"""Of a prompt that is degraded, as when a busy machine holds up the recall model."""


class Prompt(NamedTuple):
    """What a model gets for a request."""

    text: str
    """Its turns, without the system message."""
    recalled: Sequence[Json]
    """The items that are not of the running chat."""
    duration_s: float


class PromptClient:
    """A client of one node."""

    def __init__(self, url: str) -> None:
        self._url = url

    def call(self, method: str, path: str, body: Json = None) -> bytes:
        """Send a request, and return the body of the response."""
        data, kind = (
            (body.encode(), "text/plain") if isinstance(body, str) else (json.dumps(body).encode(), "application/json")
        )
        request = Request(self._url + path, None if body is None else data, {"Content-Type": kind}, method=method)
        with urlopen(request, timeout=300) as response:
            return bytes(response.read())

    def write(self, session_id: str, user_id: str, began: datetime, messages: Sequence[Json]) -> None:
        """Store a chat."""
        rows = [{"timestamp": (began + number * STEP).isoformat(), **each} for number, each in enumerate(messages)]
        self.call("POST", f"/sessions/{session_id}/messages", {"messages": rows, "session": {"user_id": user_id}})

    def wait_for_vectors(self) -> None:
        """Return when the recall model has read everything."""
        with Console(stderr=True).status("") as status:
            while pending := re.findall(rb"\nengram_recall_vectors_pending ([1-9]\d*)", self.call("GET", "/metrics")):
                status.update(f"{int(pending[0])} texts wait for the recall model")
                time.sleep(1)

    def ask(self, user_id: str, now: datetime, turns: Sequence[Json], **options: object) -> Prompt:
        """Return the prompt of a new chat, which is then deleted."""
        with self.open_chat(user_id, now, turns) as session_id:
            return _parse_prompt(*self.fetch_prompt(session_id, now, **options))

    @contextmanager
    def open_chat(self, user_id: str, now: datetime, turns: Sequence[Json]) -> Iterator[str]:
        """Yield the id of a new chat, which is then deleted, so that no later request recalls it."""
        session_id = uuid4().hex
        self.write(session_id, user_id, now, turns)
        try:
            yield session_id
        finally:
            self.call("DELETE", f"/sessions/{session_id}")

    def fetch_prompt(self, session_id: str, began: datetime, **options: object) -> tuple[Json, float]:
        """Return the response with a chat's prompt, and the seconds that it took.

        Raises:
            TimeoutError: Every try was degraded, so a figure would not be that of a working node.
        """
        body = {"now": (began + PROMPT_DELAY).isoformat(), **options}
        for _ in range(TRIES_MAX):
            started_s = time.perf_counter()
            response = json.loads(self.call("POST", f"/sessions/{session_id}/prompt", body))
            if not response.get("degraded"):
                return response, time.perf_counter() - started_s
            time.sleep(1)
        raise TimeoutError(f"a prompt was degraded in {TRIES_MAX} tries: leave the recall model a free core")


def _parse_prompt(response: Json, duration_s: float) -> Prompt:
    turns = [each["content"] for each in response["arguments"]["messages"] if each["role"] != "system"]
    recalled = [item for each in response["sections"] if each["name"] != "conversation" for item in each["items"]]
    return Prompt("\n\n".join(turns), recalled, duration_s)
