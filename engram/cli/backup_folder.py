"""The names in a folder of backups: each backup has its time, and so has the list of deletions that is written with it.

    engram-20270105T031700Z.backup
    engram-20270105T031700Z.backup.deletions

Both end in `.age` if they are encrypted. A list's name continues the backup's, so what deletes old `engram-*.backup*` deletes it, too.
"""

import re
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

_LIST_NAME: Final = re.compile(r"(engram-\d{8}T\d{6}Z\.backup)\.deletions(?:\.age)?")


def name_backup_and_list(at_ms: int, *, is_encrypted: bool) -> tuple[str, str]:
    """Return the names of a backup that begins at `at_ms`, and of its list of deletions."""
    name, suffix = _name_backup(at_ms), ".age" if is_encrypted else ""
    return f"{name}{suffix}", f"{name}.deletions{suffix}"


def find_deletion_lists(backup: Path, created_at_ms: int) -> list[Path]:
    """Return the lists beside a backup, or beside the file that it links to, that were written with it or later; the newest first. Blocks."""
    target = backup.resolve()
    folders = [backup.parent] if backup.parent.resolve() == target.parent else [backup.parent, target.parent]
    earliest = _name_backup(created_at_ms)
    lists = [
        path
        for folder in folders
        for path in folder.glob("engram-*")
        # A backup is named before the node begins it, and by another clock.
        if (match := _LIST_NAME.fullmatch(path.name)) and (match[1] >= earliest or target.name.startswith(match[1]))
    ]
    return sorted(lists, key=lambda path: path.name, reverse=True)


def _name_backup(at_ms: int) -> str:
    return f"engram-{datetime.fromtimestamp(at_ms / 1000, UTC):%Y%m%dT%H%M%S}Z.backup"
