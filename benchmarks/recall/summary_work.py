"""Do summaries of work keep the task, the cause and the decision? Model-written conversations with tools, in process.

    python -m benchmarks.recall.summary_work

A conversation begins again after its end, and each run of `PORTION` messages is summarized, so a finding is at every position of one. The summarizer was
tuned on the conversations marked "tuning" in summary_work.txt; those marked "check" were only measured.
"""

import re
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from benchmarks.recall.summary_quality import PORTION
from engram.chat_formats.parse import parse_message
from engram.inference.extractive import summarize
from engram.projections.primary.rows import MessageRow
from engram.workers.consolidation import transcript_lines
from engram.workers.extractive_summarizer import extract_terms

CONVERSATIONS = Path(__file__).with_suffix(".txt")

_marked = re.compile(r"\[\[(.+?)\]\]")
_tool_line = re.compile(r"^tool: .*", re.MULTILINE)
_repeated = re.compile(r" \*(\d+)\Z")


class ToolConversation(NamedTuple):
    """A conversation with tools."""

    part: str
    """Either "tuning" or "check"."""
    title: str
    messages: Sequence[MessageRow]
    expected: Sequence[str]
    """Passages that a summary of their message should have."""


class PassageRetention(NamedTuple):
    """What the summaries of some conversations have."""

    share: float
    """Of the expected passages, each by the share of its portions."""
    summary_bytes: int
    tool_share: float
    """Of the summaries' bytes: lines of tools."""


def load_conversations() -> list[ToolConversation]:
    """Return the conversations, as a node stores their messages."""
    conversations = []
    for block in CONVERSATIONS.read_text(encoding="utf-8").split("\n== ")[1:]:
        title, *lines = _marked.sub(r"\1", block).strip().split("\n")
        part, dialect = title.partition(":")[0].split()
        parsed = [
            parse_message(message) for line in lines for message in _parse_messages(line.replace("\\n", "\n"), dialect)
        ]
        rows = [
            MessageRow(1, ordinal, "", each.role, None, each.text, 1, None, 0, 0, {}, "done", original=each.original)
            for ordinal, each in enumerate(parsed)
        ]
        conversations.append(ToolConversation(part, title, rows, _marked.findall(block)))
    return conversations


def measure(conversations: Sequence[ToolConversation]) -> PassageRetention:
    """Summarize all portions of the conversations."""
    shares, sizes, tool_bytes = [], [], 0
    for work in conversations:
        cycle = [*work.messages, *work.messages[: PORTION - 1]]
        portions = [cycle[start : start + PORTION] for start in range(len(work.messages))]
        summaries = [summarize(transcript_lines(portion), extract_terms) for portion in portions]
        sizes += [len(summary.encode()) for summary in summaries]
        tool_bytes += sum(len(line.encode()) for line in _tool_line.findall("\n".join(summaries)))
        for passage in work.expected:
            is_retained = [
                passage in summary
                for portion, summary in zip(portions, summaries, strict=True)
                if any(passage in message.text for message in portion)
            ]
            shares.append(sum(is_retained) / len(is_retained))
    return PassageRetention(sum(shares) / len(shares), sum(sizes) // len(sizes), tool_bytes / sum(sizes))


def main() -> int:
    """Print a line for each part."""
    conversations = load_conversations()
    for part in ("tuning", "check"):
        own = [work for work in conversations if work.part == part]
        retention = measure(own)
        passages = sum(len(work.expected) for work in own)
        print(
            f"{part}: {retention.share:.0%} of {passages} passages in summaries of {retention.summary_bytes} bytes, "
            f"{retention.tool_share:.0%} of them output of tools"
        )
    return 0


def _parse_messages(line: str, dialect: str) -> Iterator[Mapping[str, Any]]:
    kind, _, text = line.partition(": ")
    if not kind.startswith("step"):
        yield {"role": kind, "content": text}
        return
    narration, _, output = text.partition(" | ")
    if repeated := _repeated.search(output):
        output = "\n".join(output[: repeated.start()].replace("{n}", str(n + 1)) for n in range(int(repeated[1])))
    for number in map(str, range(1, int(kind.partition("*")[2] or 1) + 1)):
        yield from _build_tool_step(narration.replace("{n}", number), output.replace("{n}", number), dialect)


def _build_tool_step(narration: str, output: str, dialect: str) -> Iterator[Mapping[str, Any]]:
    if dialect == "openai":
        call = {"id": "c", "type": "function", "function": {"name": "run", "arguments": "{}"}}
        yield {"role": "assistant", "content": narration or None, "tool_calls": [call]}
        yield {"role": "tool", "tool_call_id": "c", "content": output}
    elif dialect == "anthropic":
        texts = [{"type": "text", "text": narration}] if narration else []
        yield {"role": "assistant", "content": [*texts, {"type": "tool_use", "id": "c", "name": "run", "input": {}}]}
        yield {"role": "user", "content": [{"type": "tool_result", "tool_use_id": "c", "content": output}]}
    else:
        yield {"role": "assistant", "content": narration}
        yield {"role": "tool", "content": output}


if __name__ == "__main__":
    sys.exit(main())
