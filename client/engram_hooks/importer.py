"""Stores the hosts' transcripts under the ids that the hook gives, so that an import can be repeated and interrupted."""

from collections import Counter
from collections.abc import Iterator, Sequence
from datetime import datetime
from functools import cache
from pathlib import Path
from typing import Final

from engram_hooks.clock import unix_ns
from engram_hooks.conversation import Conversation
from engram_hooks.git import GitError, find_checkout
from engram_hooks.ids import build_session_id
from engram_hooks.installer import HOSTS
from engram_hooks.node import RefusedError, wait_for_node
from engram_hooks.scope import find_repository, get_user
from engram_hooks.transcripts import Entry, Transcript
from engram_hooks.turns import Json, build_answer, build_decision, build_prompt, build_work_labels

BATCH_MESSAGES: Final = 10
"""With the limit of a text, a batch stays below what a node accepts."""


class Importer:
    """One import, and what it has done so far."""

    def __init__(self, hosts: Sequence[str], *, restores: bool = False) -> None:
        """`restores`: also store what was said before its session was deleted, or its user forgotten."""
        self._restores = restores
        self.counts: Counter[str] = Counter()
        self.problems: list[str] = []
        self.transcripts = [(host, transcript) for host in hosts for transcript in self._find_transcripts(host)]
        self._seen_lines: set[str] = set()
        self._find_repository = cache(find_repository)

    def store(self, host: str, transcript: Transcript) -> None:
        """Store one conversation.

        Raises:
            HookError: The node is away.
        """
        try:
            entries = transcript.read()
            if transcript.has_unknown_format:
                self.counts["unknown"] += 1
                self.problems.append(f"{transcript.path}: its format is unknown: no prompt of {host} was found in it")
                return
            self._store_entries(Conversation(build_session_id(host, transcript.host_session_id)), transcript, entries)
        except (OSError, GitError) as error:
            self.problems.append(f"{transcript.path}: {error}")
        except RefusedError as error:
            if not error.is_permanent:
                raise
            self.problems.append(f"{transcript.path}: {error}")
        if lines := transcript.damaged_lines:
            self.problems.append(
                f"{transcript.path}: line {lines[0]} is not a whole record of {host} as JSON in UTF-8; "
                f"lines skipped for that: {len(lines)}"
            )

    def _find_transcripts(self, host: str) -> list[Transcript]:
        found = []
        for path in sorted(path for pattern in HOSTS[host].transcripts for path in HOSTS[host].folder.glob(pattern)):
            transcript = Transcript(host, path)
            try:
                found.append((transcript.read_start(), transcript))
            except OSError as error:
                self.problems.append(f"{path}: {error.strerror or error}")
        return [transcript for _, transcript in sorted(found, key=lambda each: each[0])]

    def _store_entries(self, conversation: Conversation, transcript: Transcript, entries: Sequence[Entry]) -> None:
        first_folder = next((entry.folder for entry in entries if entry.folder), None)
        repository = None if first_folder is None else self._find_repository(first_folder, transcript.remote_url)
        found = [] if repository is None or conversation.is_off else list(self._build_messages(conversation, entries))
        self._seen_lines.update(entry.line_id for entry in entries if entry.line_id)
        if not found:
            self.counts["skipped"] += 1
            return
        owner: Json = {"user_id": get_user(), "agent_id": conversation.repository or repository}
        owner |= {"metadata": {"is_scripted": True}} if transcript.is_scripted else {}
        messages = list({message["id"]: message for message in found}.values())
        for start in range(0, len(messages), BATCH_MESSAGES):
            self._store_batch(conversation.session_id, owner, messages[start : start + BATCH_MESSAGES])

    def _store_batch(self, session_id: str, owner: Json, batch: list[Json]) -> None:
        said_s = min(datetime.fromisoformat(message["timestamp"]).timestamp() for message in batch)
        age_ms = 0 if self._restores else round(unix_ns() / 1e6 - 1000 * said_s)
        try:
            new = wait_for_node().store(session_id, owner, batch, age_ms)
        except RefusedError as error:
            if error.code != "deleted_meanwhile":
                raise
            if len(batch) == 1:
                self.counts["deleted"] += 1
            else:  # the conversation may have gone on after the deletion
                for message in batch:
                    self._store_batch(session_id, owner, [message])
        else:
            self.counts.update(new=new, known=len(batch) - new)

    def _build_messages(self, conversation: Conversation, entries: Sequence[Entry]) -> Iterator[Json]:
        turn: Json = {}
        paths: list[str] = []
        for entry in entries:
            message = None
            if self._is_skipped(conversation, entry) or (
                entry.kind != "prompt" and entry.turn_id not in {"", turn.get("id")}
            ):
                turn["is_private"], paths = True, []
            elif entry.kind == "prompt":
                message = build_prompt(turn, entry.turn_id, entry.text, entry.timestamp)
            elif entry.kind == "edit":
                paths.append(entry.text)
            elif entry.kind == "decision":
                message = build_decision(turn, entry.text, entry.timestamp)
            else:
                checkout = find_checkout(Path(entry.folder))
                labels = build_work_labels(entry.branch, paths, str(checkout.root) if checkout else entry.folder)
                message, paths = build_answer(turn, entry.text, entry.timestamp, labels), []
            if message:
                yield message

    def _is_skipped(self, conversation: Conversation, entry: Entry) -> bool:
        if entry.kind == "gap" or entry.line_id in self._seen_lines or entry.folder in conversation.off_folders:
            return True
        return self._find_repository(entry.folder, "") is None
