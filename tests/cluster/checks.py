"""Invariants checked after every drill: no message is lost or duplicated, and all nodes agree."""

import asyncio
import shutil
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import closing
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import quote

import msgspec

from benchmarks.measurement.http_connection import HttpResponse, build_request, session_path
from engram.projections.primary.store import PrimaryStore
from tests.cluster.connections import MemberConnections
from tests.cluster.http_requests import UnexpectedResponseError, format_response
from tests.cluster.workload import Workload, Writer

PAGE_S_MAX = 30.0


class StoredMessage(NamedTuple):
    """A message as a node returns it."""

    message_id: str
    content: str


class Findings(NamedTuple):
    """Violations, one line for each case. All lists must be empty."""

    lost: list[str]
    """Messages that were acknowledged but are missing."""
    duplicates: list[str]
    """Messages stored more than once, whether acknowledged or not."""
    disordered: list[str]
    """Messages stored in a different order than they were acknowledged in."""
    altered: list[str]
    """Messages whose text differs from what was sent, or that were never sent; items that were refused or deleted."""

    def __add__(self, other: tuple[Any, ...]) -> Findings:
        assert isinstance(other, Findings)
        return Findings(*(mine + theirs for mine, theirs in zip(self, other, strict=True)))


NO_FINDINGS = Findings([], [], [], [])


def compare_session(
    label: str, acknowledged: Sequence[str], sent: Mapping[str, str], stored: Sequence[StoredMessage]
) -> Findings:
    """Compare one session on one node with its writer's records. `label` names it in the findings.

    A message that was sent but never acknowledged may be stored once, or be missing.
    """
    times = Counter(message.message_id for message in stored)
    promised = set(acknowledged)
    stored_ids = [message.message_id for message in stored if message.message_id in promised]
    in_order = [message_id for message_id in acknowledged if times[message_id]]
    return Findings(
        lost=[f"{label}/{message_id}" for message_id in acknowledged if not times[message_id]],
        duplicates=[f"{label}/{message_id}, {count} times" for message_id, count in times.items() if count > 1],
        disordered=_find_misordered(label, in_order, list(dict.fromkeys(stored_ids))),
        altered=[
            f"{label}/{message.message_id}" for message in stored if sent.get(message.message_id) != message.content
        ],
    )


def _find_misordered(label: str, expected: Sequence[str], actual: Sequence[str]) -> list[str]:
    wrong = [
        (expected_id, actual_id)
        for expected_id, actual_id in zip(expected, actual, strict=True)
        if expected_id != actual_id
    ]
    return [
        f"{label}: {actual_id} stands where {expected_id} should, and {len(wrong)} are out of place"
        for expected_id, actual_id in wrong[:1]
    ]


async def check_nodes(ports: Mapping[int, int], workload: Workload) -> tuple[Findings, list[str]]:
    """Read every session from every node, and compare; also return which nodes could not be read, and why."""
    async with asyncio.TaskGroup() as group:
        checks = [group.create_task(_check_node(node_id, ports, workload)) for node_id in ports]
    findings, unread = NO_FINDINGS, []
    for check in checks:
        outcome = check.result()
        if isinstance(outcome, Findings):
            findings += outcome
        else:
            unread.append(outcome)
    return findings, unread


async def _check_node(node_id: int, ports: Mapping[int, int], workload: Workload) -> Findings | str:
    findings = NO_FINDINGS
    try:
        with closing(MemberConnections(ports, workload.access, PAGE_S_MAX)) as connections:
            for writer in workload.writers:
                stored = await _fetch_messages(connections, node_id, writer)
                acknowledged = [message_id for done in writer.acknowledged for message_id in done.ids]
                findings += compare_session(f"node {node_id}: {writer.session_id}", acknowledged, writer.sent, stored)
    except UnexpectedResponseError as error:
        return f"node {node_id} cannot be read: {error}"
    return findings


async def _fetch_messages(connections: MemberConnections, node_id: int, writer: Writer) -> list[StoredMessage]:
    """Return a session's messages, oldest first."""
    latest = max((done.log_index for done in writer.acknowledged), default=0)
    stored: list[StoredMessage] = []
    cursor = ""
    while True:
        path = session_path(writer.session_id, f"/messages?order=asc&limit=200&min_index={latest}{cursor}")
        response = await fetch_page(connections, node_id, path)
        if response.status == 404:
            return []
        page = msgspec.json.decode(response.body)
        stored += [StoredMessage(message["id"], message["content"]) for message in page["messages"]]
        if page["next_cursor"] is None:
            return stored
        cursor = f"&cursor={quote(page['next_cursor'])}"


async def fetch_page(connections: MemberConnections, node_id: int, path: str) -> HttpResponse:
    """Return a node's response to a GET request.

    Raises:
        UnexpectedResponseError: It is neither 200 nor 404.
    """
    response, _, note = await connections.send(node_id, build_request("GET", path))
    if response is None or response.status not in {200, 404}:
        raise UnexpectedResponseError(f"GET {path} on node {node_id}: {note or format_response(response)}")
    return response


async def compute_node_digests(folders: Mapping[int, Path], scratch: Path, *, index: int) -> dict[int, dict[str, str]]:
    """Return the digest of each read model of each node. The nodes must be stopped; their files are not modified.

    Raises:
        UnexpectedResponseError: A node has not folded the entry at `index`, so its read models are out of date.
    """
    return {
        node_id: await _compute_node_digest(folder, scratch / f"node-{node_id}", index)
        for node_id, folder in folders.items()
    }


async def _compute_node_digest(folder: Path, scratch: Path, index: int) -> dict[str, str]:
    await asyncio.to_thread(_copy_store, folder, scratch)
    try:
        store = await PrimaryStore.open(scratch / "projections.db")
        try:
            if store.applied_index < index:
                raise UnexpectedResponseError(
                    f"{folder} has folded entry {store.applied_index}, and entry {index} is committed"
                )
            return await store.digest()
        finally:
            await store.close()
    finally:
        await asyncio.to_thread(shutil.rmtree, scratch)


def _copy_store(folder: Path, scratch: Path) -> None:
    scratch.mkdir(parents=True)
    for path in folder.glob("projections.db*"):
        shutil.copy(path, scratch)


def find_digest_differences(digests_by_node: Mapping[int, Mapping[str, str]]) -> list[str]:
    """Return which read models differ, and between which nodes."""
    (first, expected), *others = sorted(digests_by_node.items())
    return [
        f"{model}: node {node_id} is not like node {first}"
        for node_id, models in others
        for model in sorted({*expected, *models})
        if models.get(model) != expected.get(model)
    ]
