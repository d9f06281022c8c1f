"""Anthropic's memory tool: the library's own, which keeps files, and ours say the same to the model, with a few exceptions."""

import asyncio
import json
import re
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import httpx2
import pytest

pytest.importorskip("anthropic", reason="anthropic is not installed: make frameworks")

from anthropic import Anthropic
from anthropic.lib.tools import ToolError
from anthropic.tools.memory import BetaLocalFilesystemMemoryTool

from engram_client import AsyncEngram, Engram
from engram_client.anthropic import AsyncEngramMemoryTool, EngramMemoryTool
from engram_client.memory_tool_files import FileCommandError, MemoryFileSystem
from tests.client.frameworks.conversation import FACT, FOREIGN, REPLY, TURNS
from tests.server_process import ServerProcess

Command = dict[str, Any]
CommandRunner = Callable[[Command], str]

NOTES, DEEP = "/memories/notes.txt", "/memories/work/plans/2026/may.md"

FILES: list[Command] = [
    {"command": "create", "path": NOTES, "file_text": "one\ntwo\nthree\n"},
    {"command": "create", "path": DEEP, "file_text": "x" * 1500},
    {"command": "create", "path": "/memories/work/todo.md", "file_text": "row\r\nrest"},
    {"command": "create", "path": "/memories/.secret/key", "file_text": "42"},
    {"command": "create", "path": "/memories/Zoo//./a/../empty", "file_text": ""},
]


def make_command_runner(tool: Any) -> CommandRunner:
    """Return a function that tells what the model would be told."""

    def run_command(command: Command) -> str:
        try:
            return str(tool.call(command))
        except ToolError as error:
            return f"refused: {error}"

    return run_command


@pytest.fixture
def theirs(tmp_path: Path) -> CommandRunner:
    run_command = make_command_runner(BetaLocalFilesystemMemoryTool(str(tmp_path)))
    for command in FILES:
        run_command(command)
    return run_command


@pytest.fixture
def ours(engram: Engram, session_id: str) -> CommandRunner:
    run_command = make_command_runner(EngramMemoryTool(engram, namespace=[session_id]))
    for command in FILES:
        run_command(command)
    return run_command


def without_folder_sizes(reply: str) -> str:
    """A folder's size is that of its entry on one disk, and that of its files in ours."""
    return re.sub(r"(?<=hidden items:\n)[\d.]+[BKMG]|^[\d.]+[BKMG](?=\t.*/$)", "", reply, flags=re.MULTILINE)


def view(path: str, *lines: int) -> Command:
    return {"command": "view", "path": path, **({"view_range": list(lines)} if lines else {})}


def create(path: str, text: str = "x") -> Command:
    return {"command": "create", "path": path, "file_text": text}


def replace(path: str, old: str, new: str) -> Command:
    return {"command": "str_replace", "path": path, "old_str": old, "new_str": new}


def insert(path: str, line: int, text: str) -> Command:
    return {"command": "insert", "path": path, "insert_line": line, "insert_text": text}


def delete(path: str) -> Command:
    return {"command": "delete", "path": path}


def rename(old: str, new: str) -> Command:
    return {"command": "rename", "old_path": old, "new_path": new}


