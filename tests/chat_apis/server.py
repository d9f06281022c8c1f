"""A fake of the OpenAI, Anthropic and Google APIs, for programs that are run as a user would run them.

It rejects what the real APIs reject (`rules.py`). Its model repeats the line of the request that best matches the question,
so a reply shows what the request contained.
"""

import itertools
import json
import re
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import TracebackType
from typing import Any, Final, Self

from openai.types.chat.completion_create_params import CompletionCreateParamsBase
from openai.types.responses.response_create_params import ResponseCreateParamsBase

from tests.chat_apis.rules import (
    RefusedError,
    check_anthropic,
    check_cache_markers,
    check_openai,
    check_responses,
    check_thinking,
)
from tests.deadlines import DEADLINE_S

Json = dict[str, Any]

UNKNOWN: Final = "I will remember that."

_ANTHROPIC_PARAMETERS: Final = frozenset(
    {
        "model",
        "messages",
        "max_tokens",
        "system",
        "tools",
        "tool_choice",
        "temperature",
        "thinking",
        "metadata",
        "stream",
    }
)
_numbers = itertools.count(1)

_WORDS: Final = re.compile(r"\w{2,}")
_SPEAKER: Final = re.compile(r"^(- )?(\[[^]]*\] )?(\w+: )?")
"""Matches the prefix before a message's text, in the contexts of engram and of frameworks."""


def _new_id(kind: str) -> str:
    return f"{kind}_{next(_numbers)}"


def reply_to(texts: Sequence[str]) -> str:
    """Return the earlier line that shares the most words with the last paragraph, if it shares at least two. Ignore questions."""
    memories, _, question = texts[-1].rpartition("\n\n")
    question_words = set(_WORDS.findall(question.lower()))
    lines = [_SPEAKER.sub("", line.strip()) for text in (*texts[:-1], memories) for line in text.splitlines()]
    statements = [line for line in lines if line and not line.endswith("?")]
    best_match = max(statements, key=lambda line: len(question_words & set(_WORDS.findall(line.lower()))), default="")
    return best_match if len(question_words & set(_WORDS.findall(best_match.lower()))) > 1 else UNKNOWN


def _extract_texts(value: Any) -> Iterator[str]:
    """Yield the texts of a message, of a list of them, or of their parts."""
    if isinstance(value, str):
        yield value
    elif isinstance(value, list):
        for each in value:
            yield from _extract_texts(each)
    elif isinstance(value, dict):
        for key in ("text", "content", "parts", "output", "response", "result", "memories"):
            yield from _extract_texts(value.get(key))


def _handle_chat_completions(body: Json) -> Json:
    """Respond like OpenAI's Chat Completions."""
    _check_fields(body, CompletionCreateParamsBase.__annotations__.keys() | {"stream"}, "Unknown parameter: '{}'.")
    check_openai(body["messages"])
    message: Json = {
        "role": "assistant",
        "content": reply_to(list(_extract_texts(body["messages"]))),
        "refusal": None,
        "annotations": [],
    }
    choice = {"index": 0, "message": message, "logprobs": None, "finish_reason": "stop"}
    usage = {"prompt_tokens": 9, "completion_tokens": 9, "total_tokens": 18}
    return {
        "id": _new_id("chatcmpl"),
        "object": "chat.completion",
        "created": 1,
        "model": body["model"],
        "choices": [choice],
        "usage": usage,
    }


def _handle_responses(body: Json) -> Json:
    """Respond like OpenAI's Responses API."""
    _check_fields(body, ResponseCreateParamsBase.__annotations__.keys() | {"stream"}, "Unknown parameter: '{}'.")
    items = [{"role": "user", "content": body["input"]}] if isinstance(body["input"], str) else body["input"]
    check_responses(items)
    text = reply_to([*_extract_texts(body.get("instructions")), *_extract_texts(items)])
    content = [{"type": "output_text", "text": text, "annotations": []}]
    message = {"id": _new_id("msg"), "type": "message", "role": "assistant", "status": "completed", "content": content}
    return {
        "id": _new_id("resp"),
        "object": "response",
        "created_at": 1,
        "status": "completed",
        "model": body["model"],
        "output": [message],
        "parallel_tool_calls": True,
        "tool_choice": "auto",
        "tools": [],
    }


