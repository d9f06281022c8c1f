"""Reads what was said and done in a host's transcript. Neither host promises its format, so unknown lines are skipped."""

import io
import json
import re
import subprocess
from collections.abc import Iterable, Iterator
from datetime import datetime
from pathlib import Path
from typing import IO, Any, Final, Literal, NamedTuple

from engram_hooks.redaction import has_private_part
from engram_hooks.turns import Json

PART_BYTES: Final = 4_000_000
"""What a hook reads from each end of a turn: parsing more would take too long."""

_SLASH_COMMAND: Final = re.compile(
    r"<command-message>[^<]*+</command-message>\s*+<command-name>([^<]*+)</command-name>\s*+(?:<command-args>(.*+))?",
    re.DOTALL,
)

_EDITING_TOOLS: Final = frozenset({"Edit", "MultiEdit", "Write", "NotebookEdit"})

_CLAUDE_TYPES: Final = frozenset(
    {"user", "system", "summary", "file-history-snapshot", "queue-operation", "last-prompt", "mode"}
)
"""An empty conversation of Claude Code has one of these lines."""
_CODEX_TYPES: Final = frozenset(
    {"session_meta", "turn_context", "world_state", "task_started", "task_complete", "turn_aborted", "thread_settings_applied",
     "token_count", "message"}
)  # fmt: skip
"""An empty one of Codex has no others."""

_Kind = Literal["prompt", "answer", "decision", "edit", "gap"]


class Entry(NamedTuple):
    """What a line says."""

    kind: _Kind
    """A decision is a plan, or a question with the user's answer. The text of an edit is the file's path.

    A gap: the next answer may belong to a prompt that was not read, or to a private one. Its text, if any, is a prompt
    that the host or another agent has written.
    """
    text: str = ""
    turn_id: str = ""
    timestamp: str = ""
    line_id: str = ""
    """The same in a forked conversation's copy of the line."""
    folder: str = ""
    branch: str = ""


