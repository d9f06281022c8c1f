"""What a conversation starts with, beside the user's facts: the repository's standing rules, and the latest work."""

import re
from collections.abc import Collection, Sequence
from datetime import datetime
from itertools import accumulate
from typing import Final
from urllib.parse import quote, urlencode

from engram_hooks.ids import build_tools_session_id
from engram_hooks.node import Node, RefusedError
from engram_hooks.query import count_words
from engram_hooks.rules import list_standing_rules
from engram_hooks.turns import Json

RECENT_SESSIONS: Final = 3
LISTED_SESSIONS: Final = 50
"""Scripts may have run since the user's own last conversations."""

LAST_MESSAGES: Final = 12
RULE_PROMPTS_MAX: Final = 100

RESULT_WORDS_MIN: Final = 12
"""A shorter answer, such as "Committed as 4f2a1c", does not say what the work was."""

RESULT_BYTES: Final = 200
OPEN_BYTES: Final = 240
FILES_SHOWN: Final = 6


def list_sessions(node: Node, user_id: str, names: Sequence[str]) -> list[Json]:
    """Return the latest sessions of a repository with these names."""
    queries = [
        urlencode(
            {"user_id": user_id, "agent_id": name, "order": "active", "preview": "true", "limit": LISTED_SESSIONS}
        )
        for name in names
    ]
    return [session for query in queries for session in node.request("GET", f"/sessions?{query}")["sessions"]]


def describe_rules(node: Node, user_id: str, names: Sequence[str], without: Collection[str], bytes_max: int) -> str:
    """Return the standing rules; the newest if not all fit. `without`: ids of prompts."""
    search: Json = {"query": "rule", "top_k": RULE_PROMPTS_MAX, "rerank": False, "user_id": user_id}
    search["filter"] = {"eq": {"metadata.is_about_rules": True}}
    hits = [hit for name in names for hit in node.request("POST", "/search", search | {"agent_id": name})["results"]]
    hits.sort(key=lambda hit: (hit["timestamp"], hit["index"]))
    rules = [(hits[position], text) for position, text in list_standing_rules([hit["metadata"] for hit in hits])]
    lines = [f"- [{_format_day(hit['timestamp'])}] {text}" for hit, text in reversed(rules) if hit["id"] not in without]
    return _join_section("Standing rules, the newest first:", lines, bytes_max)


def describe_statements(node: Node, user_id: str, names: Sequence[str], bytes_max: int) -> str:
    """Return what the agent has stated with the tool `know`."""
    lines = []
    for name in names:
        edges = _get_list(node, f"/sessions/{build_tools_session_id(user_id, name)}/knowledge", "edges")
        lines += [f"- {edge['from']} {edge['relationship_type']}: {edge['to']}" for edge in reversed(edges)]
    return _join_section("True now in this repository:", lines, bytes_max)


def describe_latest_work(node: Node, sessions: Sequence[Json], bytes_max: int) -> str:
    """Return how the latest conversations began and ended, those of scripts last; of the first also the files and the open points."""
    latest = sorted(
        (each for each in sessions if each.get("last")), key=lambda each: each["last"]["timestamp"], reverse=True
    )
    latest.sort(key=lambda each: bool(each.get("metadata", {}).get("is_scripted")))
    entries = []
    for position, session in enumerate(latest[:RECENT_SESSIONS]):
        path = f"/sessions/{quote(session['session_id'], safe='')}/messages?order=desc&limit={LAST_MESSAGES}"
        answers = [each for each in _get_list(node, path, "messages") if each["role"] == "assistant"]
        entries.append(f"- [{_format_day(session['last']['timestamp'])}] began with: {session['title']}")
        entries += _describe_end(answers, is_latest=position == 0) if answers else []
    return "\n".join(["Latest conversations:", *kept]) if (kept := _take(entries, bytes_max)) else ""


def find_open_points(answer: str) -> list[str]:
    """Return the sentences of an answer that say what is left to do, and the items of a list under such a heading."""
    points, is_in_list = [], False
    for line in filter(None, map(str.strip, "".join(answer.split("```")[::2]).splitlines())):
        item = re.match(r"(?:[-*]|\d{1,2}[.)]) (?:\[ \] )?", line)
        if item and (is_in_list or "[ ]" in item[0]):
            points.append(line[item.end() :])
            continue
        sentences = [each for each in re.split(r"(?<=[.!?]) ", line[item.end() if item else 0 :]) if _is_open(each)]
        is_in_list = bool(sentences) and (line.startswith("#") or line.endswith((":", "**")))
        points += [] if is_in_list else sentences
    return points


def _is_open(sentence: str) -> bool:
    return bool(
        re.search(
            r"(?i)\b(?:still (?:to do|open|needs?|ha(?:s|ve) to|missing|fail\w*+|pending)|not yet|(?:not|n't) \w++ yet|to-?do\b|left (?:to do|open|for)"
            r"|remain(?:s|ing)\b(?! (?:the same|unchanged|as))|next steps?|open (?:points?|questions?|items?|issues?)|follow-?ups?\b|unfinished|untested"
            r"|not (?:done|tested|verified|implemented)|(?:have|could|did)(?: not|n't) (?:\w++ )?(?:run|test|verif|updat|get to|finish))|^\W{0,5}(?:open|next)\W{0,2}:",
            sentence,
        )
    )


def _describe_end(answers: Sequence[Json], *, is_latest: bool) -> list[str]:
    """Return the lines for the last answers of a conversation, which come newest first."""
    position = next((at for at, each in enumerate(answers) if count_words(each["content"]) >= RESULT_WORDS_MIN), 0)
    labels = [each.get("metadata", {}) for each in answers]
    files = list(dict.fromkeys(name for each in labels for name in each.get("files", ()))) if is_latest else []
    points = (
        [point for each in answers[position::-1] for point in find_open_points(each["content"])] if is_latest else []
    )
    more = f" and {len(files) - FILES_SHOWN} more" if len(files) > FILES_SHOWN else ""
    fields = {
        "ended with": _shorten(answers[position]["content"], RESULT_BYTES),
        "branch": next((each["branch"] for each in labels if "branch" in each), ""),
        "left open": _shorten(" ".join(points), OPEN_BYTES),
        "changed": ", ".join(files[:FILES_SHOWN]) + more,
    }
    return [f"  {name}: {text}" for name, text in fields.items() if text]


def _get_list(node: Node, path: str, field: str) -> list[Json]:
    try:
        return list(node.request("GET", path).get(field, ()))
    except RefusedError as error:
        if error.code != "session_not_found":
            raise
        return []


def _join_section(heading: str, lines: Sequence[str], bytes_max: int) -> str:
    kept = _take([" ".join(line.split()) for line in lines], bytes_max)
    note = [f"({len(lines) - len(kept)} older ones are not shown.)"] if len(kept) < len(lines) else []
    return "\n".join([heading, *kept, *note]) if lines else ""


def _take(lines: Sequence[str], bytes_max: int) -> list[str]:
    sizes = accumulate(len(line.encode()) + 1 for line in lines)
    return [line for line, size in zip(lines, sizes, strict=True) if size <= bytes_max]


def _shorten(text: str, bytes_max: int) -> str:
    data = " ".join(text.split()).encode()
    return data[:bytes_max].decode(errors="ignore") + "…" * (len(data) > bytes_max)


def _format_day(timestamp: str) -> str:
    return datetime.fromisoformat(timestamp).astimezone().date().isoformat()
