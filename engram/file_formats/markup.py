r"""Writes the Markdown that parsers return. `engram.files.blocks` reads it back.

Only the start of a line has a meaning, so that the text within it needs no escapes:

    ## Heading
    | Name | Price |      a table: its header, which may be blank, a rule, and a line for each row
    | --- | --- |
    ```                   begins and ends code
    [^1]: A footnote.     on one line, anywhere; `[^1]` in the text refers to it
    \# of bedrooms        text that only begins like one of these

A blank line separates blocks. Indentation is kept.
"""

import re
from collections.abc import Iterable, Sequence
from itertools import groupby, takewhile, zip_longest
from typing import Final

HEADING_LEVEL_MAX: Final = 6

_MARKUP_START: Final = re.compile(r"^(?=\\*(?:#{1,6} |\| |```|\[\^[^\]\s]+\]:))", re.MULTILINE)
_BACKTICKS: Final = re.compile("`{3,}")

_SCRIPT_CHARACTERS: Final = "0123456789+-\N{MINUS SIGN}\N{EN DASH}=()"
_SUPERSCRIPTS: Final = str.maketrans(_SCRIPT_CHARACTERS, "⁰¹²³⁴⁵⁶⁷⁸⁹⁺⁻⁻⁻⁼⁽⁾")
_SUBSCRIPTS: Final = str.maketrans(_SCRIPT_CHARACTERS, "₀₁₂₃₄₅₆₇₈₉₊₋₋₋₌₍₎")
_ORDINAL_SUFFIXES: Final = frozenset({"st", "nd", "rd", "th", "e", "er", "re", "ère", "ème", "o", "a"})


def join_blocks(blocks: Iterable[str]) -> str:
    """Return a text of blocks, as the other functions return them, without the empty ones."""
    return "".join(f"{block}\n\n" for block in blocks if block).removesuffix("\n")


def format_text(text: str) -> str:
    """Return lines of text, none of which can be taken for markup."""
    return _MARKUP_START.sub(r"\\", text)


def format_heading(level: int, text: str) -> str:
    """Return a heading, from level 1; nothing if `text` is blank."""
    title = _to_one_line(text)
    return title and f"{'#' * min(level, HEADING_LEVEL_MAX)} {title}"


def format_code(code: str) -> str:
    """Return a block in which all spaces count."""
    fence = "`" * max((len(run) + 1 for run in _BACKTICKS.findall(code)), default=3)
    return "\n".join([fence, code.strip("\n"), fence]) if code.strip() else ""


def format_footnote_reference(label: str) -> str:
    """Return the mark of a footnote. A label has no spaces or brackets, and is unique in its page or file."""
    return f"[^{label}]"


def format_footnote(label: str, text: str) -> str:
    """Return a footnote, which is shown with each passage that refers to it."""
    return f"{format_footnote_reference(label)}: {_to_one_line(text)}"


def format_checkbox(*, is_checked: bool) -> str:
    """Return a box or a radio button of a form."""
    return "[x]" if is_checked else "[ ]"


def format_struck(text: str) -> str:
    """Return text that is shown, but crossed out."""
    core = text.strip()
    return text.replace(core, f"~~{core}~~", 1) if core else text


def format_superscript(text: str, before: str = "") -> str:
    """Return raised text so that it cannot be read as a part of the text `before` it: 10⁵, 2^(n), Dose^(a), but 1st."""
    is_ordinal = before[-1:].isdigit() and text.strip().lower() in _ORDINAL_SUFFIXES
    return text if is_ordinal else _format_script(text, _SUPERSCRIPTS, "^")


def format_subscript(text: str) -> str:
    """Return lowered text, as in H₂O and V_(max)."""
    return _format_script(text, _SUBSCRIPTS, "_")


def format_table(rows: Iterable[Sequence[str]], header_count: int = 1) -> str:
    """Return a table without its empty rows and columns, after the titles above its header.

    A merged cell must be the same string object in every position that it covers. The first `header_count` rows that are not empty name the columns,
    except for titles among them, which have only one text.
    """
    grid = [cells for row in rows if any(cells := _normalize_row(row))]
    columns = [column for column in zip_longest(*grid, fillvalue="") if any(column)]
    grid = [list(row) for row in zip(*columns, strict=True)]
    titles = [next(filter(None, row)) for row in takewhile(_is_title, grid)]
    body = grid[len(titles) :]
    count = max(0, header_count - len(titles))
    header = [" ".join(name for name, _ in groupby(filter(None, column))) for column in zip(*body[:count], strict=True)]
    lines = [header or [""] * len(columns), ["---"] * len(columns), *map(_collapse_label, body[count:])]
    return join_blocks([format_text("\n".join(titles)), "\n".join(map(format_row, lines)) if body else ""]).rstrip("\n")


def format_row(cells: Iterable[str]) -> str:
    """Return one line of a table."""
    return "| " + " | ".join([cell.replace("|", "\\|") for cell in cells]) + " |"


def _to_one_line(text: str) -> str:
    return " ".join(text.split())


def _format_script(text: str, characters: dict[int, int], sign: str) -> str:
    core = text.strip()
    if not any(map(str.isalnum, core)) and core not in {"+", "-", "\N{MINUS SIGN}"}:  # such as * and ®
        return text
    has_characters = all(ord(character) in characters for character in core)
    enclosed = core if core.startswith("(") and core.find(")") == len(core) - 1 else f"({core})"
    return text.replace(core, core.translate(characters) if has_characters else sign + enclosed, 1)


def _is_title(row: Sequence[str]) -> bool:
    """Return whether a row has one text, which does not name only the last columns as "2025" does above values."""
    texts = [cell for cell in row if cell]
    is_one_text = len(texts) == 1 or (len(set(texts)) == 1 and any(map(str.isalpha, texts[0])))  # not equal numbers
    return is_one_text and bool(row[0] or not row[-1])


def _normalize_row(row: Sequence[str]) -> list[str]:
    """Return the cells on one line each. Equal neighbours stay the same object only if they were."""
    cells: list[str] = []
    for position, cell in enumerate(row):
        cells.append(cells[-1] if position and cell is row[position - 1] else _to_one_line(f"{cell} "))
    return cells


def _collapse_label(row: Sequence[str]) -> Sequence[str]:
    """Return a row that is one cell across the table with its text only once. Python shares all strings of one letter."""
    is_label = all(cell is row[0] for cell in row) and len(row[0]) > 1 and any(map(str.isalpha, row[0]))
    return [row[0], *[""] * (len(row) - 1)] if is_label else row
