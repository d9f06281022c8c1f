"""Finds the old turns of a default session that have a secret, or are off the record. Pure.

A window is shown as it was said, and that of a default session goes back for months. So such a turn leaves the window.
It is then recalled like one of another chat, and passes admission.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from engram.chat_formats.tool_use import list_calls
from engram.observability.analysis_failures import log_analysis_failure
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import has_user_text, speaker_role
from engram.recall.context.admission.secrets import CODES_CHARACTERS_MAX, list_secrets
from engram.recall.text.call_secrets import list_call_secrets
from engram.recall.text.call_text import describe_calls
from engram.recall.text.masking import SECRETS_MAX, mask_codes, mask_secrets
from engram.recall.text.pleas import is_off_the_record


@dataclass(frozen=True)
class SensitiveMessageFinder:
    """Equal finders share their entries in the cache."""

    by_shape: bool
    """`ENGRAM_MASK_CODES`."""

    def __call__(self, messages: Sequence[MessageRow]) -> list[int]:
        """Return the ordinals of those consecutive messages that admission may mask or withhold."""
        ordinals: list[int] = []
        secrets: list[str] = []
        previous = ""
        for message in messages:
            try:
                own = _list_own_secrets(message)
                secrets = [*secrets, *own][-SECRETS_MAX:]
                if own or self._is_sensitive(message, previous, secrets):
                    ordinals.append(message.ordinal)
            except Exception as error:  # noqa: BLE001 - one text must not cost its user every prompt
                log_analysis_failure(
                    "its turn is left out", error, message_id=message.message_id, log_index=message.log_index
                )
                ordinals.append(message.ordinal)
            previous = message.text
        return ordinals

    def _is_sensitive(self, message: MessageRow, previous: str, secrets: Collection[str]) -> bool:
        text = message.text
        if secrets and mask_secrets(text, secrets) != text:
            return True
        if not has_user_text(message):
            return False
        has_code = len(text) <= CODES_CHARACTERS_MAX and mask_codes(text, previous, by_shape=self.by_shape) != text
        return has_code or is_off_the_record(text)


def _list_own_secrets(message: MessageRow) -> Sequence[str]:
    """A tool's output has none: it is full of ids that look like keys."""
    if speaker_role(message) in {"tool", "system"}:
        return ()
    calls = list_calls(message)
    of_calls = list_call_secrets(describe_calls(calls), only_sure=True) if calls else ()
    return [*list_secrets(message.text), *of_calls]
