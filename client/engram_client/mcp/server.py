"""The MCP server: six tools, three resources and two prompts.

The descriptions say when to call a tool, not how it works: the usual failure is that the model does not call it. All of them are in the
model's context with every request, so they are short.
"""

from collections.abc import Awaitable, Callable
from functools import wraps
from typing import Annotated, Any, Final, ParamSpec

from mcp.server.caching import CacheHint
from mcp.server.mcpserver import Context, MCPServer
from mcp.server.mcpserver.exceptions import ResourceError, ResourceNotFoundError, ToolError
from mcp.types import CallToolResult, InputRequiredResult, ToolAnnotations
from pydantic import BeforeValidator, Field, ValidationError
from pydantic.json_schema import SkipJsonSchema

from engram_client.errors import EngramError, InvalidError, NotFoundError
from engram_client.mcp.arguments import SHOWN_CHARACTERS, at_most, flag, given, is_day, misfit, moment, period, span
from engram_client.mcp.tools import Memory
from engram_client.version import __version__

P = ParamSpec("P")

INSTRUCTIONS: Final = (
    "This is your memory of the user, across conversations. "
    "Call load_context when a conversation begins, and recall before you answer from memory. "
    "Call remember as soon as you learn something that will matter later, and know when something is true now or has changed."
)

LOAD: Final = (
    "Call this once when a conversation begins, and when it turns to something else: "
    "returns pinned facts, a summary and the memories that matter now."
)
RECALL: Final = (
    "Call this before you answer from memory or say that you don't know: finds what was said, kept or pinned in any conversation. "
    "Ask in plain words. Without a query: pinned facts and what was kept, newest first, for when the user wants to see it."
)
REMEMBER: Final = (
    "Call this as soon as something will matter later: a wish, a decision and why, what solved a problem. "
    "One sentence that is clear by itself, with names instead of 'he' or 'it'. To correct a memory, say what it replaces."
)
PIN: Final = (
    "Only for what every conversation needs: a name, an allergy, a standing wish. For all else use remember. "
    "When it changes, say what it replaces."
)
KNOW: Final = (
    "Call this when something is true now or has changed, for the user or for what matters to them: an address, a job, a price, a deadline, "
    "who does what. Every context then has the new value, and not the old one. For what happened, and why, use remember."
)
FORGET: Final = "Erases a memory, a pinned fact or what is known for good: when the user asks for it, or it was wrong."

HOUR_MS: Final = 3_600_000
LISTS: Final = CacheHint(ttl_ms=HOUR_MS, scope="public")
"""The lists change only with the version, and are the same for all users."""


def _text(description: str) -> Any:
    """Describe an optional text argument.

    Its schema has no `anyOf`, `null` or default, which Gemini rejects in some places; a null is accepted all the same.
    """
    return Field(description=description, json_schema_extra=_without_default)


def _without_default(schema: dict[str, Any]) -> None:
    schema.pop("default")


def _number(smallest: int, largest: int, default: int) -> Any:
    return Field(ge=smallest, json_schema_extra={"maximum": largest}), BeforeValidator(at_most(largest, default))


Text = Annotated[str, Field(coerce_numbers_to_str=True)]
Some = Text | SkipJsonSchema[None]


class _Tools:
    """The arguments of the tools, as models see them."""

    def __init__(self, memory: Memory) -> None:
        self._memory = memory

    async def load_context(
        self,
        about: Annotated[Some, _text("What the conversation is about")] = None,
        max_tokens: Annotated[int, *_number(100, 20_000, 2000)] = 2000,
    ) -> str:
        return await self._memory.load(given(about), max_tokens)

    async def recall(
        self,
        query: Annotated[Some, _text("A question")] = None,
        since: Annotated[Some, _text("First day, as 2026-05-01")] = None,
        until: Annotated[Some, _text("Last day")] = None,
        limit: Annotated[int, *_number(1, 50, 8)] = 8,
        before: Annotated[Some, _text("Without a query: id after which to continue")] = None,
        id: Annotated[Some, _text("Of one memory, to read it whole")] = None,  # noqa: A002 - what models call it
    ) -> str:
        if told := given(id):
            return await self._memory.read(told)
        last_seen, day = given(before), None
        if last_seen and is_day(last_seen):
            last_seen, day = None, last_seen
        return await self._memory.recall(given(query), span(given(since), given(until), day), limit, last_seen)

    async def remember(
        self,
        text: Text,
        replaces: Annotated[Some, _text("Id of the memory that is wrong now")] = None,
        about_time: Annotated[Some, _text("Day when it happened, if not today")] = None,
    ) -> str:
        day = given(about_time)
        return await self._memory.remember(text, given(replaces), None if day is None else moment("about_time", day))

    async def pin(self, fact: Text, replaces: Annotated[Some, _text("Id of the fact that is wrong now")] = None) -> str:
        return await self._memory.pin(fact, given(replaces))

    async def know(
        self,
        what: Annotated[Text, Field(description="As in: lives in, budget, deadline. The same words for the new value")],
        value: Text,
        replaces: Annotated[
            bool | SkipJsonSchema[None],
            Field(description="true: it takes the old value's place. false: one of several, as an allergy or a friend"),
            BeforeValidator(flag),
        ],
        about: Annotated[Some, _text("Who or what, if not the user")] = None,
        since: Annotated[Some, _text("Day, if not today")] = None,
        until: Annotated[Some, _text("Day when it ended, if it is true no more")] = None,
    ) -> str:
        days = period(given(since), given(until))
        return await self._memory.know(what, value, given(about), *days, replaces=replaces)

    async def forget(self, id: Text) -> str:  # noqa: A002 - what models call it
        return await self._memory.forget(id)


