"""BEAM in each form that it comes in: its folders of chats, one JSON file of those, or a list of entries.

A list of entries (of one's own, or of LongMemEval's form) may have other field names: the usual ones are recognized, and
options name others. Chats have gold turns for the questions of the five abilities that retrieval answers.
"""

import json
import re
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

from benchmarks.quality.data import (
    BenchmarkQuestion,
    Haystack,
    InvalidDatasetError,
    Json,
    Turn,
    read_json,
    require_field,
)
from benchmarks.recall.datasets import BEAM_ABILITIES, STEP, extract_numbers, parse_beam_day, parse_longmemeval_time

TIERS = {"100K": "100K", "128K": "100K", "500K": "500K", "1M": "1M", "10M": "10M"}
"""The accepted names of each tier, and its folder."""

CHAT_FILE = Path("chat.json")
PROBING_FILE = Path("probing_questions") / "probing_questions.json"

DEFAULT_FIELD_NAMES: Mapping[str, Sequence[str]] = {
    "question_id": ("question_id", "id", "qid"),
    "question": ("question", "query", "prompt"),
    "answer": ("answer", "reference", "ideal_answer", "ideal_response", "expected_answer", "gold_answer"),
    "conversation": ("conversation", "haystack_sessions", "sessions", "chat", "history", "messages"),
    "session_ids": ("session_ids", "haystack_session_ids"),
    "date": ("dates", "session_dates", "haystack_dates"),
    "answer_session_ids": ("answer_session_ids", "gold_session_ids", "evidence_session_ids", "target_session_ids"),
    "tier": ("tier", "chat_size", "size", "context_length"),
    "question_type": ("question_type", "type", "ability", "category"),
}
ANSWER_FIELDS = ("answer", "ideal_answer", "ideal_response", "ideal_summary")
"""Field names of the right answer, which differ between BEAM's groups of questions."""

FIRST_DAY = datetime(2024, 1, 1, tzinfo=UTC)
"""The first day of a chat that has no dates."""


class BeamSelection(NamedTuple):
    """Which part of a data set to load, and its format."""

    path: Path
    form: str
    """auto, json, or beam-chats."""
    tier: str
    keys: Mapping[str, str]
    """Field names that replace the usual ones."""
    limit: int
    """Entries of a list, or conversations of a folder; 0: all."""


class QuestionFile(NamedTuple):
    """The questions of one chat as its file has them, and where that is, for BEAM's own evaluator."""

    questions: Json
    path: Path | None


def load_beam(selection: BeamSelection) -> tuple[list[Haystack], dict[str, QuestionFile]]:
    """Return the conversations, and by their names the files of questions, where there are any.

    Raises:
        InvalidDatasetError: The format of the data is unknown.
    """
    path = selection.path
    if selection.form == "beam-chats" or (selection.form == "auto" and not path.is_file()):
        return _load_chat_folders(selection)
    data = read_json(path)
    if isinstance(data, dict) and data and all(_is_chat(value) for value in data.values()):
        tier = _parse_tier(selection.tier or "100K")
        names = list(data)[: selection.limit or None]
        chats = [_parse_chat(name, data[name]["chat"], data[name]["probing_questions"], tier) for name in names]
        return chats, {name: QuestionFile(data[name]["probing_questions"], None) for name in names}
    entries = _extract_entries(data, path)
    chosen = [entry for entry in entries if not selection.tier or _has_tier(entry, selection)]
    return [
        _parse_entry(entry, selection, position) for position, entry in enumerate(chosen[: selection.limit or None], 1)
    ], {}


def _load_chat_folders(selection: BeamSelection) -> tuple[list[Haystack], dict[str, QuestionFile]]:
    root, tier = _find_chats_root(selection.path, selection.tier)
    folders = [root] if (root / CHAT_FILE).exists() else [one for one in root.iterdir() if (one / CHAT_FILE).exists()]
    folders = sorted((one for one in folders if (one / PROBING_FILE).exists()), key=_folder_sort_key)[
        : selection.limit or None
    ]
    if not folders:
        raise InvalidDatasetError(f"no folder in {root} has both {CHAT_FILE} and {PROBING_FILE}")
    question_files = {one.name: QuestionFile(read_json(one / PROBING_FILE), one / PROBING_FILE) for one in folders}
    return [
        _parse_chat(one.name, read_json(one / CHAT_FILE), question_files[one.name].questions, tier) for one in folders
    ], question_files


