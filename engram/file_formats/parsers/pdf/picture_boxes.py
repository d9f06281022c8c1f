"""Reads boxes of a form that are small pictures, as some browsers print them."""

import ctypes
from collections.abc import Sequence
from typing import Final

from pypdfium2 import raw

from engram.file_formats.parsers.pdf import native
from engram.file_formats.parsers.pdf.layout import Box

_SIDES: Final = (6, 18)
"""The least and the most, in points."""
_PIXELS: Final = range(8, 129)
_PICTURES_MAX: Final = 500
_PIXEL_BYTES: Final = {raw.FPDFBitmap_Gray: 1, raw.FPDFBitmap_BGR: 3}
_PAPER_MIN: Final = 240


def read_picture_boxes(pictures: Sequence[Box], handles: Sequence[native.Handle]) -> dict[Box, bool]:
    """Return whether each is ticked. Without an empty box on the page, a frame with something in it is taken for an icon."""
    squares = [(box, handle) for box, handle in zip(pictures, handles, strict=True) if _is_small_square(box)]
    found = {box: _read_state(_read_ink(handle)) for box, handle in squares[:_PICTURES_MAX]}
    widths = {round(box.right - box.left) for box, state in found.items() if state is False}
    return {
        box: state
        for box, state in found.items()
        if state is not None and any(abs(box.right - box.left - width) <= 1 for width in widths)
    }


def _is_small_square(box: Box) -> bool:
    width, height = box.right - box.left, box.top - box.bottom
    return _SIDES[0] <= width <= _SIDES[1] and abs(width - height) < width / 5


def _read_ink(handle: native.Handle) -> list[list[bool]]:
    """Return which pixels are not white, row by row and without the margins; nothing for a picture of another size."""
    picture, width, height = ctypes.cast(handle, raw.FPDF_PAGEOBJECT), ctypes.c_uint(), ctypes.c_uint()
    raw.FPDFImageObj_GetImagePixelSize(picture, width, height)
    if width.value not in _PIXELS or height.value not in _PIXELS or not (bitmap := raw.FPDFImageObj_GetBitmap(picture)):
        return []
    stride, step = raw.FPDFBitmap_GetStride(bitmap), _PIXEL_BYTES.get(raw.FPDFBitmap_GetFormat(bitmap), 4)
    pixels = ctypes.string_at(raw.FPDFBitmap_GetBuffer(bitmap), stride * raw.FPDFBitmap_GetHeight(bitmap))
    lines = [pixels[start : start + step * raw.FPDFBitmap_GetWidth(bitmap)] for start in range(0, len(pixels), stride)]
    raw.FPDFBitmap_Destroy(bitmap)
    rows = [[min(line[x : x + min(step, 3)]) < _PAPER_MIN for x in range(0, len(line), step)] for line in lines]
    columns = [column for column in zip(*filter(any, rows), strict=True) if any(column)]
    return [list(row) for row in zip(*columns, strict=True)]


def _read_state(ink: Sequence[Sequence[bool]]) -> bool | None:
    """Return None unless there is a frame, square or round, that is not filled."""
    if not ink or min(len(ink), len(ink[0])) < _PIXELS.start:
        return None
    rows, columns = (range(3 * size // 8, size - 3 * size // 8) for size in (len(ink), len(ink[0])))
    if not all(ink[y][0] and ink[y][-1] for y in rows) or not all(ink[0][x] and ink[-1][x] for x in columns):
        return None
    is_ticked = any(ink[y][x] for y in rows for x in columns)
    return None if all(map(all, ink)) else is_ticked
