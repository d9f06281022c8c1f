"""Runs situations on a real node: writes the messages, waits for summaries, and fetches the contexts that an agent gets."""

import http.client
import itertools
import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final
from urllib.parse import quote, urlencode

from tests.everyday.situation import Entry, Session, Situation
from tests.server_process import ServerProcess

Json = dict[str, Any]

BATCH_MAX: Final = 500

SECTIONS: Final = {"core": "facts", "summaries": "summary"}
"""Maps section names in a response to the names that situation files use, where they differ."""


@dataclass(frozen=True, slots=True)
class ReceivedContext:
    """A context as an agent received it."""

    recall: str
    budget: int
    text: str
    texts_by_section: Mapping[str, Sequence[str]]
    """For each section, the full texts of the items that it includes in whole or in part."""
    asides: int
    """The number of memories that are unrelated filler."""


class NodeClient:
    """A client that sends all requests to a server over one connection."""

    def __init__(self, server: ServerProcess) -> None:
        self._server = server
        self._connection = http.client.HTTPConnection("127.0.0.1", server.port, timeout=60)

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()

    def request(self, method: str, path: str, body: Json | None = None) -> tuple[int, Json]:
        """Send a request, and return the status and JSON body of the response.

        Raises:
            AssertionError: The node rejected the request with a status other than 409.
        """
        sent = None if body is None else json.dumps(body).encode()
        self._connection.request(method, path, sent, {"Content-Type": "application/json"})
        response = self._connection.getresponse()
        received = response.read()
        assert response.status < 300 or response.status == 409, (
            f"{method} {path}: {response.status} {received.decode()}"
        )
        return response.status, json.loads(received or b"{}")

    def wait_summarized(self, path: str) -> None:
        """Wait until all but the newest messages of a session are summarized."""
        while self.request("POST", f"{path}/consolidate")[0] != 409:
            self._server.leave_alone()


class SituationRun:
    """One run of a situation on a node. It starts on construction and finishes when its contexts are read.

    A node needs seconds to summarize, so it is best to start situations with summaries first and read their contexts last.
    """

    def __init__(self, node: NodeClient, situation: Situation) -> None:
        self._node = node
        self._situation = situation
        self._calls = itertools.count(1)
        self._called: list[str] = []
        self._texts: dict[str, str] = {}
        """What was written, by its id."""
        self._asides: set[str] = set()
        self._entries_before_summary = situation.entries[: situation.summarized]
        self._write(self._entries_before_summary)
        if situation.summarized is not None:
            self._node.request("POST", f"{self._session_path(self._entries_before_summary[-1].session)}/consolidate")

    def contexts(self) -> Iterator[ReceivedContext]:
        """Yield the context in every budget that the situation is judged in."""
        if self._situation.summarized is not None:
            self._wait_summarized(self._session_path(self._entries_before_summary[-1].session))
            self._write(self._situation.entries[self._situation.summarized :])
        for budget in self._situation.budgets:
            yield self._fetch_context(budget, "strict")

    def broad_contexts(self) -> Iterator[ReceivedContext]:
        """After `contexts`, yield the text for every budget with guesses, as a node gives it by default."""
        for budget in self._situation.budgets:
            yield self._fetch_context(budget, "broad")

    def _session_path(self, session: Session) -> str:
        return f"/sessions/{quote(self._unique_id(session.name), safe='')}"

    def _unique_id(self, name: str) -> str:
        """Return an id for a session, user or agent that is unique to this situation."""
        return f"{self._situation.title}: {name}"

    def _write(self, entries: Sequence[Entry]) -> None:
        for session, group in itertools.groupby(entries, lambda entry: entry.session):
            self._write_to(session, list(group))

    def _write_to(self, session: Session, entries: Sequence[Entry]) -> None:
        owner = {"user_id": self._unique_id(session.user)}
        if session.agent:
            owner["agent_id"] = self._unique_id(session.agent)
        for is_fact, group in itertools.groupby(entries, lambda entry: entry.role == "pinned"):
            written = list(group)
            if is_fact:
                for entry in written:
                    fact = {"id": self._register_text(entry), "fact": entry.text, "session": owner}
                    self._node.request("PUT", f"{self._session_path(session)}/core-memory", fact)
                continue
            messages = [self._build_message(entry) for entry in written]
            for first in range(0, len(messages), BATCH_MAX):
                batch = {"messages": messages[first : first + BATCH_MAX], "session": owner}
                self._node.request("POST", f"{self._session_path(session)}/messages", batch)

    def _register_text(self, entry: Entry) -> str:
        entry_id = f"{self._unique_id(str(len(self._texts)))}"
        self._texts[entry_id] = entry.text
        if entry.is_filler:
            self._asides.add(entry_id)
        return entry_id

    def _build_message(self, entry: Entry) -> Json:
        """Return the entry as a chat API message. A tool result is matched to the earliest call that has no result yet."""
        message: Json = {"id": self._register_text(entry), "timestamp": entry.at.isoformat()}
        if entry.role == "calls":
            name, _, arguments = entry.text.partition(" ")
            call_id = f"call_{next(self._calls)}"
            self._called.append(call_id)
            function = {"name": name, "arguments": arguments or "{}"}
            call = {"id": call_id, "type": "function", "function": function}
            return message | {"role": "assistant", "content": None, "tool_calls": [call]}
        if entry.role == "tool" and self._called:
            message["tool_call_id"] = self._called.pop(0)
        if entry.name:
            message["name"] = entry.name
        return message | {"role": entry.role, "content": entry.text}

    def _wait_summarized(self, path: str) -> None:
        self._node.wait_summarized(path)
        _, listed = self._node.request("GET", f"{path}/summaries?limit=200")
        self._texts |= {summary["id"]: summary["text"] for summary in listed["summaries"]}

    def _fetch_context(self, budget: int, recall: str) -> ReceivedContext:
        session = self._situation.query_session
        parameters = {"max_tokens": str(budget), "recall": recall, "now": self._situation.query_time.isoformat()}
        if self._situation.query:
            parameters["query"] = self._situation.query
        if any(entry.session == session for entry in self._situation.entries):
            parameters["scope"] = self._situation.scope
            path = f"{self._session_path(session)}/context"
        else:
            path = "/context"
            parameters["user_id"] = self._unique_id(session.user)
        _, response = self._node.request("GET", f"{path}?{urlencode(parameters)}")
        return self._parse_context(response, budget, recall)

    def _parse_context(self, response: Json, budget: int, recall: str) -> ReceivedContext:
        ids = {section["name"]: [item["id"] for item in section["items"]] for section in response["sections"]}
        texts_by_section = {
            SECTIONS.get(name, name): [self._texts.get(one, "") for one in items] for name, items in ids.items()
        }
        asides = len(self._asides.intersection(ids.get("memories", ())))
        return ReceivedContext(recall, budget, response["context"], texts_by_section, asides)
