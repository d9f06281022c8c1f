"""Embeds passages of files, and notes, with the embedder in use. Every node does that for itself, and records nothing in the log.

The vectors are in `projections.db`, so `as_of` uses today's, and a rebuild embeds them again. The built-in vectors rank
until all are done, and always for `recall=strict`.
"""

import asyncio
import logging
import random
from collections.abc import AsyncIterator, Callable, Sequence
from itertools import batched, islice
from typing import Annotated, Final, Never

import numpy as np
from msgspec import Meta, Struct

from engram.errors import InvalidError, StorageError, UnavailableError
from engram.events import FILES_COLLECTION, NOTES_COLLECTION, Chunk
from engram.files.passages import format_searched_text, split_passages
from engram.files.records import join_parts, parse_file
from engram.inference.embedder import RemoteEmbedder, l2_normalize
from engram.inference.pretrained.embedder import PretrainedEmbedder
from engram.observability.metrics import Metrics
from engram.projections.primary.record_vectors import TextPlace, UnembeddedPage, UnembeddedRecord
from engram.projections.primary.rows import PendingEmbedding, RecordRow
from engram.projections.primary.store import PrimaryStore
from engram.recall.ranking.query_vectors import Embedder, embedder_space, is_remote
from engram.recall.search.key_cache import format_note_keys
from engram.util.clock import Clock
from engram.workers.embedding.batches import BatchEmbedder
from engram.workers.embedding.consent import EmbeddingConsent
from engram.workers.embedding.worker import ATTEMPTS_MAX, EMBED_IDLE_S
from engram.workers.outage_backoff import OutageBackoff

SCAN_RECORDS: Final = 1_000
"""Looked at in one call of the store's thread: some milliseconds."""

PASS_PASSAGES: Final = 256
"""Of one file in one pass, so that a long file does not hold up the later ones."""

BATCH_TEXTS: Final = 16
"""New messages wait for one batch: less than a second of MiniLM."""

type _PlacedText = tuple[TextPlace, str]

_log = logging.getLogger(__name__)


class EmbeddingBacklog(Struct, kw_only=True):
    """Files or notes without vectors of the embedder in use. The built-in vectors stand in for them."""

    allowed: Annotated[
        bool, Meta(description="false: the embedder is a server, and `ENGRAM_EMBEDDER_SENDS` does not name this kind")
    ]
    pending: Annotated[int, Meta(ge=0, description="those that the node is going to embed")]
    withheld: Annotated[
        int,
        Meta(
            ge=0, description="those that it may not send: the kind is not allowed, or they are older than the setting"
        ),
    ]
    withheld_bytes: Annotated[int, Meta(ge=0, description="about the size of their text")]


class RecordEmbeddingStatus(Struct, kw_only=True):
    """How far this node has embedded files and notes."""

    model: Annotated[str, Meta(description="the model in use")]
    files: Annotated[EmbeddingBacklog, Meta(description="files that lack its vectors")]
    notes: Annotated[EmbeddingBacklog, Meta(description="notes that lack its vectors")]
    refused: Annotated[int, Meta(ge=0, description="passages and notes that it refused: they are found by their words")]
    error: Annotated[str, Meta(description="why the work is paused; it resumes by itself")] | None


