"""Render `cli.md` from the argument parser.

argparse's own formatter is not used: its output depends on the terminal's width and on the version of Python.
"""

# ruff: noqa: SLF001 - argparse has no public way to list a parser's arguments

import argparse
import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from engram.cli.arguments import build_parser
from tools.reference.markup import escape_markdown, join_page, render_table

_INTRODUCTION = """\
Run `engram COMMAND` or `python -m engram COMMAND`. `engram COMMAND --help` prints what this page says about a command, and
`engram --version` prints the version.

* Every command but `demo` reads the [settings](settings.md).
* Only one process at a time can use a data folder. So a command that reads or changes one needs its node stopped. Each such
  command takes `--data-dir`, which overrides `ENGRAM_DATA_DIR` but not `RAFT_DB_PATH` or `LANCE_DB_PATH`. With `--url` it works on a
  running node instead; passing both options is an error.
* The API key comes from the file that `--key-file` names, or from `ENGRAM_KEY`. Without either, commands send
  `ENGRAM_OPERATOR_KEY`, but only to this machine, to the node and the members in the settings, and to the names in `ENGRAM_HOSTS`.
* An operator's key needs `--tenant` once there are several tenants.
* An `https://` URL is checked against this machine's certificate authorities, or those in the file that `ENGRAM_CA_FILE` names.
* `-` means standard input or output only where an argument says so.

| Exit code | Meaning |
|---|---|
| 0 | Success. |
| 1 | The data is damaged, the node had to stop, an address is in use or not yet available, the model hub is down, or a node refused the request. |
| 2 | The settings or the arguments are invalid, or the log lacks entries or differs from the leader's. |
| 130 | Interrupted with Ctrl-C. |"""

_GUIDES = {
    "[console](console.md)": ("demo",),
    "[files](files.md)": ("add",),
    "[reading the past](debugging.md#read-the-past)": ("diff", "replay"),
    "[operations](operations.md)": ("serve",),
    "[models](models.md#change-the-embedder)": ("reembed",),
    "[reliability](reliability.md)": ("verify", "rebuild"),
    "[backups](backups.md)": ("backup", "export", "restore"),
    "[importing chats](imports.md), [exports](backups.md#import-an-export)": ("import",),
    "[cluster](cluster.md)": ("cluster",),
    "[events](events.md)": ("log",),
    "[learning](learning.md)": ("learn",),
    "[security](security.md)": ("key", "tenant"),
    "[several clusters](cluster.md#several-clusters)": ("user",),
}

_CODE = re.compile(r"`[^`]*`|(?<![\w/-])(--[a-z][a-z-]*|[A-Z]+(?:_[A-Z]+)+\b|(?:GET )?/[a-z][\w/]*|http://|\.env\b)")
"""A code span, or as group 1 what should be one: an option, a setting or a route."""

_USAGE_COLUMNS_MAX = 80


class _Command(NamedTuple):
    parser: argparse.ArgumentParser
    words: Sequence[str]
    """As typed, beginning with `engram`."""
    summary: str
    aliases: Sequence[str]


def render_page() -> str:
    """Return the text of the page."""
    commands = list(_list_subcommands(build_parser("0"), ["engram"]))
    blocks = ["# Command line", _INTRODUCTION, _render_overview(commands)]
    return join_page([*blocks, *(block for command in commands for block in _render_command(command))])


def _list_subcommands(parser: argparse.ArgumentParser, words: Sequence[str]) -> Iterator[_Command]:
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            summaries = {choice.dest: choice.help or "" for choice in action._choices_actions}
            for child in dict.fromkeys(action.choices.values()):
                name, *aliases = (name for name, other in action.choices.items() if other is child)
                yield _Command(child, [*words, name], summaries[name], aliases)


def _render_overview(commands: Sequence[_Command]) -> str:
    rows = (
        (f"[`{' '.join(command.words)}`](#{'-'.join(command.words)})", _format_help(command.summary))
        for command in commands
    )
    return render_table(("Command", "Purpose"), rows)


def _render_command(command: _Command) -> Iterator[str]:
    yield f"{'#' * len(command.words)} {' '.join(command.words)}"
    yield _format_help(command.parser.description or command.summary)
    yield from (f"Another name for it is `{alias}`." for alias in command.aliases)
    yield from (f"See also: {link}." for link, names in _GUIDES.items() if " ".join(command.words[1:]) in names)
    if subcommands := list(_list_subcommands(command.parser, command.words)):
        for subcommand in subcommands:
            yield from _render_command(subcommand)
        return
    arguments = [action for action in command.parser._actions if action.dest != "help"]
    arguments.sort(key=lambda action: bool(action.option_strings))
    yield f"```text\n{_render_usage(command, arguments)}\n```"
    rows = ((f"`{_format_name(action)}`", _format_help(action.help or "")) for action in arguments)
    yield render_table(("Argument", "Meaning"), rows)


def _render_usage(command: _Command, arguments: Sequence[argparse.Action]) -> str:
    groups = {action: group for group in command.parser._mutually_exclusive_groups for action in group._group_actions}
    parts = []
    for action in arguments:
        if group := groups.get(action):
            alternatives = " | ".join(map(_format_syntax, group._group_actions))
            parts.append(f"({alternatives})" if group.required else f"[{alternatives}]")
        else:
            is_required = action.required if action.option_strings else action.nargs not in {"?", "*"}
            parts.append(_format_syntax(action) if is_required else f"[{_format_syntax(action)}]")
    lines = [" ".join(command.words)]
    for part in dict.fromkeys(parts):
        if len(f"{lines[-1]} {part}") > _USAGE_COLUMNS_MAX:
            lines.append("   ")
        lines[-1] += f" {part}"
    return "\n".join(lines)


def _format_syntax(action: argparse.Action) -> str:
    """Return an argument as it is typed: `--port PORT`, `--format table|json`, `FILE...`."""
    if action.nargs == 0:
        return action.option_strings[0]
    value = action.metavar or ("|".join(action.choices) if action.choices else action.dest.upper())
    words = [*action.option_strings[:1], *([value] if isinstance(value, str) else value)]
    return " ".join(words) + ("..." if action.nargs in {"+", "*"} else "")


def _format_name(action: argparse.Action) -> str:
    """Return the name of an argument without its values, which the usage shows."""
    if action.option_strings:
        return action.option_strings[0]
    return _format_syntax(action).replace("|", "`, `")


def _format_help(text: str) -> str:
    """Return a plain help text as sentences in Markdown."""
    text = _CODE.sub(lambda match: f"`{match[1]}`" if match[1] else match[0], text.strip())
    return escape_markdown(text[:1].upper() + text[1:].removesuffix(".") + ".")
