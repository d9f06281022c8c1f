"""Memory and a budget for Pydantic AI's agents: `Agent(model, capabilities=[EngramCapability(session)])`.

* The model sees the session, so a run needs no `message_history`, except to resume deferred calls. The session follows
  a history that the app passes, and sets aside what an edit has replaced. Do not call `save` as well.
* A step is stored before the next call of the model, or when the run has succeeded. Later changes to a stored message
  are not seen, except to its files. A question is stored once if it comes again before any reply.
* What other capabilities add to a request is passed on, outside the budget, and is not stored.
* The `content` of a `ToolReturn` becomes part of the tool's result, since it is not the user's.
* Thinking and a provider's own parts are sent back only with tool calls.
  Through a LiteLLM gateway, Pydantic AI sends no thinking back in Chat Completions, with or without engram.
* `run_stream` takes the first text for the answer, also before a look-up. With `memory_tool`, use `run_stream_events`.
* It replaces compaction, and a history that the provider keeps, as with `openai_previous_response_id`.

For only a history, without memories or a budget:

    result = await agent.run(text, message_history=await load(session))
    await save(session, result.new_messages())
"""

from collections.abc import Callable, Sequence
from copy import copy
from typing import Any, Self, Unpack

from pydantic_ai import AbstractToolset, AgentRunResult, RunContext
from pydantic_ai.capabilities import AbstractCapability, WrapRunHandler
from pydantic_ai.messages import ModelMessage, ModelMessagesTypeAdapter
from pydantic_ai.models import ModelRequestContext

from engram_client.asynchronous.session import AsyncSession
from engram_client.chat_history import ChatHistory, is_standalone
from engram_client.client_types import check_client_type
from engram_client.errors import DeniedError
from engram_client.prompt_options import PromptOptions, check_prompt_options
from engram_client.pydantic_ai_look_ups import ToolsetWithPlaceholder
from engram_client.pydantic_ai_messages import FRAMEWORK, decode_entry, encode_message
from engram_client.pydantic_ai_run import PromptedRun


class EngramCapability(AbstractCapability[Any]):
    """Stores an agent's messages, and gives its model the session's `prompt` in their place.

    The run's own history stays whole. Nothing is kept between runs, so one agent can serve many users.
    """

    _run: PromptedRun
    """Only the copy that `for_run` returns has it."""

    def __init__(
        self, session: AsyncSession | Callable[[RunContext[Any]], AsyncSession], **options: Unpack[PromptOptions]
    ) -> None:
        """`session`: the conversation, or a function that finds it in a run's `ctx.deps`. `options`: as in `prompt`."""
        if not hasattr(AbstractCapability, "prepare_model_request"):
            raise ImportError('EngramCapability needs a newer Pydantic AI: pip install "pydantic-ai-slim>=2.82"')
        check_prompt_options(options)
        if not callable(session):
            _check_session(session)
        self._session = session
        self._options = options

    async def for_run(self, ctx: RunContext[Any]) -> Self:
        """Return a copy that serves one run."""
        session = _check_session(self._session(ctx)) if callable(self._session) else self._session
        capability = copy(self)
        capability._run = PromptedRun(session, self._options)  # noqa: SLF001 - of this class
        return capability

    def get_wrapper_toolset(self, toolset: AbstractToolset[Any]) -> AbstractToolset[Any] | None:
        """With `memory_tool`, add that tool to the agent's."""
        return ToolsetWithPlaceholder(toolset) if self._options.get("memory_tool") else None

    async def before_node_run(self, ctx: RunContext[Any], *, node: Any) -> Any:
        """Note the messages that wait for the next request."""
        self._run.note_enqueued(ctx)
        return node

    async def prepare_model_request(
        self, ctx: RunContext[Any], request_context: ModelRequestContext
    ) -> ModelRequestContext:
        """Store what is new, and return the request with the prompt. What this hook changes stays out of the history."""
        return await self._run.build_request(ctx, request_context)

    async def wrap_run(self, ctx: RunContext[Any], *, handler: WrapRunHandler) -> AgentRunResult[Any]:
        """Store the final answer, after the hooks that may reject it."""
        result = await handler()
        await self._run.finish(ctx, result.all_messages())
        return result


def _check_session(session: object) -> AsyncSession:
    check_client_type(AsyncSession, session)
    if not isinstance(session, AsyncSession):
        raise TypeError(f'session is {session!r:.200}; it takes one such as `engram.user("ann").session("ann-task")`')
    return session


async def load(session: AsyncSession, *, latest: int | None = None) -> list[ModelMessage]:
    """Return the messages of a session for `message_history`: all, or the newest, oldest first."""
    check_client_type(AsyncSession, session)
    if latest is not None and all(map(is_standalone, messages := await session.latest(latest))):
        return list(map(decode_entry, ChatHistory(FRAMEWORK, messages).entries))
    entries = ChatHistory(FRAMEWORK, await session.messages().all()).entries
    return list(map(decode_entry, entries if latest is None else entries[-latest:]))


async def save(session: AsyncSession, messages: Sequence[ModelMessage]) -> None:
    """Add messages of a run: `result.new_messages()`. Those that the history has already, as `all_messages()` does, are skipped."""
    try:
        existing = await load(session, latest=len(messages))
    except DeniedError:  # a key that only writes
        existing = []
    # Messages have timestamps, so equal ones are the same, and not something that was said twice.
    stored = set(map(_dump_json, existing))
    await session.add_all(
        each for message in messages if _dump_json(message) not in stored for each in encode_message(message)
    )


async def replace(session: AsyncSession, messages: Sequence[ModelMessage]) -> None:
    """Make `messages` the history: `result.all_messages()` after a history processor. What is taken out stays searchable."""
    check_client_type(AsyncSession, session)
    await session.add_all(
        ChatHistory(FRAMEWORK, await session.messages().all()).plan_replacement(messages, decode_entry, encode_message)
    )


def _dump_json(message: ModelMessage) -> bytes:
    data: bytes = ModelMessagesTypeAdapter.dump_json([message])
    return data
