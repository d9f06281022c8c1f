"""Rewrites what anydoc misreads or skips in a .pptx file."""

from typing import Final
from xml.etree.ElementTree import Element

from engram.file_formats.parsers import check_text_size
from engram.file_formats.parsers.office import marks
from engram.file_formats.parsers.office.charts import rewrite_charts
from engram.file_formats.parsers.office.marks import Look, Script, Unread
from engram.file_formats.parsers.office.package import Package, build_element, find, get_attribute
from engram.file_formats.parsers.office.source import Source

_LAYOUT: Final = frozenset({"p:spPr", "p:style", "p:extLst", "p:timing", "a:tcPr", "a:endParaRPr", "a:bodyPr"})
"""What anydoc does not need. Dropping it saves the time that rewriting takes."""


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
        text.text = "".join(looks[ord(each) & 0xFF00 == marks.SYMBOL_BASE].apply(each) for each in text.text)
    else:
        text.text = Look(script, font).apply(text.text)
    properties[:] = properties.findall("a:hlinkClick")
