"""Anthropic's memory tool on a node: `client.beta.messages.tool_runner(tools=[EngramMemoryTool(engram)], ...)`.

The files that Claude writes are documents, so they are searched like all others: `engram.documents("memories").search("...")`.

A file's key has at most 200 characters. Renaming a folder is not atomic if it has over 100 files or 500 KB. For
`AsyncAnthropic`, use `AsyncEngramMemoryTool`.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any, get_args

from anthropic.lib.tools import BetaAbstractMemoryTool, BetaAsyncAbstractMemoryTool, ToolError
from anthropic.types.beta import (
    BetaCacheControlEphemeralParam,
    BetaMemoryTool20250818Command,
    BetaMemoryTool20250818CreateCommand,
    BetaMemoryTool20250818DeleteCommand,
    BetaMemoryTool20250818InsertCommand,
    BetaMemoryTool20250818RenameCommand,
    BetaMemoryTool20250818StrReplaceCommand,
    BetaMemoryTool20250818ViewCommand,
)
from pydantic import ValidationError

from engram_client.asynchronous.client import AsyncEngram
from engram_client.client_types import check_client_type
from engram_client.errors import RequestError
from engram_client.memory_tool_files import FileCommandError, MemoryFileSystem, OperationSteps
from engram_client.synchronous.client import Engram

NAMESPACE = ("memories",)

COMMANDS = ("view", "create", "str_replace", "insert", "delete", "rename")


class EngramMemoryTool(BetaAbstractMemoryTool):
    """The tool for `Anthropic`. Several agents may share the files: an edit never undoes another one."""

    def __init__(
        self,
        client: Engram,
        *,
        namespace: Sequence[str] = NAMESPACE,
        user_id: str | None = None,
        agent_id: str | None = None,
        cache_control: BetaCacheControlEphemeralParam | None = None,
    ) -> None:
        """`namespace`: one for each user, such as `("memories", "ann")`. With `user_id` it is forgotten with that user."""
        super().__init__(cache_control=cache_control)
        check_client_type(Engram, client)
        self._documents = client.documents(*namespace, user_id=user_id, agent_id=agent_id)
        self._files = MemoryFileSystem(self._documents.namespace)

    def execute(self, command: BetaMemoryTool20250818Command) -> Any:
        """Validate a command and run it."""
        return super().execute(_validate_command(command))

    def view(self, command: BetaMemoryTool20250818ViewCommand) -> str:
        return self._run_steps(self._files.view(command.path, command.view_range))

    def create(self, command: BetaMemoryTool20250818CreateCommand) -> str:
        return self._run_steps(self._files.create(command.path, command.file_text))

    def str_replace(self, command: BetaMemoryTool20250818StrReplaceCommand) -> str:
        return self._run_steps(self._files.replace(command.path, command.old_str, command.new_str))

    def insert(self, command: BetaMemoryTool20250818InsertCommand) -> str:
        return self._run_steps(self._files.insert(command.path, command.insert_line, command.insert_text))

    def delete(self, command: BetaMemoryTool20250818DeleteCommand) -> str:
        return self._run_steps(self._files.delete(command.path))

    def rename(self, command: BetaMemoryTool20250818RenameCommand) -> str:
        return self._run_steps(self._files.rename(command.old_path, command.new_path))

    def clear_all_memory(self) -> str:
        """Delete all files."""
        return self._run_steps(self._files.clear())

    def _run_steps(self, steps: OperationSteps[str]) -> str:
        with _convert_to_tool_errors():
            try:
                operations = next(steps)
                while True:
                    operations = steps.send(self._documents.batch(operations))
            except StopIteration as stop:
                return str(stop.value)


class AsyncEngramMemoryTool(BetaAsyncAbstractMemoryTool):
    """The tool for `AsyncAnthropic`."""

    def __init__(
        self,
        client: AsyncEngram,
        *,
        namespace: Sequence[str] = NAMESPACE,
        user_id: str | None = None,
        agent_id: str | None = None,
        cache_control: BetaCacheControlEphemeralParam | None = None,
    ) -> None:
        """`namespace`: one for each user, such as `("memories", "ann")`. With `user_id` it is forgotten with that user."""
        super().__init__(cache_control=cache_control)
        check_client_type(AsyncEngram, client)
        self._documents = client.documents(*namespace, user_id=user_id, agent_id=agent_id)
        self._files = MemoryFileSystem(self._documents.namespace)

    async def execute(self, command: BetaMemoryTool20250818Command) -> Any:
        """Validate a command and run it."""
        return await super().execute(_validate_command(command))

    async def view(self, command: BetaMemoryTool20250818ViewCommand) -> str:
        return await self._run_steps(self._files.view(command.path, command.view_range))

    async def create(self, command: BetaMemoryTool20250818CreateCommand) -> str:
        return await self._run_steps(self._files.create(command.path, command.file_text))

    async def str_replace(self, command: BetaMemoryTool20250818StrReplaceCommand) -> str:
        return await self._run_steps(self._files.replace(command.path, command.old_str, command.new_str))

    async def insert(self, command: BetaMemoryTool20250818InsertCommand) -> str:
        return await self._run_steps(self._files.insert(command.path, command.insert_line, command.insert_text))

    async def delete(self, command: BetaMemoryTool20250818DeleteCommand) -> str:
        return await self._run_steps(self._files.delete(command.path))

    async def rename(self, command: BetaMemoryTool20250818RenameCommand) -> str:
        return await self._run_steps(self._files.rename(command.old_path, command.new_path))

    async def clear_all_memory(self) -> str:
        """Delete all files."""
        return await self._run_steps(self._files.clear())

    async def _run_steps(self, steps: OperationSteps[str]) -> str:
        with _convert_to_tool_errors():
            try:
                operations = next(steps)
                while True:
                    operations = steps.send(await self._documents.batch(operations))
            except StopIteration as stop:
                return str(stop.value)


def _validate_command(command: BetaMemoryTool20250818Command) -> BetaMemoryTool20250818Command:
    """Check that a command has all its arguments, with the right types: the library does not validate what the model sends."""
    command_type = type(command)
    arguments = {
        name: value for name in command_type.model_fields if (value := getattr(command, name, None)) is not None
    }
    if arguments.get("command") not in get_args(command_type.model_fields["command"].annotation):
        raise ToolError(f"command is {arguments.get('command')!r:.200}; it takes one of {', '.join(COMMANDS)}")
    missing = [
        name for name, field in command_type.model_fields.items() if field.is_required() and name not in arguments
    ]
    if missing:
        raise ToolError(f"{command.command} takes {' and '.join(missing)}, too")
    try:
        return command_type.model_validate(arguments)
    except ValidationError as error:
        [first, *_] = error.errors()
        raise ToolError(f"{first['loc'][0]} is {first['input']!r:.200}: {first['msg']}") from None


@contextmanager
def _convert_to_tool_errors() -> Iterator[None]:
    """Convert errors to `ToolError`, whose message the library passes to the model."""
    try:
        yield
    except FileCommandError as error:
        raise ToolError(str(error)) from None
    except RequestError as error:
        raise ToolError(f"memory: {error.detail}") from error
