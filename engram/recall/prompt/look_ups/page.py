"""The result of a look-up, filled line by line up to its room. Pure."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import tzinfo
from itertools import groupby
from typing import Final, NamedTuple, Self

from engram.chat_formats.block_copies import MEMORY_TAG
from engram.inference.tokens import TokenCounter
from engram.projections.primary.rows import MessageKey, MessageRow, message_key
from engram.recall.context.layout import render
from engram.recall.context.layout.memory_block import MASK_NOTICE, escape_tags
from engram.recall.context.layout.response_items import Item
from engram.recall.context.layout.token_costs import TokenCosts
from engram.recall.context.packing.response import build_memory_item
from engram.recall.search_types import SearchHit
from engram.recall.text.masking import MASK

FRAME_TOKENS: Final = 90
"""For the tags, and the notes after them."""

PassageKey = tuple[int, str]
"""The log index and the id of a passage."""


class Shown(NamedTuple):
    """What the model has."""

    texts: Mapping[MessageKey, str] = {}
    whole: frozenset[MessageKey] = frozenset()
    passages: frozenset[PassageKey] = frozenset()

    @classmethod
    def of_hits(cls, hits: Sequence[SearchHit], passages: Iterable[PassageKey] = ()) -> Self:
        """Return it for these lines."""
        whole = frozenset(message_key(hit.message) for hit in hits if not hit.left_out_tokens)
        return cls({message_key(hit.message): hit.message.text for hit in hits}, whole, frozenset(passages))

    @property
    def fingerprint(self) -> int:
        """Stands for it in the key of a cache."""
        return hash((frozenset(self.texts.items()), self.whole, self.passages))

    def union(self, other: "Shown") -> "Shown":
        """Return both together."""
        return Shown({**self.texts, **other.texts}, self.whole | other.whole, self.passages | other.passages)

    def has(self, message: MessageRow) -> bool:
        """Return whether a message, or an excerpt of one, would say nothing new."""
        key = message_key(message)
        return key in self.whole or message.text in self.texts.get(key, "")


class Result(NamedTuple):
    """What the model gets for a call."""

    text: str
    tokens: int
    items: Sequence[Item] = ()
    shown: Shown = Shown()
    degraded: bool = False
    later_text: str = ""
    """For later turns, if `text` refers to lines that only its own turn is sure to have."""


class Page:
    """The lines of one result: passages, and then messages in order of time."""

    def __init__(
        self, tokens_max: int, shown: Shown, tokens: TokenCounter, time_zone: tzinfo, hours_from_ms: int | None
    ) -> None:
        self.shown = shown
        self.free_tokens = tokens_max - FRAME_TOKENS
        self.notes: list[str] = []
        self._later_notes: dict[str, str] = {}
        self._costs = TokenCosts(tokens)
        self._time_zone = time_zone
        self._hours_from_ms = hours_from_ms
        self._hits: dict[MessageKey, SearchHit] = {}
        self._days: set[str] = set()
        self._passages: list[tuple[str, Item]] = []

    def add_messages(self, hits: Iterable[SearchHit]) -> bool:
        """Add all that are new or longer than before, and return True; or none, if they do not fit together."""
        by_length = sorted(hits, key=lambda hit: len(hit.message.text))
        new = {message_key(hit.message): hit for hit in by_length if self._is_new(hit.message)}
        days = {self._format_day(hit) for hit in new.values()} - self._days
        cost = sum(map(self._costs.count_heading, days)) + sum(self.count_line(hit.message) for hit in new.values())
        cost -= sum(self.count_line(self._hits[key].message) for key in new if key in self._hits)
        if new and cost > self.free_tokens:
            return False
        self.free_tokens -= cost
        self._hits |= new
        self._days |= days
        return True

    def add_passage(self, prefix: str, item: Item, reserved_tokens: int) -> bool:
        """Add a passage, and return True, if that leaves `reserved_tokens`."""
        cost = self._costs.count_line(escape_tags(prefix), escape_tags(item.text or ""))
        if cost > self.free_tokens - reserved_tokens:
            return False
        self.free_tokens -= cost
        self._passages.append((prefix, item))
        return True

    def note_shown(self, note: str, subject: str) -> None:
        """Add a note that the model has `subject` already. Later turns lack this one's block, and are told so instead."""
        self.notes.append(note)
        self._later_notes[note] = f"Not shown here: {subject}. Call again if you need that."

    def __contains__(self, key: object) -> bool:
        return key in self._hits

    def count_line(self, message: MessageRow) -> int:
        """Return what a message costs, without its date."""
        return self._costs.count_line(escape_tags(_format_prefix(message)), escape_tags(message.text))

    def render(self) -> Result:
        """Return the result. Its lines have the tags of the memory block, so a model's copy of them is not recalled."""
        hits = sorted(self._hits.values(), key=lambda hit: (hit.message.when_ms, *message_key(hit.message)))
        self._passages.sort(key=lambda line: (line[1].file, line[1].index, int(line[1].id.rpartition("-")[2])))
        sections = [render.TextSection(render.FILES_HEADING, [(at, item.text or "") for at, item in self._passages])]
        sections += [
            render.TextSection(day, [(_format_prefix(hit.message), hit.message.text) for hit in group])
            for day, group in groupby(hits, self._format_day)
        ]
        lines = escape_tags("\n".join(section.text for section in sections if section.lines))
        text = _format_result(lines, self.notes)
        passages = [item for _, item in self._passages]
        shown = Shown.of_hits(hits, ((item.index, item.id) for item in passages if not item.left_out_tokens))
        result = Result(text, self._costs.count(text), [*passages, *map(build_memory_item, hits)], shown)
        if not self._later_notes:
            return result
        later_notes = [self._later_notes.get(note, note) for note in self.notes]
        return result._replace(later_text=_format_result(lines, later_notes))

    def _is_new(self, message: MessageRow) -> bool:
        added = self._hits.get(message_key(message))
        return not self.shown.has(message) and (added is None or len(added.message.text) < len(message.text))

    def _format_day(self, hit: SearchHit) -> str:
        day = render.format_message_date(hit.message, self._time_zone)
        if render.has_hour(hit.message, self._hours_from_ms):
            return f"[{day} {render.format_time_of_day(hit.message.when_ms, self._time_zone)}]"
        return f"[{day}]"


def _format_result(lines: str, notes: Sequence[str]) -> str:
    closing = " ".join([*notes, MASK_NOTICE] if MASK in lines else notes)
    return f"<{MEMORY_TAG}>\n{lines}\n</{MEMORY_TAG}>\n{closing}".rstrip() if lines else closing


def _format_prefix(message: MessageRow) -> str:
    return f"{render.format_reference(message_key(message))} {render.format_speaker(message)}: "
