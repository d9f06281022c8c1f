"""Writes anydoc's tree of a document as the Markdown of `markup`."""

import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, groupby
from operator import itemgetter
from typing import Final, Literal, NamedTuple

from engram.file_formats import markup
from engram.file_formats.parsers import grids
from engram.file_formats.parsers.list_numbers import format_list_number
from engram.file_formats.parsers.office import long_sheets, marks
from engram.file_formats.parsers.office.library import anydoc
from engram.file_formats.parsers.office.marks import Source, Unread

BOLD_HEADING_LENGTH_MAX: Final = 80
BOLD_HEADINGS_MAX: Final = 3
"""More bold lines in a row are an address or a notice."""
CELL_LINES_MAX: Final = 2
"""In a table of one row. Longer cells are columns of text."""
SLIDE_LEVEL: Final = 2

_DEFAULT_SHEET_NAME: Final = re.compile(
    r"(?:sheet|tabelle|feuil|feuille|hoja|foglio|planilha|folha|blad|ark|arkusz|list|лист|工作表|シート)? ?\d*",
    re.IGNORECASE,
)
_GENERATED_ALT: Final = re.compile(
    r"automatically generated|generated with \w+ confidence|AI-generated|^data:|^https?:|\.\w{3,4}$|\S{60}"
    r"|^(?:picture|image|graphic|grafik|bild)?[\W\d_]*$",
    re.IGNORECASE,
)
_NO_HEADING: Final = re.compile(r"[.,;!]$|: *\S|[^\d.)]\t|\n|\[[ x]\]|___|^\W*$")
_COUNTED_LABEL: Final = re.compile(rf"^\S+(?: \S+)? (?={marks.LABEL})")
_BULLET: Final = re.compile("[o·•▪■●○§\ue000-\uf8ff\ufffd]")
_SAVED_LABEL: Final = re.compile(rf"{marks.LABEL}([^\t\n]{{0,20}})\t")
_SPACES: Final = re.compile("[ \u2002]{2,}|\u2002")
_NUMBER_BREAK: Final = re.compile(r"(?<=[\d%]) ?[\t\n]\s*")
_NUMBER_STYLES: Final = {"lower_alpha": "a", "upper_alpha": "A", "lower_roman": "i", "upper_roman": "I"}


class _Piece(NamedTuple):
    """A block of the result, or a line of a list. Only `markup` is written as it is."""

    kind: Literal["text", "bold", "item", "heading", "markup"]
    text: str
    level: int = 0


def render(content: anydoc.Document | str, source: Source, unread: Unread, *, has_slides: bool) -> Iterator[str]:
    """Yield the text of a document, or of the Markdown of long sheets, and count what it leaves out."""
    renderer = _Renderer([] if isinstance(content, str) else content.notes, unread)
    if isinstance(content, str):
        body: Iterator[_Piece] = (_Piece("markup", block) for block in long_sheets.render_sheets(content, unread))
    else:
        body = renderer.render_blocks(content.blocks)
    pieces = chain([renderer.render_margins(source.margins)], _name_sheet(source.sheet_name, body))
    previous = None
    for piece in _order_slides(pieces) if has_slides else _promote_bold_lines(pieces):
        text = piece.text if piece.text.isascii() else piece.text.replace(marks.LABEL, "").replace(marks.MARGIN, "")
        if piece.kind != "markup":
            text = markup.format_heading(piece.level, text) if piece.kind == "heading" else markup.format_text(text)
        if text:
            yield f"{text}\n" if previous is None or previous == piece.kind == "item" else f"\n{text}\n"
            previous = piece.kind
    yield from (f"\n{note}\n" for note in renderer.render_notes())


def _name_sheet(name: str, pieces: Iterator[_Piece]) -> Iterator[_Piece]:
    if not _DEFAULT_SHEET_NAME.fullmatch(name) and (first := next(pieces, None)):
        yield from (_Piece("heading", name, 2), first)
    yield from pieces


