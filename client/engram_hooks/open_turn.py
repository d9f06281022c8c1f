"""Holds a turn's prompts back until it is certain that a model got them.

All hooks of an event run, so this one also sees a prompt that another one blocks, for example for a key in it. A final answer proves that
a prompt went through. For a turn without one, which may have been interrupted, only the host's transcript tells.
"""

import json
import os
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from engram_hooks.clock import local_timestamp, unix_ns
from engram_hooks.conversation import Conversation
from engram_hooks.files import remove_file, write_atomically
from engram_hooks.git import find_checkout
from engram_hooks.redaction import redact
from engram_hooks.spool import ensure_node_folder, spool
from engram_hooks.turns import Json, build_answer, build_decision, build_work_labels, clean_prompt

if TYPE_CHECKING:
    from engram_hooks.transcripts import Entry

HELD_S_MAX: Final = 3_600
"""After this time another conversation's start removes the prompts of a turn that never ended."""


def hold_prompt(conversation: Conversation, source: Json, message: Json | None) -> None:
    """Keep a prompt of the conversation's current turn. `source` has the `host`, its `transcript`, and the session's `owner`."""
    path = _get_path(conversation)
    held = _read(path)
    if held and held["turn"]["id"] != conversation.turn["id"]:
        _spool_without_answer(held)
        held = {}
    if not held:
        transcript = find_transcript(source["transcript"])
        offset = transcript.stat().st_size if transcript.is_file() else 0
        held = {
            **source,
            "session_id": conversation.session_id,
            "folder": conversation.folder,
            "offset": offset,
            "prompts": [],
        }
    held["turn"] = conversation.turn
    if message and all(each["id"] != message["id"] for each in held["prompts"]):
        held["prompts"].append(message)
    write_atomically(path, json.dumps(held).encode())


def end_turn(conversation: Conversation, source: Json, turn_id: str, answer: str) -> list[Json]:
    """Spool a turn that has its final answer, and return its messages. The caller drops it then."""
    held, turn = _read(_get_path(conversation)), conversation.turn if conversation.turn.get("id") == turn_id else {}
    messages: list[Json] = []
    entries: Sequence[Entry] = ()
    if held and held["turn"]["id"] != turn_id:
        _spool_without_answer(held)
    elif held:
        entries = _read_entries(held)
        received = _find_received(held, entries)
        # Without a transcript that can be read, what was typed during the turn counts as received.
        messages = [each for each in held["prompts"] if not received or each in received or each["id"] == turn_id]
        foreign = [redact(entry.text) for entry in entries if entry.kind == "gap"]  # of another agent, or scheduled
        messages = [
            each for each in messages if each in received or all(each["content"] not in text for text in foreign)
        ]
        messages += _build_decisions(turn, entries)
    checkout = find_checkout(Path(conversation.folder))
    paths = [entry.text for entry in entries if entry.kind == "edit"]
    labels = build_work_labels(checkout.read_branch(), paths, str(checkout.root)) if checkout else {}
    messages += filter(None, [build_answer(turn, answer, local_timestamp(), labels)])
    _spool_all({**source, "session_id": conversation.session_id}, messages)
    return messages


def drop_turn(conversation: Conversation) -> None:
    """Remove what is held for a conversation."""
    remove_file(_get_path(conversation))


def spool_abandoned_turns() -> None:
    """Spool what the transcripts confirm of all open turns: a conversation that was closed after an interruption sends no more events."""
    for path in ensure_node_folder("turns").glob("[!.]*"):
        with suppress(FileNotFoundError):  # the turn has just ended
            is_old = unix_ns() - path.stat().st_mtime_ns > HELD_S_MAX * 10**9
            if held := _read(path):
                _spool_without_answer(held)
            if is_old:
                remove_file(path)


def find_transcript(named: str) -> Path:
    """Return the transcript that a host has named, or else the file of that name in another project's folder, if there is one.

    After Claude Code enters a worktree, it may name the worktree's folder and go on writing in the first (anthropics/claude-code#44450).
    """
    path = Path(named)
    with suppress(OSError):
        for folder in () if path.exists() else path.parent.parent.iterdir():
            if os.path.isfile(folder / path.name):  # noqa: PTH113 - it does not raise for a folder that cannot be read
                return folder / path.name
    return path


def _spool_without_answer(held: Json) -> None:
    entries = _read_entries(held)
    if received := _find_received(held, entries):
        _spool_all(held, received + _build_decisions(held["turn"], entries))


def _spool_all(source: Json, messages: Sequence[Json]) -> None:
    owner = source["owner"] | ({"metadata": {"is_scripted": True}} if messages and _is_scripted(source) else {})
    for message in messages:
        spool(source["session_id"], owner, message)


def _find_received(held: Json, entries: Sequence["Entry"]) -> list[Json]:
    texts = {clean_prompt(entry.text) for entry in entries if entry.kind == "prompt"}
    has_turn = any(entry.kind == "prompt" and entry.turn_id == held["turn"]["id"] for entry in entries)
    return [
        each for each in held["prompts"] if each["content"] in texts or (has_turn and each["id"] == held["turn"]["id"])
    ]


def _build_decisions(turn: Json, entries: Sequence["Entry"]) -> list[Json]:
    messages = [build_decision(turn, entry.text, entry.timestamp) for entry in entries if entry.kind == "decision"]
    return [message for message in messages if message]


def _read_entries(held: Json) -> list["Entry"]:
    """Return what the transcript has of the held turn."""
    from engram_hooks.transcripts import Transcript  # noqa: PLC0415 - most prompts follow a turn that has ended

    try:
        transcript = Transcript(held["host"], find_transcript(held["transcript"]))
        entries = transcript.read_since(held["offset"], held["folder"])
    except OSError:
        return []
    prompts = [
        (position, each.turn_id == held["turn"]["id"]) for position, each in enumerate(entries) if each.kind == "prompt"
    ]
    start = next((position for position, is_own in prompts if is_own), 0)
    return entries[start : next((position for position, is_own in prompts if position > start and not is_own), None)]


def _is_scripted(source: Json) -> bool:
    from engram_hooks.transcripts import Transcript  # noqa: PLC0415

    transcript = Transcript(source["host"], find_transcript(source["transcript"]))
    with suppress(OSError):
        transcript.read_start()
    return transcript.is_scripted or bool(source["is_scripted"])


def _read(path: Path) -> Json:
    try:
        return dict(json.loads(path.read_bytes()))
    except (FileNotFoundError, ValueError, TypeError):
        return {}


def _get_path(conversation: Conversation) -> Path:
    return ensure_node_folder("turns") / f"{conversation.file_name}.json"
