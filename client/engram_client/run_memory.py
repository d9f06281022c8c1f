"""How a framework's run uses its session: with `on_error` it goes on when the node is away, and it never loses its answer."""

import logging
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from typing import TypeVar

from engram_client.asynchronous.session import AsyncSession
from engram_client.clock import monotonic_s
from engram_client.errors import EngramError, NotFoundError
from engram_client.http.redacted_calls import redact_value
from engram_client.http.waiting import limit_waits
from engram_client.message_limits import mend_texts
from engram_client.outage import PROBE_WAIT_S, SHORT_WAIT_S, is_outage
from engram_client.prompt_options import PromptOptions
from engram_client.synchronous.session import Session
from engram_client.wire import ErasedMessages

T = TypeVar("T")

_logger = logging.getLogger("engram_client")


class RunMemory:
    """Serves one run. One that has lost its memory stays without: Claude's thinking from those steps would not fit a prompt."""

    def __init__(self, session: Session | AsyncSession, options: PromptOptions) -> None:
        self.error: EngramError | None = None
        """Why the run is without memory. The app has been told."""
        self._session = session
        self._on_error = options.get("on_error")
        transport = session._transport  # noqa: SLF001 - of this package
        self._outage = transport.outage
        self._redacts = transport.redacts

    def attempt(self, work: Callable[[], T]) -> T | None:
        """Return the result of some calls of a synchronous session; None if the run goes on without memory."""
        if self._on_error is None:
            return work()
        result = None
        with self._reporting_outage():
            if self._outage.needs_probe(monotonic_s()):
                with self._probing():
                    self._session.latest(1)
            with self._waiting_briefly():
                result = work()
        return result

    async def async_attempt(self, work: Callable[[], Awaitable[T]]) -> T | None:
        """Do the same with an asynchronous session."""
        assert isinstance(self._session, AsyncSession)
        if self._on_error is None:
            return await work()
        result = None
        with self._reporting_outage():
            if self._outage.needs_probe(monotonic_s()):
                with self._probing():
                    await self._session.latest(1)
            with self._waiting_briefly():
                result = await work()
        return result

    def record_prompt(self) -> None:
        """Record that the node has given a prompt, so that later runs need no probe."""
        self._outage.end()

    @contextmanager
    def keeping_answer(self) -> Iterator[None]:
        """Only log an error in storing the final answer: that has been paid for. A wrong key fails the next run."""
        try:
            yield
        except EngramError as error:
            _logger.warning("an answer may not be stored in session %r: %s", self._session.session_id, error)

    def as_stored(self, value: T) -> T:
        """Return texts, or JSON with texts, as the session would have them."""
        mended = mend_texts(value)
        return redact_value(mended) if self._redacts else mended

    def refuse_unredacted(self, list_contents: Callable[[], object]) -> None:
        """Raise the run's error if the app's own messages have something that the client removes from every prompt."""
        if self._redacts and self.error is not None:
            contents = mend_texts(list_contents())
            if redact_value(contents) != contents:
                self.error.add_note("the run cannot go on without memory, since its model would get what is redacted")
                raise self.error

    @contextmanager
    def _reporting_outage(self) -> Iterator[None]:
        try:
            yield
        except EngramError as error:
            if self._on_error is None or not is_outage(error):
                raise
            if self.error is None:
                self._on_error(error)
            self.error = error

    @contextmanager
    def _probing(self) -> Iterator[None]:
        with limit_waits(PROBE_WAIT_S):
            yield
        self._outage.record_passed_probe()

    @contextmanager
    def _waiting_briefly(self) -> Iterator[None]:
        try:
            with limit_waits(SHORT_WAIT_S):
                yield
        except EngramError as error:
            self._outage.record_failure(error, monotonic_s())
            raise


def read_erasures(session: Session) -> ErasedMessages | None:
    """Return what a session has erased."""
    with suppress(NotFoundError):
        return session.view().erased
    return ErasedMessages(messages=0, followed_by=0)


async def async_read_erasures(session: AsyncSession) -> ErasedMessages | None:
    """Do the same with an asynchronous session."""
    with suppress(NotFoundError):
        return (await session.view()).erased
    return ErasedMessages(messages=0, followed_by=0)