def _order_slides(pieces: Iterable[_Piece]) -> Iterator[_Piece]:
    """Begin each slide with its title, or with its number, so that nothing stands under the title of another."""
    slides: list[list[_Piece]] = [[]]
    for piece in pieces:
        if marks.SLIDE in piece.text:
            slides.append([_Piece("heading", f"Slide {piece.text.partition(marks.SLIDE)[2]}", SLIDE_LEVEL)])
        else:
            slides[-1].append(piece)
    yield from slides[0]
    for number, *content in slides[1:]:
        title = next((piece for piece in content if piece.kind == "heading"), None)
        rest = [each._replace(kind="text") if each.kind == "heading" else each for each in content if each is not title]
        yield from [title or number, *rest] if content else []


def _promote_bold_lines(pieces: Iterable[_Piece]) -> Iterator[_Piece]:
    """Turn short bold lines into headings below the last real one. Many people write their headings so."""
    level, lines = 0, list[_Piece]()
    for piece in pieces:
        if piece.kind == "bold":
            lines.append(piece)
            continue
        if piece.kind != "heading" and len(lines) <= BOLD_HEADINGS_MAX:
            lines = [_Piece("heading", line.text, level + depth) for depth, line in enumerate(lines, start=1)]
        yield from [*lines, piece]
        level, lines = piece.level or level, []
    yield from lines


def _remove_marks(text: str) -> str:
    return (
        _SAVED_LABEL.sub(r"\1 ", text)
        .replace(marks.LABEL, "")
        .replace(marks.TEXT_BOX, " ")
        .replace(marks.MARGIN, "")
        .strip()
    )


