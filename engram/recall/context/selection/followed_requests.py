"""Guesses whether a message follows up on earlier requests, and on which. Pure."""

from collections.abc import Iterator, Sequence
from itertools import islice, pairwise
from typing import Final, NamedTuple

from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import has_user_text
from engram.recall.text.first_person import is_about_author
from engram.recall.text.small_talk import estimate_specificity, has_back_reference, is_small_talk, needs_previous_turns

SHORT_CHARACTERS: Final = 60
"""So short a message may follow up in any language, ..."""

REFERRING_CHARACTERS_MAX: Final = 300
"""... and so may a longer one with a word such as "that"."""

LIKELY_SPECIFICITY_MAX: Final = 12.0
"""With more than about four uncommon words, a message more likely has a subject of its own."""

FOLLOW_UPS_MAX: Final = 4
"""In a row."""

REQUESTS_MAX: Final = 2
"""Each may take a search. One is too few, since a real request may look like a follow-up, too."""


class FollowedRequest(NamedTuple):
    """An earlier request that the last message may be about."""

    position: int
    is_likely: bool


def find_followed_requests(messages: Sequence[MessageRow]) -> list[FollowedRequest]:
    """Return the requests that the user's last message may be about, the likeliest first."""
    followed = list(islice(_walk_back(messages), FOLLOW_UPS_MAX))
    with_subject = [each for each in followed if has_subject(messages[each.position].text)]
    if not with_subject:
        return sorted(followed, key=lambda each: depends_on_earlier_turns(messages[each.position].text))[:REQUESTS_MAX]
    others = [each._replace(is_likely=False) for each in followed if each not in with_subject]
    return [*with_subject, *others][:REQUESTS_MAX]


def _walk_back(messages: Sequence[MessageRow]) -> Iterator[FollowedRequest]:
    """Yield the earlier requests, the latest first, as long as each may be followed up on by the next."""
    positions = (
        position
        for position in reversed(range(len(messages)))
        if has_user_text(messages[position]) and not is_small_talk(messages[position].text)
    )
    is_likely = True
    for later, position in pairwise(positions):
        text = messages[later].text
        if not _may_follow_up(text):
            return
        is_likely = is_likely and _is_likely_follow_up(text)
        yield FollowedRequest(position, is_likely)


def _may_follow_up(text: str) -> bool:
    if len(text) > REFERRING_CHARACTERS_MAX:
        return False
    return len(text) <= SHORT_CHARACTERS or has_back_reference(text) or _is_likely_follow_up(text)


def _is_likely_follow_up(text: str) -> bool:
    return estimate_specificity(text) < LIKELY_SPECIFICITY_MAX


def has_subject(text: str) -> bool:
    """Return whether a message more likely is a request of its own than a follow-up."""
    return not _is_likely_follow_up(text) or (is_about_author(text) and not depends_on_earlier_turns(text))


def depends_on_earlier_turns(text: str) -> bool:
    """Return whether a likely follow-up says little by itself."""
    return needs_previous_turns(text) or has_back_reference(text)
