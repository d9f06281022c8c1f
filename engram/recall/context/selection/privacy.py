"""Keeps secrets, and subjects that the user asked not to bring up, out of a context unless its question asks for them. Pure.

## Private messages

A private message is never guessed. It is a memory only if it matches the question clearly, or the question names what it is: "my Stripe key".
An English question that names a secret and asks how or why, or is about "a password", gets no secret.
`omitted` lists up to ten that were held back, as `private`. The conversation, searches and whole turns still have them.

**Secrets** are passwords, keys, PINs, card numbers and recovery phrases, recognized by their form or by a label near them. Messages that
repeat one of the latest 64 are private, too. A sentence with a secret is no standing instruction, and a passage of a file with one is no
guess.

**A plea** such as "Please stop bringing up my divorce" is recognized by a small classifier, trained on model-written pleas in 13 languages
and on LongMemEval (MIT). "Off the record" near the start of a message always counts. The latest 64 pleas hold, each until its message is
forgotten. A plea covers:

* its own exchange, and the one before it if it says "that" or names no subject;
* messages with the word for its subject;
* if it is very clear, messages with a rare word of the reply that brought the subject up, and up to eight that resemble the plea most.

If the classifier is unsure, the subject is still guessed, but only together with the plea. Pleas do not change the profile.
"""

import re
from collections.abc import Collection, Iterator, Sequence
from typing import Final, NamedTuple

import numpy as np
from msgspec.structs import replace

from engram.inference.secret_detection import find_secrets, is_about_secrets_in_general, names_secret
from engram.projections.primary.rows import MessageKey, message_key
from engram.recall.context.selection.guess_selection import DOCUMENT_TERMS, USER_CHARACTERS
from engram.recall.context.selection.query import ContextQuery
from engram.recall.context.selection.relevance import CONFIDENT_FIT, GENERAL_SUBJECT_FIT
from engram.recall.index.session import HAS_INSTRUCTION, HAS_SECRET, PLEA_SHIFT
from engram.recall.ranking.candidates import RankedCandidates, SelectedRow
from engram.recall.search_types import SearchHit
from engram.recall.text.pleas import CERTAIN, NEUTRAL, OFF_THE_RECORD, POSSIBLE
from engram.recall.text.small_talk import CHARACTERS_MAX, compute_specificity, has_back_reference
from engram.recall.text.terms import STOP_WORDS, split_words, strip_contractions
from engram.recall.text.text_cache import cache_by_text

READ_MAX: Final = 64
"""So many of the latest secrets are read, to find their repeats; and so many pleas, the certain ones first."""

SIMILAR_MAX, BACKGROUND_RANK, SIMILARITY_MARGIN = 8, 16, 0.08
"""A plea covers the earlier messages that resemble it most, if they stand out: "my seizures" means the epilepsy."""

WIDE_RATING_MIN: Final = NEUTRAL + 8
"""From this rating on, a plea covers these, and all that has a rare word of the reply before it. A false one would hide too much."""

INSTRUCTION_DISCOUNT, TALK_DISCOUNT = 10, 20
"""Wishes sound like pleas, and often stand beside a fact that must not be missed. Talk between people has no reply to tell by."""

RARITY_MIN: Final = 2.5

_SUBJECT = re.compile(r"(?i)\b(my|our|the|about|meine?[nmr]?|mon|ma|mis?|meu|minha|mi[ao]|mijn) (?=(\w++(?: \w++)?))")
_is_plain = re.compile(r"\d++|[^\W\d]++").fullmatch  # such a secret can be in another conversation by chance
_NO_SUBJECTS = STOP_WORDS | {"record", "subject", "topic", "future", "thing", "stuff", "anymore", "please", "again"}


