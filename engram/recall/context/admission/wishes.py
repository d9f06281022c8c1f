"""Keeps standing instructions out of the memories: their own section has those that hold. Pure."""

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from engram.projections.primary.rows import MessageKey, message_key
from engram.recall.context.admission.lines import Line, Shorten, Verdict, Withhold
from engram.recall.index.session import HAS_INSTRUCTION
from engram.recall.text.instructions import remove_instructions


class Wishes(NamedTuple):
    """The user's instructions, by the keys of their messages."""

    in_force: Mapping[MessageKey, str]
    """Their texts in the section."""
    ended: Collection[MessageKey]
    """Withdrawn, replaced, or meant for another conversation."""
    quotes: Mapping[MessageKey, Sequence[str]]
    """Of those that a model has noted."""
    ended_characters: Mapping[MessageKey, int]
    """How much of a message gives or ends a noted one that no longer holds."""

    def is_listed(self, key: MessageKey | None, text: str) -> bool:
        """Return whether the section has the whole text of a message."""
        return key is not None and self.in_force.get(key) == text

    def check_match(self, line: Line) -> Verdict:
        """Cut an instruction that has ended out of a message."""
        if line.key in self.ended:
            return Shorten(remove_instructions(line.text, ()))
        if line.key is None or line.kind == "conversation":
            return None
        return Withhold() if 2 * self.ended_characters.get(line.key, 0) > len(line.text) else None

    def check_guess(self, line: Line) -> Verdict:
        """Cut any instruction out of a guess. Its short answer would repeat it."""
        if line.key is not None and self._has_instruction(line.key, line.flags):
            return Shorten(remove_instructions(line.text, self.quotes.get(line.key, ())))
        if line.kind == "long_answer" or line.request is None:
            return None
        return Withhold() if self._has_instruction(message_key(line.request.message), line.request.flags) else None

    def _has_instruction(self, key: MessageKey, flags: int) -> bool:
        return bool(flags & HAS_INSTRUCTION) or key in self.quotes
