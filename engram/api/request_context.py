"""The state of one request, as middleware and handlers see it."""

import asyncio
import re
from collections.abc import AsyncGenerator, Callable, Sequence
from hashlib import sha256
from itertools import count
from typing import Final, Generic, TypeVar
from uuid import UUID

import msgspec
from aiohttp import web

from engram.api.auth.authenticator import Principal
from engram.api.auth.rights import OF_NODE, OPEN, Needs
from engram.api.fair_queue import Slots, UploadSlot
from engram.api.handler_services import HandlerServices
from engram.api.http.bodies import BODY_BYTES_MAX, check_media_type, decode_json, read_bytes, read_json_bytes
from engram.api.http.parameters import Query_co
from engram.api.memory.keys import Keys
from engram.api.memory.memory import Memory
from engram.api.memory.tenants import Tenants
from engram.api.owner_check import ANY_OWNER
from engram.api.services import Services
from engram.errors import TimedOutError
from engram.limits import check_id

IDEMPOTENCY_KEY: Final = "Idempotency-Key"
"""The same key leads to the same ids, on every node and after every restart, so a write counts once."""

Body = TypeVar("Body")

_wants_representation = re.compile(r"(^|[,;\s])return\s*=\s*\"?representation\"?\s*($|[,;])", re.IGNORECASE)


