"""Tokens of an external OpenID Connect issuer: JWTs signed with a key from its published key set (JWKS).

The key set is read from a file or an https address, again each hour, and when a token names an unknown key. While it cannot be
read, the cached keys stay valid for a day.
"""

import asyncio
import logging
import ssl
from collections.abc import Callable, Mapping, Sequence
from hashlib import sha256
from pathlib import Path
from typing import Any, Final, NamedTuple
from urllib.parse import urlsplit
from urllib.request import getproxies, proxy_bypass

import aiohttp
import msgspec

from engram.api.auth.claims import IssuerPolicy, TokenGrant, parse_claims
from engram.api.auth.rights import Access
from engram.api.auth.tokens import ED25519, TOKEN_CACHE_SIZE, check_validity_period, verify_signature
from engram.errors import ConfigError, UnauthenticatedError
from engram.util.clock import Clock
from engram.util.lru import LRU

ALGORITHMS: Final = ("RS256", "ES256", "EdDSA")

REFRESH_INTERVAL_S_MIN: Final = 60.0
"""The key set is not read more often than this: any client can cause a read, by naming an unknown key."""

REFRESH_AFTER_S: Final = 3600.0
KEYS_EXPIRE_S: Final = 86_400.0
"""How long known keys last while the key set cannot be refreshed."""

FETCH_TIMEOUT_S: Final = 10.0
JWKS_BYTES_MAX: Final = 1024 * 1024

_PRIVATE_JWK_PARAMETERS: Final = frozenset({"d", "p", "q", "dp", "dq", "qi", "oth"})
"""Private parameters of a JWK, which a published key should not have: they are ignored."""

_log = logging.getLogger(__name__)


class PublishedKey(NamedTuple):
    """A key of the issuer."""

    public_key: Any
    algorithms: Sequence[str]
    """Accepted values of a token's `alg` header."""


class KeySet(msgspec.Struct, frozen=True):
    """A JSON Web Key Set (RFC 7517)."""

    keys: list[dict[str, Any]]


class LoadedKeys(NamedTuple):
    """The key set as one process has read it, for the other processes of its node."""

    version: int
    """How often it was read; 0: never."""
    raw_jwks: bytes
    read_at_s: float | None
    """On the monotonic clock, which the processes of a machine share."""


_key_set_decoder = msgspec.json.Decoder(KeySet)


