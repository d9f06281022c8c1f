"""The index of one file as bytes. Unlike that of a session it has the text, too: cutting a file again takes longer than all the rest."""

import msgspec
import numpy as np

from engram import __version__
from engram.files.records import READER_VERSION
from engram.inference import builtin_embedder
from engram.projections.primary.file_indexes import FileIndexBlob
from engram.projections.primary.rows import RecordRow
from engram.recall.files.index import PassageBlock, PassageFields, build_file_block, build_passages
from engram.recall.index.serialization import BlobError, deserialize_arrays, serialize_arrays
from engram.recall.index.session import SessionIndex

VERSION = 1
"""Incremented after a change of this layout, or of the text that a passage is searched by. A change of the terms raises the version of
`index.serialization`, and one of the cuts `READER_VERSION`."""

_decoder = msgspec.msgpack.Decoder(list[PassageFields])


def serialize_file(head: RecordRow, block: PassageBlock) -> FileIndexBlob:
    """Return the blob of a block that has only the file of this head."""
    passages = msgspec.msgpack.encode([(each.text, each.page, each.headings, each.tokens) for each in block.passages])
    arrays = {"passages": np.frombuffer(passages, np.uint8), "rows": np.frombuffer(block.rows.to_bytes(), np.uint8)}
    return FileIndexBlob(head.slot, head.name, head.value, serialize_arrays(arrays, _describe_origin(head)))


def deserialize_file(head: RecordRow, data: bytes) -> PassageBlock:
    """Return the block that `serialize_file` was given.

    Raises:
        BlobError: `data` is damaged, of another file, or was made by other code.
    """
    arrays, origin = deserialize_arrays(data)
    if origin != _describe_origin(head):
        raise BlobError("it is of another file, embedder or version of engram")
    passages = build_passages(head, _decoder.decode(arrays["passages"].data))
    rows = SessionIndex.from_bytes(arrays["rows"].tobytes())  # a view would keep all of `data`
    return build_file_block(head, passages, rows)


def _describe_origin(head: RecordRow) -> list[str]:
    """Return all that an index depends on. The head has the hash of the upload."""
    return [f"{VERSION} {READER_VERSION} {__version__}", builtin_embedder.MODEL, head.name, head.value]
