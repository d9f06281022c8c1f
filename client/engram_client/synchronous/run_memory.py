# Made from asynchronous/run_memory.py by tools/generate_sync_client.py: change it there.
"""How a framework's run uses its session: with `on_error` it goes on when the node is away, and it never loses its turn."""

import logging
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Final, NamedTuple, TypeVar

from engram_client.app_chat import AppChat, Json
from engram_client.clock import monotonic_s
from engram_client.errors import ConflictError, EngramError
from engram_client.http import routes
from engram_client.http.call import encode_json, make_json_reader
from engram_client.http.redacted_calls import redact_value
from engram_client.http.waiting import limit_waits
from engram_client.identifiers import new_id
from engram_client.message_batches import batch_messages
from engram_client.message_limits import mend_texts
from engram_client.model_families import drop_claude_thinking
from engram_client.outage import PROBE_WAIT_S, SHORT_WAIT_S, is_outage
from engram_client.prompt_options import PromptOptions
from engram_client.synchronous.session import Session
from engram_client.unstored_turns import UnstoredTurn, report_dropped
from engram_client.wire import ChatComparison, Written

T = TypeVar("T")

_COMPARED_COUNTS: Final = (8, 2_000)
"""Mostly the last few messages tell."""

_read_comparison: Final = make_json_reader(ChatComparison)
_logger = logging.getLogger("engram_client")


class Changes(NamedTuple):
    """What the node has found of a chat, and the messages that its session lacks."""

    comparison: ChatComparison
    messages: Sequence[Json]


class RunMemory:
    """Serves one run. One that has lost its memory stays without: Claude's thinking from those steps would not fit a prompt."""

    def __init__(self, session: Session, options: PromptOptions) -> None:
        self.error: EngramError | None = None
        """Why the run is without memory. The app has been told."""
        self._session = session
        self._user_id = session._owner_ids.get("user_id")  # noqa: SLF001 - of this package
        self._on_error = options.get("on_error")
        self._transport = session._transport  # noqa: SLF001 - of this package
        self._outage = self._transport.outage
        self._kept: UnstoredTurn | None = None

    def attempt(self, work: Callable[[], T]) -> T | None:
        """Return the result of some calls of the session; None if the run goes on without memory."""
        if self._on_error is None:
            return work()
        try:
            if self._outage.needs_probe(monotonic_s()):
                with limit_waits(PROBE_WAIT_S):
                    self._session.latest(1)
                self._outage.record_passed_probe()
            with self._waiting_briefly():
                return work()
        except EngramError as error:
            if not is_outage(error):
                raise
            if self.error is None:
                self._on_error(error)
            self.error = error
            return None

    def compare(self, chat: AppChat, *, latest: int = 0) -> Changes:
        """Send the turns of an outage, and return how the session differs from `chat` then."""
        self.send_unstored()
        return self._compare(chat, {"latest": latest})

    def store(self, changes: Changes) -> list[Written]:
        """Make the session follow the chat that was compared."""
        comparison, messages = changes
        if comparison.warning:
            _logger.warning("session %r: %s", self._session.session_id, comparison.warning)
        written: list[Written] = []
        if rewind := comparison.rewind:
            count = len(next(batch_messages(messages), ()))
            written = (self._session.rewind(rewind.to, replacement=messages[:count], keep=rewind.keep)).messages
            messages = messages[count:]
        try:
            return written + self._session.add_all(messages)
        except ConflictError as error:
            if error.code != "message_conflict":
                raise
        # Another run has just taken these ids.
        return written + self._session.add_all({**each, "id": None} for each in messages)

    def send_unstored(self) -> None:
        """Send the turns that this client has kept for the user. One that can never be stored is reported."""
        for turn in self._outage.unstored.list_due(self._session.session_id, self._user_id):
            if turn in self._outage.unstored:  # else another run has sent it
                memory = RunMemory(turn.session, {})
                age_ms = round(1000 * (monotonic_s() - turn.ended_s))
                try:
                    memory.store(memory._compare(AppChat.of(turn.messages, list), {"age_ms": age_ms}))
                except EngramError as error:
                    if is_outage(error):
                        raise
                    report_dropped(turn, error)
                self._outage.unstored.remove(turn)

    def finish(self, work: Callable[[], object], chat: Callable[[], AppChat]) -> bool:
        """Store an answer, which has been paid for, and return whether it is. In an outage, keep `chat`; log any other error."""
        try:
            if self.attempt(work) is not None:
                return True
        except EngramError as error:
            _logger.warning("an answer is not stored in session %r yet: %s", self._session.session_id, error)
            if not is_outage(error):
                return False
        self.keep(chat())
        return False

    def keep(self, chat: AppChat) -> None:
        """Keep the run's chat for a later call, in place of what was kept of this run. By its id, the last message counts once."""
        messages = [list(map(drop_claude_thinking, chat.encode(position))) for position in range(chat.length)]
        for last in (pieces for pieces in messages[-1:] if pieces):
            last[0] = {**last[0], "id": last[0].get("id") or new_id()}
        self.discard_kept()
        size_bytes = len(encode_json(messages))
        self._kept = UnstoredTurn(
            session=self._session,
            user_id=self._user_id,
            messages=messages,
            size_bytes=size_bytes,
            ended_s=monotonic_s(),
        )
        self._outage.unstored.add(self._kept)

    def discard_kept(self) -> None:
        """Stop keeping this run's chat."""
        self._outage.unstored.remove(self._kept)

    def record_prompt(self) -> None:
        """Record that the node has given a prompt, so that later runs need no probe."""
        self._outage.end()

    def as_stored(self, value: T) -> T:
        """Return texts, or JSON with texts, as the session would have them."""
        mended = mend_texts(value)
        return redact_value(mended) if self._transport.redacts else mended

    def refuse_unredacted(self, list_contents: Callable[[], object]) -> None:
        """Raise the run's error if the app's own messages have something that the client removes from every prompt."""
        if self._transport.redacts and self.error is not None:
            contents = mend_texts(list_contents())
            if redact_value(contents) != contents:
                self.error.add_note("the run cannot go on without memory, since its model would get what is redacted")
                raise self.error

    def _compare(self, chat: AppChat, fields: Json) -> Changes:
        for count_max in _COMPARED_COUNTS:
            outlines = chat.outline(count_max, self.as_stored)
            offset = chat.length - len(outlines)
            body = encode_json({"messages": outlines, "has_earlier": offset > 0, **fields})
            call = self._session._build_call(routes.COMPARE_CHAT, _read_comparison, body=body)  # noqa: SLF001 - of this package
            comparison = self._transport.request(call)
            if not comparison.needs_earlier:
                break
        return Changes(comparison, list(chat.list_missing(comparison, offset)))

    @contextmanager
    def _waiting_briefly(self) -> Iterator[None]:
        try:
            with limit_waits(SHORT_WAIT_S):
                yield
        except EngramError as error:
            self._outage.record_failure(error, monotonic_s())
            raise