def _find_chats_root(path: Path, tier: str) -> tuple[Path, str]:
    """Return the folder of the conversations of a tier, from any folder above it, or one conversation's own."""
    if not path.is_dir():
        raise InvalidDatasetError(f"{path} is no folder of BEAM chats")
    root = path / "chats" if (path / "chats").is_dir() else path
    tiers = sorted(one.name for one in root.iterdir() if one.is_dir() and one.name in TIERS)
    if not tiers:
        folder_tier = next((one for one in (root.name, root.parent.name) if one in TIERS), "")
        return root, _parse_tier(tier or folder_tier or "100K")
    if not tier and len(tiers) > 1:
        raise InvalidDatasetError(f"{root} has the tiers {', '.join(tiers)}: choose one with --tier")
    chosen = _parse_tier(tier or tiers[0])
    if chosen not in tiers:
        raise InvalidDatasetError(f"{root} has no tier {chosen}; it has {', '.join(tiers)}")
    return root / chosen, chosen


def _parse_tier(name: str) -> str:
    tier = TIERS.get(name.upper())
    if tier is None:
        raise InvalidDatasetError(f"{name} is no tier of BEAM: it has 100K (also called 128K), 500K and 1M")
    if tier == "10M":
        raise InvalidDatasetError("tier 10M is not supported: its chats have another form")
    return tier


def _is_chat(value: Json) -> bool:
    return isinstance(value, dict) and {"chat", "probing_questions"} <= value.keys()


def _parse_chat(name: str, batches: Json, probing: Json, tier: str) -> Haystack:
    """Return one conversation over weeks: batches are its sessions."""
    where = f"chat {name}"
    if not isinstance(batches, list) or not isinstance(probing, dict):
        raise InvalidDatasetError(f"{where}: a list of batches and an object of probing questions were expected")
    turns: list[Turn] = []
    day = FIRST_DAY
    for number, batch in enumerate(batches, 1):
        session = f"{name}:batch-{batch.get('batch_number', number)}"
        for message in (
            message for part in require_field(batch, "turns", list, f"{where}, batch {number}") for message in part
        ):
            anchor = message.get("time_anchor") or (None if turns else batch.get("time_anchor"))
            day = parse_beam_day(anchor) or day
            text = require_field(message, "content", str, f"{where}, batch {number}")
            role = require_field(message, "role", str, f"{where}, batch {number}")
            # What follows the arrow is the generator's own note of where it is in its plan.
            text = re.sub(r"\s*->->.*$", "", text, flags=re.DOTALL) if role == "user" else text
            turns.append(Turn(str(message.get("id", len(turns))), role, text, day + len(turns) * STEP, session))
    turn_ids = {turn.turn_id for turn in turns}
    questions = [
        _parse_probing_question(name, group, position, question, turn_ids, day, tier)
        for group, listed in probing.items()
        for position, question in enumerate(listed if isinstance(listed, list) else ())
        if isinstance(question, dict) and str(question.get("question", "")).strip()
    ]
    return Haystack(name, turns, questions)


def _parse_probing_question(
    name: str, group: str, position: int, question: Json, turn_ids: set[str], day: datetime, tier: str
) -> BenchmarkQuestion:
    is_retrieval = group in BEAM_ABILITIES
    answer = next((question[key] for key in ANSWER_FIELDS if question.get(key)), None)
    rubric = question.get("rubric", [])
    return BenchmarkQuestion(
        question_id=f"{name}:{group}:{position}",
        kind=group,
        text=str(question["question"]).strip(),
        answer=str(answer) if answer is not None else json.dumps(rubric),
        now=day,
        turns=frozenset(extract_numbers(question.get("source_chat_ids") or [])) & turn_ids
        if is_retrieval
        else frozenset(),
        sessions=frozenset(),
        is_abstention=group == "abstention",
        tier=tier,
        location=(name, group, position),
        rubric=tuple(map(str, rubric)) if isinstance(rubric, list) else (),
    )


def _extract_entries(data: Json, path: Path) -> Sequence[Json]:
    if isinstance(data, dict):
        data = next((data[key] for key in ("data", "examples", "items", "questions") if key in data), None)
    if not isinstance(data, list):
        raise InvalidDatasetError(
            f"{path} is no BEAM data: a list of entries, an object with one as data, examples or items, or an object "
            "of chats with their probing_questions was expected"
        )
    return data


