"""The recipe of docs/cluster.md#several-clusters on one machine: `make drill-cells`.

Users are written to two clusters through nginx, and moved by commands that are killed at each step. Both clusters are backed up to S3
by the chart's job, lose their disks, and are restored. After each part every user must be in one cell, unchanged. At the end DuckDB
must find every message once in LanceDB's tables on S3. A user who is forgotten after a member has lost its disk must leave no word there.
"""

import argparse
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any, Final

import duckdb
import lance

from engram_client import ConflictError, Engram
from tests.cells.cell import ENGRAM, Cell, Issuer
from tests.cells.services import BUCKET, S3, BackupJob, base_environ, check, get_status, run_nginx, wait_until
from tests.cells.users import read_user, write_user
from tests.machine_load import note_load_on_error

KILL_POINTS: Final = [(line, delay_s) for line in ("copying", "comparing", "deleting") for delay_s in (0.0, 0.03, 0.1)]
"""The line of progress after which a move is killed, and how much later."""

MOVE_S_MAX: Final = 300.0

FORGOTTEN_WORD: Final = "quetzalcoatlus"

LARGE_USER_MESSAGES: Final = 1200
"""One line of an export each: enough for several parts of an import, so that a kill leaves half a copy."""


def report(text: str) -> None:
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


class Drill:
    """The application's view: one client for each cell, a table of who lives where, and what each user must have."""

    def __init__(self, folder: Path, size: int, stack: ExitStack) -> None:
        self.folder = folder
        self.s3 = S3(folder / "s3")
        stack.enter_context(self.s3.running())
        issuer = Issuer(folder)
        self.token = issuer.sign_token("engram:tenant")
        self.cells = {name: Cell(folder / name, name, size, self.s3, issuer) for name in "ab"}
        for cell in self.cells.values():
            stack.callback(cell.kill)
            cell.start()
        ports = {name: [node.port for node in cell.nodes] for name, cell in self.cells.items()}
        self.url = stack.enter_context(run_nginx(folder / "nginx", ports))
        self.clients = {
            name: stack.enter_context(
                Engram(self.url, key=self.token, headers={"X-Cell": name}, consistency="linearizable")
            )
            for name in self.cells
        }
        self.cell_by_user: dict[str, str] = {}
        self.memory_by_user: dict[str, dict[str, Any]] = {}

    def write_users(self, count: int) -> None:
        assert get_status(f"{self.url}/users") == 421, "a request without a cell must reach none"
        self.cell_by_user = {f"user{number}": "ab"[number % 2] for number in range(count)}
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda user_id: write_user(self._client_of(user_id), user_id), self.cell_by_user))
            session = self._client_of("user1").session("user1 diary", user_id="user1")
            list(pool.map(session.add, (f"Entry {number} of the diary." for number in range(LARGE_USER_MESSAGES))))
        self.memory_by_user = {user_id: read_user(self._client_of(user_id), user_id) for user_id in self.cell_by_user}
        report(f"written: {count} users, {sum(len(self._expected_messages(name)) for name in self.cells)} messages")

    def move_with_kills(self) -> None:
        kills = 0
        for user_id, (line, delay_s) in zip(self.cell_by_user, KILL_POINTS, strict=False):
            with self._start_move(user_id) as process:
                assert any(text.startswith(line) for text in process.stderr or ()), f"the move never said {line!r}"
                threading.Event().wait(delay_s * (5 if user_id == "user1" else 1))
                process.kill()
            kills += process.returncode == -signal.SIGKILL
            last_line = self._finish_move(user_id)
            report(f"killed {delay_s:g} s after {line!r}, repeated: {last_line}")
        assert kills >= len(KILL_POINTS) // 2, f"only {kills} moves were still running when they were killed"

    def move_under_writes(self) -> None:
        """Move a user whose agent was not paused: every acknowledged message must arrive."""
        user_id = list(self.cell_by_user)[-1]
        session_id = f"{user_id} trip"
        session = self._client_of(user_id).session(session_id, user_id=user_id)
        written = [message.id for message in session.messages()]
        with self._start_move(user_id) as process:
            assert any(text.startswith("copying") for text in process.stderr or ())
            while process.poll() is None:
                written.append(session.add(f"Message {len(written)}, during the move.").id)
                threading.Event().wait(0.05)
        self._finish_move(user_id)
        self.memory_by_user[user_id] = read_user(self._client_of(user_id), user_id)
        assert [message_id for message_id, *_ in self.memory_by_user[user_id][session_id][1]] == written
        report(f"moved under writes: all {len(written)} messages arrived, in order")

    def back_up(self, cell: Cell) -> Path:
        """Run the chart's job, first in ways that fail; return the backup, downloaded from S3."""
        job = BackupJob(self.folder / f"backups-{cell.name}", cell.name, self.s3)
        expired = self.folder / "engram-20200101T000000Z.backup"
        expired.write_text("older than keepDays")
        os.utime(expired, (0, 1_577_836_800))
        self.s3.rclone("copy", str(expired), f":s3:{BUCKET}/{job.prefix}")
        (job.volume / "engram-20300101T000000Z.backup.unfinished").write_text("of a job that was killed")
        assert job.run(cell.nodes[-1].url, "a wrong key").returncode
        assert self.s3.list_names(job.prefix) == [expired.name], "a failed backup must upload and delete nothing"
        check(job.run(cell.nodes[-1].url, cell.operator_key))
        name, deletions = self.s3.list_names(job.prefix)
        assert deletions == f"{name}.deletions"
        shutil.rmtree(job.volume)
        self.s3.rclone("copy", f":s3:{BUCKET}/{job.prefix}", str(job.volume))
        report(f"cell {cell.name}: s3://{BUCKET}/{job.prefix}/{name}")
        return job.volume / name

    def restore(self, cell: Cell, backup: Path) -> None:
        """Restore a cell under a client that has written since the backup: it must be told once."""
        session = self.clients[cell.name].session("after the backup")
        for number in range(30):
            session.add(f"Lost {number}.")
        cell.restore(backup)
        old_names = self.s3.list_folders_with_files(cell.lance_prefix)
        old_tables = self._table_uris(cell)
        cell.start()
        for uri in old_tables:
            name = uri.rpartition("/")[2].removesuffix(".lance")
            wait_until(lambda name=name: name in cell.describe_readiness(), f"/ready names {name}")
        assert {*old_tables} <= {*self._table_uris(cell)}, "the tables of another cluster must stay"
        for name in old_names:
            self.s3.rclone("purge", f":s3:{BUCKET}/{cell.lance_prefix}/{name}")
        codes = []
        for _ in range(2):
            try:
                codes.append(str(len(list(self.clients[cell.name].sessions(prefix="after")))))
            except ConflictError as error:
                codes.append(error.code)
        assert codes == ["foreign_index", "0"], codes
        report(f"cell {cell.name}: restored")

    def forget_after_replacement(self, cell: Cell) -> None:
        """Replace a member whose table has a user's words, and forget the user."""
        client = self.clients[cell.name]
        client.session("leaver's chat", user_id="leaver").add(f"My password is {FORGOTTEN_WORD}.")
        cell.verify()  # a quiet node feeds LanceDB only when it is asked

        def find_tables() -> set[str] | None:
            with suppress(AssertionError):  # a node has deleted a file during the copy
                return {path.partition("/")[0] for path in self.s3.find_files_with(cell.lance_prefix, FORGOTTEN_WORD)}
            return None

        wait_until(lambda: len(find_tables() or ()) == len(cell.nodes), "each member's table has the word")
        cell.replace_disk(cell.nodes[-1])
        client.user("leaver").forget()
        wait_until(lambda: find_tables() == set(), "no object in the bucket has the word")
        report(f"cell {cell.name}: a member is replaced, and no word of a forgotten user is in the bucket")

    def check_users(self) -> None:
        for name, client in self.clients.items():
            expected = sorted(user_id for user_id, cell in self.cell_by_user.items() if cell == name)
            assert sorted(client.users()) == expected, f"cell {name} has other users"
            for user_id in expected:
                assert read_user(client, user_id) == self.memory_by_user[user_id], f"{user_id} differs in cell {name}"
        report(f"each user is in one cell, unchanged: {dict(sorted(Counter(self.cell_by_user.values()).items()))}")

    def check_tables(self) -> None:
        """Read the tables of both cells in one query, for each node number in turn."""
        expected = sorted(row for name in self.cells for row in self._expected_messages(name))
        for cell in self.cells.values():
            wait_until(lambda cell=cell: len(self._table_uris(cell)) == len(cell.nodes), "each node has a table")
        for uris in zip(*map(self._table_uris, self.cells.values()), strict=True):
            tables = dict(zip(self.cells, uris, strict=True))
            wait_until(lambda tables=tables: self._query_tables(tables) == expected, f"each message is once in {uris}")
        report(f"DuckDB finds each of {len(expected)} messages once, in its cell")

    def _query_tables(self, uris: Mapping[str, str]) -> Sequence[tuple[str, ...]]:
        config = {"autoinstall_known_extensions": False, "autoload_known_extensions": False}
        options = {name.lower(): value for name, value in self.s3.environ.items()}
        with duckdb.connect(config=config) as connection:
            try:
                for name, uri in uris.items():
                    connection.register(name, lance.dataset(uri, storage_options=options))
                selects = (f"SELECT '{name}', user_id, session_id, message_id, text FROM {name}" for name in uris)
                return sorted(connection.sql(" UNION ALL ".join(selects)).fetchall())
            except (OSError, ValueError, duckdb.Error) as error:  # a node has removed the files of this version
                report(f"reading again after: {error}")
                return []

    def _table_uris(self, cell: Cell) -> list[str]:
        names = self.s3.list_folders_with_files(cell.lance_prefix)
        return [f"s3://{BUCKET}/{cell.lance_prefix}/{name}" for name in names if name.startswith("memories_")]

    def _expected_messages(self, cell: str) -> list[tuple[str, ...]]:
        return [
            (cell, user_id, session_id, message_id, text)
            for user_id, memory in self.memory_by_user.items()
            for session_id, session in memory.items()
            if self.cell_by_user[user_id] == cell and session_id.startswith(f"{user_id} ")
            for message_id, _, text in session[1]
        ]

    def _client_of(self, user_id: str) -> Engram:
        return self.clients[self.cell_by_user[user_id]]

    def _other_cell(self, user_id: str) -> str:
        return "b" if self.cell_by_user[user_id] == "a" else "a"

    @contextmanager
    def _start_move(self, user_id: str) -> Iterator[subprocess.Popen[str]]:
        """Run a move during the context. One that hangs is killed, which ends every wait for it."""
        command = [
            *ENGRAM, "user", "move", user_id, "--from", self.url, "--from-header", f"X-Cell: {self.cell_by_user[user_id]}",
            "--to", self.url, "--to-header", f"X-Cell: {self._other_cell(user_id)}",
        ]  # fmt: skip
        environ = {**base_environ(), "ENGRAM_KEY": self.token}
        process = subprocess.Popen(command, env=environ, cwd=self.folder, stderr=subprocess.PIPE, text=True)
        watchdog = threading.Timer(MOVE_S_MAX, process.kill)
        watchdog.start()
        try:
            with process:
                yield process
        finally:
            watchdog.cancel()

    def _finish_move(self, user_id: str) -> str:
        """Run a move to its end, and return its last line."""
        with self._start_move(user_id) as process:
            _, output = process.communicate()
        assert process.returncode == 0, output
        self.cell_by_user[user_id] = self._other_cell(user_id)
        return output.splitlines()[-1]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, choices=(1, 3), default=3, help="in each cell")
    parser.add_argument("--users", type=int, default=20, help=f"more than {len(KILL_POINTS)}")
    arguments = parser.parse_args()
    if arguments.users <= len(KILL_POINTS):
        parser.error(f"--users is {arguments.users}; it takes more than {len(KILL_POINTS)}")
    folder = Path(tempfile.mkdtemp(prefix="engram-cells-"))
    report(f"starting two cells, nginx and S3 in {folder}, which stays if the drill fails")
    with ExitStack() as stack:
        stack.enter_context(note_load_on_error())
        drill = Drill(folder, arguments.nodes, stack)
        drill.write_users(arguments.users)
        drill.move_with_kills()
        drill.move_under_writes()
        drill.check_users()
        drill.check_tables()
        for cell in drill.cells.values():
            drill.restore(cell, drill.back_up(cell))
        drill.check_users()
        if arguments.nodes > 1:
            drill.forget_after_replacement(drill.cells["a"])
        drill.check_tables()
        for cell in drill.cells.values():
            cell.verify()
    shutil.rmtree(folder)
    report("nothing was lost or doubled")


if __name__ == "__main__":
    main()
