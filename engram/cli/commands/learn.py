"""`engram learn`: has the chat model of a running node read existing messages. The node records what was read, so a new run resumes."""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple, TextIO

import msgspec

from engram.api.http.times import parse_time
from engram.api.schemas.learning import LearningProgress, LearningStatus
from engram.api.schemas.resources import SessionView
from engram.cli.commands.cluster import local_node_url
from engram.cli.learning_client import LearningClient
from engram.cli.node_client import RemoteError, open_client
from engram.cli.progress import ProgressReporter
from engram.errors import ConfigError, InvalidError
from engram.inference.chat import BUSY_REASON_PREFIX
from engram.settings.config import Config
from engram.util.clock import SystemClock

CONCURRENCY: Final = 4
WAIT_S: Final = 2
"""Of one request: short, so that the progress bar moves."""

PAUSE_S: Final = 1.0
"""After a request without progress: a node that cannot read answers at once."""

STATUS_INTERVAL_S: Final = 5.0
PATIENCE_S: Final = 60.0
"""For a node that is unreachable, or says why it cannot read."""

BUSY_PATIENCE_FACTOR: Final = 10
"""For a server that asks for a pause: a limit per minute alone can take longer than PATIENCE_S."""

UNEXPLAINED_PATIENCE_S: Final = 1800.0
"""For a node that reads nothing and gives no reason: one call of a slow model may take 16 minutes."""

CHECK_REASON_PREFIX: Final = "the model is being checked"
RESUME_HINT: Final = "run the same command again to continue"


class LearnOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options of `engram learn`."""

    url: str | None = None
    user_id: str | None = None
    since: str | None = None
    rereads: bool = False
    only_skipped: bool = False
    is_dry_run: bool = False


class _Backlog(NamedTuple):
    """A session with unread messages."""

    session: SessionView
    unread: LearningProgress


class StallDetector:
    """Decides when to stop waiting for a node that reads nothing. Times are monotonic seconds."""

    def __init__(self, now_s: float, patience_s: float) -> None:
        self._patience_s = patience_s
        self._progress_at_s = now_s
        self._blocked_since_s: float | None = None

    def record(self, now_s: float, *, has_progress: bool, waiting_for: str | None) -> str | None:
        """Record a response about a session with unread messages; return why to give up, or None to go on."""
        if has_progress or (waiting_for or "").startswith(CHECK_REASON_PREFIX):
            self._progress_at_s, self._blocked_since_s = now_s, None
            return None
        if waiting_for is None:
            self._blocked_since_s = None
            is_stalled = now_s - self._progress_at_s >= UNEXPLAINED_PATIENCE_S
            return f"the node has read no message for {UNEXPLAINED_PATIENCE_S / 60:g} minutes" if is_stalled else None
        if self._blocked_since_s is None:
            self._blocked_since_s = now_s
        factor = BUSY_PATIENCE_FACTOR if waiting_for.startswith(BUSY_REASON_PREFIX) else 1
        return waiting_for if now_s - self._blocked_since_s >= factor * self._patience_s else None


class _BacklogReader:
    """Has sessions read, and keeps the totals."""

    def __init__(
        self,
        node: LearningClient,
        status: LearningStatus,
        progress: ProgressReporter,
        *,
        patience_s: float,
    ) -> None:
        self.messages = self.notes = self.tokens = 0
        self._clock = SystemClock()
        self._node = node
        self.status = status
        self._status_at_s = self._clock.monotonic_s()
        self._status_lock = asyncio.Lock()
        """Responses out of order would look like the reset of the tokens at midnight."""
        self._progress = progress
        self._stalls = StallDetector(self._clock.monotonic_s(), patience_s)
        self._reported_reason: str | None = None

    async def read(self, backlogs: Sequence[_Backlog]) -> None:
        """Return when all are read. Those of one user are read in order, since a later note may replace an earlier one."""
        by_owner: defaultdict[tuple[str | None, str | None], list[_Backlog]] = defaultdict(list)
        for backlog in backlogs:
            user_id = backlog.session.user_id
            by_owner[user_id, backlog.session.session_id if user_id is None else None].append(backlog)
        with self._progress.step(
            "reading", sum(each.unread.pending_messages for each in backlogs), "message"
        ) as advance:
            await _for_each(by_owner.values(), partial(self._read_in_order, advance))
        await self._refresh_status()

    async def _read_in_order(self, advance: Callable[[int], None], backlogs: Sequence[_Backlog]) -> None:
        for backlog in backlogs:
            await self._read_session(backlog, advance)

    async def _read_session(self, backlog: _Backlog, advance: Callable[[int], None]) -> None:
        pending, after = backlog.unread.pending_messages, backlog.session.index
        while pending:
            result = await self._node.learn(
                backlog.session.session_id, wait_s=WAIT_S, after=after, until=backlog.unread.until
            )
            if result is None:
                advance(pending)
                return
            read = max(0, pending - result.pending_messages)  # new messages may have arrived
            advance(read)
            self.messages += read
            self.notes += len(result.notes)
            pending, after = result.pending_messages, max((note.index for note in result.notes), default=after)
            if self._clock.monotonic_s() - self._status_at_s >= STATUS_INTERVAL_S:
                await self._refresh_status()
            await self._handle_waiting(result.waiting_for, has_progress=read > 0)

    async def _handle_waiting(self, waiting_for: str | None, *, has_progress: bool) -> None:
        if reason := self._stalls.record(self._clock.monotonic_s(), has_progress=has_progress, waiting_for=waiting_for):
            await self._refresh_status()
            raise RemoteError(f"{reason}; {RESUME_HINT}")
        if waiting_for not in {None, self._reported_reason}:
            self._progress.report(f"waiting: {waiting_for}")
        self._reported_reason = waiting_for
        if not has_progress:
            await asyncio.sleep(PAUSE_S)

    async def _refresh_status(self) -> None:
        self._status_at_s = self._clock.monotonic_s()
        async with self._status_lock:
            previous, self.status = self.status, await self._node.fetch_status()
        today = self.status.tokens_today
        self.tokens += today - previous.tokens_today if today >= previous.tokens_today else today
        if self.status.check != previous.check:
            _warn_if_check_failed(self.status, self._progress)


async def run(
    config: Config, options: LearnOptions, out: TextIO, progress: ProgressReporter, patience_s: float = PATIENCE_S
) -> int:
    """Have the unread messages read, or only estimate the cost, and print the totals to `out`.

    Raises:
        ConfigError: `since` is no time, or the settings do not give the node's address.
        RemoteError: The node is unreachable, refuses, or has not been able to read for `patience_s`.
    """
    try:
        since_ms = None if options.since is None else parse_time("--since", options.since)
    except InvalidError as error:
        raise ConfigError(str(error)) from None
    url = options.url or local_node_url(config)
    async with open_client(url, names_path=False) as client:
        node = LearningClient(client, retry_s=patience_s, rereads=options.rereads, only_skipped=options.only_skipped)
        backlogs = await _find_backlogs(node, options, since_ms, progress)
        status = await node.fetch_status()
        _check_can_learn(status)
        _warn_if_check_failed(status, progress)
        if options.is_dry_run:
            out.write(_format_estimate([backlog.unread for backlog in backlogs], status) + _format_losses(status))
            return 0
        reader = _BacklogReader(node, status, progress, patience_s=patience_s)
        try:
            await reader.read(backlogs)
        except asyncio.CancelledError:
            progress.report(f"what was read is kept: {RESUME_HINT}")
            raise
        finally:
            out.write(
                f"messages read: {reader.messages}\nnotes recorded: {reader.notes}\ntokens used: {reader.tokens}\n"
                + _format_losses(reader.status)
            )
    return 0


async def _find_backlogs(
    node: LearningClient, options: LearnOptions, since_ms: int | None, progress: ProgressReporter
) -> list[_Backlog]:
    """Return the selected sessions that have unread messages, oldest first. Calls no model."""
    sessions = [
        session
        async for session in node.iter_sessions(options.user_id, with_preview=since_ms is not None)
        if since_ms is None or _has_message_since(session, since_ms)
    ]
    unread: dict[str, LearningProgress] = {}

    async def count(advance: Callable[[int], None], session: SessionView) -> None:
        advance(1)
        if session.session_id in {".", ".."}:
            progress.report(f"session {session.session_id!r} is skipped: a URL cannot have this id")
            return
        result = await node.learn(session.session_id, wait_s=0, after=session.index)
        if result is not None and result.pending_messages:
            unread[session.session_id] = result

    with progress.step("counting unread messages", len(sessions), "session") as advance:
        await _for_each(sessions, partial(count, advance))
    return [_Backlog(session, unread[session.session_id]) for session in sessions if session.session_id in unread]


def _has_message_since(session: SessionView, since_ms: int) -> bool:
    # Not `updated_at`: learning changes that, too.
    if session.last is None or session.last is msgspec.UNSET:
        return False
    return parse_time("timestamp", session.last.timestamp) >= since_ms


async def _for_each[ItemT](items: Iterable[ItemT], handle: Callable[[ItemT], Awaitable[None]]) -> None:
    """Handle the items, `CONCURRENCY` at a time."""
    remaining = iter(items)

    async def work() -> None:
        for item in remaining:
            await handle(item)

    async with asyncio.TaskGroup() as tasks:
        for _ in range(CONCURRENCY):
            tasks.create_task(work())


def _check_can_learn(status: LearningStatus) -> None:
    """Raise RemoteError if the node cannot learn. If there are sessions, it has said so itself when they were counted."""
    if status.model is None:
        raise RemoteError("this node has no chat model: start it with KNOWLEDGE_EXTRACTOR=openai (no_model)")
    if not status.enabled:
        raise RemoteError("the tenant has turned the chat model off (learning_off)")


def _warn_if_check_failed(status: LearningStatus, progress: ProgressReporter) -> None:
    if status.check is not None and status.check.status == "failed":
        progress.report(
            f"warning: {status.model} has failed its check, so its notes stay out of contexts: see `engram learn --check`"
        )


def _format_losses(status: LearningStatus) -> str:
    """Return lines for the totals of all sessions that the key can read; none for what is 0."""

    def list_reasons(counts: Mapping[str, int]) -> str:
        return ", ".join(f"{reason} {count}" for reason, count in counts.items())

    skipped = (
        f"messages skipped so far: {status.skipped_messages} ({list_reasons(status.skipped_by_reason)}); "
        "`engram learn --skipped` reads them again\n"
    )
    dropped = f"notes dropped so far: {status.dropped_notes} ({list_reasons(status.dropped_by_reason)})\n"
    return (skipped if status.skipped_messages else "") + (dropped if status.dropped_notes else "")


def _format_estimate(unread: Sequence[LearningProgress], status: LearningStatus) -> str:
    budget = status.tokens_per_day or 0
    return (
        f"messages to read: {sum(each.pending_messages for each in unread)}\n"
        f"estimated calls: {sum(each.estimated_calls for each in unread)}\n"
        f"estimated tokens: {sum(each.estimated_tokens for each in unread)}\n"
        f"tokens left today: {max(0, budget - status.tokens_today)} of {budget}\n"
    )
