"""Keeps secrets, and what is off the record, out of a context unless its question asks for them. Pure.

## Private messages

A private message is never guessed. It is a memory only if it matches the question clearly, or the question names what it is: "my Stripe key".
An English question that names a secret and asks how or why, or is about "a password", gets no secret.
`omitted` lists up to ten that were held back, as `private`. The conversation, searches and whole turns still have them.

**Secrets** are passwords, keys, PINs, card numbers and recovery phrases, recognized by their form or by a label near them. Messages that
repeat one of the latest 64 are private, too. A sentence with a secret is no standing instruction, and a passage of a file with one is no
guess.

**"Off the record"** near the start of a message makes it private, and its reply.
"""

import re
from collections.abc import Sequence

from engram.inference.secret_detection import find_secrets, is_about_secrets_in_general, names_secret
from engram.projections.primary.rows import MessageKey, MessageRow, message_key
from engram.recall.context.selection.query import ContextQuery
from engram.recall.context.selection.relevance import CONFIDENT_FIT, GENERAL_SUBJECT_FIT
from engram.recall.index.session import HAS_SECRET, OFF_THE_RECORD
from engram.recall.search_types import SearchHit

_is_plain = re.compile(r"\d++|[^\W\d]++").fullmatch  # such a secret can be in another conversation by chance


class PrivacyFilter:
    """Filters the hits of one context."""

    def __init__(self, secrets: Sequence[MessageRow], question: ContextQuery | None) -> None:
        self._secrets = {(row.session_key, secret) for row in secrets for secret in find_secrets(row.text)}
        # What an earlier turn names is asked for only if the user agrees to it.
        self._question = "" if question is None else question.text if question.is_mere_reply else question.own_text
        self.withheld: dict[MessageKey, SearchHit] = {}

    def filter_memories(self, hits: Sequence[SearchHit]) -> list[SearchHit]:
        """Return the hits without private ones, unless they match confidently, or match and the question names what they are."""
        by_key, kept = {message_key(hit.message): hit for hit in hits}, []
        for hit in hits:
            has_secret = self._has_secret(hit)
            if self.is_private(hit) and hit.characters_max is not None:
                match = by_key.get(hit.anchor or message_key(hit.message), hit)
                is_named = has_secret and names_secret(self._question, in_doubt=(match.fit or 0) >= GENERAL_SUBJECT_FIT)
                is_confident = hit.reason in {"match", "answer", "request"} and (match.fit or 0) >= CONFIDENT_FIT
                is_general = has_secret and is_about_secrets_in_general(self._question)
                if match.reason != "match" or is_general or not (is_named or is_confident):
                    self.withheld[message_key(hit.message)] = hit
                    continue
            kept.append(hit)
        return kept

    def filter_guess(self, group: Sequence[SearchHit]) -> Sequence[SearchHit]:
        """Return nothing if a message of a guess is private; else the guess."""
        last = group[-1] if len(group) > 1 else None
        if last and last.anchor and last.flags & (HAS_SECRET | OFF_THE_RECORD):
            self.withheld[message_key(last.message)] = last  # it was taken for a correction, and hides only itself
            return self.filter_guess(group[:-1])
        if any(map(self.is_private, group)):
            self.withheld |= {message_key(hit.message): hit for hit in group}
            return ()
        return group

    def is_private(self, hit: SearchHit) -> bool:
        """Return whether a message has a secret, or is off the record."""
        return bool(hit.flags & OFF_THE_RECORD) or self._has_secret(hit)

    def _has_secret(self, hit: SearchHit) -> bool:
        if not self._secrets:
            return bool(hit.flags & HAS_SECRET)
        found = ((key, secret) for key, secret in self._secrets if secret in hit.message.text)
        is_repeat = any(key == hit.message.session_key or not _is_plain(secret) for key, secret in found)
        return bool(hit.flags & HAS_SECRET) or is_repeat
