"""Finds the statements of projections.db, in the source and while they run, and tells which steps of their plans are scans."""

import ast
import importlib
import inspect
import re
import sqlite3
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import engram

PACKAGE = Path(engram.__file__).parent
OTHER_DATABASES = ("log/", "disk/", "import_export/importers/", "projections/primary/compaction.py")
"""Paths whose statements are about other files. Those of `disk/bulk.py` and `disk/batches.py` are found at their callers."""

BULK_FUNCTIONS = {"insert_rows", "select_by_keys", "update_or_delete_rows", "fetch_batch"}
WIDE_COLUMNS = {"tenant", "agent_hash", "collection", "model"}
"""One value of these can be that of all users' rows."""

SMALL_TABLES = {"state", "tenants", "holdings", "turns", "erasures"}
"""They have one row, or one for each tenant, jump of the clock, or unfinished erasure."""


class CallSite(NamedTuple):
    path: str
    line: int
    function: str


class Recorder:
    """What the connections to projections.db have run since `install`."""

    def __init__(self) -> None:
        self.statements: dict[CallSite, set[str]] = defaultdict(set)
        self.steps = 0
        """Of SQLite's virtual machine, while `is_counting`."""
        self.is_counting = False

    def install(self, monkeypatch) -> None:
        recorder, connect = self, sqlite3.connect

        class RecordingConnection(sqlite3.Connection):
            def execute(self, sql, *parameters):
                recorder.note(self, sql)
                return super().execute(sql, *parameters)

            def executemany(self, sql, *parameters):
                recorder.note(self, sql)
                return super().executemany(sql, *parameters)

            def set_progress_handler(self, *_):
                """Keep the recorder's handler: a small query is not aborted and run twice."""

        def connect_recording(name, *args, **kwargs):
            factory = RecordingConnection if "projections.db" in str(name) else sqlite3.Connection
            return connect(name, *args, factory=factory, **kwargs)

        monkeypatch.setattr(sqlite3, "connect", connect_recording)

    def note(self, connection: sqlite3.Connection, sql: str) -> None:
        sqlite3.Connection.set_progress_handler(connection, self.count_step if self.is_counting else None, 1)
        frame = inspect.currentframe().f_back.f_back
        while frame.f_code.co_filename.endswith(("disk/bulk.py", "disk/batches.py")):
            frame = frame.f_back
        path = frame.f_code.co_filename.removeprefix(f"{PACKAGE}/")
        function = frame.f_code.co_qualname.split(".<locals>")[0].split(".")[-1]
        self.statements[CallSite(path, frame.f_lineno, function)].add(sql)

    def count_step(self) -> None:
        self.steps += 1


def find_call_sites() -> Iterator[tuple[CallSite, str | None]]:
    """Yield each place in the source that runs a statement, with its text; None if that depends on arguments."""
    for file in sorted(PACKAGE.rglob("*.py")):
        path, source = str(file.relative_to(PACKAGE)), file.read_text()
        if path.startswith(OTHER_DATABASES) or not re.search(
            r"connection\.execute|engram\.disk\.(bulk|batches)", source
        ):
            continue
        module = importlib.import_module("engram." + path.removesuffix(".py").replace("/", "."))
        for function in ast.walk(ast.parse(source)):
            if isinstance(function, ast.FunctionDef):
                for line, sql in find_calls(function, vars(module)):
                    yield CallSite(path, line, function.name), sql


def find_calls(function: ast.FunctionDef, module_names: dict[str, Any]) -> Iterator[tuple[int, str | None]]:
    nodes = list(ast.walk(function))
    assigned = [node.id for node in nodes if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)]
    assigned += [node.arg for node in nodes if isinstance(node, ast.arg)]
    names = {name: value for name, value in module_names.items() if name not in assigned}
    for node in nodes:
        match node:
            case ast.Assign(targets=[ast.Name(name)]) if assigned.count(name) == 1:
                if (text := evaluate_text(node.value, names)) is not None:
                    names[name] = text
    for node in nodes:
        match node:
            case ast.Call(ast.Attribute(ast.Name("connection"), "execute" | "executemany"), [statement, *_]):
                yield node.lineno, evaluate_text(statement, names)
            case ast.Call(ast.Name(name), [_, statement, *_]) if name in BULK_FUNCTIONS:
                yield node.lineno, evaluate_text(statement, names)


def evaluate_text(expression: ast.expr, names: dict[str, Any]) -> str | None:
    if any(isinstance(node, ast.Call) for node in ast.walk(expression)):
        return None
    try:
        value = eval(compile(ast.Expression(expression), "", "eval"), names)
    except NameError:
        return None
    return value if isinstance(value, str) else None


def find_scans(connection: sqlite3.Connection, sql: str) -> set[str]:
    """Return the tables of which a statement may read the rows of all users, each with the index that it walks.

    That is any step but a search for one value of a column that is not wide, for a prefix of session ids, or for the slots of an entry.
    """
    tables = {name: name for (name,) in connection.execute("SELECT name FROM sqlite_schema WHERE type = 'table'")}
    aliases = re.findall(rf"\b(?:FROM|JOIN) ({'|'.join(tables)}) (\w+)", sql)
    tables |= {alias: table for table, alias in aliases}
    scans = set()
    for step in explain(connection, sql):
        match = re.match(
            r"(?:SCAN|SEARCH) (\w+)(?: EXISTS)?(?: USING .*?(?:INDEX (\w+)|KEY|INDEX)(?: \((.*?)\))?)?", step
        )
        if match is None or tables.get(match[1]) in {None, *SMALL_TABLES}:
            continue
        name, index, constraints = match[1], match[2], match[3] or ""
        is_narrow = (
            set(re.findall(r"(\w+)=\?", constraints)) - WIDE_COLUMNS
            or "session_id>? AND session_id<?" in constraints
            or (constraints == "rowid>? AND rowid<?" and re.search(rf"{name}\.slot < \(\S+ \+ 1\)", sql))
        )
        if not is_narrow or "AUTOMATIC" in step:
            scans.add(index or tables[name])
    return scans


def explain(connection: sqlite3.Connection, sql: str) -> list[str]:
    if not re.match(r"\s*(SELECT|WITH|INSERT|UPDATE|DELETE)\b", sql):
        return []
    parameters: Any = dict.fromkeys(re.findall(r"(?<!\w):([a-z_]+)", sql))
    if not parameters:
        parameters = [None] * max([0, *map(int, re.findall(r"\?(\d+)", sql))] if "?1" in sql else [sql.count("?")])
    return [row[3] for row in connection.execute(f"EXPLAIN QUERY PLAN {sql}", parameters)]
