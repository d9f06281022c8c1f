"""A well-formed chat that takes at most half of the budget comes back from `prompt` as the plain list of its messages.

Only the memory blocks, cache markers and stale thinking differ: that of finished turns, and Claude's after the block has changed.
Texts are model-written.
"""

import json
from collections.abc import Iterator
from itertools import count, product
from random import Random

import pytest

from engram.inference.tokens import load_encoding
from engram.recall.context.packing.tool_calls import PICTURE_TOKENS
from engram_client import Engram, User
from tests.chat_apis.plain_list import strip_additions
from tests.chat_apis.rules import drop_cache_markers
from tests.server_process import ServerProcess, find_free_port

CHAT_MESSAGES_MAX = 400
BUDGETS = (1_500, 4_000, 8_000, 30_000, 100_000)
SEEDS = range(10)
CHECKS_PER_CHAT = 5

SYSTEM = "You are the shop's assistant."
PICTURE = "iVBORw0KGgoA" * 60
PICTURE_URL = f"data:image/png;base64,{PICTURE}"
THINGS = ("lamp", "kettle", "tent", "printer", "saddle", "mirror", "ladder", "radio")
LINES = (
    "Summary:",
    "Memories:",
    "[2026-01-02 09:15] delivery failed",
    "user: ann",
    "    return total",
    "",
    "- zwölf Gläser, 三本",
    "The box was wet, and the driver left it by the gate. " * 6,
)


@pytest.fixture(scope="module")
def engram(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Engram]:
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port()) as node, Engram(node.url) as client:
        yield client


class Writer:
    """Writes an endless chat. A subclass has the messages of one API."""

    text_type = "text"
    picture: dict

    def __init__(self, random: Random) -> None:
        self.random = random
        self.numbers = count()

    def iter_steps(self) -> Iterator[tuple[list[dict], bool]]:
        """Yield what is added between two calls of the model, and whether it ends with a new question."""
        yield [self.ask()], True
        while True:
            for _ in range(self.random.choice([0, 0, 1, 1, 3])):
                yield self.run_tools([self.make_id("call") for _ in range(self.random.choice([1, 1, 2, 4]))]), False
            yield [*self.answer(), self.ask()], True

    def make_id(self, prefix: str) -> str:
        return f"{prefix}_{next(self.numbers)}"

    def maybe(self, *values: dict) -> list[dict]:
        return list(values) if self.random.random() < 0.4 else []

    def write(self) -> str:
        lines = self.random.choices(LINES, k=self.random.choice([0, 0, 1, 3]))
        return "\n".join([f"About my {self.random.choice(THINGS)}, order {next(self.numbers)}.", *lines])

    def write_part(self) -> dict:
        return {"type": self.text_type, "text": self.write()}

    def write_content(self) -> str | list[dict]:
        contents = [self.write(), [self.write_part()], [self.write_part(), self.picture], [self.picture]]
        return self.random.choices(contents, weights=[14, 3, 2, 1])[0]

    def think(self) -> list[dict]:
        return self.maybe({"type": "thinking", "thinking": self.write(), "signature": self.make_id("signed")})

    def ask(self) -> dict:
        return {"role": "user", "content": self.write_content()}


class OpenAiWriter(Writer):
    picture = {"type": "image_url", "image_url": {"url": PICTURE_URL}}  # noqa: RUF012

    def answer(self) -> list[dict]:
        forms = [
            {},
            {"reasoning_content": self.write()},
            {"thinking": self.write()},
            {"thinking_blocks": self.think() or None},
            {"content": [{"type": "thinking", "thinking": [self.write_part()]}, self.write_part()]},
        ]
        return [{"role": "assistant", "content": self.write(), **self.random.choice(forms)}]

    def run_tools(self, ids: list[str]) -> list[dict]:
        function = {"name": "track", "arguments": json.dumps({"note": self.write()})}
        [reply] = self.maybe({"role": "assistant", "content": None}) or self.answer()
        return [
            {**reply, "tool_calls": [{"id": each, "type": "function", "function": function} for each in ids]},
            *({"role": "tool", "tool_call_id": each, "content": self.write()} for each in reversed(ids)),
        ]


class ResponsesWriter(Writer):
    text_type = "input_text"
    picture = {"type": "input_image", "image_url": PICTURE_URL, "detail": "auto"}  # noqa: RUF012

    def think(self) -> list[dict]:
        reasoning = {"type": "reasoning", "id": self.make_id("rs"), "summary": [], "encrypted_content": "c2Vh" * 20}
        search = {"type": "tool_search_call", "id": self.make_id("tsc"), "arguments": {}}
        found = {"type": "tool_search_output", "id": self.make_id("tso"), "tools": []}
        return [*self.maybe(reasoning), *self.maybe(search, found)]

    def answer(self) -> list[dict]:
        content = [{"type": "output_text", "text": self.write(), "annotations": []}]
        return [*self.think(), {"type": "message", "id": self.make_id("msg"), "role": "assistant", "content": content}]

    def run_tools(self, ids: list[str]) -> list[dict]:
        call = {"type": "function_call", "name": "track", "arguments": json.dumps({"note": self.write()})}
        return [
            *(self.maybe(*self.answer()) or self.think()),
            *({**call, "id": self.make_id("fc"), "call_id": each} for each in ids),
            *({"type": "function_call_output", "call_id": each, "output": self.write_content()} for each in ids),
        ]


