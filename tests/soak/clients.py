"""Clients that use a node as agents do, each with a few sessions of its own, and check its guarantees immediately."""

import asyncio
import random
from collections import deque
from collections.abc import Sequence

import msgspec

from benchmarks.measurement.http_connection import HttpResponse, build_request
from benchmarks.measurement.random_conversations import ConversationGenerator
from tests.cluster.http_requests import format_response
from tests.projection_drill.expectations import ExpectedMessage, ExpectedSession
from tests.soak import notes, readings, sessions
from tests.soak.readings import ReadCheck
from tests.soak.sessions import PastState, Session
from tests.soak.stream import WriteNotifier
from tests.soak.tally import SoakCounters
from tests.soak.wire import RequestAbandonedError, RequestPacer, RetryingClient, get_log_index

SESSIONS = 3
MESSAGES_MAX = (20, 120)
"""The range of message counts at which a session is deleted; small enough that a page can hold all its messages."""
FACTS_MAX = 8
BATCH_MAX = 8
LONG_SENTENCES = (50, 400)
FORGOTTEN_WORDS_MAX = 30

WRITE_WEIGHTS = {
    "append": 30,
    "batch": 5,
    "long": 0.7,
    "pin": 6,
    "unpin": 4,
    "delete": 5,
    "again": 4,
    "hang-up": 2,
    "half": 1,
    "correct note": 2,
    "delete note": 2,
}
WRITE_SHARE = 0.4


