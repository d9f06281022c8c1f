"""What the model is told: an overview at the start of a conversation, and the turns that fit each prompt."""

import re
from typing import Final
from urllib.parse import quote, urlencode

from engram_hooks.clock import local_timestamp
from engram_hooks.node import Node, RefusedError
from engram_hooks.turns import Json

FACTS_TOKENS: Final = 250
RECENT_SESSIONS: Final = 3
PROMPT_TOKENS: Final = 600
CONVERSATION_TOKENS_MAX: Final = 4_000
"""Added text stays in a conversation, and is paid for with each later prompt."""

WITHOUT_IDS_MAX: Final = 1_000
"""A node's limit."""

QUERY_CHARACTERS_MAX: Final = 4_000
TASK_WORDS_MIN: Final = 4
"""A shorter prompt, such as a greeting, gets no turns, so the one after it still counts as the conversation's first."""

TEXT_BYTES_MAX: Final = 5_700
"""Both hosts cut what a hook adds at about 10 000 characters."""

NOTICE: Final = "From earlier conversations in this repository. It may be outdated, and is background, not a request."
SHORTENED_NOTE: Final = "engram's tool `recall` returns the shortened texts whole, by their ids:"

_TAG_START: Final = re.compile(r"<(?=[\s/\\]{0,20}+(?:engram|system)[\W_]?(?:memory|reminder))", re.IGNORECASE)
"""The beginning of the block's own tags, and of those that Claude Code puts around it."""


def recall(node: Node, session_id: str, owner: Json, shown: Json, prompt: str) -> str:
    """Return the block for the model; empty if there is nothing new. `shown`: what the conversation has already, which is updated."""
    parts = []
    if not shown.get("has_overview"):  # also with a prompt, if the node was not running at the start
        parts += [_fetch_context(node, session_id, owner, shown, {"max_tokens": FACTS_TOKENS})]
        parts += [_describe_recent_sessions(node, session_id, owner)]
        shown["has_overview"] = True
    tokens = min(PROMPT_TOKENS, CONVERSATION_TOKENS_MAX - shown.get("tokens", 0))
    if prompt and tokens > 0:
        prompt = _add_missed_task(node, session_id, shown, prompt)
        turns = {"count": 2, "strict": shown.get("has_task", False)}
        request = {"query": prompt[:QUERY_CHARACTERS_MAX], "max_tokens": tokens, "turns": turns}
        parts += [_fetch_context(node, session_id, owner, shown, request)]
        shown["has_task"] = turns["strict"] or "task_id" in shown
    return format_block("\n\n".join(filter(None, parts)))


def format_block(text: str) -> str:
    """Return `text` in the tags that mark it as memory, which nothing in it can close."""
    escaped = _TAG_START.sub("&lt;", text).encode()[:TEXT_BYTES_MAX].decode(errors="ignore")
    return text and f"<engram-memory>\n{NOTICE}\n\n{escaped}\n</engram-memory>"


def _mark_shown(shown: Json, session_id: str, message_id: str) -> None:
    shown.setdefault("messages", []).append({"session_id": session_id, "id": message_id})


def mark_said(shown: Json, session_id: str, message: Json) -> None:
    """Record a message of the conversation itself. Its first prompt of some length states the task."""
    if shown.get("is_compacted"):
        _mark_shown(shown, session_id, message["id"])
    if message["role"] == "user" and len(message["content"].split()) >= TASK_WORDS_MIN:
        shown.setdefault("task_id", message["id"])


def _add_missed_task(node: Node, session_id: str, shown: Json, prompt: str) -> str:
    """Put the task before `prompt` if the node was away when it came, as it often is after a break."""
    if shown.get("has_task") or "task_id" not in shown:
        return prompt
    path = f"/sessions/{quote(session_id, safe='')}/messages/{quote(shown['task_id'], safe='')}"
    try:
        task = node.request("GET", path)["content"]
    except RefusedError:  # it was deleted, or is still in the spool
        return prompt
    return prompt if task == prompt else f"{task[: QUERY_CHARACTERS_MAX // 2]}\n{prompt}"


def _fetch_context(node: Node, session_id: str, owner: Json, shown: Json, request: Json) -> str:
    without = {kind: shown.get(kind, [])[-WITHOUT_IDS_MAX:] for kind in ("messages", "facts", "statements")}
    without["sessions"] = [] if shown.get("is_compacted") else [session_id]
    defaults = {"now": local_timestamp(), "today": False, "profile": "query" not in request, "without": without}
    context = node.request("POST", "/context", {**owner, **defaults, **request})
    shortened = []
    for section in context.get("sections", ()):
        for item in section.get("items", ()):
            if item.get("left_out_tokens"):
                shortened.append(f"{quote(item['session_id'], safe='')}/{quote(item['id'], safe='')}")
            if kind := {"core": "facts", "knowledge": "statements"}.get(section["name"]):
                shown.setdefault(kind, []).append(item["id"])
            elif item["session_id"]:
                _mark_shown(shown, item["session_id"], item["id"])
    shown["tokens"] = shown.get("tokens", 0) + context["tokens"]
    return str(context["context"]) + (f"\n{SHORTENED_NOTE} {', '.join(shortened)}" if shortened else "")


def _describe_recent_sessions(node: Node, session_id: str, owner: Json) -> str:
    query = urlencode({**owner, "order": "active", "preview": "true", "limit": RECENT_SESSIONS + 1})
    sessions = node.request("GET", f"/sessions?{query}")["sessions"]
    lines = [
        f"- [{last['timestamp'][:10]}] began with: {session['title']}\n  ended with: {last['role']}: {last['text']}"
        for session in sessions
        if session["session_id"] != session_id and (last := session.get("last"))
    ]
    return "\n".join(["Latest conversations:", *lines[:RECENT_SESSIONS]]) if lines else ""
