"""Finds copies of engram's own memory block in a stored text: a small model repeats it, or an app stores its prompt. Pure.

Such a copy is no new memory. It would be recalled as a block inside the block, even after its source is deleted.
"""

import re
from typing import Final

MEMORY_TAG: Final = "recalled_memory"
_NOTICE_END: Final = ", added automatically"
NOTICE_START: Final = f"This is memory about the user{_NOTICE_END}"
FILES_NOTICE_START: Final = f"These are passages of the app's own files{_NOTICE_END}"
TIME_NOTE_START: Final = "[Time now: "

_TAG: Final = rf"(?:{MEMORY_TAG}|engram-memory)>"
_NOTICE: Final = re.compile(f"{re.escape(NOTICE_START)}|{re.escape(FILES_NOTICE_START)}")
_START: Final = re.compile(
    rf"""<{_TAG} (?=\r?\n|\\n)                  # the tag ends its line, also inside JSON
       | (?:<{_TAG}\ ?)? (?:{_NOTICE.pattern})   # a model has lost the line break, or the tag""",
    re.VERBOSE,
)
_END: Final = re.compile(rf"</{_TAG}\s*+(?:{re.escape(TIME_NOTE_START)}.{{0,999}}+\s*+)?")
_HINTS: Final = (MEMORY_TAG, "engram-memory", NOTICE_START, FILES_NOTICE_START)


def strip_block_copies(text: str) -> str:
    """Return a text without its copies of the block. One that is cut off reaches to the end, if it has the block's notice."""
    if not (">" in text or _NOTICE_END in text) or not any(map(text.__contains__, _HINTS)):
        return text
    pieces: list[str] = []
    position = 0
    while start := _START.search(text, position):
        end = _END.search(text, start.end())
        if end is None and not _NOTICE.search(text, start.start()):
            break  # the text only speaks of the tag
        pieces.append(text[position : start.start()])
        position = len(text) if end is None else end.end()
    return "".join([*pieces, text[position:]])
