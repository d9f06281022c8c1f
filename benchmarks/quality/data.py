"""Loads LongMemEval, LoCoMo and LoCoMo-Plus from their published files as conversations with questions (for BEAM see `beam`).

Nothing is guessed: a missing field is an error that names its location.
"""

import gzip
import json
import lzma
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import datetime
from pathlib import Path
from typing import Any, NamedTuple

from benchmarks.recall.datasets import (
    STEP,
    Conversation,
    corrected_evidence,
    parse_locomo_entries,
    parse_locomo_time,
    parse_longmemeval_time,
)
from benchmarks.recall.public_histories import CUE_HISTORY_COUNT, insert_cues

Json = Any

LOCOMO_KINDS = {1: "multi-hop", 2: "temporal", 3: "open-domain", 4: "single-hop", 5: "adversarial"}
"""LoCoMo numbers its categories; the last one asks for what was never said."""

LONGMEMEVAL_CRITERION = "The answer gives all of this, or every step that leads to it: {answer}"
LONGMEMEVAL_CRITERIA = {
    "temporal-reasoning": f"{LONGMEMEVAL_CRITERION} (A number of days, weeks or months may be off by one.)",
    "knowledge-update": "The answer gives this as the current state, with or without earlier ones: {answer}",
    "single-session-preference": "The answer rightly uses what is known of the user, though it may omit points of this: {answer}",
    "abstention": "The answer says that the question cannot be answered from what is known. The cause is: {answer}",
}
"""What LongMemEval's own evaluator accepts, for the kinds of question that differ from `LONGMEMEVAL_CRITERION`."""

OPENERS: Mapping[str, Callable[..., Any]] = {".xz": lzma.open, ".gz": gzip.open}


class InvalidDatasetError(Exception):
    """A file of a data set is not what it should be; the message says which, where, and how."""


class Turn(NamedTuple):
    """One message; `session` is the source's name for the part of the conversation that contains it."""

    turn_id: str
    role: str
    text: str
    when: datetime | None
    session: str


class BenchmarkQuestion(NamedTuple):
    """A question about a conversation, and what answers it: turns, sessions, or (in QA) a text."""

    question_id: str
    kind: str
    text: str
    answer: str
    now: datetime | None
    turns: frozenset[str]
    sessions: frozenset[str]
    is_abstention: bool = False
    """There is no answer in the conversation."""
    tier: str = ""
    location: tuple[str, str, int] | None = None
    """BEAM only: the conversation, the group, and the position in that group, in the file that its evaluator reads."""
    rubric: tuple[str, ...] = ()
    """The criteria of a full answer, which BEAM and LongMemEval have."""


class Haystack(NamedTuple):
    """A conversation and the questions about it."""

    name: str
    turns: Sequence[Turn]
    questions: Sequence[BenchmarkQuestion]


def read_json(path: Path) -> Json:
    """Return what a JSON file holds, packed with xz or gzip or not at all.

    Raises:
        InvalidDatasetError: There is no such file, or it holds something else.
    """
    try:
        with OPENERS.get(path.suffix, open)(path, "rt", encoding="utf-8") as file:
            return json.load(file)
    except OSError as error:
        raise InvalidDatasetError(f"cannot read {path}: {error.strerror or error}") from None
    except (ValueError, lzma.LZMAError, EOFError) as error:
        raise InvalidDatasetError(f"{path} is not valid JSON: {error}") from None


def require_field(entry: Json, name: str, kind: type, where: str) -> Json:
    """Return a field of an object.

    Raises:
        InvalidDatasetError: It is not there, or not of that kind.
    """
    if not isinstance(entry, dict):
        raise InvalidDatasetError(f"{where} is {_describe_value_type(entry)}; an object was expected")
    if name not in entry:
        raise InvalidDatasetError(f"{where} has no {name}; it has {', '.join(sorted(entry)) or 'nothing'}")
    if not isinstance(entry[name], kind):
        raise InvalidDatasetError(
            f"{where}: {name} is {_describe_value_type(entry[name])}; {_describe_type(kind)} was expected"
        )
    return entry[name]


