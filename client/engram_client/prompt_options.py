"""The options of `prompt` that a framework's hook passes on."""

from collections.abc import Collection
from datetime import datetime
from typing import Literal, TypedDict

from engram_client.owner_queries import FilesMode, RecallMode

PrivateMode = Literal["never", "when_asked", "always"]


class PromptOptions(TypedDict, total=False):
    """As in `Session.prompt`. The framework gives the format and the system prompt."""

    max_tokens: int
    cache_markers: bool | None
    memory_role: Literal["user", "system"] | None
    keep_tools: Collection[str]
    memory_tool: bool
    private: PrivateMode | None
    recall: RecallMode | None
    max_matches: int | None
    now: datetime | None
    today: bool | None
    profile: bool
    files: FilesMode | None


def check_prompt_options(options: PromptOptions) -> None:
    """Raise TypeError for an unknown option, which would otherwise fail only after the question is stored."""
    names = PromptOptions.__annotations__
    for name in options:
        if name not in names:
            raise TypeError(f"{name!r} is no option of this prompt; it takes {', '.join(names)}")
