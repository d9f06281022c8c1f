"""Starts and watches maintenance jobs of a running node over HTTP: `engram verify --url` and `engram rebuild --url`."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from engram.api.handlers.admin import FindingView, JobView, MoveView
from engram.cli.node_client import RemoteError, open_client
from engram.cli.progress import ProgressReporter
from engram.projections.maintenance.comparison import StoreDifference
from engram.util.wording import format_count

POLL_S: Final = 0.5
RESPONSE_TIMEOUT_S: Final = 30.0
"""Timeout for a request about a job."""


_REBUILT_SUBJECTS: Final = {"projections": "the read models are", "lancedb": "lancedb is", "redis": "redis is"}


async def verify_running_node(url: str, progress: ProgressReporter) -> int:
    """Let the node at `url` verify itself, and print what differs; return 1 if anything does.

    Raises:
        RemoteError: It does not answer, refuses, or the job failed.
    """
    job = await _run_remote_job(url, "/admin/verify", None, progress)
    for finding in job.findings:
        progress.report(str(_finding_to_difference(finding)))
    if job.findings:
        progress.report(format_count(len(job.findings), "problem"))
        return 1
    progress.report(f"everything is as the log says, up to entry {job.index}")
    return 0


async def rebuild_running_node(url: str, target: str, progress: ProgressReporter) -> int:
    """Let the node at `url` drop a projection and write it again.

    Raises:
        RemoteError: It does not answer, refuses, or the job failed.
    """
    await _run_remote_job(url, "/admin/rebuild", {"what": target}, progress)
    progress.report("everything is written again" if target == "all" else f"{_REBUILT_SUBJECTS[target]} written again")
    return 0


async def _run_remote_job(url: str, path: str, body: object, progress: ProgressReporter) -> JobView:
    async with open_client(url, RESPONSE_TIMEOUT_S) as node:
        job = await node.request_json("POST", path, JobView, body)
        job = await watch_job(job, lambda: node.request_json("GET", path, JobView), lambda job: job.step, progress)
    for note in job.notes:
        progress.report(note)
    if job.state != "done":
        raise RemoteError(f"the job of {url} failed: {job.error or 'the node was restarted meanwhile'}")
    return job


async def watch_job[JobStatusT: (JobView, MoveView)](
    job: JobStatusT,
    fetch_status: Callable[[], Awaitable[JobStatusT]],
    step_name: Callable[[JobStatusT], str],
    progress: ProgressReporter,
    unit: str = "item",
) -> JobStatusT:
    """Show the progress of a job until it ends, and return its final status. `step_name` returns the name of the current step."""
    reported_error = None
    while job.state == "running" and job.total == 0:  # it has not begun
        await asyncio.sleep(POLL_S / 10)
        job = await fetch_status()
    while job.state == "running":
        name, done = step_name(job), 0
        with progress.step(name, job.total, unit) as advance:
            while step_name(job) == name:
                advance(job.done - done)
                done = job.done
                if job.state != "running":
                    break
                await asyncio.sleep(POLL_S)
                job = await fetch_status()
                if job.error != reported_error and job.state != "failed":
                    reported_error = job.error
                    progress.report(f"paused: {reported_error}" if reported_error else "resumed")
    return job


def _finding_to_difference(finding: FindingView) -> StoreDifference:
    return StoreDifference(
        finding.projection, finding.model, finding.session_id, finding.key, finding.index, finding.what
    )