class Transcript:
    """One conversation."""

    def __init__(self, host: str, path: Path) -> None:
        self.path = path
        self.host_session_id = path.name.removesuffix(".zst").removesuffix(".jsonl")
        self.remote_url = ""
        self.is_scripted = False
        self.damaged_lines: list[int] = []
        self._host = host
        self._folder = self._branch = self._turn_id = self._message_id = ""
        self._is_subagent = self._has_model_spoken = False
        self._types: set[str] = set()
        self._entries: list[Entry] = []
        self._last_text: Entry | None = None
        """Older versions do not mark the final answer: it is the text after which the agent did nothing more."""
        self._questions: Json = {}

    def read(self) -> list[Entry]:
        """Return the entries in order; `damaged_lines` has the numbers of the lines that could not be read."""
        return self._read_records(self._read_lines())

    def read_since(self, offset: int, folder: str) -> list[Entry]:
        """Return the entries after a position in the file, without the middle of a long part. `folder`: the current one there."""
        with self.path.open("rb") as file:
            file.seek(offset)
            lines = file.readlines(PART_BYTES)
            file.seek(max(file.tell(), self.path.stat().st_size - PART_BYTES))
            lines += file.readlines()
        self._folder = folder
        return self._read_records(_parse_lines(line.decode(errors="surrogateescape") for line in lines))

    def read_start(self) -> tuple[bool, str]:
        """Set `is_scripted`, and return a key that sorts a conversation before its forks, which begin with copies of its lines."""
        started = ""
        for _, record in self._read_lines():
            if isinstance(record, dict):
                started = started or str(record.get("timestamp", ""))
                if record.get("type") in ("user", "session_meta"):
                    source = payload.get("source") if isinstance(payload := record.get("payload"), dict) else None
                    self.is_scripted = source == "exec" or record.get("entrypoint") == "sdk-cli"
                    return record.get("turnPromptId", record.get("promptId")) != record.get("promptId"), started
        return False, started

    @property
    def has_unknown_format(self) -> bool:
        """Whether `read` has found no prompt, though the file is not that of an empty conversation."""
        if any(entry.kind == "prompt" for entry in self._entries) or self._is_subagent or not self._types:
            return False
        is_empty = self._types & _CLAUDE_TYPES if self._host == "claude" else self._types <= _CODEX_TYPES
        return self._has_model_spoken or not is_empty

    def _read_records(self, records: Iterable[tuple[int, Any]]) -> list[Entry]:
        self.damaged_lines, self._entries = [], []
        read_record = self._read_claude if self._host == "claude" else self._read_codex
        for number, record in records:
            try:
                read_record(record)
            except (AttributeError, LookupError, TypeError, ValueError):
                self._types.add("")
                self.damaged_lines.append(number)
                self._last_text = None
                self._entries.append(Entry("gap"))
        self._end_turn()
        return [] if self._is_subagent else self._entries

    def _read_lines(self) -> Iterator[tuple[int, Any]]:
        with _open(self.path) as file:
            encoding = json.detect_encoding(file.read(4))
            file.seek(0)
            errors = "surrogateescape" if encoding.startswith("utf-8") else "replace"
            with io.TextIOWrapper(file, encoding=encoding, errors=errors) as lines:
                yield from _parse_lines(lines)

    def _read_claude(self, record: Json) -> None:
        kind, self._folder = record["type"], record.get("cwd", self._folder)
        self._branch = record.get("gitBranch") or self._branch
        self._types.add("system" if record.get("isSidechain") else kind)
        if record.get("isSidechain") or record.get("isCompactSummary"):
            return
        if kind == "user" and record.get("isMeta"):
            if record.get("promptId", self._turn_id) != self._turn_id:
                self._end_turn()
                self._entries.append(Entry("gap", _join_text(record.get("message", {}).get("content", ""))))
        elif kind == "user":
            self._read_claude_user(record)
        elif kind == "assistant":
            self._read_claude_assistant(record)
        elif kind == "attachment" and record["attachment"]["type"] == "queued_command":  # typed during a turn
            prompt_id = next((each.turn_id for each in reversed(self._entries) if each.kind == "prompt"), "")
            self._add("prompt", _join_text(record["attachment"]["prompt"]), prompt_id, record)
        elif kind == "queue-operation" and has_private_part(str(record.get("content"))):
            self._entries.append(Entry("gap"))

    def _read_claude_user(self, record: Json) -> None:
        text, result = _join_text(record["message"]["content"]), record.get("toolUseResult")
        if not text or text.startswith("[Request interrupted"):
            self._last_text = None
        if text:
            if command := _SLASH_COMMAND.match(text):
                text = f"{command[1]} {(command[2] or '').rpartition('</command-args>')[0]}"
            self._end_turn()
            self._turn_id = record.get("promptId", "")
            self._add("prompt", text, record.get("turnPromptId") or self._turn_id or record["uuid"], record)
        elif isinstance(result, dict) and isinstance(result.get("answers"), dict):
            self._add("decision", _format_answers(result["answers"].items()), "", record)
        elif isinstance(result, dict) and isinstance(result.get("plan"), str):  # a refused plan has an error instead
            self._add("decision", f"The user accepted this plan:\n{result['plan']}", "", record)

    def _read_claude_assistant(self, record: Json) -> None:
        message, self._has_model_spoken = record["message"], True
        calls = (
            []
            if isinstance(message["content"], str)
            else [each for each in message["content"] if each["type"] == "tool_use"]
        )
        for call in calls:
            if call["name"] in _EDITING_TOOLS:
                self._add("edit", call["input"].get("file_path") or call["input"].get("notebook_path", ""), "", record)
        text, stop_reason = _join_text(message["content"]), message.get("stop_reason")
        if calls or stop_reason:
            self._last_text = None
        if stop_reason == "end_turn":
            # Each block of a message has a line of its own, and the hook gets only the last.
            if message["id"] == self._message_id and self._entries and self._entries[-1].kind == "answer":
                self._entries.pop()
            self._message_id = message["id"]
            self._add("answer", text, "", record)
        elif text.strip() and not calls and not stop_reason:
            self._last_text = self._build_entry("answer", text, "", record)

    def _read_codex(self, record: Json) -> None:
        kind, payload = record["type"], record.get("payload", {})
        self._types.add(payload["type"] if kind in {"event_msg", "response_item"} else kind)
        if kind == "session_meta" and not self._folder:
            self.host_session_id, self._folder = str(payload["id"]), payload["cwd"]
            git = payload.get("git") or {}
            self.remote_url, self._branch = str(git.get("repository_url") or ""), git.get("branch") or ""
            self._is_subagent = isinstance(payload.get("source"), dict) and "subagent" in payload["source"]
        elif kind == "turn_context" and self._folder:
            self._folder = payload.get("cwd", self._folder)
        elif kind == "event_msg":
            self._read_codex_event(payload, record)
        elif kind == "response_item":
            self._read_codex_call(payload, record)

    def _read_codex_event(self, event: Json, record: Json) -> None:
        if event["type"] == "task_started":
            self._end_turn()
            self._turn_id = event.get("turn_id", "")
        elif event["type"] in {"task_complete", "turn_aborted"}:
            self._has_model_spoken |= bool(event.get("last_agent_message"))
            self._last_text = None
            self._add("answer", event.get("last_agent_message") or "", event.get("turn_id") or "", record)
        elif event["type"] == "user_message":
            if not self._turn_id:  # the oldest versions have no turns
                self._end_turn()
            self._add("prompt", event["message"], self._turn_id or record["timestamp"], record)
        elif event["type"] == "agent_message":
            self._last_text = self._build_entry("answer", event["message"], "", record)
        elif event["type"] in {"item_completed", "patch_apply_end"}:
            self._read_codex_item(event.get("item", event), event.get("turn_id", ""), record)

    def _read_codex_item(self, item: Json, turn_id: str, record: Json) -> None:
        if item["type"] == "UserMessage":
            self._add("prompt", _join_text(item["content"]), turn_id or self._turn_id, record)
        elif item["type"] == "Plan":
            self._add("decision", f"I proposed this plan:\n{item['text']}", turn_id, record)
        elif item["type"] in {"FileChange", "patch_apply_end"}:
            for path in item.get("changes", ()):
                self._add("edit", path, "", record)

    def _read_codex_call(self, item: Json, record: Json) -> None:
        self._has_model_spoken |= item.get("role") == "assistant"
        if item["type"] in {"function_call", "custom_tool_call"}:
            self._last_text = None
            if item.get("name") == "request_user_input":
                self._questions[item["call_id"]] = item["arguments"]
        elif arguments := self._questions.pop(item.get("call_id", ""), None):
            try:
                answers = json.loads(item["output"])["answers"]
                questions = [each for each in json.loads(arguments)["questions"] if each["id"] in answers]
            except (LookupError, TypeError, ValueError):  # the call was refused, or the user did not answer
                return
            pairs = [
                (each["question"], ", ".join(answers[each["id"]]["answers"]))
                for each in questions
                if not each.get("isSecret")
            ]
            self._add("decision", _format_answers(pairs), "", record)

    def _end_turn(self) -> None:
        if self._last_text:
            self._entries.append(self._last_text)
        self._last_text = None

    def _add(self, kind: _Kind, text: str, turn_id: str, record: Json) -> None:
        self._entries.append(self._build_entry(kind, text, turn_id, record))

    def _build_entry(self, kind: _Kind, text: str, turn_id: str, record: Json) -> Entry:
        timestamp = datetime.fromisoformat(record["timestamp"]).astimezone().isoformat(timespec="milliseconds")
        branch = "" if self._branch == "HEAD" else self._branch
        entry = Entry(kind, text, turn_id, timestamp, record.get("uuid", ""), self._folder, branch)
        if not self._folder or "\0" in self._folder or not all(isinstance(field, str) for field in entry):
            raise ValueError("a field is missing, or is no text")
        return entry


