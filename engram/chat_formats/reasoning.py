"""Finds the reasoning that some servers put before a model's answer, in the same text. Pure."""

import re
from typing import Final

from engram.chat_formats.block_copies import MEMORY_TAG, strip_block_copies

_TAG: Final = r"(?:seed:)?(?:think|thinking|thought|reasoning)>"
_OPENING: Final = re.compile(rf"\s*+(?:<{_TAG}|\[THINK\]|◁think▷|<\|channel\|>analysis)")
_MARK: Final = re.compile(
    rf"(?P<fence>```)|(?<!`)(?:(?P<opening><{_TAG})|(?:</{_TAG}|\[/THINK\]|◁/think▷|\|>final<\|message\|>)(?P<space>\s*+))"
)
_ANSWER_START: Final = re.compile(r" *+\r?\n|[\w{\[*#]")  # where a text speaks of a tag, a space or a quote follows
_HINTS: Final = ("think", "thought>", "reasoning>", "THINK]", "<|channel|>")


def strip_reasoning(text: str) -> str:
    """Return a model's answer alone: what follows the last closing tag. A chat template may have had the opening one."""
    has_tag = ">" in text or "]" in text or "▷" in text  # one character is found far faster than a word
    if not (has_tag and any(map(text.__contains__, _HINTS))):
        return text
    start = len(text) if (is_open := bool(_OPENING.match(text))) else 0
    is_code = False
    for mark in _MARK.finditer(text):
        if mark["fence"]:
            is_code = not (is_code or is_open)
        elif mark["opening"] and not is_code:
            if not (is_open or (start > 0 and text[mark.start() - 1] == "\n")):
                break  # the answer speaks of such tags
            is_open = True
        elif not is_code and (is_open or _ANSWER_START.match(text, mark.start("space"))):
            start, is_open = mark.end(), False
    return text[start:]


def choose_embedded_text(text: str) -> str:
    """Return what a vector is made of: a text without reasoning and copies of the memory block. Each text needs one."""
    return strip_block_copies(strip_reasoning(text) or text) or text[: len(MEMORY_TAG)]
