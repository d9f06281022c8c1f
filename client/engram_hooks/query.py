"""What is searched for with a prompt: the user's words, and of a pasted log only its errors. Pure."""

import re
from collections import Counter
from typing import Final

QUERY_CHARACTERS_MAX: Final = 4_000

WHOLE_CHARACTERS_MAX: Final = 400
"""A shorter prompt is searched for as it is."""

EDGE_LINES: Final = 40
"""Lines at each end of a prompt in which the user's words are looked for."""

SIMILAR_LINES_MAX: Final = 3
"""More lines than this that begin alike are a log."""

ERROR_LINES_MAX: Final = 2
ERROR_CHARACTERS_MAX: Final = 160

WORDS_MIN: Final = 3
PLAIN_SHARE_MIN: Final = 0.65
"""Share of plain words in a sentence. Logs and code have more numbers, paths and signs."""

CHARACTERS_PER_WORD: Final = 2
"""In scripts without spaces."""

_UNSPACED_RANGES: Final = (("\u0e00", "\u0eff"), ("\u1000", "\u109f"), ("\u1780", "\u17ff"), ("\u3040", "\u9fff"))
"""Thai and Lao, Burmese, Khmer, and Japanese and Chinese."""


def build_query(prompt: str) -> str:
    """Return the search query for a prompt."""
    if len(prompt) <= WHOLE_CHARACTERS_MAX:
        return prompt
    parts = prompt.split("```")
    lines = [line for line in "\n".join(parts[::2]).splitlines() if line.strip()]
    edges = lines if len(lines) <= 2 * EDGE_LINES else lines[:EDGE_LINES] + lines[-EDGE_LINES:]
    beginnings = Counter(map(_get_beginning, edges))
    own = [line for line in edges if beginnings[_get_beginning(line)] <= SIMILAR_LINES_MAX and _is_sentence(line)]
    errors = [line for line in _find_errors(prompt) if not any(line in each for each in own)]
    query = "\n".join(own + errors) or prompt
    half = QUERY_CHARACTERS_MAX // 2
    return query if len(query) <= QUERY_CHARACTERS_MAX else f"{query[:half]}\n{query[-half:]}"


def count_words(text: str) -> int:
    """Return about how many words a text has, in any script."""
    return len(text.split()) + _count_unspaced(text) // CHARACTERS_PER_WORD


def _count_unspaced(text: str) -> int:
    if text.isascii():
        return 0
    return sum(any(first <= each <= last for first, last in _UNSPACED_RANGES) for each in text[:QUERY_CHARACTERS_MAX])


def _get_beginning(line: str) -> str:
    return "".join(each for each in " ".join(line.split(maxsplit=2)[:2])[:40] if not each.isdigit())


def _is_sentence(line: str) -> bool:
    words = re.sub(r"`[^`]*+`", "code", line[:QUERY_CHARACTERS_MAX]).removeprefix("- ").split()
    if (
        line.startswith(("  ", "\t", "["))
        or line[:2].isdigit()
        or not words
        or words[0] in {"INFO", "DEBUG", "WARN", "WARNING", "ERROR"}
    ):
        return False
    if line.rstrip().endswith(("?", "？")) or 3 * _count_unspaced(line) > len(line[:QUERY_CHARACTERS_MAX]):  # noqa: RUF001
        return True
    plain = sum(word.strip('.,:!?()"').replace("'", "").replace("-", "").isalpha() for word in words)
    return len(words) >= WORDS_MIN and plain >= PLAIN_SHARE_MIN * len(words)


def _find_errors(prompt: str) -> list[str]:
    """Return the last messages of errors, which an earlier turn may have, too."""
    lines = prompt[-QUERY_CHARACTERS_MAX:].splitlines()
    if len(prompt) > QUERY_CHARACTERS_MAX:
        lines = prompt[:QUERY_CHARACTERS_MAX].splitlines() + lines
    errors = [
        line[match.start() :][:ERROR_CHARACTERS_MAX].strip()
        for line in lines
        if (match := re.search(r"\b(?:\w{0,40}(?:Error|Exception)\b|error[:\[]|ERROR|FAIL|FATAL|fatal:|panic)", line))
    ]
    return list({"".join(filter(str.isalpha, each)): each for each in errors}.values())[-ERROR_LINES_MAX:]
