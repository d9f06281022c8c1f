"""A model's settings for prefixes, length and pooling, from the files that sentence-transformers writes."""

import logging
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, NamedTuple

import msgspec

from engram.errors import ConfigError
from engram.inference.pretrained.files import TOKENIZER_CONFIG, read_json, unsupported

E5: Final = re.compile(r"(?:^|.*[-_])e5[-_].*", re.IGNORECASE | re.DOTALL)
"""Names of the models that were trained with `query: ` and `passage: ` before each text. The files of most do not say it."""

INSTRUCTED: Final = "instruct"
"""In the name of an e5 model that wants an instruction before queries instead, which depends on the task."""

Prefixes = tuple[str, str]
"""What is put before queries, and before messages."""

E5_PREFIXES: Final[Prefixes] = ("query: ", "passage: ")

OF_QUERIES, OF_MESSAGES = ("query",), ("document", "passage", "corpus")
"""Names of the prefixes of queries and messages; the first that is there counts."""

_log = logging.getLogger(__name__)


class PoolingConfig(NamedTuple):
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


class _Tokenizer(msgspec.Struct):
    model_max_length: float | None = None
    """Some 1e30 where there is no limit."""


class _Prompts(msgspec.Struct):
    prompts: dict[str, str | None] = {}


def reading_of(folder: Path, name: str, positions: int) -> PoolingConfig:
    """Read the pooling settings from the files in `folder`. `name` is the model's name, and `positions` its maximum number of tokens.

    Raises:
        ConfigError: A file is missing, or requires an unsupported feature.
    """
    # sentence-transformers saves empty prompts for a model that has none.
    prompts = {use: prompt for use, prompt in _prompts(folder).items() if prompt}
    prefixes = _prefixes(prompts)
    if not prompts and E5.fullmatch(name) and INSTRUCTED not in name.lower():
        prefixes = E5_PREFIXES
    if not (folder / "modules.json").exists():
        _log.warning("the pretrained model has no modules.json: check that it is one for sentence embeddings")
    return PoolingConfig(int(min(_tokens_max(folder) or positions, positions)), takes_first(folder), *prefixes)


def possible_prefixes(folder: Path) -> Sequence[Prefixes]:
    """Return the prefixes that this or an earlier version may have chosen for a model, whatever its folder was called."""
    prompts = _prompts(folder)
    filled = {use: prompt for use, prompt in prompts.items() if prompt}
    return [_prefixes(filled), _prefixes(prompts), E5_PREFIXES]


def _prompts(folder: Path) -> Mapping[str, str]:
    prompts = _optional(folder / "config_sentence_transformers.json", _Prompts).prompts
    return {use: prompt or "" for use, prompt in prompts.items()}


def _prefixes(prompts: Mapping[str, str]) -> Prefixes:
    return _first(prompts, OF_QUERIES), _first(prompts, OF_MESSAGES)


def _tokens_max(folder: Path) -> float | None:
    """Return the length that sentence-transformers cuts texts to. Its newer versions save it with the tokenizer."""
    tokens_max: float | None = _optional(folder / "sentence_bert_config.json", _Lengths).max_seq_length
    with suppress(ConfigError):  # Python may have written it, with numbers that JSON does not have
        tokens_max = tokens_max or _optional(folder / TOKENIZER_CONFIG, _Tokenizer).model_max_length
    return tokens_max


def takes_first(folder: Path) -> bool:
    """Return whether a model's vector is the output of its first token. Without `modules.json` it is the mean, as in sentence-transformers.

    Raises:
        ConfigError: It has other modules, or another pooling.
    """
    path = folder / "modules.json"
    if not path.exists():
        return any(_pooling(pooling) == "cls" for pooling in folder.glob("*_Pooling/config.json"))
    modules = {module.type.rpartition(".")[2]: module.path for module in read_json(path, list[_Module])}
    unknown = modules.keys() - {"Transformer", "Pooling", "Normalize"}
    if unknown or "Pooling" not in modules:
        raise unsupported(
            f"{path} names {', '.join(modules)}; it must name Transformer and Pooling, and may name Normalize"
        )
    return _pooling(folder / modules["Pooling"] / "config.json") == "cls"


def _pooling(path: Path) -> str:
    """Return `mean` or `cls`. Newer files have it as one word, older ones as a switch for each way."""
    told = read_json(path, dict[str, Any])
    switches = [name for name, is_on in told.items() if name.startswith("pooling_mode_") and is_on is True]
    ways = {"pooling_mode_mean_tokens": "mean", "pooling_mode_cls_token": "cls"}
    pooling = told.get("pooling_mode") or "+".join(ways.get(name, name) for name in switches)
    if pooling not in ways.values() or told.get("include_prompt") is False:
        raise unsupported(f"{path} specifies the pooling {pooling!r}; it must be mean or cls, with include_prompt")
    return str(pooling)


def _first(prompts: Mapping[str, str], names: Sequence[str]) -> str:
    return next((prompts[name] for name in names if name in prompts), "")


def _optional(path: Path, kind: type[Any]) -> Any:
    return read_json(path, kind) if path.exists() else kind()
