"""Access to a node: the request guard, API keys, the operator's key from the settings, and when keys were last used."""

import asyncio
import logging
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from hashlib import sha256
from pathlib import Path
from typing import Final, get_args

import msgspec

from engram.api.audit import FOLDER, Audit
from engram.api.auth.authenticator import Authenticator
from engram.api.auth.claims import IssuerPolicy
from engram.api.auth.oidc import Issuer
from engram.api.handler_services import Dependency
from engram.api.handlers import readiness
from engram.errors import ConfigError, EngramError
from engram.events import KeysUsed, Right
from engram.node.storage import NodeStorage, guard_of
from engram.settings import auth
from engram.settings.cluster import LOOPBACK_HOSTS
from engram.settings.config import Config
from engram.settings.parsers import KEY_CHARACTERS_MIN
from engram.util.clock import Clock
from engram.workers.tenant_removal import TenantRemoval

NOTE_S: Final = 60.0
"""Interval for recording which keys were used. Each key is recorded once a day, or once by each node that it asks."""

TOLD: Final = b"engram keys used "
"""Prefix of a follower's message to the leader about used keys. Messages without it are clients' requests."""

TELL_S: Final = 5.0

LOOK_S: Final = 10.0
"""How often the file of a key is read again."""

_told = msgspec.json.Decoder(dict[str, list[str]])
_log = logging.getLogger(__name__)


def has_open_log(config: Config) -> bool:
    """Return whether machines outside the cluster may reach its log: the port is not on loopback, and needs no certificate."""
    bind = config.raft_bind
    return bind is not None and bind.host not in LOOPBACK_HOSTS and config.raft_tls != "required"


def audit_folder(config: Config) -> str | None:
    """Return the folder of the audit log of reads; None: reads are not audited."""
    return str((config.data_dir / FOLDER).absolute()) if config.audit == "reads" else None


def _terms(said: auth.IssuerSettings) -> IssuerPolicy:
    rights = tuple(right for right in get_args(Right) if right in said.rights)
    return IssuerPolicy(said.name, said.audiences, said.audience_claim, said.user_claim, rights)


class SettingsKey:
    """The SHA-256 of a key that comes from the settings, or from a file that may change, and not from the log."""

    def __init__(self, said: auth.SetKey) -> None:
        """Read the file, if there is one; may block.

        Raises:
            ConfigError: It cannot be read, or what is in it is too short.
        """
        self._said = said
        self.digest = None if said.value is None else _digest(said.value)
        """None: there is no such key."""
        if said.file is not None:
            try:
                self.digest = _read(said.file)
            except ValueError as error:
                raise ConfigError(f"{said.name}_FILE is {said.file}: {error}") from None

    async def run(self) -> None:
        """Reload the key from its file regularly, until cancelled. A key that cannot be used is logged, and the old one stays."""
        told = ""
        while self._said.file is not None:
            await asyncio.sleep(LOOK_S)
            try:
                self.digest, trouble = await asyncio.to_thread(_read, self._said.file), ""
            except ValueError as error:
                trouble = str(error)
            if trouble and trouble != told:
                _log.error("the new %s cannot be used, and the old one stays: %s", self._said.name, trouble)
            told = trouble


def _read(path: Path) -> bytes:
    try:
        value = path.read_text(encoding="utf-8").strip()
    except (OSError, UnicodeDecodeError) as error:
        raise ValueError(f"it cannot be read: {type(error).__name__}") from None
    if len(value) < KEY_CHARACTERS_MIN:
        raise ValueError(f"it holds {len(value)} characters; a key has {KEY_CHARACTERS_MIN} or more")
    return _digest(value)


def _digest(value: str) -> bytes:
    return sha256(value.encode()).digest()


class AuthSetup:
    """The parts of a node that control access. The constructor reads files, so it may block."""

    def __init__(self, config: Config, foundation: NodeStorage, clock: Clock) -> None:
        store, floor_index = foundation.store, foundation.replica.commit_index
        operator_key, metrics_key = SettingsKey(config.operator_key), SettingsKey(config.metrics_key)
        named = config.issuer
        self._issuer = None if named is None else Issuer(_terms(named), named.keys, clock)
        if self._issuer is not None:
            self._issuer.read_file()
        folder = audit_folder(config)
        self.audit = None if folder is None else Audit(Path(folder), clock)
        self.guard = guard_of(config, foundation.cluster)
        self.entrance = Authenticator(
            lambda: store.keyring,
            is_folded=lambda: store.applied_index >= floor_index,
            operator_key=lambda: operator_key.digest,
            metrics_key=lambda: metrics_key.digest,
            issuer=self._issuer,
            home=lambda: (foundation.log.state.cluster_id or foundation.log.state.store_id)[:8],
            asks=config.asks_for_keys,
            clock=clock,
        )
        self._settings_keys = (operator_key, metrics_key)
        self._foundation = foundation
        self._is_bypassed = has_open_log(config)
        self._recorder = foundation.recorder
        self._cluster = foundation.cluster
        self.removal = TenantRemoval(store, foundation.recorder)
        """Deletes the data of deleted tenants; runs on the leader only."""

    async def run(self) -> None:
        """Reload keys, record their use, and write the audit log, until cancelled."""
        async with asyncio.TaskGroup() as group:
            for key in self._settings_keys:
                group.create_task(key.run())
            group.create_task(self._note_uses())
            if self.audit is not None:
                group.create_task(self.audit.run())
            if self._issuer is not None:
                group.create_task(self._issuer.run())
            if self._is_bypassed:
                await self._warn_of_log()

    def dependencies(self) -> Sequence[Dependency]:
        """Return the state of the issuer's keys; nothing where there is no issuer."""
        return () if self._issuer is None else (readiness.issuer(self._issuer.trouble),)

    def listening(self, answer: Callable[[bytes], Awaitable[bytes]]) -> Callable[[bytes], Awaitable[bytes]]:
        """Return the handler for messages of other nodes: it records used keys, and passes clients' requests to `answer`."""

        async def take(request: bytes) -> bytes:
            if not request.startswith(TOLD):
                return await answer(request)
            await self._record(_told.decode(request[len(TOLD) :]))
            return b""

        return take

    async def _warn_of_log(self) -> None:
        await self._foundation.wait_caught_up()  # before, it is not known whether there are keys
        if self.entrance.mode in {"keyed", "optional"}:
            _log.warning(
                "requests need keys, but whoever reaches RAFT_ADDR gets all memory without one: close that port to all but "
                "your nodes, or give them certificates and set RAFT_TLS=required"
            )

    async def _note_uses(self) -> None:
        while True:
            await asyncio.sleep(NOTE_S)
            used: defaultdict[str, list[str]] = defaultdict(list)
            for key in self.entrance.take_used():
                used[key.tenant].append(key.key_id)
            if not used:
                continue
            try:
                if self._cluster is None or self._cluster.is_leader:
                    await self._record(used)
                else:
                    await self._cluster.ask_leader(TOLD + msgspec.json.encode(used), TELL_S)
            except EngramError as error:  # the next use on another day is recorded
                _log.debug("key usage could not be recorded", extra={"error": str(error)})

    async def _record(self, used: Mapping[str, Collection[str]]) -> None:
        for tenant, key_ids in used.items():
            at_ms = self._recorder.stamp_ms()
            await self._recorder.record([KeysUsed(session_id="", tenant=tenant, at_ms=at_ms, key_ids=sorted(key_ids))])
