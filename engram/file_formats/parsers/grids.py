"""Finds the tables in a grid of texts, and their titles and headers. No format says reliably which rows name the columns."""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import chain, pairwise, takewhile
from typing import Final, NamedTuple

from engram.file_formats import markup
from engram.file_formats.parsers import check_text_size

HEADER_ROWS_MAX: Final = 4
PREAMBLE_ROWS_MAX: Final = 12
PAIR: Final = 2
"""A row with no more cells may be a label and its value."""
SAMPLE_ROWS: Final = 20
NAME_LENGTH_MAX: Final = 120
GUTTER_WORK_MAX: Final = 300_000
"""Rows times the square of the columns. Larger sheets are lists, and not tables side by side."""

_VALUE: Final = re.compile(
    r"\W{0,4}(?:[A-Z]{3} |[A-Z]{1,2}\$ ?)?(?!(?<=[^.,])000s?\)?$)\d[\d\W]*+(?:[eE][-+]?\d+|[^\W\d]{1,3}\W{0,2})?"
)
"""Not $'000, which is a unit."""
_PERIOD: Final = re.compile(
    r"(?:19|20)\d\d(?:[-/\N{EN DASH}]\d{2,4}){0,2}(?: ?[^\W\d]{1,2}|\W{1,3})?"
    r"|(?:\d{1,3} ?[-\N{EN DASH}] ?\d{1,4}|[<>≤≥] ?[\d,.]+|[\d,.]+ ?\+)(?: ?[^\W\d]{1,3})?"
)
"""A year, a date, or a range such as 10-49."""
_NO_VALUE: Final = re.compile(r"[-.*\N{EN DASH}\N{EM DASH}…$€£ ]*|n[./]?a\.?|tb[cd]", re.IGNORECASE)
_BOX: Final = re.compile(r"\[[ x]\]|[☐☑☒✓✗]")
_LEADING_SIGNS: Final = frozenset("$€£¥")
_TRAILING_SIGNS: Final = frozenset({")", "%", ")%", "%)"})
_DASHES: Final = frozenset("-\N{EN DASH}\N{EM DASH}")
_SIGNS: Final = _LEADING_SIGNS | _TRAILING_SIGNS

Row = list[str]


class Cell(str):
    """The text of a cell that is bold or merged. A merged cell is the same object in each of its positions."""

    __slots__ = ("is_bold",)
    is_bold: bool


def build_cell(text: str, *, is_bold: bool, is_merged: bool = False) -> str:
    """Return the text of a cell, as a `Cell` if it has to be one."""
    if not text or not (is_bold or is_merged):
        return text
    cell = Cell(text)
    cell.is_bold = is_bold
    return cell


class _Table(NamedTuple):
    """The rows of one table, after the lines above it."""

    titles: list[Row]
    header: list[Row]
    body: list[Row]


def format_grid(rows: Sequence[Row], header_count: int = 0) -> Iterator[str]:
    """Yield the blocks for rows of equal length. `header_count` is what the file declares, or else the library's guess."""
    if not all(map(_SIGNS.isdisjoint, rows)):
        borders = [
            False,
            *(any(map(_are_named_apart, *pair, strict=False)) for pair in pairwise(zip(*rows, strict=True))),
        ]
        rows = [row if _SIGNS.isdisjoint(row) else _join_signs(row, borders) for row in rows]
    while gutter := _find_gutter(rows):
        yield from _format_column([row[:gutter] for row in rows], 0)
        rows, header_count = [_cut_left(row, gutter) for row in rows], 0
    yield from _format_column(rows, header_count)


def _are_named_apart(left: str, right: str) -> bool:
    """Return whether two cells show that their columns are not one, as "Currency" and "Quantity" do."""
    is_amount = right in _TRAILING_SIGNS or (left in _LEADING_SIGNS and is_value(right))
    return left not in {"", right} and not is_amount and not _NO_VALUE.fullmatch(right)


def _join_signs(row: Row, borders: Sequence[bool]) -> Row:
    """Return a row in which a sign with a cell of its own is merged with its number, unless a border is between them."""
    spans: list[list[str]] = []
    for left, cell, has_border in zip(["", *row], row, borders, strict=False):
        last = spans[-1][0] if spans else ""
        if _is_merged(left, cell):
            spans[-1].append(last)
        elif has_border or (last == "€" and len(spans) > 1 and spans[-2][0][:1].isdigit()):  # as in 900 €
            spans.append([cell])
        elif (last in _LEADING_SIGNS and (is_value(cell) or cell in _DASHES)) or (
            cell in _TRAILING_SIGNS and is_value(last)
        ):
            spans[-1] = [build_cell(last + cell, is_bold=False, is_merged=True)] * (len(spans[-1]) + 1)
        else:
            spans.append([cell])
    return list(chain.from_iterable(spans))


