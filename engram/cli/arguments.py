"""The parser for the command line.

Arguments of `engram backup`, `export`, `restore` and `import`.
"""

import argparse
from pathlib import Path
from typing import TypeVar, get_args

import msgspec

from engram.cli import argument_types as values
from engram.events import Event, Right
from engram.import_export.importers.formats import FORMATS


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


EVENT_TYPES = tuple(kind.__name__ for kind in get_args(Event))


EPILOG = """\
Settings come from the environment, and from .env in the current folder. All commands but serve and cluster need the
node stopped; those that take --url then work on the running node that it names.
"""

PACKAGE = Path(__file__).parents[1]
DOCS = next(filter(Path.exists, (PACKAGE / "docs", PACKAGE.parent / "docs")), Path("docs"))
"""The manual: inside the package when that is installed, beside it in the source repository."""

SERVE_EPILOG = f"""\
Everything else is set in the environment, or in .env in the current folder. What people set most:
  ENGRAM_BIND_ADDR   host:port to listen on (127.0.0.1:3000)
  ENGRAM_DATA_DIR    folder where everything is kept (data, in the current folder)
  EMBEDDER           what finds memories by their meaning: auto, builtin, minilm, multilingual or openai (auto)
  OPENAI_API_KEY, OPENAI_BASE_URL
                     embeddings from OpenAI, or from a server that speaks its protocol
  REDIS_URL          short-term memory in Redis too
  LOG_LEVEL          off, error, warning, info or debug (info)

All settings: {DOCS / "settings.md"}
"""


Wanted = TypeVar("Wanted")


def parser(version: str) -> argparse.ArgumentParser:
    """Return the parser; `command` in its result names what to run."""
    top = argparse.ArgumentParser(
        prog="engram", description="A memory service for LLM agents.", epilog=EPILOG, allow_abbrev=False
    )
    top.add_argument("--version", action="version", version=f"engram {version}")
    commands = top.add_subparsers(dest="command", required=True, metavar="COMMAND")
    _add_serve(commands)
    verify = commands.add_parser(
        "verify",
        aliases=["check"],
        help="read the whole log and all projections, and name what is not as it was written; changes nothing",
    )
    verify.add_argument("--url", type=values.url, help="of a running node; default: the data folder of a stopped one")
    _add_diff(commands)
    _add_replay(commands)
    add_moving(commands)
    _add_cluster(commands)
    _add_log(commands)
    _add_reembed(commands)
    rebuild = commands.add_parser("rebuild", help="drop read models and build them again from the log")
    rebuild.add_argument(
        "target", nargs="?", choices=("projections", "lancedb", "redis", "all"), default="all", help="default: all"
    )
    rebuild.add_argument("--url", type=values.url, help="of a running node; default: the data folder of a stopped one")
    clean_ids = commands.add_parser(
        "clean-ids", help="take users' ids out of the names that earlier versions gave to sessions, in a stopped node"
    )
    clean_ids.add_argument("--yes", dest="is_sure", action="store_true", help="rename them; without it they are listed")
    _add_key(commands)
    _add_tenant(commands)
    for name in ("verify", "diff", "backup", "export", "import", "rebuild", "reembed"):
        _add_identity(commands.choices[name])
    return top


def options_from(arguments: argparse.Namespace, kind: type[Wanted]) -> Wanted:
    """Return the arguments converted to the type of a command: each field is the argument of the same name."""
    return msgspec.convert(vars(arguments), kind)


