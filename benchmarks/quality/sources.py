"""What a model can answer from in a comparison."""

from typing import Final

from benchmarks.recall.plain_contexts import CHAT_METHODS

PROMPT: Final = "prompt"
LOOK_UPS: Final = "prompt and look-ups"
STRICT_LOOK_UPS: Final = "strict prompt and look-ups"
WHOLE_HISTORY: Final = "whole history"

RECALL_WITH_LOOK_UPS: Final = {LOOK_UPS: "broad", STRICT_LOOK_UPS: "strict"}
"""The sources that offer the tool, each with its `recall`."""

SOURCES: Final = (PROMPT, LOOK_UPS, STRICT_LOOK_UPS, *CHAT_METHODS, WHOLE_HISTORY)
DEFAULT_SOURCES: Final = (PROMPT, "top-k", WHOLE_HISTORY, LOOK_UPS)
