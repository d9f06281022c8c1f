"""One model behind the APIs of OpenAI, Anthropic and Bedrock. It thinks, calls tools by a script, and computes the bill.

Besides `rules.py`, it refuses what current models are documented to refuse:

* Claude's thinking after other tools, another system prompt or other messages (Pydantic AI's `profiles/anthropic.py`).
* Tools in Chat Completions from GPT-5.6 on, unless reasoning is off (BerriAI/litellm#34569).
* A strict tool for Claude on Bedrock (BerriAI/litellm#31582), and calls without any tools.
* For an open model, strict tools beside others (Kilo-Org/kilocode#5193), and a call without a required argument
  (Gitlawb/openclaude#430).
"""

import hashlib
import json
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from itertools import accumulate, groupby, pairwise
from typing import NamedTuple

from benchmarks.recall.prompt_bill import CACHED_TOKENS_MIN, READ_PRICE, WRITE_PRICE
from engram.inference.tokens import load_encoding
from engram_client import MEMORY_TOOL
from tests.chat_apis import provider_formats as formats
from tests.chat_apis.provider_formats import Block, Call, Reply
from tests.chat_apis.rules import RefusedError, check_anthropic, check_openai, check_responses, check_tools
from tests.chat_apis.server import Json, ModelServer

GPT = "gpt-6.1-sol"
OPEN_MODEL = "gpt-oss-120b"
CLAUDE = "claude-sonnet-5-5"
BEDROCK_CLAUDE = f"us.anthropic.{CLAUDE}"
BEDROCK_PROFILE = "arn:aws:bedrock:us-east-1:123456789012:application-inference-profile/a1b2c3"
"""It stands for Claude, and names no model."""

MARKERS_MAX = 4
LOOK_BACK_BLOCKS = 20
"""So far before a marker does Claude look for a cached beginning."""

Script = Mapping[str, Sequence[Sequence[tuple[str, Json]]]]
"""For a question, the steps before its answer. Each has calls: a name and arguments."""


class Request(NamedTuple):
    blocks: list[Block]
    turn: list[Block]
    """Those from the question on."""


