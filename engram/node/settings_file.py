"""The file with a running node's settings, so that an app does not join a node that does something else than it asked for."""

import json
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Final

from engram.errors import ConfigError
from engram.node.published_files import publish_file, remove_files, write_file
from engram.settings.catalog import EMBEDDER, OLD_NAMES
from engram.settings.config import Config

FILE_NAME: Final = "settings-in-use.json"
"""Name of the file in the data folder. It is written before the address, so it is current whenever that is there."""


def remove_stale_settings(folder: Path) -> None:
    """Remove the settings of an earlier run."""
    remove_files(folder / FILE_NAME)


def publish_settings(config: Config, *, may_embed_on_server: bool = False) -> AbstractContextManager[None]:
    """Keep a node's settings in its data folder while it serves."""
    return publish_file(config.data_dir / FILE_NAME, _format_settings(config, may_embed_on_server=may_embed_on_server))


def update_settings(config: Config, *, may_embed_on_server: bool) -> None:
    """Replace the published settings, once the node has read its log and knows its embedder."""
    write_file(config.data_dir / FILE_NAME, _format_settings(config, may_embed_on_server=may_embed_on_server))


def _format_settings(config: Config, *, may_embed_on_server: bool) -> str:
    """Stored vectors can choose a server that the settings do not. An app that asks for a local embedder must not join then."""
    return json.dumps(
        {**config.descriptions, **({EMBEDDER.name: repr("openai")} if may_embed_on_server else {})}, indent=1
    )


def check_running_node_settings(config: Config) -> None:
    """Compare the settings that an app passed with those of the node that has locked the folder, if that has published them.

    Raises:
        ConfigError: They differ.
    """
    try:
        running = json.loads((config.data_dir / FILE_NAME).read_bytes())
    except OSError, ValueError:  # the node is starting or stopping
        return
    if config.kept_server_dimension is not None and running.get(EMBEDDER.name) == repr("openai"):
        del running[EMBEDDER.name]  # this app's node would keep that server, too
    differences = [
        f"  - {name} is {running[name]} there, but {config.descriptions[name]} here"
        for name in (OLD_NAMES.get(given, given) for given in config.given_names)
        if name in running and name in config.descriptions and running[name] != config.descriptions[name]
    ]
    if differences:
        raise ConfigError(
            "another node serves this folder with other settings; pass the same ones, or stop the program that started it:\n"
            + "\n".join(differences)
        )
