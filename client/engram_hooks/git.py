"""What git knows about a folder: its repository, its settings and its branch."""

import os
import re
import sys
from pathlib import Path
from typing import Final, NamedTuple

from engram_hooks.files import HookError

OFF: Final = "engram.off"
ORIGIN: Final = "remote.origin.url"

_REPOSITORY_VARIABLES: Final = frozenset({"GIT_DIR", "GIT_WORK_TREE", "GIT_COMMON_DIR", "GIT_CONFIG"})
"""With these git would answer for another repository than the folder's. It sets some for its own hooks, which may run an agent."""


class GitError(HookError):
    """git cannot read its settings."""


class Checkout(NamedTuple):
    """A working tree."""

    root: Path
    own_folder: Path
    """The git folder of this worktree."""
    shared_folder: Path
    """The one that all worktrees of the repository share."""

    @property
    def main_path(self) -> Path:
        """The path of the main checkout."""
        return self.shared_folder.parent if self.shared_folder.name == ".git" else self.shared_folder

    def read_branch(self) -> str:
        """Return the current branch; empty if there is none."""
        branch = _read_first_line(self.own_folder / "HEAD").partition("ref: refs/heads/")[2]
        return "" if branch == ".invalid" else branch  # what HEAD has where the references are in a reftable

    def was_cloned(self) -> bool:
        """Return whether it has had a remote from the beginning, as far as its reflog tells."""
        return "\tclone: " in _read_first_line(self.shared_folder / "logs" / "HEAD")


def find_checkout(path: Path) -> Checkout | None:
    """Return the innermost checkout around `path`."""
    for folder in (path, *path.parents):
        own = folder / ".git"
        if own.is_file():
            own = folder / _read_first_line(own).removeprefix("gitdir:").strip()
        shared = own / _read_first_line(own / "commondir")
        if (shared / "config").is_file():
            return Checkout(folder, own.resolve(), shared.resolve())
    return None


def read_settings(checkout: Checkout | None) -> dict[str, str]:
    """Return `OFF` and `ORIGIN` where they are set: the last value of the one, but the first of the other, as git does.

    A submodule that does not set `OFF` has the value of its superproject.

    Raises:
        GitError: git refuses its configuration, so it is not known whether the hooks are turned off.
    """
    program = _find_git()
    pairs = _ask_git(program, checkout) if program else _read_config_files(checkout)
    settings = {name: value for name, value in pairs if name == OFF}
    settings |= {name: value for name, value in reversed(pairs) if name == ORIGIN and checkout}
    outer = [each for each in checkout.shared_folder.parents if each.name == ".git"] if checkout else []
    if outer and OFF not in settings and OFF in (inherited := read_settings(find_checkout(outer[0].parent))):
        settings[OFF] = inherited[OFF]
    return settings


def is_ignored(path: Path) -> bool:
    """Return whether git ignores the file at a resolved path; False outside of a repository, and without git.

    Raises:
        GitError: git fails.
    """
    program, checkout = _find_git(), find_checkout(path.parent)
    if program is None or checkout is None:
        return False
    where = ["-C", str(checkout.root), f"--git-dir={checkout.own_folder}", f"--work-tree={checkout.root}"]
    status, _, errors = _run(
        [str(program), *where, "check-ignore", "--quiet", "--no-index", "--", str(path)],
        {name: value for name, value in os.environ.items() if name not in _REPOSITORY_VARIABLES},
    )
    if status not in {0, 1}:
        raise GitError(f"`git check-ignore` failed, so nothing is stored: {errors.decode(errors='replace').strip()}")
    return status == 0


def _find_git() -> Path | None:
    """Search no relative folder: Windows would run a `git.exe` of the repository. A host's PATH may lack the system's folders."""
    name = "git.exe" if sys.platform == "win32" else "git"
    paths = (Path(folder, name) for folder in (*os.get_exec_path(), *os.defpath.split(os.pathsep)))
    return next((path for path in paths if path.is_absolute() and os.access(path, os.X_OK)), None)


def _ask_git(program: Path, checkout: Checkout | None) -> list[tuple[str, str]]:
    # If the folder is named, git reads its settings even where another account owns it, as in a container.
    where = ["-C", program.anchor, *([f"--git-dir={checkout.own_folder}"] if checkout else [])]
    status, output, errors = _run(
        [str(program), *where, "config", "--null", "--get-regexp", r"^(engram\.off|remote\.origin\.url)$"],
        {name: value for name, value in os.environ.items() if name not in _REPOSITORY_VARIABLES},
    )
    if status not in {0, 1} or (status and errors):  # 1 alone: neither is set
        raise GitError(f"`git config` failed, so nothing is stored: {errors.decode(errors='replace').strip()}")
    entries = (entry.partition("\n") for entry in output.decode(errors="surrogateescape").split("\0") if entry)
    return [(name, value if has_value else "true") for name, has_value, value in entries]


def _run(command: list[str], environ: dict[str, str]) -> tuple[int, bytes, bytes]:
    """Return the exit status, the output and the errors of a command that prints little."""
    if not hasattr(os, "posix_spawn"):  # Windows
        import subprocess  # noqa: PLC0415 - it takes longer to import than git takes to run

        done = subprocess.run(command, env=environ, input=b"", capture_output=True, check=False)  # noqa: S603
        return done.returncode, done.stdout, done.stderr
    (output, output_end), (errors, errors_end) = os.pipe(), os.pipe()
    with os.fdopen(output, "rb") as output_file, os.fdopen(errors, "rb") as errors_file:
        try:
            duplicate = os.POSIX_SPAWN_DUP2  # type: ignore[attr-defined, unused-ignore]  # not on Windows
            actions = [(duplicate, output_end, 1), (duplicate, errors_end, 2)]
            process_id = os.posix_spawn(command[0], command, environ, file_actions=actions)
        finally:
            os.close(output_end)
            os.close(errors_end)
        printed = output_file.read(), errors_file.read()
    return os.waitstatus_to_exitcode(os.waitpid(process_id, 0)[1]), *printed


def _read_config_files(checkout: Checkout | None) -> list[tuple[str, str]]:
    """Without git, read the user's and the repository's files, though not those that they include."""
    paths = [Path.home() / ".config" / "git" / "config", Path.home() / ".gitconfig"]
    paths += [checkout.shared_folder / "config", checkout.own_folder / "config.worktree"] if checkout else []
    pairs, section = [], ""
    for path in filter(Path.is_file, paths):
        for line in map(str.strip, path.read_text(encoding="utf-8-sig", errors="surrogateescape").splitlines()):
            if header := re.match(r'\[\s*+([\w.-]++)(?:\s++"([^"]*+)")?\s*+\]', line):
                section = ".".join(filter(None, (header[1].lower(), header[2])))
            name, has_value, value = line[header.end() if header else 0 :].partition("=")
            parts = re.findall(r'"([^"]*+)"?|([^"#;]++)|[#;].*+', value) if has_value else [("true", "")]
            pairs.append(
                (f"{section}.{name.strip().lower()}", "".join(quoted or bare for quoted, bare in parts).strip())
            )
    return pairs


def _read_first_line(path: Path) -> str:
    try:
        with path.open(encoding="utf-8-sig", errors="surrogateescape") as file:
            return file.readline().strip()
    except (FileNotFoundError, NotADirectoryError):
        return ""
