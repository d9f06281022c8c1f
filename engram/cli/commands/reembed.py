"""`engram reembed`: embeds every message again with another embedder, in a stopped node or, with `--url`, a running one."""

import asyncio
from typing import Final

import aiohttp
import msgspec

from engram import __version__
from engram.api.handlers.admin import REEMBED_PATH, MoveView
from engram.cli.commands.rebuild import rebuild_lancedb
from engram.cli.maintenance import POLL_S, watched
from engram.cli.node_client import CONNECT_S, ask, open_client, refusal, silence
from engram.cli.offline import open_log
from engram.cli.progress import ShownProgress
from engram.errors import ConfigError
from engram.inference.builtin import BuiltinEmbedder
from engram.inference.factory import OWN, stored
from engram.node.storage import NodeStorage, make_embedder, open_node_storage
from engram.observability.metrics import Metrics
from engram.recall.ranking.query_vectors import space_of
from engram.settings.config import Config
from engram.util.clock import SystemClock
from engram.workers.embedding.model_switch import embeds
from engram.workers.embedding.reembedding import Reembedded, census, reembed

COUNT_MESSAGES = 20_000
"""Messages that are counted at a time."""

ANSWER_S: Final = 60.0
"""The node tests the embedder before it answers."""

AWAY_S: Final = 30.0
"""How long to wait for a node that restarts: it resumes the migration."""


class ReembedOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options of `engram reembed`. Without an embedder the command only shows the progress of a running migration."""

    url: str | None
    embedder: str | None
    model: str | None
    dimension: int | None
    base_url: str | None

    def means(self, move: MoveView) -> bool:
        """Return whether the running migration is the one that these options request."""
        if self.embedder in OWN:
            return stored(move.model, move.dimension).kind == self.embedder
        return self.model == move.model and self.dimension in {None, move.dimension}

    def body(self) -> dict[str, str | int]:
        """Return the body of the request."""
        named = {"embedder": self.embedder, "model": self.model, "dimension": self.dimension, "base_url": self.base_url}
        return {name: value for name, value in named.items() if value is not None}


async def run(config: Config, wanted: ReembedOptions, progress: ShownProgress) -> int:
    """Embed a stopped node's messages, or let a running one do it; return 1 if the embedder refused some messages.

    Raises:
        ConfigError: There is no log, or a setting or an argument is wrong.
        EmbedderError: The embedder does not work.
        RemoteError: No node answers, or it refuses.
        StorageError: A node runs, or a disk failed.
    """
    if wanted.url is not None:
        return await _move(wanted, wanted.url, progress)
    if wanted.body():
        raise ConfigError(
            "--embedder, --model, --dimension and --base-url need --url: without it the embedder in the settings is used"
        )
    return await _reembed(config, progress)


async def _reembed(config: Config, progress: ShownProgress) -> int:
    """Embed messages without vectors of the model in the settings, then rebuild LanceDB. May be stopped and repeated."""
    if config.node_id is not None:
        raise ConfigError("NODE_ID is set: a node of a cluster cannot write alone, so its vectors stay as they are")
    async with open_log(config, read_only=True):
        pass  # there is a log, and no node has it open
    metrics = Metrics(version=__version__)
    async with open_node_storage(config, clock=SystemClock(), metrics=metrics) as foundation:
        progress.say("folding the log")
        await foundation.wait_caught_up()
        result = await _embed(config, foundation, progress, metrics)
        await foundation.wait_caught_up()
        progress.say(f"{result.embedded} messages embedded, {result.refused} refused by the embedder")
        await rebuild_lancedb(config, foundation.log, foundation.store, progress)
    return 1 if result.refused else 0


async def _embed(config: Config, foundation: NodeStorage, progress: ShownProgress, metrics: Metrics) -> Reembedded:
    clock = SystemClock()
    embedder = await asyncio.to_thread(make_embedder, config, clock)
    store = foundation.store
    counts = await store.counts()
    unembedded = counts.pending_embeddings + counts.abandoned_embeddings
    counted = await census(store, COUNT_MESSAGES)
    total = unembedded + sum(number for space, number in counted.items() if space != space_of(embedder))
    with progress.step(f"embedding with {embedder.model}", total) as advance:
        try:
            return await reembed(store, foundation.recorder, embeds(embedder), advance, clock=clock, metrics=metrics)
        finally:
            if not isinstance(embedder, BuiltinEmbedder):
                await embedder.close()


async def _move(wanted: ReembedOptions, url: str, progress: ShownProgress) -> int:
    """Start migrating a node to another embedder, unless that has begun, and show the progress. It continues if the command is stopped."""
    timeout = aiohttp.ClientTimeout(total=ANSWER_S, connect=CONNECT_S)
    async with open_client(url, timeout) as client:
        try:
            if wanted.embedder is not None:
                url = await _begin(client, wanted, progress)
            move = await ask(client, "GET", url, REEMBED_PATH, MoveView)
        except (aiohttp.ClientError, TimeoutError, OSError) as error:
            raise silence(url + REEMBED_PATH, error) from None
        if move.state == "none" and wanted.embedder is None:
            progress.say(f"nothing is being moved: {move.model} is in use")
            return 0
        if move.state == "running":
            title = f"moving to {move.model}"
            move = await watched(move, lambda: _patiently(client, url), lambda _: title, progress)
    progress.say(f"{move.done} of {move.total} messages have vectors of {move.model}, {move.refused} were refused")
    return 1 if move.refused else 0


async def _begin(client: aiohttp.ClientSession, wanted: ReembedOptions, progress: ShownProgress) -> str:
    """Start the migration, and return the URL of the leader, which runs it."""
    async with client.post(f"{wanted.url}{REEMBED_PATH}", json=wanted.body()) as answer:
        data = await answer.read()
        leader = str(answer.url.origin())
        if answer.ok:
            return leader
        refused = refusal(leader, answer.status, data)
    if "(reembedding_running)" not in str(refused):
        raise refused
    move = await ask(client, "GET", leader, REEMBED_PATH, MoveView)
    if not wanted.means(move):
        raise refused
    progress.say("that move is under way")
    return leader


async def _patiently(client: aiohttp.ClientSession, url: str) -> MoveView:
    loop = asyncio.get_running_loop()
    until_s = loop.time() + AWAY_S
    while True:
        try:
            return await ask(client, "GET", url, REEMBED_PATH, MoveView)
        except (aiohttp.ClientError, TimeoutError, OSError) as error:
            if loop.time() >= until_s:
                raise silence(url + REEMBED_PATH, error) from None
        await asyncio.sleep(POLL_S)
