"""Reloads certificates while the node runs, by polling their files."""

import asyncio
import logging
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final, Generic, NamedTuple, Never, TypeVar

from engram.errors import ConfigError
from engram.util.clock import Clock

T = TypeVar("T")

LOOK_S: Final = 10.0
"""How often the files are checked for changes."""

DAY_S: Final = 86_400
WARN_S: Final = 14 * DAY_S
"""How long before a certificate expires the daily warnings begin."""

_log = logging.getLogger(__name__)


class Made(NamedTuple, Generic[T]):
    """The object that was built from a certificate's files, and when the certificate expires."""

    value: T
    expires_at_s: float
    """Since the Unix epoch."""


class Renewable(Generic[T]):
    """The certificate of a listener, which is reloaded when its files change."""

    def __init__(self, listener: str, paths: Sequence[Path], make: Callable[[Sequence[bytes]], Made[T]]) -> None:
        """Read `paths`; `make` raises ValueError for contents that cannot be used. May block.

        Raises:
            ConfigError: They cannot be used.
        """
        self.listener = listener
        self.trouble = ""
        """Why the newest files are not in use; empty: they are."""
        self._paths = paths
        self._make = make
        self._seen: Sequence[bytes] = ()
        """The file contents at the last check, valid or not."""
        try:
            self._seen = self._contents()
            self._made = make(self._seen)
        except ValueError as error:
            raise ConfigError(self._told(error)) from None

    @property
    def value(self) -> T:
        """What new connections use, such as an SSL context."""
        return self._made.value

    @property
    def expires_at_s(self) -> float:
        """When the certificate in use ends, since the Unix epoch."""
        return self._made.expires_at_s

    def look(self) -> None:
        """Reload the files if they have changed. Invalid files are logged, and the old certificate stays in use. May block."""
        try:
            contents = self._contents()
            if contents == self._seen:
                return
            self._seen = contents
            self._made = self._make(contents)
        except ValueError as error:
            trouble = self._told(error)
            if trouble != self.trouble:
                _log.error("a new certificate cannot be used, and the old one stays: %s", trouble)
            self.trouble = trouble
            return
        self.trouble = ""
        _log.info("a new certificate is in use", extra={"listener": self.listener, "until": date_of(self.expires_at_s)})

    async def keep_new(self) -> Never:
        """Check the files every RELOAD_INTERVAL_S, until cancelled."""
        while True:
            await asyncio.sleep(LOOK_S)
            await asyncio.to_thread(self.look)

    def _contents(self) -> Sequence[bytes]:
        try:
            return [path.read_bytes() for path in self._paths]
        except OSError as error:
            self._seen = ()  # it may come back as it was
            raise ValueError(f"{error.filename} cannot be read: {error.strerror}") from None

    def _told(self, error: ValueError) -> str:
        return f"{', '.join(map(str, self._paths))}: {error}"


class Renewal:
    """Reloads a node's certificates, and warns of those that expire soon."""

    def __init__(self, certificates: Sequence[Renewable[Any]], clock: Clock) -> None:
        self._certificates = certificates
        self._clock = clock
        self._wake = asyncio.Event()
        self._warned_s: dict[str, float] = {}

    async def run(self) -> None:
        """Check the files every RELOAD_INTERVAL_S, and on request, until cancelled."""
        while True:
            self._warn()
            with suppress(TimeoutError):
                async with asyncio.timeout(LOOK_S):
                    await self._wake.wait()
            self._wake.clear()
            for certificate in self._certificates:
                await asyncio.to_thread(certificate.look)

    def look_now(self) -> None:
        """Request a check of the files, without waiting for it."""
        self._wake.set()

    def left_s(self) -> dict[str, float]:
        """Return for how long each certificate is still valid, by its listener; negative: it has expired."""
        now_s = self._clock.now_ms() / 1000
        return {each.listener: each.expires_at_s - now_s for each in self._certificates}

    def _warn(self) -> None:
        now_s = self._clock.monotonic_s()
        for listener, left_s in self.left_s().items():
            if left_s > WARN_S:
                self._warned_s.pop(listener, None)
            elif now_s - self._warned_s.get(listener, -DAY_S) >= DAY_S:
                self._warned_s[listener] = now_s
                _log.warning("a certificate %s", describe_validity(left_s), extra={"listener": listener})


def describe_validity(left_s: float) -> str:
    """Return in words for how long a certificate is still valid."""
    if left_s <= 0:
        return "has expired"
    return f"expires in {left_s / DAY_S:.0f} days" if left_s >= DAY_S else f"expires in {left_s / 3600:.1f} hours"


def date_of(at_s: float) -> str:
    """Return the day of a time since the Unix epoch."""
    return datetime.fromtimestamp(at_s, UTC).date().isoformat()
