"""`engram cluster certs`: makes a private certificate authority, and a certificate for each node."""

import asyncio
import os
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import msgspec

from engram.cli.progress import ProgressReporter
from engram.disk import files as disk
from engram.errors import ConfigError, StorageError
from engram.tls.nodes import AUTHORITY_DAYS, CA_FILE, CERTIFICATE_FILE, KEY_FILE, node_host_name
from engram.util.clock import SystemClock
from engram.util.wording import format_count

CA_KEY_FILE: Final = "ca.key"


class CertsOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options of `engram cluster certs`."""

    nodes: Sequence[int]
    folder: Path
    days: int


async def run(options: CertsOptions, progress: ProgressReporter) -> int:
    """Make the authority, unless the folder has one, and the certificates, which replace those that are there.

    Raises:
        ConfigError: The folder has files of an authority that cannot be used.
        StorageError: It cannot be written to.
    """
    try:
        await asyncio.to_thread(_issue_certificates, options, progress)
    except OSError as error:
        raise StorageError(f"{error.filename}: {error.strerror}") from error
    return 0


def _issue_certificates(options: CertsOptions, progress: ProgressReporter) -> None:
    from engram.tls import x509  # noqa: PLC0415 - see engram/tls/__init__.py

    folder, now_ms = options.folder, SystemClock().now_ms()
    roots, key = folder / CA_FILE, folder / CA_KEY_FILE
    if roots.exists() or key.exists():
        try:
            authority = x509.CertificateAuthority.load(roots.read_bytes(), key.read_bytes())
        except ValueError as error:
            raise ConfigError(f"{roots}, {key}: {error}") from None
        except FileNotFoundError as error:
            raise ConfigError(f"{error.filename} is missing: it is needed to add certificates to {folder}") from None
    else:
        authority = x509.CertificateAuthority.generate("engram cluster", now_ms=now_ms, days=AUTHORITY_DAYS)
        _write_private_file(key, authority.pem.key)
        _write_private_file(roots, authority.pem.certificate)
        progress.report(f"{key} signs the certificates of new nodes: do not store it on a node")
    for node_id in options.nodes:
        node_folder = folder / f"node-{node_id}"
        issued = authority.issue(node_host_name(node_id), now_ms=now_ms, days=options.days)
        _write_private_file(node_folder / CA_FILE, roots.read_bytes())
        _write_private_file(node_folder / KEY_FILE, issued.key)
        _write_private_file(node_folder / CERTIFICATE_FILE, issued.certificate)
        progress.report(f"{node_folder} is the RAFT_TLS_DIR of node {node_id}, for {format_count(options.days, 'day')}")


def _write_private_file(path: Path, data: bytes) -> None:
    """Write a file atomically, since a node may be reading it. Only its owner can read it."""
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    temp_path = path.with_suffix(".new")
    temp_path.unlink(missing_ok=True)
    with open(os.open(temp_path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:  # noqa: PTH123 - takes the modes
        file.write(data)
    disk.retry_while_in_use(lambda: temp_path.replace(path))
