"""The command `engram-hook HOST`: handles one event of Claude Code or Codex, which arrives as JSON on standard input.

It exits with 0 whatever happens, and prints nothing but its answer: status 2 would block the prompt.
"""

import json
import os
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path
from typing import Final, NoReturn

from engram_hooks.clock import local_timestamp, monotonic_s
from engram_hooks.conversation import Conversation
from engram_hooks.failures import end_outage, report_failure
from engram_hooks.files import HookError
from engram_hooks.ids import build_session_id
from engram_hooks.local_node import POLL_S, NodeStartingError
from engram_hooks.node import wait_for_node
from engram_hooks.open_turn import drop_turn, end_turn, find_transcript, hold_prompt, spool_abandoned_turns
from engram_hooks.recall import mark_said, recall
from engram_hooks.scope import find_repository, get_user, is_turned_off
from engram_hooks.spool import send_spooled
from engram_hooks.turns import Json, build_prompt

TURN_ID_FIELDS: Final = {"claude": "prompt_id", "codex": "turn_id"}
EVENTS: Final = ("SessionStart", "UserPromptSubmit", "Stop")

NODE_S_MAX: Final = 1.0
START_S_MAX: Final = 0.8
"""Codex sends the start of a conversation together with its first prompt; two such waits often let a node start in time."""
SPOOL_S_MAX: Final = 0.3
"""No further spooled message is sent after this time, so that a backlog leaves time to recall."""
HOOK_S_MAX: Final = 1.2
"""For what no socket timeout bounds: a name lookup, an answer that trickles, an input that does not end."""
TRANSCRIPT_S_MAX: Final = 0.4
"""Claude Code writes its transcript in the background, so after a very quick first answer the file may still be missing."""


def main() -> NoReturn:
    """Handle the event, or give up after `HOOK_S_MAX`."""
    try:
        outputs: list[Json] = []
        worker = threading.Thread(target=lambda: outputs.append(_run()), daemon=True)
        worker.start()
        worker.join(HOOK_S_MAX)
        if output := outputs[0] if outputs else _describe_failure(f"the hook gave up after {HOOK_S_MAX} s"):
            sys.stdout.write(json.dumps(output))
            sys.stdout.flush()
    finally:
        os._exit(0)


def _run() -> Json:
    """Return the answer to the host."""
    is_asking_node = False
    try:
        host, event = _read_event()
        conversation = Conversation(build_session_id(host, event["session_id"]))
        if not _enter(conversation, host, event):
            return {}
        prompt = _apply_event(conversation, host, event)
        conversation.save()
        is_asking_node = True
        block = _ask_node(conversation, event, prompt)
    except NodeStartingError:
        return {}
    except Exception as error:  # noqa: BLE001 - the host must go on
        message = str(error) if isinstance(error, HookError) else f"{type(error).__name__}: {error}"
        # A busy machine has a timeout now and then, and each would count as a new outage.
        return _describe_failure(message, is_outage=is_asking_node and "timed out" not in message)
    return (
        {"hookSpecificOutput": {"hookEventName": event["hook_event_name"], "additionalContext": block}} if block else {}
    )


def _describe_failure(message: str, *, is_outage: bool = False) -> Json:
    with suppress(OSError, RuntimeError):
        if text := report_failure(message, is_outage=is_outage):
            return {"systemMessage": text}
    return {}


def _read_event() -> tuple[str, Json]:
    data, host = sys.stdin.buffer.read(), " ".join(sys.argv[1:])
    if host not in TURN_ID_FIELDS:
        raise HookError(f"the hook's argument is {host!r}; it takes claude or codex")
    try:
        event = json.loads(data.decode("utf-8-sig", errors="replace"))
    except ValueError as error:
        raise HookError(f"the input from {host} is not JSON: {error}") from None
    for field in ("hook_event_name", "session_id", "cwd"):
        if not isinstance(event, dict) or not isinstance(event.get(field), str):
            raise HookError(f"the input from {host} has no {field}")
    return host, event


