"""`engram diff`: what changed in a session, or in the documents of a namespace, between two moments.

A running node is asked, or the log of a stopped one read.
"""

import asyncio
from collections.abc import Iterator
from typing import Any, TextIO
from urllib.parse import quote, urlencode

import msgspec

from engram import __version__
from engram.api.as_of import index_among
from engram.api.handlers.diff import DifferenceView, Shown, check_order, compare
from engram.api.handlers.document_history import DocumentsDifferenceView, compare_documents
from engram.api.memory.diff import MomentsCompared
from engram.cli.node_client import decoded, stream_from
from engram.cli.offline import StoppedLog, committed, open_folded, open_log
from engram.cli.progress import ShownProgress
from engram.errors import InvalidError
from engram.events import TENANT_DEFAULT
from engram.inference.tokens import TokenCounter
from engram.node.storage import check_embedding_space, make_embedder
from engram.observability.metrics import Metrics
from engram.projections.primary.store import PrimaryStore
from engram.recall.as_of import AsOfReader
from engram.recall.search import Searcher
from engram.session_ids import labels_of
from engram.settings.config import Config
from engram.util.clock import SystemClock

TEXT_CHARACTERS_MAX = 100
"""How much of a text a line shows; --json shows all of it."""


AnyView = DifferenceView | DocumentsDifferenceView


class DiffOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options of `engram diff`."""

    session: str
    """Its id; that of a namespace stands for its documents."""
    first: str
    last: str | None
    query: str | None
    url: str | None
    """None: the data folder of a stopped node."""
    is_json: bool


async def run(config: Config, wanted: DiffOptions, out: TextIO, progress: ShownProgress) -> int:
    """Print what changed to `out`.

    Raises:
        ConfigError: There is no log, or its vectors are not of the model that is set.
        InvalidError, NotFoundError: A moment is not in the log, or the session did not exist then; a query is for sessions only.
        RemoteError: The node does not answer, or refuses.
        StorageError, CorruptionError: A node runs, or the disk failed.
    """
    if wanted.query is not None and labels_of(wanted.session) is not None:
        raise InvalidError("--query compares contexts, which only sessions have; omit it with --namespace")
    view = await (_stopped(config, wanted, progress) if wanted.url is None else _running(wanted.url, wanted))
    out.write(msgspec.json.encode(view).decode() + "\n" if wanted.is_json else "".join(_told(view)))
    return 0


async def _running(url: str, wanted: DiffOptions) -> AnyView:
    query = {"from": wanted.first, "to": wanted.last, "query": wanted.query}
    asked = urlencode({name: value for name, value in query.items() if value is not None})
    labels = labels_of(wanted.session)
    place = f"sessions/{quote(wanted.session, safe='')}" if labels is None else f"namespaces/{quote('.'.join(labels))}"
    async with stream_from(url, f"/{place}/diff?{asked}") as parts:
        data = b"".join([part async for part in parts])
    return decoded(url, data, DifferenceView) if labels is None else decoded(url, data, DocumentsDifferenceView)


async def _stopped(config: Config, wanted: DiffOptions, progress: ShownProgress) -> AnyView:
    async with open_log(config, read_only=False) as log:
        stopped = committed(log)
        async with open_folded(config, stopped, progress) as store:
            return await _compare(config, wanted, stopped, store)


async def _compare(config: Config, wanted: DiffOptions, log: StoppedLog, store: PrimaryStore) -> AnyView:
    embedder = await asyncio.to_thread(make_embedder, config, SystemClock(), await store.embedding_space())
    tokens = await asyncio.to_thread(TokenCounter)
    await check_embedding_space(store, embedder)
    searcher = Searcher(
        store, embedder, cache_bytes_max=config.recall_cache_bytes_max, metrics=Metrics(version=__version__)
    )
    lookback = AsOfReader(
        store,
        log,
        searcher,
        tokens,
        model=embedder.model,
        short_term_count=config.short_term_count,
    )
    applied_index = store.applied_index
    try:
        first = await index_among(lookback.index_at, applied_index, "--from", wanted.first)
        last = (
            applied_index
            if wanted.last is None
            else await index_among(lookback.index_at, applied_index, "--to", wanted.last)
        )
        check_order(("--from", first), ("--to", last))
        moments = MomentsCompared.of(lookback, TENANT_DEFAULT, first, last)
        if labels_of(wanted.session) is not None:
            return await compare_documents(moments, wanted.session)
        return await compare(moments, wanted.session, wanted.query)
    finally:
        searcher.close()


def _told(view: AnyView) -> Iterator[str]:
    return _lines(view) if isinstance(view, DifferenceView) else _documents(view)


def _documents(view: DocumentsDifferenceView) -> Iterator[str]:
    first, last = _moment(view.from_index, view.from_at), _moment(view.to_index, view.to_at)
    yield f"namespace {'.'.join(view.namespace)}, from {first} to {last}\n"
    for changed in view.changed:
        if changed.index_before is not None:
            yield f"- {changed.index_before:>8} document {changed.key}: {_value(changed.value_before)}\n"
        yield f"+ {changed.index:>8} document {changed.key}: {_value(changed.value)}\n"
    for gone in view.deleted:
        yield f"- {gone.index:>8} document with the hash {gone.record}\n"
    if not (view.changed or view.deleted):
        yield "nothing changed\n"


def _value(value: dict[str, Any] | None) -> str:
    return "(not kept any more)" if value is None else _short(msgspec.json.encode(value).decode())


def _lines(view: DifferenceView) -> Iterator[str]:
    first, last = _moment(view.from_index, view.from_at), _moment(view.to_index, view.to_at)
    yield f"session {view.session_id}, from {first} to {last}\n"
    yield from _changes(view)
    if view.visibility_before != view.visibility_after:
        yield f"visibility: {view.visibility_before or 'not there'} -> {view.visibility_after}\n"
    was, there = view.counts_before, view.counts_after
    for name in ("messages", "facts", "tokens"):
        yield f"{name}: {0 if was is None else getattr(was, name)} -> {getattr(there, name)}\n"
    if view.context is not None:
        yield f"context for {view.context.query!r}:\n"
        yield from (_shown("+", piece) for piece in view.context.added)
        yield from (_shown("-", piece) for piece in view.context.removed)


def _changes(view: DifferenceView) -> Iterator[str]:
    for message in view.added:
        yield f"+ {message.index:>8} message {message.id} {message.role}: {_short(message.content)}\n"
    for gone in view.deleted:
        yield f"- {gone.index:>8} message {gone.id}\n"
    for got in view.embedded:
        yield f"~ {got.index:>8} vectors of message {got.id} by {got.model}\n"
    for made in view.summarized:
        yield f"+ {made.index:>8} summary of {len(made.consumed_message_ids)} messages: {_short(made.text)}\n"
    for fact in view.pinned:
        yield f"+ {fact.index:>8} fact {fact.id}: {_short(fact.fact)}\n"
    for gone in view.unpinned:
        yield f"- {gone.index:>8} fact {gone.id}\n"


def _moment(index: int, at: str | None) -> str:
    return f"entry {index}" if at is None else f"entry {index} ({at})"


def _shown(sign: str, piece: Shown) -> str:
    return f"{sign} {piece.index:>8} {piece.section}: {piece.id} of session {piece.session_id}\n"


def _short(text: str) -> str:
    line = " ".join(text.split())
    return line if len(line) <= TEXT_CHARACTERS_MAX else f"{line[:TEXT_CHARACTERS_MAX]}..."
