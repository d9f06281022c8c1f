"""The settings that a data folder remembers, so that they are needed only once: its pretrained embedder, and its recall model."""

import logging
from collections.abc import Mapping
from pathlib import Path
from typing import Final

import msgspec

from engram.disk import files as disk
from engram.errors import StorageError
from engram.settings import catalog as settings
from engram.settings.environment import EnvironmentReader

FILE_NAME: Final = "models.json"

_log = logging.getLogger(__name__)


def apply_folder_models(reader: EnvironmentReader, folder: Path, *, keeps_embedder: bool) -> None:
    """Give `reader` the folder's values of the settings that it leaves open."""
    try:
        stored = msgspec.json.decode((folder / FILE_NAME).read_bytes(), type=dict[str, str])
    except FileNotFoundError, NotADirectoryError, PermissionError:  # a client may have no right to read the folder
        return
    except (OSError, msgspec.MsgspecError) as error:
        reader.add_problem(
            f"{folder / FILE_NAME} cannot be read ({error}): delete it, and set EMBEDDER to what is stored"
        )
        return
    if (choice := stored.pop(settings.RECALL_MODEL.name, None)) and reader.get(settings.RECALL_MODEL) == "auto":
        reader.update({settings.RECALL_MODEL.name: choice})
    if keeps_embedder and reader.get(settings.EMBEDDER) == "auto" and not reader.is_set(settings.EMBEDDER_MODEL):
        reader.update(stored)


def save_folder_models(folder: Path, values: Mapping[str, str]) -> None:
    """Store settings for later starts, unless they are stored already. A node must start on a full disk, so a failure is only logged."""
    path, data = folder / FILE_NAME, msgspec.json.encode(values)
    try:
        if data != (path.read_bytes() if path.exists() else b"{}"):
            disk.write_durably(path, data)
    except (OSError, StorageError) as error:
        _log.warning("the folder cannot remember its models, so give the same settings at the next start: %s", error)
