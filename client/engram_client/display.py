"""Renders contexts and search results for `print` and for notebooks. Pure."""

import json
from collections.abc import Mapping, Sequence
from html import escape
from typing import TYPE_CHECKING, Final, Protocol

if TYPE_CHECKING:
    from engram_client.wire import Context, DocumentHitView, FileStored, FileView, HitView, Item

NO_HITS: Final = "(no hits)"

_TEXT_STYLE: Final = "white-space: pre-wrap; overflow-wrap: anywhere; text-align: left"

_NO_MATH_CLASSES: Final = "tex2jax_ignore mathjax_ignore"
"""Notebooks would otherwise typeset the text between two dollar signs as a formula."""


class Printer(Protocol):
    """The part of IPython's pretty printer that is used here."""

    def text(self, text: str, /) -> None:
        """Append a text to the output."""


def context_as_text(context: "Context") -> str:
    """Return a context below a line with its size."""
    return f"{_describe_context(context)}\n{context.text}".rstrip()


def context_as_html(context: "Context") -> str:
    """Return a context below a line with its size, escaped."""
    return (
        f'<div class="{_NO_MATH_CLASSES}"><small>{_describe_context(context)}</small>'
        f'<pre style="{_TEXT_STYLE}">{escape(context.text)}</pre></div>'
    )


def message_as_text(hit: "HitView") -> str:
    """Return a hit with its date and role, like a memory in a context; a passage with its file and page."""
    if hit.file is not None:
        return f"[{describe_passage(hit)}] {hit.text}"
    return f"[{hit.timestamp[:10]}] {_describe_origin(hit)}: {hit.text}"


def describe_passage(passage: "HitView | Item") -> str:
    """Return where a passage is, as contexts label it: its file, its page and its headings."""
    path = " > ".join(passage.headings or ())
    return ", ".join(filter(None, [passage.file, f"page {passage.page}" if passage.page else "", path]))


def describe_file(file: "FileView | FileStored") -> str:
    """Return the format and the length of a file, and what was not read of it."""
    length = f"{file.text_bytes} bytes of text" if file.pages is None else f"{file.pages} page{'s' * (file.pages != 1)}"
    blank = f", {file.pages_without_text} without text" if file.pages_without_text else ""
    unread = ", ".join(f"{kind.replace('_', ' ')}: {count}" for kind, count in file.unread.items())
    return f"{file.format}, {length}{blank}" + (f" (not read: {unread})" if unread else "")


def document_as_text(hit: "DocumentHitView") -> str:
    """Return a hit as its path and its value."""
    return f"{'/'.join([*hit.namespace, hit.key])}: {json.dumps(hit.value, ensure_ascii=False)}"


def message_columns(hit: "HitView") -> Mapping[str, str]:
    """Return the cells of a hit's table row, by heading."""
    return {"score": f"{hit.score:.2f}", "date": hit.timestamp[:10], "role": _describe_origin(hit), "text": hit.text}


def document_columns(hit: "DocumentHitView") -> Mapping[str, str]:
    """Return the cells of a hit's table row, by heading."""
    return {
        **({} if hit.score is None else {"score": f"{hit.score:.2f}"}),
        "namespace": "/".join(hit.namespace),
        "key": hit.key,
        "value": json.dumps(hit.value, ensure_ascii=False),
    }


def hits_as_text(hits: Sequence[object]) -> str:
    """Return the hits, one below the other."""
    return "\n".join(map(str, hits)) or NO_HITS


def hits_as_html(rows: Sequence[Mapping[str, str]]) -> str:
    """Return a table of rows that have the same headings, escaped."""
    if not rows:
        return f"<p>{NO_HITS}</p>"
    head = "".join(f'<th style="text-align: left">{heading}</th>' for heading in rows[0])
    body = "".join(f"<tr>{_render_cells(row)}</tr>" for row in rows)
    return f'<table class="{_NO_MATH_CLASSES}"><thead><tr>{head}</tr></thead><tbody>{body}</tbody></table>'


def _describe_origin(hit: "HitView") -> str:
    """Return the role of a message, the place of a passage, or else the kind of the hit."""
    if hit.file is not None:
        return describe_passage(hit)
    if hit.kind is None or hit.kind == "messages":
        return hit.role
    return hit.kind.removesuffix("s") + ("" if hit.current else " (not true now)")


def _render_cells(row: Mapping[str, str]) -> str:
    *labels, text = map(escape, row.values())
    cells = "".join(f'<td style="white-space: nowrap; text-align: left">{label}</td>' for label in labels)
    return f'{cells}<td style="{_TEXT_STYLE}">{text}</td>'


def _describe_context(context: "Context") -> str:
    size = f"Context of {context.tokens} tokens (budget {context.max_tokens})"
    guesses = sum(item.guess and not item.in_whole_memory for section in context.sections for item in section.items)
    return f"{size}, with {guesses} guess{'es' * (guesses != 1)}" if guesses else size
