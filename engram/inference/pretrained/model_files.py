"""Finds the files of a model: in a folder, or on the hub, from which they are downloaded once."""

import logging
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec

from engram.errors import ConfigError
from engram.inference.pretrained.download import (
    DownloadError,
    check_free_space,
    download_files,
    find_cached_folder,
    remove_partial_files,
)

DOWNLOAD_PATTERNS: Final = (
    "config.json",
    "config_sentence_transformers.json",
    "modules.json",
    "sentence_bert_config.json",
    "tokenizer.json",
    "*_Pooling/config.json",
)
"""Files that are downloaded, with those of the weights. Others have the same weights in formats for other programs, and are as large."""

TOKENIZER_CONFIG: Final = "tokenizer_config.json"
"""Downloaded, too. Earlier versions left it out, and what they downloaded must still count as complete."""

PINNED_REVISIONS: Final[Mapping[str, str]] = {
    "sentence-transformers/all-MiniLM-L6-v2": "1110a243fdf4706b3f48f1d95db1a4f5529b4d41",
    "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2": "e8f8c211226b894fcb81acc59f3b34ba3efd5f42",
    "cross-encoder/ms-marco-MiniLM-L6-v2": "233902d25c440f23af6f7d6e94d2946bac0bee0a",
}
"""Revisions of the default models: their vectors have fixed names, which other weights would not get. They need no login."""


_log = logging.getLogger(__name__)


class UnsupportedModelError(ConfigError):
    """The model exists, but a node cannot run its kind."""


def unsupported_model_error(reason: str) -> UnsupportedModelError:
    """Return the error for a model that a node cannot run."""
    return UnsupportedModelError(f"this pretrained model cannot be used: {reason}")


def resolve_model_folder(
    location: str,
    required_files: Sequence[str],
    weights: Sequence[str] = (),
    check: Callable[[Path], object] = lambda _: None,
    *,
    downloads: bool = True,
    free_bytes_min: int = 0,
) -> Path:
    """Return the folder with a model's files: `location` is its path, or the model's name on the hub, with `@revision` or without.

    A downloaded model stays in use, even if the hub has a newer version. It is downloaded again if one of the `required_files` files is missing,
    or if there are none of the `weights`, of which the first that the hub has is downloaded. Before that `check` gets the other files.
    A download starts only if the disk has `free_bytes_min` free.

    Raises:
        ConfigError: There is no such folder, the hub does not give the model, or `check` refuses it.
    """
    folder = Path(location)
    if folder.is_dir():
        return folder
    if folder.is_absolute() or location.startswith("."):
        raise ConfigError(f"there is no folder {location} to load a pretrained model from")
    name, _, revision = location.partition("@")
    revision = revision or PINNED_REVISIONS.get(name, "main")
    remove_partial_files(name)  # of a process that was killed
    with suppress(ConfigError):
        cached = find_cached_folder(name, revision, DOWNLOAD_PATTERNS)
        if not _missing_files(cached, required_files, weights):
            return cached
    if not downloads:
        raise ConfigError(f"the pretrained model {location} is not on this machine")
    check_free_space(name, free_bytes_min)
    _log.info("downloading a pretrained model", extra={"model": location})
    return _download(name, revision, required_files, weights, check)


def model_name(folder: Path, location: str) -> str:
    """Return what a model is called, without its publisher: on the hub, also if `location` is a folder in the hub's cache."""
    cache = folder.absolute().parent
    if cache.name == "snapshots" and cache.parent.name.startswith("models--"):
        return cache.parent.name.rpartition("--")[2]
    return Path(location).name


def _download(
    name: str, revision: str, required_files: Sequence[str], weights: Sequence[str], check: Callable[[Path], object]
) -> Path:
    """Download the weights last: a model that cannot be used costs little, and a folder that has weights is complete."""
    config_files = [*DOWNLOAD_PATTERNS, TOKENIZER_CONFIG]
    folder = _download_or_advise(name, revision, config_files)
    if (folder / "config.json").exists():
        check(folder)
    if not _missing_files(folder, required_files, ()):
        for file in weights:
            folder = _download_or_advise(name, revision, [*config_files, file])
            if (folder / file).exists():
                break
    if missing := _missing_files(folder, required_files, weights):
        # Without a network the hub's client returns what it has, so the files may exist all the same.
        raise UnsupportedModelError(_format_download_error(name, revision, f"there is no {' and no '.join(missing)}"))
    return folder


def _missing_files(folder: Path, required_files: Sequence[str], weights: Sequence[str]) -> Sequence[str]:
    missing = [name for name in required_files if not (folder / name).exists()]
    return [*missing, *weights[:1]] if weights and not any((folder / name).exists() for name in weights) else missing


def _download_or_advise(name: str, revision: str, files: Sequence[str]) -> Path:
    try:
        return download_files(name, revision, files, uses_login=name not in PINNED_REVISIONS)
    except DownloadError as error:
        raise type(error)(_format_download_error(name, revision, str(error))) from error


def _format_download_error(name: str, revision: str, reason: str) -> str:
    option = "" if revision == "main" else f" --revision {revision}"
    return (
        f"the model hub did not provide {name!r}: {reason}. Where there is no network: on another machine "
        f"`hf download {name}{option} --include '*.json' --include model.safetensors --local-dir FOLDER`, "
        "then name a copy of that folder in place of the model, in ENGRAM_EMBEDDER_MODEL or RERANKER"
    )


def read_json[T](path: Path, kind: type[T]) -> T:
    """Parse one of a model's JSON files.

    Raises:
        ConfigError: The file is missing or invalid. The message names the field.
    """
    try:
        return msgspec.json.decode(path.read_bytes(), type=kind)
    except FileNotFoundError:
        raise ConfigError(f"the pretrained model in {path.parent} has no {path.name}") from None
    except (OSError, msgspec.MsgspecError) as error:
        raise ConfigError(f"this pretrained model cannot be used: {path}: {error}") from error
