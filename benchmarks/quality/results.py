"""The results of a quality benchmark for each question, and the files in which they are stored.

Files are replaced atomically, so that they are always readable, even if the run is killed.
"""

import time
from collections.abc import Collection, Sequence
from pathlib import Path
from statistics import fmean

import msgspec

from benchmarks.quality.data import InvalidDatasetError
from benchmarks.recall.search_quality import compute_measures

ENGRAM = "engram"

MEASURE_NAMES = ("recall_any@5", "recall_any@10", "recall_all@5", "recall_all@10", "mrr", "ndcg@10")
"""In the order of `search_quality.compute_measures`, which defines them."""

ITEMS_MAX = 10
"""Hits that are stored with their text; of the others only the id is."""

FLUSH_PAUSE_FACTOR = 10
"""Pause before a file is written again, as a multiple of the time that writing it took: so at most a tenth of the time is spent on it."""


class RankedHit(msgspec.Struct, kw_only=True):
    """A hit."""

    rank: int
    id: str
    text: str
    score: float
    source_session_ids: list[str]


class MethodRanking(msgspec.Struct, kw_only=True):
    """What one method found for one question; `metrics` has those levels at which there is a right answer."""

    search_ms: float
    ranked_session_ids: list[str]
    ranked_turn_ids: list[str]
    metrics: dict[str, float]


class Evidence(msgspec.Struct, kw_only=True):
    """The turns that answer a question, and those of them that a search has among its first ten hits."""

    turn_ids: list[str]
    found_ids: list[str]


class ContextResult(msgspec.Struct, kw_only=True):
    """The context of a question at one budget, and which of the turns that answer it are in it."""

    max_tokens: int
    tokens: int
    """Tokens as the server counts them."""
    context_ms: float
    shown_turn_ids: list[str]
    whole_turn_ids: list[str]
    """The turns whose whole text is in the context."""
    memories_tokens: int = 0


class RetrievalResult(msgspec.Struct, kw_only=True):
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
    ranked_items: list[RankedHit]
    metrics: dict[str, float]
    search_ms: float
    first_search_ms: float
    """Time of another search: the first one after the conversation was written."""
    ingest_s: float
    """Time to write the conversation that the question is about."""
    messages: int
    evidence: Evidence
    contexts: list[ContextResult]
    baselines: dict[str, MethodRanking]


class Verdict(msgspec.Struct, kw_only=True):
    """What the judge says about an answer."""

    correct: bool
    reason: str = ""
    criteria_met: list[bool] | msgspec.UnsetType = msgspec.UNSET
    """For each criterion, if the answer was judged by a rubric."""

    @property
    def score(self) -> float:
        """From 0 to 1: only a rubric gives partial credit."""
        return fmean(self.criteria_met or [self.correct])


class LookUps(msgspec.Struct, kw_only=True):
    """What a model did with `search_memory` for one question."""

    calls: int = 0
    prompt_tokens: list[int] = []
    """For each call of the model, as the node counts them: with the tool's definition and the results so far."""
    messages: list[dict[str, object]] = []
    """Of the last prompt, which has all calls and their results."""


class QaResult(msgspec.Struct, kw_only=True):
    """A question of a QA run."""

    question_id: str
    question_type: str
    question: str
    answer: str
    context: str
    hypothesis: str
    context_ms: float
    answer_error: str | None = None
    """Why the model gave no answer."""
    verdict: Verdict | None = None
    verdict_error: str | None = None
    """Why the judge gave no verdict."""
    look_ups: LookUps | msgspec.UnsetType = msgspec.UNSET
    """Takes the place of `context` where the model was offered the tool."""


