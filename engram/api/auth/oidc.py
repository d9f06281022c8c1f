"""Tokens of an external OpenID Connect issuer: JWTs signed with a key from its published key set (JWKS).

The key set is read from a file or an https address, again each hour, and when a token names an unknown key. While it cannot be
read, the cached keys stay valid for a day.
"""

import asyncio
import logging
import ssl
from collections.abc import Mapping, Sequence
from hashlib import sha256
from pathlib import Path
from typing import Any, Final, NamedTuple
from urllib.parse import urlsplit
from urllib.request import getproxies, proxy_bypass

import aiohttp
import jwt
import msgspec

from engram.api.auth.claims import Granted, IssuerPolicy, read
from engram.api.auth.rights import Access
from engram.api.auth.tokens import ED25519, KNOWN_MAX, check_times, signatures
from engram.errors import ConfigError, UnauthenticatedError
from engram.util.clock import Clock
from engram.util.lru import LRU

ALGORITHMS: Final = ("RS256", "ES256", "EdDSA")

AGAIN_S: Final = 60.0
"""The key set is not read more often than this: any client can cause a read, by naming an unknown key."""

FRESH_S: Final = 3600.0
OLD_S: Final = 86_400.0
ANSWER_S: Final = 10.0
BYTES_MAX: Final = 1024 * 1024

_PRIVATE: Final = frozenset({"d", "p", "q", "dp", "dq", "qi", "oth"})
"""Private parameters of a JWK, which a published key should not have: they are ignored."""

_log = logging.getLogger(__name__)


class PublishedKey(NamedTuple):
    """A key of the issuer."""

    public_key: Any
    names: Sequence[str]
    """Accepted values of a token's `alg` header."""


class KeySet(msgspec.Struct, frozen=True):
    """A JSON Web Key Set (RFC 7517)."""

    keys: list[dict[str, Any]]


_jws = signatures({"enforce_minimum_key_length": True})
_key_set = msgspec.json.Decoder(KeySet)


class Issuer:
    """The OpenID Connect issuer whose tokens this node accepts."""

    def __init__(self, terms: IssuerPolicy, source: Path | str, clock: Clock) -> None:
        """`source` is the file of the keys, or their https address."""
        self._terms = terms
        self._source = source
        self._clock = clock
        self._keys: Mapping[str, PublishedKey] = {}
        self._written = b""
        self._read_at_s: float | None = None
        self._tried_at_s: float | None = None
        self._reading = asyncio.Lock()
        self.trouble = ""
        """Error of the last attempt to read the keys; empty: there was none."""
        self._known: LRU[bytes, Granted] = LRU(KNOWN_MAX)

    def read_file(self) -> None:
        """Read the keys if their source is a file. Blocks on the disk.

        Raises:
            ConfigError: The file cannot be read, or has no usable key.
        """
        if isinstance(self._source, Path):
            try:
                self._take(self._source.read_bytes())
            except (OSError, ValueError) as error:
                raise ConfigError(f"ENGRAM_JWT_KEYS is {self._source}: {error}") from None

    def knows(self, key_id: str) -> bool:
        """Return whether the cached key set has this key."""
        return key_id in self._keys

    def read(self, text: str, key_id: str) -> Access:
        """Return the access that a token grants.

        Raises:
            UnauthenticatedError: It is invalid, expired or not valid yet, or the cached keys are too old.
        """
        if key_id not in self._keys:
            raise UnauthenticatedError(self._strange())
        if self._read_at_s is None or self._clock.monotonic_s() - self._read_at_s > OLD_S:
            raise UnauthenticatedError("the keys of the token's issuer are older than a day, and cannot be read again")
        digest = sha256(text.encode("utf-8", "surrogateescape")).digest()
        said = self._known.get(digest)
        if said is None:
            said = read(_signed(text, self._keys[key_id]), self._terms)
        check_times(said.not_before_s, said.expires_s, self._clock.now_ms())
        self._known.put(digest, said)
        return said.access

    async def renew(self) -> None:
        """Read the keys again, unless that was tried within the last minute. Errors are logged."""
        async with self._reading:
            now_s = self._clock.monotonic_s()
            if self._tried_at_s is not None and now_s - self._tried_at_s < AGAIN_S:
                return
            self._tried_at_s = now_s
            trouble = ""
            try:
                self._take(await self._published())
            except (OSError, aiohttp.ClientError, ValueError) as error:  # TimeoutError is an OSError
                trouble = _told(error)
            if trouble and trouble != self.trouble:
                _log.warning(
                    "the keys of ENGRAM_JWT_KEYS cannot be read; the cached ones stay valid for a day",
                    extra={"reason": trouble},
                )
            self.trouble = trouble

    async def run(self) -> None:
        """Keep the keys fresh, until cancelled."""
        while True:
            if self._read_at_s is None or self._clock.monotonic_s() - self._read_at_s >= FRESH_S:
                await self.renew()
            await asyncio.sleep(AGAIN_S)

    async def _published(self) -> bytes:
        if isinstance(self._source, Path):
            return await asyncio.to_thread(self._source.read_bytes)
        context = await asyncio.to_thread(ssl.create_default_context)
        proxy = await asyncio.to_thread(proxy_for, self._source)
        try:
            return await _fetched(self._source, context, proxy)
        except (OSError, aiohttp.ClientError, ValueError) as error:
            if proxy is None:
                raise
            reason = _told(error)
        try:  # the proxy may not serve this address, which may be reachable directly
            return await _fetched(self._source, context, None)
        except (OSError, aiohttp.ClientError, ValueError) as error:
            raise ValueError(f"{reason}, by the proxy of HTTPS_PROXY; {_told(error)}, without it") from None

    def _take(self, written: bytes) -> None:
        """Replace the cached keys by those of a key set; raises ValueError when none of them is usable."""
        if written != self._written:
            try:
                published = _key_set.decode(written).keys
            except (msgspec.MsgspecError, RecursionError) as error:
                raise ValueError(f"it is not a key set (JWKS): {error}") from None
            keys = {str(each.get("kid", "")): key for each in published if (key := _usable(each))}
            if not keys:
                raise ValueError(f"there is no key in it for {', '.join(ALGORITHMS)}")
            self._keys, self._written = keys, written
            self._known.clear()
        self._read_at_s = self._clock.monotonic_s()

    def _strange(self) -> str:
        """Return the error message for a token with an unknown key."""
        if self.trouble:
            return "the token is signed with a key that this node does not know, and cannot read from its issuer: /ready says why"
        told = "the token is signed with a key that neither this node nor its issuer knows"
        if self._tried_at_s is None or isinstance(self._source, Path):
            return told
        since_s = self._clock.monotonic_s() - self._tried_at_s
        return f"{told}; its issuer was asked {since_s:.0f} s ago, and will be asked again after {AGAIN_S:g} s"


