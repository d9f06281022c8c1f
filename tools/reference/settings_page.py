"""Render `settings.md` from the catalog of settings."""

import re
from collections.abc import Iterator
from typing import Any

from engram.settings.catalog import CLIENT_NAMES, OLD_NAMES, SETTINGS, Group, Setting
from tools.reference.markup import join_page, render_table

_INTRODUCTION = f"""\
All settings are optional. A node reads them once, at start-up, from the environment and from the file `.env` in its working
directory. The environment takes precedence, and an empty value counts as unset.

```sh
ENGRAM_DATA_DIR=/var/lib/engram LOG_FORMAT=json engram serve
```

* Quotation marks around a value are removed. In a path, `~`, `$NAME` and `${{NAME}}` are expanded.
* A node with invalid settings lists all of them and exits with code 2. It never prints a value that is marked *secret* here.
* An unknown name that starts with `ENGRAM_` is an error. The exceptions are the variables that Kubernetes adds for a Service, and
  those of the clients and [hooks](coding-agents.md): {", ".join(f"`{name}`" for name in sorted(CLIENT_NAMES))}.
* Libraries read some variables themselves, also from `.env`: `HF_*` for [pretrained models](models.md), `AWS_*`, `AZURE_*` and
  `GOOGLE_*` for [buckets](cluster.md#lancedb-on-s3), and `OTEL_RESOURCE_ATTRIBUTES`."""

_UNLIMITED_MIN = 2**31 - 1
"""A maximum from here on only keeps a number within its type, and is not worth printing."""


def render_page() -> str:
    """Return the text of the page."""
    return join_page(_render_blocks())


def format_default(setting: Setting[Any]) -> str:
    """Return the default of `setting` in Markdown."""
    if setting.default_text is not None:
        return setting.default_text
    return "unset" if setting.default in (None, {}, frozenset()) else f"`{setting.default}`"


def _render_blocks() -> Iterator[str]:
    yield "# Settings"
    yield _INTRODUCTION
    for group in Group:
        yield f"## {group}"
        for setting in SETTINGS:
            if setting.group is group:
                yield f"### `{setting.name}`"
                yield f"Default: {format_default(setting)}.{_format_range(setting)}{' *Secret.*' * setting.secret}"
                yield setting.description
    yield "## Old names"
    yield "These names will always be accepted, with a warning. If both are set, the current name takes precedence."
    yield render_table(
        ("Old name", "Current name"), ((f"`{old}`", f"[`{new}`](#{new.lower()})") for old, new in OLD_NAMES.items())
    )


def _format_range(setting: Setting[Any]) -> str:
    """Return the range of a number, which its parser states when it refuses a value."""
    try:
        setting.parse("not a number")
    except ValueError as error:
        if limits := re.search(r"from (\d+) to (\d+)", str(error)):
            low, high = limits.groups()
            return f" Range: {low} or more." if int(high) >= _UNLIMITED_MIN else f" Range: {low} to {high}."
    return ""
