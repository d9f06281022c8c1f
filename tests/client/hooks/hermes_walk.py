"""The real Hermes in a terminal and as a gateway, with a scripted model; prints what the model and the node got, as JSON.

unshare -n python -m tests.client.hooks.hermes_walk FOLDER
"""

import json
import os
import socket
import subprocess
import sys
import threading
from http.server import ThreadingHTTPServer
from pathlib import Path
from typing import Any

from tests.client.hooks.home import Home
from tests.client.hooks.hosts import MockModel, enable_loopback
from tests.deadlines import DEADLINE_S, wait_until
from tests.server_process import PROJECT, ServerProcess

HERMES = PROJECT / ".venv" / "hermes" / "bin" / "hermes"

SISTER, BOAT = "My sister Ana is allergic to walnuts.", "Our boat is moored in Kiel."
ASK_SISTER, ASK_BOAT = "What is my sister allergic to?", "Where is our boat moored?"

CONFIG = """\
model: {{provider: custom, default: mock, base_url: "http://127.0.0.1:{port}/v1", context_length: 200000, api_key: mock}}
security: {{tirith_enabled: false, allow_lazy_installs: false}}
model_catalog: {{enabled: false}}
auxiliary: {{title_generation: {{enabled: false}}}}
approvals: {{destructive_slash_confirm: false}}
compression: {{protect_first_n: 0, protect_last_n: 2}}
memory: {{nudge_interval: 0}}
skills: {{creation_nudge_interval: 0}}
display: {{busy_input_mode: queue}}
platform_toolsets: {{cli: [memory], irc: [memory]}}
"""

TERMINAL = """\
import sys, cli
terminal = cli.HermesCLI()
for line in sys.argv[1:]:
    terminal.process_command(line) if line.startswith("/") else terminal.chat(line)
    while not terminal._pending_input.empty():
        terminal.chat(terminal._pending_input.get())
    terminal.agent._memory_manager.flush_pending()
"""
"""Hermes' own terminal, without its editor of lines."""


class ScriptedModel(MockModel):
    """Calls the tool that a prompt names, as in `engram_recall query=boat`, and else answers "Noted."."""

    def do_POST(self) -> None:  # noqa: N802
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        last = request.get("messages", [{}])[-1]
        self.server.prompts += [last["content"]] if request.get("tools") else []
        message = {"role": "assistant", "content": "Noted."}
        if last.get("role") == "user" and last["content"].startswith("engram_"):
            name, argument = last["content"].splitlines()[0].split(" ", 1)
            call = {"name": name, "arguments": json.dumps(dict([argument.split("=")]))}
            message = {"role": "assistant", "tool_calls": [{"index": 0, "id": name, "type": "function", "function": call}]}  # fmt: skip
        body = json.dumps({"choices": [{"index": 0, "delta": message, "message": message, "finish_reason": "stop"}]})
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream" if request.get("stream") else "application/json")
        self.end_headers()
        self.wfile.write((f"data: {body}\n\ndata: [DONE]\n\n" if request.get("stream") else body).encode())

    def do_GET(self) -> None:  # noqa: N802
        self.send_error(404)


def set_up(home: Home) -> list[str]:
    """Give Hermes the model and the provider, and return the list that gets the last message of each request."""
    enable_loopback()
    model = ThreadingHTTPServer(("127.0.0.1", 0), ScriptedModel)
    model.prompts = []
    threading.Thread(target=model.serve_forever, daemon=True).start()
    (folder := home.path / ".hermes").mkdir()
    (folder / "config.yaml").write_text(CONFIG.format(port=model.server_port))
    (folder / "models_dev_cache.json").write_text('{"none": {}}')
    version = next(HERMES.parents[1].glob("lib/*/site-packages/hermes_agent-*.dist-info")).stem.partition("-")[2]
    (folder / ".update_check").write_text(json.dumps({"ts": 2**40, "behind": 0, "ver": version}))
    home.environ["PATH"] = f"{HERMES.parent}:{os.defpath}"
    home.command("install", "hermes")
    return model.prompts