class _Renderer:
    """Renders one document, and numbers its notes in the order of their marks."""

    def __init__(self, notes: Sequence[anydoc.Note], unread: Unread) -> None:
        self._notes = {note.id: note for note in notes}
        self._labels: dict[str, str] = {}
        self._note_texts: list[str] = []
        self._unread = unread

    def render_margins(self, marked: Sequence[str]) -> _Piece:
        """Return each line of the headers and footers once, to stand above the first heading."""
        margins = [marks.resolve_marks(margin, self._unread) for margin in marked]
        for note in list(self._notes.values()):
            if _begins_with(note, marks.MARGIN):
                margins += [each.text for each in self.render_blocks(self._notes.pop(note.id).blocks)]
        lines = (line.strip() for margin in margins for line in _remove_marks(margin).splitlines())
        return _Piece("text", "\n".join(dict.fromkeys(line for line in lines if any(map(str.isalnum, line)))))

    def render_notes(self) -> list[str]:
        return [markup.format_footnote(str(number), text) for number, text in enumerate(self._note_texts, start=1)]

    def render_blocks(self, blocks: Iterable[anydoc.Block]) -> Iterator[_Piece]:
        for block in blocks:
            kind = block.kind
            if kind in {"paragraph", "heading"}:
                yield from self._render_paragraph(block)
            elif items := block.list:
                yield from self._render_list(items)
            elif table := block.table:
                yield from self._render_table(table)
            elif kind == "block_quote":
                yield from self._render_quote(block)
            elif text := marks.resolve_marks(block.text or "", self._unread):
                yield _Piece("text", f"${text}$") if kind == "math" else _Piece("markup", markup.format_code(text))

    def _render_quote(self, block: anydoc.Block) -> Iterator[_Piece]:
        blocks: Sequence[anydoc.Block] | None = block.blocks
        for piece in self.render_blocks(blocks or []):
            yield piece if piece.kind == "markup" else _Piece("text", f"> {piece.text}")

    def _render_paragraph(self, block: anydoc.Block) -> Iterator[_Piece]:
        text, is_bold = self._render_inlines(block.content or [])
        if text.startswith(marks.CELL):
            rows = [line.split(marks.CELL)[1:] for line in text.split("\n")]
            yield from (_Piece("markup", each) for each in grids.format_grid(_pad(rows), 1))
            return
        level = block.level or 0
        parts = text.split(marks.TEXT_BOX)
        if level and marks.LABEL in text:
            parts[0] = _COUNTED_LABEL.sub("", parts[0])
        if text := "".join(parts[::2]).strip():
            is_title = is_bold and len(text) <= BOLD_HEADING_LENGTH_MAX and not _NO_HEADING.search(text)
            yield _Piece("heading" if level else "bold" if is_title else "text", text, level)
        yield from (_Piece("text", box) for box in parts[1::2])

    def _render_inlines(self, content: Sequence[anydoc.Inline]) -> tuple[str, bool]:
        """Return the text of a paragraph, and whether all of it is bold."""
        runs = list(self._list_runs(content))
        texts = []
        for is_struck, group in groupby(runs, itemgetter(1)):
            text = marks.resolve_marks("".join([run[0] for run in group]), self._unread)
            texts.append(markup.format_struck(text) if is_struck else text)
        text = "".join(texts)
        is_bold = all(is_bold for piece, _, is_bold in runs if piece.strip())
        return _SPACES.sub(" ", text) if "  " in text or "\u2002" in text else text, is_bold

    def _list_runs(self, content: Sequence[anydoc.Inline]) -> Iterator[tuple[str, bool, bool]]:
        """Yield texts with marks, and whether each is struck and whether it is bold."""
        for inline in content:
            if style := inline.style:
                text = inline.text or ""
                yield text, style.strike, style.bold or text[:1] in marks.BOLD_MARKS
            elif target := inline.target:
                runs = list(self._list_runs(inline.content or []))
                label = "".join(run[0] for run in runs).strip()
                address = target.value.removeprefix("mailto:")
                is_shown = (
                    target.kind != "external"
                    or address.startswith("data:")
                    or address.rstrip("/").endswith(label.rstrip("/"))
                )
                yield from runs if is_shown else [("[", False, True), *runs, (f"]({address})", False, True)]
            else:
                yield self._render_object(inline), False, inline.kind != "image"

    def _render_object(self, inline: anydoc.Inline) -> str:
        match inline.kind:
            case "line_break":
                return "\n"
            case "math":
                return f"${inline.text}$"
            case "checkbox":
                return markup.format_checkbox(is_checked=bool(inline.checked))
            case "note_ref":
                return self._refer_to_note(inline.note_id or "")
            case "image":
                alt = " ".join((inline.alt or "").split())
                is_object = alt.startswith("Embedded object: ")
                self._unread["embedded_objects" if is_object else "pictures"] += 1
                return "" if is_object or _GENERATED_ALT.search(alt) else f" [picture: {alt}] "
            case _:
                return ""

    def _refer_to_note(self, note_id: str) -> str:
        note = self._notes.pop(note_id, None)  # so that a note cannot refer to itself for ever
        if note and (text := self._flatten(note.blocks)):
            if _begins_with(note, marks.TEXT_BOX):
                return marks.TEXT_BOX + _remove_marks(text) + marks.TEXT_BOX
            self._note_texts.append(_remove_marks(text))
            self._labels[note_id] = markup.format_footnote_reference(str(len(self._note_texts)))
        return self._labels.get(note_id, "")

    def _render_list(self, items: anydoc.List) -> Iterator[_Piece]:
        count = len(items.items)
        for number, item in enumerate(items.items, start=items.start):
            counted = format_list_number(number, _NUMBER_STYLES.get(items.marker, "1"))
            label = item.marker_label or ("-" if items.marker == "bullet" else f"{counted}.")
            label = "-" if _BULLET.fullmatch(label) else label.strip()
            blocks = item.blocks
            is_title = label != "-" and (len(blocks) > 1 or count == 1)  # if it is bold
            is_labelled = not blocks or blocks[0].kind == "list"  # an item that only holds deeper ones shows no number
            for piece in self.render_blocks(blocks):
                if piece.kind == "markup":
                    yield piece
                elif piece.kind == "heading" or (piece.kind == "bold" and not is_labelled and is_title):
                    is_numbered = (
                        is_labelled
                        or label == "-"
                        or piece.text.startswith((label.rstrip(".") + " ", label, marks.LABEL))
                    )
                    yield piece if is_numbered else piece._replace(text=f"{label} {piece.text}")
                else:
                    text = piece.text.replace("\n", "\n  ")
                    if text.startswith(marks.LABEL) and not is_labelled:
                        saved, _, text = text[1:].strip().partition("\t")
                        label = "-" if text and _BULLET.fullmatch(saved) else saved
                    yield _Piece("item", f"  {text}" if is_labelled else f"{label} {text}")
                is_labelled = True

    def _render_table(self, table: anydoc.Table) -> Iterator[_Piece]:
        grid = table.grid
        if _is_layout(grid, table.header_rows):
            cells = (cell for row in grid for slot in row if (cell := slot.cell))
            yield from self.render_blocks(block for cell in cells for block in cell.blocks)
            return
        rows = [line for row in self._read_grid(grid) for line in _split_lines(row)]
        yield from (_Piece("markup", block) for block in grids.format_grid(rows, table.header_rows))

    def _read_grid(self, grid: Sequence[Sequence[anydoc.CellSlot]]) -> list[grids.Row]:
        rows: list[grids.Row] = []
        for slots in grid:
            row: grids.Row = []
            rows.append(row)
            for slot in slots:
                cell = slot.cell
                row.append(self._read_cell(cell) if cell else rows[slot.origin_row or 0][slot.origin_col or 0])
        return _pad(rows)

    def _read_cell(self, cell: anydoc.Cell) -> str:
        blocks = cell.blocks
        if not blocks:
            return ""
        content = blocks[0].content
        if len(blocks) > 1 or content is None:
            text = self._flatten(blocks)
            is_bold = (
                all(
                    each.style.bold
                    for block in blocks
                    for each in block.content or []
                    if each.style and (each.text or "").strip()
                )
                and content is not None
            )
        elif (
            len(content) == 1
            and (style := content[0].style)
            and (text := content[0].text or "").isascii()
            and not style.strike
        ):
            is_bold = style.bold  # most cells, and a sheet has many
        else:
            text, is_bold = self._render_inlines(content)
        text = text.strip() if text.isascii() else _remove_marks(text)
        return grids.build_cell(text, is_bold=is_bold, is_merged=cell.col_span > 1 or cell.row_span > 1)

    def _flatten(self, blocks: Sequence[anydoc.Block]) -> str:
        """Return the lines of a cell or a note. A table in it becomes a line for each row."""
        lines = []
        for block in blocks:
            if table := block.table:
                rows = self._read_grid(table.grid)
                lines += [" / ".join(grids.list_cells(row)) + ";" for row in rows if any(row)]
            else:
                lines += [piece.text.strip() for piece in self.render_blocks([block])]
        return "\n".join(lines)