def _handle_anthropic_messages(body: Json) -> Json:
    """Respond like Anthropic's Messages API."""
    _check_fields(body, _ANTHROPIC_PARAMETERS, "{}: Extra inputs are not permitted")
    if "system" in body and not (body["system"] and all(_extract_texts(body["system"]))):
        raise RefusedError("system: text content blocks must be non-empty")
    check_anthropic(body["messages"])
    check_thinking(body.get("system"), body["messages"])
    if body["messages"][-1]["role"] != "user":
        raise RefusedError("This model does not support assistant message prefill.")
    text = reply_to([*_extract_texts(body.get("system")), *_extract_texts(body["messages"])])
    return {
        "id": _new_id("msg"),
        "type": "message",
        "role": "assistant",
        "model": body["model"],
        "content": [{"type": "text", "text": text, "citations": None}],
        "stop_reason": "end_turn",
        "stop_sequence": None,
        "usage": {"input_tokens": 9, "output_tokens": 9},
    }


def _handle_generate_content(body: Json) -> Json:
    """Respond like Google's generateContent. Given ADK's tool `load_memory`, the model calls that first."""
    contents = body["contents"]
    if [each for each in contents if each.get("role") not in {"user", "model"} or not each.get("parts")]:
        raise RefusedError("Please use a valid role: user, model, and parts that are not empty.")
    texts = [*_extract_texts(body.get("systemInstruction")), *_extract_texts(contents)]
    loaded = contents[-1]["parts"][0].get("functionResponse")
    part: Json = {"text": reply_to([*_extract_texts(loaded), *texts])}
    if loaded is None and "load_memory" in json.dumps(body.get("tools")):
        part = {"functionCall": {"name": "load_memory", "args": {"query": texts[-1]}}}
    content = {"role": "model", "parts": [part]}
    return {"candidates": [{"content": content, "finishReason": "STOP", "index": 0}], "modelVersion": "1"}


ROUTES: Final[Mapping[str, Callable[[Json], Json]]] = {
    "/v1/chat/completions": _handle_chat_completions,
    "/v1/responses": _handle_responses,
    "/v1/messages": _handle_anthropic_messages,
    ":generateContent": _handle_generate_content,
}
"""Handlers by path suffix."""


def _check_fields(body: Json, allowed: frozenset[str] | set[str], refusal: str) -> None:
    for name in body.keys() - allowed:
        raise RefusedError(refusal.format(name))


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        path = self.path.partition("?")[0]
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        handler = next((handler for end, handler in self.server.routes.items() if path.endswith(end)), None)
        if handler is None:
            self._send(404, {"error": {"message": f"no such route: {path}"}})
            return
        try:
            check_cache_markers(body)
            response = handler(body)
        except RefusedError as error:
            refusal = {
                "type": "invalid_request_error",
                "message": str(error),
                "code": 400,
                "status": "INVALID_ARGUMENT",
            }
            self._send(400, {"type": "error", "error": refusal})
        else:
            self._send(200, response)

    def _send(self, status: int, body: Json | str | bytes) -> None:
        """Send JSON, or else a stream of events."""
        is_stream = isinstance(body, str | bytes)
        data = body if isinstance(body, bytes) else (body if is_stream else json.dumps(body)).encode()
        self.send_response(status)
        self.send_header("Content-Type", "text/event-stream" if is_stream else "application/json")
        self.send_header("Content-Length", str(len(data)))
        self.send_header("Connection", "close")  # frameworks keep their clients, whose sockets would outlive a test
        self.end_headers()
        if is_stream and (end := self.server.owner.stream_end):
            last_event = data.rindex(b"\n\n", 0, -2) + 2
            self.wfile.write(data[:last_event])
            end.wait(DEADLINE_S)
        else:
            self.wfile.write(data)

    def log_message(self, *_: object) -> None:
        """Log nothing: the client sees any rejection."""


class ModelServer:
    """The fake server, on its own port. `environ` points the SDKs at it."""

    def __init__(self, routes: Mapping[str, Callable[[Json], Json]] = ROUTES) -> None:
        self._server = ThreadingHTTPServer(("127.0.0.1", 0), _Handler)
        self._server.routes = routes
        self._server.owner = self
        self.stream_end: threading.Event | None = None
        """If there is one, a stream stalls before its last event, and breaks off when this is set."""
        self._thread = threading.Thread(target=self._server.serve_forever, args=(0.05,))
        self.url = f"http://127.0.0.1:{self._server.server_port}"
        self.environ: Mapping[str, str] = {
            "OPENAI_BASE_URL": f"{self.url}/v1",
            "OPENAI_API_BASE": f"{self.url}/v1",  # LlamaIndex calls it so
            "OPENAI_API_KEY": "none",
            "OPENAI_AGENTS_DISABLE_TRACING": "1",
            "ANTHROPIC_BASE_URL": self.url,
            "ANTHROPIC_API_KEY": "none",
            "GOOGLE_GEMINI_BASE_URL": self.url,
            "GOOGLE_API_KEY": "none",
            "HTTPS_PROXY": self.url,  # which is none: nothing leaves this machine
            "NO_PROXY": "127.0.0.1",
        }

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self._server.shutdown()
        self._thread.join()
        self._server.server_close()