def run(home: Home, *command: str | Path) -> str:
    options = {"stdin": subprocess.DEVNULL, "stderr": subprocess.STDOUT, "timeout": 2 * DEADLINE_S, "text": True}
    return subprocess.check_output(command, cwd=home.path, env=home.environ, **options)


def use_terminal(home: Home, prompts: list[str]) -> dict[str, Any]:
    """Hermes starts the node."""
    run(home, HERMES, "chat", "-q", f"{SISTER} The password is x7Kq2mPz9RvT4bNw.")
    url = home.wait_for_node()
    steps = {"first": ASK_SISTER, "retry": "/retry", "/undo": "/undo", "undone": f"So: {ASK_SISTER}"}
    steps |= {"repeated": f"Again: {ASK_SISTER}", "boat": BOAT}
    steps |= {f"filler {number}": f"Count to {number}. " + "And so on. " * 700 for number in range(4)}
    steps |= {"own": ASK_BOAT, "/compress": "/compress", "compressed": f"So: {ASK_BOAT}"}
    steps |= {"recall": "engram_recall query=sister", "forget": "engram_forget subject=walnuts"}
    run(home, HERMES.with_name("python"), "-c", TERMINAL, *steps.values())
    received = [each for each in prompts[1:] if not each.startswith("engram_")]  # of a call, its result
    names = [name for name in steps if not name.startswith("/")]
    return dict(zip(names, received, strict=True)) | {"stored": home.list_stored(url)}


def use_gateway(home: Home, prompts: list[str], node: ServerProcess) -> dict[str, Any]:
    """Ann and Bob write to the gateway over IRC, which Hermes speaks without further packages."""
    server = socket.create_server(("127.0.0.1", 0))
    server.settimeout(DEADLINE_S)
    settings = {"SERVER": "127.0.0.1", "PORT": server.getsockname()[1], "CHANNEL": "#crew", "NICKNAME": "bot"}
    settings |= {"USE_TLS": "false", "ALLOWED_USERS": "ann,bob", "HOME_CHANNEL": "#crew"}
    environ = home.environ | {f"IRC_{name}": str(value) for name, value in settings.items()}
    gateway = subprocess.Popen([HERMES, "gateway", "run"], cwd=home.path, env=environ, stdout=sys.stderr)
    try:
        connection, _ = server.accept()
        connection.settimeout(DEADLINE_S)
        lines = connection.makefile()

        def say(nick: str, target: str, text: str, reply: str = "Noted.") -> str:
            address = "bot: " if target == "#crew" else ""
            connection.sendall(f":{nick}!{nick}@home PRIVMSG {target} :{address}{text}\r\n".encode())
            next(line for line in lines if reply in line)
            return prompts[-1]

        connection.sendall(b":irc 001 bot :Welcome\r\n")
        next(line for line in lines if line.startswith("JOIN"))
        report = {"while down": [say("ann", "bot", SISTER), say("ann", "#crew", BOAT)]}
        wait_until(lambda: len(home.spooled) == 4)
        node.start()
        for target in ("bot", "#crew"):
            say("ann", target, "/new", "Session reset")
        for nick, target in (("ann", "bot"), ("bob", "bot"), ("ann", "#crew"), ("bob", "#crew")):
            report[f"{nick} to {target}"] = say(nick, target, f"{ASK_SISTER} {ASK_BOAT}")
        return report
    finally:
        gateway.kill()
        gateway.wait()


def walk(home: Home) -> dict[str, Any]:
    prompts = set_up(home)
    report = use_terminal(home, prompts) | {"status": home.command("status").stdout}
    home.stop_node()
    node = ServerProcess(home.path, 3000)
    home.environ["ENGRAM_URL"] = node.url
    try:
        report |= use_gateway(home, prompts, node)
    finally:
        node.end()
    report["warned"] = run(home, HERMES, "chat", "-q", "Hello")
    home.command("uninstall")
    return report | {"config": (home.path / ".hermes" / "config.yaml").read_text()}


if __name__ == "__main__":
    empty = Home(Path(sys.argv[1]))
    try:
        json.dump(walk(empty), sys.stdout)
    finally:
        empty.stop_node()
