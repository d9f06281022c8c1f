"""Reads and rewrites the ZIP archives of XML that the newer formats are.

Elements keep their prefixes, as in `w:p`: that is faster than namespaces, and `mc:Choice` names prefixes in a value.
"""

import io
import posixpath
import re
import zipfile
from collections.abc import Iterator
from typing import Final, NamedTuple
from urllib.parse import unquote
from xml.etree.ElementTree import Element, TreeBuilder
from xml.parsers import expat

from engram.errors import UnreadableFileError

UNPACKED_BYTES_MAX: Final = 128 * 1024**2
"""Of all parts but pictures and the like."""
ELEMENTS_MAX: Final = 1_000_000
"""Of one part. anydoc takes up to 800 bytes for each, and ends the process when it gets no memory."""

_UNREAD_PART: Final = re.compile(
    r"(?:^|/)(?:media|embeddings|fonts|pivotCache|externalLinks|model|ObjectReplacements)/(?!.*html?$)|calcChain\.xml$"
    r"|\.(?:png|jpe?g|gif|bmp|tiff?|[ew]mf|sv[gm]|webp|mp[34]|[ot]tf|woff2?)$",
    re.IGNORECASE,
)
_PREFIXES: Final = {
    "wordprocessingml/main": "w",
    "presentationml/main": "p",
    "drawingml/main": "a",
    "drawingml/chart": "c",
    "spreadsheetml/main": "",
    "package/relationships": "",
    "officeDocument/relationships": "r",
    "markup-compatibility": "mc",
}
_NAMESPACE: Final = re.compile(
    r"http://(?:schemas\.openxmlformats\.org|purl\.oclc\.org/ooxml)/(.+)|urn:oasis:names:tc:opendocument:xmlns:([a-z]+):1\.0"
)
_NEEDS_ESCAPE: Final = re.compile('[&<>"]')


class Relationship(NamedTuple):
    """A link to another part. `kind` is the last word of its type."""

    kind: str
    path: str


class Package:
    """An archive whose parts can be replaced. Pictures and other parts without text are emptied, and never unpacked."""

    def __init__(self, data: bytes) -> None:
        with zipfile.ZipFile(io.BytesIO(data)) as archive:
            members = [member for member in archive.infolist() if not _UNREAD_PART.search(member.filename)]
            size_bytes = sum(member.file_size for member in members)
            if size_bytes > UNPACKED_BYTES_MAX:
                raise build_limit_error(f"it unpacks to {size_bytes} bytes; the limit is {UNPACKED_BYTES_MAX} bytes")
            self.parts = dict.fromkeys(archive.namelist(), b"")
            for member in members:
                with archive.open(member) as stream:
                    self.parts[member.filename] = stream.read(member.file_size)

    def read(self, path: str) -> Element:
        """Return the root of a part; an empty element if there is no such part."""
        xml = self.parts.get(path)
        return parse_xml(xml) if xml else Element("")

    def write(self, path: str, root: Element) -> None:
        if root.tag:
            self.parts[path] = serialize_xml(root)

    def read_relationships(self, path: str) -> dict[str, Relationship]:
        """Return the links of a part by their ids; for an empty path, those of the package."""
        folder, name = posixpath.split(path)
        relationships = {}
        for link in self.read(posixpath.join(folder, "_rels", f"{name}.rels")):
            target = posixpath.normpath(posixpath.join("/", folder, unquote(link.get("Target", "")))).lstrip("/")
            relationships[link.get("Id", "")] = Relationship(link.get("Type", "").rpartition("/")[2], target)
        return relationships

    def find_related(self, path: str, *kinds: str) -> list[str]:
        """Return the parts of these kinds that a part links to."""
        return list(dict.fromkeys(link.path for link in self.read_relationships(path).values() if link.kind in kinds))

    def find_main(self, usual_path: str) -> str:
        return next(iter(self.find_related("", "officeDocument")), usual_path)

    def to_bytes(self) -> bytes:
        buffer = io.BytesIO()
        with zipfile.ZipFile(buffer, "w") as archive:
            for path, content in self.parts.items():
                check_element_count(content)
                archive.writestr(zipfile.ZipInfo(path), content)
        return buffer.getvalue()


