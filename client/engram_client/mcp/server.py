"""The MCP server: seven tools and an optional one for files, three resources and two prompts.

The descriptions say when to call a tool, not how it works: the usual failure is that the model does not call it. All of them are in the
model's context with every request, so they are short.
"""

from collections.abc import Awaitable, Callable
from functools import wraps
from pathlib import Path
from typing import Annotated, Any, Final, ParamSpec

from mcp.server.caching import CacheHint
from mcp.server.mcpserver import Context, MCPServer
from mcp.server.mcpserver.exceptions import ResourceError, ResourceNotFoundError, ToolError
from mcp.types import CallToolResult, InputRequiredResult, ToolAnnotations
from pydantic import BeforeValidator, Field, ValidationError
from pydantic.json_schema import SkipJsonSchema

from engram_client.errors import EngramError, InvalidError, NotFoundError
from engram_client.mcp.arguments import (
    QUOTED_CHARACTERS_MAX,
    clean_optional,
    describe_argument_errors,
    find_ignored_restriction,
    is_date,
    make_clamping_validator,
    parse_date_range,
    parse_flag,
    parse_time,
    parse_validity_period,
)
from engram_client.mcp.tools import MemoryTools
from engram_client.version import __version__

P = ParamSpec("P")

INSTRUCTIONS: Final = (
    "This is your memory of the user, across conversations. "
    "Call load_context when a conversation begins, and recall before you answer from memory. "
    "Call remember as soon as you learn something that will matter later, and know when something is true now or has changed."
)

LOAD_CONTEXT_DESCRIPTION: Final = (
    "Call this once when a conversation begins, and when it turns to something else: "
    "returns pinned facts, a summary, and the memories and passages of files that matter now."
)
RECALL_DESCRIPTION: Final = (
    "Call this before you answer from memory or say that you don't know: finds what was said, kept or pinned in any conversation, and passages of files. "
    "Ask in plain words. Without a query: pinned facts and what was kept, newest first; with days, all that was said then."
)
REMEMBER_DESCRIPTION: Final = (
    "Call this as soon as something will matter later: a wish, a decision and why, what solved a problem. "
    "One sentence that is clear by itself, with names instead of 'he' or 'it'. To correct a memory, say what it replaces."
)
PIN_DESCRIPTION: Final = (
    "Only for what every conversation needs: a name, an allergy, a standing instruction. For all else use remember. "
    "When it changes, say what it replaces."
)
KNOW_DESCRIPTION: Final = (
    "Call this when something is true now or has changed, for the user or for what matters to them: an address, a job, a price, a deadline, "
    "who does what. Every context then has the new value, and not the old one. For what happened, and why, use remember."
)
FORGET_DESCRIPTION: Final = (
    "Erases a memory, a pinned fact or what is known for good: when the user asks for it, or it was wrong. "
    "The id file:NAME erases that whole file."
)
FIND_MENTIONS_DESCRIPTION: Final = (
    "Call this, not recall, to forget a subject: lists all that names it, with one id for forget."
)
ADD_FILE_DESCRIPTION: Final = (
    "Call this when the user wants a file kept in memory, or it has changed: recall and load_context then find its passages. "
    "It reads only below {folder}."
)

HOUR_MS: Final = 3_600_000
LIST_CACHE_HINT: Final = CacheHint(ttl_ms=HOUR_MS, scope="public")
"""The lists change only with the version, and are the same for all users."""


def _optional_text_field(description: str) -> Any:
    """Describe an optional text argument.

    Its schema has no `anyOf`, `null` or default, which Gemini rejects in some places; a null is accepted all the same.
    """
    return Field(description=description, json_schema_extra=_drop_default)


def _drop_default(schema: dict[str, Any]) -> None:
    schema.pop("default")


def _bounded_number_field(smallest: int, largest: int, default: int) -> Any:
    return Field(ge=smallest, json_schema_extra={"maximum": largest}), BeforeValidator(
        make_clamping_validator(largest, default)
    )


Text = Annotated[str, Field(coerce_numbers_to_str=True)]
OptionalText = Text | SkipJsonSchema[None]


