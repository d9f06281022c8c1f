"""Takes messages through the pure steps of a prompt, without a node."""

import json
from datetime import UTC

from engram.chat_formats.parse import parse_message
from engram.recall.context.inputs import ContextSources
from engram.recall.context.request import ContextRequest, PromptRequest
from engram.recall.prompt.arguments import build_arguments
from engram.recall.prompt.budget import Reservation
from engram.recall.prompt.chat.chat import History, OpenTurn, build_conversation, prepare_chat
from engram.recall.prompt.memory.packing import MemoryPacker
from engram.recall.prompt.packing import PromptPacker
from engram.recall.prompt.run.layout import lay_out_run
from engram.recall.prompt.run.run import Run, split_into_steps
from engram.recall.prompt.run.window import build_run_window
from engram.recall.prompt.steps.outlines import Outliner
from engram.recall.prompt.window.packing import WindowPacker
from tests.recall.rows import TOKENS, message

TASK = "Check the ledger. Do not touch payroll.csv."
GAP = "[… messages left out …]"
PICTURE = {"type": "image_url", "image_url": {"url": "https://example.com/a.png"}}


def say(content, role="user"):
    return {"role": role, "content": content}


def to_rows(messages):
    rows = []
    for ordinal, sent in enumerate(messages):
        role, text, original = parse_message(sent)
        rows.append(
            message(ordinal, text, role)._replace(
                original=original, name=sent.get("name"), message_id=sent.get("id", f"m{ordinal}")
            )
        )
    return rows


def build_chat(messages, max_tokens=8_000, api="openai"):
    rows = to_rows(messages)
    sources = ContextSources((), UTC, None, (), (), None)
    return prepare_chat(History(rows), sources, OpenTurn(rows[-1]), PromptRequest(api), max_tokens, TOKENS)


def open_packers(chat, turn, max_tokens, api):
    """Return those of a prompt that recalls nothing."""
    windows = WindowPacker(chat, turn.question, max_tokens, api, TOKENS, None, UTC)
    memory = MemoryPacker(build_conversation((), None), ContextRequest("chat", max_tokens), TOKENS)
    return PromptPacker(windows, turn, Reservation(0, 0)), memory


def compact(steps, api="openai", max_tokens=8_000, keep_tools=()):
    """Return the messages of the prompt for `TASK` after some steps."""
    rows = to_rows([say(TASK), *steps])
    chat = build_chat([say(TASK)], max_tokens, api)
    outliner = Outliner(TOKENS, api)
    run = Run(split_into_steps(outliner(rows), ()), 0, 0, frozenset(keep_tools))
    window = build_run_window(lay_out_run(run, chat.room, 0, UTC), dict(enumerate(rows)), (), outliner)
    packer, memory = open_packers(chat, OpenTurn(rows[0]), max_tokens, api)
    packed = packer.pack_compacted(window, memory, 0)
    assert packed.tokens <= max_tokens
    [messages] = build_arguments(packed, rows[0], PromptRequest(api), rows, "").values()
    return messages


def show(messages):
    return json.dumps(messages, ensure_ascii=False).replace("\\n", "\n").replace('\\"', '"')
