"""The file commands of Anthropic's memory tool, implemented with documents. Pure.

Each method is a generator: it yields document operations, is sent their results, and returns the text for the model. The texts
match those of the library's own tool, which uses real files.
"""

from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from itertools import accumulate
from typing import Any, Final, TypeVar

from engram_client.call import encode
from engram_client.document_batches import PART_BYTES_MAX, Namespace, Operation, checked
from engram_client.wire import DocumentHitView, DocumentView, OpResult

T = TypeVar("T")

Steps = Generator[Sequence[Operation], Sequence[OpResult], T]

Names = tuple[str, ...]
"""The names in a path below the root; none: the root itself."""

File = DocumentView | DocumentHitView

ROOT: Final = "/memories"
PAGE: Final = 100
LEVELS_SHOWN: Final = 2
NUMBER_WIDTH: Final = 6
LINES_AROUND: Final = 2

WHOLE_RANGE: Final = 2
"""A range has a first and a last line."""


class RefusedError(Exception):
    """A command of the model failed; the message is for the model."""


class Files:
    """The files of one namespace. The key of each document is the file's path; folders exist as long as something is in them."""

    def __init__(self, namespace: Namespace) -> None:
        self._namespace = list(namespace)

    def view(self, path: str, lines: Sequence[int] | None = None) -> Steps[str]:
        """Show a file with line numbers, or list a folder."""
        names = _names(path)
        if names:
            [result] = yield [_get(names)]
            if result.document is not None:
                return _numbered(path, _text(result.document), lines)
        below = yield from self._below(names)
        if names and not below:
            raise _missing(path)
        return _listed(path, names, below)

    def create(self, path: str, text: str) -> Steps[str]:
        """Write a new file."""
        names = _names(path)
        yield from self._check_free(path, names)
        [result] = yield [_put(names, text, 0)]
        if _has_changed(result):
            raise _refused("already exists", path)
        return f"File created successfully at: {path}"

    def replace(self, path: str, old: str, new: str) -> Steps[str]:
        """Replace a text that is in the file exactly once."""

        def change(text: str) -> tuple[str, str]:
            places = list(_places(text, old))
            if not places:
                raise RefusedError(f"No replacement was performed, old_str `{old}` did not appear verbatim in {path}.")
            if text.count(old) > 1:  # those that overlap count as one
                lines = ", ".join(str(text.count("\n", 0, place) + 1) for place in places)
                raise RefusedError(
                    f"No replacement was performed. Multiple occurrences of old_str `{old}` in lines: {lines}. "
                    "Please ensure it is unique"
                )
            changed = text[: places[0]] + new + text[places[0] + len(old) :]
            line = text.count("\n", 0, places[0])
            shown = changed.split("\n")[max(0, line - LINES_AROUND) : line + LINES_AROUND + 1]
            return changed, (
                "The memory file has been edited. Here is the snippet showing the change (with line numbers):\n"
                + _with_numbers(shown, max(0, line - LINES_AROUND) + 1)
            )

        return (yield from self._change(path, change))

    def insert(self, path: str, after_line: int, text: str) -> Steps[str]:
        """Insert lines after a line; 0: at the beginning."""

        def change(before: str) -> tuple[str, str]:
            lines = before.removesuffix("\n").split("\n") if before else []
            if not 0 <= after_line <= len(lines):
                raise RefusedError(
                    f"Invalid `insert_line` parameter: {after_line}. It should be within the range [0, {len(lines)}]."
                )
            lines.insert(after_line, text.rstrip("\n"))
            return "\n".join(lines).removesuffix("\n") + "\n", f"The file {path} has been edited."

        return (yield from self._change(path, change))

    def delete(self, path: str) -> Steps[str]:
        """Delete a file, or a folder with all that is in it."""
        names = _names(path)
        if not names:
            raise _refused("not a path this module accepts", path)
        gone = yield from self._at(path, names)
        if not gone:
            raise RefusedError(f"The path {path} does not exist")
        checked((yield [_delete(each) for each in gone]))
        return f"Successfully deleted {path}"

    def rename(self, old_path: str, new_path: str) -> Steps[str]:
        """Move a file or folder to an unused path. A file that is modified concurrently is moved with that modification."""
        old, new = _names(old_path), _names(new_path)
        if not old:
            raise _refused("not a path this module accepts", old_path)
        moved = yield from self._at(old_path, old)
        if not moved:
            raise _refused("no such file or directory", old_path)
        yield from self._check_free(new_path, new)
        if new[: len(old)] == old:
            raise _refused("a directory cannot be moved into itself", new_path)
        yield from self._move(moved, old_path, new_path)
        return f"Successfully renamed {old_path} to {new_path}"

    def clear(self) -> Steps[str]:
        """Delete everything."""
        below = yield from self._below(())
        checked((yield [_delete(each) for each in below]))
        return "All memory cleared"

    def _change(self, path: str, change: Callable[[str], tuple[str, str]]) -> Steps[str]:
        """Edit a file, retrying after a concurrent change. `change` returns the new text and the reply to the model."""
        names = _names(path)
        while True:
            [result] = yield [_get(names)]
            if result.document is None:
                raise _refused("not a regular file", path) if (yield from self._below(names)) else _missing(path)
            text, said = change(_text(result.document))
            [result] = yield [_put(names, text, result.document.index)]
            if not _has_changed(result):
                return said

    def _move(self, moved: Sequence[File], old_path: str, new_path: str) -> Steps[None]:
        """Write files to their new paths and delete the old ones atomically, provided that they have not changed since they were read."""
        old, new = _names(old_path), _names(new_path)
        while moved:
            some = _first_part(moved)
            places = [(*new, *_names(each.key)[len(old) :]) for each in some]
            copies = [_put(place, _text(each), 0) for place, each in zip(places, some, strict=True)]
            if not any(map(_has_changed, (yield [*copies, *(_delete(each, each.index) for each in some)]))):
                moved = moved[len(some) :]
            elif any(result.document is not None for result in (yield [_get(place) for place in places])):
                raise _refused("already exists", new_path)
            elif not (moved := (yield from self._at(old_path, old))):
                raise _refused("no such file or directory", old_path)

    def _check_free(self, path: str, names: Names) -> Steps[None]:
        """Reject a path that is in use, or that has a file as an ancestor."""
        if not names or (yield from self._at(path, names)):
            raise _refused("already exists", path)

    def _at(self, path: str, names: Names) -> Steps[Sequence[File]]:
        """Return the file at a path, or the files in the folder."""
        *above, there = yield [_get(names[:count]) for count in range(1, len(names) + 1)]
        if any(result.document is not None for result in above):
            raise _refused("not a directory", path)
        return [there.document] if there.document is not None else (yield from self._below(names))

    def _below(self, names: Names) -> Steps[Sequence[DocumentHitView]]:
        """Return the files in a folder and all folders in it."""
        folder = _key(names)
        wanted = {"gte": {"path": f"{folder}/"}, "lt": {"path": f"{folder}0"}}  # 0 follows the slash
        found: list[DocumentHitView] = []
        page: Sequence[DocumentHitView] = ()
        offset = 0
        while offset == 0 or len(page) == PAGE:
            [result] = yield [{"search": {"filter": wanted, "limit": PAGE, "offset": offset}}]
            page = result.results or ()
            found += [each for each in page if each.namespace == self._namespace]  # not of namespaces below it
            offset += PAGE
        return found


