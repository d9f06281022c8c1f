"""The choices that `engram import` offers. They are apart from `importers`, which only that command loads."""

from typing import Final, Literal

CSV_FORMAT: Final = "csv"
"""The only format that is not JSON, so it has no records to detect it by."""

FORMAT_NAMES: Final = ("chatgpt", "claude", "mem0", "zep", "letta", "mcp-memory", "messages", CSV_FORMAT)

ColumnUse = Literal["user", "sender", "recipient"]

DateOrder = Literal["dmy", "mdy", "ymd"]
