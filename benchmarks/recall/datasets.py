"""Public conversations with questions, and which messages or sessions answer each: LongMemEval, LoCoMo, BEAM.

The files are not part of the project. LoCoMo's answers are corrected by an audit of them, where that lies beside it.
"""

import json
import lzma
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, NamedTuple

from engram.events import Role
from engram.projections.primary.rows import MessageRow

FILES = {
    "LongMemEval": "longmemeval_s_dev.json.xz",
    "LoCoMo": "locomo_dev.json.xz",
    "BEAM": "beam_100k_dev.json.xz",
}
MORE_FILES = {"BEAM 500K": "beam_500k_dev.json.xz"}
"""For what takes some questions of each set: its conversations are five times as long."""
AUDIT_FILE = "locomo_audit_errors.json.xz"

STEP = timedelta(seconds=20)
"""Assumed time between two messages of a session: the data has only the time of its beginning."""

LME_WITHOUT_ANSWER = frozenset({"0bb5a684", "2a1811e2", "8c18457d", "gpt4_0b2f1d21", "gpt4_2655b836"})
BEAM_ABILITIES = (
    "information_extraction",
    "knowledge_update",
    "temporal_reasoning",
    "contradiction_resolution",
    "multi_session_reasoning",
)
LOCOMO_UNANSWERABLE = 5

SESSION_KEY = 1

Json = Any
Evidence = Mapping[tuple[int, int], Sequence[str]]


class DatasetMessage(NamedTuple):
    """A message; `session` is the part of the conversation it is in."""

    message_id: str
    role: Role
    text: str
    when: datetime
    session: str


class Question(NamedTuple):
    """A question, asked at a time, and what answers it: messages or whole sessions."""

    text: str
    now: datetime
    messages: frozenset[str]
    sessions: frozenset[str]

    @property
    def now_ms(self) -> int:
        """The time at which it is asked, in milliseconds since 1970."""
        return int(self.now.timestamp() * 1000)


class Conversation(NamedTuple):
    """All that was said before the questions are asked."""

    messages: Sequence[DatasetMessage]
    questions: Sequence[Question]


def to_message_row(position: int, message: DatasetMessage, tokens: int = 0) -> MessageRow:
    """Return a message as the read models would have it, the conversation being their only session."""
    return MessageRow(
        session_key=SESSION_KEY,
        ordinal=position,
        message_id=message.message_id,
        role=message.role,
        name=None,
        text=message.text,
        tokens=tokens,
        occurred_at_ms=int(message.when.timestamp() * 1000),
        at_ms=0,
        log_index=position + 1,
        metadata={},
        embedding="done",
    )


def load_conversations(name: str, folder: Path) -> list[Conversation]:
    """Return the conversations of one of `FILES` or `MORE_FILES`.

    Raises:
        FileNotFoundError: It is not in `folder`.
    """
    data = read_xz_json(folder / (FILES | MORE_FILES)[name])
    match name:
        case "LongMemEval":
            return [_parse_longmemeval_entry(entry) for entry in data if _is_answerable(entry)]
        case "LoCoMo":
            return parse_locomo_entries(data, folder)
        case _:
            return [parse_beam_entry(entry, BEAM_ABILITIES) for entry in data.values()]


def read_xz_json(path: Path) -> Json:
    """Return the content of a file that `make data` has written."""
    with lzma.open(path, "rt", encoding="utf-8") as file:
        return json.load(file)


def _is_answerable(entry: Json) -> bool:
    unanswerable = "_abs" in entry["question_id"] or entry["question_id"] in LME_WITHOUT_ANSWER
    return bool(entry["answer_session_ids"]) and not unanswerable


def _parse_longmemeval_entry(entry: Json) -> Conversation:
    """Sessions of a person with an assistant, many of them irrelevant; sessions are the answer."""
    begins = [parse_longmemeval_time(text) for text in entry["haystack_dates"]]
    messages = [
        DatasetMessage(
            f"{number}-{position}", turn["role"], turn["content"], begins[number] + position * STEP, str(number)
        )
        for number in sorted(range(len(begins)), key=begins.__getitem__)
        for position, turn in enumerate(entry["haystack_sessions"][number])
        if turn["content"].strip()
    ]
    gold_ids = set(entry["answer_session_ids"])
    sessions = frozenset(str(n) for n, session in enumerate(entry["haystack_session_ids"]) if session in gold_ids)
    now = parse_longmemeval_time(entry["question_date"])
    return Conversation(messages, [Question(entry["question"], now, frozenset(), sessions)])


def parse_longmemeval_time(text: str) -> datetime:
    """Return the time that LongMemEval writes like `2023/04/25 (Tue) 04:07`."""
    return datetime.strptime(re.sub(r"\s*\(\w+\)", "", text), "%Y/%m/%d %H:%M").replace(tzinfo=UTC)


