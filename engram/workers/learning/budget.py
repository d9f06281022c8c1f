"""A tenant's daily tokens, and the calls under way that will spend some of them."""

import asyncio
from collections.abc import Iterable
from typing import Final, NamedTuple

from engram.errors import BudgetSpentError, OverloadedError
from engram.learning.state import DailyUsage, compute_share_id
from engram.projections.primary.rows import SessionRow
from engram.projections.state_machine.key_state import ApiKey
from engram.util.clock import Clock

SHARE_DIVISOR: Final = 2
"""A restricted key gets this part of a tenant's tokens, and of its places for questions."""

QUESTIONS_MAX: Final = 16
"""Of one tenant, that the model works on at once. The worker limits the calls for notes itself."""

WAITING_QUESTIONS_MAX: Final = 64
"""Each holds its context, which can have megabytes."""

QUESTION_WAIT_S: Final = 30.0


class ShareSpentError(BudgetSpentError):
    """A restricted key has used its part of the day's tokens. The rest of the tenant can go on."""


class Payer(NamedTuple):
    """Whose tokens a call spends."""

    tenant: str
    share_id: str | None = None
    """Identifies the restriction of a key; None: the tenant as a whole."""


class Call(NamedTuple):
    """A call of the model, with its estimated tokens."""

    share_id: str | None
    prompt_tokens: int
    answer_tokens: int
    is_question: bool


def find_payer(session: SessionRow, keys: Iterable[ApiKey]) -> Payer:
    """Return who pays for a session's notes if nobody asks for them: the narrowest restricted key that can write to it."""
    reaches = [
        key.reach
        for key in keys
        if key.tenant == session.tenant
        and not key.revoked_index
        and "write" in key.rights
        and session.is_within(key.reach)
    ]
    narrowest = max(
        reaches,
        key=lambda reach: (reach.user_id or "", reach.session_prefix or "", reach.agent_id or ""),
        default=None,
    )
    return Payer(session.tenant, None if narrowest is None else compute_share_id(narrowest))


class TenantBudget:
    """Admits a call only while tokens are left beside those that the calls under way may spend."""

    def __init__(self, tenant: str, usage: DailyUsage, tokens_per_day: int, clock: Clock) -> None:
        self.usage = self.saved_usage = usage
        self._tenant = tenant
        self._tokens_per_day = tokens_per_day
        self._clock = clock
        self._running: list[Call] = []
        self._waiting: list[Call] = []
        self._call_ended = asyncio.Event()

    async def reserve(self, call: Call) -> None:
        """Return when a call may begin. It must be ended with `settle`.

        Raises:
            BudgetSpentError: The tokens are used.
            OverloadedError: It is a question, and too many others are ahead of it.
        """
        if self._can_begin(call):
            self._running.append(call)
            return
        if call.is_question and _is_full(self._waiting, call, WAITING_QUESTIONS_MAX):
            raise self._overloaded()
        self._waiting.append(call)
        try:
            async with asyncio.timeout(QUESTION_WAIT_S if call.is_question else None):
                while not self._can_begin(call):
                    await self._call_ended.wait()
        except TimeoutError:
            raise self._overloaded() from None
        finally:
            self._waiting.remove(call)
        self._running.append(call)

    def settle(self, call: Call, tokens: int) -> None:
        """Replace the reservation of a call with the tokens that it has used."""
        self._running.remove(call)
        if tokens:
            self.usage = self.usage.add(tokens, self._clock.now_ms(), call.share_id)
        self._call_ended.set()
        self._call_ended = asyncio.Event()

    def _can_begin(self, call: Call) -> bool:
        """Return False while a call has to wait for others; raise BudgetSpentError if waiting cannot help."""
        now_ms = self._clock.now_ms()
        used = self.usage.tokens_at(now_ms)
        if used >= self._tokens_per_day:
            raise BudgetSpentError(
                f"tenant {self._tenant!r} has used {used} tokens today; KNOWLEDGE_TOKENS_PER_DAY is {self._tokens_per_day}: "
                "the model is called again after midnight, UTC"
            )
        if call.share_id is not None:
            share_used, share = self.usage.share_at(now_ms, call.share_id), self._tokens_per_day // SHARE_DIVISOR
            if share_used + call.prompt_tokens > share:
                raise ShareSpentError(
                    f"a restricted key has used {share_used} tokens today, and its next call takes about {call.prompt_tokens}; "
                    f"it may use {share}, its share of KNOWLEDGE_TOKENS_PER_DAY, which is new after midnight, UTC"
                )
            reserved = _sum_tokens(each for each in self._running if each.share_id == call.share_id)
            if share_used + reserved + call.prompt_tokens > share:
                return False
        if call.is_question and _is_full(self._running, call, QUESTIONS_MAX):
            return False
        return used + _sum_tokens(self._running) < self._tokens_per_day

    def _overloaded(self) -> OverloadedError:
        return OverloadedError(
            f"too many questions wait for the model: a tenant may have {QUESTIONS_MAX} under way and {WAITING_QUESTIONS_MAX} waiting "
            f"for {QUESTION_WAIT_S:g} s, a restricted key half as many, and fewer near the end of the budget; retry in a moment"
        )


def _sum_tokens(calls: Iterable[Call]) -> int:
    return sum(call.prompt_tokens + call.answer_tokens for call in calls)


def _is_full(calls: Iterable[Call], question: Call, limit: int) -> bool:
    """Return whether `calls` has `limit` questions, or the share of them that the key of `question` may have."""
    share_ids = [call.share_id for call in calls if call.is_question]
    is_share_full = question.share_id is not None and share_ids.count(question.share_id) >= limit // SHARE_DIVISOR
    return is_share_full or len(share_ids) >= limit
