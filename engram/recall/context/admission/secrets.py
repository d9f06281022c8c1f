"""Keeps secrets, and what is off the record, out of a context unless its question asks for them. Pure.

## Private messages

A message with a secret, or one that is off the record, is a memory only if it matches the question clearly.
"""

import re
from collections.abc import Sequence

from engram.inference.secret_detection import find_secrets, is_about_secrets_in_general, names_secret
from engram.projections.primary.rows import MessageRow
from engram.recall.context.admission.lines import Line, Verdict, Withhold
from engram.recall.context.selection.query import ContextQuery
from engram.recall.context.selection.relevance import CONFIDENT_FIT, GENERAL_SUBJECT_FIT
from engram.recall.index.session import HAS_SECRET

_is_plain = re.compile(r"\d++|[^\W\d]++").fullmatch  # such a secret can be in another conversation by chance


class Secrets:
    """The user's latest secrets, and what the question asks for."""

    def __init__(self, messages: Sequence[MessageRow], question: ContextQuery | None) -> None:
        self._secrets = {(row.session_key, secret) for row in messages for secret in find_secrets(row.text)}
        self._question = ""
        if question is not None:
            self._question = question.text if question.is_mere_reply else question.own_text

    def is_clearly_asked_for(self, line: Line) -> bool:
        """Return whether a line is a confident match, or of its exchange."""
        if line.hit is None or line.lead is None or line.lead.reason != "match":
            return False
        return line.hit.reason in {"match", "answer", "request"} and (line.lead.fit or 0) >= CONFIDENT_FIT

    def check_secret(self, line: Line) -> Verdict:
        """Withhold a message with a secret, unless the question asks for it."""
        if not self._has_secret(line):
            return None
        if line.lead is None or line.lead.reason != "match" or is_about_secrets_in_general(self._question):
            return Withhold()
        is_named = names_secret(self._question, in_doubt=(line.lead.fit or 0) >= GENERAL_SUBJECT_FIT)
        return None if is_named or self.is_clearly_asked_for(line) else Withhold()

    def _has_secret(self, line: Line) -> bool:
        found = ((key, secret) for key, secret in self._secrets if secret in line.text)
        is_repeat = any((line.key and key == line.key[0]) or not _is_plain(secret) for key, secret in found)
        return bool(line.flags & HAS_SECRET) or is_repeat