def parse_locomo_entries(entries: Json, folder: Path) -> list[Conversation]:
    """Return LoCoMo's conversations, with the audit's evidence if `folder` has that."""
    audit = read_xz_json(folder / AUDIT_FILE) if (folder / AUDIT_FILE).exists() else []
    return [_parse_locomo_entry(entry, audit) for entry in entries]


def _parse_locomo_entry(entry: Json, audit: Json) -> Conversation:
    """Two people, their names before what they say; messages are the answer."""
    talk = entry["conversation"]
    messages: list[DatasetMessage] = []
    for number in sorted(int(key[8:]) for key in talk if re.fullmatch(r"session_\d+", key)):
        begin = parse_locomo_time(talk[f"session_{number}_date_time"])
        for position, turn in enumerate(talk[f"session_{number}"]):
            shared = f" [shares {turn['blip_caption']}]" if turn.get("blip_caption") else ""
            text = f"{turn['speaker']}: {turn['text']}{shared}"
            messages.append(DatasetMessage(turn["dia_id"], "user", text, begin + position * STEP, str(number)))
    session_of = {message.message_id: message.session for message in messages}
    corrected = corrected_evidence(entry["qa"], audit)
    questions = []
    for position, raw_question in enumerate(entry["qa"]):
        evidence = " ".join(corrected.get(position) or raw_question.get("evidence") or [])
        gold_ids = frozenset(turn_id for turn_id in re.findall(r"D\d+:\d+", evidence) if turn_id in session_of)
        if gold_ids and raw_question["category"] != LOCOMO_UNANSWERABLE:
            sessions = frozenset(session_of[gold_id] for gold_id in gold_ids)
            questions.append(Question(raw_question["question"], messages[-1].when, gold_ids, sessions))
    return Conversation(messages, questions)


def parse_locomo_time(text: str) -> datetime:
    """Return the time that LoCoMo writes like `1:56 pm on 8 May, 2023`."""
    return datetime.strptime(text.upper(), "%I:%M %p ON %d %B, %Y").replace(tzinfo=UTC)


def corrected_evidence(questions: Json, audit: Json) -> dict[int, Sequence[str]]:
    """Return the audit's evidence by question; it numbers conversations by a file that this one is a part of."""
    numbered: list[tuple[int, int, Json]] = []
    for error in audit:
        conversation, position = map(int, re.findall(r"\d+", error["question_id"]))
        numbered.append((conversation, position, error))
    texts = [question["question"] for question in questions]
    votes = Counter(
        conversation
        for conversation, position, error in numbered
        if texts[position : position + 1] == [error["question"]]
    )
    if not votes:
        return {}
    mine = votes.most_common(1)[0][0]
    return {position: error.get("correct_evidence") or [] for number, position, error in numbered if number == mine}


def parse_beam_entry(entry: Json, abilities: Sequence[str] | None = None) -> Conversation:
    """Return a chat of BEAM: a person with an assistant over weeks; messages are the answer.

    It has the questions that name their evidence, by default of all abilities.
    """
    messages: list[DatasetMessage] = []
    day = datetime(2024, 1, 1, tzinfo=UTC)
    for batch in entry["chat"]:
        for turn in (turn for turns in batch["turns"] for turn in turns):
            anchor = turn.get("time_anchor") or (None if messages else batch.get("time_anchor"))
            day = parse_beam_day(anchor) or day
            text = re.sub(r"\s*->->.*$", "", turn["content"], flags=re.DOTALL)
            text = text if turn["role"] == "user" else turn["content"]
            when = day + len(messages) * STEP
            messages.append(DatasetMessage(str(turn["id"]), turn["role"], text, when, str(batch["batch_number"])))
    message_ids = {message.message_id for message in messages}
    questions = []
    for ability in abilities or entry["probing_questions"]:
        for raw_question in entry["probing_questions"].get(ability, ()):
            gold_ids = frozenset(extract_numbers(raw_question.get("source_chat_ids") or [])) & message_ids
            if gold_ids:
                questions.append(Question(raw_question["question"], day, gold_ids, frozenset()))
    return Conversation(messages, questions)


def parse_beam_day(anchor: str | None) -> datetime | None:
    """Return the day that BEAM writes like `March-15-2024`; None for anything else."""
    try:
        return datetime.strptime(anchor or "", "%B-%d-%Y").replace(tzinfo=UTC)
    except ValueError:
        return None


def extract_numbers(nested: Json) -> Iterator[str]:
    """Yield the numbers in lists of lists, of mappings, of strings like "12, 14"."""
    if isinstance(nested, dict):
        nested = list(nested.values())
    if isinstance(nested, list):
        for part in nested:
            yield from extract_numbers(part)
    else:
        yield from re.findall(r"\d+", str(nested))
