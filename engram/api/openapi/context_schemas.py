"""Descriptions for the schemas of a context. `engram.recall` defines these structs, and knows nothing of HTTP."""

from collections.abc import Mapping
from typing import Any

from engram.api.schemas.messages import CONTENT_DESCRIPTION

_CONTEXT_DESCRIPTION = """\
A context. The budget applies to `context`; `system` and `messages` have the same content in the format of a model's API.

The last user message and the newest message are always included. If one of them does not fit, its beginning and end are
shown, and a question in the middle of a pasted log, with `[… 12 345 tokens left out …]` for the rest. A long memory is cut
to the passage that matches, with `[…]`. Everything else is included whole, or listed in `omitted`.
`[… messages left out …]` marks a gap in the conversation, and `[called book_table({"seats":4})]` a tool call, with the
first 200 characters of its arguments.

Memories are in chronological order, with their dates. Consecutive ones of a session and day share a date, and a repeated
one is shown once, as in `- [2026-05-20, 40 times] user: ...`. If a memory is newer than the start of the conversation,
the first message of each day in the conversation has a date, too. Further lines of a stored text are indented by four
spaces, and engram's own lines by less, so that no text can forge a heading, a fact or another speaker's message."""

_FIELD_DESCRIPTIONS: Mapping[str, Mapping[str, str]] = {
    "Context": {
        "context": "the text for the prompt",
        "tokens": "its length in cl100k_base tokens; never more than `max_tokens`",
        "max_tokens": "the budget of the request",
        "sections": "the sections of the text, with the source of each item",
        "omitted": "what was considered but left out; with `explain` also the ten best unrelated messages, as `threshold`",
        "index": "the log index that the context was read at",
        "system": "with `format=anthropic`: the system prompt",
        "messages": "with `format=openai` or `anthropic`: the messages, ready to send",
        "degraded": "true: the embedder was unavailable, so only words and times were compared",
        "explain": "with `explain`: how the memories were chosen",
    },
    "Part": {
        "name": "which section it is",
        "tokens": "its share of the context's tokens",
        "items": "what it shows",
    },
    "Item": {
        "id": "the id of the message, fact, statement, note or summary",
        "tokens": "the length of its text in cl100k_base tokens",
        "session_id": "empty: the item belongs to the user, not to a session",
        "index": "the log index at which it was written; 0 for today's date",
        "timestamp": "its time; for a summary, that of the last message that it covers",
        "since": "for a summary: the time of the first message that it covers",
        "role": "for a message: who wrote it",
        "name": "for a message: the speaker",
        "score": "for a memory, with `explain`: its score in the search",
        "similarity": "for a memory, with `explain`: its cosine similarity to the query",
        "left_out_tokens": "for a shortened message: the tokens that are not shown",
    },
    "LeftOut": {
        "id": "the id of the message, fact, statement, note or summary",
        "section": "the section that it would be in",
        "tokens": "the length of its text in cl100k_base tokens",
        "reason": "`budget`: it did not fit; `threshold`: too dissimilar or unrelated; `duplicate`: its text is shown "
        "already; `unpaired`: a tool call without its results, or the reverse",
    },
    "Turn": {
        "role": "who wrote the message",
        "content": CONTENT_DESCRIPTION,
        "name": "the speaker",
        "tool_calls": "the tools that the assistant calls",
        "tool_call_id": "the call that this message is the result of",
        "function_call": "a tool call in OpenAI's older form",
        "refusal": "the model's refusal",
        "audio": "the reference to an audio response",
        **dict.fromkeys(
            ("reasoning_content", "reasoning", "reasoning_details"),
            "the model's reasoning, for servers that expect it back under this name",
        ),
    },
    "ContextExplained": {
        "search": "what was searched; null if there was no query, or no room for memories",
        "took_ms": "milliseconds to `read` the session, to `search` and to `pack`",
    },
    "CandidateExplained": {
        "id": "the message's id",
        "session_id": "its session",
        "role": "who wrote it",
        "timestamp": "when it was said",
        "index": "the log index at which it was written",
        "anchor": "the message that brings it along",
        "score": "its score in the search",
        "search": "the reasons for its rank in the search",
    },
    "MessageReference": {"id": "the message's id", "session_id": "its session"},
    "HitExplained": {
        "evidence": "`row`: BM25 of the message; `reply`: what its reply adds; `talk`: what neighbouring turns add or "
        "subtract; `episode`: BM25 of its episode",
        "lifts": "what each stage adds to `total`: the `lexical` and `dense` scores; cues such as `speaker`, `when`, "
        "`near` and `identifier`, 0 if the query has none; and for the first ten hits the `reranker`, if there is one",
        "total": "the sum of `lifts`; `score` is its logistic function",
    },
    "ScopeExplained": {
        "sessions": "the number of sessions searched",
        "messages": "the number of messages in them",
        "beyond_top_k": "messages that match the filter, but are not among the best",
        "below_min_score": "the best hits that `min_score` left out",
        "not_relevant": "the best hits that `relevant_only` left out",
        "took_ms": "milliseconds per stage: `embed` (by a remote embedder), `choose` (sessions), `load` (indexes), "
        "`filter`, `rank`, `fetch` (texts) and `rerank`",
        "sessions_left_out": "sessions that were not searched, because the scope is too wide",
        "messages_left_out": "the number of messages in those sessions",
        "chosen_by": "in a scope that is too wide: `nearest` if LanceDB helped to choose the sessions, else `latest`",
    },
}


def describe_context_schemas(schemas: dict[str, Any]) -> None:
    """Add the descriptions to those of `schemas` that belong to a context or to the explanation of a search."""
    if "Context" in schemas:
        schemas["Context"]["description"] = _CONTEXT_DESCRIPTION
    for name in _FIELD_DESCRIPTIONS.keys() & schemas.keys():
        for field, description in _FIELD_DESCRIPTIONS[name].items():
            schema = schemas[name]["properties"][field]
            match schema.get("anyOf"):
                # With the description on the union, openapi-generator makes unrelated fields of this type nullable.
                case [{"type": _} as inner, {"type": "null"}] | [{"type": "null"}, {"type": _} as inner]:
                    inner["description"] = description
                case _:
                    schema["description"] = description