def score_ranking(
    sessions: Sequence[str], turns: Sequence[str], gold: tuple[frozenset[str], frozenset[str]]
) -> dict[str, float]:
    """Return the measures of a ranking at each level that has a right answer: `gold` sessions and turns."""
    scores: dict[str, float] = {}
    for level, ranked, gold_ids in (("session", sessions, gold[0]), ("turn", turns, gold[1])):
        if gold_ids:
            named = zip(MEASURE_NAMES, compute_measures(ranked, gold_ids), strict=True)
            scores |= {f"{level}_{name}": round(value, 6) for name, value in named}
    return scores


class ResultsFile[ResultT: (RetrievalResult, QaResult)]:
    """The file with the results of the questions that are done."""

    def __init__(self, path: Path, kind: type[ResultT], *, resume: bool) -> None:
        """Start without results, or with `resume` from those of an earlier run.

        Raises:
            InvalidDatasetError: The file is not of such a run.
        """
        self.path = path
        self.rows: list[ResultT] = []
        if resume and path.exists():
            try:
                self.rows = msgspec.json.decode(path.read_bytes(), type=list[kind])  # type: ignore[valid-type]
            except msgspec.MsgspecError as error:
                raise InvalidDatasetError(f"{path} is not a results file of this benchmark: {error}") from None
        self._encoded = [msgspec.json.encode(row) for row in self.rows]
        self._due_s = 0.0

    @property
    def finished_question_ids(self) -> frozenset[str]:
        """The questions that need not be asked again."""
        return frozenset(row.question_id for row in self.rows)

    def add(self, row: ResultT) -> None:
        """Add a result; it is written to the file soon."""
        self.rows.append(row)
        self._encoded.append(msgspec.json.encode(row))
        if time.perf_counter() >= self._due_s:
            self.flush()

    def replace(self, rows: Sequence[ResultT]) -> None:
        """Replace all results; the file has them after the next `flush`."""
        self.rows = list(rows)
        self._encoded = [msgspec.json.encode(row) for row in rows]

    def update(self, position: int, row: ResultT) -> None:
        """Replace one result, and write the file."""
        self.rows[position], self._encoded[position] = row, msgspec.json.encode(row)
        self.flush()

    def flush(self) -> None:
        """Write all results to the file."""
        started_s = time.perf_counter()
        write_atomically(self.path, b"[\n" + b",\n".join(self._encoded) + b"\n]\n")
        ended_s = time.perf_counter()
        self._due_s = ended_s + FLUSH_PAUSE_FACTOR * (ended_s - started_s)


def write_atomically(path: Path, data: bytes) -> None:
    """Replace a file atomically."""
    temporary = path.with_name(path.name + ".tmp")
    temporary.write_bytes(data)
    temporary.replace(path)


def to_pretty_json(value: object) -> bytes:
    """Return a value as JSON that people can read."""
    return msgspec.json.format(msgspec.json.encode(value), indent=2) + b"\n"


class RunConfig(msgspec.Struct, kw_only=True):
    """The options that must not change when a run is resumed, and the run's id."""

    run_id: str
    mode: str
    dataset: str
    settings: dict[str, str]


def resume_run(path: Path, config: RunConfig, changeable: Collection[str] = ()) -> RunConfig:
    """Return `config` with the id of the run in a file, if there is one. Only the settings in `changeable` may differ.

    Raises:
        InvalidDatasetError: That run had other options.
    """
    if not path.exists():
        return config
    try:
        stored = msgspec.json.decode(path.read_bytes(), type=RunConfig)
    except msgspec.MsgspecError as error:
        raise InvalidDatasetError(f"{path} is not a valid run configuration: {error}") from None
    before = {"mode": stored.mode, "dataset": stored.dataset, **stored.settings}
    now = {"mode": config.mode, "dataset": config.dataset, **config.settings}
    for name in now | before:
        if before.get(name) != now.get(name) and name not in changeable:
            raise InvalidDatasetError(
                f"--resume: {path.parent} was made with {name} {before.get(name)}, this run has {now.get(name)}"
            )
    return msgspec.structs.replace(config, run_id=stored.run_id)
