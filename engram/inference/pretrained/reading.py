"""A model's settings for prefixes, length and pooling, from the files that sentence-transformers writes."""

import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple

import msgspec

from engram.errors import ConfigError
from engram.inference.pretrained.files import read_json

E5: Final = re.compile(r"(?:^|.*[-_])e5[-_].*", re.IGNORECASE | re.DOTALL)
"""Names of the models that were trained with `query: ` and `passage: ` before each text. The files of most do not say it."""

OF_QUERIES, OF_MESSAGES = ("query",), ("document", "passage", "corpus")
"""Names of the prefixes of queries and messages; the first that is there counts."""


class Reading(NamedTuple):
    """How a text is given to a model, and how its output becomes a vector."""

    tokens_max: int
    """Of one text; the rest of it is not read."""
    takes_first: bool
    """Whether the vector is the output of the first token (CLS pooling); else it is the mean of all."""
    before_queries: str
    before_messages: str


class _Module(msgspec.Struct):
    type: str
    path: str


class _Lengths(msgspec.Struct):
    max_seq_length: int | None = None


class _Prompts(msgspec.Struct):
    prompts: dict[str, str] = {}


def reading_of(folder: Path, name: str, positions: int) -> Reading:
    """Return what the files in `folder` say. `name` is that of the model; it has as many `positions` for tokens.

    Raises:
        ConfigError: A file is not there, or wants what is not known here.
    """
    lengths = _optional(folder / "sentence_bert_config.json", _Lengths)
    prompts = _optional(folder / "config_sentence_transformers.json", _Prompts).prompts
    if not prompts and E5.fullmatch(name):
        prompts = {"query": "query: ", "passage": "passage: "}
    return Reading(
        min(lengths.max_seq_length or positions, positions),
        _takes_first(folder),
        _first(prompts, OF_QUERIES),
        _first(prompts, OF_MESSAGES),
    )


def _takes_first(folder: Path) -> bool:
    path = folder / "modules.json"
    modules = {module.type.rpartition(".")[2]: module.path for module in read_json(path, list[_Module])}
    unknown = modules.keys() - {"Transformer", "Pooling", "Normalize"}
    if unknown or "Pooling" not in modules:
        raise ConfigError(
            f"this pretrained model cannot be used: {path} names {', '.join(modules)}; "
            "it must name Transformer and Pooling, and may name Normalize"
        )
    return _pooling(folder / modules["Pooling"] / "config.json") == "cls"


def _pooling(path: Path) -> str:
    """Return `mean` or `cls`. Newer files have it as one word, older ones as a switch for each way."""
    told = read_json(path, dict[str, Any])
    switches = [name for name, is_on in told.items() if name.startswith("pooling_mode_") and is_on is True]
    ways = {"pooling_mode_mean_tokens": "mean", "pooling_mode_cls_token": "cls"}
    pooling = told.get("pooling_mode") or "+".join(ways.get(name, name) for name in switches)
    if pooling not in ways.values() or told.get("include_prompt") is False:
        raise ConfigError(
            f"this pretrained model cannot be used: {path} wants the pooling {pooling!r}; "
            "it must be mean or cls, with include_prompt"
        )
    return str(pooling)


def _first(prompts: Mapping[str, str], names: Sequence[str]) -> str:
    return next((prompts[name] for name in names if name in prompts), "")


def _optional(path: Path, kind: type[Any]) -> Any:
    return read_json(path, kind) if path.exists() else kind()
