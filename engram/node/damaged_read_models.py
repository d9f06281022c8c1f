"""Read models that cannot be trusted are deleted at a start, and the projector builds them again from the log."""

import asyncio
import logging
from pathlib import Path
from typing import Final

from engram.disk import files as disk
from engram.disk.database import run_quick_check
from engram.errors import CorruptionError, FatalError
from engram.node import running_file
from engram.projections.primary import db_file
from engram.settings.config import Config

CHECK_BYTES_MAX: Final = 64 * 1024 * 1024
"""A larger file would delay the start. Damage to it stops the node when a query finds it, and the next start rebuilds it."""

_log = logging.getLogger(__name__)


async def delete_if_damaged(config: Config) -> None:
    """Delete read models that are malformed, or were copied while they changed. The log must have all of their entries."""
    path = config.projections_path
    size_bytes = await asyncio.to_thread(disk.file_size_bytes, path)
    if not size_bytes:
        return
    if await asyncio.to_thread(running_file.was_copied, config.data_dir, config.log_path):
        # SQLite cannot tell that rows are missing.
        reason = "the data folder is a copy of one whose node had not stopped"
    else:
        reason = await _find_damage(path) if size_bytes <= CHECK_BYTES_MAX else ""
    if reason:
        _log.warning("the read models are rebuilt from the log", extra={"reason": reason})
        await asyncio.to_thread(db_file.delete_file, path)


def add_advice(error: FatalError, config: Config) -> FatalError:
    """Return the error that stopped a node, with the way on if it was caused by read models that are deleted by now."""
    path = config.projections_path
    if type(error) is CorruptionError and str(error).startswith(f"{path}:") and not path.exists():
        return CorruptionError(f"{error}. The file was deleted: start the node again, and it rebuilds it from the log")
    return error


async def _find_damage(path: Path) -> str:
    try:
        return next(iter(await db_file.read_once(path, run_quick_check)), "")
    except CorruptionError as error:
        return str(error)