class RecordEmbeddingWorker:
    """Finds its work in the read models, oldest first. With the built-in embedder there is none."""

    def __init__(
        self,
        store: PrimaryStore,
        embedder: Embedder,
        consent: EmbeddingConsent,
        *,
        get_commit_index: Callable[[], int],
        check_disk_space: Callable[[int], None],
        clock: Clock,
        metrics: Metrics,
    ) -> None:
        """`check_disk_space` raises an UnavailableError if there is no room for so many bytes."""
        self._store, self._embedder, self._consent = store, embedder, consent
        self._get_commit_index, self._check_disk_space = get_commit_index, check_disk_space
        self._clock, self._metrics = clock, metrics
        self._outages = OutageBackoff("embedding of files and notes", random.SystemRandom())
        self._should_restart = asyncio.Event()
        self._done_slot = 0
        """No record up to this slot is pending."""
        self._failed_attempts = 0
        self._has_reported_withheld = False
        self.restart()

    def set_embedder(self, embedder: Embedder) -> None:
        """Use this embedder from now on."""
        if embedder is not self._embedder:
            self._embedder = embedder
            self.restart()

    def restart(self) -> None:
        """Look at all records again, as is needed after a rebuild of the read models."""
        if _is_server(self._embedder):
            self._consent.allow_new(self._embedder.model, self._clock.now_ms())
        self._done_slot = 0
        self._should_restart.set()

    async def send_older(self) -> None:
        """Allow records that are older than the setting to be sent, too.

        Raises:
            InvalidError: The settings name neither files nor notes.
            UnavailableError, StorageError: The disk is full, or failed.
        """
        if not _is_server(self._embedder):
            return
        if not self._consent.kinds:
            raise InvalidError(
                "only messages may be sent: add files or notes to ENGRAM_EMBEDDER_SENDS, and restart the node"
            )
        self._check_disk_space(0)
        self._consent.allow_older(self._embedder.model)
        await self._consent.save()
        self.restart()

    async def count_pending(self) -> int:
        """Return the number of files and notes that wait. This is cheap while there are none."""
        pages = self._scan(self._embedder, self._done_slot)
        return sum([sum(self._may_embed(self._embedder, each) for each in page.records) async for page in pages])

    async def read_status(self) -> RecordEmbeddingStatus:
        """Return what is left to do, from a scan of all records."""
        embedder, outage = self._embedder, self._outages.latest
        files, notes = (
            EmbeddingBacklog(
                allowed=not _is_server(embedder) or kind in self._consent.kinds, pending=0, withheld=0, withheld_bytes=0
            )
            for kind in (FILES_COLLECTION, NOTES_COLLECTION)
        )
        async for page in self._scan(embedder, 0):
            for record in page.records:
                backlog = files if record.collection == FILES_COLLECTION else notes
                if self._may_embed(embedder, record):
                    backlog.pending += 1
                else:
                    backlog.withheld += 1
                    backlog.withheld_bytes += max(record.size_bytes, 0)
        refused = await self._store.count_refused_texts(embedder_space(embedder))
        error = None if outage is None else str(outage)
        return RecordEmbeddingStatus(model=embedder.model, files=files, notes=notes, refused=refused, error=error)

    async def run(self) -> Never:
        """Embed until cancelled."""
        while True:
            self._should_restart.clear()
            self._outages.reset()
            self._done_slot = 0
            try:
                await self._consent.save()
            except StorageError as error:  # a node must start on a full disk
                _log.warning("cannot store since when files and notes may be sent: %s", error)
            async with asyncio.TaskGroup() as group:
                task = group.create_task(self._embed_continuously(self._embedder))
                await self._should_restart.wait()
                task.cancel()

    async def _embed_continuously(self, embedder: Embedder) -> None:
        while is_remote(embedder):
            commit_index = self._get_commit_index()
            await asyncio.sleep(EMBED_IDLE_S if self._outages.current is None else self._outages.wait_s())
            while self._store.applied_index < commit_index:  # noqa: ASYNC110 - a node that lags has records that are deleted by now
                await asyncio.sleep(EMBED_IDLE_S)
            self._outages.begin_pass()
            try:
                await self._embed_pending(embedder)
            except UnavailableError as outage:
                self._outages.record_outage(outage)
            self._outages.end_pass()

    async def _scan(self, embedder: Embedder, after: int) -> AsyncIterator[UnembeddedPage]:
        space = embedder_space(embedder)
        while is_remote(embedder) and (
            page := await self._store.scan_unembedded(space, after=after, limit=SCAN_RECORDS)
        ):
            yield page
            after = page.end

    def _may_embed(self, embedder: Embedder, record: UnembeddedRecord) -> bool:
        return not _is_server(embedder) or self._consent.allows(embedder.model, record.collection, record.at_ms)

    async def _embed_pending(self, embedder: RemoteEmbedder) -> None:
        """Make one pass. The next one begins at the first page in which this one found work."""
        has_found_work = False
        async for page in self._scan(embedder, self._done_slot):
            pending = [record for record in page.records if self._may_embed(embedder, record)]
            if len(pending) < len(page.records) and not self._has_reported_withheld:
                self._has_reported_withheld = True
                _log.info("files or notes are not sent to the embedding server: see `engram reembed --files-and-notes`")
            has_found_work |= bool(pending)
            if not has_found_work:
                self._done_slot = page.end
            slots = [record.slot for record in pending if record.collection == NOTES_COLLECTION]
            for batch in batched(slots, BATCH_TEXTS, strict=False):
                notes = await self._store.records_at(batch)
                await self._embed_batch(
                    embedder,
                    [(TextPlace(note.slot, note.name, 0, is_last=True), format_note_keys(note)) for note in notes],
                )
            for record in pending:
                if record.collection == FILES_COLLECTION:
                    await self._embed_file(embedder, record)

    async def _embed_file(self, embedder: RemoteEmbedder, record: UnembeddedRecord) -> None:
        for head in await self._store.records_at([record.slot]):
            texts = await read_passages(self._store, head, record.next_number)
            for batch in batched(texts, BATCH_TEXTS, strict=False):
                if not await self._embed_batch(embedder, batch):
                    return

    async def _embed_batch(self, embedder: RemoteEmbedder, texts: Sequence[_PlacedText]) -> bool:
        """Embed texts and save their vectors; return False if their record is gone.

        Raises:
            UnavailableError: The embedder does not work, or the disk is full.
        """
        self._check_disk_space(2 * embedder.dimension * len(texts))
        batches = BatchEmbedder(embedder, self._clock, self._metrics)
        vectors = {text: b"" if text.strip() else bytes(2 * embedder.dimension) for _, text in texts}
        for jobs in await batches.plan_batches(
            [PendingEmbedding("", "", "", 0, text) for text in vectors if text.strip()]
        ):
            embedded, refused, outage = await batches.embed_batch(jobs)
            if outage is not None:
                raise outage
            if passing_errors := [each.error for each in refused if not each.error.permanent]:
                self._failed_attempts += 1
                if self._failed_attempts < ATTEMPTS_MAX:
                    raise passing_errors[0]
            if refused:
                _log.warning(
                    "the embedder refuses passages or notes: %s", refused[0].error, extra={"refused": len(refused)}
                )
            vectors |= {each.message.text: _average_chunks(each.vectors.chunks) for each in embedded}
        self._failed_attempts = 0
        return await self._store.save_record_vectors(
            embedder_space(embedder), [(place, vectors[text]) for place, text in texts]
        )


