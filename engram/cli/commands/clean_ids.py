"""`engram clean-ids`: removes user ids from the session ids that earlier versions generated. The node must be stopped.

The new ids are saved before the log is changed: they could not be computed from a log that is half renamed.
"""

import asyncio
import re
from collections.abc import Mapping
from hashlib import sha256
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from engram.cli.commands import rebuild
from engram.cli.offline import StoppedLog, open_clean_log
from engram.cli.progress import ShownProgress
from engram.disk.files import remove, remove_all, write_durably
from engram.events import Event, encode
from engram.import_export.importers.conversation import ForeignConversation
from engram.import_export.importers.sessions import name_of
from engram.projections.entries import decoded
from engram.projections.lance.table_name import is_inside
from engram.projections.primary.store import PrimaryStore
from engram.settings.config import Config

PLAN: Final = "clean-ids.json"
"""The file with the new names, in the data folder while the command runs."""

ADK: Final = "adk:"
"""Prefix for sessions of Google's Agent Development Kit; app, user, and the kit's own session id, if there is one, follow."""

OF_USERS: Final = ("claude-memory", "mcp-memory", "zep-facts", "zep", "mem0", "letta")
"""Prefixes, before the user's id, of the one session that imports made for a user of another program."""

OWNED: Final = ("mem0", "letta")
"""For these, an agent's name could come between the prefix and the user's id."""

SOURCE: Final = "source"
"""Key in the metadata of an imported session."""

_HASHED: Final = re.compile(r".*-[0-9a-f]{32}")
"""Ids that end with a hash, and so contain no user's id."""

Names = Mapping[tuple[str, str], str]
"""New ids of sessions, by tenant and old id."""


class CleanIdsOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options of `engram clean-ids`."""

    is_sure: bool


async def run(config: Config, wanted: CleanIdsOptions, progress: ShownProgress) -> int:
    """Rename sessions in the log, and build the read models again. After an interruption, another run continues.

    Raises:
        ConfigError: There is no log.
        CorruptionError: The log is damaged.
        StorageError: A node runs, or a disk failed.
    """
    plan = config.data_dir / PLAN
    async with open_clean_log(config, progress) as (_, log, store):
        names = await asyncio.to_thread(_planned, plan) or await _names(log, store, progress)
        if not names:
            progress.say("no generated session id contains a user id")
            return 0
        if not wanted.is_sure:
            for (_, before), after in sorted(names.items()):
                progress.say(f"{before} -> {after}")
            progress.say(
                f"{len(names)} sessions are to be renamed: run again with --yes. Clients must then use the new ids"
            )
            return 0
        await asyncio.to_thread(_note, plan, names)
        await _rename(log, names, progress)
    await asyncio.to_thread(_drop_lance, config)
    code = await rebuild.run(config, "all", progress)
    await asyncio.to_thread(remove, plan)
    progress.say(f"{len(names)} sessions were renamed. Earlier backups and exports still have the old ids")
    return code


def _drop_lance(config: Config) -> None:
    """Remove LanceDB's files where they are the node's own: older versions of its tables would stay in them."""
    if is_inside(config.lance_uri, config.data_dir):
        remove_all(Path(config.lance_uri))


def _note(plan: Path, names: Names) -> None:
    write_durably(plan, msgspec.json.encode([[*before, after] for before, after in names.items()]))


def _planned(plan: Path) -> Names:
    """Return the new names that an interrupted run saved; none if there was no such run."""
    if not plan.exists():
        return {}
    rows = msgspec.json.decode(plan.read_bytes(), type=list[tuple[str, str, str]])
    return {(tenant, before): after for tenant, before, after in rows}


async def _names(log: StoppedLog, store: PrimaryStore, progress: ShownProgress) -> Names:
    """Return the sessions to rename. Existing ones are recognized by their stored fields, deleted ones by the form of their id."""
    seen: set[tuple[str, str]] = set()
    with progress.step("reading the log", log.applied_index) as advance:
        async for entries in log.entries(0):
            seen.update((event.tenant, event.session_id) for entry in entries for event in decoded(entry).events)
            advance(len(entries))
    found: dict[tuple[str, str], str] = {}
    for tenant, session_id in sorted(seen):
        if not _may_tell(session_id):
            continue
        row = await store.session(session_id, tenant)
        if row is None:
            found[tenant, session_id] = _without_user(session_id)
            continue
        name = _new_name(session_id, row.user_id, row.agent_id, row.metadata.get(SOURCE))
        if name is not None:
            found[tenant, session_id] = _without_user(session_id) if (tenant, name) in seen else name
    return found


async def _rename(log: StoppedLog, names: Names, progress: ShownProgress) -> None:
    with progress.step("renaming in the log", log.applied_index) as advance:
        async for entries in log.entries(0):
            said = {entry.index: decoded(entry).events for entry in entries}
            changed = {
                index: encode([_renamed(event, names) for event in events])
                for index, events in said.items()
                if any((event.tenant, event.session_id) in names for event in events)
            }
            if changed:
                await log.rewrite(changed)
            advance(len(entries))


def _renamed(event: Event, names: Names) -> Event:
    name = names.get((event.tenant, event.session_id))
    return event if name is None else replace(event, session_id=name)


def _may_tell(session_id: str) -> bool:
    """Return whether an id has the form of the generated ids that contain a user id."""
    return session_id.startswith((ADK, *(f"{name}-" for name in OF_USERS))) and not _HASHED.fullmatch(session_id)


def _without_user(session_id: str) -> str:
    """Return a new id with a hash of the old one."""
    kind = next(name for name in (ADK, *OF_USERS) if session_id.startswith(name)).rstrip(":")
    return f"{kind}-{sha256(session_id.encode(errors='surrogatepass')).hexdigest()[:32]}"


def _new_name(session_id: str, user_id: str | None, agent_id: str | None, source: object) -> str | None:
    """Return the id that an import or the ADK adapter would give this session now; None if a client chose the id."""
    kit = f"{ADK}{agent_id}:{user_id}"
    if session_id == kit or session_id.startswith(f"{kit}:"):
        parts = ["adk", agent_id, user_id, *([session_id[len(kit) + 1 :]] if session_id != kit else [])]
        return f"adk-{sha256(repr(parts).encode()).hexdigest()[:32]}"
    if source is None:
        return None
    name = session_id.removesuffix(f"-{user_id}") if user_id else session_id
    kind = next(
        (known for known in OF_USERS if name == known or (known in OWNED and name.startswith(f"{known}-"))), None
    )
    if kind is None or name == kind == session_id:
        return None
    return name_of(ForeignConversation(session_id=kind, is_of_user=True, owner=name[len(kind) + 1 :]), user_id)