def build_limit_error(cause: str) -> UnreadableFileError:
    """Return the error for a file that is too complex, whatever the size of its text."""
    return UnreadableFileError(f"the file exceeds a limit of the parser: {cause}")


def check_element_count(xml: bytes) -> None:
    """Refuse a part whose tree would not fit into the parser's memory."""
    if len(xml) > 4 * ELEMENTS_MAX and (count := xml.count(b"<") - xml.count(b"</")) > ELEMENTS_MAX:
        raise build_limit_error(f"a part of it has {count} XML elements; the limit is {ELEMENTS_MAX}")


def parse_xml(xml: bytes) -> Element:
    """Return the root of a part, with the usual prefixes whichever the root declares."""
    check_element_count(xml)
    builder, parser = TreeBuilder(), expat.ParserCreate()
    parser.buffer_text = True
    parser.StartElementHandler, parser.EndElementHandler = builder.start, builder.end
    parser.CharacterDataHandler = builder.data
    parser.EntityDeclHandler = _refuse_entity
    parser.Parse(xml, True)  # noqa: FBT003
    root = builder.close()
    _rename_prefixes(root)
    return root


def serialize_xml(root: Element) -> bytes:
    """Return a part in UTF-8, in a third of the time that ElementTree takes."""
    pieces: list[str] = []
    _serialize(root, pieces)
    return "".join(pieces).encode()


def find(element: Element | None, *tags: str) -> Element | None:
    """Return the first element on a path of children."""
    for tag in tags:
        element = None if element is None else element.find(tag)
    return element


def get_attribute(element: Element | None, *path: str) -> str | None:
    """Return the attribute that ends a path of children."""
    found = find(element, *path[:-1])
    return None if found is None else found.get(path[-1])


def build_element(tag: str, *children: Element, text: str = "") -> Element:
    """Return a new element."""
    element = Element(tag)
    element.text = text
    element.extend(children)
    return element


def find_outermost(element: Element, *tags: str) -> Iterator[Element]:
    """Yield the descendants with one of these tags, without looking into them."""
    for child in element:
        if child.tag in tags:
            yield child
        else:
            yield from find_outermost(child, *tags)


def _refuse_entity(*_declaration: object) -> None:
    raise expat.ExpatError("an entity is declared")  # no office program does, and entities can grow exponentially


def _rename_prefixes(root: Element) -> None:
    renamed = {}
    for name, value in list(root.items()):
        if name.startswith("xmlns") and (match := _NAMESPACE.fullmatch(value)):
            old = name.partition(":")[2]
            key = match[2] or match[1].replace("/2006", "")
            new = _PREFIXES.get(key, old) if match[1] else key.replace("drawing", "draw").replace("datastyle", old)
            if new != old and root.attrib.setdefault(f"xmlns:{new}".rstrip(":"), value) == value:
                renamed[old] = new

    def rename(name: str) -> str:
        prefix, _, local = name.rpartition(":")
        return f"{renamed.get(prefix, prefix)}:{local}".lstrip(":")

    for element in root.iter() if renamed else ():
        element.tag = rename(element.tag)
        element.attrib = {rename(name) if ":" in name else name: value for name, value in element.items()}


def _escape(text: str) -> str:
    return text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;").replace('"', "&quot;")


def _serialize(element: Element, pieces: list[str]) -> None:
    start = element.tag
    for name, value in element.items():
        start += f' {name}="{_escape(value) if _NEEDS_ESCAPE.search(value) else value}"'
    pieces.append(f"<{start}>{_escape(element.text)}" if element.text else f"<{start}>")
    for child in element:
        _serialize(child, pieces)
    pieces.append(f"</{element.tag}>{_escape(element.tail)}" if element.tail else f"</{element.tag}>")