def _add_serve(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    serve = commands.add_parser(
        "serve",
        help="run a node until SIGTERM or Ctrl-C",
        epilog=SERVE_EPILOG,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    serve.add_argument("--host", help="name or address to listen on; default: that of ENGRAM_BIND_ADDR")
    serve.add_argument("--port", type=values.port, help="port to listen on, 0 for any free one; default: as above")
    serve.add_argument(
        "--data-dir", type=values.folder, metavar="FOLDER", help="where everything is kept; default: ENGRAM_DATA_DIR"
    )
    serve.add_argument(
        "--while-stdin",
        action="store_true",
        help="stop when standard input ends, too: with the program that started this one, even if that is killed",
    )


def _add_diff(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    diff = commands.add_parser(
        "diff", help="tell what changed in a session, or in documents, between two log indexes or times"
    )
    diff.add_argument("--url", type=values.url, help="of a running node; default: the data folder of a stopped one")
    _add_session(diff, "the session", "the documents of this namespace: `users.ann`", is_required=True)
    diff.add_argument("--from", dest="first", default="0", metavar="INDEX|TIME", help="default: since the beginning")
    diff.add_argument("--to", dest="last", metavar="INDEX|TIME", help="default: up to now")
    diff.add_argument("--query", metavar="TEXT", help="also tell how the context for this query changed")
    diff.add_argument(
        "--json", dest="is_json", action="store_true", help="print everything, as GET /sessions/ID/diff answers"
    )


def _add_session(command: argparse.ArgumentParser, session: str, namespace: str, *, is_required: bool = False) -> None:
    """Add the arguments for a session and, in its place, for a namespace, with what they mean to the command."""
    group = command.add_mutually_exclusive_group(required=is_required)
    group.add_argument("--session", metavar="ID", help=session)
    group.add_argument("--namespace", dest="session", type=values.namespace, metavar="LABELS", help=namespace)


def _add_replay(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    replay = commands.add_parser(
        "replay", help="print, or serve to be read only, memory as it was at a log index or time"
    )
    replay.add_argument("--to", required=True, metavar="INDEX|TIME", help="the last log index, or a time")
    _add_session(
        replay, "print this session: facts, messages, and where they come from", "print the documents of this namespace"
    )
    replay.add_argument("--tenant", metavar="NAME", help="whose sessions; default: those of the default tenant")
    replay.add_argument("--backup", type=values.path, metavar="FILE", help="of this backup; default: the data folder")
    add_decrypt_with(replay)
    replay.add_argument("--json", dest="is_json", action="store_true", help="print one JSON document")
    replay.add_argument("--serve", action="store_true", help="answer the reads of the HTTP interface until Ctrl-C")
    replay.add_argument(
        "--port", type=values.port, metavar="PORT", default=0, help="with --serve; default: any free one"
    )


def _add_reembed(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    reembed = commands.add_parser(
        "reembed", help="give every message vectors of another embedder; may be stopped and repeated"
    )
    reembed.add_argument(
        "--url",
        type=values.url,
        help="of a running node, which goes on serving; default: the data folder of a stopped one, by its settings",
    )
    reembed.add_argument(
        "--embedder",
        choices=("builtin", "minilm", "multilingual", "openai"),
        help="with --url: the new one; default: only watch",
    )
    reembed.add_argument("--model", metavar="NAME", help="with --embedder openai: a model of the server")
    reembed.add_argument("--dimension", type=values.index, metavar="N", help="with --model: numbers in its vectors")
    reembed.add_argument(
        "--base-url",
        type=values.url,
        metavar="URL",
        help="with --model: a server without a key; default: that of the node",
    )


def _add_cluster(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    where = argparse.ArgumentParser(add_help=False)
    where.add_argument("--url", type=values.url, help="of any running node; default: http:// and ENGRAM_BIND_ADDR")
    where.add_argument(
        "--key-file", type=values.path, metavar="FILE", help="holds the key to ask with; default: ENGRAM_KEY"
    )
    cluster = commands.add_parser("cluster", help="look at a running cluster and change it, through any of its nodes")
    actions = cluster.add_subparsers(dest="action", required=True, metavar="COMMAND")
    status = actions.add_parser("status", parents=[where], help="show the members, and who leads")
    status.add_argument("--json", dest="is_json", action="store_true", help="print the answer of GET /cluster as it is")
    actions.add_parser("init", parents=[where], help="form the cluster of the node and its CLUSTER_PEERS, once")
    add = actions.add_parser("add", parents=[where], help="bring a node in, and let it vote when it has caught up")
    add.add_argument("node_id", type=values.index, metavar="ID", help="its NODE_ID")
    add.add_argument(
        "address",
        type=values.address,
        metavar="HOST:PORT",
        help="where the others reach its log: its RAFT_ADVERTISE_ADDR",
    )
    add.add_argument(
        "--http",
        dest="http_address",
        type=values.address,
        metavar="HOST:PORT",
        help="where clients reach it; else it says so",
    )
    add.add_argument("--learner", dest="is_learner", action="store_true", help="it gets the log, but does not vote")
    remove = actions.add_parser("remove", parents=[where], help="take a node out")
    remove.add_argument("node_id", type=values.index, metavar="ID", help="its NODE_ID")
    transfer = actions.add_parser("transfer", parents=[where], help="let another node lead")
    transfer.add_argument(
        "node_id", type=values.index, nargs="?", metavar="ID", help="a voter; default: the one that is furthest"
    )
    certs = actions.add_parser(
        "certs", help="make certificates, with which nodes know one another: for new nodes, or in the place of old ones"
    )
    certs.add_argument(
        "folder", type=values.path, metavar="FOLDER", help="where they are put, and their authority is kept"
    )
    certs.add_argument("--nodes", type=values.indexes, required=True, metavar="ID,...", help="their NODE_IDs")
    certs.add_argument(
        "--days", type=values.days, default=730, metavar="N", help="how long they are valid; default: 730"
    )
    recover = actions.add_parser("recover", help="make a cluster of the last node left, which is stopped")
    recover.add_argument(
        "--others-are-lost",
        action="store_true",
        help="needed: what only they hold is lost, and they must not come back",
    )


def _add_identity(command: argparse.ArgumentParser) -> None:
    command.add_argument(
        "--key-file", type=values.path, metavar="FILE", help="with --url: holds the key; default: ENGRAM_KEY"
    )
    if command.get_default("tenant") is None and "--tenant" not in command.format_usage():
        command.add_argument("--tenant", metavar="NAME", help="with --url and an operator's key: whose memory")


def _add_key(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    where = argparse.ArgumentParser(add_help=False)
    where.add_argument("--url", type=values.url, help="of any running node; default: http:// and ENGRAM_BIND_ADDR")
    where.add_argument(
        "--key-file", type=values.path, metavar="FILE", help="holds the key to ask with; default: ENGRAM_KEY"
    )
    where.add_argument("--tenant", metavar="NAME", help="with an operator's key: whose keys; default: default")
    key = commands.add_parser(
        "key", help="make, list and end the keys of a running node; make those of encrypted backups"
    )
    actions = key.add_subparsers(dest="action", required=True, metavar="COMMAND")
    make = actions.add_parser("make", parents=[where], help="make a key, and print it: it is not shown again")
    make.add_argument("name", metavar="NAME", help="who uses it")
    make.add_argument(
        "--rights", type=values.rights, required=True, metavar="RIGHT,...", help=f"any of {', '.join(get_args(Right))}"
    )
    make.add_argument("--user", dest="user_id", metavar="ID", help="it sees and makes sessions of this user only")
    make.add_argument("--agent", dest="agent_id", metavar="ID", help="it sees and makes sessions of this agent only")
    make.add_argument("--prefix", metavar="TEXT", help="it sees and makes only sessions whose ids begin like this")
    make.add_argument("--days", type=values.days, metavar="N", help="how long it is good; default: until it is revoked")
    token = actions.add_parser("token", help="sign a token with a key, and print it: it may do less, and ends soon")
    token.add_argument(
        "--key-file", type=values.path, metavar="FILE", help="holds the key to sign with; default: ENGRAM_KEY"
    )
    token.add_argument(
        "--rights", type=values.rights, default=[], metavar="RIGHT,...", help="default: those of the key"
    )
    token.add_argument("--user", dest="user_id", metavar="ID", help="for sessions of this user only")
    token.add_argument("--agent", dest="agent_id", metavar="ID", help="for sessions of this agent only")
    token.add_argument("--prefix", metavar="TEXT", help="for sessions only whose ids begin like this")
    token.add_argument(
        "--hours", type=values.hours, default=1, metavar="N", help="how long it is good, up to 24; default: 1"
    )
    actions.add_parser("list", parents=[where], help="print the keys: what they may do, and when they were used last")
    revoke = actions.add_parser("revoke", parents=[where], help="end a key, and wait until every node knows it")
    revoke.add_argument("key_id", metavar="ID", help="as `engram key list` has it")
    rotate = actions.add_parser("rotate", parents=[where], help="make a key in the place of another, and print it")
    rotate.add_argument("key_id", metavar="ID", help="the old one")
    rotate.add_argument(
        "--overlap-s",
        type=int,
        default=86_400,
        metavar="SECONDS",
        help="how long the old one stays good; default: a day",
    )
    pair = actions.add_parser("pair", help="make two keys for backups, and print the public one; asks no node")
    pair.add_argument("file", type=values.path, metavar="FILE", help="a new file for the private one")


def _add_tenant(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    where = argparse.ArgumentParser(add_help=False)
    where.add_argument("--url", type=values.url, help="of any running node; default: http:// and ENGRAM_BIND_ADDR")
    where.add_argument(
        "--key-file", type=values.path, metavar="FILE", help="holds an operator's key; default: ENGRAM_KEY"
    )
    tenant = commands.add_parser("tenant", help="make, limit, list and delete the tenants of a running node")
    actions = tenant.add_subparsers(dest="action", required=True, metavar="COMMAND")
    change = actions.add_parser(
        "set", parents=[where], help="make a tenant, or change what it may have; `none` lifts a limit, others stay"
    )
    for option, what in (
        ("messages", "messages"),
        ("bytes", "bytes of text in its messages"),
        ("sessions", "sessions"),
        ("keys", "good keys; 1 000 by default"),
        ("requests-per-s", "requests a second, for each node"),
    ):
        change.add_argument(
            f"--{option}", type=values.limit, default=argparse.SUPPRESS, metavar="N", help=f"so many {what}"
        )
    actions.add_parser("list", parents=[where], help="print the tenants: what they have, and may have")
    delete = actions.add_parser(
        "delete", parents=[where], help="close a tenant and its keys at once, and delete all that it has"
    )
    for action in (change, delete):
        action.add_argument("name", metavar="NAME", help="a-z, 0-9 and -")


def _add_log(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    log = commands.add_parser("log", help="look into the log")
    show = log.add_subparsers(dest="log_command", required=True, metavar="COMMAND").add_parser(
        "show", help="print events, oldest first"
    )
    show.add_argument("--from", dest="first", type=values.index, default=1, metavar="INDEX", help="first log index")
    show.add_argument("--to", dest="last", type=values.index, metavar="INDEX", help="last log index")
    _add_session(show, "events of this session only", "events of this namespace of documents only")
    show.add_argument("--type", choices=EVENT_TYPES, metavar="TYPE", help=", ".join(EVENT_TYPES))
    show.add_argument("--limit", type=values.index, metavar="N", help="stop after so many")
    show.add_argument("--format", choices=("table", "json"), default="table", help="json: one object a line")
    show.add_argument(
        "--text", dest="with_text", action="store_true", help="print texts and metadata, which are left out otherwise"
    )
