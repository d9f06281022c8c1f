"""Reads the fields of an error that a chat server meant for programs. Its message is never read: it can repeat a client's text."""

import re
from typing import Final

import msgspec

_BUSY_CODE: Final = re.compile("overload|rate_limit")
"""As in `rate_limit_exceeded` and `overloaded_error`. Gateways pass these on under various statuses."""

_PROMPT_PARAMS: Final = frozenset({"messages", "prompt"})
"""OpenAI names the first for a prompt that is too long, and Azure the second for one that its filter stops."""

_SCHEMA_MISSED_CODE: Final = "json_validate_failed"
"""Groq refuses a request after the model's answer did not fit the schema."""


class ErrorBody(msgspec.Struct, frozen=True):
    """The object `error` of a response."""

    code: int | str | None = None
    """OpenRouter has the HTTP status here, also in a response with status 200."""
    type: str | None = None
    param: str | None = None

    @property
    def is_busy(self) -> bool:
        """Whether it asks to try again later."""
        return _BUSY_CODE.search(f"{self.code} {self.type}") is not None

    @property
    def is_out_of_credit(self) -> bool:
        """Whether the account has no credit, which OpenAI reports with status 429."""
        return "insufficient_quota" in {self.code, self.type}

    @property
    def field(self) -> str | None:
        """The field of the request that it objects to, if it says."""
        if self.code == _SCHEMA_MISSED_CODE:
            return "response_format"
        return (self.param or "").partition(".")[0].partition("[")[0] or None

    @property
    def blames_prompt(self) -> bool:
        """Whether the same request with another prompt can succeed."""
        return self.field in _PROMPT_PARAMS or self.code in {"content_filter", _SCHEMA_MISSED_CODE}


class _Choice(msgspec.Struct):
    error: ErrorBody | None = None


class _Response(msgspec.Struct):
    error: ErrorBody | None = None
    choices: list[_Choice] | None = None


def parse_error_body(body: bytes) -> ErrorBody:
    """Return the error in a response; an empty one if there is none, or it has another form."""
    try:
        response = msgspec.json.decode(body, type=_Response)
    except msgspec.MsgspecError, UnicodeDecodeError, RecursionError:
        return ErrorBody()
    return response.error or (response.choices or [_Choice()])[0].error or ErrorBody()
