"""The search index of one namespace: a row for each document, replaced when the document changes.

It is kept in memory only. Its rows are numbered as they are added, so a number is never used for two versions.
"""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from engram.inference.embedder import LocalEmbedder
from engram.projections.primary.rows import MessageRow, RecallDelta, RecordRow
from engram.recall.documents.texts import extract_document_texts
from engram.recall.index.builtin_vectors import embed_rows
from engram.recall.index.removal import remove_rows
from engram.recall.index.session import SessionIndex


class IndexedVersion(NamedTuple):
    """The version of a document that the index has."""

    slot: int
    ordinal: int
    """Its row; -1 if it is not searchable."""


class DocumentIndex:
    """The search index of one namespace. Only one thread may use it at a time."""

    def __init__(self, labels: Sequence[str] = ()) -> None:
        """`labels`: those of the namespace, by which its documents are found, too."""
        self._labels = labels
        self.rows = SessionIndex.empty()
        self.versions: dict[str, IndexedVersion] = {}
        """By the name of the record."""
        self._names: dict[int, str] = {}
        """By the ordinal of a row."""
        self.applied_index = 0
        """The index contains all changes of the namespace up to this log index."""
        self.last_slot = 0
        """The latest version that it has seen."""
        self._next_ordinal = 0

    @property
    def size_bytes(self) -> int:
        """Memory held."""
        return self.rows.size_bytes + 300 * len(self.versions)

    def document_at(self, row: int) -> tuple[str, int]:
        """Return the name of the document at a position of `rows`, and the slot of its version."""
        name = self._names[int(self.rows.rows.ordinals[row])]
        return name, self.versions[name].slot

    def forget(self, names: Collection[str]) -> None:
        """Take out documents that were deleted."""
        self._remove_versions([self.versions.pop(name) for name in names if name in self.versions])

    def fold(self, records: Sequence[RecordRow], embedder: LocalEmbedder) -> None:
        """Add new versions of documents, in the order of their slots, in place of those that they replace."""
        self._remove_versions([self.versions[row.name] for row in records if row.name in self.versions])
        texts: dict[int, Sequence[str]] = {}
        messages: list[MessageRow] = []
        for row in records:
            row_texts = extract_document_texts(row)
            self.versions[row.name] = IndexedVersion(row.slot, self._next_ordinal if row_texts else -1)
            self.last_slot = max(self.last_slot, row.slot)
            if row_texts:
                texts[self._next_ordinal] = row_texts
                self._names[self._next_ordinal] = row.name
                name_texts = (*self._labels, row.key) if row.paths is None else ()
                messages.append(_to_message_row(row, self._next_ordinal, [*name_texts, *row_texts]))
                self._next_ordinal += 1
        self.rows.fold(RecallDelta(messages, embed_rows(texts, embedder)))

    def _remove_versions(self, versions: Sequence[IndexedVersion]) -> None:
        ordinals = [version.ordinal for version in versions if version.ordinal >= 0]
        for ordinal in ordinals:
            del self._names[ordinal]
        if ordinals:
            remaining = remove_rows(self.rows, ordinals)
            assert remaining is not None, "documents have no speakers"
            self.rows = remaining


def _to_message_row(row: RecordRow, ordinal: int, texts: Sequence[str]) -> MessageRow:
    """Return a document as a message for the index: a text without a speaker, at the time of the last change."""
    return MessageRow(
        row.session_key, ordinal, "", "system", None, "\n".join(texts), 0, None, row.changed_at_ms, row.log_index, {}, "done"
    )  # fmt: skip
