"""Answers of a chat model on any server that speaks OpenAI's protocol, adapted to what the server accepts."""

import asyncio
import logging
import re
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Annotated, Final, NamedTuple

import msgspec

from engram.chat_formats.reasoning import strip_reasoning
from engram.inference.chat import ChatError, ChatMessage, ChatRequest, TokenUsage
from engram.inference.remote.lazy_client import LazyOpenAIClient

DEFAULT_MODEL: Final = "gpt-6-luna"
FORMER_DEFAULT_MODEL: Final = "gpt-4o-mini"
"""OpenAI ends it on 2027-01-14. Another server may know only this name."""

_log = logging.getLogger(__name__)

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

PROBE_MESSAGES: Final = (ChatMessage(role="user", content="Answer with the shortest possible JSON object."),)
"""No server objects to this prompt: if a request with it is refused, its other fields are the cause."""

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

BUSY_FINISH_REASON: Final = "insufficient_system_resource"
"""DeepSeek ends an answer so when it is overloaded."""

UNCHECKED_PROMPT_TOKENS_MAX: Final = 1000
"""Shorter prompts are not checked: every model reads so many tokens, and some servers do not count those that they have cached."""

READ_SHARE_MIN: Final = 0.75
"""A server that counts fewer tokens than this part of the fewest that a text can have has not read it whole."""

_LETTER: Final = r"[^\s\x00-@\[-`{-\x7f]"
"""Everything outside ASCII counts as a letter: `\\w` lacks the combining marks and joiners inside the words of many scripts."""
_token = re.compile(rf"[!-/:-@\[-`{{-~]?{_LETTER}++(?:'{_LETTER}++)?|[0-9]{{1,3}}|[!-/:-@\[-`{{-~]++")
"""What can be a single token. That includes a mark before a word, and a contraction after it."""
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
    total_tokens: int | None = None
    # The counts of a cache are not standardized, so no form of them may make an answer unreadable.
    prompt_tokens_details: object = None
    cached_tokens: object = None
    prompt_cache_hit_tokens: object = None
    cache_read_input_tokens: object = None
    cache_creation_input_tokens: object = None
    cache_read_tokens: object = None
    cache_write_tokens: object = None

    @property
    def input_tokens(self) -> int:
        """The tokens of the prompt, cached ones included; 0: unknown.

        OpenAI's counts of cached tokens are a part of `prompt_tokens`, and Anthropic's come on top. Gateways mix both, under either name.
        """
        details = self.prompt_tokens_details if isinstance(self.prompt_tokens_details, dict) else {}
        as_openai = max(
            _plausible_count(details.get("cached_tokens")) + _plausible_count(details.get("cache_write_tokens")),
            _plausible_count(self.cached_tokens),
            _plausible_count(self.prompt_cache_hit_tokens),
        )
        as_anthropic = max(
            _plausible_count(self.cache_read_input_tokens) + _plausible_count(self.cache_creation_input_tokens),
            _plausible_count(self.cache_read_tokens) + _plausible_count(self.cache_write_tokens),
        )
        prompt_tokens, cached = _plausible_count(self.prompt_tokens), max(as_openai, as_anthropic)
        is_on_top = not as_openai or cached > prompt_tokens or self.non_completion_tokens == prompt_tokens + cached
        return prompt_tokens + cached if is_on_top and self.prompt_tokens is not None else prompt_tokens

    @property
    def non_completion_tokens(self) -> int:
        """What the total has beside the answer: the prompt, and on some servers a model's reasoning; 0: unknown."""
        completion_tokens = _plausible_count(self.completion_tokens)
        return max(0, _plausible_count(self.total_tokens) - completion_tokens) if completion_tokens else 0

    @property
    def output_tokens(self) -> int:
        """The tokens that are billed as output; 0: unknown. Gemini and Grok count a model's reasoning only in the total."""
        beyond_prompt = _plausible_count(self.total_tokens) - self.input_tokens if self.input_tokens else 0
        return max(_plausible_count(self.completion_tokens), beyond_prompt)


class _ChatResponse(msgspec.Struct):
    choices: Annotated[list[_Choice], msgspec.Meta(min_length=1)]
    usage: _Usage | None = None

    @property
    def text(self) -> str:
        return (self.choices[0].message or _Message()).text


_response_decoder = msgspec.json.Decoder(_ChatResponse)


class _Field(NamedTuple):
    """A field of a request that a server may refuse."""

    name: str
    value: object
    is_fallback: bool = False

    @property
    def key(self) -> tuple[str, bool]:
        return self.name, self.is_fallback


