"""Reads the fields of a form, and the text that was typed onto a page as an annotation."""

import ctypes
from collections import Counter
from collections.abc import Callable
from typing import Final, NamedTuple

from pypdfium2 import raw

from engram.file_formats.markup import format_checkbox
from engram.file_formats.parsers.pdf.layout import Box
from engram.file_formats.unread import UnreadKind

_INVISIBLE: Final = raw.FPDF_ANNOT_FLAG_HIDDEN | raw.FPDF_ANNOT_FLAG_NOVIEW
_BOX_TYPES: Final = (raw.FPDF_FORMFIELD_CHECKBOX, raw.FPDF_FORMFIELD_RADIOBUTTON)
_CHOICE_TYPES: Final = (raw.FPDF_FORMFIELD_COMBOBOX, raw.FPDF_FORMFIELD_LISTBOX)
_PASSWORD_FLAG: Final = 1 << 13


class Field(NamedTuple):
    """A place that is filled in, or could be."""

    box: Box
    text: str
    tooltip: str = ""
    is_checkbox: bool = False


def read_fields(page: object, form: object, turns: int, unread: Counter[UnreadKind]) -> list[Field]:
    """Return the visible fields of a page, also the empty ones. `form` is the document's form environment, or None."""
    fields = []
    for index in range(raw.FPDFPage_GetAnnotCount(page)):
        annotation = raw.FPDFPage_GetAnnot(page, index)
        subtype = raw.FPDFAnnot_GetSubtype(annotation)
        unread["attachments"] += subtype == raw.FPDF_ANNOT_FILEATTACHMENT
        if (
            subtype in {raw.FPDF_ANNOT_WIDGET, raw.FPDF_ANNOT_FREETEXT}
            and not raw.FPDFAnnot_GetFlags(annotation) & _INVISIBLE
        ):
            box = _read_box(annotation).turn(turns)
            is_widget = subtype == raw.FPDF_ANNOT_WIDGET
            field = (
                _read_widget(annotation, form, box) if is_widget else Field(box, _read_entry(annotation, b"Contents"))
            )
            fields += [field] if field and box.area else []
        raw.FPDFPage_CloseAnnot(annotation)
    return fields


def _read_widget(widget: object, form: object, box: Box) -> Field | None:
    kind = raw.FPDFAnnot_GetFormFieldType(form, widget) if form else -1
    state = _read_entry(widget, b"AS")
    if kind < 0:  # the form does not list it, as after pages were copied to another file
        text = format_checkbox(is_checked=state != "Off") if state else _read_entry(widget, b"V")
        return Field(box, text, _read_entry(widget, b"TU"), bool(state))
    tooltip = _read_string(raw.FPDFAnnot_GetFormFieldAlternateName, form, widget)
    if kind in _BOX_TYPES:
        is_checked = state != "Off" if state else bool(raw.FPDFAnnot_IsChecked(form, widget))
        return Field(box, format_checkbox(is_checked=is_checked), tooltip, is_checkbox=True)
    if kind in _CHOICE_TYPES:
        options = range(raw.FPDFAnnot_GetOptionCount(form, widget))
        chosen = [index for index in options if raw.FPDFAnnot_IsOptionSelected(form, widget, index)]
        if labels := [_read_string(raw.FPDFAnnot_GetOptionLabel, form, widget, index) for index in chosen]:
            return Field(box, ", ".join(labels), tooltip)
    elif kind != raw.FPDF_FORMFIELD_TEXTFIELD or raw.FPDFAnnot_GetFormFieldFlags(form, widget) & _PASSWORD_FLAG:
        return None
    return Field(box, _read_string(raw.FPDFAnnot_GetFormFieldValue, form, widget), tooltip)


def _read_box(annotation: object) -> Box:
    rectangle = raw.FS_RECTF()
    raw.FPDFAnnot_GetRect(annotation, rectangle)
    xs, ys = sorted([rectangle.left, rectangle.right]), sorted([rectangle.bottom, rectangle.top])
    return Box(xs[0], ys[0], xs[1], ys[1])


def _read_entry(annotation: object, key: bytes) -> str:
    return _read_string(raw.FPDFAnnot_GetStringValue, annotation, key)


def _read_string(function: Callable[..., int], *arguments: object) -> str:
    """Call a function that returns the size of its UTF-16 text, and fills a buffer if that is large enough."""
    size_bytes = function(*arguments, None, 0)
    buffer = (ctypes.c_ushort * (size_bytes // 2 + 1))()
    function(*arguments, buffer, size_bytes)
    return " ".join(bytes(buffer).decode("utf-16-le", "replace").replace("\0", "").split())