def _resolve_field_name(entry: Json, field_name: str, selection: BeamSelection) -> str | None:
    """Return the name that `entry` has for a field; the option's, if one is given, must be there."""
    override = selection.keys.get(field_name, "")
    if override:
        require_field(entry, override, object, f"an entry of {selection.path.name}")
        return override
    return next((name for name in DEFAULT_FIELD_NAMES[field_name] if name in entry), None)


def _has_tier(entry: Json, selection: BeamSelection) -> bool:
    key = _resolve_field_name(entry, "tier", selection)
    if key is None:
        raise InvalidDatasetError(
            f"--tier {selection.tier}: an entry of {selection.path.name} does not say its own; --tier-key?"
        )
    return TIERS.get(str(entry[key]).upper(), str(entry[key])) == _parse_tier(selection.tier)


def _parse_entry(entry: Json, selection: BeamSelection, number: int) -> Haystack:
    """Return an entry of a list: a conversation and one question about it."""
    where = f"entry {number} of {selection.path.name}"
    if not isinstance(entry, dict):
        raise InvalidDatasetError(f"{where} is no object")
    keys = {field_name: _resolve_field_name(entry, field_name, selection) for field_name in DEFAULT_FIELD_NAMES}
    if keys["conversation"] is None or keys["question"] is None:
        lacking = "conversation" if keys["conversation"] is None else "question"
        raise InvalidDatasetError(f"{where} has no {lacking}: name its field with --{lacking}-key")
    values = {field_name: entry[key] for field_name, key in keys.items() if key is not None and entry[key] is not None}
    question_id = str(values.get("question_id", f"beam-q-{number}"))
    question = BenchmarkQuestion(
        question_id=question_id,
        kind=str(values.get("question_type", "unknown")),
        text=str(values["question"]),
        answer=str(values.get("answer", "")),
        now=None,
        turns=frozenset(),
        sessions=frozenset(map(str, values.get("answer_session_ids", ()))),
        is_abstention=bool(entry.get("is_abstention")) or question_id.endswith("_abs"),
        tier=str(values.get("tier", "")),
    )
    return Haystack(question_id, _parse_turns(values, where), [question])


def _parse_turns(values: Mapping[str, Json], where: str) -> list[Turn]:
    sessions = _split_sessions(values["conversation"], where)
    names = values.get("session_ids", [f"beam-session-{number}" for number in range(1, len(sessions) + 1)])
    dates = values.get("date", [None] * len(sessions))
    if not len(sessions) == len(names) == len(dates):
        raise InvalidDatasetError(f"{where} has {len(sessions)} sessions, {len(names)} ids and {len(dates)} dates")
    turns = []
    for number, (messages, name, date) in enumerate(zip(sessions, names, dates, strict=True), 1):
        begin = _parse_session_start(date)
        for position, message in enumerate(messages, 1):
            text = require_field(message, "content", str, f"{where}, session {number}")
            role = require_field(message, "role", str, f"{where}, session {number}")
            when = None if begin is None else begin + position * STEP
            turns.append(Turn(f"{number}-{position}", role, text, when, str(name)))
    return turns


def _split_sessions(conversation: Json, where: str) -> list[Json]:
    """Return the sessions in a list of turns, a list of lists of turns, or a list of objects with turns."""
    if not isinstance(conversation, list):
        raise InvalidDatasetError(f"{where}: its conversation is no list")
    if all(isinstance(one, dict) and "content" in one for one in conversation):
        return [conversation]
    sessions: list[Json] = []
    for one in conversation:
        turns = next((one[key] for key in ("turns", "messages") if key in one), None) if isinstance(one, dict) else one
        if not isinstance(turns, list):
            raise InvalidDatasetError(f"{where}: a session of its conversation has no turns")
        sessions.append([message for turn in turns for message in (turn if isinstance(turn, list) else [turn])])
    return sessions


def _parse_session_start(date: Json) -> datetime | None:
    """Return when a session began, if its date can be read."""
    try:
        return parse_beam_day(date) or parse_longmemeval_time(date)
    except TypeError, ValueError:
        return None


def _folder_sort_key(folder: Path) -> tuple[int, str]:
    return (int(folder.name) if folder.name.isdigit() else 0, folder.name)
