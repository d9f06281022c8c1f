"""A scripted chat model for tests of learning, on a real socket and in a thread of its own.

It notes each `[KIND] words` in a user's message, up to the next `[` or the end; `[KIND replaces WORD] words` replaces the known notes that
have WORD. So "[home] I live in Oslo" gives the note "Noted: I live in Oslo", with the edge `lives_in` Oslo. It answers a question with
the first line of memory that has the question's last word, and passes the model's check unless `fails_check` is set.
"""

import json
import re
import threading
from collections.abc import Callable
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Self

from engram.learning.model_check import load_cases

_MARKED = re.compile(r"\[([a-z]+)(?: replaces (\S+))?\] ([^\[]+)")


class FakeNoteTaker:
    """The server. `environment` has the settings of a node that learns with it, at once and without a check."""

    def __init__(self) -> None:
        self.requests: list[dict[str, Any]] = []
        self.fails_check = False
        self.override: Callable[[str], str | int | None] | None = None
        """Gets each prompt, and may block. Returns the answer, an HTTP status to fail with, or None for the usual answer."""
        self._server = ThreadingHTTPServer(("127.0.0.1", 0), self._build_handler())

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self._server.server_port}/v1"

    @property
    def environment(self) -> dict[str, str]:
        return {
            "KNOWLEDGE_EXTRACTOR": "openai",
            "KNOWLEDGE_BASE_URL": self.url,
            "KNOWLEDGE_MODEL": "fake-note-taker",
            "KNOWLEDGE_DELAY_S": "0",
            "KNOWLEDGE_CHECK": "off",
        }

    @property
    def prompts(self) -> list[str]:
        """The last message of each request."""
        return [request["messages"][-1]["content"] for request in self.requests]

    def __enter__(self) -> Self:
        threading.Thread(target=self._server.serve_forever, args=(0.01,), daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._server.shutdown()
        self._server.server_close()

    def answer(self, prompt: str) -> str:
        """Return the usual answer."""
        if not prompt.startswith("Known notes"):
            return json.dumps(_answer_question(prompt))
        return json.dumps({"notes": ([] if self.fails_check else _pass_check(prompt)) or _find_notes(prompt)})

    def _build_handler(self) -> type[BaseHTTPRequestHandler]:
        fake = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                fake.requests.append(request)
                prompt = request["messages"][-1]["content"]
                answer = None if fake.override is None else fake.override(prompt)
                content = fake.answer(prompt) if answer is None else answer
                body = json.dumps({"choices": [{"message": {"content": content}, "finish_reason": "stop"}]}).encode()
                with suppress(OSError):  # the node may have hung up
                    self.send_response(content if isinstance(content, int) else 200)
                    self.send_header("Content-Type", "application/json")
                    self.send_header("Content-Length", str(len(body)))
                    self.end_headers()
                    self.wfile.write(body)

            def log_message(self, *_: object) -> None: ...

        return Handler


def _find_notes(prompt: str) -> list[dict[str, Any]]:
    known = re.findall(r"^(\d+)\. (.*)$", prompt, re.MULTILINE)
    return [
        {
            "message": int(number),
            "quote": words.strip(),
            "text": f"Noted: {words.strip()}",
            "kind": kind,
            "replaces": [int(position) for position, text in known if replaced and replaced in text],
            "relation": "lives_in" if kind == "home" else "",
            "object": words.split()[-1] if kind == "home" else "",
        }
        for number, message in re.findall(r"^\[(\d+)\] User: (.*)$", prompt, re.MULTILINE)
        for kind, replaced, words in _MARKED.findall(message)
    ]


def _pass_check(prompt: str) -> list[dict[str, Any]]:
    """Return a note that repeats the message, if that is a case of the check which expects notes."""
    for case in load_cases():
        [turn] = case.batch.turns
        if case.expected and prompt.endswith(f"[1] User: {turn.user_text}"):
            text = f"{turn.assistant_text} {turn.user_text}".strip()[-300:]
            replaces = max(expected.replaces for expected in case.expected)
            note = {"message": 1, "quote": turn.user_text, "text": text, "kind": "other", "replaces": replaces}
            return [note | {"cues": ["suggest something suitable"]}]
    return []


def _answer_question(prompt: str) -> dict[str, Any]:
    word = prompt.rsplit(maxsplit=1)[-1].strip("?").lower()
    for number, text in re.findall(r"^\[(\d+)\] [^:]*: (.*)$", prompt, re.MULTILINE):
        if word in text.lower():
            return {"answer": text, "citations": [{"line": int(number), "quote": text}]}
    return {"answer": "I do not know.", "citations": []}
