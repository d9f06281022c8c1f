"""Arguments of `engram backup`, `export`, `restore` and `import`."""

import argparse

from engram.cli import argument_values as values
from engram.moving.foreign.formats import FORMATS


def add_moving(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    """Add the commands `backup`, `export`, `restore` and `import`."""
    backup, export = _add_backup(commands), _add_export(commands)
    for copying in (backup, export):
        copying.add_argument(
            "--stale",
            dest="is_stale",
            action="store_true",
            help="with --url: copy that node as it is, also where no leader is known",
        )
    _add_restore(commands)
    _add_import(commands)
    _add_foreign(commands.choices["import"])


def _add_backup(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> argparse.ArgumentParser:
    backup = commands.add_parser("backup", help="write the log, as it is at one index, into a file with checksums")
    of_running = backup.add_mutually_exclusive_group()
    of_running.add_argument(
        "--url", type=values.url, help="of a running node; default: the data folder of a stopped one"
    )
    of_running.add_argument(
        "--running", dest="is_running", action="store_true", help="of the node that runs with these settings"
    )
    backup.add_argument(
        "target", metavar="FILE|FOLDER", help="a new file, the folder to make one in, or - for standard output"
    )
    backup.add_argument(
        "--encrypt-to",
        type=values.path,
        metavar="FILE",
        help="only who has a private key to one of the public ones in FILE can read it; `engram key pair` makes both",
    )
    return backup


def _add_export(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> argparse.ArgumentParser:
    export = commands.add_parser("export", help="write events, oldest first, as lines of JSON")
    export.add_argument("--url", type=values.url, help="of a running node; default: the data folder of a stopped one")
    export.add_argument("file", metavar="FILE", help="a new file; - for standard output")
    export.add_argument(
        "--after", type=values.after, default=0, metavar="INDEX", help="only entries after this log index"
    )
    export.add_argument(
        "--only",
        choices=("deletions",),
        help="what was deleted: ids and times, no text; `engram restore --forgotten` takes it",
    )
    export.add_argument("--session", dest="session_id", metavar="ID", help="events of this session only")
    export.add_argument(
        "--user", dest="user_id", metavar="ID", help="events of this user's sessions, facts and documents only"
    )
    export.add_argument(
        "--tenant", metavar="NAME", help="whose events; default: those of the default tenant, or of the key's"
    )
    return export


def _add_restore(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    restore = commands.add_parser("restore", help="make a node of its own from a backup, where there is no data yet")
    restore.add_argument("file", metavar="FILE", help="what backup wrote")
    restore.add_argument("--data-dir", type=values.folder, metavar="FOLDER", help="default: ENGRAM_DATA_DIR")
    add_decrypt_with(restore)
    restore.add_argument(
        "--forgotten",
        action="append",
        default=[],
        metavar="FILE",
        help="what `engram export --only deletions` wrote: it is deleted again, if it was since the backup; of each tenant one",
    )


def add_decrypt_with(command: argparse.ArgumentParser) -> None:
    """Add the option for the private key of an encrypted backup."""
    command.add_argument(
        "--decrypt-with", type=values.path, metavar="FILE", help="holds the private key of an encrypted backup"
    )


def _add_import(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    imported = commands.add_parser(
        "import",
        help="take exports into a running node, or make a node of its own from them where there is no data yet",
    )
    imported.add_argument(
        "files",
        nargs="+",
        metavar="FILE",
        help="an export, and exports that continue it, made with --after; - for standard input",
    )
    where = imported.add_mutually_exclusive_group()
    where.add_argument("--url", type=values.url, help="of a running node; default: a new data folder")
    where.add_argument("--data-dir", type=values.folder, metavar="FOLDER", help="default: ENGRAM_DATA_DIR")
    imported.add_argument(
        "--on-conflict",
        choices=("stop", "skip"),
        default="stop",
        help="with --url, at a line whose id is taken by something else there: stop, or leave the line out",
    )
    imported.add_argument(
        "--deletions",
        choices=("apply", "skip", "undo"),
        default="apply",
        help="with --url: what was deleted in the source is deleted there, or is not; undo: sessions and facts come back "
        "that were deleted there since",
    )
    imported.add_argument(
        "--from-line",
        type=values.index,
        default=2,
        metavar="N",
        help="with --url: go on with this line of the first file",
    )


def _add_foreign(imported: argparse.ArgumentParser) -> None:
    imported.add_argument(
        "--from",
        dest="kind",
        choices=tuple(FORMATS),
        help="the files, folders or archives are exports of this program; default: found out from what is in them",
    )
    imported.add_argument("--user", dest="user_id", metavar="ID", help="the user of the records that name none")
    imported.add_argument(
        "--rename-user",
        dest="renamed_users",
        nargs=2,
        action="append",
        default=[],
        metavar=("OLD", "NEW"),
        help="the records that name the user OLD belong to NEW; may be repeated",
    )
    imported.add_argument(
        "--dry-run", dest="is_dry_run", action="store_true", help="only tell what of that program would be imported"
    )
