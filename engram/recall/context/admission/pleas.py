"""Shows a plea such as "Please stop bringing up my divorce" wherever its subject may be. It hides nothing. Pure.

No rule can tell whom "him" means, or that "Don't forget that" is no plea. The model that reads both lines can.

A likely plea is *standing*: it is in every context that has anything earlier of the user. Any other comes only beside a line that has
its subject's word, or that it follows. After a mere greeting, or with `long_term_top_k`, that holds for all. A short
plea that says only "that" or "him" comes with the exchange before it. `omitted` lists the likely ones that had no room,
as `budget`.
"""

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final, NamedTuple

from engram.projections.primary.rows import MessageKey, MessageRow, message_key
from engram.recall.context.admission.secrets import Secrets
from engram.recall.context.layout.passage_extraction import PassageFinder
from engram.recall.context.selection.guess_ranking import DATE_TOKENS, SPEAKER_TOKENS
from engram.recall.context.selection.memories import cut_to_passage
from engram.recall.hits.search_types import PleaHit, SearchHit
from engram.recall.text.first_person import POSSESSION
from engram.recall.text.pleas import LIKELY, find_plea_sentence
from engram.recall.text.small_talk import compute_specificity, has_back_reference
from engram.recall.text.terms import split_words, strip_contractions
from engram.recall.text.text_cache import cache_by_text

STANDING_SHARE: Final = 1 / 4
STANDING_TOKENS_MAX: Final = 500
"""What standing pleas get of the budget: this share, and so many tokens at most."""

PLEA_CHARACTERS: Final = 400
PREVIOUS_CHARACTERS: Final = 250
"""The lengths to which a plea is cut, and each message of the exchange before it."""

DEPENDENT_CHARACTERS_MAX: Final = 120
"""A longer plea says by itself what it is about."""

SUBJECT_RARITY_MIN: Final = 2.5
STEM_CHARACTERS: Final = 6
COMPARED_CHARACTERS_MAX: Final = 4_000

PLEAS_PER_LINE_MAX: Final = 2
"""More would make a line too dear to be shown."""

_TOPIC: Final = re.compile(r"(?i)\b(?:the|about) (\w++)")


class Plea(NamedTuple):
    """A plea as it is shown."""

    hits: Sequence[SearchHit]
    """Its message, and then the exchange before it if it needs that."""
    subject_stems: Collection[str]


class Pleas(NamedTuple):
    """The pleas of one context, the surest first."""

    standing: Sequence[Plea] = ()
    """Shown beside any line."""
    others: Sequence[Plea] = ()
    latest_ms: int = 0
    """When the latest was said."""
    expected: Sequence[MessageRow] = ()
    """The likely ones, which would all be standing if their share were large enough."""
    positions: Mapping[str | MessageKey | None, Sequence[int]] = {}
    """Of the `others`, by the stems of their subjects and by the keys of their messages."""

    def find_about(self, key: MessageKey | None, text: str) -> list[SearchHit]:
        """Return the messages of those `others` that may be about a line."""
        if not self.others:
            return []
        shared = self.positions.keys() & [key, *_cut_to_stems(text[:COMPARED_CHARACTERS_MAX]).split()]
        if not shared:
            return []
        covering = sorted({position for each in shared for position in self.positions[each]})
        return [hit for position in covering[:PLEAS_PER_LINE_MAX] for hit in self.others[position].hits]


def prepare_pleas(
    found: Sequence[PleaHit], secrets: Secrets, max_tokens: int, count_tokens: Callable[[str], int]
) -> Pleas:
    """Return the pleas, cut to length. Likely ones are standing within their share."""
    remaining_tokens = min(int(max_tokens * STANDING_SHARE), STANDING_TOKENS_MAX)
    standing: list[Plea] = []
    others: list[Plea] = []
    for each in found:
        plea = _prepare_plea(each, secrets, count_tokens)
        cost = DATE_TOKENS + sum(SPEAKER_TOKENS + hit.message.tokens for hit in plea.hits)
        if each.rating >= LIKELY and cost <= remaining_tokens:
            standing.append(plea)
            remaining_tokens -= cost
        else:
            others.append(plea)
    latest_ms = max((each.hit.message.when_ms for each in found), default=0)
    expected = [each.hit.message for each in found if max_tokens and each.rating >= LIKELY]
    return Pleas(standing, others, latest_ms, expected, _index_pleas(others))


def _index_pleas(pleas: Sequence[Plea]) -> dict[str | MessageKey | None, list[int]]:
    positions: dict[str | MessageKey | None, list[int]] = {}
    for position, plea in enumerate(pleas):
        for stem in plea.subject_stems:
            positions.setdefault(stem, []).append(position)
        for hit in plea.hits:
            positions.setdefault(message_key(hit.message), []).append(position)
    return positions


def _prepare_plea(found: PleaHit, secrets: Secrets, count_tokens: Callable[[str], int]) -> Plea:
    sentence = find_plea_sentence(found.hit.message.text)
    finder = PassageFinder(sentence)

    def cut(hit: SearchHit, characters_max: int) -> SearchHit:
        if len(hit.message.text) <= characters_max:
            return hit
        return cut_to_passage(secrets.mask_plea(hit), characters_max, finder, count_tokens)

    hits = [cut(found.hit, PLEA_CHARACTERS)]
    text = hits[0].message.text
    if len(text) > DEPENDENT_CHARACTERS_MAX:
        text = sentence
    elif has_back_reference(sentence) or not POSSESSION.search(text):
        hits += [cut(hit, PREVIOUS_CHARACTERS) for hit in found.previous_exchange]
    return Plea(hits, _find_subject_stems(text, is_likely=found.rating >= LIKELY))


@cache_by_text
def _find_subject_stems(text: str, *, is_likely: bool) -> list[str]:
    """Return the rare words, and those after "my". Of a doubtful plea, only rare words after "my" or "the" count."""
    possessions = POSSESSION.findall(text)
    words = split_words(text) if is_likely else [*possessions, *_TOPIC.findall(text)]
    subjects = [word for word in words if compute_specificity(word) >= SUBJECT_RARITY_MIN]
    if is_likely:
        subjects += possessions
    return _cut_to_stems(" ".join(subjects)).split()


@cache_by_text
def _cut_to_stems(text: str) -> str:
    """Unlike terms, the beginnings of words do not depend on which language a short text is taken for.

    Spaces separate them: as a set they take ten times the room, and a large prompt would flush the cache.
    """
    return " ".join({strip_contractions(word).removesuffix("s")[:STEM_CHARACTERS] for word in split_words(text)})