def _enter(conversation: Conversation, host: str, event: Json) -> bool:
    """Find the conversation's repository, and return whether the event is handled."""
    if event["hook_event_name"] not in EVENTS or event.get("agent_id"):  # a subagent's prompts are not the user's
        return False
    if not conversation.folder or not Path(conversation.folder).is_dir():
        conversation.folder = (host == "claude" and os.environ.get("CLAUDE_PROJECT_DIR")) or event["cwd"]
    repository = None if is_turned_off() or conversation.is_off else find_repository(conversation.folder)
    if repository is None:
        conversation.turn_off()
        drop_turn(conversation)
        return False
    conversation.repository = conversation.repository or repository
    if event["cwd"] != conversation.folder and find_repository(event["cwd"]) is None:
        conversation.off_folders = sorted({*conversation.off_folders, event["cwd"]})
        conversation.turn["is_private"] = True
        conversation.save()
        drop_turn(conversation)
        return False
    return True


def _apply_event(conversation: Conversation, host: str, event: Json) -> str:
    """Store what the event brings, and return its prompt, if it has one."""
    if event["hook_event_name"] == "SessionStart":
        _start(conversation, event.get("source"))
        return ""
    turn_id = event.get(TURN_ID_FIELDS[host])
    if not turn_id or not isinstance(turn_id, str):
        raise HookError(f"the input from {host} has no {TURN_ID_FIELDS[host]}: update {host}")
    source = {
        "host": host,
        "transcript": event.get("transcript_path") or "",
        "owner": {"user_id": get_user(), "agent_id": conversation.repository},
        "is_scripted": host == "claude" and os.environ.get("CLAUDE_CODE_ENTRYPOINT") == "sdk-cli",
    }
    is_kept = not _leaves_no_trace(host, event)
    if event["hook_event_name"] == "UserPromptSubmit":
        message = build_prompt(conversation.turn, turn_id, event.get("prompt") or "", local_timestamp())
        if is_kept:
            hold_prompt(conversation, source, message)
        if message:
            mark_said(conversation, message)
        return message["content"] if message else ""
    for message in (
        end_turn(conversation, source, turn_id, event.get("last_assistant_message") or "") if is_kept else ()
    ):
        mark_said(conversation, message)
    drop_turn(conversation)
    return ""


def _start(conversation: Conversation, source: object) -> None:
    if source in ("clear", "compact"):
        conversation.shown = {"is_compacted": source == "compact"}
    elif source == "fork":
        conversation.shown = {"has_overview": True, "has_task": True}
    spool_abandoned_turns()


def _leaves_no_trace(host: str, event: Json) -> bool:
    """Return whether the host keeps no transcript: `codex exec --ephemeral` names none, and `claude --no-session-persistence` writes none."""
    if event.get("transcript_path", "") is None or (
        host == "claude" and os.environ.get("CLAUDE_CODE_STARTER_SAVES_NOTHING")
    ):
        return True
    if event["hook_event_name"] != "Stop" or not event.get("transcript_path"):
        return False
    deadline_s = monotonic_s() + TRANSCRIPT_S_MAX
    while not find_transcript(event["transcript_path"]).exists():
        if monotonic_s() > deadline_s:
            return True
        time.sleep(POLL_S)
    return False


def _ask_node(conversation: Conversation, event: Json, prompt: str) -> str:
    """Send what waits, and return what the model is told."""
    is_stop = event["hook_event_name"] == "Stop"
    node = wait_for_node(0 if is_stop else START_S_MAX, NODE_S_MAX)
    send_spooled(node, monotonic_s() + SPOOL_S_MAX)
    if is_stop or event.get("source") in {"resume", "fork"}:
        return ""
    block = recall(node, conversation, prompt)
    conversation.save()
    if node.has_answered:
        end_outage()
    return block
