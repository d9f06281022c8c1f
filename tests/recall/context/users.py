"""A user of a real node, for tests of contexts. Texts are model-written."""

import http.client
import json
from collections.abc import Sequence
from itertools import count
from typing import Any
from urllib.parse import urlencode

NOW = "2026-03-20T11:00:00Z"
CHORES = [
    text
    for thing in ("toaster", "doorbell", "lawnmower", "curtain", "radio", "mailbox")
    for state in ("is broken", "looks dusty", "was a bargain", "squeaks")
    for text in (f"the {thing} {state}", "I see.")
]
TRIPS = [
    f"Tell me more about the {place} in {city}, I want to go there on my second trip with the whole family. "
    "We like to walk, we travel by train, and we would rather get up early than stand in a queue for an hour."
    for city in (
        "Rome",
        "Paris",
        "Berlin",
        "London",
        "Prague",
        "Vienna",
        "Lisbon",
        "Oslo",
        "Riga",
        "Bern",
        "Sofia",
        "Cork",
    )
    for place in (
        "museums",
        "parks",
        "bridges",
        "theatres",
        "markets",
        "churches",
        "towers",
        "zoos",
        "lakes",
        "castles",
    )
]
"""With these, a memory is too long to be shown whole."""
_numbers = count()


class User:
    """Somebody with a memory of their own, which by default begins with talk about chores."""

    def __init__(self, connection: http.client.HTTPConnection, background: Sequence[str] = CHORES) -> None:
        self._connection = connection
        self.user_id = f"user{next(_numbers)}"
        if background:
            self.store_conversation("01-05", *background)

    def call(self, method: str, path: str, body: object = None) -> Any:
        self._connection.request(
            method, path, None if body is None else json.dumps(body), {"Content-Type": "application/json"}
        )
        response = self._connection.getresponse()
        text = response.read()
        assert response.status < 300, text
        return json.loads(text) if text else None

    def store_conversation(self, day: str, *texts: str) -> None:
        """Store a conversation of 2026 in which user and assistant take turns."""
        self.store(day, [{"role": ("user", "assistant")[n % 2], "content": text} for n, text in enumerate(texts)])

    def store(self, day: str, messages: Sequence[dict[str, Any]]) -> None:
        stamped = [{**each, "id": f"m{n}", "timestamp": f"2026-{day}T10:00:00Z"} for n, each in enumerate(messages)]
        body = {"messages": stamped, "session": {"user_id": self.user_id}}
        self.call("POST", f"/sessions/{self.user_id}-{day}/messages", body)

    def context(self, query: str, **parameters: object) -> Any:
        defaults = {"user_id": self.user_id, "query": query, "max_tokens": 2000, "now": NOW, "explain": "true"}
        query_parameters = {name: value for name, value in (defaults | parameters).items() if value is not None}
        return self.call("GET", f"/context?{urlencode(query_parameters)}")

    def say(self, at: str, *messages: str | dict[str, Any], chat: str | None = None) -> str:
        """Store turns at a time of 2026, such as "03-20T09:00", and return the path of their chat; by default a new one."""
        chat = chat or f"/sessions/chat{next(_numbers)}"
        rows = [
            {"role": ("user", "assistant")[n % 2], "timestamp": f"2026-{at}:00Z"}
            | ({"content": each} if isinstance(each, str) else each)
            for n, each in enumerate(messages)
        ]
        owner = {"session": {"user_id": self.user_id}} if chat.startswith("/sessions") else {}
        self.call("POST", f"{chat}/messages", {"messages": rows, **owner})
        return chat

    def ask(self, question: str, chat: str | None = None, **options: object) -> Any:
        """Return the prompt for a question, with all its messages as `text`. A new chat is deleted afterwards."""
        path = self.say("03-20T11:00", question, chat=chat)
        prompt = self.call("POST", f"{path}/prompt", {"now": NOW, "explain": True, **options})
        if chat is None:
            self.call("DELETE", path)
        assert prompt["tokens"] <= prompt["max_tokens"]
        return prompt | {"text": "\n".join(each["content"] or "" for each in prompt["arguments"]["messages"])}

    def search(self, query: str, **options: object) -> Any:
        return self.call("POST", "/search", {"user_id": self.user_id, "query": query, "now": NOW, **options})


def reasons_by_excerpt(context: Any) -> dict[str, tuple[str, str | None]]:
    """Return the reason and the anchor's id of each memory, by its excerpt."""
    return {
        each["excerpt"]: (each["reason"], each["anchor"] and each["anchor"]["id"])
        for each in context["explain"]["candidates"]
        if each["outcome"] == "memory"
    }


def memory_items(context: Any) -> Any:
    return next(part["items"] for part in context["sections"] if part["name"] == "memories")