def _told(error: Exception) -> str:
    """Return why keys cannot be read, without URLs: they can contain a password."""
    if isinstance(error, aiohttp.ClientResponseError):
        return f"it answers with status {error.status}"
    return str(error) or type(error).__name__


def proxy_for(url: str) -> str | None:
    """Return the proxy that the environment names for an https address (`HTTPS_PROXY`, `NO_PROXY`); None: there is none."""
    proxy = getproxies().get("https")
    return proxy if proxy and not proxy_bypass(urlsplit(url).netloc) else None


async def _fetched(url: str, context: ssl.SSLContext, proxy: str | None) -> bytes:
    async with (
        aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=ANSWER_S)) as client,
        client.get(url, ssl=context, proxy=proxy, allow_redirects=False) as answer,
    ):
        if not answer.ok or answer.status in range(300, 400):
            raise ValueError(f"it answers with status {answer.status}")
        try:
            await answer.content.readexactly(BYTES_MAX)
        except asyncio.IncompleteReadError as error:
            return error.partial
        raise ValueError(f"it sends {BYTES_MAX} bytes or more")


def _signed(text: str, key: PublishedKey) -> bytes:
    """Verify the signature of a token, and return its claims as JSON; raises UnauthenticatedError when it is wrong."""
    try:
        claims: bytes = _jws.decode(text, key.public_key, algorithms=key.names)
    except (jwt.PyJWTError, RecursionError):
        raise UnauthenticatedError("the token is not signed with the key that it names") from None
    return claims


def _usable(published: Mapping[str, Any]) -> PublishedKey | None:
    """Return a published key; None: it is invalid, or not for signatures with one of ALGORITHMS."""
    if published.get("use", "sig") != "sig":
        return None
    said = {name: value for name, value in published.items() if name not in _PRIVATE}
    if said.get("alg") == ED25519:
        said["alg"] = "EdDSA"  # the older name, and the one that the library has
    try:
        key = jwt.PyJWK(said)
    except (jwt.PyJWTError, LookupError, TypeError, ValueError):  # an invalid key does not affect the others
        return None
    if key.algorithm_name not in ALGORITHMS:
        return None
    return PublishedKey(key.key, ("EdDSA", ED25519) if key.algorithm_name == "EdDSA" else (key.algorithm_name,))
