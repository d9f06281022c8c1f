"""Reloads certificates while the node runs, by polling their files."""

import asyncio
import logging
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final, NamedTuple, Never

from engram.errors import ConfigError
from engram.util.clock import Clock

RELOAD_INTERVAL_S: Final = 10.0
"""How often the files are checked for changes."""

DAY_S: Final = 86_400
EXPIRY_WARNING_S: Final = 14 * DAY_S
"""How long before a certificate expires the daily warnings begin."""

_log = logging.getLogger(__name__)


class LoadedCertificate[T](NamedTuple):
    """The object that was built from a certificate's files, and when the certificate expires."""

    value: T
    expires_at_s: float
    """Since the Unix epoch."""


class ReloadableCertificate[T]:
    """The certificate of a listener, which is reloaded when its files change.

    Only new connections use a new certificate. Open connections continue, even after their certificate has expired.
    """

    def __init__(
        self, listener: str, paths: Sequence[Path], load: Callable[[Sequence[bytes]], LoadedCertificate[T]]
    ) -> None:
        """Read `paths`; `load` raises ValueError for contents that cannot be used. May block.

        Raises:
            ConfigError: They cannot be used.
        """
        self.listener = listener
        self.reload_error = ""
        """Why the newest files are not in use; empty: they are."""
        self._paths = paths
        self._load = load
        self._last_contents: Sequence[bytes] = ()
        """The file contents at the last check, valid or not."""
        try:
            self._last_contents = self._read_files()
            self._loaded = load(self._last_contents)
        except ValueError as error:
            raise ConfigError(self._format_error(error)) from None

    @property
    def value(self) -> T:
        """What new connections use, such as an SSL context."""
        return self._loaded.value

    @property
    def expires_at_s(self) -> float:
        """When the certificate in use ends, since the Unix epoch."""
        return self._loaded.expires_at_s

    def reload_if_changed(self) -> None:
        """Reload the files if they have changed. Invalid files are logged, and the old certificate stays in use. May block."""
        try:
            contents = self._read_files()
            if contents == self._last_contents:
                return
            self._last_contents = contents
            self._loaded = self._load(contents)
        except ValueError as error:
            problem = self._format_error(error)
            if problem != self.reload_error:
                _log.error("a new certificate cannot be used, and the old one stays: %s", problem)
            self.reload_error = problem
            return
        self.reload_error = ""
        _log.info(
            "a new certificate is in use", extra={"listener": self.listener, "until": format_date(self.expires_at_s)}
        )

    async def reload_periodically(self) -> Never:
        """Check the files every RELOAD_INTERVAL_S, until cancelled."""
        while True:
            await asyncio.sleep(RELOAD_INTERVAL_S)
            await asyncio.to_thread(self.reload_if_changed)

    def _read_files(self) -> Sequence[bytes]:
        try:
            return [path.read_bytes() for path in self._paths]
        except OSError as error:
            self._last_contents = ()  # it may come back as it was
            raise ValueError(f"{error.filename} cannot be read: {error.strerror}") from None

    def _format_error(self, error: ValueError) -> str:
        return f"{', '.join(map(str, self._paths))}: {error}"


class CertificateReloader:
    """Reloads a node's certificates, and warns of those that expire soon."""

    def __init__(self, certificates: Sequence[ReloadableCertificate[Any]], clock: Clock) -> None:
        self._certificates = certificates
        self._clock = clock
        self._warned_s: dict[str, float] = {}

    async def run(self, reload_requested: asyncio.Event) -> None:
        """Check the files every RELOAD_INTERVAL_S, and whenever `reload_requested` is set, until cancelled."""
        while True:
            self._warn_of_expiry()
            with suppress(TimeoutError):
                async with asyncio.timeout(RELOAD_INTERVAL_S):
                    await reload_requested.wait()
            reload_requested.clear()
            for certificate in self._certificates:
                await asyncio.to_thread(certificate.reload_if_changed)

    def seconds_until_expiry(self) -> dict[str, float]:
        """Return for how long each certificate is still valid, by its listener; negative: it has expired."""
        now_s = self._clock.now_ms() / 1000
        return {certificate.listener: certificate.expires_at_s - now_s for certificate in self._certificates}

    def _warn_of_expiry(self) -> None:
        now_s = self._clock.monotonic_s()
        for listener, left_s in self.seconds_until_expiry().items():
            if left_s > EXPIRY_WARNING_S:
                self._warned_s.pop(listener, None)
            elif now_s - self._warned_s.get(listener, -DAY_S) >= DAY_S:
                self._warned_s[listener] = now_s
                _log.warning("a certificate %s", describe_validity(left_s), extra={"listener": listener})


def describe_validity(left_s: float) -> str:
    """Return in words for how long a certificate is still valid."""
    if left_s <= 0:
        return "has expired"
    return f"expires in {left_s / DAY_S:.0f} days" if left_s >= DAY_S else f"expires in {left_s / 3600:.1f} hours"


def format_date(at_s: float) -> str:
    """Return the day of a time since the Unix epoch."""
    return datetime.fromtimestamp(at_s, UTC).date().isoformat()