class RemoteChat:
    """A chat model. It repeats a request only with other fields: the caller decides about other retries."""

    def __init__(
        self,
        connection: LazyOpenAIClient,
        *,
        model: str | None,
        service_name: str,
        deadline_s: float = DEADLINE_S,
        tokens_max: int | None = None,
    ) -> None:
        """Connect to nothing yet. Errors begin with `service_name`. `tokens_max` None: a limit is sent only where one is needed."""
        self.model = model or (DEFAULT_MODEL if connection.is_openai else FORMER_DEFAULT_MODEL)
        self._is_default = model is None
        self._connection = connection
        self._service_name = service_name
        self._initial_deadline_s = self._deadline_s = deadline_s
        self._initial_tokens_max = self._tokens_max = tokens_max
        self._refused_keys: set[tuple[str, bool]] = set()
        """Of the fields that the server refuses with any prompt."""

    @property
    def answer_tokens_max(self) -> int:
        """The tokens that an answer is expected to take at most."""
        return self._tokens_max or ANSWER_TOKENS

    async def complete(self, request: ChatRequest, usage: TokenUsage | None = None) -> str:
        """Return the model's answer, without its reasoning; never empty. Adds the tokens to `usage`, also if it fails.

        The token limit is raised while it cuts the answer off. Options that the server refuses with any prompt are left out from then on.

        Raises:
            ChatError: There is no complete answer, or the model has not read the whole prompt.
        """
        tokens_max, usage, is_raised = self._tokens_max, usage or TokenUsage(), False
        while True:
            response, tokens_sent = await self._send_adapted(request, tokens_max, usage)
            try:
                answer = _extract_answer(response, request.messages, self._service_name)
            except ChatError as error:
                if error.kind != "cut":
                    raise
                self._tokens_max = self._initial_tokens_max  # a limit that was found must not stop the next attempt
                if tokens_sent != tokens_max or self._select_limit(ANSWER_TOKENS) is None:
                    raise
                tokens_max, is_raised = _next_token_limit(response, tokens_sent), True
                if tokens_max is None:
                    raise
            else:
                if is_raised:
                    self._tokens_max = tokens_sent
                return answer

    async def close(self) -> None:
        """Close the connections; it can be used again."""
        await self._connection.close()

    async def _send_adapted(
        self, request: ChatRequest, tokens_max: int | None, usage: TokenUsage
    ) -> tuple[_ChatResponse, int | None]:
        """Return the server's response, and the token limit that was sent: none if the server refuses it."""
        usual_tokens_max = self._initial_tokens_max or ANSWER_TOKENS
        omitted: set[str] = set()  # for this prompt only
        while True:
            fields = [field for field in self._select_fields(request, tokens_max) if field.name not in omitted]
            tokens_sent = tokens_max if any(field.name in LIMIT_FIELDS for field in fields) else None
            try:
                return await self._send(request.messages, fields, usage, tokens_sent or ANSWER_TOKENS), tokens_sent
            except ChatError as error:
                if error.kind != "refused" or not fields:
                    raise
                probed = [
                    field._replace(value=usual_tokens_max) if field.name in LIMIT_FIELDS else field for field in fields
                ]
                if not error.blames_prompt and (refused := await self._find_refused_field(probed, usage)):
                    self._refused_keys.add(refused.key)
                elif error.field in {field.name for field in fields}:
                    omitted.add(error.field)
                elif (tokens_sent or 0) > usual_tokens_max:  # it may be too high for the model
                    omitted.update(LIMIT_FIELDS)
                else:
                    raise

    def _select_fields(self, request: ChatRequest, tokens_max: int | None) -> list[_Field]:
        """Return the best form of each option, and of the token limit, that the server is not known to refuse."""
        is_default = self._is_default and self.model == DEFAULT_MODEL  # it reasons unasked, and bills that
        fields = [self._select_first([_Field("reasoning_effort", "none")])] if is_default else []
        for name, value in request.options.items():
            fallback = [_Field(name, request.fallbacks[name], is_fallback=True)] if name in request.fallbacks else []
            fields.append(self._select_first([_Field(name, value), *fallback]))
        fields.append(None if tokens_max is None else self._select_limit(tokens_max))
        return [field for field in fields if field is not None]

    def _select_limit(self, tokens_max: int) -> _Field | None:
        return self._select_first([_Field(name, tokens_max) for name in LIMIT_FIELDS])

    def _select_first(self, forms: Sequence[_Field]) -> _Field | None:
        return next((field for field in forms if field.key not in self._refused_keys), None)

    async def _find_refused_field(self, fields: Sequence[_Field], usage: TokenUsage) -> _Field | None:
        """Return a field that the server refuses even with a harmless prompt; None if it takes them all.

        Raises:
            ChatError: It refuses every request, as some do with a wrong key, or it fails.
        """
        refusal = await self._probe(fields, usage)
        if refusal is None:
            return None
        if named := next((field for field in fields if field.name == refusal.field), None):
            return named
        if await self._probe((), usage) is not None:
            refusal.kind = "failed"
            raise refusal
        for count, field in enumerate(fields[:-1], 1):
            if await self._probe(fields[:count], usage) is not None:
                return field
        return fields[-1]

    async def _probe(self, fields: Sequence[_Field], usage: TokenUsage) -> ChatError | None:
        """Return the server's refusal of a harmless prompt with these fields; None if it takes them."""
        try:
            await self._send(PROBE_MESSAGES, fields, usage)
        except ChatError as error:
            if error.kind != "refused":
                raise
            return error
        return None

    async def _send(
        self,
        messages: Sequence[ChatMessage],
        fields: Sequence[_Field],
        usage: TokenUsage,
        tokens_max: int = ANSWER_TOKENS,
    ) -> _ChatResponse:
        deadline_s, values = self._deadline_s, {field.name: field.value for field in fields}
        estimated_input = sum(len(message["content"]) for message in messages) // CHARACTERS_PER_TOKEN
        try:
            body = await self._post(messages, values, deadline_s)
        except asyncio.CancelledError:
            usage.input += estimated_input  # else a client that hangs up would ask for free
            raise
        except ChatError as error:
            if error.kind == "late":
                usage.input += estimated_input  # the server may bill it all the same
                self._extend_deadline(messages[-1]["content"], deadline_s)
                self._tokens_max = tokens_max  # the model may write without end
            raise
        response = _decode_response(body, self._service_name)
        reported = response.usage or _Usage()
        input_tokens = reported.input_tokens or estimated_input
        output_tokens = reported.output_tokens or len(response.text) // CHARACTERS_PER_TOKEN
        usage.input += input_tokens
        usage.output += max(output_tokens, _plausible_count(reported.total_tokens) - input_tokens)
        return response

    async def _post(self, messages: Sequence[ChatMessage], fields: Mapping[str, object], deadline_s: float) -> bytes:
        """Return the response's body. The default model replaces the former one once it has answered where that is unknown."""
        client, model = await self._connection.get_client(), self.model
        post = partial(client.chat, messages, deadline_s=deadline_s, fields=fields, service_name=self._service_name)
        try:
            return await post(model=model)
        except ChatError as error:
            if not (error.is_model_unknown and self._is_default and model == FORMER_DEFAULT_MODEL):
                raise
        body, self.model = await post(model=DEFAULT_MODEL), DEFAULT_MODEL
        _log.warning("the server of %s does not know %s, so %s is used", self._service_name, model, DEFAULT_MODEL)
        return body

    def _extend_deadline(self, text: str, deadline_s: float) -> None:
        """Give a short prompt more time next time."""
        if len(text) <= SHORT_CHARACTERS:
            self._deadline_s = max(
                self._deadline_s, min(2 * deadline_s, DEADLINE_FACTOR_MAX * self._initial_deadline_s)
            )


