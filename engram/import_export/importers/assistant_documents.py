"""Documents that an assistant writes beside a conversation: canvases and artifacts. Each becomes a message with its last text."""

import re
from collections import deque
from collections.abc import Iterator, Sequence
from typing import Final

from engram.import_export.importers.conversation import ForeignMessage, id_or_hash

FAILED_EDITS_REASON: Final = "changes of documents that do not fit their text"

_MATCH_ALL_PATTERNS: Final = frozenset(
    {".*", ".+", r"[\s\S]*", r"[\s\S]+", r"(.|\n)*", "^.*$", r"^[\s\S]*$", "(?s).*", "(?s)^.*$"}
)
_WILDCARD: Final = re.compile(r"((?:\.|\[\\s\\S\]|\[\\S\\s\]|\(\.\|\\n\))[*+]\??)")
"""Wildcards in a pattern."""

_FLAGS: Final = re.compile(r"^\(\?[a-z]+\)")
_ESCAPED: Final = re.compile(r"\\([^a-zA-Z0-9])")
_SPECIAL: Final = re.compile(r"[][(){}*+?|^$\\]")
_LINE_ENDS: Final = {r"\n": "\n", r"\t": "\t"}


class AssistantDocument:
    """A document as it is at some point of the conversation."""

    def __init__(self, title: str, text: str) -> None:
        self.title = title
        self.text = text
        self.position = 0
        """Number of messages before its last change."""
        self.at_ms: int | None = None
        self.failed_edits = 0
        """Changes that could not be made."""


class DocumentTracker:
    """The documents of one conversation."""

    def __init__(self) -> None:
        self._documents: dict[str, AssistantDocument] = {}
        self._unknown_document_edits = 0
        """Changes of unknown documents."""

    @property
    def failed_edits(self) -> int:
        """Changes that could not be made."""
        return self._unknown_document_edits + sum(document.failed_edits for document in self._documents.values())

    def set_text(self, key: str, title: str, text: str, position: int, at_ms: int | None) -> None:
        """Set the whole text of a document."""
        existing = self._documents.pop(key, None)
        document = self._documents[key] = AssistantDocument(title or (existing.title if existing else ""), text)
        document.position, document.at_ms, document.failed_edits = (
            position,
            at_ms,
            existing.failed_edits if existing else 0,
        )

    def replace_text(
        self, key: str, old: str, new: str, position: int, at_ms: int | None, *, everywhere: bool = False
    ) -> None:
        """Replace `old` by `new`."""
        document = self._documents.get(key)
        if document is None:
            self._unknown_document_edits += 1
        elif not old or old not in document.text:
            document.failed_edits += 1
        else:
            text = document.text.replace(old, new, -1 if everywhere else 1)
            self.set_text(key, document.title, text, position, at_ms)

    def newest_key(self) -> str:
        """Return the key of the document that was changed last; nothing when there is none."""
        return next(reversed(self._documents), "")

    def get_text(self, key: str) -> str:
        """Return the text of a document as it is now."""
        document = self._documents.get(key)
        return "" if document is None else document.text

    def drop(self, key: str) -> None:
        """Forget a document that nobody was shown."""
        self._documents.pop(key, None)

    def merge_into_messages(self, messages: Sequence[ForeignMessage]) -> Sequence[ForeignMessage]:
        """Return the messages with the documents between them.

        Their ids depend on the text: a later export with a changed document adds another message.
        """
        waiting = deque(sorted(self._documents.items(), key=lambda each: each[1].position))
        merged: list[ForeignMessage] = []
        for position, message in enumerate(messages):
            while waiting and waiting[0][1].position <= position:
                merged += _document_to_message(*waiting.popleft())
            merged.append(message)
        return [*merged, *(message for each in waiting for message in _document_to_message(*each))]


def _document_to_message(key: str, document: AssistantDocument) -> Iterator[ForeignMessage]:
    text = "\n\n".join(filter(None, (document.title, document.text)))
    if document.text.strip():
        yield ForeignMessage(
            message_id=id_or_hash("", "document", key, text), role="assistant", text=text, at_ms=document.at_ms
        )


def search_simple_pattern(pattern: str, text: str) -> str | None:
    """Return the first match of a regular expression; None if there is none, or if it has more than literal texts and wildcards.

    Assistants hardly write other patterns, and matching one from a file could take for ever.
    """
    if pattern in _MATCH_ALL_PATTERNS:
        return text
    first, *others = _WILDCARD.split(_FLAGS.sub("", pattern).removeprefix("^"))
    pieces = [_unescape_literal(first), *map(_unescape_literal, others[1::2])]
    if None in pieces or not any(pieces):
        return None
    start = 0 if not first else text.find(pieces[0] or "")
    end = start + len(pieces[0] or "")
    for between, piece in zip(others[::2], pieces[1:], strict=True):
        at = len(text) if not piece else text.find(piece, end) if between.endswith("?") else text.rfind(piece, end)
        start, end = min(start, at), at + len(piece or "")
    return text[start:end] if start >= 0 else None


def _unescape_literal(piece: str) -> str | None:
    for escape, character in _LINE_ENDS.items():
        piece = piece.replace(escape, character)
    if _SPECIAL.search(_ESCAPED.sub("", piece)):
        return None
    return _ESCAPED.sub(r"\1", piece)