def _begins_with(note: anydoc.Note, mark: str) -> bool:
    first = next((each.text for block in note.blocks[:1] for each in block.content or []), None)
    return bool(first and first.startswith(mark))


def _pad(rows: list[grids.Row]) -> list[grids.Row]:
    width = max(map(len, rows), default=0)
    return [row + [""] * (width - len(row)) for row in rows]


def _is_layout(grid: Sequence[Sequence[anydoc.CellSlot]], header_count: int) -> bool:
    """Return whether a table only arranges blocks on the page."""
    if len(grid) > grids.SAMPLE_ROWS * 5:
        return False
    rows = [[blocks for slot in row if slot.cell and (blocks := slot.cell.blocks)] for row in grid]
    cells = [blocks for row in rows for blocks in row]
    if (is_column := all(len(row) <= 1 for row in grid)) or len(rows) == 1:
        lines_max = 1 if is_column else CELL_LINES_MAX
        return any(len(blocks) > lines_max or any(each.kind != "paragraph" for each in blocks) for blocks in cells)
    return not header_count and any(block.kind == "table" for blocks in cells for block in blocks)


def _split_lines(row: grids.Row) -> list[grids.Row]:
    """Return a row, or several if its cells list items and their values line by line."""
    joined = "".join(row)
    if "\n" not in joined and "\t" not in joined:
        return [row]
    lines = [cell.split("\n") for cell in row if cell]
    if len(lines) > 1 and len(set(map(len, lines))) == 1 and any(all(map(grids.is_value, each)) for each in lines):
        columns = [cell.split("\n") if cell else [""] * len(lines[0]) for cell in row]
        return [[_NUMBER_BREAK.sub("; ", cell) for cell in line] for line in zip(*columns, strict=True)]
    # Two numbers with only a space between them would read as one.
    return [[_NUMBER_BREAK.sub("; ", cell) if _NUMBER_BREAK.search(cell) else cell for cell in row]]
