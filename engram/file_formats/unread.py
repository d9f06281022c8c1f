"""The kinds of content that a file can have and engram does not read. An upload reports how many of each it had.

Comments and XFA forms are among the `unsupported_parts`.
"""

from typing import Literal

UnreadKind = Literal[
    "attachments",
    "charts",
    "embedded_objects",
    "formulas_without_value",
    "hidden_parts",
    "pictures",
    "stamped_scans",
    "text_boxes",
    "unknown_symbols",
    "unsupported_parts",
]
"""`hidden_parts` are hidden text, sheets, rows, columns and slides. `stamped_scans` are scanned pages whose only text is a stamp or a number."""
