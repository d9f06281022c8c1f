"""The index of one owner's files. It never changes, so any thread may read it; an update shares all blocks that it does not touch."""

import sys
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import accumulate, chain, compress, islice, pairwise, starmap
from typing import Final, NamedTuple

import numpy as np
import numpy.typing as npt

from engram.events import FILES_COLLECTION, record_name
from engram.files.names import normalize_name
from engram.files.passages import format_searched_text, split_passages
from engram.files.records import StoredFile, join_parts, parse_file
from engram.inference.embedder import LocalEmbedder
from engram.inference.tokens import TokenCounter
from engram.projections.primary.rows import EmbeddingSpace, RecallDelta, RecordChanges, RecordRow
from engram.recall.files.dates import date_passages
from engram.recall.files.turns import Steps
from engram.recall.hits.line_rows import seal_line_index, view_as_message
from engram.recall.hits.search_types import ModelRows, Passage
from engram.recall.index.builtin_vectors import embed_rows
from engram.recall.index.concatenation import concatenate_indexes
from engram.recall.index.embedding_spaces import MultiModelVectors
from engram.recall.index.removal import remove_rows
from engram.recall.index.session import SessionIndex
from engram.recall.index.vectors import Floats
from engram.recall.text.times.parsing import TimeSpan

BLOCK_PASSAGES: Final = 512
"""A block with fewer takes the next file, too. An update copies one block, and a search visits them all."""

FOLD_PASSAGES: Final = 64
"""Passages that are indexed at once, in some 20 ms."""

PASSAGE_OVERHEAD_BYTES: Final = 300
FILE_OVERHEAD_BYTES: Final = 400

PassageFields = tuple[str, int | None, tuple[str, ...], int]
"""The text, page, headings and tokens of a passage."""


class FileDetails(NamedTuple):
    """What a context needs to know of a file besides its passages."""

    passage_count: int = 1
    unread: Mapping[str, int] = {}
    is_replacement: bool = False
    dates: Sequence[tuple[range, TimeSpan]] = ()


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
    text_bytes: int
    """Memory that the passages hold."""
    details_by_name: Mapping[str, FileDetails]
    rows_by_model: Mapping[EmbeddingSpace, ModelRows] = {}
    """Those that were read so far, ..."""
    model_rows: ModelRows | None = None
    """... and in a scope, the ones that rank."""


class FileIndex(NamedTuple):
    """The passages of one owner's files."""

    blocks: Sequence[PassageBlock] = ()
    slots: Mapping[str, int] = {}
    """The version of each head that it has seen, by the head's name."""
    file_names: Mapping[str, str] = {}
    """By the name of the head."""
    unreadable: frozenset[str] = frozenset()
    """The heads of versions whose text is not kept any more."""
    applied_index: int = 0
    """It has all changes up to this log index."""
    last_slot: int = 0
    """The slot of the latest head that it has seen."""
    spellings: Mapping[str, Sequence[str]] = {}
    """The names of files that are not in normal form, by that form."""

    @property
    def size_bytes(self) -> int:
        """Memory held."""
        model_bytes = sum(each.rows.size_bytes for block in self.blocks for each in block.rows_by_model.values())
        block_bytes = sum(block.text_bytes + block.rows.size_bytes for block in self.blocks)
        return model_bytes + block_bytes + FILE_OVERHEAD_BYTES * (1 + len(self.slots))


class IndexTools(NamedTuple):
    """What building an index takes."""

    embedder: LocalEmbedder
    tokens: TokenCounter


def remove_files(index: FileIndex, record_names: Collection[str]) -> Steps[FileIndex]:
    """Return the index without the files whose heads are among these records."""
    slots, file_names, blocks = dict(index.slots), dict(index.file_names), []
    for name in record_names:
        slots.pop(name, None)
    removed = {file_names.pop(name) for name in record_names if name in file_names}
    spellings = dict(index.spellings)
    for form in spellings.keys() & map(normalize_name, removed):
        if kept := [name for name in spellings.pop(form) if name not in removed]:
            spellings[form] = kept
    for block in index.blocks:
        if removed.isdisjoint(block.file_spans):
            blocks.append(block)
        elif not removed.issuperset(block.file_spans):
            yield
            blocks.append(_remove_from_block(block, removed))
    return index._replace(
        blocks=blocks,
        slots=slots,
        file_names=file_names,
        unreadable=index.unreadable.difference(record_names),
        spellings=spellings,
    )


