"""The client of Redis: a few atomic reads and one kind of write, each with a deadline.

Every transaction replaces the state of the key space, under the condition that the state is the one that was written
last (WATCH): a server that was flushed, restored, replaced or written to by another program is noticed before anything
is added to it. The key is watched again in the same round trip, so a write takes only one. Every read brings the state along, in the same transaction.

Error messages never contain the password of the address.
"""

import asyncio
from collections.abc import AsyncIterator, Collection, Iterator, Sequence
from contextlib import asynccontextmanager, suppress
from itertools import batched, chain
from typing import Any, Final, NamedTuple
from urllib.parse import parse_qs, unquote, urlsplit

from engram.errors import ConfigError
from engram.projections.primary.rows import SessionName
from engram.projections.redis.layout import KeySpace, RawSession, RedisState, decode_state, encode_state

CONNECT_TIMEOUT_S: Final = 2.0
STEP_TIMEOUT_S: Final = 5.0
"""How long one step of the feed may take. Readers have a deadline of their own, and it is shorter."""

READERS_MAX: Final = 32
"""Connections for reads; more reads at the same time take turns."""

SCAN_KEYS: Final = 1_000
"""Keys that the server looks at in one step: it answers no other client meanwhile, for half a millisecond."""

ERROR_CHARACTERS_MAX: Final = 300

OPTION_PREFIX: Final = "ssl_"
"""Prefix of the options that an address may have; deadlines, retries and the protocol are set here."""


class RedisFailedError(Exception):
    """The server is unreachable, slow, or refused a command; it is safe to retry later."""


class RedisUnreachableError(RedisFailedError):
    """The connection was lost, or there was none."""


class RedisFullError(RedisFailedError):
    """The server has no memory left. It refuses every command of a transaction, those that read or delete, too."""


class RedisChangedError(Exception):
    """The state of the key space is not the one that was written last. Nothing was written."""


class SessionWrite(NamedTuple):
    """A session to be written."""

    name: SessionName
    header: bytes
    messages: Sequence[bytes]
    replaces_list: bool
    """The list is replaced by `messages`, else they are added to its end."""
    facts: dict[str, bytes]
    ttl_ms: int
    """Its keys expire after this time; above 0."""


class SessionProbe(NamedTuple):
    """What Redis has of a session."""

    header: bytes | None
    messages: int
    facts: int
    has_keys: bool


class ScanPage(NamedTuple):
    """A part of the key space."""

    cursor: int
    """0: that was the last part."""
    names: set[SessionName]
    stray_keys: list[bytes]
    """Keys of this key space that engram does not write."""


class PersistenceInfo(NamedTuple):
    """How the server persists its data."""

    has_aof: bool
    """It writes an append-only file."""
    has_snapshots: bool
    """There may be a snapshot file."""
    is_writing: bool
    """One of both is being written."""
    has_failed: bool
    """The last attempt to write one of them failed."""


