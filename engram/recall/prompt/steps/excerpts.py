"""Picks what stays of a long result: its start, its error, its ids and its end. All are quoted, never reworded. Pure."""

import json
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import islice, takewhile
from typing import Final, NamedTuple

from engram.recall.text.values import clip, find_split_value, iter_values

START_CHARACTERS: Final = 50
END_LINES: Final = 2
LINE_CHARACTERS: Final = 120

IDS_MAX: Final = 20
ID_LENGTHS: Final = range(5, 121)

SCANNED_CHARACTERS_MAX: Final = 20_000
"""Ids are taken from so much of the start, and the last lines from so much of the end."""

_ERROR: Final = re.compile(
    r"""^(?:E\ ++ | [\[<] | \w{1,20}+:\  | [\w./-]{1,200}+[(:][\d:,)]{1,16}+\  | [\d:.,TZ\ -]{8,32}+\[?)?  # who reports it
    (?: [\w.]{0,100}(?:Error|Exception):\s
      | (?:errors?|fatal|panic)(?:[\[\ ][A-Z]++\d++\]?)?[:>]\s*+(?!(?:null|none|false|0)\b)(?:…\n.*+\n?|(?<!\n)\S)
      | (?:Error|ERROR|FATAL|Failed|FAILED|FAIL|npm\ ERR!)[\]\ ](?!=)
      | (?:ERROR|FATAL|Failed|FAILED|FAIL):\ (?!0\b)
    ).*+""",
    re.VERBOSE | re.MULTILINE,
)
"""Only at the margin: indented, such words are mostly source code."""

_FAILED_STATUS: Final = re.compile(
    r"""^[<\[(\ ]{0,4}+(?:(?:command|process|script)\ (?:\w{1,12}+\ with\ )?)?
    (?:(?:exit(?:ed\ with)?|return)[_\ ]?(?:code|status)|exit|(?<=exited\ with\ )code)
    [:=>\ ]{1,3}+-?[1-9]\d{0,3}+(?!\w).{0,40}+$
    | ^(?:(?:success|ok):\ false|is_?error:\ true|status(?:_?code)?:\ (?:error|failed|failure|[45]\d\d))$
    | ^HTTP(?:/[\d.]{1,3}+)?\ [45]\d\d\b.*+""",
    re.VERBOSE | re.MULTILINE | re.IGNORECASE,
)
_UNCLEAR_ID: Final = re.compile(r"\d:\d\d|\\")
"""A time is no id, and a backslash may begin an escape."""


class ResultExcerpt(NamedTuple):
    """Parts of a result."""

    start: str
    failure: Sequence[str]
    """The lines that report an error."""
    ids: Sequence[str]
    """The first ids and paths: they are what later calls need of an old result."""
    end: Sequence[str]
    """The last lines, if it has several: a command says there how it ended."""


def excerpt_result(result: str) -> ResultExcerpt:
    """Return the parts of a tool's output."""
    fields = _decode_fields(result)
    text = _join_fields(fields)
    failure = _find_failure(text)
    outputs = [value for _, value in fields if "\n" in value]
    end = _extract_end(outputs[-1], failure) if outputs else []
    scanned = text[: find_split_value(text, SCANNED_CHARACTERS_MAX).start]
    quoted = {*iter_values("\n".join([*failure, *end]))}
    ids = (each for each in dict.fromkeys(iter_values(scanned)) if _is_id(each) and each not in quoted)
    return ResultExcerpt(clip(text, START_CHARACTERS), failure, list(islice(ids, IDS_MAX)), end)


def extract_failure(result: str) -> list[str]:
    """Return only the `failure` of that excerpt."""
    return _find_failure(_join_fields(_decode_fields(result)))


def _join_fields(fields: Sequence[tuple[str, str]]) -> str:
    return "\n".join(f"{name}: {value}" if name else value for name, value in fields)


def _decode_fields(result: str) -> list[tuple[str, str]]:
    """Return the names and values of JSON, which hides lines and letters behind escapes. Another text has no name."""
    try:
        return list(_iter_fields("", result))
    except RecursionError:
        return [("", result)]


def _iter_fields(name: str, value: object) -> Iterator[tuple[str, str]]:
    if isinstance(value, str) and value.lstrip().startswith(("{", "[", '"')):
        with suppress(ValueError):
            value = json.loads(value, parse_float=str, parse_int=str)  # a number keeps its digits
    if isinstance(value, dict | list):
        if name and value:
            yield _replace_surrogates(name), "…"
        for key, inner in value.items() if isinstance(value, dict) else (("", each) for each in value):
            yield from _iter_fields(key, inner)
    else:
        yield _replace_surrogates(name), _replace_surrogates(value) if isinstance(value, str) else json.dumps(value)


def _replace_surrogates(text: str) -> str:
    """An escape can stand for half a character, which no response can carry."""
    return text if text.isascii() else text.encode(errors="replace").decode()


def _find_failure(text: str) -> list[str]:
    """Return the last line that names an error, and the last that has a status of failure."""
    lines = (line for pattern in (_ERROR, _FAILED_STATUS) for line in pattern.findall(text)[-1:])
    return list(dict.fromkeys(clip(line, LINE_CHARACTERS) for line in lines))


def _extract_end(text: str, failure: Sequence[str]) -> list[str]:
    """Return the last lines after the failure. Closing tags and brackets are skipped."""
    lines = (line.strip() for line in reversed(text[-SCANNED_CHARACTERS_MAX:].splitlines()[1:]))
    worded = (line for line in lines if any(map(str.isalnum, line)) and not line.startswith("</"))
    last = (clip(line, LINE_CHARACTERS) for line in islice(worded, END_LINES))
    return list(takewhile(lambda line: line not in failure, last))[::-1]


def _is_id(value: str) -> bool:
    return len(value) in ID_LENGTHS and not _UNCLEAR_ID.search(value)
