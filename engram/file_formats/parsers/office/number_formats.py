"""Rewrites Excel's number formats, so that anydoc shows a value with its sign and with the look of its cell."""

import re
from collections.abc import Mapping
from typing import Final

from engram.file_formats.parsers.office import marks
from engram.file_formats.parsers.office.marks import Look

_BUILT_IN: Final = {
    **dict(enumerate(["General", "0", "0.00", "#,##0", "#,##0.00"])),
    **dict(enumerate(["0%", "0.00%", "0.00E+00", "# ?/?", "# ??/??"], start=9)),
    **dict.fromkeys([*range(14, 18), *range(27, 32), 34, 35, 36, *range(50, 59)], "yyyy-mm-dd"),
    **dict.fromkeys([*range(18, 22), 32, 33, 45, 47], "h:mm:ss"),
    **dict.fromkeys([5, 6, 37, 38, 41, 42], "#,##0;(#,##0)"),
    **dict.fromkeys([7, 8, 39, 40, 43, 44], "#,##0.00;(#,##0.00)"),
    22: "yyyy-mm-dd h:mm",
    46: "[h]:mm:ss",
    48: "##0.0E+0",
}
"""ECMA-376, 18.8.30. anydoc writes all dates and times alike, and the currency of 5 to 8 depends on the reader's system."""

_TOKEN: Final = re.compile(r'"[^"]*"?|\[[^\]]*\]?|[\\_*].|general|am/pm|a/p|e[+-]|.', re.IGNORECASE | re.DOTALL)
_KNOWN_CHARACTER: Final = re.compile(r"[\d#?.,%@$\-+():/ ymdhs]", re.IGNORECASE | re.ASCII)
_NUMERALS: Final = re.compile(r"\[(?:DBNum|NatNum|~)", re.IGNORECASE)
_HEADER_CODE: Final = re.compile(r'&(?:"[^"]*"|K[\w+-]{6}|\d+|.)')
_HEADER_TEXTS: Final = {"&&": "&", "&P": marks.PAGE_NUMBER, "&N": marks.PAGE_NUMBER, "&L": "\n", "&C": "\n", "&R": "\n"}


def rewrite_format(format_id: int, custom_codes: Mapping[int, str], look: Look) -> str:
    """Return the code for a style of cells."""
    sections: list[list[str]] = [[]]
    for token in _TOKEN.findall(custom_codes.get(format_id) or _BUILT_IN.get(format_id, "General")):
        if token == ";":  # noqa: S105 - not a password
            sections.append([])
        elif not _NUMERALS.match(token):
            # At one bare letter or "€" anydoc drops the whole format, and shows 7.5% as 0.075.
            sections[-1].append(token if len(token) > 1 or _KNOWN_CHARACTER.match(token) else f"\\{token}")
    if len(sections) > 1 and _hides_minus(sections[0], sections[1]):
        sections[1].insert(0, "-")
    if look != marks.PLAIN and len(sections) < 4 and "@" not in sections[-1]:  # noqa: PLR2004 - the fourth is for text
        sections.append(["@"])
    return ";".join(_apply_look("".join(section), look) for section in sections)


def read_margin(code: str) -> str:
    """Return the text of a sheet's header or footer."""
    return _HEADER_CODE.sub(lambda match: _HEADER_TEXTS.get(match[0], ""), code)


def _apply_look(section: str, look: Look) -> str:
    return f'"{look.mark}"{section}"{marks.PLAIN.mark}"' if section and look != marks.PLAIN else section


def _hides_minus(positive: list[str], negative: list[str]) -> bool:
    """Return whether nothing but a colour tells a negative number from a positive one."""
    if any(token.startswith(("[<", "[>", "[=")) for token in positive + negative):
        return False  # with conditions, anydoc writes the minus itself
    has_number = any(token.lower() in {"0", "#", "?", "general"} for token in negative)
    return has_number and _find_signs(negative) <= _find_signs(positive) - set("-(")


def _find_signs(section: list[str]) -> set[str]:
    shown = (token for token in section if token[0] not in "[_*" and token.lower() not in {"general", "e+", "e-"})
    return set("".join(shown)) - set('0#?.,"\\ ')
