"""Marks the raised and lowered text of an e-book, which anydoc runs into the number before it."""

import re
from typing import Final

from engram.file_formats.parsers.office.marks import PLAIN, Look, Source, Unread
from engram.file_formats.parsers.office.package import Package

_SCRIPT_TAG: Final = re.compile(rb"<(/?su[bp])(?:\s[^<>]*+)?(?<!/)>")
_LOOKS: Final = {b"sup": Look("super"), b"sub": Look("sub")}


def rewrite(data: bytes, _unread: Unread) -> Source:
    """Return the book with marks."""
    package = Package(data)
    for path, content in package.parts.items():
        package.parts[path] = _SCRIPT_TAG.sub(_add_mark, content)
    return Source(package.to_bytes())


def _add_mark(tag: re.Match[bytes]) -> bytes:
    mark = b"&#%d;" % ord(_LOOKS.get(tag[1], PLAIN).mark)
    return tag[0] + mark if tag[1] in _LOOKS else mark + tag[0]