def _is_server(embedder: Embedder) -> bool:
    return is_remote(embedder) and not isinstance(embedder, PretrainedEmbedder)


async def read_passages(store: PrimaryStore, head: RecordRow, first: int) -> list[_PlacedText]:
    """Return a file's texts for one pass. A file without any has an empty one, which marks it as done."""
    file = parse_file(head)
    parts = [await store.record_row(head.session_key, name) for name in (file.part_names if file else ())]
    return await asyncio.to_thread(_list_passages, head, list(filter(None, parts)), first)


def _list_passages(head: RecordRow, parts: Sequence[RecordRow], first: int) -> list[_PlacedText]:
    texts: list[str] = []
    if (file := parse_file(head)) and (text := join_parts(file, {part.name: part for part in parts})):
        passages = islice(split_passages(file.name, text, file.head), first, first + PASS_PASSAGES + 1)
        texts = [format_searched_text(file.name, passage) for passage in passages]
    return [
        (TextPlace(head.slot, head.name, first + offset, is_last=offset + 1 >= len(texts)), text)
        for offset, text in enumerate(texts[:PASS_PASSAGES] or [""])
    ]


def _average_chunks(chunks: Sequence[Chunk]) -> bytes:
    """Return one vector for a text that the embedder read in chunks."""
    lengths = np.array([chunk.end - chunk.start for chunk in chunks], np.float32)
    vectors = np.array([np.frombuffer(chunk.vector, "<f2") for chunk in chunks], np.float32)
    return l2_normalize(lengths @ vectors).astype("<f2").tobytes()
