"""The text that a found message is shown with: what it says, and the tools that it calls. Pure."""

from collections.abc import Collection, Sequence

from engram.chat_formats.decoding import ToolCall
from engram.chat_formats.look_ups import list_app_calls
from engram.chat_formats.tool_use import list_result_ids
from engram.projections.primary.rows import MessageKey, MessageRow, message_key
from engram.projections.primary.speaker_role import visible_text
from engram.recall.hits.search_types import SearchRequest
from engram.recall.text.call_secrets import list_call_secrets
from engram.recall.text.call_text import describe_calls, describe_message
from engram.recall.text.masking import MASK, SECRETS_MAX, mask_secrets


def describe_hit(message: MessageRow, request: SearchRequest, labelled: Collection[MessageKey | None]) -> str:
    """Return the text of a hit. That of a context has yet to pass admission, and that of a search is final."""
    if message.original is None or not request.shows_calls:
        return visible_text(message)
    if request.selector is not None:
        return describe_message(message, has_labels=message_key(message) in labelled)
    return "\n".join(filter(None, [visible_text(message), _describe_without_secrets(list_app_calls(message))]))


def describe_answered_calls(message: MessageRow, result: MessageRow) -> str:
    """Return the calls that a result answers, in its order; all, if their ids do not tell."""
    calls = list_app_calls(message)
    places = {call_id: place for place, call_id in enumerate(list_result_ids(result))}
    answered = sorted((call for call in calls if call.call_id in places), key=lambda call: places[call.call_id or ""])
    return _describe_without_secrets(calls if "" in places else answered)


def _describe_without_secrets(calls: Sequence[ToolCall]) -> str:
    text = describe_calls(calls)
    secrets = list_call_secrets(text)
    if len(secrets) > SECRETS_MAX or any(secret not in text for secret in secrets):
        return describe_calls([call._replace(arguments={"arguments": MASK}) for call in calls])
    return mask_secrets(text, secrets)