class OidcIssuer:
    """The OpenID Connect issuer whose tokens this node accepts."""

    def __init__(self, policy: IssuerPolicy, source: Path | str | None, clock: Clock) -> None:
        """`source` is the file of the keys, or their https address; None: they come from `adopt_keys`."""
        self.policy = policy
        self._keys_listeners: list[Callable[[], None]] = []
        self._version = 0
        self._source = source
        self._clock = clock
        self._keys: Mapping[str, PublishedKey] = {}
        self._raw_jwks = b""
        self._read_at_s: float | None = None
        self._tried_at_s: float | None = None
        self._refresh_lock = asyncio.Lock()
        self.last_error = ""
        """Error of the last attempt to read the keys; empty: there was none."""
        self._grant_cache: LRU[bytes, TokenGrant] = LRU(TOKEN_CACHE_SIZE)

    def add_keys_listener(self, listener: Callable[[], None]) -> None:
        """Call `listener` whenever keys were loaded."""
        self._keys_listeners.append(listener)

    def load_key_file(self) -> None:
        """Read the keys if their source is a file. Blocks on the disk.

        Raises:
            ConfigError: The file cannot be read, or has no usable key.
        """
        if isinstance(self._source, Path):
            try:
                self._load_jwks(self._source.read_bytes())
            except (OSError, ValueError) as error:
                raise ConfigError(f"ENGRAM_JWT_KEYS is {self._source}: {error}") from None

    @property
    def loaded_keys(self) -> LoadedKeys:
        """The cached key set."""
        return LoadedKeys(self._version, self._raw_jwks, self._read_at_s)

    def adopt_keys(self, keys: LoadedKeys) -> None:
        """Use the key set that another process has read. It expires here when it does there."""
        if keys.version > self._version:
            self._load_jwks(keys.raw_jwks)
            self._version, self._read_at_s = keys.version, keys.read_at_s

    def has_key(self, key_id: str) -> bool:
        """Return whether the cached key set has this key."""
        return key_id in self._keys

    def verify_token(self, text: str, key_id: str) -> Access:
        """Return the access that a token grants.

        Raises:
            UnauthenticatedError: It is invalid, expired or not valid yet, or the cached keys are too old.
        """
        if key_id not in self._keys:
            raise UnauthenticatedError(self._describe_unknown_key())
        if self._read_at_s is None or self._clock.monotonic_s() - self._read_at_s > KEYS_EXPIRE_S:
            raise UnauthenticatedError("the keys of the token's issuer are older than a day, and cannot be read again")
        digest = sha256(text.encode("utf-8", "surrogateescape")).digest()
        grant = self._grant_cache.get(digest)
        if grant is None:
            key = self._keys[key_id]
            grant = parse_claims(verify_signature(text, key.public_key, key.algorithms), self.policy)
        check_validity_period(grant.not_before_s, grant.expires_s, self._clock.now_ms())
        self._grant_cache.put(digest, grant)
        return grant.access

    async def refresh_keys(self) -> None:
        """Read the keys again, unless that was tried within the last minute. Errors are logged."""
        async with self._refresh_lock:
            now_s = self._clock.monotonic_s()
            if self._tried_at_s is not None and now_s - self._tried_at_s < REFRESH_INTERVAL_S_MIN:
                return
            self._tried_at_s = now_s
            error_text = ""
            try:
                self._load_jwks(await self._read_jwks())
            except (OSError, aiohttp.ClientError, ValueError) as error:  # TimeoutError is an OSError
                error_text = _describe_fetch_error(error)
            if error_text and error_text != self.last_error:
                _log.warning(
                    "the keys of ENGRAM_JWT_KEYS cannot be read; the cached ones stay valid for a day",
                    extra={"reason": error_text},
                )
            self.last_error = error_text

    async def run(self) -> None:
        """Keep the keys fresh, until cancelled."""
        while True:
            if self._read_at_s is None or self._clock.monotonic_s() - self._read_at_s >= REFRESH_AFTER_S:
                await self.refresh_keys()
            await asyncio.sleep(REFRESH_INTERVAL_S_MIN)

    async def _read_jwks(self) -> bytes:
        assert self._source is not None, "only one process of a node reads the keys"
        if isinstance(self._source, Path):
            return await asyncio.to_thread(self._source.read_bytes)
        context = await asyncio.to_thread(ssl.create_default_context)
        proxy = await asyncio.to_thread(find_https_proxy, self._source)
        try:
            return await _fetch_jwks(self._source, context, proxy)
        except (OSError, aiohttp.ClientError, ValueError) as error:
            if proxy is None:
                raise
            reason = _describe_fetch_error(error)
        try:  # the proxy may not serve this address, which may be reachable directly
            return await _fetch_jwks(self._source, context, None)
        except (OSError, aiohttp.ClientError, ValueError) as error:
            raise ValueError(
                f"{reason}, by the proxy of HTTPS_PROXY; {_describe_fetch_error(error)}, without it"
            ) from None

    def _load_jwks(self, raw_jwks: bytes) -> None:
        """Replace the cached keys by those of a key set; raises ValueError when none of them is usable."""
        if raw_jwks != self._raw_jwks:
            try:
                jwks = _key_set_decoder.decode(raw_jwks).keys
            except (msgspec.MsgspecError, RecursionError) as error:
                raise ValueError(f"it is not a key set (JWKS): {error}") from None
            keys = {str(jwk.get("kid", "")): key for jwk in jwks if (key := _parse_jwk(jwk))}
            if not keys:
                raise ValueError(f"there is no key in it for {', '.join(ALGORITHMS)}")
            self._keys, self._raw_jwks = keys, raw_jwks
            self._grant_cache.clear()
        self._read_at_s = self._clock.monotonic_s()
        self._version += 1
        for listener in self._keys_listeners:
            listener()

    def _describe_unknown_key(self) -> str:
        """Return the error message for a token with an unknown key."""
        if self.last_error:
            return "the token is signed with a key that this node does not know, and cannot read from its issuer: /ready says why"
        message = "the token is signed with a key that neither this node nor its issuer knows"
        if self._tried_at_s is None or isinstance(self._source, Path):
            return message
        since_s = self._clock.monotonic_s() - self._tried_at_s
        return f"{message}; its issuer was asked {since_s:.0f} s ago, and will be asked again after {REFRESH_INTERVAL_S_MIN:g} s"


def _describe_fetch_error(error: Exception) -> str:
    """Return why keys cannot be read, without URLs: they can contain a password."""
    if isinstance(error, aiohttp.ClientResponseError):
        return f"it answers with status {error.status}"
    return str(error) or type(error).__name__


def find_https_proxy(url: str) -> str | None:
    """Return the proxy that the environment names for an https address (`HTTPS_PROXY`, `NO_PROXY`); None: there is none."""
    proxy = getproxies().get("https")
    return proxy if proxy and not proxy_bypass(urlsplit(url).netloc) else None


async def _fetch_jwks(url: str, context: ssl.SSLContext, proxy: str | None) -> bytes:
    async with (
        aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=FETCH_TIMEOUT_S)) as client,
        client.get(url, ssl=context, proxy=proxy, allow_redirects=False) as response,
    ):
        if not response.ok or response.status in range(300, 400):
            raise ValueError(f"it answers with status {response.status}")
        try:
            await response.content.readexactly(JWKS_BYTES_MAX)
        except asyncio.IncompleteReadError as error:
            return error.partial
        raise ValueError(f"it sends {JWKS_BYTES_MAX} bytes or more")


def _parse_jwk(jwk: Mapping[str, Any]) -> PublishedKey | None:
    """Return a published key; None: it is invalid, or not for signatures with one of ALGORITHMS."""
    import jwt  # noqa: PLC0415 - see `tokens.load_jws`

    if jwk.get("use", "sig") != "sig":
        return None
    public_jwk = {name: value for name, value in jwk.items() if name not in _PRIVATE_JWK_PARAMETERS}
    if public_jwk.get("alg") == ED25519:
        public_jwk["alg"] = "EdDSA"  # the older name, and the one that the library has
    try:
        key = jwt.PyJWK(public_jwk)
    except jwt.PyJWTError, LookupError, TypeError, ValueError:  # an invalid key does not affect the others
        return None
    if key.algorithm_name not in ALGORITHMS:
        return None
    return PublishedKey(key.key, ("EdDSA", ED25519) if key.algorithm_name == "EdDSA" else (key.algorithm_name,))
