"""Starts and watches maintenance jobs of a running node over HTTP: `engram verify --url` and `engram rebuild --url`."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final, TypeVar

import aiohttp

from engram.api.handlers.admin import FindingView, JobView, MoveView
from engram.cli.node_client import CONNECT_S, RemoteError, ask, open_client, silence
from engram.cli.progress import ShownProgress
from engram.projections.maintenance.comparison import StoreDifference

POLL_S: Final = 0.5
ANSWER_S: Final = 30.0
"""Timeout for a request about a job."""

Watched = TypeVar("Watched", JobView, MoveView)

_WRITTEN: Final = {"projections": "the read models are", "lancedb": "lancedb is", "redis": "redis is"}


async def verify(url: str, progress: ShownProgress) -> int:
    """Let the node at `url` verify itself, and print what differs; return 1 if anything does.

    Raises:
        RemoteError: It does not answer, refuses, or the job failed.
    """
    job = await _job(url, "/admin/verify", None, progress)
    for finding in job.findings:
        progress.say(str(_difference(finding)))
    if job.findings:
        progress.say("1 problem" if len(job.findings) == 1 else f"{len(job.findings)} problems")
        return 1
    progress.say(f"everything is as the log says, up to entry {job.index}")
    return 0


async def rebuild(url: str, what: str, progress: ShownProgress) -> int:
    """Let the node at `url` drop a projection and write it again.

    Raises:
        RemoteError: It does not answer, refuses, or the job failed.
    """
    await _job(url, "/admin/rebuild", {"what": what}, progress)
    progress.say("everything is written again" if what == "all" else f"{_WRITTEN[what]} written again")
    return 0


async def _job(url: str, path: str, body: object, progress: ShownProgress) -> JobView:
    timeout = aiohttp.ClientTimeout(total=ANSWER_S, connect=CONNECT_S)
    try:
        async with open_client(url, timeout) as client:
            job = await ask(client, "POST", url, path, JobView, body)
            job = await watched(job, lambda: ask(client, "GET", url, path, JobView), lambda job: job.step, progress)
    except (aiohttp.ClientError, TimeoutError, OSError) as error:
        raise silence(url + path, error) from None
    for note in job.notes:
        progress.say(note)
    if job.state != "done":
        raise RemoteError(f"the job of {url} failed: {job.error or 'the node was restarted meanwhile'}")
    return job


async def watched(
    job: Watched, look: Callable[[], Awaitable[Watched]], step: Callable[[Watched], str], progress: ShownProgress
) -> Watched:
    """Show the progress of a job until it ends, and return its final status. `step_name` returns the name of the current step."""
    told = None
    while job.state == "running" and job.total == 0:  # it has not begun
        await asyncio.sleep(POLL_S / 10)
        job = await look()
    while job.state == "running":
        name, done = step(job), 0
        with progress.step(name, job.total) as advance:
            while step(job) == name:
                advance(job.done - done)
                done = job.done
                if job.state != "running":
                    break
                await asyncio.sleep(POLL_S)
                job = await look()
                if job.error != told and job.state != "failed":
                    told = job.error
                    progress.say(f"paused: {told}" if told else "resumed")
    return job


def _difference(found: FindingView) -> StoreDifference:
    return StoreDifference(found.projection, found.model, found.session_id, found.key, found.index, found.what)
