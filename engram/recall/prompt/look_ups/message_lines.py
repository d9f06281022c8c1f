"""Admits the messages that a look-up has found, cuts them, and writes them into its result. Pure."""

from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import chain
from typing import Final, NamedTuple

from engram.projections.primary.rows import MessageKey, message_key
from engram.recall.context.admission.stage import Admission
from engram.recall.context.layout.passage_extraction import PassageFinder
from engram.recall.context.layout.render import format_reference
from engram.recall.context.layout.truncation import SHORT_OMISSION_MARK
from engram.recall.context.selection.guess_groups import Guess, group_guesses, group_hits
from engram.recall.context.selection.memories import cut_to_passage
from engram.recall.hits.search_types import SearchHit
from engram.recall.prompt.look_ups import notes
from engram.recall.prompt.look_ups.arguments import LookUp
from engram.recall.prompt.look_ups.excerpts import (
    BRIEF_CHARACTERS,
    LEAST_CHARACTERS,
    cut_around,
    cut_to_occurrences,
    find_end,
    shorten_hit,
)
from engram.recall.prompt.look_ups.page import Page
from engram.recall.prompt.look_ups.selection import Window
from engram.recall.ranking.scope_rows import IS_ACTION
from engram.recall.text.terms import hash_terms, split_words
from engram.recall.text.values import join_lines

ANSWER_CHARACTERS: Final = 400
USER_CHARACTERS: Final = 800
READ_CHARACTERS: Final = 1_600
"""A message of a chat that is read gets at least so many, and so does an answer that does not fit whole."""

GUESSES_TOKENS: Final = 300
"""For the guesses of a result. They often have what a request only implies."""

CHARACTERS_PER_TOKEN: Final = 3
DATE_TOKENS: Final = 20

type Annotator = Callable[[Sequence[SearchHit]], Sequence[SearchHit]]
"""Adds to an outdated message what has changed."""


class Matches(NamedTuple):
    """What admission leaves of the selected matches."""

    groups: Sequence[Guess]
    doubtful: Sequence[Guess]
    """These rank as matches, but are shown as guesses, and not counted."""


class _Size(NamedTuple):
    """In characters."""

    length: int
    room: int = 0
    """What a text may take if it has the exact words in many places."""


