"""LongMemEval, LoCoMo, LoCoMo-Plus and BEAM as histories in the form that `long_histories` reads."""

import json
from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from itertools import groupby
from pathlib import Path
from typing import Any, Final

from benchmarks.recall.datasets import (
    STEP,
    Conversation,
    DatasetMessage,
    Question,
    load_conversations,
    parse_beam_entry,
    parse_locomo_entries,
    read_xz_json,
)
from engram.events import Role
from tools.public_data import BEAM_UNTUNED_CHATS, CONVERSATIONS_DIR, LOCOMO_TUNED_COUNT

Json = Any

PUBLISHED_FILES: Final = {
    "LoCoMo-6-10": "locomo_untuned.json.xz",
    "BEAM-11-20": "beam_100k_untuned.json.xz",
    "LoCoMo-Plus": "locomo_plus.json.xz",
}
"""The sets of docs/benchmarks.md."""

CUE_HISTORY_COUNT: Final = 2
"""So each history has some 200 cues of LoCoMo-Plus. With fewer, a prompt has room for most, and hardly needs to choose."""

REQUEST_DELAY: Final = timedelta(days=1)


def choose_request_time(last_message: datetime, asked: datetime) -> datetime:
    """Return the time that the data has for a request, or `REQUEST_DELAY` after the last message if that is not later."""
    return asked if asked > last_message else last_message + REQUEST_DELAY


def load_set(name: str, folder: Path) -> list[Conversation]:
    """Return the conversations of a set that `make data` has put into `folder`.

    Raises:
        FileNotFoundError: It is not there.
    """
    if name not in PUBLISHED_FILES:
        return load_conversations(name, folder)
    data = read_xz_json(folder / PUBLISHED_FILES[name])
    match name:
        case "LoCoMo-6-10":
            return parse_locomo_entries(data, folder)
        case "BEAM-11-20":
            return [parse_beam_entry(entry) for entry in data.values()]
        case _:
            return insert_cues(data, load_set("LoCoMo-6-10", folder)[:CUE_HISTORY_COUNT])


def insert_cues(samples: Sequence[Json], backgrounds: Sequence[Conversation]) -> list[Conversation]:
    """Deal LoCoMo-Plus's samples to conversations of LoCoMo. Each cue becomes a short chat, which its request needs.

    The cues are spread evenly over a conversation's time. Speakers lose their names, or the cues would stand out.
    """
    cues = list(dict.fromkeys(sample["cue_dialogue"] for sample in samples))
    conversations = []
    for number, background in enumerate(backgrounds):
        first, last = background.messages[0], background.messages[-1]
        user_name = first.text.partition(":")[0]
        messages = []
        for message in background.messages:
            role, text = _parse_speaker(message.text, user_name)
            messages.append(message._replace(role=role, text=text))
        own_cues, questions = cues[number :: len(backgrounds)], []
        for position, cue in enumerate(own_cues):
            session, began = f"cue{position}", first.when + (last.when - first.when) * position / len(own_cues)
            messages += [
                DatasetMessage(f"{session}-{turn}", *_parse_speaker(line, "A"), began + turn * STEP, session)
                for turn, line in enumerate(cue.splitlines())
            ]
            requests = [
                _parse_speaker(each["trigger_query"], "A")[1] for each in samples if each["cue_dialogue"] == cue
            ]
            questions += [Question(text, last.when, frozenset({f"{session}-0"}), frozenset()) for text in requests]
        conversations.append(Conversation(messages, questions))
    return conversations


def _parse_speaker(line: str, user_name: str) -> tuple[Role, str]:
    name, _, text = line.partition(":")
    return "user" if name == user_name else "assistant", text.strip()


def load_untuned_locomo(path: Path) -> list[Conversation]:
    """Return conversations 6 to 10 of `locomo10.json`."""
    return parse_locomo_entries(json.loads(path.read_bytes())[LOCOMO_TUNED_COUNT:], CONVERSATIONS_DIR)


def load_untuned_beam(folder: Path) -> list[Conversation]:
    """Return chats 11 to 20 of BEAM's folder `chats/100K`, each in its truncated version if it has one."""
    conversations = []
    for chat in (folder / str(number) for number in BEAM_UNTUNED_CHATS):
        truncated = chat / "chat_trunecated.json"  # BEAM's spelling
        messages = json.loads((truncated if truncated.exists() else chat / "chat.json").read_bytes())
        questions = json.loads((chat / "probing_questions" / "probing_questions.json").read_bytes())
        conversations.append(parse_beam_entry({"chat": messages, "probing_questions": questions}))
    return conversations


def to_users(set_name: str, conversations: Sequence[Conversation]) -> Iterator[Json]:
    """Yield a user for each conversation, with its questions as requests."""
    for number, conversation in enumerate(conversations):
        last = max(each.when for each in conversation.messages)
        asked = max(each.now for each in conversation.questions)
        sessions = [list(group) for _, group in groupby(conversation.messages, lambda each: each.session)]
        yield {
            "id": f"{set_name}-{number}",
            "set": set_name,
            "now": choose_request_time(last, asked).isoformat(),
            "conversations": [
                {
                    "time": session[0].when.isoformat(),
                    "messages": [
                        {
                            "id": each.message_id,
                            "role": each.role,
                            "content": each.text,
                            "timestamp": each.when.isoformat(),
                        }
                        for each in session
                    ],
                }
                for session in sessions
            ],
            "requests": [
                {"turns": [{"role": "user", "content": each.text}], "needs": _list_needs(conversation, each)}
                for each in conversation.questions
            ],
        }


def _list_needs(conversation: Conversation, question: Question) -> list[list[str]]:
    """Where the data names only sessions, any message of the user in each of them will do."""
    return [[each] for each in question.messages] or [
        [each.message_id for each in conversation.messages if each.session == session and each.role == "user"]
        for session in question.sessions
    ]