class _ToolHandlers:
    """The arguments of the tools, as models see them."""

    def __init__(self, memory: MemoryTools) -> None:
        self._memory = memory

    async def load_context(
        self,
        about: Annotated[OptionalText, _optional_text_field("What the conversation is about")] = None,
        max_tokens: Annotated[int, *_bounded_number_field(100, 20_000, 2000)] = 2000,
    ) -> str:
        return await self._memory.load_context(clean_optional(about), max_tokens)

    async def recall(
        self,
        query: Annotated[OptionalText, _optional_text_field("A question")] = None,
        since: Annotated[OptionalText, _optional_text_field("First day, as 2026-05-01")] = None,
        until: Annotated[OptionalText, _optional_text_field("Last day")] = None,
        limit: Annotated[int, *_bounded_number_field(1, 50, 8)] = 8,
        before: Annotated[OptionalText, _optional_text_field("To continue a list: the id or +N at its end")] = None,
        id: Annotated[OptionalText, _optional_text_field("Of one memory, or a file and page, to read it whole")] = None,  # noqa: A002 - what models call it
    ) -> str:
        if reference := clean_optional(id):
            return await self._memory.read_by_id(reference)
        last_seen, day = clean_optional(before), None
        if last_seen and is_date(last_seen):
            last_seen, day = None, last_seen
        return await self._memory.recall(
            clean_optional(query), parse_date_range(clean_optional(since), clean_optional(until), day), limit, last_seen
        )

    async def remember(
        self,
        text: Text,
        replaces: Annotated[OptionalText, _optional_text_field("Id of the memory that is wrong now")] = None,
        about_time: Annotated[OptionalText, _optional_text_field("Day when it happened, if not today")] = None,
    ) -> str:
        day = clean_optional(about_time)
        return await self._memory.remember(
            text, clean_optional(replaces), None if day is None else parse_time("about_time", day)
        )

    async def pin(
        self,
        fact: Text,
        replaces: Annotated[OptionalText, _optional_text_field("Id of the fact that is wrong now")] = None,
    ) -> str:
        return await self._memory.pin(fact, clean_optional(replaces))

    async def know(
        self,
        what: Annotated[Text, Field(description="As in: lives in, budget, deadline. The same words for the new value")],
        value: Text,
        replaces: Annotated[
            bool | SkipJsonSchema[None],
            Field(description="true: it takes the old value's place. false: one of several, as an allergy or a friend"),
            BeforeValidator(parse_flag),
        ],
        about: Annotated[OptionalText, _optional_text_field("Who or what, if not the user")] = None,
        since: Annotated[OptionalText, _optional_text_field("Day, if not today")] = None,
        until: Annotated[OptionalText, _optional_text_field("Day when it ended, if it is true no more")] = None,
    ) -> str:
        days = parse_validity_period(clean_optional(since), clean_optional(until))
        return await self._memory.know(what, value, clean_optional(about), *days, replaces=replaces)

    async def forget(self, id: Text) -> str:  # noqa: A002 - what models call it
        return await self._memory.forget(id)

    async def find_mentions(
        self,
        subject: Annotated[Text, Field(description="One or two words")],
        start: Annotated[int, *_bounded_number_field(1, 20_000, 1)] = 1,
    ) -> str:
        return await self._memory.mentions.find(subject, start)


class _Server(MCPServer):
    """Replies to an invalid call with the valid tools or arguments, so that the model can retry."""

    async def call_tool(
        self, name: str, arguments: dict[str, Any], context: Context[Any, Any] | None = None
    ) -> CallToolResult | InputRequiredResult:
        schemas = {tool.name: tool.input_schema for tool in await self.list_tools()}
        if name not in schemas:
            raise ToolError(f"there is no tool {name[:QUOTED_CHARACTERS_MAX]!r}; there are {', '.join(schemas)}")
        if ignored := find_ignored_restriction(arguments, schemas[name]):
            problems = describe_argument_errors(arguments, schemas[name], ())
            raise ToolError(
                f"Error executing tool {name}: nothing was done, since {ignored} would be ignored; {problems}"
            )
        try:
            return await super().call_tool(name, arguments, context)
        except ToolError as error:
            if not isinstance(error.__cause__, ValidationError):
                raise
            problems = describe_argument_errors(arguments, schemas[name], error.__cause__.errors())
            raise ToolError(f"Error executing tool {name}: {problems}") from error.__cause__


