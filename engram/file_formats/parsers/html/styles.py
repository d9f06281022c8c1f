"""Reads the little of CSS that changes what words say: hidden, raised, lowered and struck text, and symbol fonts.

Of style sheets only the rules for one class or id count. Text is hidden only if no other rule may show it.
"""

import re
from collections.abc import Iterable
from typing import Final

from engram.file_formats.parsers.html.tree import Element

_EFFECTS: Final = {
    "hidden": r"(?:display\s*:\s*none|visibility\s*:\s*hidden)",
    "sup": r"vertical-align\s*:\s*super",
    "sub": r"vertical-align\s*:\s*sub",
    "struck": r"text-decoration(?:-line)?\s*:[\w\s]{0,40}line-through",
    "symbol": r"""font-family\s*:\s*["']?symbol\b""",
}
_EFFECT: Final = re.compile(
    "|".join(rf"(?<![\w-])(?P<{name}>{each})" for name, each in _EFFECTS.items()), re.IGNORECASE
)
_SHOWN: Final = re.compile(r"display\s*+:\s*+(?!none)|visibility\s*+:\s*+visible", re.IGNORECASE)
_COMMENT: Final = re.compile(r"/\*.*?(?:\*/|\Z)|<!--|-->", re.DOTALL)
_TOKEN: Final = re.compile(r"([^{}]*+)([{}]|\Z)")
_SIMPLE_SELECTOR: Final = re.compile(r"\s*+(?:span|p|div)?([.#][\w-]++)\s*+")
_NAME: Final = re.compile(r"[.#][\w-]+")

_TAG_EFFECTS: Final = {"sup": "sup", "sub": "sub", "s": "struck", "strike": "struck", "del": "struck"}


class Styles:
    """The style sheets of a page."""

    def __init__(self, style_sheets: Iterable[str]) -> None:
        self._effects: dict[str, set[str]] = {}
        self._shown: set[str] = set()
        selectors: list[str] = []
        for text, brace in _TOKEN.findall(_COMMENT.sub("", "".join(style_sheets))):
            if brace == "{":
                selectors.append(text)
            elif selectors:
                self._add_rule(selectors.pop(), text, is_conditional=bool(selectors))

    def list_effects(self, element: Element) -> set[str]:
        """Return what an element does to its text, as keys of `_EFFECTS`."""
        attributes = element.attributes
        effects = {_TAG_EFFECTS[element.tag]} if element.tag in _TAG_EFFECTS else set()
        if not attributes:
            return effects
        names = [f"#{attributes.get('id')}", *(f".{name}" for name in attributes.get("class", "").split())]
        effects.update(*(self._effects.get(name, ()) for name in names))
        style = attributes.get("style", "")
        if not self._shown.isdisjoint(names) or _SHOWN.search(style):
            effects.discard("hidden")
        if attributes.get("hidden", "until-found") != "until-found":
            effects.add("hidden")
        if attributes.get("face", "").lower() == "symbol":
            effects.add("symbol")
        return effects | _parse_effects(style)

    def _add_rule(self, selectors: str, declarations: str, *, is_conditional: bool) -> None:
        if _SHOWN.search(declarations):
            self._shown.update(_NAME.findall(selectors))
        if not is_conditional and (effects := _parse_effects(declarations)):
            for match in filter(None, map(_SIMPLE_SELECTOR.fullmatch, selectors.rpartition(";")[2].split(","))):
                self._effects.setdefault(match[1], set()).update(effects)


def _parse_effects(declarations: str) -> set[str]:
    return {match.lastgroup or "" for match in _EFFECT.finditer(declarations)}
