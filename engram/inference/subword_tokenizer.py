"""Adapter for the `tokenizers` package. Its API changed in version 1.0; only this module knows both APIs.

The newest LiteLLM requires a version before 1.0, and `Engram.local` shares its environment with the app.
"""

import os
from collections.abc import Callable
from typing import Any

import tokenizers

# Handing a short text over to another thread and waiting for it takes longer than the work. Versions before 1.0 read this,
# and it is set while nothing else runs yet: C code of other threads reads the environment unlocked.
os.environ.setdefault("TOKENIZERS_PARALLELISM", "false")


def create_encoder(definition: str, *, add_special_tokens: bool = False) -> Callable[[str], list[int]]:
    """Return a function from a text to all of its token ids. Any thread may call it.

    `definition` is the text of a `tokenizer.json`. `add_special_tokens` adds the special tokens that it wants around a text.
    """
    tokenizer: Any = tokenizers.Tokenizer.from_str(definition)
    make = _create_v1_encoder if hasattr(tokenizer, "compile") else _create_v0_encoder
    return make(tokenizer, add_special_tokens=add_special_tokens)


def _create_v1_encoder(tokenizer: Any, *, add_special_tokens: bool) -> Callable[[str], list[int]]:
    """Since 1.0."""
    vars(tokenizers)["set_max_threads"](1)
    encode = tokenizer.compile().encode

    def ids(text: str) -> list[int]:
        token_ids: list[int] = encode(text, add_special_tokens=add_special_tokens, padding=None, truncation=None).ids
        return token_ids

    return ids


def _create_v0_encoder(tokenizer: Any, *, add_special_tokens: bool) -> Callable[[str], list[int]]:
    """Before 1.0."""
    tokenizer.no_padding()
    tokenizer.no_truncation()
    encode = tokenizer.encode_batch_fast  # also for one text the faster call: it leaves out the offsets

    def ids(text: str) -> list[int]:
        token_ids: list[int] = encode([text], add_special_tokens=add_special_tokens)[0].ids
        return token_ids

    return ids
