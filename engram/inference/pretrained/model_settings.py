"""A model's settings for prefixes, length and pooling, from the files that sentence-transformers writes."""

import logging
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, NamedTuple

import msgspec

from engram.errors import ConfigError
from engram.inference.pretrained.model_files import TOKENIZER_CONFIG, read_json, unsupported_model_error

E5_MODEL_NAME: Final = re.compile(r"(?:^|.*[-_])e5[-_].*", re.IGNORECASE | re.DOTALL)
"""Names of the models that were trained with `query: ` and `passage: ` before each text. The files of most do not say it."""

INSTRUCT_MARKER: Final = "instruct"
"""In the name of an e5 model that wants an instruction before queries instead, which depends on the task."""

type Prefixes = tuple[str, str]
"""What is put before queries, and before messages."""

E5_PREFIXES: Final[Prefixes] = ("query: ", "passage: ")

QUERY_PROMPT_NAMES, MESSAGE_PROMPT_NAMES = ("query",), ("document", "passage", "corpus")
"""Names of the prefixes of queries and messages; the first that is there counts."""

_log = logging.getLogger(__name__)


class PoolingConfig(NamedTuple):
    """How a text is given to a model, and how its output becomes a vector."""

    tokens_max: int
    """Of one text; the rest of it is not read."""
    uses_cls_pooling: bool
    """Whether the vector is the output of the first token (CLS pooling); else it is the mean of all."""
    query_prefix: str
    message_prefix: str


class _ModuleEntry(msgspec.Struct):
    type: str
    path: str


class _SentenceBertConfig(msgspec.Struct):
    max_seq_length: int | None = None


class _TokenizerConfig(msgspec.Struct):
    model_max_length: float | None = None
    """Some 1e30 where there is no limit."""


class _PromptsConfig(msgspec.Struct):
    prompts: dict[str, str | None] = {}


def read_pooling_config(folder: Path, name: str, positions: int) -> PoolingConfig:
    """Read the pooling settings from the files in `folder`. `name` is the model's name, and `positions` its maximum number of tokens.

    Raises:
        ConfigError: A file is missing, or requires an unsupported feature.
    """
    # sentence-transformers saves empty prompts for a model that has none.
    prompts = {use: prompt for use, prompt in _read_prompts(folder).items() if prompt}
    prefixes = _select_prefixes(prompts)
    if not prompts and E5_MODEL_NAME.fullmatch(name) and INSTRUCT_MARKER not in name.lower():
        prefixes = E5_PREFIXES
    if not (folder / "modules.json").exists():
        _log.warning("the pretrained model has no modules.json: check that it is one for sentence embeddings")
    return PoolingConfig(
        int(min(_read_tokens_max(folder) or positions, positions)), uses_cls_pooling(folder), *prefixes
    )


def possible_prefixes(folder: Path) -> Sequence[Prefixes]:
    """Return the prefixes that this or an earlier version may have chosen for a model, whatever its folder was called."""
    prompts = _read_prompts(folder)
    filled = {use: prompt for use, prompt in prompts.items() if prompt}
    return [_select_prefixes(filled), _select_prefixes(prompts), E5_PREFIXES]


def _read_prompts(folder: Path) -> Mapping[str, str]:
    prompts = _read_optional_json(folder / "config_sentence_transformers.json", _PromptsConfig).prompts
    return {use: prompt or "" for use, prompt in prompts.items()}


def _select_prefixes(prompts: Mapping[str, str]) -> Prefixes:
    return _first_prompt(prompts, QUERY_PROMPT_NAMES), _first_prompt(prompts, MESSAGE_PROMPT_NAMES)


def _read_tokens_max(folder: Path) -> float | None:
    """Return the length that sentence-transformers cuts texts to. Its newer versions save it with the tokenizer."""
    tokens_max: float | None = _read_optional_json(
        folder / "sentence_bert_config.json", _SentenceBertConfig
    ).max_seq_length
    with suppress(ConfigError):  # Python may have written it, with numbers that JSON does not have
        tokens_max = tokens_max or _read_optional_json(folder / TOKENIZER_CONFIG, _TokenizerConfig).model_max_length
    return tokens_max


def uses_cls_pooling(folder: Path) -> bool:
    """Return whether a model's vector is the output of its first token. Without `modules.json` it is the mean, as in sentence-transformers.

    Raises:
        ConfigError: It has other modules, or another pooling.
    """
    path = folder / "modules.json"
    if not path.exists():
        return any(_read_pooling_mode(pooling) == "cls" for pooling in folder.glob("*_Pooling/config.json"))
    modules = {module.type.rpartition(".")[2]: module.path for module in read_json(path, list[_ModuleEntry])}
    unknown = modules.keys() - {"Transformer", "Pooling", "Normalize"}
    if unknown or "Pooling" not in modules:
        raise unsupported_model_error(
            f"{path} names {', '.join(modules)}; it must name Transformer and Pooling, and may name Normalize"
        )
    return _read_pooling_mode(folder / modules["Pooling"] / "config.json") == "cls"


def _read_pooling_mode(path: Path) -> str:
    """Return `mean` or `cls`. Newer files have it as one word, older ones as a switch for each way."""
    config = read_json(path, dict[str, Any])
    switches = [name for name, is_on in config.items() if name.startswith("pooling_mode_") and is_on is True]
    modes = {"pooling_mode_mean_tokens": "mean", "pooling_mode_cls_token": "cls"}
    pooling = config.get("pooling_mode") or "+".join(modes.get(name, name) for name in switches)
    if pooling not in modes.values() or config.get("include_prompt") is False:
        raise unsupported_model_error(
            f"{path} specifies the pooling {pooling!r}; it must be mean or cls, with include_prompt"
        )
    return str(pooling)


def _first_prompt(prompts: Mapping[str, str], names: Sequence[str]) -> str:
    return next((prompts[name] for name in names if name in prompts), "")


def _read_optional_json(path: Path, kind: type[Any]) -> Any:
    return read_json(path, kind) if path.exists() else kind()
