"""Rewrites what anydoc misreads or skips in a .pptx file."""

from typing import Final, NamedTuple
from xml.etree.ElementTree import Element

from engram.file_formats.parsers import check_text_size
from engram.file_formats.parsers.office import marks
from engram.file_formats.parsers.office.charts import rewrite_charts
from engram.file_formats.parsers.office.marks import Look, Script, Source, Unread
from engram.file_formats.parsers.office.package import Package, build_element, find, get_attribute
from engram.file_formats.parsers.symbol_fonts import SYMBOL_BASE

_LAYOUT: Final = frozenset({"p:spPr", "p:style", "p:extLst", "p:timing", "a:tcPr", "a:endParaRPr", "a:bodyPr"})
"""What anydoc does not need. Dropping it saves the time that rewriting takes."""

SHAPES_MAX: Final = 200
"""A slide with more is a drawing, and keeps its order."""


class _Box(NamedTuple):
    left: int
    right: int
    middle: int
    """From the top. Boxes are often higher than their text, and overlap."""


def rewrite(data: bytes, unread: Unread) -> Source:
    """Return the presentation with a mark at the start of each slide, and without its hidden slides and shapes."""
    package = Package(data)
    main = package.find_main("ppt/presentation.xml")
    relationships = package.read_relationships(main)
    footers: list[str] = []
    size_bytes = 0
    for number, reference in enumerate(package.read(main).iter("p:sldId"), start=1):
        path = relationships[reference.get("r:id", "")].path
        slide = package.read(path)
        shapes = find(slide, "p:cSld", "p:spTree")
        if shapes is None:
            unread["unsupported_parts"] += 1
            continue
        if slide.get("show") in {"0", "false"}:
            unread["hidden_parts"] += 1
            shapes.clear()
            folder, _, name = path.rpartition("/")
            package.parts.pop(f"{folder}/_rels/{name}.rels", None)  # and with them, its notes
        else:
            _move_captions(shapes)
            _rewrite_children(slide, footers, unread)
            shapes.insert(0, _build_shape(f"{marks.SLIDE}{number}"))
            _rewrite_related(package, path, unread)
        size_bytes += sum(len(text.text or "") for text in shapes.iter("a:t"))
        check_text_size(size_bytes)
        package.write(path, slide)
    return Source(package.to_bytes(), footers)


def _rewrite_related(package: Package, slide_path: str, unread: Unread) -> None:
    links = package.read_relationships(slide_path).values()
    unread["unsupported_parts"] += sum(link.kind == "comments" for link in links)
    if any(link.kind.startswith("chart") for link in links):
        rewrite_charts(package, slide_path, unread)
    for path in {link.path for link in links if link.kind == "notesSlide"}:
        notes = package.read(path)
        _rewrite_children(notes, [], unread)
        package.write(path, notes)


def _move_captions(shapes: Element) -> None:
    """Put the text that stands above a table before it. Shapes are stored in the order in which they were drawn."""
    tables = [shape for shape in shapes if find(shape, "a:graphic", "a:graphicData", "a:tbl") is not None]
    if not tables or len(shapes) > SHAPES_MAX:
        return
    boxes = {shape: box for shape in shapes if (box := _find_box(shape))}
    for table in filter(boxes.__contains__, tables):
        left, right, middle = boxes[table]
        above = [shape for shape, box in boxes.items() if box.middle < middle and box.left < right and left < box.right]
        nearest = max(above, key=lambda shape: boxes[shape].middle, default=table)
        if nearest.tag == "p:sp":
            shapes.remove(nearest)
            shapes.insert(list(shapes).index(table), nearest)


def _find_box(shape: Element) -> _Box | None:
    """Return where a shape with text is, unless it inherits its place."""
    frame = find(shape, "p:spPr", "a:xfrm") if shape.tag == "p:sp" else find(shape, "p:xfrm")
    offset, size = find(frame, "a:off"), find(frame, "a:ext")
    if offset is None or size is None or not any(text.text for text in shape.iter("a:t")):
        return None
    left, top = int(offset.get("x", 0)), int(offset.get("y", 0))
    return _Box(left, left + int(size.get("cx", 0)), top + int(size.get("cy", 0)) // 2)


def _build_shape(text: str) -> Element:
    paragraph = build_element("a:p", build_element("a:r", build_element("a:t", text=text)))
    return build_element("p:sp", build_element("p:txBody", paragraph))


def _rewrite_children(parent: Element, footers: list[str], unread: Unread) -> None:
    children = []
    for child in parent:
        if child.tag.startswith("p:") and len(child) and get_attribute(child[0], "p:cNvPr", "hidden") in {"1", "true"}:
            unread["hidden_parts"] += 1
        elif child.tag in {"a:r", "a:fld"}:
            _rewrite_run(child)
            children.append(child)
        elif child.tag not in _LAYOUT:
            _rewrite_children(child, footers, unread)
            children.append(child)
    parent[:] = children
    if parent.tag == "p:sp" and get_attribute(parent, "p:nvSpPr", "p:nvPr", "p:ph", "type") == "ftr":
        footers += ["".join(text.text or "" for text in line.iter("a:t")) for line in parent.iter("a:p")]


def _rewrite_run(run: Element) -> None:
    properties, text = run.find("a:rPr"), run.find("a:t")
    if properties is None or text is None or not text.text:
        return
    baseline = float(properties.get("baseline", "0").rstrip("%"))
    script: Script = "super" if baseline > 0 else "sub" if baseline < 0 else ""
    font = marks.find_symbol_font(get_attribute(properties, "a:latin", "typeface"))
    if symbol_font := marks.find_symbol_font(get_attribute(properties, "a:sym", "typeface")):  # for private codes only
        looks = (Look(script, font), Look(script, symbol_font))
        text.text = "".join(looks[ord(each) & 0xFF00 == SYMBOL_BASE].apply(each) for each in text.text)
    else:
        text.text = Look(script, font).apply(text.text)
    properties[:] = properties.findall("a:hlinkClick")
