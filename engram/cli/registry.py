"""Maps command names to functions. A command's modules are imported when it runs: importing all takes a second, too slow for `--help`."""

import argparse
import logging
import sys
from collections.abc import Callable, Coroutine, Mapping
from typing import Any

from engram import __version__
from engram.cli.arguments import options_from
from engram.cli.progress import ShownProgress
from engram.errors import AddressError, ConfigError, EngramError, FatalError
from engram.settings.config import Config

DONE = 0
WRONG = 1
MISCONFIGURED = 2

Run = Coroutine[Any, Any, int]

_log = logging.getLogger(__name__)


def exit_code(error: EngramError) -> int:
    """Return the exit code of a command that fails with `error`."""
    if isinstance(error, AddressError):  # the address may be available at a later start, with the same settings
        return WRONG
    return MISCONFIGURED if isinstance(error, ConfigError) else WRONG


def _serve(config: Config, arguments: argparse.Namespace) -> Run:
    from engram.cli import parent_watch
    from engram.node import server

    async def serve() -> int:
        if arguments.while_stdin:
            parent_watch.stop_at_end()
        try:
            await server.serve(config, _announce)
        except FatalError as error:
            if config.log_format == "pretty":
                raise
            _log.critical("%s", error, extra={"code": error.code})  # as JSON, like all lines of this node's log
            return exit_code(error)
        return DONE

    return serve()


def _announce(address: str) -> None:
    sys.stdout.write(f"engram {__version__} serves {address}\n")
    sys.stdout.flush()


def _backup(config: Config, arguments: argparse.Namespace) -> Run:
    from engram.cli.commands import backup

    return backup.run(config, options_from(arguments, backup.BackupOptions), ShownProgress())


def _verify(config: Config, arguments: argparse.Namespace) -> Run:
    from engram.cli import maintenance
    from engram.cli.commands import verify

    return (
        verify.run(config, ShownProgress())
        if arguments.url is None
        else maintenance.verify(arguments.url, ShownProgress())
    )


def _cluster(config: Config, arguments: argparse.Namespace) -> Run:
    if arguments.action == "recover":
        from engram.cli.commands import recover

        return recover.run(config, options_from(arguments, recover.RecoverOptions), ShownProgress())
    if arguments.action == "certs":
        from engram.cli.commands import certs

        return certs.run(options_from(arguments, certs.CertsOptions), ShownProgress())
    from engram.cli.commands import cluster

    return cluster.run(config, options_from(arguments, cluster.ClusterOptions), sys.stdout, ShownProgress())


def _diff(config: Config, arguments: argparse.Namespace) -> Run:
    from engram.cli.commands import diff

    return diff.run(config, options_from(arguments, diff.DiffOptions), sys.stdout, ShownProgress())


def _export(config: Config, arguments: argparse.Namespace) -> Run:
    from engram.cli.commands import export

    return export.run(config, options_from(arguments, export.ExportOptions), ShownProgress())


def _import(config: Config, arguments: argparse.Namespace) -> Run:
    from engram.cli.commands import import_foreign

    return import_foreign.run(config, options_from(arguments, import_foreign.ForeignImportOptions), ShownProgress())


def _key(config: Config, arguments: argparse.Namespace) -> Run:
    from engram.cli.commands import key

    if arguments.action == "pair":
        return key.pair(arguments.file, sys.stdout, ShownProgress())
    return key.run(config, options_from(arguments, key.KeyOptions), sys.stdout, ShownProgress())


def _show(config: Config, arguments: argparse.Namespace) -> Run:
    from engram.cli.commands import log_show

    return log_show.run(config, options_from(arguments, log_show.LogShowOptions), sys.stdout)


def _clean_ids(config: Config, arguments: argparse.Namespace) -> Run:
    from engram.cli.commands import clean_ids

    return clean_ids.run(config, options_from(arguments, clean_ids.CleanIdsOptions), ShownProgress())


def _rebuild(config: Config, arguments: argparse.Namespace) -> Run:
    if arguments.url is not None:
        from engram.cli import maintenance

        return maintenance.rebuild(arguments.url, arguments.target, ShownProgress())
    from engram.cli.commands import rebuild

    return rebuild.run(config, arguments.target, ShownProgress())


def _replay(config: Config, arguments: argparse.Namespace) -> Run:
    from engram.cli.commands import replay

    return replay.run(config, options_from(arguments, replay.ReplayOptions), sys.stdout, ShownProgress())


def _reembed(config: Config, arguments: argparse.Namespace) -> Run:
    from engram.cli.commands import reembed

    return reembed.run(config, options_from(arguments, reembed.ReembedOptions), ShownProgress())


def _tenant(config: Config, arguments: argparse.Namespace) -> Run:
    from engram.cli.commands import tenant

    return tenant.run(config, options_from(arguments, tenant.TenantOptions), sys.stdout, ShownProgress())


def _restore(config: Config, arguments: argparse.Namespace) -> Run:
    from engram.cli.commands import restore

    return restore.run(config, options_from(arguments, restore.RestoreOptions), ShownProgress())


COMMANDS: Mapping[str, Callable[[Config, argparse.Namespace], Run]] = {
    "serve": _serve,
    "backup": _backup,
    "check": _verify,
    "clean-ids": _clean_ids,
    "verify": _verify,
    "cluster": _cluster,
    "diff": _diff,
    "export": _export,
    "import": _import,
    "key": _key,
    "log": _show,
    "rebuild": _rebuild,
    "replay": _replay,
    "reembed": _reembed,
    "tenant": _tenant,
    "restore": _restore,
}