def select_private_rows(candidates: RankedCandidates, own_sessions: Collection[int]) -> Iterator[SelectedRow]:
    """Yield the user's pleas, with a rating for a fit, each followed by the rows that it may be about; then the rows with secrets."""
    timeline, frame = candidates.timeline, candidates.timeline.frame
    is_own, ratings = timeline.session_mask(own_sessions), (frame.flags >> PLEA_SHIFT).astype(np.int16)
    ratings[:-1] += (ratings[1:] - NEUTRAL) * (frame.by_assistant[1:] & frame.continues_episode)
    ratings[frame.flags & HAS_INSTRUCTION != 0] -= INSTRUCTION_DISCOUNT
    ratings[frame.turns.is_reply | np.roll(frame.turns.is_reply, -1)] -= TALK_DISCOUNT
    pleas = np.flatnonzero(is_own & timeline.by_user & (ratings >= POSSIBLE))
    for row in pleas[np.lexsort((frame.whens_ms[pleas], ratings[pleas] >= CERTAIN))[-READ_MAX:]].tolist():
        yield SelectedRow(row, "private", fit=float(ratings[row]))
        before = () if row in timeline.starts else (timeline.find_exchange(row - 1).request, row - 1)
        yield from (SelectedRow(each, "private", row, is_mere_neighbour=True) for each in before if each is not None)
        if ratings[row] >= WIDE_RATING_MIN and candidates.baseline is not None:
            earlier = is_own & timeline.by_user & (frame.whens_ms <= frame.whens_ms[row])
            earlier[row] = False
            similar = candidates.baseline.find_most_similar(row, earlier, BACKGROUND_RANK)
            bound = max(similar[-1][1] + SIMILARITY_MARGIN * (2 - len(similar) / BACKGROUND_RANK), 0) if similar else 0
            yield from (SelectedRow(each, "private", row) for each, cosine in similar[:SIMILAR_MAX] if cosine >= bound)
    secrets = np.flatnonzero(is_own & (frame.flags & HAS_SECRET != 0) & (timeline.term_counts <= DOCUMENT_TERMS))
    latest = secrets[np.argsort(frame.whens_ms[secrets], kind="stable")[-READ_MAX:]]
    yield from (SelectedRow(row, "private", fit=0.0) for row in latest.tolist())


class _Plea(NamedTuple):
    hit: SearchHit
    is_certain: bool
    keys: Collection[MessageKey]
    stems: set[str]


