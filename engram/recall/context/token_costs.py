"""What the lines of a context cost in tokens, exactly. Pure.

cl100k_base splits a text before a space that follows something else, and after the last of several line breaks. So the
cost of a line is that of its prefix and that of its text between a space and a line break, and the costs of lines add up
to that of the whole text. Token counts stored with messages are not used: they may be wrong.
"""

from collections.abc import Sequence

from engram.inference.tokens import LINE_CHARACTERS_MAX, TokenCounter
from engram.recall.context.render import LINE_JOINER, SECTION_JOINER, Section, inside


class Costs:
    """Token costs of the lines of one context. Each line is counted once; most were already counted for an earlier context."""

    def __init__(self, tokens: TokenCounter) -> None:
        self._tokens = tokens
        self._texts, self._prefixes = tokens.lines()
        self._long: dict[str, int] = {}
        """Costs of texts that are too long for the shared cache."""

    def heading(self, heading: str) -> int:
        """Return the cost of a heading with the line break after it."""
        return self._tokens.count(heading + LINE_JOINER)

    def prefix(self, prefix: str) -> int:
        """Return the cost of a prefix without the space at its end: that counts with the text."""
        tokens = self._prefixes.get(prefix)
        if tokens is None:
            tokens = self._prefixes[prefix] = self._tokens.count(prefix[:-1])
        return tokens

    def text(self, text: str) -> int:
        """Return the cost of a text in its line, between a space and the line break, its further lines indented."""
        known = self._texts if len(text) <= LINE_CHARACTERS_MAX else self._long
        tokens = known.get(text)
        if tokens is None:
            tokens = known[text] = self._tokens.count_line(inside(text))
        return tokens

    def line(self, prefix: str, text: str) -> int:
        """Return the cost of a line with the line break after it."""
        before, tokens = self._prefixes.get(prefix), self._texts.get(text)  # a context asks for some seventy lines
        return (self.prefix(prefix) if before is None else before) + (self.text(text) if tokens is None else tokens)

    def sections(self, sections: Sequence[Section]) -> list[int]:
        """Return what each section costs in the text that they make, the joiner to the next one included."""
        last = max((place for place, section in enumerate(sections) if section.lines), default=-1)
        return [
            self._section(section, "" if place == last else SECTION_JOINER) if section.lines else 0
            for place, section in enumerate(sections)
        ]

    def _section(self, section: Section, ending: str) -> int:
        lines = sum([self.line(prefix, text) for prefix, text in section.lines])
        return self.heading(section.heading) + lines + self._tokens.count_ending(inside(section.lines[-1][1]), ending)
