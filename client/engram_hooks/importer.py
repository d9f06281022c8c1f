"""Stores the hosts' transcripts under the ids that the hook gives, so that an import can be repeated and interrupted."""

from collections import Counter
from collections.abc import Iterator, Sequence
from functools import cache
from typing import Final

from engram_hooks.hook import get_state_path
from engram_hooks.installer import HOSTS
from engram_hooks.node import RefusedError, wait_for_node
from engram_hooks.scope import find_repository, get_user
from engram_hooks.transcripts import Entry, Transcript
from engram_hooks.turns import Json, build_answer, build_prompt, build_session_id

BATCH_MESSAGES: Final = 10
"""With the limit of a text, a batch stays below what a node accepts."""


class Importer:
    """One import, and what it has done so far."""

    def __init__(self, hosts: Sequence[str]) -> None:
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
            self._store_entries(build_session_id(host, transcript.host_session_id), entries, transcript.remote_url)
        except OSError as error:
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
        for path in sorted(HOSTS[host].folder.glob(HOSTS[host].transcripts)):
            transcript = Transcript(host, path)
            try:
                found.append((transcript.read_order(), transcript))
            except OSError as error:
                self.problems.append(f"{path}: {error.strerror}")
        return [transcript for _, transcript in sorted(found, key=lambda each: each[0])]

    def _store_entries(self, session_id: str, entries: Sequence[Entry], remote_url: str) -> None:
        found = list(self._build_messages(entries, remote_url))
        self._seen_lines.update(entry.line_id for entry in entries if entry.line_id)
        if not found or get_state_path(session_id, "off").exists():
            self.counts["skipped"] += 1
            return
        owner = {"user_id": get_user(), "agent_id": found[0][0]}
        messages = list({message["id"]: message for _, message in found}.values())
        for start in range(0, len(messages), BATCH_MESSAGES):
            batch = messages[start : start + BATCH_MESSAGES]
            new = wait_for_node().store(session_id, owner, batch)
            self.counts.update(new=new, known=len(batch) - new)

    def _build_messages(self, entries: Sequence[Entry], remote_url: str) -> Iterator[tuple[str, Json]]:
        """Yield the messages to store, each after its repository."""
        turn: Json = {}
        for entry in entries:
            is_skipped = entry.kind == "gap" or entry.line_id in self._seen_lines
            repository = None if is_skipped else self._find_repository(entry.folder, remote_url)
            if repository is None or (entry.kind == "answer" and entry.turn_id not in {"", turn.get("id")}):
                turn["is_private"] = True
            elif entry.kind == "prompt":
                if message := build_prompt(turn, entry.turn_id, entry.text, entry.timestamp):
                    yield repository, message
            elif message := build_answer(turn, entry.text, entry.timestamp):
                yield repository, message
