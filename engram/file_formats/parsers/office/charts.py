"""Rewrites the charts of Word and PowerPoint files, whose saved values anydoc reads as a table."""

import re
from contextlib import suppress
from datetime import date, timedelta
from typing import Final
from xml.etree.ElementTree import Element

from engram.file_formats.parsers.office.marks import Unread
from engram.file_formats.parsers.office.package import Package, build_element, find, get_attribute

POINTS_MAX: Final = 100_000
_LITERALS: Final = re.compile(r'"[^"]*"|\[[^\[\]]*\]|\\.')


def rewrite_charts(package: Package, owner_path: str, unread: Unread) -> None:
    """Give each value its category and its unit, and count the charts of a part that are no such table."""
    unread["charts"] += len(package.find_related(owner_path, "chartEx"))
    for path in package.find_related(owner_path, "chart"):
        root = package.read(path)
        series = list(root.iter("c:ser"))
        date_base = date(1904, 1, 1) if get_attribute(root, "c:date1904", "val") == "1" else date(1899, 12, 30)
        for data in (child for each in series for child in each if child.tag in {"c:cat", "c:val"}):
            data[:] = [build_element("c:v", text=text) for text in _read_points(data, date_base)]
        unread["charts"] += all(find(each, "c:cat", "c:v") is None for each in series)
        package.write(path, root)


def _read_points(data: Element, date_base: date) -> list[str]:
    """Return a text for each position: anydoc would move the values up into the gaps."""
    code = _LITERALS.sub("", next((each.text or "" for each in data.iter("c:formatCode")), "")).lower()
    levels = [
        {int(point.get("idx", index)): point.findtext("c:v", "") for index, point in enumerate(level.iter("c:pt"))}
        for level in list(data.iter("c:lvl")) or [data]
    ]
    groups, texts = [""] * len(levels[1:]), []
    for index in range(min(max(levels[0], default=-1) + 1, POINTS_MAX)):
        groups = [level.get(index, group) for level, group in zip(levels[1:], groups, strict=True)]
        texts.append(" ".join([*reversed(groups), _format_value(levels[0].get(index, ""), code, date_base)]))
    return texts


def _format_value(text: str, code: str, date_base: date) -> str:
    with suppress(ValueError, OverflowError):
        if "%" in code:
            return f"{float(text) * 100:.12g}%"
        if "y" in code or "d" in code:
            return (date_base + timedelta(days=float(text))).isoformat()
        if code:
            return f"{float(text):.15g}"
    return text