class _Server(MCPServer):
    """Replies to an invalid call with the valid tools or arguments, so that the model can retry."""

    async def call_tool(
        self, name: str, arguments: dict[str, Any], context: Context[Any, Any] | None = None
    ) -> CallToolResult | InputRequiredResult:
        schemas = {tool.name: tool.input_schema for tool in await self.list_tools()}
        if name not in schemas:
            raise ToolError(f"there is no tool {name[:SHOWN_CHARACTERS]!r}; there are {', '.join(schemas)}")
        try:
            return await super().call_tool(name, arguments, context)
        except ToolError as error:
            if not isinstance(error.__cause__, ValidationError):
                raise
            wrong = misfit(arguments, schemas[name], error.__cause__.errors())
            raise ToolError(f"Error executing tool {name}: {wrong}") from error.__cause__


def build(memory: Memory, *, prefix: str = "") -> MCPServer:
    """Return a server for a memory. `prefix` goes before the names of its tools."""
    server = _Server(
        "engram",
        title="engram: memory",
        instructions=INSTRUCTIONS.replace("load_context", f"{prefix}load_context")
        .replace("recall", f"{prefix}recall")
        .replace("remember as", f"{prefix}remember as")
        .replace("know when", f"{prefix}know when"),
        version=__version__,
        cache_hints={
            "tools/list": LISTS,
            "prompts/list": LISTS,
            "resources/list": LISTS,
            "resources/templates/list": LISTS,
        },
        subscriptions=False,
        log_level="WARNING",
    )
    _add_tools(server, _Tools(memory), prefix)
    _add_resources(server, memory)
    _add_prompts(server, prefix)
    return server


def _add_tools(server: MCPServer, tools: _Tools, prefix: str) -> None:
    reads = ToolAnnotations(read_only_hint=True, open_world_hint=False)
    replaces = ToolAnnotations(destructive_hint=True, open_world_hint=False)
    erases = ToolAnnotations(destructive_hint=True, idempotent_hint=True, open_world_hint=False)
    for tool, description, hints in (
        (tools.load_context, LOAD, reads),
        (tools.recall, RECALL, reads),
        (tools.remember, REMEMBER, replaces),
        (tools.pin, PIN, replaces),
        (tools.know, KNOW, ToolAnnotations(destructive_hint=False, open_world_hint=False)),
        (tools.forget, FORGET, erases),
    ):
        server.add_tool(
            _told(tool, lambda error: ToolError(str(error))),
            name=prefix + tool.__name__,
            description=description,
            annotations=hints,
            structured_output=False,  # else each answer would come twice
        )


def _add_resources(server: MCPServer, memory: Memory) -> None:
    async def context() -> str:
        return await memory.load(None, 2000)

    for uri, name, description, read in (
        ("engram://context", "context", "What matters now: facts, summary, memories", context),
        ("engram://facts", "facts", "Pinned facts, with their ids", memory.facts),
        (
            "engram://sessions/{session_id}/messages/{message_id}",
            "message",
            "One memory, whole however long it is",
            memory.message,
        ),
    ):
        server.resource(uri, name=name, description=description, mime_type="text/plain")(_told(read, _unread))


def _add_prompts(server: MCPServer, prefix: str) -> None:
    def start(topic: str = "") -> str:
        subject = given(topic)
        return (
            f"Call {prefix}load_context{' about this' if subject else ''}, and tell me in a few sentences what you know "
            f"and where we stopped{f': {subject}' if subject else '.'}"
        )

    def wrap_up() -> str:
        return (
            "Look back at this conversation. Keep what it taught that will matter later, each thing with one call of "
            f"{prefix}remember: wishes, decisions and why, what solved a problem. Leave out what is kept already; where "
            "something changed, say what it replaces. Then list what you kept."
        )

    server.prompt(name="start", description="Go on with a subject from earlier conversations")(start)
    server.prompt(name="wrap_up", description="Keep what this conversation taught")(wrap_up)


def _unread(error: EngramError) -> ResourceError:
    is_there = not isinstance(error, InvalidError | NotFoundError)
    return ResourceError(str(error)) if is_there else ResourceNotFoundError(str(error))


def _told(
    call: Callable[P, Awaitable[str]], refusal: Callable[[EngramError], Exception]
) -> Callable[P, Awaitable[str]]:
    """Wrap `handler` to convert its errors with `convert_error`: the server hides the text of all other errors from the model."""

    @wraps(call)
    async def told(*args: P.args, **kwargs: P.kwargs) -> str:
        try:
            return await call(*args, **kwargs)
        except EngramError as error:
            raise refusal(error) from error

    return told
