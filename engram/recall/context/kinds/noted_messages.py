"""What notes add to their messages: keys to find them by, their meaning where it is unclear, and a mark where they are outdated. Pure."""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Sequence
from datetime import tzinfo
from typing import Final

from msgspec.structs import replace

from engram.learning.notes import TEXT_CHARACTERS_MAX, NoteKind, NoteSet, StoredNote
from engram.projections.primary.rows import MessageKey, message_key
from engram.recall.context.layout.render import format_message_date
from engram.recall.hits.search_types import SearchHit
from engram.recall.ranking.search_keys import MessageKeys, SearchKey
from engram.recall.text.terms import count_terms, extract_query_terms, split_words

FRAME_TERMS: Final = 2
"""A note that only rewords its message still has two words of its own: "the user", and a verb."""

DELICATE_KINDS: Final[frozenset[NoteKind]] = frozenset({"health", "people"})
"""Health and other people are delicate. The profile decides when they are shown."""


class NotedMessages:
    """The messages of one owner that have notes."""

    def __init__(self, notes: NoteSet) -> None:
        keys: defaultdict[MessageKey, list[SearchKey]] = defaultdict(list)
        self._changes: dict[MessageKey, dict[str, StoredNote]] = {}
        """By the key of a message: the current notes of other messages that replaced its notes."""
        self.ended_wishes: Counter[MessageKey] = Counter()
        """The characters of a message that say a wish which has ended, or that end one."""
        self._unlisted: defaultdict[MessageKey, list[str]] = defaultdict(list)
        """The texts of a message's current notes that are in no profile."""
        self._meanings: dict[MessageKey, str] = {}
        self.outdated: set[MessageKey] = set()
        """The messages with a note that is replaced."""
        self.delicate: set[MessageKey] = set()
        self.wish_quotes: dict[MessageKey, list[str]] = {}
        for stored in notes.with_repeats:
            key, note, successor = message_key(stored.message), stored.note, notes.current_successor(stored)
            self._record_for_admission(stored, is_replaced=successor is not None)
            if successor is None and note.kind != "wish":  # wishes have a section of their own
                version = (stored.record.session_key, stored.record.name, stored.record.log_index)
                keys[key] += (SearchKey(stored.note_id, text, version) for text in (note.text, *note.cues))
            if successor is None and note.kind == "other":
                self._unlisted[key].append(note.text)
            elif successor is not None and message_key(successor.message) != key:
                self._changes.setdefault(key, {})[successor.note_id] = successor
        self.search_keys = MessageKeys(_name_owner(notes), keys) if keys else None

    def _record_for_admission(self, stored: StoredNote, *, is_replaced: bool) -> None:
        key = message_key(stored.message)
        note = stored.note
        if note.kind == "wish":
            self.wish_quotes.setdefault(key, []).append(note.quote)
        elif is_replaced:
            self.outdated.add(key)
        elif note.kind in DELICATE_KINDS:
            self.delicate.add(key)
        if note.kind == "wish" and (note.ends or is_replaced):
            self.ended_wishes[key] += len(note.quote)

    def find_changes(self, key: MessageKey) -> Collection[StoredNote]:
        """Return the current notes that replaced those of a message."""
        return self._changes[key].values() if key in self._changes else ()

    def annotate(
        self, memories: Sequence[SearchHit], time_zone: tzinfo, count_tokens: Callable[[str], int]
    ) -> Sequence[SearchHit]:
        """Return the memories, each outdated one with its change at the end of its text, so that no budget can separate the two.

        An assistant's reply may repeat the old value, so it gets the change if the user's message is not among the memories.
        A match that is unclear by itself, such as "yes, all of it", gets its notes.
        """
        if not (self._changes or self._unlisted):
            return memories
        shown = {message_key(hit.message) for hit in memories}
        marked: list[SearchHit] = []
        for hit in memories:
            message, key = hit.message, message_key(hit.message)
            if message.role == "assistant" and (request := (message.session_key, message.ordinal - 1)) not in shown:
                key = request
            addition = self._describe_meaning(hit) if hit.reason == "match" and key in self._unlisted else ""
            for change in self.find_changes(key):
                addition += f" [changed on {format_message_date(change.message, time_zone)}: {change.note.text}]"
            # The conversation is shown word for word.
            if addition and (hit.characters_max or hit.reason in {"guess", "plea"}):
                text = message.text + addition
                marked.append(replace(hit, message=message._replace(text=text, tokens=count_tokens(text)), uncut=None))
            else:
                marked.append(hit)
        return marked

    def _describe_meaning(self, hit: SearchHit) -> str:
        """Return those notes of a user's whole message that owe most of their words to other messages."""
        key = message_key(hit.message)
        if hit.left_out_tokens is not None or key not in self._unlisted:
            return ""
        if key not in self._meanings:
            said = count_terms(split_words(hit.message.text), ()).counts.keys()
            terms = {
                text: set(extract_query_terms(text, words_max=TEXT_CHARACTERS_MAX).values())
                for text in self._unlisted[key]
            }
            self._meanings[key] = "".join(
                f" [note: {text}]" for text, each in terms.items() if len(each - said) - FRAME_TERMS > len(each & said)
            )
        return self._meanings[key]


def _name_owner(notes: NoteSet) -> str:
    session = notes.notes[0].session
    return f"session {session.session_key}" if session.user_id is None else f"user {hash(session.user_id)}"