class Client:
    """One simulated user, who is the only writer of its sessions."""

    def __init__(
        self,
        number: int,
        seed: int,
        ports: Sequence[int],
        pace: RequestPacer,
        tally: SoakCounters,
        journal: WriteNotifier,
    ) -> None:
        self.user_id = f"user-{number}"
        self._number = number
        self._ports = ports
        self._tally = tally
        self._journal = journal
        self._rng = random.Random(f"{seed} client {number}")
        self._generator = ConversationGenerator(self._rng.randrange(2**32))
        self._http = RetryingClient(pace, tally)
        self._sessions: list[Session] = []
        self._forgotten: deque[str] = deque(maxlen=FORGOTTEN_WORDS_MAX)
        """The unique words of deleted messages."""
        self._count = 0
        self._port = ports[number % len(ports)]
        """The port of the node that acknowledged the last write, and therefore has all of this client's writes."""
        self._index = 0
        """The log index of the last acknowledged write; a node must have applied it before serving a read."""

    async def run(self, stopping: asyncio.Event) -> None:
        """Write and read until `stopping` is set."""
        try:
            while not stopping.is_set():
                try:
                    await self._step()
                except (
                    RequestAbandonedError
                ):  # what became of the write is not known: these sessions say nothing any more
                    self._sessions.clear()
                    self.user_id += "x"
        finally:
            self._http.close()

    async def _step(self) -> None:
        if len(self._sessions) < SESSIONS:
            await self._create_session()
        session = self._rng.choice(self._sessions)
        if len(session.expected.messages) >= session.messages_max:
            await self._forget(session)
        elif self._rng.random() < WRITE_SHARE:
            await self._write_randomly(session)
            await self._read(session)
        else:
            await self._read(session)
            if self._rng.random() < 0.05:
                await self._read_outside_session()

    async def _create_session(self) -> None:
        self._count += 1
        session_id = f"s-{self._number}-{self._count}"
        body = {"session_id": session_id, "user_id": self.user_id, "agent_id": f"agent-{self._number % 3}"}
        session = Session(ExpectedSession(session_id), self._rng.randint(*MESSAGES_MAX))
        await self._write(session, "begin", "POST", "/sessions", body)
        session.first_index = session.expected.log_index
        session.expected.exists = True
        self._sessions.append(session)

    async def _write_randomly(self, session: Session) -> None:
        """Perform a random write; if the chosen kind is not possible yet, append a message instead."""
        (what,) = self._rng.choices(list(WRITE_WEIGHTS), list(WRITE_WEIGHTS.values()))
        expected = session.expected
        if what == "pin" and len(expected.facts) < FACTS_MAX:
            await self._pin(session)
        elif what == "unpin" and expected.facts:
            fact_id = self._rng.choice(list(expected.facts))
            await self._write(session, "unpin", "DELETE", session.path(f"/core-memory/{fact_id}"))
            del expected.facts[fact_id]
        elif what == "delete" and expected.messages:
            await self._delete(session, self._rng.choice(list(expected.messages)))
        elif what == "again" and expected.messages:
            await self._resend(session, self._rng.choice(list(expected.messages)))
        elif what in {"correct note", "delete note"} and session.notes:
            await self._edit_note(session, what)
        else:
            await self._append(session, what)
        session.past.append(PastState(expected.log_index, tuple(expected.messages)))

    async def _append(self, session: Session, what: str) -> None:
        count = self._rng.randint(2, BATCH_MAX) if what == "batch" else 1
        new_messages = dict(self._next_message(session, number, is_long=what == "long") for number in range(count))
        drafts = [_build_draft(key, message) for key, message in new_messages.items()]
        body = drafts[0] if count == 1 else {"messages": drafts}
        path = session.path("/messages")
        if what in {"hang-up", "half"}:
            request = build_request("POST", path, body)
            cut = len(request) if what == "hang-up" else len(request) - 10
            await self._http.send_and_disconnect(what, self._port, request[:cut], self._rng.uniform(0, 0.05))
        await self._write(session, "write many" if count > 1 else "write", "POST", path, body)
        session.expected.messages |= new_messages
        self._journal.notify_written(session.expected.session_id, new_messages)

    def _next_message(self, session: Session, number: int, *, is_long: bool) -> tuple[str, ExpectedMessage]:
        self._count += 1
        message_id = f"m{self._count}"
        sentences = self._rng.randint(*LONG_SENTENCES) if is_long else 1
        text = "\n".join(self._generator.text() for _ in range(sentences))
        role = "assistant" if (len(session.expected.messages) + number) % 2 else "user"
        can_have_note = role == "user" and not is_long  # the model reads only the beginning of a long message
        end = notes.plan_note(session, message_id, self._rng) if can_have_note else session.unique_word(message_id)
        return message_id, ExpectedMessage(role, f"{text} {end}")

    async def _edit_note(self, session: Session, what: str) -> None:
        """Have the model read the session, check that all notes are there, and correct or delete one."""
        progress = await self._write(session, "learn", "POST", session.path("/learn?after=0"))
        recorded = msgspec.json.decode(progress.body)
        if recorded["pending_messages"]:  # the leader has changed, or the machine is busy
            return
        session.read_ids = set(session.expected.messages)
        problem = notes.check_notes([session], {"notes": recorded["notes"], "next_cursor": None})
        self._tally.record_check("a message that was read has its note", problem)
        if problem is not None:
            return
        note = self._rng.choice(recorded["notes"])
        owner_path = self._rng.choice((session.path(), f"/users/{self.user_id}"))
        path, message_id = f"{owner_path}/notes/{note['id']}", note["message_id"]
        if what == "delete note":
            await self._write(session, what, "DELETE", path)
            del session.notes[message_id]
        else:
            self._count += 1
            text = f"Correction {self._count} of {session.unique_word(message_id)}"
            await self._write(session, what, "PATCH", path, {"text": text})
            session.notes[message_id] = text
        await self._check_user_notes(session)

    async def _check_user_notes(self, session: Session) -> None:
        await self._run_read_check(session, readings.build_user_notes_check(self.user_id, self._sessions))

    async def _pin(self, session: Session) -> None:
        self._count += 1
        fact_id = f"f{self._count}"
        fact = f"{self._generator.query()} {fact_id}"
        await self._write(session, "pin", "PUT", session.path("/core-memory"), {"id": fact_id, "fact": fact})
        session.expected.facts[fact_id] = fact

    async def _resend(self, session: Session, message_id: str) -> None:
        """Resend an existing message, and check that it is stored only once."""
        before = session.expected.log_index
        body = {"messages": [_build_draft(message_id, session.expected.messages[message_id])]}
        response = await self._write(session, "write again", "POST", session.path("/messages"), body)
        session.expected.log_index = max(before, session.expected.log_index)  # it is that of the first time
        problem = None if b'"duplicate"' in response.body else format_response(response)
        self._tally.record_check("the same id adds nothing", problem)
        await self._run_read_check(session, readings.build_counts_check(session, self._rng, ""))

    async def _delete(self, session: Session, message_id: str) -> None:
        self._journal.notify_forgotten(session.expected.session_id, [message_id])
        await self._write(session, "delete", "DELETE", session.path(f"/messages/{message_id}"))
        del session.expected.messages[message_id]
        session.notes.pop(message_id, None)
        self._forgotten.append(session.unique_word(message_id))
        await self._search_for_forgotten(session)
        await self._check_user_notes(session)

    async def _forget(self, session: Session) -> None:
        """Delete a whole session."""
        expected = session.expected
        self._journal.notify_forgotten(expected.session_id, list(expected.messages))
        await self._write(session, "delete session", "DELETE", session.path())
        self._forgotten.extend(session.unique_word(key) for key in list(expected.messages)[-5:])
        self._sessions.remove(session)
        expected.forget()
        response, _ = await self._http.send("session", self._port, build_request("GET", session.path()))
        self._tally.record_check(
            "a deleted session is gone", None if response.status == 404 else format_response(response)
        )
        if self._sessions:
            await self._search_for_forgotten(self._sessions[0])
            await self._check_user_notes(self._sessions[0])

    async def _search_for_forgotten(self, session: Session) -> None:
        """Search all of the user's sessions for the word of a deleted message."""
        query = {"query": self._forgotten[-1], "scope": "user", "top_k": 50}
        path = session.path("/search")
        await self._run_read_check(
            session, ReadCheck("search", "deleted text is not found", path, lambda _: None, query)
        )

    async def _read(self, session: Session) -> None:
        """Perform a random kind of read, and sometimes disconnect before the response."""
        (build_check,) = self._rng.choices(list(readings.READ_WEIGHTS), list(readings.READ_WEIGHTS.values()))
        read_check = build_check(session, self._rng, self._generator.query())
        if self._rng.random() < 0.02:
            request = build_request("GET" if read_check.body is None else "POST", read_check.path, read_check.body)
            await self._http.send_and_disconnect(
                "hang-up", self._rng.choice(self._ports), request, self._rng.uniform(0, 0.03)
            )
        await self._run_read_check(session, read_check)

    async def _read_outside_session(self) -> None:
        """Perform a read that is not tied to a session."""
        session = self._rng.choice(self._sessions)
        owned = readings.build_session_list_check(self.user_id, [each.expected.session_id for each in self._sessions])
        first = readings.build_sessionless_context_check(self.user_id, self._generator.query())
        await self._run_read_check(session, self._rng.choice((owned, first, readings.build_metrics_check())))

    async def _run_read_check(self, session: Session, read_check: ReadCheck) -> None:
        """Read on the writing connection, on another connection or from another node, and check the response."""
        others = [port for port in self._ports if port != self._port]
        where = self._rng.choice(("the same connection", "another connection", *(["another node"] if others else [])))
        port, headers = self._port, {}
        if where == "another node":
            port, headers = self._rng.choice(others), {"Engram-Min-Index": str(self._index)}
        method = "GET" if read_check.body is None else "POST"
        lane = int(where == "another connection")
        request = build_request(method, read_check.path, read_check.body, headers)
        response, _ = await self._http.send(read_check.kind, port, request, lane=lane)
        problem = read_check.check(response)
        self._tally.record_check(
            read_check.promise, None if problem is None else f"{method} {read_check.path} on {where}: {problem}"
        )
        self._tally.record_check(
            "what was deleted is in no answer", sessions.check_forgotten_absent(self._forgotten, response.body)
        )

    async def _write(self, session: Session, kind: str, method: str, path: str, body: object = None) -> HttpResponse:
        """Send a write, following redirects to the leader, and return its acknowledgement.

        Raises:
            RequestAbandonedError: The write was rejected.
        """
        port = self._rng.choice(self._ports) if self._rng.random() < 0.05 else self._port
        response, self._port = await self._http.send(kind, port, build_request(method, path, body))
        if response.status not in {200, 204}:
            self._tally.record_violation(f"{method} {path} was answered {format_response(response)}")
            raise RequestAbandonedError
        session.expected.log_index = get_log_index(response)
        self._index = max(self._index, session.expected.log_index)
        return response


def _build_draft(message_id: str, message: ExpectedMessage) -> dict[str, str]:
    return {"id": message_id, "role": message.role, "content": message.text}
