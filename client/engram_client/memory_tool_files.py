"""The file commands of Anthropic's memory tool, implemented with documents. Pure.

Each method is a generator: it yields document operations, is sent their results, and returns the text for the model. The texts
match those of the library's own tool, which uses real files.
"""

from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from itertools import accumulate
from typing import Any, Final, TypeVar

from engram_client.document_batches import BATCH_BYTES_MAX, Namespace, Operation, check_results
from engram_client.http.call import encode_json
from engram_client.wire import DocumentHitView, DocumentView, OpResult

T = TypeVar("T")

OperationSteps = Generator[Sequence[Operation], Sequence[OpResult], T]

PathParts = tuple[str, ...]
"""The names in a path below the root; none: the root itself."""

FileDocument = DocumentView | DocumentHitView

ROOT: Final = "/memories"
PAGE_SIZE: Final = 100
LISTING_DEPTH: Final = 2
LINE_NUMBER_WIDTH: Final = 6
CONTEXT_LINES: Final = 2

VIEW_RANGE_LENGTH: Final = 2
"""A range has a first and a last line."""


class FileCommandError(Exception):
    """A command of the model failed; the message is for the model."""


class MemoryFileSystem:
    """The files of one namespace. The key of each document is the file's path; folders exist as long as something is in them."""

    def __init__(self, namespace: Namespace) -> None:
        self._namespace = list(namespace)

    def view(self, path: str, lines: Sequence[int] | None = None) -> OperationSteps[str]:
        """Show a file with line numbers, or list a folder."""
        names = _split_path(path)
        if names:
            [result] = yield [_build_get(names)]
            if result.document is not None:
                return _format_file_view(path, _file_text(result.document), lines)
        below = yield from self._files_below(names)
        if names and not below:
            raise _missing_path_error(path)
        return _format_listing(path, names, below)

    def create(self, path: str, text: str) -> OperationSteps[str]:
        """Write a new file."""
        names = _split_path(path)
        yield from self._check_path_free(path, names)
        [result] = yield [_build_put(names, text, 0)]
        if _is_version_conflict(result):
            raise _path_error("already exists", path)
        return f"File created successfully at: {path}"

    def replace(self, path: str, old: str, new: str) -> OperationSteps[str]:
        """Replace a text that is in the file exactly once."""

        def change(text: str) -> tuple[str, str]:
            offsets = list(_find_occurrences(text, old))
            if not offsets:
                raise FileCommandError(
                    f"No replacement was performed, old_str `{old}` did not appear verbatim in {path}."
                )
            if text.count(old) > 1:  # those that overlap count as one
                lines = ", ".join(str(text.count("\n", 0, offset) + 1) for offset in offsets)
                raise FileCommandError(
                    f"No replacement was performed. Multiple occurrences of old_str `{old}` in lines: {lines}. "
                    "Please ensure it is unique"
                )
            changed = text[: offsets[0]] + new + text[offsets[0] + len(old) :]
            line = text.count("\n", 0, offsets[0])
            snippet = changed.split("\n")[max(0, line - CONTEXT_LINES) : line + CONTEXT_LINES + 1]
            return changed, (
                "The memory file has been edited. Here is the snippet showing the change (with line numbers):\n"
                + _number_lines(snippet, max(0, line - CONTEXT_LINES) + 1)
            )

        return (yield from self._edit_file(path, change))

    def insert(self, path: str, after_line: int, text: str) -> OperationSteps[str]:
        """Insert lines after a line; 0: at the beginning."""

        def change(before: str) -> tuple[str, str]:
            lines = before.removesuffix("\n").split("\n") if before else []
            if not 0 <= after_line <= len(lines):
                raise FileCommandError(
                    f"Invalid `insert_line` parameter: {after_line}. It should be within the range [0, {len(lines)}]."
                )
            lines.insert(after_line, text.rstrip("\n"))
            return "\n".join(lines).removesuffix("\n") + "\n", f"The file {path} has been edited."

        return (yield from self._edit_file(path, change))

    def delete(self, path: str) -> OperationSteps[str]:
        """Delete a file, or a folder with all that is in it."""
        names = _split_path(path)
        if not names:
            raise _path_error("not a path this module accepts", path)
        files = yield from self._files_at(path, names)
        if not files:
            raise FileCommandError(f"The path {path} does not exist")
        check_results((yield [_build_delete(each) for each in files]))
        return f"Successfully deleted {path}"

    def rename(self, old_path: str, new_path: str) -> OperationSteps[str]:
        """Move a file or folder to an unused path. A file that is modified concurrently is moved with that modification."""
        old, new = _split_path(old_path), _split_path(new_path)
        if not old:
            raise _path_error("not a path this module accepts", old_path)
        files = yield from self._files_at(old_path, old)
        if not files:
            raise _path_error("no such file or directory", old_path)
        yield from self._check_path_free(new_path, new)
        if new[: len(old)] == old:
            raise _path_error("a directory cannot be moved into itself", new_path)
        yield from self._move_files(files, old_path, new_path)
        return f"Successfully renamed {old_path} to {new_path}"

    def clear(self) -> OperationSteps[str]:
        """Delete everything."""
        below = yield from self._files_below(())
        check_results((yield [_build_delete(each) for each in below]))
        return "All memory cleared"

    def _edit_file(self, path: str, change: Callable[[str], tuple[str, str]]) -> OperationSteps[str]:
        """Edit a file, retrying after a concurrent change. `change` returns the new text and the reply to the model."""
        names = _split_path(path)
        while True:
            [result] = yield [_build_get(names)]
            if result.document is None:
                raise (
                    _path_error("not a regular file", path)
                    if (yield from self._files_below(names))
                    else _missing_path_error(path)
                )
            text, reply = change(_file_text(result.document))
            [result] = yield [_build_put(names, text, result.document.index)]
            if not _is_version_conflict(result):
                return reply

    def _move_files(self, files: Sequence[FileDocument], old_path: str, new_path: str) -> OperationSteps[None]:
        """Write files to their new paths and delete the old ones atomically, provided that they have not changed since they were read."""
        old, new = _split_path(old_path), _split_path(new_path)
        while files:
            batch = _first_move_batch(files)
            targets = [(*new, *_split_path(each.key)[len(old) :]) for each in batch]
            copies = [_build_put(target, _file_text(each), 0) for target, each in zip(targets, batch, strict=True)]
            if not any(
                map(_is_version_conflict, (yield [*copies, *(_build_delete(each, each.index) for each in batch)]))
            ):
                files = files[len(batch) :]
            elif any(result.document is not None for result in (yield [_build_get(target) for target in targets])):
                raise _path_error("already exists", new_path)
            elif not (files := (yield from self._files_at(old_path, old))):
                raise _path_error("no such file or directory", old_path)

    def _check_path_free(self, path: str, names: PathParts) -> OperationSteps[None]:
        """Reject a path that is in use, or that has a file as an ancestor."""
        if not names or (yield from self._files_at(path, names)):
            raise _path_error("already exists", path)

    def _files_at(self, path: str, names: PathParts) -> OperationSteps[Sequence[FileDocument]]:
        """Return the file at a path, or the files in the folder."""
        *parents, target = yield [_build_get(names[:count]) for count in range(1, len(names) + 1)]
        if any(result.document is not None for result in parents):
            raise _path_error("not a directory", path)
        return [target.document] if target.document is not None else (yield from self._files_below(names))

    def _files_below(self, names: PathParts) -> OperationSteps[Sequence[DocumentHitView]]:
        """Return the files in a folder and all folders in it."""
        folder = _document_key(names)
        path_filter = {"gte": {"path": f"{folder}/"}, "lt": {"path": f"{folder}0"}}  # 0 follows the slash
        files: list[DocumentHitView] = []
        page: Sequence[DocumentHitView] = ()
        offset = 0
        while offset == 0 or len(page) == PAGE_SIZE:
            [result] = yield [{"search": {"filter": path_filter, "limit": PAGE_SIZE, "offset": offset}}]
            page = result.results or ()
            files += [each for each in page if each.namespace == self._namespace]  # not of namespaces below it
            offset += PAGE_SIZE
        return files


