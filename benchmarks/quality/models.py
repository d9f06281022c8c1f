"""The chat models of a QA run: which ones the options name, and calls of them through the node's own adapter."""

import argparse
import asyncio
import os
import sys
import time
from collections.abc import Callable, Coroutine, Mapping
from functools import partial
from typing import Any, Literal, NamedTuple
from urllib.parse import urlsplit

import msgspec

from benchmarks.quality.client import ServerError
from benchmarks.quality.interruption import Interruption
from benchmarks.quality.options import PUBLIC_LLM_URL, Price
from benchmarks.quality.tool_calls import Reply, ToolChat
from engram.cli.commands.learn import BUSY_PATIENCE_FACTOR
from engram.inference.chat import ChatError, ChatRequest, TokenUsage
from engram.inference.remote.chat import DEADLINE_S, PROBE_MESSAGES, RemoteChat
from engram.inference.remote.lazy_client import LazyOpenAIClient
from engram.util.clock import SystemClock

TRIES_MAX = 5
"""Of a request on which the server fails. Those that it postpones do not count."""
WAIT_S = 0.5
WAIT_S_MAX = 60.0

Step = Literal["notes", "answers", "judging"]

type Sender[ReplyT] = Callable[[TokenUsage], Coroutine[None, None, ReplyT]]
"""Sends a request once, and adds its tokens to the argument."""

OPTION_PREFIXES: dict[Step, str] = {"notes": "notes", "answers": "llm", "judging": "judge"}


class Usage(msgspec.Struct):
    """Calls of a model, and their tokens."""

    calls: int = 0
    input_tokens: int = 0
    output_tokens: int = 0

    def __add__(self, other: Usage) -> Usage:
        return Usage(
            self.calls + other.calls, self.input_tokens + other.input_tokens, self.output_tokens + other.output_tokens
        )


class Endpoint(NamedTuple):
    """A model on a server."""

    model: str
    base_url: str
    key_variable: str | None
    price: Price | None

    @property
    def key(self) -> str:
        """The API key; empty if there is none."""
        return os.environ.get(self.key_variable, "").strip() if self.key_variable else ""

    @property
    def exact_url(self) -> str:
        """The base URL in a form to which the adapter adds no `/v1`."""
        return self.base_url if urlsplit(self.base_url).path else f"{self.base_url}/."

    @property
    def label(self) -> str:
        """The model and its host. The rest of a URL can hold a secret."""
        return f"{self.model} at {urlsplit(self.base_url).hostname}"


def select_endpoints(options: argparse.Namespace) -> dict[Step, Endpoint]:
    """Return the model of each step that the run has. A key goes to another server only if it is named for that one."""
    is_used = {"notes": options.learn, "answers": True, "judging": options.judge}
    endpoints: dict[Step, Endpoint] = {}
    for step, prefix in OPTION_PREFIXES.items():
        model = getattr(options, f"{prefix}_model") or options.llm_model
        base_url = getattr(options, f"{prefix}_base_url") or options.llm_base_url
        key_variable, price = getattr(options, f"{prefix}_api_key_env"), getattr(options, f"{prefix}_price")
        if base_url == options.llm_base_url:
            key_variable = key_variable or options.llm_api_key_env
            price = price or (options.llm_price if model == options.llm_model else None)
        if is_used[step]:
            endpoints[step] = Endpoint(model, base_url, key_variable, price)
    return endpoints


def check_keys(endpoints: dict[Step, Endpoint]) -> None:
    """Raise ServerError if a model is on OpenAI's own server, and there is no API key for it."""
    for step in sorted(endpoints):
        endpoint, prefix = endpoints[step], OPTION_PREFIXES[step]
        if not endpoint.key and endpoint.base_url == PUBLIC_LLM_URL:
            raise ServerError(
                f"{endpoint.key_variable or f'the key for {step}'} is not set: set it, name another variable with "
                f"--{prefix}-api-key-env, or a server that needs no key with --{prefix}-base-url"
            )


class ChatModel:
    """Calls one model, one request at a time. `usage` counts all calls."""

    def __init__(self, step: Step, endpoint: Endpoint, options: argparse.Namespace, interruption: Interruption) -> None:
        """Open no connection yet."""
        self.usage = Usage()
        connection = LazyOpenAIClient(
            base_url=endpoint.exact_url,
            api_key=endpoint.key,
            clock=SystemClock(),
            is_foreign=endpoint.base_url != PUBLIC_LLM_URL,
        )
        name, deadline_s = f"the model for {step} ({endpoint.label})", max(options.timeout_secs, DEADLINE_S)
        self._chat = RemoteChat(connection, model=endpoint.model, service_name=name, deadline_s=deadline_s)
        self._tool_chat = ToolChat(connection, model=endpoint.model, service_name=name, deadline_s=deadline_s)
        self._busy_s_max = BUSY_PATIENCE_FACTOR * options.llm_patience_secs
        self._interruption = interruption
        self._runner = asyncio.Runner()

    def close(self) -> None:
        """Close the connection."""
        with self._runner:
            self._runner.run(self._chat.close())

    def complete(self, request: ChatRequest) -> str:
        """Return the model's reply, after waiting out rate limits.

        Raises:
            ChatError: The server works, but has no reply to this request.
            ServerError: It fails on any request, as with a wrong key, or stays busy.
        """
        return self._complete(partial(self._chat.complete, request))

    def complete_with_tools(self, arguments: Mapping[str, Any]) -> Reply:
        """Return the reply to the `arguments` of a prompt, which may be tool calls. Waits and raises like `complete`."""
        return self._complete(partial(self._tool_chat.complete, arguments))

    def _complete[ReplyT](self, send: Sender[ReplyT]) -> ReplyT:
        try:
            return self._retry(send, TRIES_MAX)
        except ChatError as error:
            if error.kind not in {"cut", "useless"}:
                self._check_server()
            raise

    def _check_server(self) -> None:
        try:
            self._retry(partial(self._chat.complete, ChatRequest(PROBE_MESSAGES)), 1)
        except ChatError as error:
            raise ServerError(str(error)) from None

    def _retry[ReplyT](self, send: Sender[ReplyT], tries_left: int) -> ReplyT:
        wait_s, until_s = WAIT_S, time.perf_counter() + self._busy_s_max
        while True:
            self._interruption.check()
            try:
                return self._call(send)
            except ChatError as error:
                if error.kind != "busy":
                    tries_left -= 1
                    if not tries_left or error.permanent or error.read_share or error.kind in {"cut", "useless"}:
                        raise
                elif time.perf_counter() > until_s:
                    raise ServerError(f"{error}, for {self._busy_s_max:g} s; continue with --resume") from None
                pause_s = max(wait_s, error.retry_after_s or 0)
                sys.stderr.write(f"waiting {pause_s:g} s: {error}\n")
            self._interruption.pause(pause_s)
            wait_s = min(2 * wait_s, WAIT_S_MAX)

    def _call[ReplyT](self, send: Sender[ReplyT]) -> ReplyT:
        tokens = TokenUsage()
        try:
            return self._runner.run(send(tokens))
        finally:
            self.usage += Usage(int(tokens.total > 0), tokens.input, tokens.output)