def _cut_left(row: Row, start: int) -> Row:
    return ["" if _is_merged(row[start - 1], cell) else cell for cell in row[start:]]


def _find_gutter(rows: Sequence[Row]) -> int | None:
    """Return the first empty column between two tables that stand side by side. Within one table, it is only a space."""
    if not rows or len(rows) * len(rows[0]) ** 2 > GUTTER_WORK_MAX:
        return None
    for index in range(2, len(rows[0]) - 2):
        if all(not row[index] or _is_merged(row[index - 1], row[index]) for row in rows):
            left, right = [list_cells(row[:index]) for row in rows], [list_cells(_cut_left(row, index)) for row in rows]
            if _has_own_labels(left) and _are_apart(left, right):
                return index
    return None


def _are_apart(left: Sequence[Row], right: Sequence[Row]) -> bool:
    """Return whether two sides have their headers in different rows, or each has labels, and rows that the other lacks."""
    left_headers, right_headers = (
        {
            index
            for index, (row, below) in enumerate(pairwise(side))
            if len(row) > 1 and _has_only_names(row) and len(below) == len(row) and is_value(below[-1])
        }
        for side in (left, right)
    )
    is_labelled = any(not is_value(row[0]) and is_value(row[-1]) for row in right if row and row[0][0].isalpha())
    if is_labelled and left_headers and right_headers and not any(len(left[index]) > 1 for index in right_headers):
        return True
    lone_sides = {bool(first) for first, second in zip(left, right, strict=True) if bool(first) != bool(second)}
    return lone_sides == {True, False} and _has_own_labels(right)


def _has_own_labels(rows: Sequence[Row]) -> bool:
    filled = [row for row in rows if any(map(is_value, row))]
    labels = {row[0] for row in filled if not is_value(row[0]) and len(row[0]) > len("pcs")}
    return len(labels) > 1 and 3 * len(labels) >= 2 * len(filled)


def _format_column(rows: Sequence[Row], header_count: int) -> Iterator[str]:
    """Yield the blocks for tables that stand below each other."""
    table = longest = _Table([], [], [])
    sections = list(_split_sections(rows))
    for index, (titles, body, follows_gap) in enumerate(sections):
        is_first = not table.header and not table.body
        later = [row for _, each, _ in sections[index + 1 : index + 4] for row in each[:SAMPLE_ROWS]]
        start, end = _find_header(body, later, table, header_count - len(titles) if is_first else 0)
        is_spaced_list = table.body and not table.header and not titles and not _resumes(longest, body)
        is_attached = not (follows_gap or is_first or (not body and _are_notes(titles)))
        if start == end and (is_spaced_list or is_attached or _continues(table, body)):
            table.body.extend(titles + body)
            continue
        if start and not _is_caption(body[:start]):
            yield from _format_table(table)
            yield from _format_table(_Table(titles, [], body[:start]))
            caption = []
        else:
            caption = [*(_pop_caption(table) if start < end else ()), *titles, *body[:start]]
            yield from _format_table(table)
        longest = table if table.header and len(table.body) >= len(longest.body) else longest
        header = longest.header if start == end and _resumes(longest, body) else body[start:end]
        table = _Table(caption, header, body[end:])
    yield from _format_table(table)


