"""Look-ups in a real store and a real index, without a node."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from itertools import count
from pathlib import Path

from engram.commands import MessageDraft, append_messages, put_records
from engram.events import TENANT_DEFAULT, SessionCreated, SessionRestriction
from engram.files.records import FileContent, FileOwner, build_file_drafts
from engram.observability.metrics import Metrics
from engram.projections.primary.store import PrimaryStore
from engram.recall.context.reader import ContextReader
from engram.recall.context.request import ContextOwner, ContextRequest
from engram.recall.prompt.look_ups.arguments import parse_look_up
from engram.recall.prompt.look_ups.page import Result, Shown
from engram.recall.prompt.look_ups.reader import LookUpSource, choose_size, read_result
from engram.recall.search.searcher import NO_DEPENDENCIES, Searcher
from tests.recall.rows import TOKENS
from tests.recall.stored import AT_MS, ImmediateRecorder

USER = "ann"


class Memory:
    def __init__(self, store: PrimaryStore, searcher: Searcher) -> None:
        self._recorder = ImmediateRecorder(store, TOKENS)
        self._reader = ContextReader(store, searcher, TOKENS, short_term_count=20)
        self._numbers = count()

    async def tell(self, *texts: str, at: str = "2026-04-01T08:15", private: bool = False) -> None:
        """Store a chat in which the user and the assistant take turns."""
        session_id = f"chat-{next(self._numbers)}"
        at_ms = int(datetime.fromisoformat(at).replace(tzinfo=UTC).timestamp() * 1000)
        drafts = [
            MessageDraft(
                f"m{n}", ("user", "assistant")[n % 2], text, None, at_ms, {}, TOKENS.count(text), private=private
            )
            for n, text in enumerate(texts)
        ]
        events = append_messages(
            tenant=TENANT_DEFAULT, session_id=session_id, drafts=drafts, vectors=[None] * len(drafts), at_ms=AT_MS
        )
        await self._recorder.record([SessionCreated(session_id=session_id, at_ms=AT_MS, user_id=USER), *events])

    async def add_files(self, files: dict[str, str]) -> None:
        session_id = FileOwner("user", USER).session_id
        contents = {
            name: FileContent(text=text, format="markdown", size_bytes=1, sha256="0" * 64)
            for name, text in files.items()
        }
        drafts = [draft for name, content in contents.items() for draft in build_file_drafts(name, content)]
        events = put_records(tenant=TENANT_DEFAULT, session_id=session_id, drafts=drafts, at_ms=AT_MS)
        await self._recorder.record([SessionCreated(session_id=session_id, at_ms=AT_MS, user_id=USER), *events])

    async def look_up(
        self,
        *,
        shown: Shown | None = None,
        tokens: int = 0,
        limit: int | None = None,
        recall: str = "broad",
        **arguments,
    ) -> Result:
        steps = self._reader.open_steps(TENANT_DEFAULT, SessionRestriction())
        request = ContextRequest(ContextOwner(USER), 8_000, now_ms=AT_MS, scope="user", recall=recall)
        recalled = await steps.recall(steps.build_inputs(request, await steps.loader.load(request)))
        look_up = parse_look_up(arguments)
        tokens = tokens or choose_size(look_up, 8_000)
        result = await read_result(look_up, LookUpSource(steps, recalled, limit=limit), shown or Shown(), tokens)
        assert result.tokens == TOKENS.count(result.text) <= tokens
        assert not result.degraded
        return result


@asynccontextmanager
async def open_memory(folder: Path) -> AsyncIterator[Memory]:
    store = await PrimaryStore.open(folder / "projections.db")
    searcher = Searcher(
        store, None, dependencies=NO_DEPENDENCIES, cache_bytes_max=10**8, metrics=Metrics(version="0"), tokens=TOKENS
    )
    try:
        yield Memory(store, searcher)
    finally:
        searcher.close()
        await store.close()
