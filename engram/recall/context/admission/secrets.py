"""Masks secrets and codes, unless the present question asks for them. Pure.

A secret is shown if its message matches the question clearly, or if it matches and the question names what it is: "my
Stripe key". It stays masked if the question asks for another one (`secret_subjects`).
An earlier question does not count, nor does an English one that asks how or why, or is about "a password".
That of a tool call or of a shared memory, also in its facts and files, is shown only if the question names it.
A search masks a call's, too.

The latest sure secrets are also masked where another message repeats them. A message whose secret cannot be cut out is
withheld, and a sentence with a secret is no standing instruction. A *code* has a weaker sign than a secret, or with
`ENGRAM_MASK_CODES` none. With `recall=strict`, codes in memories are not masked.
"""

import re
from collections.abc import Collection, Sequence
from functools import cached_property
from typing import Final

from msgspec.structs import replace

from engram.chat_formats.tool_use import list_calls
from engram.inference.secret_detection import (
    TYPED_CHARACTERS_MAX,
    find_secrets,
    is_about_secrets_in_general,
    names_credential,
    names_secret,
)
from engram.projections.primary.rows import MessageRow, message_key
from engram.projections.primary.speaker_role import has_user_text
from engram.recall.context.admission.lines import Line, Mask, Verdict, Withhold
from engram.recall.context.selection.query import ContextQuery
from engram.recall.context.selection.relevance import GENERAL_FIT_MIN, GENERAL_SUBJECT_FIT, SUBJECT_FIT
from engram.recall.hits.search_types import SearchHit
from engram.recall.index.session import BY_USER, HAS_CALL, HAS_SECRET
from engram.recall.ranking.clear_requests import is_clear_request
from engram.recall.ranking.relevance_score import CONFIDENT_FIT
from engram.recall.ranking.scope_rows import IS_ACTION
from engram.recall.text.call_secrets import list_call_secrets
from engram.recall.text.call_text import describe_calls
from engram.recall.text.masking import (
    SECRETS_MAX,
    list_codes,
    mask_codes,
    mask_codes_beside_secrets,
    mask_repeated_codes,
    mask_secrets,
)
from engram.recall.text.query_cues import is_question
from engram.recall.text.secret_subjects import Subject, describe_question, describe_secrets, is_another
from engram.recall.text.terms import count_terms, hash_terms, split_words
from engram.recall.text.text_cache import cache_by_text

CODES_CHARACTERS_MAX: Final = 4_000
"""A longer text is a document or a log, whose many numbers open nothing."""

COMPARED_CHARACTERS_MAX: Final = 4_000
"""So much of a message is searched for the question's words."""

_SECRET_CALL: Final = HAS_CALL | HAS_SECRET

_is_plain: Final = re.compile(r"\d++|[^\W\d]++").fullmatch
"""Such a secret can be in another conversation by chance."""


