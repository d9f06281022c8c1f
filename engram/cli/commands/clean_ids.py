"""`engram clean-ids`: removes user ids from the session ids that earlier versions generated. The node must be stopped.

The new ids are saved before the log is changed: they could not be computed from a log that is half renamed.
"""

import asyncio
import re
from collections.abc import Mapping
from hashlib import sha256
from itertools import chain
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from engram.cli.commands import rebuild
from engram.cli.offline import open_log_after_erasure
from engram.cli.progress import ProgressReporter
from engram.disk.files import remove, remove_all, write_durably
from engram.disk.folders import list_lance_tables
from engram.events import Event, encode
from engram.import_export.importers.conversation import ForeignConversation
from engram.import_export.importers.session_resolver import derive_session_id
from engram.node.offline_log import OfflineLog
from engram.projections.entries import decode_entry
from engram.projections.lance.table_name import is_inside_folder
from engram.projections.primary.store import PrimaryStore
from engram.settings.config import Config
from engram.util.wording import format_count

PLAN_FILE: Final = "clean-ids.json"
"""The file with the new names, in the data folder while the command runs."""

ADK_PREFIX: Final = "adk:"
"""Prefix for sessions of Google's Agent Development Kit; app, user, and the kit's own session id, if there is one, follow."""

PER_USER_PREFIXES: Final = ("claude-memory", "mcp-memory", "zep-facts", "zep", "mem0", "letta")
"""Prefixes, before the user's id, of the one session that imports made for a user of another program."""

PER_AGENT_PREFIXES: Final = ("mem0", "letta")
"""For these, an agent's name could come between the prefix and the user's id."""

SOURCE_KEY: Final = "source"
"""Key in the metadata of an imported session."""

_HASHED_ID: Final = re.compile(r".*-[0-9a-f]{32}")
"""Ids that end with a hash, and so contain no user's id."""

SessionRenames = Mapping[tuple[str, str], str]
"""New ids of sessions, by tenant and old id."""


class CleanIdsOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options of `engram clean-ids`."""

    is_sure: bool


async def run(config: Config, options: CleanIdsOptions, progress: ProgressReporter) -> int:
    """Rename sessions in the log, and build the read models again. After an interruption, another run continues.

    Raises:
        ConfigError: There is no log.
        CorruptionError: The log is damaged.
        StorageError: A node runs, or a disk failed.
    """
    plan = config.data_dir / PLAN_FILE
    async with open_log_after_erasure(config, progress) as (_, log, store):
        renames = await asyncio.to_thread(_load_plan, plan) or await _plan_renames(log, store, progress)
        if not renames:
            progress.report("no generated session id contains a user id")
            return 0
        if not options.is_sure:
            for (_, before), after in sorted(renames.items()):
                progress.report(f"{before} -> {after}")
            progress.report(
                f"{format_count(len(renames), 'session')} to rename: run again with --yes. Clients must then use the new ids"
            )
            return 0
        await asyncio.to_thread(_save_plan, plan, renames)
        await _rename_in_log(log, renames, progress)
    await asyncio.to_thread(_delete_lance_files, config)
    code = await rebuild.run(config, "all", progress)
    await asyncio.to_thread(remove, plan)
    progress.report(
        f"renamed {format_count(len(renames), 'session')}. Earlier backups and exports still have the old ids"
    )
    return code


def _delete_lance_files(config: Config) -> None:
    """Remove LanceDB's files where they are the node's own: older versions of its tables would stay in them."""
    if is_inside_folder(config.lance_uri, config.data_dir):
        for table in chain.from_iterable(list_lance_tables(Path(config.lance_uri))):
            remove_all(table)


def _save_plan(plan: Path, renames: SessionRenames) -> None:
    write_durably(plan, msgspec.json.encode([[*before, after] for before, after in renames.items()]))


def _load_plan(plan: Path) -> SessionRenames:
    """Return the new names that an interrupted run saved; none if there was no such run."""
    if not plan.exists():
        return {}
    rows = msgspec.json.decode(plan.read_bytes(), type=list[tuple[str, str, str]])
    return {(tenant, before): after for tenant, before, after in rows}


async def _plan_renames(log: OfflineLog, store: PrimaryStore, progress: ProgressReporter) -> SessionRenames:
    """Return the sessions to rename. Existing ones are recognized by their stored fields, deleted ones by the form of their id."""
    seen: set[tuple[str, str]] = set()
    with progress.step("reading the log", log.applied_index, "entry") as advance:
        async for entries in log.entries(0):
            seen.update((event.tenant, event.session_id) for entry in entries for event in decode_entry(entry).events)
            advance(len(entries))
    renames: dict[tuple[str, str], str] = {}
    for tenant, session_id in sorted(seen):
        if not _may_contain_user_id(session_id):
            continue
        row = await store.session(session_id, tenant)
        if row is None:
            renames[tenant, session_id] = _hash_session_id(session_id)
            continue
        name = _derive_new_session_id(session_id, row.user_id, row.agent_id, row.metadata.get(SOURCE_KEY))
        if name is not None:
            renames[tenant, session_id] = _hash_session_id(session_id) if (tenant, name) in seen else name
    return renames


async def _rename_in_log(log: OfflineLog, renames: SessionRenames, progress: ProgressReporter) -> None:
    with progress.step("renaming in the log", log.applied_index, "entry") as advance:
        async for entries in log.entries(0):
            events_by_index = {entry.index: decode_entry(entry).events for entry in entries}
            changed = {
                index: encode([_rename_in_event(event, renames) for event in events])
                for index, events in events_by_index.items()
                if any((event.tenant, event.session_id) in renames for event in events)
            }
            if changed:
                await log.rewrite(changed)
            advance(len(entries))


def _rename_in_event(event: Event, renames: SessionRenames) -> Event:
    name = renames.get((event.tenant, event.session_id))
    return event if name is None else replace(event, session_id=name)


def _may_contain_user_id(session_id: str) -> bool:
    """Return whether an id has the form of the generated ids that contain a user id."""
    return session_id.startswith(
        (ADK_PREFIX, *(f"{name}-" for name in PER_USER_PREFIXES))
    ) and not _HASHED_ID.fullmatch(session_id)


def _hash_session_id(session_id: str) -> str:
    """Return a new id with a hash of the old one."""
    kind = next(name for name in (ADK_PREFIX, *PER_USER_PREFIXES) if session_id.startswith(name)).rstrip(":")
    return f"{kind}-{sha256(session_id.encode(errors='surrogatepass')).hexdigest()[:32]}"


def _derive_new_session_id(session_id: str, user_id: str | None, agent_id: str | None, source: object) -> str | None:
    """Return the id that an import or the ADK adapter would give this session now; None if a client chose the id."""
    adk_prefix = f"{ADK_PREFIX}{agent_id}:{user_id}"
    if session_id == adk_prefix or session_id.startswith(f"{adk_prefix}:"):
        parts = ["adk", agent_id, user_id, *([session_id[len(adk_prefix) + 1 :]] if session_id != adk_prefix else [])]
        return f"adk-{sha256(repr(parts).encode()).hexdigest()[:32]}"
    if source is None:
        return None
    name = session_id.removesuffix(f"-{user_id}") if user_id else session_id
    kind = next(
        (
            prefix
            for prefix in PER_USER_PREFIXES
            if name == prefix or (prefix in PER_AGENT_PREFIXES and name.startswith(f"{prefix}-"))
        ),
        None,
    )
    if kind is None or name == kind == session_id:
        return None
    return derive_session_id(
        ForeignConversation(session_id=kind, is_of_user=True, owner=name[len(kind) + 1 :]), user_id
    )