def _open(path: Path) -> IO[bytes]:
    """Open a transcript, also one that Codex has compressed.

    Raises:
        OSError: It cannot be read.
    """
    if path.suffix != ".zst":
        return path.open("rb")
    with path.open("rb") as file:
        try:
            done = subprocess.run(["zstd", "-dc"], stdin=file, capture_output=True, check=False)  # noqa: S607
        except FileNotFoundError:
            raise OSError("it is compressed; install the program zstd to import it") from None
    if done.returncode:
        raise OSError(done.stderr.decode(errors="replace").strip())
    return io.BytesIO(done.stdout)


def _parse_lines(lines: Iterable[str]) -> Iterator[tuple[int, Any]]:
    """Yield the number and the JSON of each line that is not blank; None for one that is not valid."""
    for number, line in enumerate(lines, 1):
        try:
            if line.strip():
                yield number, json.loads(line.encode())  # fails for bytes that were not decoded
        except (ValueError, RecursionError):
            yield number, None


def _format_answers(pairs: Iterable[tuple[str, object]]) -> str:
    return "\n".join(f"I asked: {question}\nThe user answered: {answer}" for question, answer in pairs if answer)


def _join_text(content: str | list[Json]) -> str:
    if isinstance(content, str):
        return content
    return "\n".join(block["text"] for block in content if block["type"] == "text")
