"""Answers of a chat model on any server that speaks OpenAI's protocol, adapted to what the server accepts."""

import re
from collections.abc import Mapping, Sequence
from itertools import combinations
from typing import Annotated, Final

import msgspec

from engram.inference.chat import ChatError, ChatMessage, ChatRequest, TokenUsage
from engram.inference.remote.lazy_client import LazyOpenAIClient

DEADLINE_S = 120.0
"""A model on a machine of one's own reads 16 000 tokens in a minute."""

DEADLINE_FACTOR_MAX: Final = 8
"""The deadline for a short prompt may grow by this factor: some servers are slow, or still busy with a request that timed out."""

SHORT_CHARACTERS: Final = 6000
"""Callers do not shorten a prompt below this length: from here on only a longer deadline helps."""

ANSWER_TOKENS: Final = 1000
"""Token limit sent to servers that end answers too early by default: 200 words of any language, and some reasoning."""

TOKEN_LIMITS: Final = (ANSWER_TOKENS, 4 * ANSWER_TOKENS, 16 * ANSWER_TOKENS)
"""After an answer that was cut off at one of these, the next is sent: a model's reasoning counts towards the limit."""

LIMIT_FIELDS: Final = ("max_tokens", "max_completion_tokens")
"""Names of the limit, in the order in which they are tried. OpenAI's reasoning models refuse the first; older servers ignore the second."""

LIMIT_SHARE_MIN: Final = 0.9
"""An answer that was cut off before this part of our limit has met another limit, the server's own."""

CHARACTERS_PER_TOKEN: Final = 4
"""For servers that do not report their usage."""

REPORTED_TOKENS_MAX: Final = 1_000_000

COMPLETE_FINISH_REASONS: Final = frozenset({None, "", "stop", "stop_sequence", "end_turn", "eos", "eos_token"})
"""Finish reasons of complete answers. Any other leaves half an answer."""

TRUNCATED_FINISH_REASON: Final = re.compile("length|token|limit")
FILTERED_FINISH_REASON: Final = re.compile("filter|safety|refusal|recitation|guardrail")
"""Parts of the finish reasons of an answer that was too long (`length`, `max_tokens`), and of one that a content filter stopped."""

UNCHECKED_PROMPT_TOKENS_MAX: Final = 1000
"""Shorter prompts are not checked: every model reads so many tokens, and some servers do not count those that they have cached."""

READ_SHARE_MIN: Final = 0.75
"""A server that counts fewer tokens than this part of the fewest that a text can have has not read it whole."""

_reasoning_block = re.compile(r"\A.*(?:</(?:think|thinking|thought)>|\[/THINK\])", re.DOTALL)
"""Some servers send the model's reasoning before its answer, often without the opening tag."""

_reasoning_start = re.compile(r"\s*(?:<(?:think|thinking|thought)>|\[THINK\])")
_token = re.compile(r"[^\W\d_]+|\d{1,3}|[^\w\s]+")
_dense = re.compile(r"[\u3040-\u30ff\u3400-\u9fff\uac00-\ud7af]")
"""Letters of scripts without spaces: no tokenizer puts more than two of them into a token on average."""


class _ContentPart(msgspec.Struct):
    type: str = "text"
    text: str | None = None


class _Message(msgspec.Struct):
    content: str | list[_ContentPart] | None = None
    """Mistral's reasoning models send parts, of which some are their thoughts."""

    @property
    def text(self) -> str:
        if isinstance(self.content, list):
            return "".join(part.text or "" for part in self.content if part.type == "text")
        return self.content or ""


class _Choice(msgspec.Struct):
    message: _Message | None = None
    """A filtered answer may have none."""
    finish_reason: str | None = None


class _Usage(msgspec.Struct):
    prompt_tokens: int | None = None
    completion_tokens: int | None = None


class _ChatResponse(msgspec.Struct):
    choices: Annotated[list[_Choice], msgspec.Meta(min_length=1)]
    usage: _Usage | None = None

    @property
    def text(self) -> str:
        return (self.choices[0].message or _Message()).text


