"""LongMemEval, LoCoMo and BEAM as histories in the form that `long_histories` reads."""

import json
from collections.abc import Iterator, Sequence
from datetime import timedelta
from itertools import groupby
from pathlib import Path
from typing import Any, Final

from benchmarks.recall.datasets import Conversation, Question, parse_beam_entry, parse_locomo_entries
from tools.public_data import CONVERSATIONS_DIR

Json = Any

LOCOMO_TUNED_COUNT: Final = 5
"""engram was tuned on the first so many conversations of `locomo10.json`."""

BEAM_UNTUNED_CHATS: Final = range(11, 21)

REQUEST_DELAY: Final = timedelta(days=1)
"""A request comes so long after the last message, unless the data has a later time for it."""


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
            "now": (asked if asked > last else last + REQUEST_DELAY).isoformat(),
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
