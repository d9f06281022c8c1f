"""Knows a model's family by its names and its replies, whatever cloud, gateway or fallback carries it. Every adapter asks here. Pure."""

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
    claude_blocks = list(map(to_claude_block, blocks))
    # The name of a Bedrock profile tells of no model.
    is_signed = any(block.get("type") == "thinking" and block.get("signature") for block in claude_blocks)
    if is_claude(*names) or (is_signed and any("bedrock" in str(name) for name in names)):
        return {"thinking_blocks": claude_blocks}
    return {"reasoning_items": list(blocks)}


def drop_claude_thinking(message: Block) -> Block:
    """Return the engram message for a reply that was not given to a prompt. Claude would refuse its thinking in one."""
    return {name: value for name, value in message.items() if name != "thinking_blocks"}