def estimate_min_tokens(text: str) -> int:
    """Return an approximate lower bound on the tokens of a text, for any tokenizer."""
    return len(_dense.findall(text)) // 2 + sum(1 for _ in _token.finditer(_dense.sub(" ", text)))


def _plausible_count(tokens: object) -> int:
    """Return a server's count, or 0 if it cannot be true: one absurd number must not use up a day's budget."""
    return tokens if isinstance(tokens, int) and 0 < tokens <= REPORTED_TOKENS_MAX else 0


def _decode_response(body: bytes, service_name: str) -> _ChatResponse:
    try:
        return _response_decoder.decode(body)
    except msgspec.MsgspecError, UnicodeDecodeError, RecursionError:
        raise ChatError(f"{service_name} sent {len(body)} bytes that are no answer", permanent=False) from None


def _extract_answer(response: _ChatResponse, messages: Sequence[ChatMessage], service_name: str) -> str:
    prompt_tokens = estimate_min_tokens("".join(message["content"] for message in messages))
    _check_prompt_not_truncated(response.usage, prompt_tokens, service_name)
    _check_finish_reason((response.choices[0].finish_reason or "").lower(), service_name)
    answer = strip_reasoning(response.text).strip()
    if not answer:
        raise ChatError(f"{service_name} answered without a text", permanent=False, kind="useless")
    return answer


def _next_token_limit(response: _ChatResponse, tokens_sent: int | None) -> int | None:
    """Return the token limit to try after an answer that was cut off; None if no other would help."""
    written = (response.usage or _Usage()).output_tokens
    if written and tokens_sent and written < LIMIT_SHARE_MIN * tokens_sent:
        return None
    return next((limit for limit in TOKEN_LIMITS if limit > (tokens_sent or written or 0)), None)


def _check_finish_reason(reason: str, service_name: str) -> None:
    """Raise unless an answer with this finish reason is complete."""
    if reason in COMPLETE_FINISH_REASONS:
        return
    if reason == BUSY_FINISH_REASON:
        raise ChatError(f"{service_name} is overloaded", permanent=False, kind="busy")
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
    # Some gateways count cached tokens only in the total.
    read = max(usage.input_tokens, usage.non_completion_tokens) if usage is not None and usage.input_tokens else 0
    if read and sent > UNCHECKED_PROMPT_TOKENS_MAX and read < READ_SHARE_MIN * sent:
        raise ChatError(
            f"{service_name} read {read} tokens of {sent} or more: its context is too short",
            permanent=False,
            read_share=read / sent,
        )