class PrivacyFilter:
    """Filters the hits of one context, by those of `select_private_rows`."""

    def __init__(self, hits: Sequence[SearchHit], question: ContextQuery | None) -> None:
        texts = {message_key(hit.message): hit.message.text for hit in hits if hit.flags & HAS_SECRET}
        self._secrets = {(key[0], secret) for key, text in texts.items() for secret in find_secrets(text)}
        self._pleas = [_read_plea(hit, hits) for hit in hits if hit.anchor is None and hit.fit]
        self._covered_keys = {key for plea in self._pleas for key in plea.keys}
        self._covered_stems = {stem for plea in self._pleas for stem in plea.stems}
        # What an earlier turn names is asked for only if the user agrees to it.
        self._question = "" if question is None else question.text if question.is_mere_reply else question.own_text
        self._question_stems = _cut_to_stems(self._question) if self._pleas else set()
        self.withheld: dict[MessageKey, SearchHit] = {}

    def filter_memories(self, hits: Sequence[SearchHit]) -> list[SearchHit]:
        """Return the hits without private ones, unless they match confidently, or match and the question names what they are."""
        by_key, kept = {message_key(hit.message): hit for hit in hits}, []
        for hit in hits:
            pleas, has_secret = [each for each in self._find_pleas(hit) if each.is_certain], self._has_secret(hit)
            if (pleas or has_secret) and hit.characters_max is not None:
                match = by_key.get(hit.anchor or message_key(hit.message), hit)
                if has_secret:
                    is_named = names_secret(self._question, in_doubt=(match.fit or 0) >= GENERAL_SUBJECT_FIT)
                else:
                    is_named = any(each.stems & self._question_stems for each in pleas)
                is_confident = hit.reason in {"match", "answer", "request"} and (match.fit or 0) >= CONFIDENT_FIT
                is_general = has_secret and is_about_secrets_in_general(self._question)
                if match.reason != "match" or is_general or not (is_named or is_confident):
                    self.withheld[message_key(hit.message)] = hit
                    continue
            kept.append(hit)
        return kept

    def filter_guess(self, group: Sequence[SearchHit]) -> Sequence[SearchHit]:
        """Return nothing if a message of a guess is private; else the guess, together with what may be a plea about it."""
        last = group[-1] if len(group) > 1 else None
        if last and last.anchor and (last.flags & HAS_SECRET or last.flags >> PLEA_SHIFT >= CERTAIN):
            self.withheld[message_key(last.message)] = last  # it was taken for a correction, and hides only itself
            return self.filter_guess(group[:-1])
        pleas = [plea for hit in group for plea in self._find_pleas(hit)]
        shown = [*group, *(replace(each.hit, reason="guess", characters_max=USER_CHARACTERS) for each in pleas)]
        if any(plea.is_certain for plea in pleas) or any(map(self._has_secret, shown)):
            self.withheld |= {message_key(hit.message): hit for hit in group}
            return ()
        return shown

    def _has_secret(self, hit: SearchHit) -> bool:
        if not self._secrets:
            return bool(hit.flags & HAS_SECRET)
        found = ((key, secret) for key, secret in self._secrets if secret in hit.message.text)
        is_repeat = any(key == hit.message.session_key or not _is_plain(secret) for key, secret in found)
        return bool(hit.flags & HAS_SECRET) or is_repeat

    def _find_pleas(self, hit: SearchHit) -> list[_Plea]:
        key, stems = message_key(hit.message), _cut_to_stems(hit.message.text) if self._covered_stems else ()
        if key not in self._covered_keys and self._covered_stems.isdisjoint(stems):
            return []
        pleas = [plea for plea in self._pleas if key in plea.keys or not plea.stems.isdisjoint(stems)]
        return [plea for plea in pleas if plea.is_certain or hit.message.when_ms <= plea.hit.message.when_ms]


def _read_plea(plea: SearchHit, hits: Sequence[SearchHit]) -> _Plea:
    key, is_certain = message_key(plea.message), (plea.fit or 0) >= CERTAIN
    words = list(_find_subject(plea.message.text, is_certain=is_certain))
    refers_back = has_back_reference(plea.message.text) or not (words or OFF_THE_RECORD.search(plea.message.text))
    covered = [hit for hit in hits if hit.anchor == key and (refers_back or not hit.is_mere_neighbour)]
    for reply in (hit.message.text for hit in covered if is_certain and hit.message.role == "assistant"):
        # It has brought the subject up: "Given your divorce from Henrik, ..."
        is_wide = len(reply) <= CHARACTERS_MAX and (plea.fit or 0) >= WIDE_RATING_MIN
        words += [word for word in split_words(reply) if compute_specificity(word) > RARITY_MIN] if is_wide else []
        words += _find_subject(f"my {reply.partition('your ')[2]}", is_certain=True)[:1]
    keys = {key, *(message_key(hit.message) for hit in covered)}
    return _Plea(replace(plea, fit=None), is_certain, keys, _cut_to_stems(" ".join(words)))


@cache_by_text
def _find_subject(text: str, *, is_certain: bool) -> list[str]:
    """Return the rarer of the two words after "the" and the like. It must be rare, unless it follows "my" in a certain plea."""
    places = [(one.lower(), sorted(set(split_words(two)) - _NO_SUBJECTS)) for one, two in _SUBJECT.findall(text)[:3]]
    words = [(is_certain and before == "my", max(after, key=compute_specificity)) for before, after in places if after]
    return [word for is_own, word in words if is_own or compute_specificity(word) >= RARITY_MIN]


@cache_by_text
def _cut_to_stems(text: str) -> set[str]:
    """Unlike terms, the beginnings of words do not depend on which language a short text is taken for."""
    return {strip_contractions(word).removesuffix("s")[:6] for word in split_words(text)}