def load_longmemeval(path: Path) -> list[Haystack]:
    """Return a haystack of its own for each question of LongMemEval's file.

    Raises:
        InvalidDatasetError: The file is something else.
    """
    data = read_json(path)
    if not isinstance(data, list):
        raise InvalidDatasetError(f"{path} holds {_describe_value_type(data)}; LongMemEval is a list of questions")
    return [
        _parse_longmemeval_entry(entry, f"question {position} of {path.name}") for position, entry in enumerate(data, 1)
    ]


def load_locomo(path: Path, audit: Path | None, categories: frozenset[int]) -> list[Haystack]:
    """Return LoCoMo's conversations with the questions of some categories.

    `audit` is a list of errors in its evidence, which is then corrected.

    Raises:
        InvalidDatasetError: A file is something else.
    """
    data = read_json(path)
    errors = [] if audit is None else read_json(audit)
    if not isinstance(data, list):
        raise InvalidDatasetError(f"{path} holds {_describe_value_type(data)}; LoCoMo is a list of conversations")
    return [
        _parse_locomo_entry(entry, errors, categories, position, path.name) for position, entry in enumerate(data, 1)
    ]


def load_locomo_plus(path: Path, locomo: Path) -> list[Haystack]:
    """Return LoCoMo-Plus's requests, with their cues among the first conversations of the file `locomo`.

    Raises:
        InvalidDatasetError: A file is something else.
    """
    samples = read_json(path)
    if not isinstance(samples, list):
        raise InvalidDatasetError(f"{path} holds {_describe_value_type(samples)}; LoCoMo-Plus is a list of requests")
    for position, sample in enumerate(samples, 1):
        for name in ("cue_dialogue", "trigger_query"):
            require_field(sample, name, str, f"request {position} of {path.name}")
    if not all(each.turns for each in load_locomo(locomo, None, frozenset())):
        raise InvalidDatasetError(f"{locomo} has a conversation without messages")
    backgrounds = parse_locomo_entries(read_json(locomo)[:CUE_HISTORY_COUNT], locomo.parent)
    conversations = insert_cues(samples, backgrounds)
    return [_convert_cue_history(f"history-{number}", each) for number, each in enumerate(conversations, 1)]


def _convert_cue_history(name: str, conversation: Conversation) -> Haystack:
    turns = {each.message_id: Turn(*each) for each in conversation.messages}
    session_starts = {each.session: each.when for each in reversed(conversation.messages)}
    questions = []
    for position, question in enumerate(conversation.questions):
        [cue] = (turns[each] for each in question.messages)
        questions.append(
            BenchmarkQuestion(
                question_id=f"{name}:{position}",
                kind="implied",
                text=question.text,
                answer=f"A good reply takes into account that the user once said: {cue.text}",
                now=question.now,
                turns=question.messages,
                sessions=frozenset({cue.session}),
            )
        )
    return Haystack(name, sorted(turns.values(), key=lambda turn: session_starts[turn.session]), questions)


def _parse_longmemeval_entry(entry: Json, where: str) -> Haystack:
    question_id = require_field(entry, "question_id", str, where)
    where = f"{where}, {question_id}"
    sessions = require_field(entry, "haystack_sessions", list, where)
    names = require_field(entry, "haystack_session_ids", list, where)
    dates = require_field(entry, "haystack_dates", list, where)
    if not len(sessions) == len(names) == len(dates):
        raise InvalidDatasetError(f"{where} has {len(sessions)} sessions, {len(names)} ids and {len(dates)} dates")
    begins = [_parse_time(parse_longmemeval_time, date, where) for date in dates]
    turns: list[Turn] = []
    gold_turn_ids: set[str] = set()
    for number in sorted(range(len(begins)), key=begins.__getitem__):
        for position, message in enumerate(sessions[number]):
            turn_id = f"{number + 1}-{position + 1}"
            text = require_field(message, "content", str, f"{where}, turn {turn_id}")
            role = require_field(message, "role", str, f"{where}, turn {turn_id}")
            if text.strip():
                turns.append(Turn(turn_id, role, text, begins[number] + position * STEP, str(names[number])))
                gold_turn_ids.update([turn_id] if message.get("has_answer") else [])
    kind, answer = require_field(entry, "question_type", str, where), str(entry.get("answer", ""))
    is_abstention = question_id.endswith("_abs")
    criterion = LONGMEMEVAL_CRITERIA.get("abstention" if is_abstention else kind, LONGMEMEVAL_CRITERION)
    question = BenchmarkQuestion(
        question_id=question_id,
        kind=kind,
        text=require_field(entry, "question", str, where),
        answer=answer,
        now=_parse_question_time(entry, turns, where),
        turns=frozenset(gold_turn_ids),
        sessions=frozenset(map(str, require_field(entry, "answer_session_ids", list, where))),
        is_abstention=is_abstention,
        rubric=(criterion.format(answer=answer),),
    )
    return Haystack(question_id, turns, [question])


