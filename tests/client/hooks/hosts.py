"""The real Claude Code and Codex in an empty home, with a mock model. They run only where there is no network but loopback."""

import fcntl  # noqa: TID251 - this never runs on Windows
import importlib.util
import json
import os
import shutil
import socket
import struct
import subprocess
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest

from tests.client.hooks.home import Home
from tests.deadlines import DEADLINE_S

PROGRAMS = {"claude": ("claude_agent_sdk", "_bundled/claude"), "codex": ("codex_cli_bin", "bin/codex")}

_SIOCSIFFLAGS, _IFF_UP = 0x8914, 1

CODEX_CONFIG = """\
model = "mock"
model_provider = "mock"
check_for_update_on_startup = false

[analytics]
enabled = false

[feedback]
enabled = false

[model_providers.mock]
name = "mock"
base_url = "{url}/v1"
wire_api = "responses"
"""


def find_program(host: str) -> Path | None:
    package, path = PROGRAMS[host]
    spec = importlib.util.find_spec(package)
    return spec and Path(spec.origin).parent / path


def find_isolation() -> list[str]:
    """Return the command that runs another one without a network: as root, or as the root of a user namespace."""
    for options in ("-n", "-rn") if (unshare := shutil.which("unshare")) else ():
        if subprocess.run([unshare, options, "true"], capture_output=True, check=False).returncode == 0:
            return [unshare, options]
    pytest.skip("NOT CHECKED: `unshare -n` cannot make the hosts' network namespace; on Linux: sudo make hosts")


def enable_loopback() -> None:
    """Bring up the only interface of a new network namespace; fail anywhere else."""
    assert [name for _, name in socket.if_nameindex()] == ["lo"], "this is no empty network namespace"
    with socket.socket() as control:
        fcntl.ioctl(control, _SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", _IFF_UP))


def anthropic_events(answer: list[str]) -> Iterator[dict[str, Any]]:
    usage = {"input_tokens": 10, "output_tokens": 10}
    message = {"id": f"msg_{hash(answer[0]):x}", "type": "message", "role": "assistant", "model": "mock", "content": []}
    yield {"type": "message_start", "message": {**message, "usage": usage}}
    for index, text in enumerate(answer):
        yield {"type": "content_block_start", "index": index, "content_block": {"type": "text", "text": ""}}
        yield {"type": "content_block_delta", "index": index, "delta": {"type": "text_delta", "text": text}}
        yield {"type": "content_block_stop", "index": index}
    yield {"type": "message_delta", "delta": {"stop_reason": "end_turn"}, "usage": usage}
    yield {"type": "message_stop"}


def anthropic_call_events(command: str) -> Iterator[dict[str, Any]]:
    start, *_, end, stop = anthropic_events([command])
    call = {"type": "tool_use", "id": "toolu_1", "name": "Bash", "input": {}}
    delta = {"type": "input_json_delta", "partial_json": json.dumps({"command": command})}
    yield start
    yield {"type": "content_block_start", "index": 0, "content_block": call}
    yield {"type": "content_block_delta", "index": 0, "delta": delta}
    yield {"type": "content_block_stop", "index": 0}
    yield end | {"delta": {"stop_reason": "tool_use"}}
    yield stop


def openai_events(answer: list[str]) -> Iterator[dict[str, Any]]:
    content = [{"type": "output_text", "text": text} for text in answer]
    yield {"type": "response.created", "response": {"id": "resp_1"}}
    yield {"type": "response.output_item.done", "item": {"type": "message", "role": "assistant", "content": content}}
    yield {"type": "response.completed", "response": {"id": "resp_1"}}


class MockModel(BaseHTTPRequestHandler):
    """Streams a call for each of the server's `commands`, then its `answer`, and keeps the requests."""

    def do_POST(self) -> None:
        self.server.requests.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        events = (openai_events if "responses" in self.path else anthropic_events)(self.server.answer)
        if self.server.commands and self.server.requests[-1].get("tools"):
            events = anthropic_call_events(self.server.commands.pop())
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.end_headers()
        self.wfile.write("".join(f"event: {each['type']}\ndata: {json.dumps(each)}\n\n" for each in events).encode())

    def log_message(self, *_: object) -> None:
        pass


class Hosts:
    """Both programs, set up for the mock model, with updates and telemetry off."""

    def __init__(self, home: Home) -> None:
        enable_loopback()
        self._home = home
        self._model = ThreadingHTTPServer(("127.0.0.1", 0), MockModel)
        self._model.requests, self._model.commands = [], []
        threading.Thread(target=self._model.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{self._model.server_port}"
        (home.path / ".codex").mkdir()
        (home.path / ".codex" / "config.toml").write_text(CODEX_CONFIG.format(url=url))
        (home.path / "bin").mkdir()
        for host in PROGRAMS:
            (home.path / "bin" / host).symlink_to(find_program(host))
        home.environ |= {
            "PATH": f"{home.path / 'bin'}:{os.defpath}",
            "ANTHROPIC_BASE_URL": url,
            "ANTHROPIC_API_KEY": "mock",
            "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC": "1",
            "DISABLE_AUTOUPDATER": "1",
            "DISABLE_TELEMETRY": "1",
        }

    def say(self, host: str, folder: Path, prompt: str, answer: list[str], *options: str) -> str:
        """Run one turn, and return all that the model was sent, as JSON."""
        self._model.requests, self._model.answer = [], answer
        # Codex's own option for automation: nobody is here to trust the hooks in its dialog.
        arguments = ["-p"] if host == "claude" else ["exec", "--dangerously-bypass-hook-trust"]
        self.run(host, folder, *arguments, *options, prompt)
        return json.dumps(self._model.requests, ensure_ascii=False)

    def add_blocking_hook(self, word: str) -> None:
        """Give both hosts a hook of another tool, which blocks the prompts that have `word`."""
        entry = {"type": "command", "command": f"if grep -q {word}; then echo it has a key >&2; exit 2; fi"}
        for path in (self._home.path / ".claude" / "settings.json", self._home.path / ".codex" / "hooks.json"):
            settings = json.loads(path.read_text())
            settings["hooks"]["UserPromptSubmit"].append({"hooks": [entry]})
            path.write_text(json.dumps(settings))

    def change_folder_and_say(self, folder: Path, subfolder: str, prompt: str) -> None:
        """Have Claude Code's agent run `cd`, and send a prompt in the same process, whose later events have the new folder."""
        self._model.answer, self._model.commands = ["Done."], [f"cd {subfolder}"]
        options = ["--input-format=stream-json", "--output-format=stream-json", "--verbose", "--allowedTools=Bash"]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        with subprocess.Popen(
            [find_program("claude"), "-p", *options], cwd=folder, env=self._home.environ, **pipes
        ) as host:
            for text in ("Have a look at the library", prompt):
                host.stdin.write(json.dumps({"type": "user", "message": {"role": "user", "content": text}}) + "\n")
                host.stdin.flush()
                next(line for line in host.stdout if json.loads(line)["type"] == "result")
        transcripts = (self._home.path / ".claude" / "projects").rglob("*.jsonl")
        assert any(f'"cwd":"{folder / subfolder}"' in path.read_text() for path in transcripts), (
            "the agent has not moved"
        )

    def run(self, host: str, folder: Path, *arguments: str) -> str:
        completed = subprocess.run(
            [find_program(host), *arguments],
            cwd=folder,
            env=self._home.environ,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=DEADLINE_S,
            check=False,
        )
        assert completed.returncode == 0, completed.stdout + completed.stderr
        return completed.stdout
