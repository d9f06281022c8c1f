"""Documents that Claude writes beside a conversation: artifacts, in tags or by a tool, and files that it shows to the user."""

import re
from collections.abc import Mapping, Sequence
from pathlib import PurePosixPath
from typing import Any, Final, NamedTuple

from engram.import_export.importers.assistant_documents import DocumentTracker
from engram.import_export.importers.conversation import ForeignMessage, as_dict, as_list, sanitize_text

_OUTPUTS_FOLDER: Final = "/mnt/user-data/outputs/"
"""The folder of files that the user sees."""

_DOCUMENT_TOOLS: Final = frozenset({"artifacts", "create_file", "str_replace", "present_files"})

_TAG: Final = re.compile(r"<antArtifact([^<>]{0,2000})>|</antArtifact>|<antThinking>|</antThinking>")
_ATTRIBUTE: Final = re.compile(r'\b(\w+)="([^"]*)"')


class ArtifactTag(NamedTuple):
    """An artifact as older exports have it, within the text of a message."""

    attributes: Mapping[str, str]
    text: str


def extract_artifact_tags(text: str) -> tuple[str, Sequence[ArtifactTag]]:
    """Return a text without its artifacts, and the artifacts. Thoughts in tags are dropped."""
    if "<ant" not in text:
        return text, ()
    tags: list[ArtifactTag] = []
    pieces: list[str] = []
    opened: re.Match[str] | None = None
    end = 0
    for tag in _TAG.finditer(text):
        if opened is None:
            pieces.append(text[end : tag.start()])
            opened = None if tag[0].startswith("</") else tag
        elif tag[0].startswith("</"):
            if opened[1] is not None:
                tags.append(ArtifactTag(dict(_ATTRIBUTE.findall(opened[1])), text[opened.end() : tag.start()].strip()))
            opened = None
        end = tag.end()
    rest = text[end:] if opened is None else text[opened.end() :]  # a tag without an end was shown as text
    return "".join([*pieces, rest]).strip(), tags


class ArtifactCollector:
    """The artifacts of one conversation."""

    def __init__(self) -> None:
        self._documents = DocumentTracker()
        self._files: dict[str, str] = {}
        """Names of files that Claude made, by their key."""
        self._presented_names: set[str] = set()

    def apply_tool_block(self, block: Mapping[str, Any], position: int, at_ms: int | None) -> bool:
        """Apply a call of a tool to the documents; return whether the block is about documents."""
        name, arguments = sanitize_text(block.get("name")), as_dict(block.get("input"))
        if name not in _DOCUMENT_TOOLS or block.get("type") != "tool_use":
            return name in _DOCUMENT_TOOLS
        path = sanitize_text(arguments.get("path"))
        if name == "present_files":
            self._presented_names.update(
                PurePosixPath(sanitize_text(presented_path)).name
                for presented_path in as_list(arguments.get("filepaths"))
            )
        elif name == "create_file":
            self._files[path] = PurePosixPath(path).name
            self._documents.set_text(
                path, f"[{self._files[path]}]", sanitize_text(arguments.get("file_text")), position, at_ms
            )
        elif old := sanitize_text(arguments.get("old_str")):
            if name == "artifacts" or path in self._files:
                self._documents.replace_text(
                    _document_key(arguments), old, sanitize_text(arguments.get("new_str")), position, at_ms
                )
        elif name == "artifacts":
            self._documents.set_text(
                _document_key(arguments),
                sanitize_text(arguments.get("title")),
                sanitize_text(arguments.get("content")),
                position,
                at_ms,
            )
        return True

    def add_tags(self, tags: Sequence[ArtifactTag], position: int, at_ms: int | None) -> None:
        """Take the artifacts that were in the text of a message."""
        for attributes, text in tags:
            title = attributes.get("title", "")
            self._documents.set_text(attributes.get("identifier", title), title, text, position, at_ms)

    def merge_into_messages(self, messages: Sequence[ForeignMessage]) -> Sequence[ForeignMessage]:
        """Return the messages with the documents that the user saw between them."""
        for path, name in self._files.items():
            if not path.startswith(_OUTPUTS_FOLDER) and name not in self._presented_names:
                self._documents.drop(path)
        return self._documents.merge_into_messages(messages)

    @property
    def failed_edits(self) -> int:
        """Changes that could not be made, of documents that were not dropped."""
        return self._documents.failed_edits


def _document_key(arguments: Mapping[str, Any]) -> str:
    return sanitize_text(arguments.get("id") or arguments.get("path"))
