"""Reads what a page draws beside its text: rules and pictures. That also tells which text cannot be seen."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import groupby, pairwise, repeat
from typing import Final, NamedTuple

from pypdfium2 import raw

from engram.file_formats.parsers.pdf import native
from engram.file_formats.parsers.pdf.layout import RULE_TOLERANCE, Box, Rule, RulePiece, Rules

type Matrix = Sequence[float]
type Sides = Sequence[float]
"""Those of a `Box`, which takes longer to make."""

_IDENTITY: Final = (1.0, 0.0, 0.0, 1.0, 0.0, 0.0)
_RULE_WIDTH_MAX: Final = 4.0
_TWO_SHAPES_POINTS_MIN: Final = 8
_SLANT_MAX: Final = 1.0
_POINTS_MAX: Final = 20_000
"""A page with more is a drawing, in which rules are not looked for."""
_TEXT_SAMPLE_COUNT: Final = 150
"""Some programs write each letter as an object. Of so many, only some are checked until one is hidden."""
_LETTER_STEP: Final = 8
_HIDDEN_CHECKS_MAX: Final = 200_000
_WHITE_MIN: Final = 250
_DASH_LENGTHS: Final = (2.0, 12.0)
SMALL_SIDE_MAX: Final = 20.0
"""Of a checkbox or a tick."""


class SmallPath(NamedTuple):
    """A path that may be a tick or a box."""

    box: Box
    handle: native.Handle
    matrix: Matrix
    """Of the form that has it."""


class Graphics:
    """The objects of a page, also those in its forms (XObjects)."""

    def __init__(self, page: object, turns: int, *, step: int = 1) -> None:
        """Between two text objects that are `step` apart, the others are taken for text unseen."""
        self.pictures: list[Box] = []
        self.picture_handles: list[native.Handle] = []
        self.small_paths: list[SmallPath] = []
        self._turns = turns
        self._texts: list[tuple[list[native.Handle], Matrix]] = []
        self._painted: list[Sides] = []
        self._pieces: tuple[list[RulePiece], list[RulePiece]] = ([], [])
        self._point_count = 0
        self._read(_list_objects(page, step), _IDENTITY)
        self.horizontals, self.verticals = (Rules(each * (self._point_count <= _POINTS_MAX)) for each in self._pieces)

    def find_dashes(self) -> list[Rule]:
        """Return the short rules that are no part of a dashed line, a frame or the scale of a chart."""
        shortest, longest = _DASH_LENGTHS
        if self._point_count > _POINTS_MAX:
            return []
        dashes = {Rule(*each) for each in self._pieces[0] if shortest < each[2] - each[1] < longest}
        if not dashes:
            return []
        heights = {round(each.position) for each in dashes}
        rows = sorted({(round(each[0]), each[1], each) for each in self._pieces[0] if round(each[0]) in heights})
        for (height, _, left), (next_height, _, right) in pairwise(rows):
            if height == next_height and right[1] - left[2] < longest / 2:
                dashes.difference_update((left, right))
        return [
            dash
            for dash in dashes
            if not any(
                each.start - 1 < dash.position < each.end + 1
                for each in self.verticals.find_between(dash.start - RULE_TOLERANCE, dash.end + 1)
            )
        ]

    def read_slants(self, path: SmallPath) -> list[Box]:
        """Return the bounds of the steps of a path that are neither horizontal nor vertical."""
        matrix = _multiply(native.read_object_matrix(path.handle), path.matrix)
        steps = [
            self._place((x0, y0, x1, y1), matrix)
            for (_, x0, y0), (kind, x1, y1) in pairwise(_read_path(path.handle, native.count_path_points(path.handle)))
            if kind != raw.FPDF_SEGMENT_MOVETO
        ]
        return [each for each in steps if min(each.right - each.left, each.top - each.bottom) > _SLANT_MAX / 3]

    def find_hidden_text(self) -> set[int | None]:
        """Return the addresses of the text objects that are white or not painted, on blank paper.

        On a picture, such text may be what OCR has read; on a shape, it is visible.
        """
        step = 1 + sum(len(texts) for texts, _ in self._texts) // _TEXT_SAMPLE_COUNT
        sample = self._find_hidden_text(step)
        return self._find_hidden_text(1) if sample and step > 1 else sample

    def _find_hidden_text(self, step: int) -> set[int | None]:
        faint = [
            pair
            for texts, matrix in self._texts
            if (found := _select_faint(texts[::step]))
            for pair in zip(found, self._read_boxes(found, matrix), strict=True)
        ]
        if len(faint) * len(self._painted) > _HIDDEN_CHECKS_MAX:
            return set()
        return {text.value for text, box in faint if Box(*box).area and not self._is_painted(Box(*box))}

    def _is_painted(self, box: Box) -> bool:
        return any(
            bottom < box.top and box.bottom < top and left < box.right and box.left < right
            for left, bottom, right, top in self._painted
        )

    def _read(self, objects: Sequence[native.Handle], matrix: Matrix) -> None:
        kinds = list(map(native.get_object_type, objects))
        by_kind: dict[int, list[native.Handle]] = defaultdict(list)
        start = 0
        for kind, run in groupby(kinds):
            by_kind[kind] += objects[start : (start := start + len(list(run)))]
        self._texts.append((by_kind.pop(raw.FPDF_PAGEOBJ_TEXT, []), matrix))
        for form in by_kind.pop(raw.FPDF_PAGEOBJ_FORM, []):
            children = map(native.get_form_object, repeat(form), range(native.count_form_objects(form)))
            self._read(list(children), _multiply(native.read_object_matrix(form), matrix))
        for kind, each in by_kind.items():
            boxes = self._read_boxes(each, matrix)
            self._painted += boxes
            if kind == raw.FPDF_PAGEOBJ_IMAGE:
                self.pictures += map(Box._make, boxes)
                self.picture_handles += each
            elif kind == raw.FPDF_PAGEOBJ_PATH:
                self._read_rules(each, boxes, matrix)

    def _read_boxes(self, objects: Sequence[native.Handle], matrix: Matrix) -> Sequence[Sides]:
        boxes = list(zip(*native.read_bounds(objects), strict=True))
        if matrix is _IDENTITY and not self._turns:
            return boxes
        return [self._place(box, matrix) for box in boxes]

    def _place(self, corners: Sequence[float], matrix: Matrix) -> Box:
        a, b, c, d, e, f = _multiply(matrix, _QUARTER_TURNS[self._turns]) if self._turns else matrix
        x0, y0, x1, y1 = corners
        x0, y0, x1, y1 = a * x0 + c * y0 + e, b * x0 + d * y0 + f, a * x1 + c * y1 + e, b * x1 + d * y1 + f
        return Box(min(x0, x1), min(y0, y1), max(x0, x1), max(y0, y1))

    def _read_rules(self, paths: Sequence[native.Handle], boxes: Sequence[Sides], matrix: Matrix) -> None:
        for path, box, is_stroked in zip(paths, boxes, native.read_draw_modes(paths)[1], strict=True):
            if self._add_rule(box, _RULE_WIDTH_MAX):
                continue
            count = native.count_path_points(path)
            if box[2] - box[0] < SMALL_SIDE_MAX > box[3] - box[1]:
                self.small_paths.append(SmallPath(Box(*box), path, matrix))
            if not is_stroked and count < _TWO_SHAPES_POINTS_MIN:  # the background of one cell or line
                continue
            self._point_count += count
            if self._point_count <= _POINTS_MAX:
                path_matrix = _multiply(native.read_object_matrix(path), matrix)
                for corners in _read_strokes(path, count) if is_stroked else _read_shapes(path, count):
                    self._add_rule(self._place(corners, path_matrix), _SLANT_MAX if is_stroked else _RULE_WIDTH_MAX)

    def _add_rule(self, box: Sides, width_max: float) -> bool:
        """Return whether the box is thin enough for a rule."""
        left, bottom, right, top = box
        width, height = right - left, top - bottom
        if height <= width_max and height <= width:
            self._pieces[0].append(((bottom + top) / 2, left, right))
        elif width <= width_max:
            self._pieces[1].append(((left + right) / 2, bottom, top))
        else:
            return False
        return True


_QUARTER_TURNS: Final = (_IDENTITY, (0, -1, 1, 0, 0, 0), (-1, 0, 0, -1, 0, 0), (0, 1, -1, 0, 0, 0))


def read_graphics(page: object, turns: int, character_count: int) -> tuple[Graphics, set[int | None]]:
    """Return the graphics, and the addresses of the hidden text objects."""
    has_letter_objects = raw.FPDFPage_CountObjects(page) > max(
        _TEXT_SAMPLE_COUNT * _LETTER_STEP / 2, 0.6 * character_count
    )
    if has_letter_objects and not (graphics := Graphics(page, turns, step=_LETTER_STEP)).find_hidden_text():
        return graphics, set()
    graphics = Graphics(page, turns)
    return graphics, graphics.find_hidden_text()


def _list_objects(page: object, step: int) -> list[native.Handle]:
    count = raw.FPDFPage_CountObjects(page)
    objects = list(map(native.get_page_object, repeat(page), range(0, count, step)))
    if step > 1:
        kinds = [*map(native.get_object_type, objects), None]
        for index, (kind, following) in enumerate(pairwise(kinds)):
            if kind != raw.FPDF_PAGEOBJ_TEXT or following != kind:
                objects += map(
                    native.get_page_object, repeat(page), range(index * step + 1, min(count, (index + 1) * step))
                )
    return objects


def _select_faint(texts: Sequence[native.Handle]) -> list[native.Handle]:
    return [
        text
        for text, mode, red, green, blue, _ in zip(
            texts, map(native.get_render_mode, texts), *native.read_fill_colors(texts), strict=True
        )
        if mode == raw.FPDF_TEXTRENDERMODE_INVISIBLE
        or (red >= _WHITE_MIN and min(green, blue) >= _WHITE_MIN and mode == raw.FPDF_TEXTRENDERMODE_FILL)
    ]


def _read_path(path: native.Handle, count: int) -> list[tuple[int, float, float]]:
    points = list(map(native.get_path_point, repeat(path), range(count)))
    xs, ys = native.read_points(points)
    return list(zip(map(native.get_point_type, points), xs, ys, strict=True))


def _read_strokes(path: native.Handle, count: int) -> Iterator[Sequence[float]]:
    """Yield the ends of each straight line."""
    points = _read_path(path, count)
    for (_, x0, y0), (kind, x1, y1) in pairwise(points):
        if kind == raw.FPDF_SEGMENT_LINETO:
            yield x0, y0, x1, y1


def _read_shapes(path: native.Handle, count: int) -> Iterator[Sequence[float]]:
    """Yield the bounds of each part of a filled path. Some programs draw all rules of a table as one."""
    points = _read_path(path, count)
    starts = [index for index, point in enumerate(points) if point[0] == raw.FPDF_SEGMENT_MOVETO]
    for start, end in zip(starts, [*starts[1:], count], strict=False):
        kinds, xs, ys = zip(*points[start:end], strict=True)
        if raw.FPDF_SEGMENT_BEZIERTO not in kinds:
            yield min(xs), min(ys), max(xs), max(ys)


def _multiply(first: Matrix, second: Matrix) -> Matrix:
    a, b, c, d, e, f = first
    g, h, i, j, k, m = second
    return a * g + b * i, a * h + b * j, c * g + d * i, c * h + d * j, e * g + f * i + k, e * h + f * j + m
