"""Learns the verdicts of a run's input guardrails, which the OpenAI Agents SDK tells neither a session nor a hook.

Those of the `RunConfig` are simply wrapped. An agent's cannot be, since other runs share the agent. They are reached
only because the runner computes `agent.input_guardrails + config.input_guardrails`.
"""

import logging
from collections.abc import Awaitable, Callable, Iterable
from typing import Any

from agents import Agent, GuardrailFunctionOutput, InputGuardrail, InputGuardrailResult, RunContextWrapper

Check = Callable[[Any], Awaitable[InputGuardrailResult]]
"""Runs a guardrail on an input."""

Watcher = Callable[[Check, Any], Awaitable[InputGuardrailResult]]
"""Is called in place of a guardrail, with its check and the run's input."""

_logger = logging.getLogger("engram_client")


class WatchedGuardrails(list[InputGuardrail[Any]]):
    """The `input_guardrails` of a `RunConfig`. The last one runs only if the runner has not added this list to the agent's."""

    def __init__(self, guardrails: Iterable[InputGuardrail[Any]], watcher: Watcher) -> None:
        self._own = [_WatchedGuardrail(guardrail, None) for guardrail in guardrails]
        self._alarm = InputGuardrail(self._refuse_unseen, "engram", run_in_parallel=False)
        super().__init__([*self._own, self._alarm])
        self._watcher = watcher
        self._awaits_agent = False

    def begin_run(self) -> None:
        """Watch the next check of each. An agent that runs as a tool inherits them, but its input is not the session's."""
        self._awaits_agent = True
        for guardrail in self._own:
            guardrail.watcher = self._watcher

    def __radd__(self, others: list[InputGuardrail[Any]]) -> list[InputGuardrail[Any]]:
        guardrails = [each for each in (*others, *self) if each is not self._alarm]
        if not self._awaits_agent:
            return guardrails
        self._awaits_agent = False
        return [
            each if isinstance(each, _WatchedGuardrail) else _WatchedGuardrail(each, self._watcher)
            for each in guardrails
        ]

    def check_seen(self, agent: Agent[Any]) -> None:
        """Raise RuntimeError if the run's first agent has guardrails that are not watched."""
        if self._awaits_agent and agent.input_guardrails:
            message = (
                f"with_prompt cannot see the input guardrails of agent {agent.name!r}, so input that they reject stays "
                "stored: pass them as with_prompt(RunConfig(input_guardrails=...))"
            )
            _logger.error(message)  # the runner may raise their rejection instead
            raise RuntimeError(message)
        self._awaits_agent = False

    def _refuse_unseen(self, _context: object, agent: Agent[Any], _input: object) -> GuardrailFunctionOutput:
        self.check_seen(agent)
        return GuardrailFunctionOutput(None, tripwire_triggered=False)


class _WatchedGuardrail(InputGuardrail[Any]):
    def __init__(self, guardrail: InputGuardrail[Any], watcher: Watcher | None) -> None:
        super().__init__(guardrail.guardrail_function, guardrail.get_name(), guardrail.run_in_parallel)
        self.watcher = watcher
        """Serves one check."""
        self._guardrail = guardrail

    async def run(self, agent: Agent[Any], input: Any, context: RunContextWrapper[Any]) -> InputGuardrailResult:  # noqa: A002 - as the SDK calls it
        watcher = self.watcher
        if watcher is None:
            return await self._guardrail.run(agent, input, context)
        self.watcher = None
        return await watcher(lambda items: self._guardrail.run(agent, items, context), input)