class RedisStore:
    """The key space of one node on one server.

    Raises:
        ConfigError: The address has an option that the driver does not know.
    """

    def __init__(self, url: str, keys: KeySpace, *, window: int) -> None:
        self.keys = keys
        self.window = window
        self._driver = _import_driver()
        self._secrets = _extract_passwords(url)
        self._writer = self._create_client(url, connections=2)
        self._reader = self._create_client(url, connections=READERS_MAX)
        self._watcher = self._writer.connection_pool.make_connection()
        """Has the transactions. It is in no pool, which would connect again unnoticed, and so lose the watch."""
        self._watched_state: bytes | None = None
        """The state when the watch began; None: nothing is watched."""

    async def close(self) -> None:
        """Close all connections; the next call opens new ones."""
        await self._watcher.disconnect()
        for client in (self._writer, self._reader):
            await client.aclose()
            await client.connection_pool.disconnect()

    async def read_state(self) -> RedisState | None:
        """Return the state of the key space; None when there is none that was written by this version."""
        async with self._deadline_and_error_mapping():
            await self._run_and_watch([("UNWATCH",)])
        return decode_state(self._watched_state)

    async def overwrite_state(self, state: RedisState) -> None:
        """Write a state, whatever is there."""
        async with self._deadline_and_error_mapping():
            await self._writer.set(self.keys.state, encode_state(state))

    async def write(
        self,
        before: RedisState,
        after: RedisState,
        puts: Sequence[SessionWrite] = (),
        removals: Sequence[SessionName] = (),
    ) -> set[SessionName]:
        """Write and remove sessions, and replace the state `before` by `after`: all of it or nothing.

        Returns:
            The sessions whose list was to be extended, but had expired or been evicted. It is still absent.

        Raises:
            RedisChangedError: The state is not `before`.
            RedisFailedError: The outcome is unknown: the state shows it.
        """
        is_watched = self._watcher.is_connected and self._watched_state == encode_state(before)
        if not is_watched and await self.read_state() != before:
            raise RedisChangedError("the state of Redis is not the one that was written last")
        extended = [put.name for put in puts if not put.replaces_list]
        commands = [
            ("SET", self.keys.state, encode_state(after)),
            *(command for put in puts for command in self._list_write_commands(put)),
            *(("DEL", *self.keys.session_keys(name)) for name in removals),
            *(("LLEN", self.keys.session_keys(name).messages) for name in extended),
        ]
        async with self._deadline_and_error_mapping():
            results = await self._run_and_watch([("MULTI",), *commands, ("EXEC",)])
            if results is None:
                raise RedisChangedError("the state of Redis was replaced by another program")
            if error := next((result for result in results if isinstance(result, Exception)), None):
                raise error
        lengths = results[len(results) - len(extended) :]
        return {name for name, length in zip(extended, lengths, strict=True) if length == 0}

    async def _run_and_watch(self, commands: Sequence[tuple[object, ...]]) -> Any:
        """Run commands, then watch and read the state; return the response to the last of `commands`."""
        self._watched_state, connection = None, self._watcher
        commands = [*commands, ("WATCH", self.keys.state), ("GET", self.keys.state)]
        try:
            await connection.send_packed_command(connection.pack_commands(commands))
            *_, response, _, self._watched_state = [await connection.read_response() for _ in commands]
        except BaseException:  # also a cancellation: the next call must not get these responses
            await connection.disconnect(nowait=True)
            raise
        return response

    async def remove_sessions(self, names: Collection[SessionName]) -> None:
        """Remove sessions, and first the state, without a transaction: a full server accepts that, too."""
        await self.delete_keys([self.keys.state.encode()])
        keys = [key.encode() for name in names for key in self.keys.session_keys(name)]
        for batch in batched(keys, SCAN_KEYS, strict=False):
            await self.delete_keys(batch)

    async def delete_keys(self, keys: Sequence[bytes]) -> None:
        """Remove keys by their names."""
        async with self._deadline_and_error_mapping():
            await self._writer.delete(*keys)

    async def read(self, names: Sequence[SessionName], limit: int) -> list[RawSession]:
        """Return the state, and of each session its header, its last `limit` messages and its facts, as of one moment."""
        try:
            return await self._read(names, limit, transaction=True)
        except RedisFullError:
            stored = await self._read(names, limit, transaction=False)
        async with self._deadline_and_error_mapping():
            if await self._reader.get(self.keys.state) != stored[0].state:  # each write replaces it
                raise RedisFailedError("what was read has changed meanwhile")
        return stored

    async def _read(self, names: Sequence[SessionName], limit: int, *, transaction: bool) -> list[RawSession]:
        async with self._deadline_and_error_mapping(), self._reader.pipeline(transaction=transaction) as pipeline:
            pipeline.get(self.keys.state)
            for keys in map(self.keys.session_keys, names):
                pipeline.get(keys.header)
                if limit:
                    pipeline.lrange(keys.messages, -limit, -1)
                pipeline.hgetall(keys.facts)
            responses = iter(await pipeline.execute())
        state = next(responses)
        return [RawSession(state, next(responses), next(responses) if limit else (), next(responses)) for _ in names]

    async def probe_sessions(self, names: Sequence[SessionName]) -> list[SessionProbe]:
        """Return what Redis has of each of `names`."""
        async with self._deadline_and_error_mapping(), self._writer.pipeline(transaction=False) as pipeline:
            for name in names:
                keys = self.keys.session_keys(name)
                pipeline.get(keys.header)
                pipeline.llen(keys.messages)
                pipeline.hlen(keys.facts)
            responses = await pipeline.execute(raise_on_error=False)
        return [_build_probe(of_session) for of_session in zip(*[iter(responses)] * 3, strict=True)]

    async def scan(self, cursor: int) -> ScanPage:
        """Return the sessions that a part of the server's keys belongs to; begin with the cursor 0."""
        async with self._deadline_and_error_mapping():
            cursor, keys = await self._writer.scan(cursor, match=self.keys.pattern, count=SCAN_KEYS)
        names: set[SessionName] = set()
        strays: list[bytes] = []
        for key in keys:
            name = self.keys.parse_session_name(key.decode(errors="replace"))
            if name is not None:
                names.add(name)
            elif key != self.keys.state.encode():
                strays.append(key)
        return ScanPage(int(cursor), names, strays)

    async def read_persistence_info(self) -> PersistenceInfo:
        """Return how the server persists its data."""
        async with self._deadline_and_error_mapping():
            info = await self._writer.info("persistence")
            appends = bool(info.get("aof_enabled"))
            keys_in_file = info.get("rdb_last_load_keys_loaded", 0) + info.get("rdb_last_load_keys_expired", 0)
            loaded = not appends and keys_in_file > 0
            snapshots = loaded or bool(info.get("rdb_saves")) or await self._has_snapshot_schedule()
        in_progress_fields = ("aof_rewrite_in_progress", "aof_rewrite_scheduled", "rdb_bgsave_in_progress")
        status_fields = ("aof_last_bgrewrite_status", "rdb_last_bgsave_status")
        return PersistenceInfo(
            has_aof=appends,
            has_snapshots=snapshots,
            is_writing=any(info.get(name) for name in in_progress_fields),
            has_failed=any(info.get(name, "ok") != "ok" for name in status_fields),
        )

    async def rewrite_files(self, persistence: PersistenceInfo) -> None:
        """Let the server rewrite its files, without what was removed; `persistence` tells when it is done."""
        try:
            if persistence.has_aof:
                async with self._deadline_and_error_mapping():
                    await self._writer.bgrewriteaof()
        finally:  # a server may allow one of them
            if persistence.has_snapshots:
                async with self._deadline_and_error_mapping():
                    await self._writer.bgsave(schedule=True)

    async def _has_snapshot_schedule(self) -> bool:
        """Return whether the server writes snapshots by itself; servers that others run may not say."""
        try:
            return bool((await self._writer.config_get("save")).get("save"))
        except self._driver.ResponseError:
            return False

    def _list_write_commands(self, put: SessionWrite) -> Iterator[tuple[object, ...]]:
        keys = self.keys.session_keys(put.name)
        yield "SET", keys.header, put.header, "PX", put.ttl_ms
        yield "DEL", keys.facts, *([keys.messages] if put.replaces_list else [])
        if put.messages and put.replaces_list:
            yield "RPUSH", keys.messages, *put.messages
        elif put.messages:
            # RPUSH would turn an evicted list into one of only the new messages.
            yield "RPUSHX", keys.messages, *put.messages
            yield "LTRIM", keys.messages, -self.window, -1
        yield "PEXPIRE", keys.messages, put.ttl_ms
        if put.facts:
            yield "HSET", keys.facts, *chain.from_iterable(put.facts.items())
            yield "PEXPIRE", keys.facts, put.ttl_ms

    def _create_client(self, url: str, *, connections: int) -> Any:
        for option in parse_qs(urlsplit(url).query):
            if not option.startswith(OPTION_PREFIX):
                raise ConfigError(
                    f"REDIS_URL (its value is not shown) has the option {option!r}: it takes those of TLS only, as "
                    "in ?ssl_ca_certs=/path/ca.pem"
                )
        try:
            pool = self._driver.asyncio.BlockingConnectionPool.from_url(
                url,
                max_connections=connections,
                timeout=STEP_TIMEOUT_S,
                # Its own deadlines cost a timer for every command; there is one around each step instead.
                socket_timeout=None,
                socket_connect_timeout=CONNECT_TIMEOUT_S,
                socket_keepalive=True,
                protocol=2,
                decode_responses=False,
                driver_info=None,  # it would read its own version from the disk for every connection
                # Whether and when to try again is the feed's business.
                retry=self._driver.asyncio.retry.Retry(self._driver.backoff.NoBackoff(), 0),
            )
            pool.make_connection()
        except (TypeError, ValueError, self._driver.RedisError) as error:
            raise ConfigError(
                f"REDIS_URL (its value is not shown) cannot be used: {self._format_error(error)}"
            ) from None
        return self._driver.asyncio.Redis.from_pool(pool)

    @asynccontextmanager
    async def _deadline_and_error_mapping(self) -> AsyncIterator[None]:
        try:
            async with asyncio.timeout(STEP_TIMEOUT_S):
                yield
        except self._driver.OutOfMemoryError:
            raise RedisFullError("OutOfMemoryError: the server has no memory left; see its maxmemory") from None
        except (self._driver.RedisError, OSError, TimeoutError) as error:
            # After a failover, open connections stay with the old primary.
            if isinstance(error, self._driver.ReadOnlyError):
                with suppress(self._driver.RedisError, OSError):
                    await self.close()
            is_unreachable = isinstance(error, (self._driver.ConnectionError, ConnectionError))
            raise (RedisUnreachableError if is_unreachable else RedisFailedError)(self._format_error(error)) from None

    def _format_error(self, error: BaseException) -> str:
        message = str(error)[:ERROR_CHARACTERS_MAX] or f"no answer within {STEP_TIMEOUT_S:g} s"
        for secret in self._secrets:
            message = message.replace(secret, "***")
        return f"{type(error).__name__}: {message}"


def _build_probe(responses: Sequence[Any]) -> SessionProbe:
    # A key of another type answers with an error: then it exists, but is not what it should be.
    header, messages, facts = (None if isinstance(response, Exception) else response for response in responses)
    return SessionProbe(header, messages or 0, facts or 0, has_keys=any(responses))


def _import_driver() -> Any:
    """Import the driver late: it takes a tenth of a second, which nodes without Redis save."""
    import redis.asyncio  # noqa: PLC0415

    return redis


def _extract_passwords(url: str) -> Sequence[str]:
    """Return the password of an address, as it is written there and as it is sent."""
    password = urlsplit(url).password
    return [password, unquote(password)] if password else []
