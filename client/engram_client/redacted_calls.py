"""Removes secrets and private parts from what a call sends. Pure."""

from dataclasses import replace
from typing import Final, TypeVar

import msgspec

from engram_client import routes
from engram_client.call import ApiCall, encode_json
from engram_hooks.redaction import SECRET, redact

T = TypeVar("T")

REMOVED: Final = "[private]"
"""Stands for a text of which nothing is left: a node refuses an empty one."""

_NAMED_CHARACTERS_MAX: Final = 400

_OPAQUE_FIELDS: Final = frozenset({"id", "session_id", "user_id", "agent_id", "signature", "encrypted_content"})
"""Ids must match those in paths, and a model's API refuses its signatures if they are changed."""


def redact_call(call: ApiCall[T]) -> ApiCall[T]:
    """Return `call` with its query and the texts in its body redacted. An import of an export stays as it is."""
    query = {
        name: _redact_text(value) if name == "query" and isinstance(value, str) else value
        for name, value in call.query.items()
    }
    if call.body is None or call.route == routes.IMPORT_EVENTS:
        return replace(call, query=query)
    return replace(call, query=query, body=encode_json(_redact_value(msgspec.json.decode(call.body), "")))


def _redact_value(value: object, field: str) -> object:
    if isinstance(value, dict):
        return {name: _redact_value(each, name) for name, each in value.items()}
    if isinstance(value, list):
        return [_redact_value(each, field) for each in value]
    if not isinstance(value, str) or field in _OPAQUE_FIELDS:
        return value
    # As in a text, the name before a value may show that it is a secret.
    return (
        SECRET if redact(f'{field}="{value[:_NAMED_CHARACTERS_MAX]}"') == f'{field}="{SECRET}"' else _redact_text(value)
    )


def _redact_text(text: str) -> str:
    redacted = redact(text)
    return REMOVED if text.strip() and not redacted.strip() else redacted
