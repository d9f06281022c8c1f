"""Asks PDFium about many characters or objects at once.

A call through pypdfium2 takes about a microsecond, most of it to check the arguments. These functions are called for each word, so they
skip the checks, and loop in `map`. Like PDFium, they are for one thread.
"""

import ctypes
from collections import deque
from collections.abc import Iterable, Sequence
from functools import cache
from itertools import islice, repeat
from typing import Any, Final

from pypdfium2 import raw

_BATCH_CALLS: Final = 1024


class Handle(ctypes.c_void_p):
    """A pointer of PDFium. ctypes would turn a plain `c_void_p` into an `int`, and cut that to 32 bits in the next call."""


def _bind(function: object, result: type[Any] = ctypes.c_int) -> Any:
    return ctypes.PYFUNCTYPE(result)(ctypes.cast(function, ctypes.c_void_p).value)  # type: ignore[arg-type]


get_code_point: Final = _bind(raw.FPDFText_GetUnicode)
has_no_unicode: Final = _bind(raw.FPDFText_HasUnicodeMapError)
count_rectangles: Final = _bind(raw.FPDFText_CountRects)
get_text_address: Final = _bind(raw.FPDFText_GetTextObject, ctypes.c_size_t)
get_font_info: Final = _bind(raw.FPDFText_GetFontInfo)
get_page_object: Final = _bind(raw.FPDFPage_GetObject, Handle)
get_form_object: Final = _bind(raw.FPDFFormObj_GetObject, Handle)
count_form_objects: Final = _bind(raw.FPDFFormObj_CountObjects)
get_object_type: Final = _bind(raw.FPDFPageObj_GetType)
get_render_mode: Final = _bind(raw.FPDFTextObj_GetTextRenderMode)
count_path_points: Final = _bind(raw.FPDFPath_CountSegments)
get_path_point: Final = _bind(raw.FPDFPath_GetPathSegment, Handle)
get_point_type: Final = _bind(raw.FPDFPathSegment_GetType)

_get_loose_box: Final = _bind(raw.FPDFText_GetLooseCharBox)
_get_ink_box: Final = _bind(raw.FPDFText_GetCharBox)
_get_origin: Final = _bind(raw.FPDFText_GetCharOrigin)
_get_font_size: Final = _bind(raw.FPDFText_GetFontSize, ctypes.c_double)
_get_text_matrix: Final = _bind(raw.FPDFText_GetMatrix)
_get_object_matrix: Final = _bind(raw.FPDFPageObj_GetMatrix)
_get_bounds: Final = _bind(raw.FPDFPageObj_GetBounds)
_get_fill_color: Final = _bind(raw.FPDFPageObj_GetFillColor)
_get_draw_mode: Final = _bind(raw.FPDFPath_GetDrawMode)
_get_point: Final = _bind(raw.FPDFPathSegment_GetPoint)


def read_character_boxes(text_page: object, indexes: Sequence[int]) -> list[list[float]]:
    """Return the lefts, tops, rights and bottoms of characters, each as high as its font."""
    return _read_columns(_get_loose_box, [repeat(text_page), indexes], len(indexes), ctypes.c_float, 4, is_struct=True)


def read_ink_box(text_page: object, index: int) -> tuple[float, float, float, float]:
    """Return the left, bottom, right and top of what a character paints."""
    left, right, bottom, top = (ctypes.c_double() for _ in range(4))
    _get_ink_box(text_page, index, *map(ctypes.byref, (left, right, bottom, top)))
    return left.value, bottom.value, right.value, top.value


def read_placement(text_page: object, index: int) -> tuple[float, float, float, list[float]]:
    """Return the x and y at which a character begins on its baseline, its font size, and the matrix that scales that size."""
    x, y, matrix = ctypes.c_double(), ctypes.c_double(), (ctypes.c_float * 6)()
    _get_origin(text_page, index, ctypes.byref(x), ctypes.byref(y))
    _get_text_matrix(text_page, index, matrix)
    return x.value, y.value, _get_font_size(text_page, index), matrix[:]


def read_text_matrices(text_page: object, indexes: Sequence[int]) -> list[list[float]]:
    """Return the a, b, c, d, e and f of characters."""
    return _read_columns(
        _get_text_matrix, [repeat(text_page), indexes], len(indexes), ctypes.c_float, 6, is_struct=True
    )


def read_object_matrix(page_object: Handle) -> list[float]:
    """Return a, b, c, d, e and f."""
    matrix = (ctypes.c_float * 6)()
    _get_object_matrix(page_object, matrix)
    return matrix[:]


def read_bounds(objects: Sequence[Handle]) -> list[list[float]]:
    """Return the lefts, bottoms, rights and tops of objects, in the space of the page or form that has them."""
    return _read_columns(_get_bounds, [objects], len(objects), ctypes.c_float, 4)


def read_fill_colors(objects: Sequence[Handle]) -> list[list[float]]:
    """Return the red, green, blue and opacity of objects, from 0 to 255; all are 0 for a pattern."""
    return _read_columns(_get_fill_color, [objects], len(objects), ctypes.c_uint, 4)


def read_draw_modes(paths: Sequence[Handle]) -> list[list[float]]:
    """Return whether paths are filled, and whether their outlines are drawn."""
    return _read_columns(_get_draw_mode, [paths], len(paths), ctypes.c_int, 2)


def read_points(points: Sequence[Handle]) -> list[list[float]]:
    """Return the x and the y of the points of a path, before its matrix moves them."""
    return _read_columns(_get_point, [points], len(points), ctypes.c_float, 2)


def _read_columns(
    function: Any,
    arguments: Sequence[Iterable[object]],
    call_count: int,
    item: Any,
    item_count: int,
    *,
    is_struct: bool = False,
) -> list[list[float]]:
    """Call a function that writes `item_count` numbers to one struct or to as many pointers. Return a list for each of those numbers."""
    iterators = list(map(iter, arguments))
    buffer, pointers = _allocate(item, item_count, 1 if is_struct else item_count)
    numbers: list[Any] = []
    for start in range(0, call_count, _BATCH_CALLS):
        count = min(_BATCH_CALLS, call_count - start)
        ctypes.memset(buffer, 0, count * item_count * ctypes.sizeof(item))  # a call that fails writes nothing
        deque(map(function, *[islice(each, count) for each in iterators], *pointers, strict=False), maxlen=0)
        numbers += memoryview(buffer).cast("B").cast(item._type_)[: count * item_count].tolist()
    return [numbers[position::item_count] for position in range(item_count)]


@cache
def _allocate(item: Any, item_count: int, pointer_count: int) -> tuple[Any, list[list[object]]]:
    """Return a buffer, and the pointers into it for each call, which take as long to make as the call takes."""
    buffer, size = (item * (_BATCH_CALLS * item_count))(), ctypes.sizeof(item)
    offsets = range(0, ctypes.sizeof(buffer), item_count * size)
    return buffer, [
        [ctypes.byref(buffer, each + position * size) for each in offsets] for position in range(pointer_count)
    ]