def _are_notes(titles: Sequence[Row]) -> bool:
    """Return whether the lone texts that end a table are notes, and not rows without values."""
    return any(len(cell) > NAME_LENGTH_MAX // 2 or not cell[0].isalpha() for cell in list_cells(titles[0]))


def _is_caption(rows: Sequence[Row]) -> bool:
    """Return whether the rows above a header may only name its unit or period, as "In euros" beside "First half of 2025"."""
    cells = [list_cells(row) for row in rows]
    return len(rows) <= PAIR and all(len(row) <= PAIR and not any(map(is_value, row)) for row in cells)


def _pop_caption(table: _Table) -> list[Row]:
    """Remove and return the last row of a table if it belongs to the header that follows."""
    is_stray = len(_find_columns(table.header)) > 2 * PAIR if table.header else len(table.body) == 1
    return [table.body.pop()] if is_stray and table.body and _is_caption(table.body[-1:]) else []


def _resumes(table: _Table, rows: Sequence[Row]) -> bool:
    """Return whether rows go on with a wide table that a summary has interrupted."""
    used = _find_columns(rows[:SAMPLE_ROWS])
    return len(used) > 2 * PAIR and 2 * len(used) > len(_find_columns(table.header)) and _continues(table, rows)


def is_value(text: str) -> bool:
    """Return whether a text is a number, an amount, a date or a time."""
    return _VALUE.fullmatch(text) is not None


def _is_merged(left: str, right: str) -> bool:
    return left is right and isinstance(left, Cell)


def _is_bold(row: Row) -> bool:
    return all(isinstance(cell, Cell) and cell.is_bold for cell in row if cell)


def _find_columns(rows: Sequence[Row]) -> set[int]:
    return {index for row in rows for index, cell in enumerate(row) if cell}


def list_cells(row: Row) -> list[str]:
    """Return the texts of a row, a merged one only once."""
    return [cell for left, cell in pairwise(["", *row]) if cell and not _is_merged(left, cell)]


def _split_sections(rows: Sequence[Row]) -> Iterator[tuple[list[Row], list[Row], bool]]:
    """Yield the stretches that may be tables: their titles, their other rows, and whether a blank row came first."""
    titles: list[Row] = []
    body: list[Row] = []
    follows_gap = False
    blank = [""] * max(map(len, rows[:1]), default=0)
    for above, row, below in zip([blank, *rows], rows, [*rows[1:], blank], strict=False):
        texts = set(row) - {""}
        if texts and all(_is_merged(cell, upper) for cell, upper in zip(row, above, strict=True) if cell):
            continue  # it only makes the row above higher
        is_title = len(texts) == 1 and len(list_cells(row)) == 1 and _is_title(row, body[-1] if body else None, below)
        if body and (is_title or not texts or _may_be_next_header(row, above)):
            yield titles, body, follows_gap
            titles, body, follows_gap = [], [], False
        follows_gap |= not texts
        if is_title:
            first = next(index for index, cell in enumerate(row) if cell)
            titles.append([cell if index == first else "" for index, cell in enumerate(row)])
        elif texts:
            body.append(row)
    if titles or body:
        yield titles, body, follows_gap


def _may_be_next_header(row: Row, above: Row) -> bool:
    # The first test is quick, and rules out most rows of a long list.
    if not any(
        cell[:1].isalpha() and upper[-1:].isdigit() and not upper[0].isalpha()
        for cell, upper in zip(row, above, strict=True)
    ):
        return False
    return _has_only_names(row) and not _has_only_names(above) and _count_named_values(row, [above]) > 1


def _is_title(row: Row, above: Row | None, below: Row) -> bool:
    """Return whether the only text of a row is a title or a note. Further right, it is a value or names some columns."""
    index, text = next((index, cell) for index, cell in enumerate(row) if cell)
    if above is not None:
        return not is_value(text) and not any(above[:index]) and not _is_merged(text, above[index])
    names_values = any(below[:index]) and not any(below[index + 1 :]) and is_value(below[index])
    is_group = (row.count(text) > 1 or names_values) and len(text) < NAME_LENGTH_MAX // 3
    return index == 0 or not (is_group or (is_value(text) and not _PERIOD.fullmatch(text)))


def _has_only_names(row: Row) -> bool:
    """Return whether a row could name columns. Years, dates and a count such as 1, 2, 3 can."""
    cells = list_cells(row)
    length_max = NAME_LENGTH_MAX * (1 + 2 * _is_bold(row))
    if any(len(cell) > length_max or _BOX.search(cell) for cell in cells):
        return False
    if {"x", "y"}.intersection(map(str.lower, cells)) == {"x"}:  # a tick, unless it names an axis
        return False
    if sum(cell.endswith(":") for cell in cells) in range(1, len(cells)) and cells[0].endswith(":"):
        return False
    values = [cell for cell in cells if is_value(cell)]
    if len(values) > 2 and all(map(str.isdecimal, values)) and max(map(len, values)) < 3:  # noqa: PLR2004
        return all(int(right) - int(left) == 1 for left, right in pairwise(values))
    is_series = len(values) > 1 and len(values) * 2 >= len(cells)
    return all(map(_PERIOD.fullmatch, values)) and (is_series or all(len(each) < len("2000-01-01") for each in values))


def _count_named_values(row: Row, others: Sequence[Row]) -> int:
    """Return how many of the texts in a row stand in a column of values, and are not like them."""
    count = 0
    for index, name in enumerate(row):
        if not _NO_VALUE.fullmatch(name) and (
            cells := [each[index] for each in others if not _NO_VALUE.fullmatch(each[index])]
        ):
            if is_value(name):
                kinds = [is_value(cell) and not _PERIOD.fullmatch(cell) for cell in cells]
            else:
                kinds = [is_value(cell) or bool(_BOX.match(cell)) for cell in cells]
            count += 2 * sum(kinds) > len(kinds)
    return count


def _is_header(row: Row, below: Sequence[Row], previous: _Table, *, is_declared: bool) -> bool:
    columns, named, cells = _find_columns(below), _find_columns([row]), list_cells(row)
    if not below or 2 * len(named & columns) < len(columns):
        return False
    if row in previous.header[-1:]:
        return True
    is_bold = _is_bold(row) and not all(map(_is_bold, below[:HEADER_ROWS_MAX]))
    count, is_wide = _count_named_values(row, below), len(cells) > PAIR
    if not _has_only_names(row):
        # Numbers can name columns, such as the quantities in a price list, and a stray value can stand beside the names.
        is_marked = (is_bold or is_declared) and is_wide and not previous.header and not previous.body
        has_numbers = all(map(is_value, cells[-2:])) and not _has_only_names(below[0]) and not cells[0].endswith(":")
        return (is_marked and has_numbers) or count > PAIR * max(1, sum(map(is_value, row)))
    if previous.header and named <= _find_columns(previous.header):  # so it may be one more row of that table
        texts = cells if is_bold else list(filter(None, row))  # in a row of data, a merged cell is a value that repeats
        is_varied = 2 * len(set(texts)) > len(texts) + 1 and len(columns - named) <= 1
        return is_varied and (is_bold or count > 1 or 2 * count >= len(cells))
    has_bold_labels = _is_bold(cells[:1]) and not _is_bold(row)
    if not is_wide and all(len(list_cells(each)) <= PAIR for each in below):
        sides = [[list_cells(each)[side] for each in below[:3]] for side in (0, -1)]
        has_values = any(all(is_value(cell) or _BOX.match(cell) for cell in side) for side in sides)
        return is_bold or (not has_bold_labels and count > 0 and has_values)
    is_pairs = has_bold_labels and _is_bold(cells[::2])  # labels and values take turns
    looks_complete = is_wide and not is_pairs and len(named) >= len(columns) - 1
    return is_bold or count > 0 or (is_wide and is_declared) or looks_complete


def _find_header(rows: Sequence[Row], later: Sequence[Row], previous: _Table, declared_count: int) -> tuple[int, int]:
    """Return where the header of a section begins and ends; twice 0 if it has none. `later` has rows of the next sections."""
    if 1 < declared_count < min(len(rows), HEADER_ROWS_MAX + 1):  # anydoc guesses at most one
        return 0, declared_count
    sample = list(rows[: PREAMBLE_ROWS_MAX + SAMPLE_ROWS])
    if not (later and 0 < len(rows) <= PREAMBLE_ROWS_MAX and _has_only_names(rows[-1])):
        later = []  # they count only if a blank row or the title of a group may follow the header
    for index, row in enumerate(rows[:PREAMBLE_ROWS_MAX]):
        below = [*sample, *later][index + 1 : index + 1 + SAMPLE_ROWS]
        is_bare = index > 0 and not _is_bold(row) and _count_named_values(row, below) < 2  # noqa: PLR2004
        is_wider = all(len(list_cells(each)) < len(list_cells(row)) for each in rows[:index])
        if (is_wider or not is_bare) and _is_header(row, below, previous, is_declared=index < declared_count):
            if index and not is_wider and _continues(previous, rows[:index]):
                break
            start = index - len(list(takewhile(_is_group_row, reversed(rows[max(index - 2, 0) : index]))))
            return start, min(_find_header_end([*sample, *later], start, index + 1), len(rows))
    return 0, 0


def _is_group_row(row: Row) -> bool:
    """Return whether a row above a header can name groups of its columns."""
    return _has_only_names(row) and (not row[0] or any(map(_is_merged, row, row[1:], strict=False)))


def _find_header_end(rows: Sequence[Row], start: int, end: int) -> int:
    end_max = min(len(rows) - 1, start + HEADER_ROWS_MAX)
    while end < end_max and _extends_header(rows[end], rows[end - 1], rows[end + 1 : end + 1 + SAMPLE_ROWS]):
        end += 1
    return end


def _extends_header(row: Row, above: Row, below: Sequence[Row]) -> bool:
    named = [index for index, cell in enumerate(row) if not _NO_VALUE.fullmatch(cell)]
    if not named or not _has_only_names(row):
        return False
    if any(_is_merged(above[i], above[j]) and not _is_merged(row[i], row[j]) for i, j in pairwise(named)):
        return True
    label = next(index for index, cell in enumerate(row) if cell or above[index])
    is_label_column = not all(any(each[:label]) for each in below)
    has_own_label = is_label_column and row[label] and above[label] and not _is_merged(row[label], above[label])
    count = _count_named_values(row, below)
    if has_own_label:
        return count > 1 and 2 * count >= len(_find_columns([row, *below]))
    names_group = 2 * named[-1] < len(row) - 1 and row[named[-1]][0].isalpha()  # of the first rows, and is no unit
    return count > 0 or (_is_bold(row) and not names_group)


def _continues(table: _Table, rows: Sequence[Row]) -> bool:
    """Return whether rows without a header of their own belong to the table above."""
    if not table.header or not rows:
        return False
    named, used = _find_columns(table.header), _find_columns(rows[:SAMPLE_ROWS])
    inner = {index for index in used if index >= min(named)}
    if not table.body:
        return 2 * len(inner & named) >= len(inner)
    known = named | _find_columns(table.body[-SAMPLE_ROWS:])
    is_pair = used == set(sorted(known)[:PAIR]) and len(known) > PAIR
    return len(inner - known) * 4 <= len(inner) and not is_pair


def _fill_groups(header: list[Row]) -> list[Row]:
    """Return a header in which the name of a group is above all its columns, also where it only looks merged."""
    counts = Counter(filter(None, header[-1] if header else ()))
    if len(counts) == counts.total():
        return header
    filled = [list(row) for row in header]
    for row, below in pairwise(filled):
        for index in range(1, len(row)):
            if not row[index] and below[index] and counts[header[-1][index]] > 1 and index > 1:
                row[index] = row[index - 1]
    return filled


def _format_table(table: _Table) -> Iterator[str]:
    if table.titles:
        yield markup.format_text("\n".join(" ".join(" | ".join(list_cells(row)).split()) for row in table.titles))
    rows = _fill_groups(table.header) + table.body
    if any(isinstance(cell, Cell) for cell in chain.from_iterable(rows)):
        rows = _remove_repeats(rows, len(table.header))
    check_text_size(sum(map(len, chain.from_iterable(rows))) // 2)  # a merged cell multiplies its text
    if rows:
        yield markup.format_table(rows, len(table.header) if table.body else 0)


def _remove_repeats(rows: list[Row], header_count: int) -> list[Row]:
    """Return the rows without the columns that only merged cells reach into. Without a header, no column needs a repeat."""
    if not header_count:
        return [["" if _is_merged(left, cell) else cell for left, cell in pairwise(["", *row])] for row in rows]
    columns: list[Sequence[str]] = []
    for left, column in pairwise([(), *zip(*rows, strict=True)]):
        if left and all(not cell or _is_merged(each, cell) for each, cell in zip(left, column, strict=True)):
            continue
        if left and _are_one_column(columns[-1], column, header_count):
            columns[-1] = [each or cell for each, cell in zip(columns[-1], column, strict=True)]
        else:
            columns.append(column)
    return rows if len(columns) == len(rows[0]) else [list(row) for row in zip(*columns, strict=True)]


def _are_one_column(left: Sequence[str], right: Sequence[str], header_count: int) -> bool:
    """Return whether two columns have one name, and no row has a text in each, as where the left is for currency signs."""
    has_one_name = any(left[:header_count]) and list(left[:header_count]) == list(right[:header_count])
    pairs = zip(left[header_count:], right[header_count:], strict=True)
    return has_one_name and all(not each or not cell or _is_merged(each, cell) for each, cell in pairs)
