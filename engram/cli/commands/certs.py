"""`engram cluster certs`: makes a private certificate authority, and a certificate for each node."""

import asyncio
import os
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import msgspec

from engram.cli.progress import ShownProgress
from engram.errors import ConfigError, StorageError
from engram.tls.nodes import AUTHORITY_DAYS, CERTIFICATE, KEY, ROOTS, name_of
from engram.util.clock import SystemClock

AUTHORITY_KEY: Final = "ca.key"


class CertsOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options of `engram cluster certs`."""

    nodes: Sequence[int]
    folder: Path
    days: int


async def run(wanted: CertsOptions, progress: ShownProgress) -> int:
    """Make the authority, unless the folder has one, and the certificates, which replace those that are there.

    Raises:
        ConfigError: The folder has files of an authority that cannot be used.
        StorageError: It cannot be written to.
    """
    try:
        await asyncio.to_thread(_make, wanted, progress)
    except OSError as error:
        raise StorageError(f"{error.filename}: {error.strerror}") from error
    return 0


def _make(wanted: CertsOptions, progress: ShownProgress) -> None:
    from engram.tls import x509  # noqa: PLC0415 - see engram/tls/__init__.py

    folder, now_ms = wanted.folder, SystemClock().now_ms()
    roots, key = folder / ROOTS, folder / AUTHORITY_KEY
    if roots.exists() or key.exists():
        try:
            authority = x509.Authority.load(roots.read_bytes(), key.read_bytes())
        except ValueError as error:
            raise ConfigError(f"{roots}, {key}: {error}") from None
        except FileNotFoundError as error:
            raise ConfigError(f"{error.filename} is missing: it is needed to add certificates to {folder}") from None
    else:
        authority = x509.Authority.new("engram cluster", now_ms=now_ms, days=AUTHORITY_DAYS)
        _write(key, authority.pem.key)
        _write(roots, authority.pem.certificate)
        progress.say(f"{key} signs the certificates of new nodes: do not store it on a node")
    for node_id in wanted.nodes:
        place = folder / f"node-{node_id}"
        issued = authority.issue(name_of(node_id), now_ms=now_ms, days=wanted.days)
        _write(place / ROOTS, roots.read_bytes())
        _write(place / KEY, issued.key)
        _write(place / CERTIFICATE, issued.certificate)
        progress.say(f"{place} is the RAFT_TLS_DIR of node {node_id}, for {wanted.days} days")


def _write(path: Path, data: bytes) -> None:
    """Write a file atomically, since a node may be reading it. Only its owner can read it."""
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    draft = path.with_suffix(".new")
    draft.unlink(missing_ok=True)
    with open(os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:  # noqa: PTH123 - takes the modes
        file.write(data)
    draft.replace(path)
