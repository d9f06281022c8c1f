"""Relevance filter: which of the hits are related to the question. Pure.

"Hello!" and "the capital of Peru" have a nearest memory, too, but need none. A question about the person who asks needs memories, even
those with a low fit: "who is my manager?" shares no word with "my boss is called Petra". The numbers were tuned on everyday questions, on
public data, and on questions unrelated to the memory.
"""

import math
from collections.abc import Collection, Sequence
from typing import Final

from engram.projections.primary.speaking import user_speaks
from engram.recall.context.material import identity
from engram.recall.context.question import Question
from engram.recall.search_types import Candidates, Hit, Sifted
from engram.recall.text.portraits import lasts
from engram.recall.text.replies import leans_on_turns

ALWAYS: Final = 3
"""First hits, always shown for a question about the person who asks, if none surely fits, ..."""

ALWAYS_OF_SPEAKERS: Final = 5
"""... and about somebody who speaks in the memory: conversations between people share few words with a question."""

FIRST: Final = 10
"""First hits, for which a lower fit is enough."""

OF_ALL: Final = 200
"""Hits that are looked at for a question about the whole person: what they say decides, not how well they fit."""

FIT_MIN: Final = 0.5
FIT_ENOUGH: Final = 1.5
"""Fit that is always enough for a question about a person, in a memory of up to 30 messages."""

FIT_WITH_TURNS: Final = 2.5
"""The same, at least, for a short answer that is searched for with the turns before it: some of their words are irrelevant."""

FIT_TENFOLD: Final = 1.2
"""Added to `FIT_ENOUGH` for each tenfold number of messages: among many, some are near by chance."""

BEST_SHARE: Final = 0.3
BEST_SHARE_WITH_TURNS: Final = 0.5
BEST_SHARE_OF_SPEAKERS: Final = 0.15
"""Where the best hit fits very well, the others have to fit a share of that."""

FEW_MESSAGES: Final = 30

ANSWER_CHARACTERS: Final = 60
"""A longer answer says something without its question."""

FIT_STRANGE: Final = 2.75
"""Minimum fit for a question that is not about a person, in deviations from texts unrelated to it."""

FIT_SURE: Final = 4.5
"""If one hit fits so well, the question is about something in memory: then `FIT_ENOUGH` is enough for the others."""


def related(
    found: Candidates, question: Question | None, inside: Collection[tuple[int, int]], outside_max: int
) -> Sifted:
    """Split what was found into hits related to the question, and the rest.

    At most `outside_max` related hits are not `inside` the conversation; further ones are dropped.
    """
    is_personal = question is not None and question.is_personal
    best = max([fit for place, fit in enumerate(found.fits) if place not in found.repeats], default=0.0)
    if found.names_speaker:
        always, enough, share = ALWAYS_OF_SPEAKERS, FIT_ENOUGH, BEST_SHARE_OF_SPEAKERS
    else:
        always, share = 0 if best >= FIT_SURE else ALWAYS, BEST_SHARE
        enough = FIT_ENOUGH + FIT_TENFOLD * max(0.0, math.log10(max(found.messages, 1) / FEW_MESSAGES))
        if question is not None and question.has_turns:
            enough, share = max(enough, FIT_WITH_TURNS), BEST_SHARE_WITH_TURNS
    least = max(FIT_MIN, min(enough, share * best))
    if not (is_personal or found.names_speaker):
        always, least = 0, max(least, FIT_ENOUGH) if best >= FIT_SURE else FIT_STRANGE
    further = max(least, FIT_ENOUGH)
    hits: list[int] = []
    others: list[int] = []
    always += len(found.repeats) if always else 0  # repeats come first, and do not count
    for place, (known, fit) in enumerate(zip(found.known, found.fits, strict=True)):
        if place >= always and fit < (least if place < FIRST else further):
            others.append(place)
        elif known in inside:
            hits.append(place)
        elif outside_max:
            outside_max -= 1
            hits.append(place)
    return Sifted(hits, others)


def told_of_self(hits: Sequence[Hit]) -> list[Hit]:
    """Return the hits in which people tell something of themselves: all that a question about the whole person wants."""
    return [hit for hit in hits if user_speaks(hit.message) and lasts(hit.message.text)]


def understood(hits: Sequence[Hit]) -> list[Hit]:
    """Return the hits without answers of an assistant whose question is not among them: "Fantastic!" and "In May." say nothing alone."""
    places = {identity(hit.message) for hit in hits}
    return [
        hit
        for hit in hits
        if hit.message.role != "assistant"
        or (hit.message.session_key, hit.message.ordinal - 1) in places
        or len(hit.message.text) > ANSWER_CHARACTERS
        or not leans_on_turns(hit.message.text)
    ]