_response_decoder = msgspec.json.Decoder(_ChatResponse)


class RemoteChat:
    """A chat model. It repeats a request only with other fields: the caller decides about other retries."""

    def __init__(
        self,
        connection: LazyOpenAIClient,
        *,
        model: str,
        service_name: str,
        deadline_s: float = DEADLINE_S,
        tokens_max: int | None = None,
    ) -> None:
        """Connect to nothing yet. Errors begin with `service_name`. `tokens_max` None: a limit is sent only where one is needed."""
        self.model = model
        self._connection = connection
        self._service_name = service_name
        self._initial_deadline_s = self._deadline_s = deadline_s
        self._initial_tokens_max = self._tokens_max = tokens_max
        self._limit_fields: Sequence[str] = LIMIT_FIELDS
        """Names of the limit that the server may take."""
        self._refused_options: set[str] = set()

    async def complete(self, request: ChatRequest, usage: TokenUsage | None = None) -> str:
        """Return the model's answer, without its reasoning; never empty. Adds the tokens to `usage`, also if it fails.

        Options that the server refuses are left out from then on.

        Raises:
            ChatError: There is no complete answer, or the model has not read the whole prompt.
        """
        messages, options = request
        names = [name for name in options if name not in self._refused_options]
        for subset in (subset for size in range(len(names), 0, -1) for subset in combinations(names, size)):
            try:
                answer = await self._complete(messages, {name: options[name] for name in subset}, usage)
            except ChatError as error:
                if error.kind != "refused":
                    raise
            else:
                self._refused_options.update(set(names) - set(subset))
                return answer
        answer = await self._complete(messages, {}, usage)
        self._refused_options.update(names)
        return answer

    async def close(self) -> None:
        """Close the connections; it can be used again."""
        await self._connection.close()

    async def _complete(
        self, messages: Sequence[ChatMessage], options: Mapping[str, object], usage: TokenUsage | None
    ) -> str:
        """Return the answer, raising the token limit while that cuts it off."""
        tokens_max, usage = self._tokens_max, usage or TokenUsage()
        while True:
            response, tokens_sent = await self._send_with_token_limit(messages, options, tokens_max, usage)
            try:
                answer = _extract_answer(response, messages, self._service_name)
            except ChatError as error:
                if error.kind != "cut":
                    raise
                self._tokens_max = self._initial_tokens_max  # a limit that was found must not stop the next attempt
                if tokens_sent != tokens_max or not self._limit_fields:
                    raise
                tokens_max = _next_token_limit(response, tokens_sent)
                if tokens_max is None:
                    raise
            else:
                self._tokens_max = tokens_sent
                return answer

    async def _send_with_token_limit(
        self, messages: Sequence[ChatMessage], options: Mapping[str, object], tokens_max: int | None, usage: TokenUsage
    ) -> tuple[_ChatResponse, int | None]:
        """Return the server's response, and the token limit that was sent: none if the server refuses it."""
        if tokens_max is None:
            return await self._send(messages, options, usage), None
        for field in self._limit_fields:
            try:
                response = await self._send(messages, {**options, field: tokens_max}, usage, tokens_max)
            except ChatError as error:
                if error.kind != "refused":
                    raise
            else:
                self._limit_fields = (field,)
                return response, tokens_max
        response = await self._send(messages, options, usage)
        if tokens_max == ANSWER_TOKENS:  # a higher one may only have been too high for the model
            self._limit_fields = ()
        return response, None

    async def _send(
        self,
        messages: Sequence[ChatMessage],
        fields: Mapping[str, object],
        usage: TokenUsage,
        tokens_max: int = ANSWER_TOKENS,
    ) -> _ChatResponse:
        client = await self._connection.get_client()
        deadline_s = self._deadline_s
        estimated_input = sum(len(message["content"]) for message in messages) // CHARACTERS_PER_TOKEN
        try:
            body = await client.chat(
                messages, model=self.model, deadline_s=deadline_s, fields=fields, service_name=self._service_name
            )
        except ChatError as error:
            if error.kind == "late":
                usage.input += estimated_input  # the server may bill it all the same
                self._extend_deadline(messages[-1]["content"], deadline_s)
                self._tokens_max = tokens_max  # the model may write without end
            raise
        response = _decode_response(body, self._service_name)
        reported = response.usage or _Usage()
        usage.input += _plausible_count(reported.prompt_tokens) or estimated_input
        usage.output += _plausible_count(reported.completion_tokens) or len(response.text) // CHARACTERS_PER_TOKEN
        return response

    def _extend_deadline(self, text: str, deadline_s: float) -> None:
        """Give a short prompt more time next time."""
        if len(text) <= SHORT_CHARACTERS:
            self._deadline_s = max(
                self._deadline_s, min(2 * deadline_s, DEADLINE_FACTOR_MAX * self._initial_deadline_s)
            )