@pytest.mark.parametrize(
    "commands",
    [
        [view("/memories"), view("/memories/"), view("/memories/work"), view("/memories/work/plans/"), view("/memories/.secret")],
        [view(NOTES), view(f"{NOTES}/"), view("/memories/Zoo/empty"), view("/memories/work/todo.md")],
        [view(NOTES, *lines) for lines in ((1, 2), (2, -1), (0, 1), (3, 99), (9, 10), (2, 1), (1,), (-5, 2), (1, -2))],
        [view("/memories/nothing"), view(f"{NOTES}/below"), view("/other"), view("notes.txt"), view("/memories/../x")],
        [create("/memories/new/a.txt"), view("/memories/new/a.txt"), view("/memories")],
        [create(NOTES), create("/memories/work"), create("/memories"), create(f"{NOTES}/below"), create("/other/a")],
        [create("/memories/%2e%2e/a"), create("/memories/work/../../../a"), view("/memories")],
        [replace(NOTES, "two", "2\n2b"), view(NOTES), replace(NOTES, "one\n", ""), replace(NOTES, "three", ""), view(NOTES)],
        [replace(NOTES, "zwei", "2"), replace(NOTES, "e", "2"), replace(NOTES, "", "2"), replace("/memories/no", "a", "b")],
        [replace("/memories/work", "a", "b"), replace("/memories/work/todo.md", "row\r\n", "run\n"), view("/memories/work/todo.md")],
        [replace("/memories", "a", "b"), insert("/memories/", 0, "x"), create("/memories/a", "aaa"), replace("/memories/a", "aa", "b")],
        [insert(NOTES, 0, "zero\n"), insert(NOTES, 4, "end"), insert(NOTES, 2, "a\nb\n\n"), view(NOTES)],
        [insert(NOTES, 4, "x"), insert(NOTES, -1, "x"), insert("/memories/no", 0, "x"), insert("/memories/work", 0, "x")],
        [insert("/memories/Zoo/empty", 0, "first"), insert("/memories/Zoo/empty", 0, ""), view("/memories/Zoo/empty")],
        [delete(NOTES), view(NOTES), delete(NOTES), delete("/memories/work"), view("/memories"), create("/memories/work")],
        [delete("/memories"), delete("/memories/"), delete(f"{DEEP}/below"), delete("/x"), view("/memories")],
        [rename(NOTES, "/memories/old/notes.txt"), view("/memories/old/notes.txt"), view(NOTES), view("/memories")],
        [rename("/memories/work", "/memories/done/work"), view("/memories/done"), view("/memories/done/work/plans/2026/may.md")],
        [rename(NOTES, DEEP), rename(NOTES, NOTES), rename("/memories/no", NOTES), rename(NOTES, "/memories/Zoo")],
        [rename("/memories", "/memories/x"), rename(NOTES, "/memories"), rename(NOTES, f"{DEEP}/below"), view("/memories")],
    ],
)  # fmt: skip
def test_replies_match_the_sdks_filesystem_tool(
    theirs: CommandRunner, ours: CommandRunner, commands: list[Command]
) -> None:
    for command in commands:
        assert without_folder_sizes(ours(command)) == without_folder_sizes(theirs(command)), command


@pytest.mark.parametrize(
    "command",
    [
        rename("/memories/work", "/memories/work/below"),
        create("/memories/a\nb"),
        create("/memories/" + "a" * 5000),
        {"command": "view"},
        {"command": "append", "path": NOTES},
        {"command": "view", "path": NOTES, "view_range": "the first"},
        {"command": "create", "path": "/memories/a.json", "file_text": {"a": 1}},
        {"command": "insert", "path": NOTES, "insert_line": "last", "insert_text": "x"},
        {"command": "str_replace", "path": NOTES, "old_str": "one"},
        create("/memoriesX/a"),
        create("/memories/long.txt", "x" * 300_000),
    ],
)
def test_rejected_commands_change_nothing(ours: CommandRunner, command: Command) -> None:
    before = ours(view("/memories"))

    assert ours(command).startswith("refused: ")
    assert ours(view("/memories")) == before


def test_the_files_of_a_namespace_below_are_not_seen(engram: Engram, session_id: str) -> None:
    upper = make_command_runner(EngramMemoryTool(engram, namespace=[session_id]))
    below = make_command_runner(EngramMemoryTool(engram, namespace=[session_id, "ann"], user_id="ann"))
    below(create(NOTES))

    assert NOTES not in upper(view("/memories"))
    assert upper(delete(NOTES)).startswith("refused")
    assert NOTES in below(view("/memories"))


def test_more_files_than_a_page_are_listed_and_cleared(engram: Engram, session_id: str) -> None:
    tool = EngramMemoryTool(engram, namespace=[session_id])
    documents = engram.documents(session_id)
    documents.batch(
        [
            {"put": {"key": f"/memories/{number}", "value": {"path": f"/memories/{number}", "text": "x"}}}
            for number in range(201)
        ]
    )

    assert make_command_runner(tool)(view("/memories")).count("\n") == 202
    assert tool.clear_all_memory() == "All memory cleared"
    assert documents.search().results == []


async def test_concurrent_edits_of_one_file_lose_nothing(node: ServerProcess, session_id: str) -> None:
    async with AsyncEngram(node.url) as engram:
        tool = AsyncEngramMemoryTool(engram, namespace=[session_id])
        await tool.call(create(NOTES, ""))
        await asyncio.gather(*(tool.call(insert(NOTES, 0, f"line {number}")) for number in range(10)))
        content = str(await tool.call(view(NOTES)))

    assert sorted(re.findall(r"line \d", content)) == [f"line {number}" for number in range(10)]