class MessageWriter:
    """Writes the messages of one result."""

    def __init__(
        self, look_up: LookUp, page: Page, admission: Admission, annotate: Annotator, count_tokens: Callable[[str], int]
    ) -> None:
        self._look_up = look_up
        self._page = page
        self._admission = admission
        self._annotate = annotate
        self._count_tokens = count_tokens
        self._pattern = look_up.pattern
        self._finder = PassageFinder(look_up.query)
        self._pleas = list(chain(*admission.list_pleas({}, ())))
        self._on_earlier_pages: set[MessageKey] = set()

    def admit_matches(self, hits: Sequence[SearchHit], with_words: Collection[MessageKey]) -> Matches:
        """Return those that match as they would be shown.

        A message that admission has changed needs all words of a query, since it may owe its rank to a hidden one.
        And some match must share a word with the query: even a subject that never came up is near a few messages.
        """
        groups = [each for each in self._admit(hits) if self._pattern.search(each.lead.message.text)]
        if not self._look_up.is_ranked:
            return Matches(groups, ())
        terms = _list_terms(self._look_up.query)
        doubtful = [each for each in groups if each.lead.rules and not terms <= _list_terms(each.lead.message.text)]
        doubtful_keys = set(map(_get_key, doubtful))
        matches = [each for each in groups if _get_key(each) not in doubtful_keys]
        if any(_get_key(each) in with_words for each in matches):
            return Matches(matches, doubtful)
        return Matches((), groups)

    def skip_earlier_pages(self, groups: Sequence[Guess]) -> None:
        """Leave out what the matches before the offset have brought along. A prompt knows that from its results instead."""
        for group in groups[: self._look_up.offset]:
            hits = [group.lead, *self._list_companions(group)]
            self._on_earlier_pages.update(message_key(hit.message) for hit in hits)

    def write_matches(self, groups: Sequence[Guess], window: Window | None) -> None:
        """Write those from the offset on that fit, and say which the model has, and which follow."""
        look_up, page = self._look_up, self._page
        pending = groups if window else groups[look_up.offset :]
        if shown_keys := [key for key in map(_get_key, pending) if key in page.shown.texts]:
            page.reserve(notes.describe_shown(shown_keys, look_up))
        unseen = [each for each in pending if _get_key(each) not in page.shown.whole]
        written_count = self._add_matches(unseen)
        rest = list(map(_get_key, unseen[written_count:]))
        unwritten = [key for key in rest if key not in page and key not in self._on_earlier_pages]
        self._note_shown(shown_keys, unwritten)
        if unseen and page.free_places and not written_count:
            page.notes.append(notes.NO_ROOM)
        elif window:
            self._note_more(None, window.positions[unwritten[0]] if unwritten else window.next_offset)
        elif unwritten:
            self._note_more(len(unwritten), list(map(_get_key, groups)).index(rest[0]))
        elif groups:
            page.notes.append(notes.NO_MORE)

    def write_guesses(self, doubtful: Sequence[Guess], hits: Sequence[SearchHit]) -> None:
        """Write the first that fit into their share."""
        page = self._page
        size = _Size(BRIEF_CHARACTERS if self._look_up.brief else ANSWER_CHARACTERS)
        unused_tokens = page.free_tokens - GUESSES_TOKENS
        for group in chain(doubtful, self._admission.admit_guesses(group_guesses(hits))):
            if _get_key(group) in page.shown.whole or _get_key(group) in page:
                continue
            if page.free_tokens <= unused_tokens or not page.free_places:
                return
            if not self._add_group(group, size, is_guess=True):
                return
            page.free_places -= 1

    def write_around(self, target: SearchHit, hits: Sequence[SearchHit]) -> bool:
        """Write as much of a message as fits, and then its neighbours. Return False if it is withheld."""
        groups = list(self._admit(hits))
        if not groups or _get_key(groups[0]) != message_key(target.message):
            return False
        group, *neighbours = groups
        page = self._page
        page.open_with(notes.describe_message_read(_get_key(group), page.format_time(target.message)))
        if page.shown.has(group.lead.message):
            page.note_shown("You have all of that message.", "the message itself")
        elif not self._add_part(group):
            page.notes.append(notes.NO_ROOM)
        if self._look_up.offset or not neighbours:
            return True
        first = neighbours[0].lead.message
        if first.ordinal > target.message.ordinal and first.role not in {"user", target.message.role}:
            # In the memory block, an answer has only the reference of its request.
            self._add_longest(neighbours[0], [_Size(len(first.text)), _Size(READ_CHARACTERS)])
        for neighbour in neighbours:
            self._add_group(neighbour, _Size(BRIEF_CHARACTERS))
        return True

    def _admit(self, hits: Sequence[SearchHit]) -> Iterator[Guess]:
        return (group for group in self._admission.admit_looked_up(group_hits(hits)) if group.lead.message.text)

    def _add_matches(self, groups: Sequence[Guess]) -> int:
        """Add the first that fit, and return their number. The very first gets shorter until it does."""
        page = self._page
        size = self._choose_size(min(len(groups), page.free_places))
        sizes = [size, _Size(USER_CHARACTERS), _Size(BRIEF_CHARACTERS), _Size(LEAST_CHARACTERS)]
        for number, group in enumerate(groups):
            if not page.free_places:
                return number
            if not self._add_longest(group, [size] if number else sizes):
                return number
            page.free_places -= _get_key(group) not in self._on_earlier_pages
        return len(groups)

    def _choose_size(self, match_count: int) -> _Size:
        """Without a query all matches count alike, so they share the room."""
        look_up = self._look_up
        if look_up.is_ranked:
            return _Size(BRIEF_CHARACTERS if look_up.brief else USER_CHARACTERS)
        share = max(CHARACTERS_PER_TOKEN * self._page.free_tokens // max(match_count, 1), BRIEF_CHARACTERS)
        if look_up.exact:
            return _Size(min(share, USER_CHARACTERS), max(share, USER_CHARACTERS))
        return _Size(max(share, READ_CHARACTERS) if look_up.chat else share)

    def _add_longest(self, group: Guess, sizes: Sequence[_Size]) -> bool:
        """Add a message in the first of these sizes that fits."""
        return any(self._add_group(group, size) for size in sizes)

    def _add_group(self, group: Guess, size: _Size, *, is_guess: bool = False) -> bool:
        lead = group.lead
        length = min(size.length, ANSWER_CHARACTERS)
        if not self._may_be_long(lead):
            size = size._replace(length=length)
        hits = [*self._annotate([self._cut(lead, size)]), *self._list_needed(group, length)]
        new = [hit for hit in hits if hit.reason == "plea" or message_key(hit.message) not in self._on_earlier_pages]
        return self._page.add_messages(new, is_guess=is_guess)

    def _may_be_long(self, hit: SearchHit) -> bool:
        """Long answers would crowd out what the user has said, and the steps of a run its answers."""
        if self._look_up.chat:
            return not hit.flags & IS_ACTION
        return hit.message.role == "user" or bool(self._look_up.read)

    def _list_companions(self, group: Guess) -> list[SearchHit]:
        """Return the messages without which the lead could mislead. A long answer says by itself what it is about."""
        lead = group.lead
        hits = [hit for hit in group.hits if hit is not group.request or len(lead.message.text) <= BRIEF_CHARACTERS]
        companions = self._admission.list_companions({message_key(hit.message): hit for hit in hits})
        return [hit for hit in chain(hits, *companions.values(), self._pleas) if hit is not lead]

    def _list_needed(self, group: Guess, length: int) -> Sequence[SearchHit]:
        """Return the companions that the model lacks, as they are shown."""
        hits = [hit for hit in self._list_companions(group) if message_key(hit.message) not in self._page.shown.texts]
        return self._annotate([hit if hit.reason == "plea" else self._cut(hit, _Size(length)) for hit in hits])

    def _add_part(self, group: Guess) -> bool:
        """Add a message from the look-up's offset on, as far as it fits."""
        page = self._page
        if not page.add_messages(self._list_needed(group, BRIEF_CHARACTERS)):
            return False
        [hit] = self._annotate([group.lead])
        text = hit.message.text
        start = self._look_up.offset
        end = find_end(
            text, start, page.free_tokens - DATE_TOKENS, lambda part: page.count_line(hit.message._replace(text=part))
        )
        if end == start < len(text):
            return False
        page.notes.append(notes.describe_part(text, start, end))
        if start >= len(text):
            return True
        page.next_offset = end if end < len(text) else None
        before = f"{SHORT_OMISSION_MARK} " if start else ""
        after = f" {SHORT_OMISSION_MARK}" if end < len(text) else ""
        return page.add_messages([shorten_hit(hit, before + text[start:end] + after, self._count_tokens)])

    def _cut(self, hit: SearchHit, size: _Size) -> SearchHit:
        text, length = hit.message.text, size.length
        if len(text) <= length:
            return hit
        if self._look_up.exact and self._pattern.search(text):
            reference = format_reference(message_key(hit.message))
            excerpt = cut_to_occurrences(text, self._pattern, length, max(size.room, length), reference)
        elif self._look_up.query and length >= ANSWER_CHARACTERS:
            return cut_to_passage(hit, length, self._finder, self._count_tokens)
        else:
            excerpt = cut_around(text, [self._finder.locate_words(text, length)], length)
        if length < ANSWER_CHARACTERS and excerpt != text:
            excerpt = join_lines(excerpt)
        return shorten_hit(hit, excerpt, self._count_tokens)

    def _note_shown(self, shown_keys: Sequence[MessageKey], unwritten: Sequence[MessageKey]) -> None:
        """Of a part of a message, the model is said to have it only if this result would show no more."""
        page = self._page
        later = set(unwritten)
        keys = [key for key in shown_keys if key not in page and key not in later]
        if keys:
            page.has_cut |= not page.shown.whole.issuperset(keys)
            page.note_shown(notes.describe_shown(keys, self._look_up), f"{len(keys)} of the messages")

    def _note_more(self, count: int | None, offset: int | None) -> None:
        self._page.next_offset = offset
        self._page.notes.append(notes.NO_MORE if offset is None else notes.describe_more(count, offset, self._look_up))


def _get_key(group: Guess) -> MessageKey:
    return message_key(group.lead.message)


def _list_terms(text: str) -> set[int]:
    return set(hash_terms(split_words(text)))
