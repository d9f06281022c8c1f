"""The index of one owner's files. It never changes, so any thread may read it; an update shares all blocks that it does not touch."""

import sys
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from itertools import accumulate, compress, islice, pairwise, starmap
from typing import Final, NamedTuple

import numpy as np
import numpy.typing as npt

from engram.events import FILES_COLLECTION, record_name
from engram.files.names import normalize_name
from engram.files.passages import TextPassage, format_searched_text, split_passages
from engram.files.records import StoredFile, join_parts, parse_file
from engram.inference.embedder import LocalEmbedder
from engram.inference.tokens import TokenCounter
from engram.projections.primary.record_vectors import EmbeddedRecord
from engram.projections.primary.rows import EmbeddingSpace, RecallDelta, RecordChanges
from engram.recall.index.builtin_vectors import embed_rows
from engram.recall.index.removal import remove_rows
from engram.recall.index.session import SessionIndex
from engram.recall.index.vectors import RowVectors
from engram.recall.line_rows import seal_line_index, view_as_message
from engram.recall.search_types import ModelRows, Passage

BLOCK_PASSAGES: Final = 512
"""A block with fewer takes the next file, too. An update copies one block, and a search visits them all."""

FOLD_PASSAGES: Final = 64
"""Passages that are indexed at once, in some 20 ms."""

PASSAGE_OVERHEAD_BYTES: Final = 300
RECORD_OVERHEAD_BYTES: Final = 200


class PassageBlock(NamedTuple):
    """The passages of some whole files, and their index: the ordinal of a row is the position of its passage."""

    passages: Sequence[Passage]
    rows: SessionIndex
    file_spans: Mapping[str, range]
    """The positions of each file's passages, by its name, in order."""
    file_sizes: npt.NDArray[np.intp]
    """The number of passages of each of these files."""
    base_names: Sequence[str]
    """Their names without folders, normalized and in lower case."""
    size_bytes: int
    """Without `model_rows`."""
    model_rows: ModelRows | None = None


class FileIndex(NamedTuple):
    """The passages of one owner's files."""

    blocks: Sequence[PassageBlock] = ()
    slots: Mapping[str, int] = {}
    """The version of each record that it has seen, by the record's name."""
    file_names: Mapping[str, str] = {}
    """By the name of the head."""
    unreadable: frozenset[str] = frozenset()
    """The heads of versions whose text is not kept any more."""
    applied_index: int = 0
    """It has all changes up to this log index."""

    @property
    def size_bytes(self) -> int:
        """Memory held."""
        model_bytes = sum(block.model_rows.rows.size_bytes for block in self.blocks if block.model_rows)
        return (
            model_bytes + sum(block.size_bytes for block in self.blocks) + RECORD_OVERHEAD_BYTES * (1 + len(self.slots))
        )


class IndexTools(NamedTuple):
    """What building an index takes."""

    embedder: LocalEmbedder
    tokens: TokenCounter
    check_running: Callable[[], None] = lambda: None
    """Called between steps; it can end the work with an exception."""


def remove_files(index: FileIndex, record_names: Collection[str]) -> FileIndex:
    """Return the index without these records, and without the files whose heads are among them."""
    slots, file_names = dict(index.slots), dict(index.file_names)
    for name in record_names:
        slots.pop(name, None)
    removed = {file_names.pop(name) for name in record_names if name in file_names}
    blocks = [
        _remove_from_block(block, removed) if any(name in block.file_spans for name in removed) else block
        for block in index.blocks
    ]
    kept = [block for block in blocks if block.passages]
    return FileIndex(kept, slots, file_names, index.unreadable.difference(record_names), index.applied_index)


def apply_changes(index: FileIndex, changes: RecordChanges, tools: IndexTools) -> FileIndex:
    """Return the index after some changes."""
    added = {row.name: row for row in changes.added}
    index = remove_files(index, {*changes.deleted_names, *added})
    heads = [row for row in changes.added if row.collection == FILES_COLLECTION]
    blocks, unreadable = list(index.blocks), set(index.unreadable)
    open_block = blocks.pop() if blocks and len(blocks[-1].passages) < BLOCK_PASSAGES else None
    builder = _BlockBuilder(open_block, tools)
    for head in heads:
        file = parse_file(head)
        text = None if file is None else join_parts(file, added)
        if file is None or text is None:
            unreadable.add(head.name)
            continue
        builder.add_file(file, text)
        if len(builder.passages) >= BLOCK_PASSAGES:
            blocks.append(builder.build())
            builder = _BlockBuilder(None, tools)
    return FileIndex(
        [*blocks, builder.build()] if builder.passages else blocks,
        {**index.slots, **{name: row.slot for name, row in added.items()}},
        {**index.file_names, **{head.name: head.key for head in heads}},
        frozenset(unreadable),
        index.applied_index,
    )