def _parse_question_time(entry: Json, turns: Sequence[Turn], where: str) -> datetime | None:
    """Return when a question of LongMemEval is asked. Some of its sessions have a later hour of that day, so it waits for them."""
    if not entry.get("question_date"):
        return None
    asked = _parse_time(parse_longmemeval_time, entry["question_date"], where)
    return max([asked, *(turn.when + STEP for turn in turns if turn.when)])


def _parse_locomo_entry(entry: Json, audit: Json, categories: frozenset[int], number: int, file: str) -> Haystack:
    where = f"conversation {number} of {file}"
    name = str(entry.get("sample_id", number)) if isinstance(entry, dict) else str(number)
    turns = list(_locomo_turns(require_field(entry, "conversation", dict, where), where))
    session_of = {turn.turn_id: turn.session for turn in turns}
    questions = []
    raw_questions = require_field(entry, "qa", list, where)
    for position, one in enumerate(raw_questions):
        require_field(one, "question", str, f"{where}, question {position}")
    corrected = corrected_evidence(raw_questions, audit)
    for position, one in enumerate(raw_questions):
        category = require_field(one, "category", int, f"{where}, question {position}")
        evidence = " ".join(map(str, corrected.get(position) or one.get("evidence") or []))
        gold_turn_ids = frozenset(turn_id for turn_id in re.findall(r"D\d+:\d+", evidence) if turn_id in session_of)
        if category in categories:
            questions.append(
                BenchmarkQuestion(
                    question_id=f"{name}:{position}",
                    kind=LOCOMO_KINDS.get(category, str(category)),
                    text=one["question"],
                    answer=str(one.get("answer", one.get("adversarial_answer", ""))),
                    now=turns[-1].when if turns else None,
                    turns=gold_turn_ids,
                    sessions=frozenset(session_of[turn] for turn in gold_turn_ids),
                    is_abstention=LOCOMO_KINDS.get(category) == "adversarial",
                )
            )
    return Haystack(name, turns, questions)


def _locomo_turns(conversation: Json, where: str) -> Iterator[Turn]:
    """Yield the turns of two people, both with the role `user`, and the speaker's name before the text."""
    for number in sorted(int(key[8:]) for key in conversation if re.fullmatch(r"session_\d+", key)):
        session = f"session_{number}"
        begin = _parse_time(parse_locomo_time, require_field(conversation, f"{session}_date_time", str, where), where)
        for position, message in enumerate(conversation[session]):
            turn_id = require_field(message, "dia_id", str, f"{where}, {session}")
            speaker = require_field(message, "speaker", str, f"{where}, {turn_id}")
            shared = f" [shares {message['blip_caption']}]" if message.get("blip_caption") else ""
            text = f"{speaker}: {require_field(message, 'text', str, f'{where}, {turn_id}')}{shared}"
            yield Turn(turn_id, "user", text, begin + position * STEP, session)


def _parse_time(parse: Callable[[str], datetime], text: Json, where: str) -> datetime:
    try:
        return parse(text)
    except TypeError, ValueError:
        raise InvalidDatasetError(f"{where}: {text!r} is no date of this data set") from None


def _describe_value_type(value: Json) -> str:
    return _describe_type(type(value))


def _describe_type(kind: type) -> str:
    names = {dict: "an object", list: "a list", str: "a string", int: "a number", float: "a number"}
    return names.get(kind, "null" if kind is type(None) else kind.__name__)