def build_server(memory: MemoryTools, *, prefix: str = "", files_folder: Path | None = None) -> MCPServer:
    """Return a server for a memory. `prefix` goes before the names of its tools. With `files_folder`, `add_file` reads below it."""
    server = _Server(
        "engram",
        title="engram: memory",
        instructions=INSTRUCTIONS.replace("load_context", f"{prefix}load_context")
        .replace("recall", f"{prefix}recall")
        .replace("remember as", f"{prefix}remember as")
        .replace("know when", f"{prefix}know when"),
        version=__version__,
        cache_hints={
            "tools/list": LIST_CACHE_HINT,
            "prompts/list": LIST_CACHE_HINT,
            "resources/list": LIST_CACHE_HINT,
            "resources/templates/list": LIST_CACHE_HINT,
        },
        subscriptions=False,
        log_level="WARNING",
    )
    _add_tools(server, _ToolHandlers(memory), prefix)
    if files_folder is not None:
        _add_file_tool(server, memory, files_folder, prefix)
    _add_resources(server, memory)
    _add_prompts(server, prefix)
    return server


def _add_tools(server: MCPServer, tools: _ToolHandlers, prefix: str) -> None:
    reads = ToolAnnotations(read_only_hint=True, open_world_hint=False)
    replaces = ToolAnnotations(destructive_hint=True, open_world_hint=False)
    erases = ToolAnnotations(destructive_hint=True, idempotent_hint=True, open_world_hint=False)
    entries: tuple[tuple[Callable[..., Awaitable[str]], str, ToolAnnotations], ...] = (
        (tools.load_context, LOAD_CONTEXT_DESCRIPTION, reads),
        (tools.recall, RECALL_DESCRIPTION, reads),
        (tools.remember, REMEMBER_DESCRIPTION, replaces),
        (tools.pin, PIN_DESCRIPTION, replaces),
        (tools.know, KNOW_DESCRIPTION, ToolAnnotations(destructive_hint=False, open_world_hint=False)),
        (tools.forget, FORGET_DESCRIPTION, erases),
        (tools.find_mentions, FIND_MENTIONS_DESCRIPTION, reads),
    )
    for tool, description, hints in entries:
        server.add_tool(
            _with_error_conversion(tool, lambda error: ToolError(str(error))),
            name=prefix + tool.__name__,
            description=description,
            annotations=hints,
            structured_output=False,  # else each answer would come twice
        )


def _add_file_tool(server: MCPServer, memory: MemoryTools, folder: Path, prefix: str) -> None:
    async def add_file(
        path: Annotated[Text, Field(description="Of one file; absolute, or from that folder")],
        name: Annotated[OptionalText, _optional_text_field("Only if its own name is taken")] = None,
        replaces: Annotated[
            bool | SkipJsonSchema[None],
            _optional_text_field("true: the user wants it in place of another file that has its name"),
            BeforeValidator(parse_flag),
        ] = None,
    ) -> str:
        return await memory.files.add(folder, path, clean_optional(name), replaces=bool(replaces))

    server.add_tool(
        _with_error_conversion(add_file, lambda error: ToolError(str(error))),
        name=f"{prefix}add_file",
        description=ADD_FILE_DESCRIPTION.format(folder=folder),
        annotations=ToolAnnotations(destructive_hint=True, idempotent_hint=True, open_world_hint=False),
        structured_output=False,
    )


def _add_resources(server: MCPServer, memory: MemoryTools) -> None:
    async def context() -> str:
        return await memory.load_context(None, 2000)

    for uri, name, description, read in (
        ("engram://context", "context", "What matters now: facts, summary, memories", context),
        ("engram://facts", "facts", "Pinned facts, with their ids", memory.list_pinned_facts),
        (
            "engram://sessions/{session_id}/messages/{message_id}",
            "message",
            "One memory, whole however long it is",
            memory.get_message_text,
        ),
    ):
        server.resource(uri, name=name, description=description, mime_type="text/plain")(
            _with_error_conversion(read, _to_resource_error)
        )


def _add_prompts(server: MCPServer, prefix: str) -> None:
    def start(topic: str = "") -> str:
        subject = clean_optional(topic)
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


def _to_resource_error(error: EngramError) -> ResourceError:
    exists = not isinstance(error, InvalidError | NotFoundError)
    return ResourceError(str(error)) if exists else ResourceNotFoundError(str(error))


def _with_error_conversion(
    handler: Callable[P, Awaitable[str]], convert_error: Callable[[EngramError], Exception]
) -> Callable[P, Awaitable[str]]:
    """Wrap `handler` to convert its errors with `convert_error`: the server hides the text of all other errors from the model."""

    @wraps(handler)
    async def wrapper(*args: P.args, **kwargs: P.kwargs) -> str:
        try:
            return await handler(*args, **kwargs)
        except EngramError as error:
            raise convert_error(error) from error

    return wrapper
