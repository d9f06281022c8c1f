"""Reads the prompts and final answers in a host's transcript. Neither host promises its format, so unknown lines are skipped."""

import json
import re
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import Any, Final, Literal, NamedTuple

from engram_hooks.redaction import has_private_part
from engram_hooks.turns import Json

_SLASH_COMMAND: Final = re.compile(
    r"<command-message>[^<]*+</command-message>\s*+<command-name>([^<]*+)</command-name>\s*+(?:<command-args>(.*+))?",
    re.DOTALL,
)


class Entry(NamedTuple):
    """What a line says."""

    kind: Literal["prompt", "answer", "gap"]
    """A gap: the next answer may belong to a prompt that was not read, or to a private one."""
    text: str = ""
    turn_id: str = ""
    timestamp: str = ""
    line_id: str = ""
    """The same in a forked conversation's copy of the line."""
    folder: str = ""


class Transcript:
    """One conversation."""

    def __init__(self, host: str, path: Path) -> None:
        self.path = path
        self.host_session_id = path.stem
        self.remote_url = ""
        self.damaged_lines: list[int] = []
        self._read_record = self._read_claude if host == "claude" else self._read_codex
        self._folder = self._prompt_id = self._message_id = ""
        self._is_subagent = False
        self._entries: list[Entry] = []

    def read(self) -> list[Entry]:
        """Return the entries in order; `damaged_lines` has the numbers of the lines that could not be read."""
        self.damaged_lines, self._entries = [], []
        for number, record in self._read_lines():
            try:
                self._read_record(record)
            except (AttributeError, LookupError, TypeError, ValueError):
                self.damaged_lines.append(number)
                self._entries.append(Entry("gap"))
        return [] if self._is_subagent else self._entries

    def read_order(self) -> tuple[bool, str]:
        """Return a key that sorts a conversation before its forks, which begin with copies of its lines."""
        started = ""
        for _, record in self._read_lines():
            if isinstance(record, dict):
                started = started or str(record.get("timestamp", ""))
                if record.get("type") in ("user", "session_meta"):
                    return record.get("turnPromptId", record.get("promptId")) != record.get("promptId"), started
        return False, started

    def _read_lines(self) -> Iterator[tuple[int, Any]]:
        """Yield the number and the JSON of each line that is not blank; None for one that is not valid."""
        with self.path.open("rb") as file:
            encoding = json.detect_encoding(file.read(4))
        is_utf8 = encoding.startswith("utf-8")
        with self.path.open(encoding=encoding, errors="surrogateescape" if is_utf8 else "replace") as lines:
            for number, line in enumerate(lines, 1):
                try:
                    if line.strip():
                        yield number, json.loads(line.encode())  # fails for bytes that were not decoded
                except (ValueError, RecursionError):
                    yield number, None

    def _read_claude(self, record: Json) -> None:
        kind, self._folder = record["type"], record.get("cwd", self._folder)
        if record.get("isSidechain") or record.get("isCompactSummary"):
            return
        if kind == "user" and record.get("isMeta"):
            if record.get("promptId") != self._prompt_id:
                self._entries.append(Entry("gap"))
        elif kind == "user" and (text := _join_text(record["message"]["content"])):
            if command := _SLASH_COMMAND.match(text):
                text = f"{command[1]} {(command[2] or '').rpartition('</command-args>')[0]}"
            self._prompt_id = record.get("promptId", "")
            self._add("prompt", text, record.get("turnPromptId") or self._prompt_id or record["uuid"], record)
        elif kind == "assistant" and record["message"].get("stop_reason") == "end_turn":
            self._add_claude_answer(record)
        elif kind == "queue-operation" and has_private_part(str(record.get("content"))):  # typed during a turn
            self._entries.append(Entry("gap"))

    def _add_claude_answer(self, record: Json) -> None:
        """Each block of a message has a line of its own, and the hook gets only the last."""
        if record["message"]["id"] == self._message_id and self._entries and self._entries[-1].kind == "answer":
            self._entries.pop()
        self._message_id = record["message"]["id"]
        self._add("answer", _join_text(record["message"]["content"]), "", record)

    def _read_codex(self, record: Json) -> None:
        kind, payload = record["type"], record.get("payload", {})
        if kind == "session_meta" and not self._folder:
            self.host_session_id, self._folder = str(payload["id"]), payload["cwd"]
            self.remote_url = str((payload.get("git") or {}).get("repository_url") or "")
            self._is_subagent = isinstance(payload.get("source"), dict) and "subagent" in payload["source"]
        elif kind == "turn_context" and self._folder:
            self._folder = payload.get("cwd", self._folder)
        elif kind == "event_msg" and payload["type"] == "task_complete":
            self._add("answer", payload.get("last_agent_message") or "", payload["turn_id"], record)
        elif kind == "event_msg" and payload["type"] == "item_completed" and payload["item"]["type"] == "UserMessage":
            self._add("prompt", _join_text(payload["item"]["content"]), payload["turn_id"], record)

    def _add(self, kind: Literal["prompt", "answer"], text: str, turn_id: str, record: Json) -> None:
        timestamp = datetime.fromisoformat(record["timestamp"]).astimezone().isoformat(timespec="milliseconds")
        entry = Entry(kind, text, turn_id, timestamp, record.get("uuid", ""), self._folder)
        if not self._folder or "\0" in self._folder or not all(isinstance(field, str) for field in entry):
            raise ValueError("a field is missing, or is no text")
        self._entries.append(entry)


def _join_text(content: str | list[Json]) -> str:
    if isinstance(content, str):
        return content
    return "\n".join(block["text"] for block in content if block["type"] == "text")
