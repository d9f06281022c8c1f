"""An empty home folder, in which the hooks' commands run as a host or a user runs them."""

import contextlib
import fcntl  # noqa: TID251 - this never runs on Windows
import json
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

from engram_client import Engram
from tests.deadlines import DEADLINE_S, wait_until

BIN = Path(sys.executable).parent
if not (BIN / "engram-hook").exists():  # the environment of `make hosts`, which lies in the main one
    BIN = BIN.parents[1] / "bin"


class Home:
    def __init__(self, path: Path) -> None:
        self.path = path
        self.folder = path / ".local" / "share" / "engram"
        # The installer runs the hosts that it finds on the PATH, so this one is empty.
        self.environ = {"HOME": str(path), "PATH": str(path / "bin"), "GIT_CONFIG_NOSYSTEM": "1"}
        self.told: list[str] = []
        """What the hooks have had the host show to the user."""

    def git(self, folder: Path, *arguments: str) -> None:
        identity = ["-c", "user.name=Ann", "-c", "user.email=ann@example.com"]
        subprocess.run(
            [shutil.which("git"), *identity, *arguments], cwd=folder, env=self.environ, check=True, capture_output=True
        )

    def repository(self, name: str, origin: str | None = None) -> Path:
        self.git(self.path, "init", name)
        if origin:
            self.git(self.path / name, "remote", "add", "origin", origin)
        return self.path / name

    def command(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Run `engram-hooks`."""
        command = [BIN / "engram-hooks", *arguments]
        return subprocess.run(
            command, cwd=self.path, env=self.environ, input="", capture_output=True, text=True, check=False
        )

    def run_hook(self, data: bytes, *arguments: str) -> str:
        """Run `engram-hook`, check that it does not disturb the host, and return what it adds for the model."""
        completed = subprocess.run(
            [BIN / "engram-hook", *arguments],
            cwd=self.path,
            env=self.environ,
            input=data,
            capture_output=True,
            timeout=DEADLINE_S,
            check=False,
        )
        assert (completed.returncode, completed.stderr) == (0, b"")
        output = json.loads(completed.stdout or "{}")
        self.told += [output["systemMessage"]] if "systemMessage" in output else []
        return output.get("hookSpecificOutput", {}).get("additionalContext", "")

    def event(self, name: str, session: str, folder: Path, **fields: str | None) -> str:
        event = {"hook_event_name": name, "session_id": f"{self.path.name}-{session}", "cwd": str(folder), **fields}
        return self.run_hook(json.dumps(event).encode(), "claude")

    def turn(
        self, session: str, folder: Path, turn_id: str, prompt: str, answer: str = "Done.", **fields: str | None
    ) -> str:
        """Send the events of one turn, and return what is added to its prompt."""
        block = self.event("UserPromptSubmit", session, folder, prompt_id=turn_id, prompt=prompt, **fields)
        self.event("Stop", session, folder, prompt_id=turn_id, last_assistant_message=answer, **fields)
        return block

    def list_stored(self, url: str | None = None) -> list[str]:
        """Return the texts of the user's messages."""
        with Engram(url or self.environ["ENGRAM_URL"]) as engram:
            sessions = engram.sessions(user_id=self.environ.get("ENGRAM_USER", "me"))
            return [message.content for each in sessions for message in engram.session(each.session_id).messages()]

    def find_files_with(self, *texts: str) -> list[Path]:
        """Return the files of the hooks' folder that have one of the texts."""
        files = [path for path in self.folder.rglob("*") if path.is_file()]
        return [path for path in files if any(text.encode() in path.read_bytes() for text in texts)]

    @property
    def last_error(self) -> str:
        path = self.folder / "last-error"
        return path.read_text() if path.exists() else ""

    @property
    def spooled(self) -> list[Path]:
        return sorted(self.folder.glob("spool/*/*.json"))

    @property
    def node_pid(self) -> int:
        return int((self.folder / "node.lock").read_text())

    def wait_for_node(self) -> str:
        """Return the address of the node that a hook has started, with its key."""
        address = self.folder / "data" / "address"
        wait_until(address.exists)
        return f"{address.read_text().strip()}/#key={address.with_name('local-key').read_text().strip()}"

    def is_node_running(self) -> bool:
        with contextlib.suppress(FileNotFoundError, NotADirectoryError), (self.folder / "node.lock").open() as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
            except BlockingIOError:
                return True
        return False

    def stop_node(self, how: signal.Signals = signal.SIGTERM) -> None:
        if self.is_node_running():
            os.kill(self.node_pid, how)
            wait_until(lambda: not self.is_node_running())
