"""Admits the messages that a look-up has found, cuts them, and writes them into its result. Pure."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain, islice
from typing import Final

from engram.projections.primary.rows import message_key
from engram.recall.context.admission.stage import Admission
from engram.recall.context.layout.passage_extraction import PassageFinder
from engram.recall.context.layout.render import format_reference
from engram.recall.context.layout.truncation import SHORT_OMISSION_MARK
from engram.recall.context.selection.guess_groups import Guess, group_guesses, group_hits
from engram.recall.context.selection.memories import cut_to_passage
from engram.recall.prompt.look_ups.arguments import LookUp, quote
from engram.recall.prompt.look_ups.excerpts import cut_around, find_end, shorten_hit
from engram.recall.prompt.look_ups.page import Page
from engram.recall.prompt.look_ups.selection import RANKED_MAX, Ranking
from engram.recall.ranking.candidates import Selection
from engram.recall.search_types import SearchHit
from engram.recall.text.values import join_lines

BRIEF_CHARACTERS: Final = 180
ANSWER_CHARACTERS: Final = 400
USER_CHARACTERS: Final = 800
NEXT_CHARACTERS: Final = 1_600
"""Of the message after one that is read. In the memory block, an answer has only the reference of its request."""

GUESSES_TOKENS: Final = 1_200
"""Guesses fill a result up to this size. They often have what a request only implies."""

REFERENCES_MAX: Final = 12
"""So many matches that the model has are named, so that it can check a total."""

LEAST_CHARACTERS: Final = 50
CHARACTERS_PER_TOKEN: Final = 3
OCCURRENCES_MAX: Final = 4
DATE_TOKENS: Final = 20

NO_ROOM: Final = "There is no room for this result. Answer with what you have."

Annotator = Callable[[Sequence[SearchHit]], Sequence[SearchHit]]
"""Adds to an outdated message what has changed."""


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

    def write_ranking(self, selection: Selection[SearchHit], ranking: Ranking) -> None:
        """Write the best messages that fit, and say what follows them."""
        matches = [each for each in self._admit(selection.matches) if self._pattern.search(each.lead.message.text)]
        length = self._choose_length(len(matches))
        shown_note = self._describe_shown(ranking)
        self._page.free_tokens -= self._count_tokens(shown_note)
        unused_tokens = self._page.free_tokens - GUESSES_TOKENS
        written_count = 0
        offset = ranking.end
        for group in chain(matches, self._admission.admit_guesses(group_guesses(selection.guesses))):
            is_enough = group.lead.reason == "guess" and self._page.free_tokens <= unused_tokens
            lengths = (length,) if written_count else (length, BRIEF_CHARACTERS, LEAST_CHARACTERS)
            if is_enough or not any(self._add_group(group, each) for each in lengths):
                offset = ranking.positions[message_key(group.lead.message)]
                break
            written_count += 1
        if matches and not written_count:
            self._page.notes.append(NO_ROOM)
        elif not ranking.has_speaker and self._look_up.speaker not in {"", "user", "assistant", "tool"}:
            self._page.notes.append(f"No speaker is called {quote(self._look_up.speaker)}. Leave speaker empty.")
        else:
            if shown_note:
                self._page.note_shown(shown_note, f"{len(ranking.shown)} of the {_name_matches(self._look_up)}")
            self._page.notes += self._describe_rest(ranking, matches, written_count, offset)

    def write_around(self, target: SearchHit, selection: Selection[SearchHit]) -> bool:
        """Write as much of a message as fits, and then its neighbours. Return False if it is withheld."""
        groups = list(self._admit(selection.matches))
        if not groups or message_key(groups[0].lead.message) != message_key(target.message):
            return False
        group, *neighbours = groups
        page = self._page
        if page.shown.has(group.lead.message):
            page.note_shown("You have all of that message.", "the message itself")
        elif not (page.add_messages(self._list_needed(group, BRIEF_CHARACTERS)) and self._add_part(group.lead)):
            page.notes.append(NO_ROOM)
        for neighbour in () if self._look_up.offset else neighbours:
            is_answer = neighbour is neighbours[0] and neighbour.lead.message.role not in {"user", target.message.role}
            if not (is_answer and self._add_group(neighbour, NEXT_CHARACTERS)):
                self._add_group(neighbour, BRIEF_CHARACTERS)
        return True

    def _admit(self, hits: Sequence[SearchHit]) -> Iterator[Guess]:
        return (group for group in self._admission.admit_looked_up(group_hits(hits)) if group.lead.message.text)

    def _choose_length(self, match_count: int) -> int:
        """Without a query all matches count alike, so they share the room."""
        if self._look_up.is_ranked:
            return BRIEF_CHARACTERS if self._look_up.brief else USER_CHARACTERS
        share = CHARACTERS_PER_TOKEN * self._page.free_tokens // max(match_count, 1)
        return min(max(share, BRIEF_CHARACTERS), USER_CHARACTERS)

    def _add_group(self, group: Guess, length: int) -> bool:
        lead = group.lead
        if lead.message.role != "user" and not self._look_up.read:
            length = min(length, ANSWER_CHARACTERS)
        needed = self._list_needed(group, min(length, ANSWER_CHARACTERS))
        return self._page.add_messages([*self._annotate([self._cut(lead, length)]), *needed])

    def _list_needed(self, group: Guess, length: int) -> Sequence[SearchHit]:
        """Return the messages without which the lead could mislead. A long answer says by itself what it is about."""
        lead = group.lead
        hits = [hit for hit in group.hits if hit is not group.request or len(lead.message.text) <= BRIEF_CHARACTERS]
        companions = self._admission.list_companions({message_key(hit.message): hit for hit in hits})
        others: Iterable[SearchHit] = chain(hits, *companions.values(), self._pleas)
        others = (hit for hit in others if hit is not lead and message_key(hit.message) not in self._page.shown.texts)
        return self._annotate([hit if hit.reason == "plea" else self._cut(hit, length) for hit in others])

    def _add_part(self, hit: SearchHit) -> bool:
        """Add a message from the look-up's offset on, as far as it fits."""
        page = self._page
        [hit] = self._annotate([hit])
        text = hit.message.text
        start = self._look_up.offset
        end = find_end(
            text, start, page.free_tokens - DATE_TOKENS, lambda part: page.count_line(hit.message._replace(text=part))
        )
        if end == start < len(text):
            return False
        page.notes.append(describe_part(text, start, end))
        if start >= len(text):
            return True
        before = f"{SHORT_OMISSION_MARK} " if start else ""
        after = f" {SHORT_OMISSION_MARK}" if end < len(text) else ""
        return page.add_messages([shorten_hit(hit, before + text[start:end] + after, self._count_tokens)])

    def _cut(self, hit: SearchHit, length: int) -> SearchHit:
        text = hit.message.text
        if len(text) <= length:
            return hit
        found = islice(self._pattern.finditer(text), OCCURRENCES_MAX if self._look_up.exact else 0)
        if positions := [match.start() for match in found]:
            share = max(length // len(positions), min(length, BRIEF_CHARACTERS), 2 * len(self._look_up.exact))
            excerpt = cut_around(text, positions, share)
        elif self._look_up.query and length >= ANSWER_CHARACTERS:
            return cut_to_passage(hit, length, self._finder, self._count_tokens)
        else:
            excerpt = cut_around(text, [self._finder.locate_words(text, length)], length)
        return shorten_hit(hit, excerpt if length >= ANSWER_CHARACTERS else join_lines(excerpt), self._count_tokens)

    def _describe_shown(self, ranking: Ranking) -> str:
        count = len(ranking.shown)
        if not count or self._look_up.offset:
            return ""
        note = f"Not repeated: {count} of the {_name_matches(self._look_up)}, which you have above"
        if not self._look_up.exact or count > REFERENCES_MAX:
            return f"{note}."
        return f"{note} ({' '.join(map(format_reference, sorted(ranking.shown)))})."

    def _describe_rest(
        self, ranking: Ranking, matches: Sequence[Guess], written_count: int, offset: int
    ) -> Iterator[str]:
        look_up = self._look_up
        kind = _name_matches(look_up)
        unread_count = ranking.count_unread(self._page)
        more_count = sum(message_key(each.lead.message) not in self._page for each in matches[written_count:])
        rest = f"more {kind}{_locate_rest(look_up)}"
        if unread_count and (look_up.exact or (look_up.is_ranked and ranking.match_count >= RANKED_MAX)):
            # An unread text may have the exact words only inside a mask, so it is not counted.
            amount = f"At least {more_count}" if more_count else "There may be"
            yield f"{amount} {rest}: narrow the call, or repeat it with offset={offset}."
        elif more_count := more_count + unread_count:
            yield f"{more_count} {rest}: repeat the call with offset={offset}."
        elif matches or ranking.shown or look_up.offset:
            yield f"No more {kind}{' for these words' if look_up.is_ranked else ''}."
        else:
            yield f"No {kind}. Other words or fewer fields may find some."
        if written_count > len(matches):
            further = f"; offset={offset} has more" if offset < ranking.end else ""
            yield f"Some lines are only the next best, and may be unrelated{further}."


def _name_matches(look_up: LookUp) -> str:
    if look_up.is_list and not look_up.speaker:
        return "messages of the user"
    return "close matches" if look_up.is_ranked else "matching messages"


def _locate_rest(look_up: LookUp) -> str:
    if look_up.query:
        return ""
    if look_up.is_overview:
        return " (the lines above are a sample of the whole period)"
    return " after these" if look_up.since else " before these"


def describe_part(text: str, start: int, end: int) -> str:
    """Return what the model is told after a part of a message."""
    if start >= len(text):
        return f"The message has only {len(text)} characters. Use offset=0."
    if end < len(text):
        return f"{len(text) - end} more characters: repeat the call with offset={end}."
    return "That is the rest of the message." if start else "The message that you asked for is complete."
