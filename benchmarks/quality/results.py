"""The results of a quality benchmark for each question, and the files in which they are stored.

Files are replaced atomically, so that they are always readable, even if the run is killed.
"""

import time
from collections.abc import Sequence
from pathlib import Path
from typing import Generic, TypeVar

import msgspec

from benchmarks.quality.data import WrongDataError
from benchmarks.recall.search_quality import score

ENGRAM = "engram"

MARKS = ("recall_any@5", "recall_any@10", "recall_all@5", "recall_all@10", "mrr", "ndcg@10")
"""In the order of `search_quality.compute_measures`, which defines them."""

ITEMS_MAX = 10
"""Hits that are stored with their text; of the others only the id is."""

QUIET_SHARE = 10
"""Pause before a file is written again, as a multiple of the time that writing it took: so at most a tenth of the time is spent on it."""


class Item(msgspec.Struct, kw_only=True):
    """A hit."""

    rank: int
    id: str
    text: str
    score: float
    source_session_ids: list[str]


class Searched(msgspec.Struct, kw_only=True):
    """What one method found for one question; `metrics` has those levels at which there is a right answer."""

    search_ms: float
    ranked_session_ids: list[str]
    ranked_turn_ids: list[str]
    metrics: dict[str, float]


class Evidence(msgspec.Struct, kw_only=True):
    """The turns that answer a question, and those of them that a search has among its first ten hits."""

    turn_ids: list[str]
    found_ids: list[str]


class Packed(msgspec.Struct, kw_only=True):
    """The context of a question at one budget, and which of the turns that answer it are in it."""

    max_tokens: int
    tokens: int
    """Tokens as the server counts them."""
    context_ms: float
    shown_turn_ids: list[str]
    whole_turn_ids: list[str]
    """The turns whose whole text is in the context."""
    memories_tokens: int = 0


class Retrieved(msgspec.Struct, kw_only=True):
    """A question of a retrieval run."""

    question_id: str
    question_type: str
    question: str
    answer: str
    tier: str
    is_abstention: bool
    answer_session_ids: list[str]
    answer_turn_ids: list[str]
    ranked_session_ids: list[str]
    ranked_turn_ids: list[str]
    ranked_items: list[Item]
    metrics: dict[str, float]
    search_ms: float
    first_search_ms: float
    """Time of another search: the first one after the conversation was written."""
    ingest_s: float
    """Time to write the conversation that the question is about."""
    messages: int
    evidence: Evidence
    contexts: list[Packed]
    baselines: dict[str, Searched]


class Answered(msgspec.Struct, kw_only=True):
    """A question of a QA run."""

    question_id: str
    question_type: str
    question: str
    answer: str
    context: str
    hypothesis: str
    context_ms: float


Kept = TypeVar("Kept", Retrieved, Answered)


def marks(
    sessions: Sequence[str], turns: Sequence[str], right: tuple[frozenset[str], frozenset[str]]
) -> dict[str, float]:
    """Return the measures of a ranking at each level that has a right answer: `right` sessions and turns."""
    found: dict[str, float] = {}
    for level, ranked, answers in (("session", sessions, right[0]), ("turn", turns, right[1])):
        if answers:
            named = zip(MARKS, score(ranked, answers), strict=True)
            found |= {f"{level}_{name}": round(value, 6) for name, value in named}
    return found


class Notebook(Generic[Kept]):
    """The file with the results of the questions that are done."""

    def __init__(self, path: Path, kind: type[Kept], *, resume: bool) -> None:
        """Start without results, or with `resume` from those of an earlier run.

        Raises:
            WrongDataError: The file is not of such a run.
        """
        self.path = path
        self.rows: list[Kept] = []
        if resume and path.exists():
            try:
                self.rows = msgspec.json.decode(path.read_bytes(), type=list[kind])  # type: ignore[valid-type]
            except msgspec.MsgspecError as error:
                raise WrongDataError(f"{path} is not a results file of this benchmark: {error}") from None
        self._encoded = [msgspec.json.encode(row) for row in self.rows]
        self._due_s = 0.0

    @property
    def done(self) -> frozenset[str]:
        """The questions that need not be asked again."""
        return frozenset(row.question_id for row in self.rows)

    def add(self, row: Kept) -> None:
        """Add a result; it is written to the file soon."""
        self.rows.append(row)
        self._encoded.append(msgspec.json.encode(row))
        if time.perf_counter() >= self._due_s:
            self.flush()

    def flush(self) -> None:
        """Write all results to the file."""
        started_s = time.perf_counter()
        replace(self.path, b"[\n" + b",\n".join(self._encoded) + b"\n]\n")
        ended_s = time.perf_counter()
        self._due_s = ended_s + QUIET_SHARE * (ended_s - started_s)


def replace(path: Path, data: bytes) -> None:
    """Replace a file atomically."""
    beside = path.with_name(path.name + ".tmp")
    beside.write_bytes(data)
    beside.replace(path)


def pretty(value: object) -> bytes:
    """Return a value as JSON that people can read."""
    return msgspec.json.format(msgspec.json.encode(value), indent=2) + b"\n"


class Same(msgspec.Struct, kw_only=True):
    """The options that must not change when a run is resumed, and the run's id."""

    run_id: str
    mode: str
    dataset: str
    settings: dict[str, str]


def same_run(path: Path, mine: Same, *, resume: bool) -> Same:
    """Return the run to resume; if there is none, write `mine` to the file and return it.

    Raises:
        WrongDataError: The run to resume had other options.
    """
    if resume and path.exists():
        try:
            theirs = msgspec.json.decode(path.read_bytes(), type=Same)
        except msgspec.MsgspecError as error:
            raise WrongDataError(f"{path} is not a valid run configuration: {error}") from None
        before = {"mode": theirs.mode, "dataset": theirs.dataset, **theirs.settings}
        now = {"mode": mine.mode, "dataset": mine.dataset, **mine.settings}
        for name, value in now.items():
            if before.get(name) != value:
                raise WrongDataError(
                    f"--resume: {path.parent} was made with {name} {before.get(name)}, this run has {value}"
                )
        return theirs
    replace(path, pretty(mine))
    return mine
