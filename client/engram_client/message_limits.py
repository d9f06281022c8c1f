"""Makes a framework's message one that a node accepts. A refused one would be offered again in every later turn. Pure."""

import re
from collections.abc import Callable, Mapping
from dataclasses import fields, is_dataclass, replace
from typing import Any, Final, TypeVar, cast

from engram_client.framework_messages import ORIGINAL_BYTES_MAX
from engram_client.http.call import encode_json
from engram_client.long_texts import MESSAGE_BYTES_MAX

T = TypeVar("T")

Json = Mapping[str, Any]

FILE_PLACEHOLDER: Final = re.compile(r"\[file not stored: \d{1,12} bytes\]")
"""The text that stands for a file which is too large."""

_FILES_BYTES_MAX: Final = 1_500_000
"""Of a message that is too large, so much of its files is kept."""

_KEPT_CHARACTERS: Final = 200_000
"""What is kept of a text that is too long. No prompt has room for more."""

_KEPT_CHARACTERS_MIN: Final = 100

_SURROGATE: Final = re.compile("[\ud800-\udfff]")

_PARTS_FIELDS: Final = ("content", "output")


def mend_texts(value: T) -> T:
    """Return JSON or a dataclass with the replacement character for each half of one, as a cut leaves of an emoji in UTF-16."""
    return cast("T", _map_texts(value, _mend))


def fit_message(message: Json) -> Json:
    """Return a message with mended texts. If it is too large, it loses files, or the middle of its long texts; both are marked."""
    fitted = mended = mend_texts(message)
    if _is_too_large(mended):
        fitted = mended = {
            name: _drop_large_files(value) if name in _PARTS_FIELDS and isinstance(value, list) else value
            for name, value in mended.items()
        }
    length = _KEPT_CHARACTERS
    while length > _KEPT_CHARACTERS_MIN and _is_too_large(fitted):
        fitted = _shorten_texts(mended, length // 2)
        length //= 2
    return fitted


def _mend(text: str) -> str:
    if text.isascii() or not _SURROGATE.search(text):
        return text
    return text.encode("utf-16", "surrogatepass").decode("utf-16", "replace")  # two halves become their character


def _is_too_large(message: Json) -> bool:
    size_bytes = len(encode_json(message))
    if size_bytes <= MESSAGE_BYTES_MAX:
        return False
    contents = [message.get(name) or "" for name in _PARTS_FIELDS]
    parts = [part for each in contents for part in (each if isinstance(each, list) else [each])]
    texts = [part.get("text", "") if isinstance(part, dict) else str(part) for part in parts]
    return size_bytes > ORIGINAL_BYTES_MAX or len("\n".join(filter(None, texts)).encode()) > MESSAGE_BYTES_MAX


def _drop_large_files(parts: list[Any]) -> list[Any]:
    kept = []
    remaining_bytes = _FILES_BYTES_MAX
    for part in parts:
        size_bytes = len(encode_json(part)) if isinstance(part, dict) and "text" not in part else 0
        if size_bytes <= remaining_bytes:
            remaining_bytes -= size_bytes
            kept.append(part)
        else:
            kind = "input_text" if str(part.get("type")).startswith("input_") else "text"
            kept.append({"type": kind, "text": f"[file not stored: {size_bytes} bytes]"})
    return kept


def _shorten_texts(message: Json, end_length: int) -> Json:
    def shorten(text: str) -> str:
        omitted = len(text) - 2 * end_length
        if omitted <= 0 or (text.startswith("data:") and len(text) <= _FILES_BYTES_MAX):
            return text
        return f"{text[:end_length]}\n[… {omitted} characters not stored …]\n{text[-end_length:]}"

    return cast("Json", _map_texts(message, shorten))


def _map_texts(value: Any, change: Callable[[str], str]) -> Any:
    """Return `value` itself where nothing changes, so that a framework's own types stay."""
    if isinstance(value, str):
        return change(value)
    if isinstance(value, list | tuple):
        items = [_map_texts(each, change) for each in value]
        return value if all(new is old for new, old in zip(items, value, strict=True)) else items
    if isinstance(value, dict):
        mapped = {_map_texts(name, change): _map_texts(each, change) for name, each in value.items()}
        return value if all(name in value and each is value[name] for name, each in mapped.items()) else mapped
    if is_dataclass(value) and not isinstance(value, type):
        old = {
            field.name: getattr(value, field.name)
            for field in fields(value)
            if field.init and hasattr(value, field.name)
        }
        new = _map_texts(old, change)
        return value if new is old else replace(value, **new)
    return value
