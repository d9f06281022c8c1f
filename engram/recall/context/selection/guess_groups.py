"""Groups guesses once their texts are read: each with the messages that it needs, and long ones cut. Pure."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from engram.projections.primary.rows import MessageKey, message_key
from engram.recall.context.layout.passage_extraction import PassageFinder
from engram.recall.context.selection.guess_ranking import DATE_TOKENS, SPEAKER_TOKENS
from engram.recall.context.selection.memories import cut_to_passage, is_uninformative
from engram.recall.hits.search_types import SearchHit
from engram.recall.text.corrections import may_correct
from engram.recall.text.query_cues import is_question
from engram.recall.text.small_talk import GREETING_CHARACTERS_MAX, is_bare_yes_or_no, is_small_talk

SPARE_TOKENS: Final = 100
"""More guesses are prepared than fit, so that short ones can take the room that a long one leaves."""


class Guess(NamedTuple):
    """A guess or a long answer, with the messages that are shown together with it or not at all."""

    lead: SearchHit
    request: SearchHit | None = None
    """What it answers."""
    later: Sequence[SearchHit] = ()
    """What may correct it."""

    @property
    def hits(self) -> list[SearchHit]:
        """All its messages, in their order."""
        if self.request is None:
            return [self.lead, *self.later]
        return [self.request, self.lead, *self.later]


def group_guesses(hits: Sequence[SearchHit]) -> Iterator[Guess]:
    """Yield the guesses among selected hits, except for those that say nothing."""
    return (guess for guess in group_hits(hits) if not _says_nothing(guess.lead, guess.request))


def group_hits(hits: Sequence[SearchHit]) -> Iterator[Guess]:
    """Yield each hit that has no anchor, with its request and its corrections."""
    for lead, others in _group_by_anchor(hits):
        request = next((hit for hit in others if hit.message.ordinal < lead.message.ordinal), None)
        later = [hit for hit in others if hit is not request]
        if lead.message.role != "assistant" and not is_bare_yes_or_no(lead.message.text):
            request = None  # the user's words stay, even if the question before them is withheld
        yield Guess(lead, request, _take_corrections(lead, later))


def cut_guess(guess: Guess, finder: PassageFinder, count_tokens: Callable[[str], int]) -> list[SearchHit]:
    """Return the messages of a guess, each cut to its length."""
    return [
        cut_to_passage(hit, hit.characters_max, finder, count_tokens) if hit.characters_max else hit
        for hit in guess.hits
        if hit.message.text
    ]


def take_guesses(guesses: Iterable[list[SearchHit]], tokens: int) -> Iterator[list[SearchHit]]:
    """Yield the first guesses, for a little more than `tokens`."""
    remaining_tokens = tokens + SPARE_TOKENS
    taken: set[MessageKey] = set()
    for guess in guesses:
        yield guess
        for hit in guess:
            session_key, ordinal = key = message_key(hit.message)
            if key not in taken:
                neighbours = len(taken & {(session_key, ordinal - 1), (session_key, ordinal + 1)})
                remaining_tokens -= SPEAKER_TOKENS + DATE_TOKENS * (1 - neighbours) + hit.message.tokens
                taken.add(key)
        if remaining_tokens < 0:
            return


def _group_by_anchor(hits: Sequence[SearchHit]) -> Sequence[tuple[SearchHit, Sequence[SearchHit]]]:
    groups: list[tuple[SearchHit, list[SearchHit]]] = []
    for hit in hits:
        if hit.anchor is None:
            groups.append((hit, []))
        elif groups and hit.anchor == message_key(groups[-1][0].message):  # else the anchor was deleted meanwhile
            groups[-1][1].append(hit)
    return groups


def _says_nothing(guess: SearchHit, request: SearchHit | None) -> bool:
    text = guess.message.text
    if guess.message.role != "assistant" and len(text) > GREETING_CHARACTERS_MAX:
        return False
    if is_bare_yes_or_no(text):
        return request is None or not is_question(request.message.text)
    return not text or is_uninformative(guess, request)


def _take_corrections(guess: SearchHit, later: Sequence[SearchHit]) -> list[SearchHit]:
    """Return the first of the `later` messages, as long as each may correct the one before it."""
    corrections: list[SearchHit] = []
    previous = guess.message
    for hit in later:
        text = hit.message.text
        lacks_question = is_bare_yes_or_no(text) and hit.message.ordinal != previous.ordinal + 1
        if lacks_question or not may_correct(text, previous.text) or is_small_talk(text):
            break
        corrections.append(hit)
        previous = hit.message
    return corrections
