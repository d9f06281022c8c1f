"""Documents that an assistant writes beside a conversation: canvases and artifacts. Each becomes a message with its last text."""

import re
from collections import deque
from collections.abc import Iterator, Sequence
from typing import Final

from engram.import_export.importers.conversation import ForeignMessage, named

CHANGES_LOST: Final = "changes of documents that do not fit their text"

_WHOLE: Final = frozenset({".*", ".+", r"[\s\S]*", r"[\s\S]+", r"(.|\n)*", "^.*$", r"^[\s\S]*$", "(?s).*", "(?s)^.*$"})
_ANY: Final = re.compile(r"((?:\.|\[\\s\\S\]|\[\\S\\s\]|\(\.\|\\n\))[*+]\??)")
"""Wildcards in a pattern."""

_FLAGS: Final = re.compile(r"^\(\?[a-z]+\)")
_ESCAPED: Final = re.compile(r"\\([^a-zA-Z0-9])")
_SPECIAL: Final = re.compile(r"[][(){}*+?|^$\\]")
_LINE_ENDS: Final = {r"\n": "\n", r"\t": "\t"}


class Document:
    """A document as it is at some point of the conversation."""

    def __init__(self, title: str, text: str) -> None:
        self.title = title
        self.text = text
        self.place = 0
        """Number of messages before its last change."""
        self.at_ms: int | None = None
        self.lost = 0
        """Changes that could not be made."""


class Documents:
    """The documents of one conversation."""

    def __init__(self) -> None:
        self._held: dict[str, Document] = {}
        self._lost = 0
        """Changes of unknown documents."""

    @property
    def lost(self) -> int:
        """Changes that could not be made."""
        return self._lost + sum(document.lost for document in self._held.values())

    def write(self, key: str, title: str, text: str, place: int, at_ms: int | None) -> None:
        """Set the whole text of a document."""
        known = self._held.pop(key, None)
        document = self._held[key] = Document(title or (known.title if known else ""), text)
        document.place, document.at_ms, document.lost = place, at_ms, known.lost if known else 0

    def change(self, key: str, old: str, new: str, place: int, at_ms: int | None, *, everywhere: bool = False) -> None:
        """Replace `old` by `new`."""
        document = self._held.get(key)
        if document is None:
            self._lost += 1
        elif not old or old not in document.text:
            document.lost += 1
        else:
            text = document.text.replace(old, new, -1 if everywhere else 1)
            self.write(key, document.title, text, place, at_ms)

    def newest(self) -> str:
        """Return the key of the document that was changed last; nothing when there is none."""
        return next(reversed(self._held), "")

    def text_of(self, key: str) -> str:
        """Return the text of a document as it is now."""
        document = self._held.get(key)
        return "" if document is None else document.text

    def drop(self, key: str) -> None:
        """Forget a document that nobody was shown."""
        self._held.pop(key, None)

    def among(self, messages: Sequence[ForeignMessage]) -> Sequence[ForeignMessage]:
        """Return the messages with the documents between them.

        Their ids depend on the text: a later export with a changed document adds another message.
        """
        waiting = deque(sorted(self._held.items(), key=lambda each: each[1].place))
        merged: list[ForeignMessage] = []
        for place, message in enumerate(messages):
            while waiting and waiting[0][1].place <= place:
                merged += _said(*waiting.popleft())
            merged.append(message)
        return [*merged, *(message for each in waiting for message in _said(*each))]


def _said(key: str, document: Document) -> Iterator[ForeignMessage]:
    text = "\n\n".join(filter(None, (document.title, document.text)))
    if document.text.strip():
        yield ForeignMessage(
            message_id=named("", "document", key, text), role="assistant", text=text, at_ms=document.at_ms
        )


def found_by(pattern: str, text: str) -> str | None:
    """Return the first match of a regular expression; None if there is none, or if it has more than literal texts and wildcards.

    Assistants hardly write other patterns, and matching one from a file could take for ever.
    """
    if pattern in _WHOLE:
        return text
    first, *others = _ANY.split(_FLAGS.sub("", pattern).removeprefix("^"))
    pieces = [_literal(first), *map(_literal, others[1::2])]
    if None in pieces or not any(pieces):
        return None
    start = 0 if not first else text.find(pieces[0] or "")
    end = start + len(pieces[0] or "")
    for between, piece in zip(others[::2], pieces[1:], strict=True):
        at = len(text) if not piece else text.find(piece, end) if between.endswith("?") else text.rfind(piece, end)
        start, end = min(start, at), at + len(piece or "")
    return text[start:end] if start >= 0 else None


def _literal(piece: str) -> str | None:
    for escape, character in _LINE_ENDS.items():
        piece = piece.replace(escape, character)
    if _SPECIAL.search(_ESCAPED.sub("", piece)):
        return None
    return _ESCAPED.sub(r"\1", piece)
