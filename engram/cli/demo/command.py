"""Runs a node with the sample users in a temporary folder, and shows the way through its console."""

import asyncio
import logging
import os
import webbrowser
from collections.abc import AsyncIterator, Sequence
from tempfile import TemporaryDirectory
from threading import Thread
from typing import Final, NamedTuple, TextIO
from urllib.parse import quote, urlencode

import aiohttp
import msgspec

from engram import __version__
from engram.api.http.times import format_time
from engram.cli.demo.sample_log import build_entries, read_samples
from engram.cli.demo.sample_requests import send_sample_requests
from engram.cli.offline import prepare_data_dir
from engram.cli.progress import ProgressReporter
from engram.errors import unwrap_exception_group
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.tokens import TokenCounter
from engram.log.consensus.types import Entry
from engram.log.disk.restore import create_log_file
from engram.node import server
from engram.node.storage import STANDALONE_ID
from engram.observability.metrics import Metrics
from engram.settings.config import Config
from engram.util import system
from engram.util.clock import DAY_MS, SystemClock
from engram.writes.ingest import TextPreparer

_log = logging.getLogger(__name__)


class DemoOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options of `engram demo`."""

    port: int
    opens_browser: bool


class TourStop(NamedTuple):
    """A context of the sample user Ann."""

    title: str
    question: str
    days_ago: int = 0


PROMPT_PATH: Final = "/#/sessions/ann-birthday-party/context?for=m2"
"""Where the tour begins: "Why this answer?" of an answer to Ann."""

TOUR: Final = (
    TourStop("A context, and why each line is in it. Ann corrected herself", "What is Leo allergic to?"),
    TourStop("What is true now: Ann has moved", "Which city are we living in?"),
    TourStop("Time travel: the same question 40 days ago", "Which city are we living in?", days_ago=40),
    TourStop("A passage of a file: Ann's lease", "Can I keep a cat?"),
)


async def run(options: DemoOptions, output: TextIO, progress: ProgressReporter) -> int:
    """Serve until SIGTERM or SIGINT, then delete the folder.

    Raises:
        FatalError: The node could not start, as when the port is taken.
    """
    progress.report("starting a node with sample users")
    clock = SystemClock()
    now_ms = clock.now_ms()
    preparer = TextPreparer(
        embedder=BuiltinEmbedder(), tokens=TokenCounter(), clock=clock, metrics=Metrics(version=__version__)
    )
    samples = read_samples()
    entries = await build_entries(samples, preparer, now_ms)
    address: asyncio.Future[str] = asyncio.get_running_loop().create_future()

    async def show_tour() -> None:
        url = await address
        try:
            await send_sample_requests(url, samples)
        except aiohttp.ClientError as error:
            _log.warning("the sample traces are incomplete", extra={"error": str(error)})
        output.write(_format_tour(url, now_ms))
        output.flush()
        if options.opens_browser and _has_desktop():
            # Some browsers are started in the foreground, and return only when they are closed.
            Thread(target=webbrowser.open, args=(url + PROMPT_PATH,), daemon=True).start()

    with TemporaryDirectory(prefix="engram-demo-") as folder:
        config = Config.from_env(
            {"ENGRAM_DATA_DIR": folder, "ENGRAM_RECALL_MODEL": "off"}, host="127.0.0.1", port=options.port
        )
        await _write_log(config, entries)
        try:
            async with asyncio.TaskGroup() as group:
                tour = group.create_task(show_tour())
                await server.serve(config, address.set_result)
                tour.cancel()
        except ExceptionGroup as errors:
            raise unwrap_exception_group(errors) from None
    return 0


async def _write_log(config: Config, entries: Sequence[Entry]) -> None:
    async def as_one_batch() -> AsyncIterator[Sequence[Entry]]:
        yield entries

    await asyncio.to_thread(prepare_data_dir, config)
    await create_log_file(config.log_path, as_one_batch(), node_id=STANDALONE_ID)


def _format_tour(url: str, now_ms: int) -> str:
    stops = "".join(f"  {stop.title}\n    {_link_to(url, stop, now_ms)}\n" for stop in TOUR)
    return (
        f"engram {__version__} serves {url}\n\nIts users, their profiles and the first traces are sample data.\n\n"
        f"  Why this answer? A default prompt, with the reason for each memory\n    {url}{PROMPT_PATH}\n"
        f"{stops}  All that is stored about Ann, to correct or forget\n"
        f"    {url}/#/users/ann\n  Kenji has a profile, too. On your own node, that takes a chat model\n"
        f"    {url}/#/users/kenji\n  Traces: what was asked for Ann, and what the model got\n    {url}/#/recalls?user=ann\n\n"
        f'In Python: Engram("{url}").user("ann").session("ann-birthday-party").prompt()\n'
        "Ctrl-C stops the node and deletes its data.\n"
    )


def _link_to(url: str, stop: TourStop, now_ms: int) -> str:
    moment = {"at": format_time(now_ms - stop.days_ago * DAY_MS)} if stop.days_ago else {}
    return f"{url}/#/users/ann/context?{urlencode({'q': stop.question, **moment}, quote_via=quote)}"


def _has_desktop() -> bool:
    """Return whether a browser can open a window; else `webbrowser` may start a text browser over the printed links."""
    return not system.IS_LINUX or any(map(os.environ.get, ("DISPLAY", "WAYLAND_DISPLAY", "BROWSER")))
