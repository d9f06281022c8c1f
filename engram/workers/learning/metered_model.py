"""The chat model behind a daily token budget for each tenant. Spending is recorded in the log, so it survives a change of leader."""

from collections.abc import Callable, Sequence
from contextlib import suppress

from engram.errors import BudgetSpentError, ConflictError, EngramError
from engram.inference.chat import ChatError, ChatRequest, TokenUsage
from engram.inference.remote.chat import RemoteChat
from engram.learning.state import DailyUsage
from engram.observability.metrics import Metrics
from engram.projections.primary.store import PrimaryStore
from engram.recorder import Recorder
from engram.util.clock import Clock
from engram.workers.learning.state_store import read_state, write_state


class MeteredModel:
    """Calls the model for tenants, on the leader. The calls that are under way when a budget runs out can exceed it."""

    def __init__(
        self,
        chat: RemoteChat,
        store: PrimaryStore,
        recorder: Recorder,
        *,
        tokens_per_day: int,
        find_outdated_members: Callable[[], Sequence[int]],
        clock: Clock,
        metrics: Metrics,
    ) -> None:
        self.name = chat.model
        self.tokens_per_day = tokens_per_day
        self._chat = chat
        self._store = store
        self._recorder = recorder
        self._find_outdated_members = find_outdated_members
        self._clock = clock
        self._metrics = metrics
        self._usage: dict[str, DailyUsage] = {}
        self._unsaved: set[str] = set()
        """Tenants whose usage in the log is behind."""

    def check_cluster_version(self) -> None:
        """Raise ConflictError, `nodes_too_old`, unless all members can handle the records of learning."""
        if outdated := self._find_outdated_members():
            raise ConflictError(
                f"node {', '.join(map(str, outdated))} has not confirmed that it can handle notes: learning starts when all "
                "members run this version, and are connected",
                code="nodes_too_old",
            )

    async def complete(self, tenant: str, request: ChatRequest, usage: TokenUsage | None = None) -> str:
        """Return the model's answer, and charge its tokens to a tenant, also if the call fails. `usage`, a new one, gets them too.

        Raises:
            BudgetSpentError, ConflictError: The model was not called.
            ChatError: It gave no answer.
            EngramError: The model was not called, because the log takes no writes: nothing that it says could be recorded.
        """
        self.check_cluster_version()
        await self._check_budget(tenant)
        if tenant in self._unsaved:
            await self._save_usage(tenant)
        usage = usage or TokenUsage()
        try:
            answer = await self._chat.complete(request, usage)
        except ChatError:
            await self._charge(tenant, usage, "failed")
            raise
        await self._charge(tenant, usage, "answered")
        return answer

    async def close(self) -> None:
        """Close the connections, and forget the usage: another leader may add to it."""
        self._usage.clear()
        self._unsaved.clear()
        await self._chat.close()

    async def _check_budget(self, tenant: str) -> None:
        used = (await self._load_usage(tenant)).tokens_at(self._clock.now_ms())
        if used >= self.tokens_per_day:
            raise BudgetSpentError(
                f"tenant {tenant!r} has used {used} tokens today; KNOWLEDGE_TOKENS_PER_DAY is {self.tokens_per_day}: "
                "the model is called again after midnight, UTC"
            )

    async def _load_usage(self, tenant: str) -> DailyUsage:
        if tenant not in self._usage:
            self._usage.setdefault(tenant, await read_state(self._store, tenant, DailyUsage))
        return self._usage[tenant]

    async def _charge(self, tenant: str, usage: TokenUsage, outcome: str) -> None:
        self._metrics.learning_calls_total.labels(outcome).inc()
        self._metrics.learning_tokens_total.labels("input").inc(usage.input)
        self._metrics.learning_tokens_total.labels("output").inc(usage.output)
        if usage.total:
            self._usage[tenant] = (await self._load_usage(tenant)).add(usage.total, self._clock.now_ms())
            self._unsaved.add(tenant)
            with suppress(EngramError):  # the answer is paid for; the next call tries again
                await self._save_usage(tenant)

    async def _save_usage(self, tenant: str) -> None:
        await write_state(self._recorder, tenant, self._usage[tenant])
        self._unsaved.discard(tenant)