def estimate_min_tokens(text: str) -> int:
    """Return an approximate lower bound on the tokens of a text, for any tokenizer."""
    return len(_dense.findall(text)) // 2 + sum(1 for _ in _token.finditer(_dense.sub(" ", text)))


def _plausible_count(tokens: int | None) -> int:
    """Return a server's count, or 0 if it cannot be true: one absurd number must not use up a day's budget."""
    return tokens if tokens is not None and 0 < tokens <= REPORTED_TOKENS_MAX else 0


def _decode_response(body: bytes, service_name: str) -> _ChatResponse:
    try:
        return _response_decoder.decode(body)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError):
        raise ChatError(f"{service_name} sent {len(body)} bytes that are no answer", permanent=False) from None


def _extract_answer(response: _ChatResponse, messages: Sequence[ChatMessage], service_name: str) -> str:
    prompt_tokens = estimate_min_tokens("".join(message["content"] for message in messages))
    _check_prompt_not_truncated(response.usage, prompt_tokens, service_name)
    _check_finish_reason((response.choices[0].finish_reason or "").lower(), service_name)
    answer = _reasoning_block.sub("", response.text, count=1).strip()
    if not answer or _reasoning_start.match(answer):
        raise ChatError(f"{service_name} answered without a text", permanent=False, kind="useless")
    return answer


def _next_token_limit(response: _ChatResponse, tokens_sent: int | None) -> int | None:
    """Return the token limit to try after an answer that was cut off; None if no other would help."""
    written = (response.usage or _Usage()).completion_tokens
    if written and tokens_sent and written < LIMIT_SHARE_MIN * tokens_sent:
        return None
    return next((limit for limit in TOKEN_LIMITS if limit > (tokens_sent or written or 0)), None)


def _check_finish_reason(reason: str, service_name: str) -> None:
    """Raise unless an answer with this finish reason is complete."""
    if reason in COMPLETE_FINISH_REASONS:
        return
    if FILTERED_FINISH_REASON.search(reason):
        raise ChatError(f"{service_name}'s content filter stopped its answer", permanent=False, kind="useless")
    if TRUNCATED_FINISH_REASON.search(reason):
        raise ChatError(
            f"{service_name} did not finish its answer: let its server write {ANSWER_TOKENS} tokens, more if the model "
            f"thinks first, or take a model that needs fewer than {TOKEN_LIMITS[-1]}",
            permanent=False,
            kind="cut",
        )
    raise ChatError(f"{service_name} did not finish its answer", permanent=False, kind="useless")


def _check_prompt_not_truncated(usage: _Usage | None, sent: int, service_name: str) -> None:
    """Raise if the prompt was truncated: some servers cut one that is too long for the model, and only the token count shows it."""
    read = None if usage is None else usage.prompt_tokens
    if read and sent > UNCHECKED_PROMPT_TOKENS_MAX and read < READ_SHARE_MIN * sent:
        raise ChatError(
            f"{service_name} read {read} tokens of {sent} or more: its context is too short",
            permanent=False,
            read_share=read / sent,
        )