def _split_path(path: Any) -> PathParts:
    """Return the names in a path, as a model gives it, with `..` resolved.

    Raises:
        RefusedError: It leads out of the root.
    """
    if not isinstance(path, str) or not f"{path}/".startswith(f"{ROOT}/"):
        raise FileCommandError(f"Path must start with {ROOT}, got: {path}")
    names: list[str] = []
    for name in path.split("/")[2:]:
        if name == ".." and not names:
            raise _path_error("path leads outside the root", path)
        if name == "..":
            names.pop()
        elif name not in {"", "."}:
            names.append(name)
    return tuple(names)


def _document_key(names: PathParts) -> str:
    return "/".join((ROOT, *names))


def _build_get(names: PathParts) -> Mapping[str, Any]:
    return {"get": {"key": _document_key(names)}}


def _build_put(names: PathParts, text: str, version: int) -> Mapping[str, Any]:
    """Return the operation that overwrites one version of a file; 0 requires that it does not exist."""
    key = _document_key(names)
    return {"put": {"key": key, "value": {"path": key, "text": text}, "if_index": version}}


def _build_delete(file: FileDocument, version: int | None = None) -> Mapping[str, Any]:
    return {"delete": {"key": file.key, "if_index": version}}


def _first_move_batch(files: Sequence[FileDocument]) -> Sequence[FileDocument]:
    """Return as many files as one request can surely move: only the writes of one request are all or none."""
    sizes = accumulate(len(encode_json(file.value)) for file in files[:PAGE_SIZE])
    return files[: max(1, sum(size <= BATCH_BYTES_MAX // 3 for size in sizes))]


def _is_version_conflict(result: OpResult) -> bool:
    """Return whether a write failed because of a concurrent change; raise for any other problem."""
    if result.problem is not None and result.problem.code == "document_changed":
        return True
    check_results([result])
    return False


def _file_text(file: FileDocument) -> str:
    return str(file.value.get("text", ""))


def _missing_path_error(path: str) -> FileCommandError:
    return FileCommandError(f"The path {path} does not exist. Please provide a valid path.")


def _path_error(reason: str, path: str) -> FileCommandError:
    return FileCommandError(f'memory: {reason}: "{path.removeprefix(ROOT).lstrip("/")}"')


def _find_occurrences(text: str, part: str) -> Iterator[int]:
    offset = text.find(part)
    while offset != -1:
        yield offset
        offset = text.find(part, offset + 1)


def _format_file_view(path: str, text: str, lines: Sequence[int] | None) -> str:
    selected = text.split("\n")
    first = 1
    if lines and len(lines) == VIEW_RANGE_LENGTH:
        first = max(1, lines[0])
        selected = selected[first - 1 : None if lines[1] == -1 else lines[1]]
    return f"Here's the content of {path} with line numbers:\n" + _number_lines(selected, first)


def _number_lines(lines: Sequence[str], first: int) -> str:
    return "\n".join(f"{number:>{LINE_NUMBER_WIDTH}}\t{line}" for number, line in enumerate(lines, first))


def _format_listing(path: str, names: PathParts, files: Sequence[DocumentHitView]) -> str:
    """Return what is up to two levels below a folder; the size of a folder is that of all its files."""
    sizes: dict[PathParts, int] = {}
    folders: set[PathParts] = set()
    for file in files:
        parts = _split_path(file.key)
        relative_parts = parts[len(names) :]
        for count in range(min(len(relative_parts), LISTING_DEPTH) + 1):
            ancestor = parts[: len(names) + count]
            sizes[ancestor] = sizes.get(ancestor, 0) + len(_file_text(file).encode())
            if count < len(relative_parts):
                folders.add(ancestor)
    rows = [
        f"{_format_size(sizes[parts])}\t{_document_key(parts)}{'/' if parts in folders else ''}"
        for parts in sorted(sizes)
        if parts != names and not any(name.startswith(".") for name in parts[len(names) :])
    ]
    head = f"Here're the files and directories up to 2 levels deep in {path}, excluding hidden items:"
    return "\n".join([head, f"{_format_size(sizes.get(names, 0))}\t{path}", *rows])


def _format_size(size_bytes: int) -> str:
    step = min(max(0, size_bytes.bit_length() - 1) // 10, 3)
    size = size_bytes / 1024**step
    return f"{int(size) if size == int(size) else f'{size:.1f}'}{'BKMG'[step]}"