class Secrets:
    """The user's latest secrets, and what the question of one context asks for."""

    def __init__(
        self,
        messages: Sequence[MessageRow],
        proposed: Sequence[SearchHit],
        question: ContextQuery | None,
        message_count: int,
        *,
        masks_codes: bool,
        by_shape: bool,
    ) -> None:
        """The `proposed` messages were chosen among `message_count`. `by_shape`: a code needs no label."""
        calls = {(row.session_key, describe_calls(list_calls(row))) for row in messages}
        calls |= {
            (hit.message.session_key, hit.message.text) for hit in proposed if hit.flags & _SECRET_CALL == _SECRET_CALL
        }
        self._by_call = {text: list_call_secrets(text) for _, text in calls}
        self._in_calls = {(key, secret) for key, text in calls for secret in self._by_call[text][:SECRETS_MAX]}
        self._of_calls = {secret for _, secret in self._in_calls}
        self._sure = {
            (key, secret) for key, text in calls for secret in list_call_secrets(text, only_sure=True)[:SECRETS_MAX]
        }
        self._sure |= {(row.session_key, secret) for row in messages for secret in list_secrets(row.text)[:SECRETS_MAX]}
        self._texts = {message_key(hit.message): hit.message.text for hit in proposed}
        self._with_secrets = {row.text for row in messages} | {
            hit.message.text for hit in proposed if hit.flags & _SECRET_CALL == HAS_SECRET
        }
        self._message_count = message_count
        self._masks_codes = masks_codes
        self._by_shape = by_shape
        self._asked = question
        self._question = "" if question is None else f"{question.offer} {question.own_text}".strip()
        # A short question is searched together with the turns before it, which then have a share in every fit.
        self._earlier_turns = question.text if question is not None and question.includes_previous_turns else ""

    # Most contexts have nothing to mask, and need none of these.
    @cached_property
    def _is_general(self) -> bool:
        return is_about_secrets_in_general(self._question)

    @cached_property
    def _names_secret(self) -> bool:
        return names_secret(self._question, in_doubt=False) and not self._is_general

    @cached_property
    def _may_name_secret(self) -> bool:
        return names_secret(self._question, in_doubt=True) and not self._is_general

    @cached_property
    def _follows_secret(self) -> bool:
        return names_secret(self._earlier_turns[:TYPED_CHARACTERS_MAX], in_doubt=True)

    @cached_property
    def _asked_subject(self) -> Subject:
        return describe_question(self._question)

    @cached_property
    def _subjects(self) -> dict[str, Subject]:
        """What each known secret opens, by all the messages that have it."""
        subjects: dict[str, Subject] = {}
        for text in self._with_secrets:
            for secret, subject in describe_secrets(text, list_secrets(text)[:SECRETS_MAX]).items():
                subjects[secret] = subjects.get(secret, Subject()).merge(subject)
        return subjects

    def is_clearly_asked_for(self, line: Line, flag: int) -> bool:
        """Return whether the present question asks for a line, or for another message of its exchange that has `flag`, too."""
        lead = line.lead
        if self._asked is None or lead is None or not lead.flags & flag or not _is_of_matching_exchange(line):
            return False
        message = self._asked.message
        if message is not None and not has_user_text(message):
            return False
        terms = count_terms(split_words(lead.message.text[:COMPARED_CHARACTERS_MAX]), ()).counts
        return is_clear_request(
            self._asked.own_text,
            self._measure_own_fit(line),
            terms.keys(),
            self._message_count,
            is_query=message is None,
        )

    def check_secret(self, line: Line) -> Verdict:
        """Mask the secrets of a line, unless the question asks for them."""
        if line.hit is not None and not (line.flags & HAS_SECRET or self._sure or self._in_calls):
            return None
        own = self._find_own_secrets(line)
        secrets = {*own, *self._find_repeats(line)}
        if line.kind == "shared_piece" and secrets and self._names_secret and _share_word(self._question, line.text):
            secrets = self._select_others(line, secrets)
        elif secrets and self._asks_for_secret(_detach_later_message(line)):
            # "Did you log in to the portal?" matches the call clearly, and does not ask for its password.
            is_named = line.flags & BY_USER or names_credential(self._question)
            secrets = self._select_others(line, secrets) | (set() if is_named else secrets & self._of_calls)
        if not secrets:
            return None
        if line.hit is not None and (len(own) > SECRETS_MAX or any(secret not in line.text for secret in own)):
            return Withhold()
        text = mask_secrets(line.text, secrets)
        # Beside a secret that is asked for, `check_codes` decides.
        if own and secrets.issuperset(own) and len(line.text) <= TYPED_CHARACTERS_MAX and not line.flags & HAS_CALL:
            text = mask_codes(text, by_shape=True) if self._by_shape else mask_codes_beside_secrets(text)
        return None if text == line.text else Mask(text)

    def mask_plea(self, hit: SearchHit) -> SearchHit:
        """Mask a message of a plea before it is cut: half a secret is not recognized."""
        message = hit.message
        verdict = self.check_secret(Line("plea", message.text, message.session_key, flags=hit.flags, hit=hit))
        if not isinstance(verdict, Mask):
            return hit
        return replace(
            hit, message=message._replace(text=verdict.text), flags=hit.flags & ~HAS_SECRET, rules=("secret",)
        )

    def check_codes(self, line: Line) -> Verdict:
        """Mask the codes of a line that has little to do with the question."""
        if not self._masks_codes or len(line.text) > CODES_CHARACTERS_MAX:
            return None
        previous = self._find_earlier_text(line, 1)
        text = mask_codes(line.text, previous, by_shape=self._by_shape)
        text = mask_repeated_codes(text, previous, self._find_earlier_text(line, 2))
        if text != line.text and self._needs_codes(_detach_later_message(line)):
            codes = list_codes(line.text, previous, by_shape=self._by_shape) if self._may_name_secret else ()
            text = mask_secrets(line.text, self._select_others(line, codes))
        return None if text == line.text else Mask(text)

    def _select_others(self, line: Line, secrets: Collection[str]) -> set[str]:
        """Return those secrets of a matching line that the question does not mean."""
        if len(secrets) > SECRETS_MAX:
            return set(secrets)
        previous = self._find_earlier_text(line, 1)[-TYPED_CHARACTERS_MAX:]
        subjects = describe_secrets(line.text, secrets, previous if is_question(previous) else "")
        for secret in subjects.keys() & self._subjects.keys():
            subjects[secret] = subjects[secret].merge(self._subjects[secret])
        rivals = [*subjects.values(), *self._subjects.values()]
        is_update = line.hit is not None and line.hit.reason == "later"
        return {
            secret
            for secret, subject in subjects.items()
            if is_another(subject, self._asked_subject, rivals) and (subject.owners or not is_update)
        }

    def _find_own_secrets(self, line: Line) -> Sequence[str]:
        if line.flags & _SECRET_CALL == _SECRET_CALL:
            return self._by_call.get(line.text) or list_call_secrets(line.text)
        if line.hit is not None:
            return list_secrets(line.text) if line.flags & HAS_SECRET else ()
        # A summary or a passage joins short texts, in each of which a label counts more.
        return [secret for text in {line.text, *line.text.splitlines()} for secret in list_secrets(text)]

    def _find_repeats(self, line: Line) -> list[str]:
        repeats = [
            secret
            for session_key, secret in self._sure
            if secret in line.text and (session_key == line.session_key or not _is_plain(secret))
        ]
        if line.flags & IS_ACTION:  # a result may echo any argument
            repeats += [secret for key, secret in self._in_calls if key == line.session_key and secret in line.text]
        return repeats

    def _find_earlier_text(self, line: Line, distance: int) -> str:
        if line.key is None:
            return ""
        session_key, ordinal = line.key
        return self._texts.get((session_key, ordinal - distance), "")

    def _asks_for_secret(self, line: Line) -> bool:
        if self._is_general or not _is_match(line):
            return False
        if self._may_name_secret and self._measure_own_fit(line) >= GENERAL_SUBJECT_FIT:
            return True
        if line.hit is not None and line.hit.message.shared_by is not None:
            return self._names_secret
        return self._names_secret or (_is_of_matching_exchange(line) and self._measure_own_fit(line) >= CONFIDENT_FIT)

    def _needs_codes(self, line: Line) -> bool:
        lead = line.lead
        if lead is None:
            return False
        if lead.reason in {"time", "previous_conversation"}:
            return True
        fit = self._measure_own_fit(line) if self._follows_secret else lead.fit or 0.0
        if self._may_name_secret:
            return fit >= GENERAL_FIT_MIN or (self._names_secret and _is_match(line))
        if line.hit is not None and line.hit.reason in {"later", "ending"}:  # these are often about something else
            fit = min(fit, line.hit.fit or 0.0)
        return fit >= SUBJECT_FIT

    def _measure_own_fit(self, line: Line) -> float:
        """Return the fit of a line's lead; 0 if it owes that to the earlier turns."""
        lead = line.lead
        if lead is None or (self._earlier_turns and not _share_word(self._question, lead.message.text)):
            return 0.0
        return lead.fit or 0.0


def _detach_later_message(line: Line) -> Line:
    """A later message may replace the secret or code of a match. If that has none, the later one stands for itself."""
    if line.hit is None or line.lead is None or line.hit.reason != "later":
        return line
    text = line.lead.message.text[:CODES_CHARACTERS_MAX]
    if line.lead.flags & HAS_SECRET or mask_codes(text, by_shape=True) != text:
        return line
    return replace(line, lead=line.hit)


def _is_match(line: Line) -> bool:
    return line.lead is not None and line.lead.reason == "match"


def _is_of_matching_exchange(line: Line) -> bool:
    return line.hit is not None and line.hit.reason in {"match", "answer", "request"} and _is_match(line)


def _share_word(question: str, text: str) -> bool:
    terms = set(hash_terms(split_words(question)))
    return not terms.isdisjoint(hash_terms(split_words(text[:COMPARED_CHARACTERS_MAX])))


@cache_by_text
def list_secrets(text: str) -> Sequence[str]:
    """Return the distinct secrets of a text."""
    return list(dict.fromkeys(find_secrets(text)))
