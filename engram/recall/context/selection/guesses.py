"""Prepares the selected guesses once their texts are read: drops those that are withheld or say nothing, and cuts long ones. Pure."""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final, NamedTuple

from engram.projections.primary.rows import MessageKey, message_key
from engram.recall.context.layout.passage_extraction import PassageFinder
from engram.recall.context.selection.exclusions import Exclusions
from engram.recall.context.selection.guess_selection import DATE_TOKENS, SPEAKER_TOKENS
from engram.recall.context.selection.memories import cut_instructions, cut_to_passage, is_uninformative
from engram.recall.context.selection.privacy import PrivacyFilter
from engram.recall.index.session import HAS_INSTRUCTION
from engram.recall.search_types import SearchHit
from engram.recall.text.corrections import may_correct
from engram.recall.text.small_talk import GREETING_CHARACTERS_MAX, is_bare_yes_or_no, is_small_talk

SPARE_TOKENS: Final = 100
"""More guesses are prepared than fit, so that short ones can take the room that a long one leaves."""


class GuessFilter(NamedTuple):
    """What must not be guessed. The answers to such messages must not be either."""

    privacy: PrivacyFilter
    without: Exclusions
    by_notes: Collection[MessageKey]
    by_statements: Collection[tuple[str, str]]
    """Pairs of a session id and a message id."""
    wish_quotes: Mapping[MessageKey, Sequence[str]]
    matches: Collection[MessageKey]
    """A long answer among these is shown anyway, so it can be whole."""

    def apply(self, group: Sequence[SearchHit], count_tokens: Callable[[str], int]) -> Sequence[SearchHit]:
        """Return what may be shown of a guess: no instruction, as it may be withdrawn, and no short answer to one."""
        first = group[0] if len(group) == 1 else None
        if first and not (first.flags & HAS_INSTRUCTION or self.wish_quotes or self._withholds(first)):
            alone = self.privacy.filter_guess(group)
            if len(alone) == 1 and first.message.text:  # most guesses: there is nothing to cut or to add
                return self.without.filter_hits(alone)
        allowed = () if any(map(self._withholds, group)) else self.privacy.filter_guess(group)
        shown, whole = [], [hit for hit in group if hit.characters_max is None]
        for hit in allowed or [each for each in whole if message_key(each.message) in self.matches]:
            quotes = self.wish_quotes.get(message_key(hit.message), ())
            has_instruction = quotes or hit.flags & HAS_INSTRUCTION
            if has_instruction and not whole and any(each.message.role == "assistant" for each in group):
                return ()
            shown.append(cut_instructions(hit, count_tokens, quotes) if has_instruction else hit)
        return self.without.filter_hits([hit for hit in shown if hit.message.text])

    def _withholds(self, hit: SearchHit) -> bool:
        ids = hit.session.session_id, hit.message.message_id
        return message_key(hit.message) in self.by_notes or ids in self.by_statements


def prepare_guesses(
    hits: Sequence[SearchHit], question: str, tokens: int, count_tokens: Callable[[str], int], rules: GuessFilter
) -> list[Sequence[SearchHit]]:
    """Return the long answers, and guesses for about `tokens`: the best first, each as the messages that are shown together or not at all."""
    finder, remaining_tokens = PassageFinder(question), tokens + SPARE_TOKENS
    prepared: set[MessageKey] = set()
    guesses: list[Sequence[SearchHit]] = []
    for first, others in _group_by_anchor(hits):
        group = rules.apply(_choose_messages(first, others), count_tokens)
        guess = [cut_to_passage(h, h.characters_max or len(h.message.text), finder, count_tokens) for h in group]
        for hit in guess if first.characters_max else ():  # a long answer may not fit, so the others must be enough
            if (key := message_key(hit.message)) not in prepared:
                neighbours = ((key[0], key[1] - 1) in prepared) + ((key[0], key[1] + 1) in prepared)
                remaining_tokens -= SPEAKER_TOKENS + DATE_TOKENS * (1 - neighbours) + hit.message.tokens
                prepared.add(key)
        if guess:
            guesses.append(guess)
        if remaining_tokens < 0:
            break
    return guesses


def _group_by_anchor(hits: Sequence[SearchHit]) -> Sequence[tuple[SearchHit, Sequence[SearchHit]]]:
    groups: list[tuple[SearchHit, list[SearchHit]]] = []
    for hit in hits:
        if hit.anchor is None:
            groups.append((hit, []))
        elif groups and hit.anchor == message_key(groups[-1][0].message):  # else the anchor was deleted meanwhile
            groups[-1][1].append(hit)
    return groups


def _choose_messages(guess: SearchHit, others: Sequence[SearchHit]) -> Sequence[SearchHit]:
    """Return a guess with its request and those of the later messages that may correct it; nothing if it says nothing."""
    message = guess.message
    request = others[0] if others and others[0].message.ordinal < message.ordinal else None
    may_say_nothing = message.role == "assistant" or len(message.text) <= GREETING_CHARACTERS_MAX
    if may_say_nothing and (not message.text or is_bare_yes_or_no(message.text) or is_uninformative(guess, request)):
        return ()
    chosen = [guess] if request is None else [request, guess]
    for hit in others[request is not None :]:
        text, previous = hit.message.text, chosen[-1].message
        lacks_question = is_bare_yes_or_no(text) and hit.message.ordinal != previous.ordinal + 1
        if lacks_question or not may_correct(text, previous.text) or is_small_talk(text):
            break
        chosen.append(hit)
    return chosen
