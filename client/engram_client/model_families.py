"""Knows a model's family by its names, whatever cloud, gateway or fallback carries it. Every adapter asks here. Pure."""

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

Block = Mapping[str, Any]

_CLAUDE: Final = re.compile("claude|anthropic", re.IGNORECASE)
_OLD_CLAUDE: Final = re.compile("claude-(?:instant|v2|3-)", re.IGNORECASE)


def is_claude(*names: object) -> bool:
    """Return whether the names of a model and of its provider mean Claude, as `us.anthropic.claude-sonnet-5-5` does."""
    return any(isinstance(name, str) and _CLAUDE.search(name) for name in names)


def caches_on_any_route(*names: object) -> bool:
    """Return whether it is a Claude that takes cache markers in the clouds, too. Bedrock refuses them for some old ones."""
    return is_claude(*names) and not any(isinstance(name, str) and _OLD_CLAUDE.search(name) for name in names)


def build_thinking_fields(
    blocks: Sequence[Block], to_claude_block: Callable[[Block], Block], *names: object
) -> dict[str, list[Block]]:
    """Return the field that stores a reply's thinking. By it the node knows Claude's, which needs an unchanged prompt."""
    if not blocks:
        return {}
    if is_claude(*names):
        return {"thinking_blocks": list(map(to_claude_block, blocks))}
    return {"reasoning_items": list(blocks)}
