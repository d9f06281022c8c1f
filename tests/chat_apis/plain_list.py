"""Makes a request through engram comparable with one from a plain list of messages."""

import re
from typing import Any

from tests.chat_apis.rules import drop_cache_markers

_BLOCKS = re.compile(r"\A(?:(?:<recalled_memory>\n.*?\n</recalled_memory>|\[Time now: [^\n]*)(?:\n\n|\Z))+", re.DOTALL)


def strip_additions(value: Any) -> Any:
    """Return a request, or a part of it, without memory blocks, the time, cache markers and nulls. Each content is a list of parts."""
    return _strip_blocks(drop_cache_markers(value))


def _strip_blocks(value: Any) -> Any:
    if isinstance(value, list):
        return [stripped for each in value if (stripped := _strip_blocks(each)) != {"text": ""}]
    if isinstance(value, dict):
        return {key: _strip_blocks(each) for key, each in value.items() if each is not None}
    return _BLOCKS.sub("", value) if isinstance(value, str) else value