class RequestContext:
    """A routed request: its validated parts, and the services needed to handle it."""

    __slots__ = (
        "_began_s", "_coming", "_places", "_services", "access", "memory", "moment_index", "node", "owner", "raw_query", "read_index", "request",
        "request_id", "segments", "unchecked_session_id", "visitor", "weight",
    )  # fmt: skip

    memory: Memory
    """The memory of the request's tenant, set by `enter`, so a route that needs no key has none; `as_of` replaces it by an earlier state."""

    def __init__(
        self,
        request: web.BaseRequest,
        request_id: str,
        services: Services,
        segments: Sequence[str],
        visitor: Principal,
        raw_query: str = "",
    ) -> None:
        self.request = request
        self.request_id = request_id
        self._services = services
        self.node: HandlerServices = services
        self.segments = segments
        self.visitor = visitor
        self.raw_query = raw_query
        self.access = OPEN
        self.read_index = services.reads.applied_index
        """The log index that the response reports; taken before the read, so that the read saw at least this."""
        self.moment_index: int | None = None
        """The log index of `as_of`; None: the request reads the present."""
        self.owner = ANY_OWNER
        """The owner that the query expects of the session or namespace in the path."""
        self.unchecked_session_id: str | None = None
        """That session, if it did not exist when its owner was to be checked."""
        self.weight = 0
        """Weight of each byte of its body in the fair queue, which it joins when the body is complete; 0: it does not."""
        self._places: Slots | None = None
        self._began_s = 0.0
        """When it took that slot."""
        self._coming: UploadSlot | None = None

    def enter(self, needs: Needs) -> None:
        """Authorize the request for a route that requires `needs`; raises like `Authenticator.authorize`."""
        entrance = self.node.entrance
        self.access = entrance.admit(self.visitor, self.request.headers, needs)
        if needs not in OF_NODE:
            self.node.metrics.tenant_requests_total.labels(entrance.shown(self.access.tenant)).inc()
        self.memory = Memory(self._services, self.access)

    def begins(self, size_bytes: int = 0) -> bool:
        """Take a slot in the fair queue for a text of that size; return whether one was free. `release_slots` frees it."""
        self.node.turns.note(self.access.tenant)
        places = self.node.turns.places_for(size_bytes)
        if places.take(self.access.tenant):
            self._places, self._began_s = places, asyncio.get_running_loop().time()
            return True
        return False

    async def wait_turn(self, size_bytes: int = 0) -> None:
        """Take a slot in the fair queue when the tenant's turn comes; raises like `SlotPool.acquire`."""
        places = self.node.turns.places_for(size_bytes)
        await places.wait(self.access.tenant, size_bytes)
        self._places, self._began_s = places, asyncio.get_running_loop().time()

    def end_long(self) -> None:
        """Release the slot of a long text: it is prepared, and only waits for the log from now on."""
        if self._places is self.node.turns.long:
            self.end()

    def end(self) -> None:
        """Release the slot of the request: from now on it only waits, or is answered."""
        if self._places is not None:
            self.node.turns.leave(self._places, self.access.tenant, self._began_s)
            self._places = None
        if self._coming is not None:
            self._coming.end()

    def _comes(self) -> UploadSlot | None:
        """Return the slot for reading the body; None if it needs none, for example because it has arrived already."""
        if self.weight and not self.request.content.is_eof():
            self._coming = UploadSlot(self.node.turns, self.access.tenant)
        return self._coming

    @property
    def is_over(self) -> bool:
        """Whether a long-running response has to end: the node is stopping, or the key expired or was revoked."""
        return self.node.streams.is_ending or not self.node.entrance.is_good(self.access)

    @property
    def is_led_elsewhere(self) -> bool:
        """Whether this node is in a cluster and is not its leader."""
        return self.node.cluster is not None and not self.node.cluster.is_leader

    @property
    def applied_index(self) -> int:
        """The last log index that reads see by now."""
        return self._services.reads.applied_index

    @property
    def keys(self) -> Keys:
        """The keys of the same tenant."""
        return Keys(self._services, self.access)

    @property
    def tenants(self) -> Tenants:
        """All tenants."""
        return Tenants(self._services, self.access)

    def backup(self) -> AsyncGenerator[bytes]:
        """Return the bytes of a backup: the memory of all tenants.

        Raises:
            NotReadyError: This node makes none.
        """
        return self._services.copies().backup()

    async def body(self, decoder: "msgspec.json.Decoder[Body]") -> Body:
        """Return the JSON body; RequestError when it cannot be one of that type."""
        return decode_json(await self.json_bytes(), decoder)

    async def body_if_any(self, decoder: "msgspec.json.Decoder[Body]") -> Body | None:
        """Return the JSON body like `body`; None when there is none."""
        data = await read_bytes(self.request, self.node.body_deadline_s, coming=self._comes())
        if self.weight and not self.begins(size := self.weight * len(data)):
            await self.wait_turn(size)
        if not data:
            return None
        check_media_type(self.request)
        return decode_json(data, decoder)

    async def json_bytes(self, bytes_max: int = BODY_BYTES_MAX) -> bytes:
        """Return the JSON body undecoded; its size is limited to `bytes_max`."""
        data = await read_json_bytes(self.request, self.node.body_deadline_s, bytes_max, self._comes())
        if self.weight and not self.begins(size := self.weight * len(data)):
            await self.wait_turn(size)
        return data

    async def see_acknowledged(self) -> None:
        """Return when reads here see every acknowledged write: a new leader may lack some for a moment.

        Raises:
            NotLeaderError, NoLeaderError, NotReadyError: The read index is not known, or was not applied in time.
        """
        services = self._services
        if services.cluster is not None:
            await services.applied.wait_applied(await services.cluster.read_index(), services.wait_s)

    def wants_representation(self) -> bool:
        """Return whether a write should answer with the resource (RFC 7240)."""
        prefer = self.request.headers.get("Prefer")
        return prefer is not None and _wants_representation.search(prefer) is not None

    def id_of_key(self) -> str | None:
        """Return the id that belongs to the request's idempotency key; None without a key.

        Raises:
            InvalidError: The key is malformed.
        """
        key = self._idempotency_key()
        return None if key is None else self._id_of(key)

    def ids_of_key(self, *scope: str) -> Callable[[], str]:
        """Return a generator of ids for items without one: derived from the idempotency key and `scope`, or random without a key.

        Raises:
            InvalidError: The key is malformed, whether or not an item needs it.
        """
        key = self._idempotency_key()
        if key is None:
            return self.node.new_id
        places = count()
        return lambda: self._id_of(key, *scope, str(next(places)))

    def _idempotency_key(self) -> str | None:
        key = self.request.headers.get(IDEMPOTENCY_KEY)
        return None if key is None else check_id(IDEMPOTENCY_KEY, key)

    def _id_of(self, key: str, *scope: str) -> str:
        # No keys are stored: the id is a function of the key, and the state machine knows the id.
        named = "\0".join((self.memory.tenant, key, *scope))
        return str(UUID(bytes=sha256(named.encode()).digest()[:16], version=5))

    async def wait_erased(self, log_index: int) -> None:
        """Return when what the deletion at `log_index` forgets is gone from the files of the log and the projections.

        Raises:
            TimedOutError: Readers no longer see it, but it is still on disk; the erasure goes on.
        """
        self.end()
        wait_s = self.node.wait_s
        try:
            async with asyncio.timeout(wait_s):
                await self._services.erased.wait_erased(log_index)
        except TimeoutError:
            raise TimedOutError(
                f"deleted at index {log_index}: no read returns it, but it was not erased from disk within {wait_s:g} s; "
                "the erasure goes on: retry to wait longer"
            ) from None


class QueryContext(RequestContext, Generic[Query_co]):
    """A request context with parsed query parameters. The type argument declares the parameters of the handler."""

    __slots__ = ("query",)

    query: Query_co