def index_files(
    heads: Sequence[RecordRow], parts: Mapping[str, RecordRow], tools: IndexTools
) -> Steps[dict[str, PassageBlock]]:
    """Return a block for each file whose text is in `parts`, by the name of its head."""
    blocks = {}
    for head in heads:
        file = parse_file(head)
        if file is not None and (text := join_parts(file, parts)) is not None:
            blocks[head.name] = yield from _index_file(head, file, text, tools)
    return blocks


def add_files(index: FileIndex, heads: Sequence[RecordRow], files: Mapping[str, PassageBlock]) -> Steps[FileIndex]:
    """Return the index with files that it does not have, given by the names of their heads. A head without one is unreadable."""
    blocks = list(index.blocks)
    pending = [blocks.pop()] if blocks and len(blocks[-1].passages) < BLOCK_PASSAGES else []
    passage_count = sum(len(block.passages) for block in pending)
    for head in heads:
        if (block := files.get(head.name)) is not None and block.passages:
            pending.append(block)
            passage_count += len(block.passages)
        if pending and (passage_count >= BLOCK_PASSAGES or head is heads[-1]):
            yield
            blocks.append(_concatenate_blocks(pending))
            pending, passage_count = [], 0
    return FileIndex(
        [*blocks, *pending],
        {**index.slots, **{head.name: head.slot for head in heads}},
        {**index.file_names, **{head.name: head.key for head in heads}},
        index.unreadable.union(head.name for head in heads if head.name not in files),
        max([index.applied_index, *(head.log_index for head in heads)]),
        max([index.last_slot, *(head.slot for head in heads)]),
        _add_spellings(index.spellings, [head.key for head in heads]),
    )


def _add_spellings(spellings: Mapping[str, Sequence[str]], names: Sequence[str]) -> Mapping[str, Sequence[str]]:
    spellings = dict(spellings)
    for name in names:
        if (form := normalize_name(name)) != name:
            spellings[form] = [*spellings.get(form, ()), name]
    return spellings


def apply_changes(index: FileIndex, changes: RecordChanges, tools: IndexTools) -> Steps[FileIndex]:
    """Return the index after some changes, which have the parts of their files, too."""
    added = {row.name: row for row in changes.added}
    heads = [row for row in changes.added if row.collection == FILES_COLLECTION]
    index = yield from remove_files(index, {*changes.deleted_names, *added})
    files = yield from index_files(heads, added, tools)
    return (yield from add_files(index, heads, files))


def build_model_rows(
    block: PassageBlock, space: EmbeddingSpace, matrices: Sequence[Floats], log_index: int
) -> ModelRows | None:
    """Return a block's index with the vectors of its files; None if they were cut into other passages.

    A passage that the recall model has left out keeps its built-in vector.
    """
    if list(map(len, matrices)) != block.file_sizes.tolist():
        return None
    rows, matrix = block.rows, np.concatenate(matrices)
    vectors, embedded = MultiModelVectors(rows.chunks if log_index else {}), np.flatnonzero(matrix.any(axis=1))
    vectors.replace(space, matrix[embedded], embedded)
    index = SessionIndex(rows.rows, rows.seal_postings(), vectors.by_space, list(rows.speakers))
    return ModelRows(space, index, log_index, len(embedded))


def build_passages(head: RecordRow, fields: Iterable[PassageFields], first_number: int = 0) -> list[Passage]:
    """Return passages of the file of a head. Those under the same headings share them."""
    file_hash = record_name(FILES_COLLECTION, head.key)[:16]
    paths: dict[tuple[str, ...], tuple[str, ...]] = {}
    return [
        Passage(
            kind="files",
            line_id=f"{file_hash}-{number}",
            text=text,
            when_ms=head.at_ms,
            log_index=head.log_index,
            file=head.key,
            page=page,
            headings=paths.setdefault(headings, headings),
            tokens=tokens,
        )
        for number, (text, page, headings, tokens) in enumerate(fields, first_number)
    ]


