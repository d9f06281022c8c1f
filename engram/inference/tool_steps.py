"""Classifies messages by their part in tool use: a call, a result, the final report, or ordinary talk. Pure.

Only roles and their order are used, so it works in any language and for every chat format.
"""

from collections.abc import Sequence
from typing import Final, Literal

from engram.inference.summarizer import TranscriptLine

type StepKind = Literal["talk", "call", "result", "report"]
"""In order: any other message; an assistant's message that a tool answers; a tool's result; an assistant's message without a call, after
results.
"""

RESULTS_MIN: Final = 2
"""Results since the user spoke that make an answer a report. What one look-up brings can be looked up again."""


def classify_messages(messages: Sequence[TranscriptLine]) -> list[StepKind]:
    """Return the kind of each message."""
    kinds: list[StepKind] = []
    # The first messages may end work that began in the part before.
    results = RESULTS_MIN if any(message.role == "tool" for message in messages) else 0
    for message, has_call in zip(messages, _find_tool_calls(messages), strict=True):
        if message.role == "tool":
            results += 1
            kinds.append("result")
        elif message.role == "assistant":
            kinds.append("call" if has_call else "report" if results >= RESULTS_MIN else "talk")
        else:
            results = 0 if message.role == "user" else results
            kinds.append("talk")
    return kinds


def _find_tool_calls(messages: Sequence[TranscriptLine]) -> list[bool]:
    """Return for each message whether a result follows it. Some formats put the call between them, as a message without text."""
    calls = []
    result_follows = False
    for message in reversed(messages):
        calls.append(result_follows)
        if message.text or message.role != "assistant":
            result_follows = message.role == "tool"
    return calls[::-1]