class AnthropicWriter(Writer):
    picture = {"type": "image", "source": {"type": "base64", "media_type": "image/png", "data": PICTURE}}  # noqa: RUF012

    def answer(self) -> list[dict]:
        search = {"type": "server_tool_use", "id": self.make_id("srvtoolu"), "name": "web_search", "input": {}}
        found = {"type": "web_search_tool_result", "tool_use_id": search["id"], "content": []}
        return [{"role": "assistant", "content": [*self.think(), *self.maybe(search, found), self.write_part()]}]

    def run_tools(self, ids: list[str]) -> list[dict]:
        calls = [{"type": "tool_use", "id": each, "name": "track", "input": {"note": self.write()}} for each in ids]
        results = [{"type": "tool_result", "tool_use_id": each, "content": self.write_content()} for each in ids]
        return [
            {"role": "assistant", "content": [*self.think(), *self.maybe(self.write_part()), *calls]},
            {"role": "user", "content": results},
        ]


WRITERS = {"openai": OpenAiWriter, "responses": ResponsesWriter, "anthropic": AnthropicWriter}


def count_tokens(messages: list[dict]) -> int:
    text = json.dumps(messages, ensure_ascii=False)
    return len(load_encoding().encode_ordinary(text.replace(PICTURE, ""))) + PICTURE_TOKENS * text.count(PICTURE)


def write_steps(writer: Writer, max_tokens: int) -> list[tuple[list[dict], bool]]:
    """Return as many steps as fit into half of the budget; at least two."""
    steps = []
    tokens = count_tokens([{"content": SYSTEM}])
    length = 0
    for messages, is_question in writer.iter_steps():
        tokens += count_tokens(messages)
        length += len(messages)
        if tokens > max_tokens / 2 or length > CHAT_MESSAGES_MAX:
            break
        steps.append((messages, is_question))
    return steps if len(steps) > 1 else write_steps(writer, max_tokens)


def drop_thinking(message: dict) -> dict:
    kept = {key: value for key, value in message.items() if key not in {"thinking", "thinking_blocks"}}
    if isinstance(kept.get("content"), list):
        kept["content"] = [part for part in kept["content"] if part["type"] != "thinking"]
    return kept


def drop_signed_thinking(message: dict) -> dict:
    return drop_thinking(message) if "signature" in str(message) else message


def add_memories(user: User, writer: Writer) -> None:
    history = [("user", writer.write()) for _ in range(writer.random.choice([0, 12, 100]))]
    user.session(f"{user.user_id}, earlier").add_all(history)
    for thing in writer.random.sample(THINGS, writer.random.choice([0, 2])):
        user.pin(f"The user's {thing} is insured.")


@pytest.mark.parametrize(("api", "seed"), list(product(WRITERS, SEEDS)))
@pytest.mark.slow
def test_a_chat_within_half_of_the_budget_equals_the_plain_list(engram: Engram, api: str, seed: int) -> None:
    random = Random(f"{api} {seed}")
    writer = WRITERS[api](random)
    user = engram.user(f"{api} {seed}")
    add_memories(user, writer)
    max_tokens = BUDGETS[seed % len(BUDGETS)]
    steps = write_steps(writer, max_tokens)
    checked = {len(steps) - 1, *random.choices(range(len(steps)), k=CHECKS_PER_CHAT - 1)}
    plain = [] if api == "anthropic" else [{"role": "system", "content": SYSTEM}]

    def read_prompt(**options: object) -> list[dict]:
        prompt = user.prompt(api, system=SYSTEM, max_tokens=max_tokens, **options)
        return prompt.get("input") or prompt["messages"]

    for number, (messages, is_question) in enumerate(steps):
        written = user.add_all(messages)
        plain += messages
        if is_question:
            plain = list(map(drop_thinking, plain))
            asked_at = written[-1].index
        if number in checked:
            sent = read_prompt(cache_markers=random.random() < 0.5)

            expected = plain
            at_question = drop_cache_markers(read_prompt(as_of=asked_at))
            if drop_cache_markers(sent)[: len(at_question)] != at_question:  # memories have given way to results
                sent = list(map(drop_signed_thinking, sent))
                expected = list(map(drop_signed_thinking, plain))
            assert strip_additions(sent) == strip_additions(expected)
