r"""Removes ChatGPT's own markup from its answers: sources, names, formulas and pictures, between private-use characters.

    \ue200cite\ue202turn0search3\ue201             a source: its title, where the message has one, else nothing
    \ue200entity\ue202["people","Ann",0]\ue201      a name
    \ue200url\ue202the timetable\ue202https://...\ue201

Programs that save an export again may lose the private-use characters, and older answers have marks of other kinds.
"""

import json
import re
from collections.abc import Mapping
from typing import Any, Final

from engram.import_export.importers.conversation import as_dict, as_list, sanitize_text

_MARK_START: Final = "\ue200"
_MARK: Final = re.compile("( ?)\ue200([a-z_]*)\ue202?([^\ue200\ue201]*)(?:\ue201|$|(?=\ue200))")
_MARK_SEPARATOR: Final = "\ue202"
_LEFTOVER_MARKS: Final = re.compile("[\ue200-\ue206]")

_LABELLED_KINDS: Final = frozenset({"url", "link_title", "navlist"})
"""Kinds of marks that begin with the text that was shown."""

_PLAIN_CITATION: Final = re.compile(
    r" ?(?:file|mem)?cite(?:turn\d+[a-z]+\d+)+"
    r"| ?【\d+(?::\d+)?†[^【】\n]{0,200}】"
    r"| ?:contentReference\[oaicite:\d+\](?:\{index=\d+\})?"
)
"""Sources without private-use characters around them."""

_PLAIN_ENTITY: Final = re.compile(r'entity(\["[a-z_]+","(?:[^"\\\n]|\\.)+",[^][\n]*\])')


def strip_markup(text: str, metadata: Mapping[str, Any]) -> str:
    """Return an answer as its reader saw it; `metadata` is that of the message."""
    if _MARK_START in text:
        display_texts = _display_texts_by_mark(metadata)
        text = _MARK.sub(lambda mark: _render_mark(mark, display_texts), text)
    text = _LEFTOVER_MARKS.sub("", text)
    if "†" in text or "cite" in text:
        text = _PLAIN_CITATION.sub("", text)
    return _PLAIN_ENTITY.sub(lambda entity: _extract_entity_name(entity[1]), text) if 'entity["' in text else text


def _display_texts_by_mark(metadata: Mapping[str, Any]) -> Mapping[str, str]:
    """Return the text that was displayed for each mark, as far as the metadata has it."""
    references = map(as_dict, as_list(metadata.get("content_references")))
    return {sanitize_text(each.get("matched_text")): sanitize_text(each.get("alt")).strip() for each in references}


def _render_mark(mark: re.Match[str], display_texts: Mapping[str, str]) -> str:
    before, kind, content = mark.groups()
    parts = content.split(_MARK_SEPARATOR)
    if kind == "entity" or kind.endswith("_entity"):
        word = _extract_entity_name(content)
    elif kind in _LABELLED_KINDS:
        word = parts[0].strip()
    elif kind == "genui":
        word = _extract_formula(_try_parse_json(content))
    else:
        word = display_texts.get(mark[0].removeprefix(" "), "")
    return before + word if word else ""


def _extract_entity_name(content: str) -> str:
    """Return the name in `["people","Ann",0]`."""
    value = _try_parse_json(content)
    if isinstance(value, list):
        names = [each for each in value if isinstance(each, str)]
        return names[1] if len(names) > 1 else "".join(names)
    return "" if value is not None else content


def _extract_formula(value: object) -> str:
    """Return the text called `content` in what describes a formula."""
    inner = map(as_dict, [value, *as_dict(value).values()])
    return next(filter(None, (sanitize_text(each.get("content")) for each in inner)), "")


def _try_parse_json(content: str) -> object:
    try:
        return json.loads(content)
    except ValueError, RecursionError:
        return None
