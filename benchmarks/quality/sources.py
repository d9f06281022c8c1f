"""What a model can answer from in a comparison."""

from typing import Final

from benchmarks.recall.plain_contexts import CHAT_METHODS

PROMPT: Final = "prompt"
LOOK_UPS: Final = "prompt and look-ups"
WHOLE_HISTORY: Final = "whole history"

SOURCES: Final = (PROMPT, LOOK_UPS, *CHAT_METHODS, WHOLE_HISTORY)
DEFAULT_SOURCES: Final = (PROMPT, "top-k", WHOLE_HISTORY, LOOK_UPS)
