"""Splits texts that are too long for one document or message. Pure."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from engram_client.http.call import encode_json

DOCUMENT_BYTES_MAX: Final = 256 * 1024
"""A node's limit for the JSON of a document, and for a query."""

MESSAGE_BYTES_MAX: Final = 1024 * 1024
"""A node's limit for the text of a message."""

DOCUMENT_PIECE_CHARACTERS: Final = 16_000
"""Far below the limit, because a hit goes into a prompt whole."""

MESSAGE_PIECE_CHARACTERS: Final = 100_000


def split_text(text: str, characters_max: int) -> Iterator[str]:
    """Yield pieces that add up to the text, cut after white space where there is some near the end."""
    start = 0
    while len(text) - start > characters_max:
        end = start + characters_max
        space = max(text.rfind(each, start + characters_max // 2, end) for each in " \n")
        end = end if space < 0 else space + 1
        yield text[start:end]
        start = end
    yield text[start:]


def document_texts(value: Mapping[str, Any], field: str) -> list[str]:
    """Return the text in `field`: whole if the document is within the limit, else in pieces for a document each."""
    if len(encode_json(value)) <= DOCUMENT_BYTES_MAX:
        return [value[field]]
    return [piece for piece in split_text(value[field], DOCUMENT_PIECE_CHARACTERS) if piece.strip()]


def fit_query(query: str) -> str:
    """Return a query that a node accepts: programs search for the user's whole message. Of a longer one both ends are kept."""
    if len(query.encode(errors="replace")) <= DOCUMENT_BYTES_MAX:
        return query
    return f"{query[:DOCUMENT_PIECE_CHARACTERS]}\n{query[-DOCUMENT_PIECE_CHARACTERS:]}"