def build_model_rows(block: PassageBlock, space: EmbeddingSpace, heads: Sequence[EmbeddedRecord]) -> ModelRows | None:
    """Return a block's index with the vectors of its files; None if one of `heads` is of another version than the block has."""
    vectors = RowVectors.empty(space.dimension)
    for span, head in zip(block.file_spans.values(), heads, strict=True):
        matrix = np.frombuffer(head.vectors, "<f2").reshape(-1, space.dimension)
        if (head.record.log_index, len(matrix)) != (block.passages[span.start].log_index, len(span)):
            return None
        vectors.replace(matrix.astype(np.float32), np.array(span))
    rows = block.rows
    return ModelRows(space, SessionIndex(rows.rows, rows.seal_postings(), {space: vectors.chunks}, list(rows.speakers)))


class _BlockBuilder:
    """Adds files to a copy of a block."""

    def __init__(self, block: PassageBlock | None, tools: IndexTools) -> None:
        self.passages = [] if block is None else list(block.passages)
        self._rows = SessionIndex.empty() if block is None else seal_line_index(block.rows, block.passages)
        self._tools = tools

    def add_file(self, file: StoredFile, text: str) -> None:
        passages, first = split_passages(file.name, text, file.head), len(self.passages)
        while batch := list(islice(passages, FOLD_PASSAGES)):
            self._tools.check_running()
            self._add_batch(file, batch, len(self.passages) - first)

    def build(self) -> PassageBlock:
        return _build_block(self.passages, self._rows)

    def _add_batch(self, file: StoredFile, batch: Sequence[TextPassage], first_number: int) -> None:
        """Index passages together with their file's name and their headings."""
        file_hash, rows = record_name(FILES_COLLECTION, file.name)[:16], []
        counts = self._tools.tokens.count_all([passage.text for passage in batch])
        for number, ((text, page, headings), tokens) in enumerate(zip(batch, counts, strict=True), start=first_number):
            passage = Passage(
                kind="files",
                line_id=f"{file_hash}-{number}",
                text=text,
                when_ms=file.at_ms,
                log_index=file.log_index,
                file=file.name,
                page=page,
                headings=headings,
                tokens=tokens,
            )
            searched_text = format_searched_text(file.name, batch[number - first_number])
            rows.append(view_as_message(passage, 0, len(self.passages))._replace(text=searched_text))
            self.passages.append(passage)
        vectors = embed_rows({row.ordinal: [row.text] for row in rows}, self._tools.embedder)
        self._rows.fold(RecallDelta(rows, vectors), with_dates=False)  # the day of the upload says nothing about a text


def _remove_from_block(block: PassageBlock, file_names: Collection[str]) -> PassageBlock:
    is_kept = np.repeat([name not in file_names for name in block.file_spans], block.file_sizes)
    rows = remove_rows(block.rows, np.flatnonzero(~is_kept).tolist())
    assert rows is not None, "passages have no speakers"
    return _build_block(list(compress(block.passages, is_kept.tolist())), rows)


def _build_block(passages: Sequence[Passage], rows: SessionIndex) -> PassageBlock:
    counts = Counter(passage.file for passage in passages)
    spans = dict(zip(counts, starmap(range, pairwise(accumulate(counts.values(), initial=0))), strict=True))
    rows = seal_line_index(rows, passages)
    text_bytes = sum(sys.getsizeof(passage.text) + PASSAGE_OVERHEAD_BYTES for passage in passages)
    base_names = [normalize_name(name).rpartition("/")[2].lower() for name in spans]
    return PassageBlock(
        passages, rows, spans, np.array(list(counts.values()), np.intp), base_names, rows.size_bytes + text_bytes
    )