def _names(path: Any) -> Names:
    """Return the names in a path, as a model gives it, with `..` resolved.

    Raises:
        RefusedError: It leads out of the root.
    """
    if not isinstance(path, str) or not f"{path}/".startswith(f"{ROOT}/"):
        raise RefusedError(f"Path must start with {ROOT}, got: {path}")
    names: list[str] = []
    for name in path.split("/")[2:]:
        if name == ".." and not names:
            raise _refused("path leads outside the root", path)
        if name == "..":
            names.pop()
        elif name not in {"", "."}:
            names.append(name)
    return tuple(names)


def _key(names: Names) -> str:
    return "/".join((ROOT, *names))


def _get(names: Names) -> Mapping[str, Any]:
    return {"get": {"key": _key(names)}}


def _put(names: Names, text: str, version: int) -> Mapping[str, Any]:
    """Return the operation that overwrites one version of a file; 0 requires that it does not exist."""
    key = _key(names)
    return {"put": {"key": key, "value": {"path": key, "text": text}, "if_index": version}}


def _delete(file: File, version: int | None = None) -> Mapping[str, Any]:
    return {"delete": {"key": file.key, "if_index": version}}


def _first_part(files: Sequence[File]) -> Sequence[File]:
    """Return as many files as one request can surely move: only the writes of one request are all or none."""
    sizes = accumulate(len(encode(file.value)) for file in files[:PAGE])
    return files[: max(1, sum(size <= PART_BYTES_MAX // 3 for size in sizes))]


def _has_changed(result: OpResult) -> bool:
    """Return whether a write failed because of a concurrent change; raise for any other problem."""
    if result.problem is not None and result.problem.code == "document_changed":
        return True
    checked([result])
    return False


def _text(file: File) -> str:
    return str(file.value.get("text", ""))


def _missing(path: str) -> RefusedError:
    return RefusedError(f"The path {path} does not exist. Please provide a valid path.")


def _refused(why: str, path: str) -> RefusedError:
    return RefusedError(f'memory: {why}: "{path.removeprefix(ROOT).lstrip("/")}"')


def _places(text: str, part: str) -> Iterator[int]:
    place = text.find(part)
    while place != -1:
        yield place
        place = text.find(part, place + 1)


def _numbered(path: str, text: str, lines: Sequence[int] | None) -> str:
    shown = text.split("\n")
    first = 1
    if lines and len(lines) == WHOLE_RANGE:
        first = max(1, lines[0])
        shown = shown[first - 1 : None if lines[1] == -1 else lines[1]]
    return f"Here's the content of {path} with line numbers:\n" + _with_numbers(shown, first)


def _with_numbers(lines: Sequence[str], first: int) -> str:
    return "\n".join(f"{number:>{NUMBER_WIDTH}}\t{line}" for number, line in enumerate(lines, first))


def _listed(path: str, names: Names, files: Sequence[DocumentHitView]) -> str:
    """Return what is up to two levels below a folder; the size of a folder is that of all its files."""
    sizes: dict[Names, int] = {}
    folders: set[Names] = set()
    for file in files:
        place = _names(file.key)
        inner = place[len(names) :]
        for count in range(min(len(inner), LEVELS_SHOWN) + 1):
            above = place[: len(names) + count]
            sizes[above] = sizes.get(above, 0) + len(_text(file).encode())
            if count < len(inner):
                folders.add(above)
    shown = [
        f"{_size(sizes[place])}\t{_key(place)}{'/' if place in folders else ''}"
        for place in sorted(sizes)
        if place != names and not any(name.startswith(".") for name in place[len(names) :])
    ]
    head = f"Here're the files and directories up to 2 levels deep in {path}, excluding hidden items:"
    return "\n".join([head, f"{_size(sizes.get(names, 0))}\t{path}", *shown])


def _size(size_bytes: int) -> str:
    step = min(max(0, size_bytes.bit_length() - 1) // 10, 3)
    size = size_bytes / 1024**step
    return f"{int(size) if size == int(size) else f'{size:.1f}'}{'BKMG'[step]}"