@pytest.mark.parametrize(
    ("meanwhile", "expected", "left"),
    [
        (insert(NOTES, 0, "new"), "Successfully renamed", {"/memories/moved": "new\nold\n"}),
        ({"command": "delete", "path": NOTES}, "no such file", {}),
        (create("/memories/moved", "other"), "already exists", {NOTES: "old\n", "/memories/moved": "other"}),
    ],
)
def test_rename_does_not_undo_concurrent_changes(
    engram: Engram, session_id: str, meanwhile: Command, expected: str, left: dict[str, str]
) -> None:
    other, documents = EngramMemoryTool(engram, namespace=[session_id]), engram.documents(session_id)
    other.call(create(NOTES, "old\n"))
    steps = MemoryFileSystem(documents.namespace).rename(NOTES, "/memories/moved")
    operations: Any = next(steps)
    while "put" not in operations[0]:
        operations = steps.send(documents.batch(operations))

    other.call(meanwhile)

    def go_on(operations: Any) -> None:
        while True:
            operations = steps.send(documents.batch(operations))

    with pytest.raises((StopIteration, FileCommandError), match=expected):
        go_on(operations)
    assert {each.key: each.value["text"] for each in documents.search().results} == left


def test_a_folder_too_large_for_one_request_is_renamed_whole(engram: Engram, session_id: str) -> None:
    tool = EngramMemoryTool(engram, namespace=[session_id])
    texts = {str(number): f"{number} " * (70_000 if number < 12 else 1) for number in range(130)}
    for name, text in texts.items():
        tool.call(create(f"/memories/old/{name}", text))

    tool.call({"command": "rename", "old_path": "/memories/old", "new_path": "/memories/new"})

    hits = engram.documents(session_id).search(top_k=1000).results
    assert {each.key: each.value["text"] for each in hits} == {f"/memories/new/{k}": v for k, v in texts.items()}


@pytest.fixture
def model() -> Iterator[Anthropic]:
    """Return the library's client, with a model that writes a note and then ends its turn."""

    def respond(request: httpx2.Request) -> httpx2.Response:
        is_first = b"tool_result" not in request.content
        use = {"type": "tool_use", "id": "t1", "name": "memory", "input": create(NOTES, "Ann's boat is called Otter.")}
        text_block = {"type": "text", "text": "Noted."}
        return httpx2.Response(
            200,
            json={
                "id": "m1", "type": "message", "role": "assistant", "model": "m", "stop_sequence": None,
                "stop_reason": "tool_use" if is_first else "end_turn", "content": [use if is_first else text_block],
                "usage": {"input_tokens": 1, "output_tokens": 1},
            },
        )  # fmt: skip

    with httpx2.Client(transport=httpx2.MockTransport(respond)) as http:
        yield Anthropic(api_key="unused", http_client=http)


def test_sdk_tool_runner_uses_the_memory_tool(model: Anthropic, engram: Engram, session_id: str) -> None:
    runner = model.beta.messages.tool_runner(
        model="m",
        max_tokens=100,
        messages=[{"role": "user", "content": "My boat is called Otter."}],
        tools=[EngramMemoryTool(engram, namespace=[session_id])],
    )

    assert runner.until_done().content[0].text == "Noted."  # type: ignore[union-attr]
    [hit] = engram.documents(session_id).search("What is the boat called?").results
    assert hit.value["text"] == "Ann's boat is called Otter."


def test_twenty_turns_of_notes_reach_the_model_of_their_user(engram: Engram, session_id: str) -> None:
    """The model adds each statement to its notes, and reads them for a question."""
    results: list[str] = []

    def respond(request: httpx2.Request) -> httpx2.Response:
        [last] = json.loads(request.content)["messages"][-1]["content"]
        text = last.get("text")
        block: Command = {"type": "text", "text": REPLY}
        if text is None:
            results.append(last["content"])
        else:
            is_first = text in {FACT, FOREIGN}
            command = create(NOTES, text) if is_first else insert(NOTES, 1, text) if "box" in text else view(NOTES)
            block = {"type": "tool_use", "id": "t1", "name": "memory", "input": command}
        message = {"id": "m1", "type": "message", "role": "assistant", "model": "m", "content": [block]}
        usage = {"input_tokens": 1, "output_tokens": 1}
        return httpx2.Response(
            200, json={**message, "stop_reason": "end_turn" if text is None else "tool_use", "usage": usage}
        )

    with httpx2.Client(transport=httpx2.MockTransport(respond)) as http:
        model = Anthropic(api_key="unused", http_client=http)
        for user_id, text in [("ben", FOREIGN), *(("ann", text) for text in TURNS)]:
            tool = EngramMemoryTool(engram, namespace=[session_id, user_id], user_id=user_id)
            messages: Any = [{"role": "user", "content": [{"type": "text", "text": text}]}]
            model.beta.messages.tool_runner(model="m", max_tokens=100, messages=messages, tools=[tool]).until_done()

    assert re.findall(r"\d\t(.+)", results[-1]) == [FACT, *TURNS[13:0:-1]]