class Provider(ModelServer):
    """Its answer has the results of its turn, and then `closing`. At `down_url` it refuses everything."""

    def __init__(self, script: Script, closing: str = "") -> None:
        handlers = {
            "/responses": self._respond,
            "/chat/completions": self._complete,
            "/messages": self._answer_as_claude,
            "/invoke": self._invoke,
            "/converse": self._converse,
            "/converse-stream": lambda body: formats.stream_converse(self._converse(body)),
        }
        routes = {f"/down/v1{path}": self._fail for path in handlers}
        super().__init__(routes | {path: partial(self._handle, handler) for path, handler in handlers.items()})
        self.down_url = f"{self.url}/down"
        self.requests: list[Request] = []
        self.refusals: list[str] = []
        self.bill = 0.0
        """For all input, in tokens at the full price."""
        self.sent_tokens = 0
        self.plan: list[Sequence[tuple[str, Json]]] = []
        """Steps that it takes first, one for each request: a compacted run does not show how far it has come."""
        self.is_stubborn = False
        """Whether it looks something up for as long as it has the tool."""
        self.meanwhile: Callable[[int], None] | None = None
        """What happens between a request and its reply, by the request's number."""
        self._script = script
        self._closing = closing
        self._cached: set[str] = set()
        self._stored_items: dict[str, Json] = {}

    def _fail(self, _body: Json) -> Json:
        raise RefusedError("This model is not available.")

    def _handle(self, handler, body: Json) -> Json | str:
        try:
            return handler(body)
        except RefusedError as error:
            self.refusals.append(str(error))  # a client may retry in silence
            raise

    def _respond(self, body: Json) -> Json | str:
        body = {**body, "input": list(map(self._resolve_reference, body["input"]))}
        # LiteLLM and the AI SDK send reasoning back without the ids of the calls after it, also without engram.
        items = body["input"]
        if not any("id" in item for item in items if item.get("type") == "function_call"):
            items = [
                item
                for item, following in pairwise([*items, {}])
                if "id" in following or item.get("type") != "reasoning"
            ]
        check_responses(items)
        reply = self._answer_as_openai(body, list(formats.read_responses(body)))
        response = formats.write_response(reply, body["model"])
        self._stored_items |= {item["id"]: item for item in response["output"]}
        return formats.stream_response(response) if body.get("stream") else response

    def _resolve_reference(self, item: Json) -> Json:
        if item.get("type") != "item_reference":
            return item
        if item["id"] not in self._stored_items:
            raise RefusedError(f"Item with id '{item['id']}' not found.")
        return self._stored_items[item["id"]]

    def _complete(self, body: Json) -> Json | str:
        check_openai(body["messages"])
        if (
            body["model"].startswith(("gpt-5.6", "gpt-6"))
            and body.get("tools")
            and body.get("reasoning_effort") != "none"
        ):
            raise RefusedError("Function tools with reasoning_effort are not supported here: use /v1/responses.")
        reply = self._answer_as_openai(body, list(formats.read_chat(body)))
        completion = formats.write_completion(reply, body["model"])
        return formats.stream_completion(completion) if body.get("stream") else completion

    def _answer_as_openai(self, body: Json, blocks: list[Block]) -> Reply:
        check_tools(body)
        _refuse_fields(body, "cache_control", "cachePoint", "thinking_blocks")
        if body["model"] == OPEN_MODEL:
            _refuse_fields(body, "prompt_cache_options", "prompt_cache_breakpoint")
            tools = [tool["function"] for tool in body.get("tools", ())]
            if len({bool(tool.get("strict")) for tool in tools}) > 1:
                raise RefusedError("Tools with mixed values for 'strict' are not allowed.")
            reply = self._reply([block._replace(is_marked=True) for block in blocks], len(blocks))
            _check_arguments(reply.calls, tools)
            return reply
        if body.get("prompt_cache_options", {}).get("mode") != "explicit":
            blocks[-1] = blocks[-1]._replace(is_marked=True)
        return self._reply(blocks, len(blocks))

    def _answer_as_claude(self, body: Json) -> Json | str:
        message = formats.write_message(self._think(body), CLAUDE)
        return formats.stream_message(message) if body.get("stream") else message

    def _invoke(self, body: Json) -> Json | str:
        _refuse_fields(body, "strict")
        return self._answer_as_claude(body)

    def _converse(self, body: Json) -> Json:
        _refuse_fields(body, "strict", "cache_control", *([] if "toolConfig" in body else ["toolUse"]))
        return formats.write_converse(self._think(formats.convert_converse(body)))

    def _think(self, body: Json) -> Reply:
        _refuse_fields(body, "prompt_cache_options", "prompt_cache_breakpoint")
        turns = groupby(body["messages"], lambda message: message["role"])
        check_anthropic([{"role": role, "content": formats.join_contents(group)} for role, group in turns])
        blocks = list(formats.read_messages(body))
        if "cache_control" in body:
            blocks[-1] = blocks[-1]._replace(is_marked=True)
        if sum(block.is_marked for block in blocks) > MARKERS_MAX:
            raise RefusedError("A maximum of 4 blocks with cache_control may be provided.")
        for position, block in enumerate(blocks):
            if block.kind == "thinking" and block.text != _sign(blocks[:position]):
                raise RefusedError("Invalid `signature` in `thinking` block: it is bound to a different conversation.")
        return self._reply(blocks, LOOK_BACK_BLOCKS)

    def _reply(self, blocks: list[Block], look_back: int) -> Reply:
        self._charge(blocks, look_back)
        turn = blocks[max(position for position, block in enumerate(blocks) if block.kind == "user") :]
        self.requests.append(Request(blocks, turn))
        number = len(self.requests)
        if self.meanwhile:
            self.meanwhile(number)
        results = [block.text for block in turn if block.kind == "result"]
        if step := self._choose_step(blocks, turn[0].text, len(results)):
            calls = [Call(f"call_{number}_{position}", *call) for position, call in enumerate(step)]
            return Reply(number, _sign(blocks), "" if results else "Let me check.", calls)
        quoted = [line for result in results for line in result.splitlines() if not line.startswith("<")]
        return Reply(number, _sign(blocks), "\n".join([*quoted, self._closing]).strip() or "Noted.", [])

    def _choose_step(self, blocks: Sequence[Block], question: str, result_count: int) -> Sequence[tuple[str, Json]]:
        if self.plan:
            return self.plan.pop(0)
        if self.is_stubborn and any(block.kind == "tool" and MEMORY_TOOL in block.text for block in blocks):
            return [(MEMORY_TOOL, {"query": f"boat {result_count}"})]
        steps = next((steps for ending, steps in self._script.items() if question.endswith(ending)), ())
        results_before = accumulate(map(len, steps), initial=0)
        step_by_result_count = dict(zip(results_before, steps, strict=False))
        return step_by_result_count.get(result_count, ())

    def _charge(self, blocks: Sequence[Block], look_back: int) -> None:
        """The cache is written at each marker. The longest beginning that it has is read."""
        prefixes = list(accumulate(f"{block.kind}: {block.text}\n" for block in blocks))
        tokens = list(accumulate(len(load_encoding().encode_ordinary(block.text)) for block in blocks))
        markers = [at for at, block in enumerate(blocks) if block.is_marked and tokens[at] >= CACHED_TOKENS_MIN]
        searched = {at for marker in markers for at in range(max(marker - look_back, 0), marker + 1)}
        read = max((tokens[at] for at in searched if prefixes[at] in self._cached), default=0)
        marked = max((tokens[at] for at in markers), default=0)
        self._cached.update(prefixes[at] for at in markers)
        self.bill += READ_PRICE * read + WRITE_PRICE * (marked - read) + tokens[-1] - marked
        self.sent_tokens += tokens[-1]


def _sign(blocks: Sequence[Block]) -> str:
    prefix = [(block.kind, block.text) for block in blocks if block.kind != "thinking"]
    return hashlib.sha256(json.dumps(prefix).encode()).hexdigest()


def _refuse_fields(body: Json, *names: str) -> None:
    for name in names:
        if f'"{name}": ' in json.dumps(body):
            raise RefusedError(f"{name}: Extra inputs are not permitted")


def _check_arguments(calls: Sequence[Call], tools: Sequence[Json]) -> None:
    """Only strict mode makes a model write every required argument."""
    required = {tool["name"]: tool["parameters"].get("required", ()) for tool in tools if not tool.get("strict")}
    for call in calls:
        if missing := set(required.get(call.name, ())) - call.arguments.keys():
            raise RefusedError(f"tool call validation failed: missing properties {sorted(missing)}")