def _index_file(head: RecordRow, file: StoredFile, text: str, tools: IndexTools) -> Steps[PassageBlock]:
    """Index passages together with their file's name and their headings."""
    cuts, indexes = split_passages(file.name, text, file.head), []
    passages: list[Passage] = []
    while batch := list(islice(cuts, FOLD_PASSAGES)):
        counts = tools.tokens.count_all([cut.text for cut in batch])
        fields = ((cut.text, cut.page, cut.headings, tokens) for cut, tokens in zip(batch, counts, strict=True))
        added = build_passages(head, fields, len(passages))
        rows = [
            view_as_message(passage, 0, ordinal)._replace(text=format_searched_text(file.name, cut))
            for ordinal, (passage, cut) in enumerate(zip(added, batch, strict=True))
        ]
        vectors = embed_rows({row.ordinal: [row.text] for row in rows}, tools.embedder)
        index = SessionIndex.empty()
        index.fold(
            RecallDelta(rows, vectors), with_dates=False, with_repeats=False
        )  # the day of an upload says nothing
        indexes.append(index)
        passages += added
        yield
    index = seal_line_index(concatenate_indexes(indexes or [SessionIndex.empty()]), passages)
    return build_file_block(head, passages, index)


def build_file_block(head: RecordRow, passages: Sequence[Passage], rows: SessionIndex) -> PassageBlock:
    """Return the block of one file, from its passages and their sealed index."""
    file = parse_file(head)
    assert file is not None, "it has been indexed"
    unread = {**file.head.unread, "stamped_scans": 0, "pages_without_text": file.head.pages_without_text}
    details = FileDetails(len(passages), +Counter(unread), head.created_at_ms < head.at_ms, [*date_passages(passages)])
    return _build_block(passages, rows, {head.key: details})


def _concatenate_blocks(blocks: Sequence[PassageBlock]) -> PassageBlock:
    if len(blocks) == 1:
        return blocks[0]
    rows = concatenate_indexes([block.rows for block in blocks])
    spans, start = dict(blocks[0].file_spans), len(blocks[0].passages)
    for block in blocks[1:]:
        spans |= {name: range(start + span.start, start + span.stop) for name, span in block.file_spans.items()}
        start += len(block.passages)
    return PassageBlock(
        list(chain.from_iterable(block.passages for block in blocks)),
        rows,
        spans,
        np.concatenate([block.file_sizes for block in blocks]),
        list(chain.from_iterable(block.base_names for block in blocks)),
        sum(block.text_bytes for block in blocks),
        {name: details for block in blocks for name, details in block.details_by_name.items()},
    )


def _remove_from_block(block: PassageBlock, file_names: Collection[str]) -> PassageBlock:
    is_kept = np.repeat([name not in file_names for name in block.file_spans], block.file_sizes)
    rows = remove_rows(block.rows, np.flatnonzero(~is_kept).tolist())
    assert rows is not None, "passages have no speakers"
    passages = list(compress(block.passages, is_kept.tolist()))
    return _build_block(passages, seal_line_index(rows, passages), block.details_by_name)


def _build_block(passages: Sequence[Passage], rows: SessionIndex, details: Mapping[str, FileDetails]) -> PassageBlock:
    counts = Counter(passage.file for passage in passages)
    spans = dict(zip(counts, starmap(range, pairwise(accumulate(counts.values(), initial=0))), strict=True))
    text_bytes = sum(sys.getsizeof(passage.text) + PASSAGE_OVERHEAD_BYTES for passage in passages)
    base_names = [normalize_name(name).rpartition("/")[2].lower() for name in spans]
    sizes = np.array(list(counts.values()), np.intp)
    return PassageBlock(passages, rows, spans, sizes, base_names, text_bytes, {name: details[name] for name in spans})
