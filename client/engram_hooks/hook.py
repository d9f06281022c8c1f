"""The command `engram-hook HOST`: handles one event of Claude Code or Codex, which arrives as JSON on standard input.

It exits with 0 whatever happens, and prints nothing but its answer: status 2 would block the prompt.
"""

import json
import os
import sys
import threading
from contextlib import suppress
from pathlib import Path
from typing import Final, NoReturn
from urllib.parse import quote

from engram_hooks.clock import local_timestamp, monotonic_s
from engram_hooks.files import HookError, ensure_folder, record_error, write_atomically
from engram_hooks.node import NodeStartingError, wait_for_node
from engram_hooks.recall import mark_said, recall
from engram_hooks.redaction import redact
from engram_hooks.scope import find_repository, get_user
from engram_hooks.spool import send_spooled, spool
from engram_hooks.turns import Json, build_answer, build_prompt, build_session_id

TURN_ID_FIELDS: Final = {"claude": "prompt_id", "codex": "turn_id"}
EVENTS: Final = ("SessionStart", "UserPromptSubmit", "Stop")

NODE_S_MAX: Final = 1.0
START_S_MAX: Final = 0.8
"""Codex sends the start of a conversation together with its first prompt; two such waits often let a node start in time."""
SPOOL_S_MAX: Final = 0.3
"""No further spooled message is sent after this time, so that a backlog leaves time to recall."""
HOOK_S_MAX: Final = 1.2
"""For what no socket timeout bounds: a name lookup, an answer that trickles, an input that does not end."""


def main() -> NoReturn:
    """Handle the event, or give up after `HOOK_S_MAX`."""
    try:
        worker = threading.Thread(target=_run, daemon=True)
        worker.start()
        worker.join(HOOK_S_MAX)
        if worker.is_alive():
            record_error(f"the hook gave up after {HOOK_S_MAX} s")
    finally:
        os._exit(0)


def is_turned_off() -> bool:
    """Return whether ENGRAM_HOOKS turns the hook off."""
    return os.environ.get("ENGRAM_HOOKS", "").strip().lower() in {"off", "0", "false", "no"}


def get_state_path(session_id: str, suffix: str = "json") -> Path:
    """Return the file of a conversation's state; with the suffix `off`, the one whose existence keeps it from being imported."""
    return ensure_folder("sessions") / f"{quote(session_id, safe='')[:200]}.{suffix}"


def _run() -> None:
    try:
        host, event = _read_event()
        if block := _handle(host, event):
            output = {"hookEventName": event["hook_event_name"], "additionalContext": block}
            sys.stdout.write(json.dumps({"hookSpecificOutput": output}))
            sys.stdout.flush()
    except NodeStartingError:
        pass
    except Exception as error:  # noqa: BLE001 - the host must go on; `status` shows it
        with suppress(OSError, RuntimeError):
            record_error(redact(str(error) if isinstance(error, HookError) else f"{type(error).__name__}: {error}"))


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


def _handle(host: str, event: Json) -> str:
    """Store what the event brings, and return what the model is told."""
    session_id, name = build_session_id(host, event["session_id"]), event["hook_event_name"]
    if is_turned_off():
        get_state_path(session_id, "off").touch(0o600)
        return ""
    repository = find_repository(event["cwd"])
    if repository is None or name not in EVENTS or event.get("agent_id"):  # a subagent's prompts are not the user's
        return ""
    owner, path = {"user_id": get_user(), "agent_id": repository}, get_state_path(session_id)
    state = _load_state(path)
    message = _apply_event(state, host, event)
    if message:
        mark_said(state["shown"], session_id, message)
    write_atomically(path, json.dumps(state).encode())
    if message:
        spool(session_id, owner, message)
    node = wait_for_node(0 if name == "Stop" else START_S_MAX, NODE_S_MAX)
    send_spooled(node, monotonic_s() + SPOOL_S_MAX)
    if name == "Stop" or event.get("source") in {"resume", "fork"}:
        return ""
    block = recall(node, session_id, owner, state["shown"], message["content"] if message else "")
    write_atomically(path, json.dumps(state).encode())
    return block


def _load_state(path: Path) -> Json:
    try:
        state = json.loads(path.read_bytes())
        return {"turn": dict(state["turn"]), "shown": dict(state["shown"])}
    except (FileNotFoundError, ValueError, LookupError, TypeError):
        return {"turn": {}, "shown": {}}


def _apply_event(state: Json, host: str, event: Json) -> Json | None:
    """Update a conversation's state, and return the message to store, if there is one."""
    if event["hook_event_name"] == "SessionStart":
        if event.get("source") in {"clear", "compact"}:
            state["shown"] = {"is_compacted": event["source"] == "compact"}
        elif event.get("source") == "fork":
            state["shown"] = {"has_overview": True, "has_task": True}
        return None
    turn_id = event.get(TURN_ID_FIELDS[host])
    if not turn_id or not isinstance(turn_id, str):
        raise HookError(f"the input from {host} has no {TURN_ID_FIELDS[host]}: update {host}")
    if event["hook_event_name"] == "UserPromptSubmit":
        return build_prompt(state["turn"], turn_id, event.get("prompt") or "", local_timestamp())
    turn = state["turn"] if state["turn"].get("id") == turn_id else {}
    return build_answer(turn, event.get("last_assistant_message") or "", local_timestamp())
