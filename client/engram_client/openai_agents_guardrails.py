"""Learns the verdicts of a run's input guardrails, which the OpenAI Agents SDK tells neither a session nor a hook."""

from collections.abc import Awaitable, Callable, Iterable
from typing import Any

from agents import Agent, InputGuardrail, InputGuardrailResult, RunContextWrapper

Check = Callable[[Any], Awaitable[InputGuardrailResult]]
"""Runs a guardrail on an input."""

Watcher = Callable[[Check, Any], Awaitable[InputGuardrailResult]]
"""Is called in place of a guardrail, with its check and the run's input."""


class WatchedGuardrails(list[InputGuardrail[Any]]):
    """The `input_guardrails` of a `RunConfig`.

    The runner computes `agent.input_guardrails + (config.input_guardrails or [])`. That is the only way to reach an
    agent's guardrails without changing the agent, which other runs share.
    """

    def __init__(self, guardrails: Iterable[InputGuardrail[Any]], find_watcher: Callable[[], Watcher | None]) -> None:
        super().__init__(guardrails)
        self._find_watcher = find_watcher

    def __bool__(self) -> bool:
        return True

    def __radd__(self, others: list[InputGuardrail[Any]]) -> list[InputGuardrail[Any]]:
        guardrails = [*others, *self]
        if watcher := self._find_watcher():
            return [_WatchedGuardrail(guardrail, watcher) for guardrail in guardrails]
        return guardrails


class _WatchedGuardrail(InputGuardrail[Any]):
    def __init__(self, guardrail: InputGuardrail[Any], watcher: Watcher) -> None:
        super().__init__(guardrail.guardrail_function, guardrail.get_name(), guardrail.run_in_parallel)
        self._guardrail = guardrail
        self._watcher = watcher

    async def run(self, agent: Agent[Any], input: Any, context: RunContextWrapper[Any]) -> InputGuardrailResult:  # noqa: A002 - as the SDK calls it
        return await self._watcher(lambda items: self._guardrail.run(agent, items, context), input)
