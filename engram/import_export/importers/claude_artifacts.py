"""Documents that Claude writes beside a conversation: artifacts, in tags or by a tool, and files that it shows to the user."""

import re
from collections.abc import Mapping, Sequence
from pathlib import PurePosixPath
from typing import Any, Final, NamedTuple

from engram.import_export.importers.conversation import ForeignMessage, fields, items, sound
from engram.import_export.importers.documents import Documents

_SHOWN: Final = "/mnt/user-data/outputs/"
"""The folder of files that the user sees."""

_TOOLS: Final = frozenset({"artifacts", "create_file", "str_replace", "present_files"})

_TAG: Final = re.compile(r"<antArtifact([^<>]{0,2000})>|</antArtifact>|<antThinking>|</antThinking>")
_ATTRIBUTE: Final = re.compile(r'\b(\w+)="([^"]*)"')


class Tag(NamedTuple):
    """An artifact as older exports have it, within the text of a message."""

    attributes: Mapping[str, str]
    text: str


def tagged(text: str) -> tuple[str, Sequence[Tag]]:
    """Return a text without its artifacts, and the artifacts. Thoughts in tags are dropped."""
    if "<ant" not in text:
        return text, ()
    tags: list[Tag] = []
    said: list[str] = []
    opened: re.Match[str] | None = None
    end = 0
    for tag in _TAG.finditer(text):
        if opened is None:
            said.append(text[end : tag.start()])
            opened = None if tag[0].startswith("</") else tag
        elif tag[0].startswith("</"):
            if opened[1] is not None:
                tags.append(Tag(dict(_ATTRIBUTE.findall(opened[1])), text[opened.end() : tag.start()].strip()))
            opened = None
        end = tag.end()
    rest = text[end:] if opened is None else text[opened.end() :]  # a tag without an end was shown as text
    return "".join([*said, rest]).strip(), tags


class Artifacts:
    """The artifacts of one conversation."""

    def __init__(self) -> None:
        self._documents = Documents()
        self._files: dict[str, str] = {}
        """Names of files that Claude made, by their key."""
        self._shown: set[str] = set()

    def take(self, block: Mapping[str, Any], place: int, at_ms: int | None) -> bool:
        """Apply a call of a tool to the documents; return whether the block is about documents."""
        name, asked = sound(block.get("name")), fields(block.get("input"))
        if name not in _TOOLS or block.get("type") != "tool_use":
            return name in _TOOLS
        path = sound(asked.get("path"))
        if name == "present_files":
            self._shown.update(PurePosixPath(sound(shown)).name for shown in items(asked.get("filepaths")))
        elif name == "create_file":
            self._files[path] = PurePosixPath(path).name
            self._documents.write(path, f"[{self._files[path]}]", sound(asked.get("file_text")), place, at_ms)
        elif old := sound(asked.get("old_str")):
            if name == "artifacts" or path in self._files:
                self._documents.change(_key(asked), old, sound(asked.get("new_str")), place, at_ms)
        elif name == "artifacts":
            self._documents.write(_key(asked), sound(asked.get("title")), sound(asked.get("content")), place, at_ms)
        return True

    def take_tags(self, tags: Sequence[Tag], place: int, at_ms: int | None) -> None:
        """Take the artifacts that were in the text of a message."""
        for attributes, text in tags:
            title = attributes.get("title", "")
            self._documents.write(attributes.get("identifier", title), title, text, place, at_ms)

    def among(self, messages: Sequence[ForeignMessage]) -> Sequence[ForeignMessage]:
        """Return the messages with the documents that the user saw between them."""
        for path, name in self._files.items():
            if not path.startswith(_SHOWN) and name not in self._shown:
                self._documents.drop(path)
        return self._documents.among(messages)

    @property
    def lost(self) -> int:
        """Changes that could not be made, of documents that were not dropped."""
        return self._documents.lost


def _key(asked: Mapping[str, Any]) -> str:
    return sound(asked.get("id") or asked.get("path"))
