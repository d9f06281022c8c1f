"""Memory for Open WebUI: a filter and an event function. docs/agents.md#open-webui says how to install them."""

import asyncio
import logging
import os
from collections import defaultdict
from datetime import UTC, datetime
from typing import Any
from urllib.parse import quote, unquote

import aiohttp
from open_webui.env import DATA_DIR  # type: ignore[import-not-found]
from open_webui.models.chats import Chats  # type: ignore[import-not-found]
from open_webui.utils.misc import get_message_list, get_output_text  # type: ignore[import-not-found]
from pydantic import BaseModel, Field

Json = dict[str, Any]

URL = os.environ.get("ENGRAM_URL", "http://127.0.0.1:3000").rstrip("/")
HEADERS = {"Authorization": f"Bearer {key}"} if (key := os.environ.get("ENGRAM_KEY")) else {}
OUTBOX = DATA_DIR / "engram-outbox"  # an empty file for each job that is not done: ids in its name, and no text
OFF_RECORD = DATA_DIR / "engram-off"  # one for each message that was said while its user had turned memory off
PREFIX = "open-webui-"
TIMEOUT_S, CONTEXT_TOKENS, TEXT_CHARACTERS_MAX, BATCH_MESSAGES = 5, 2_000, 25_000, 10
WARNING = "Memory is unavailable, so this chat goes on without it. Messages and deletions are sent to it later."

log = logging.getLogger(__name__)


async def call(method: str, path: str, body: Json | None = None, **query: str) -> Json:
    """Return the node's response; an empty one if what is read or deleted does not exist."""
    async with aiohttp.request(method, URL + path, json=body, params=query, headers=HEADERS) as response:
        reply: Json = await response.json(content_type=None) or {}
    if not response.ok and (method == "POST" or reply.get("code") not in {"session_not_found", "user_not_found"}):
        raise RuntimeError(f"{method} {path}: {response.status} {reply.get('detail')}")
    return reply


async def list_all(path: str, field: str, **query: str) -> list[Json]:
    """Return the items of all pages of a list."""
    pages = [await call("GET", path, None, limit="100", **query)]
    while cursor := pages[-1].get("next_cursor"):
        pages.append(await call("GET", path, None, limit="100", cursor=cursor, **query))
    return [item for page in pages for item in page.get(field, [])]


def get_text(message: Json) -> str:
    """Return the text of a message of Open WebUI, without reasoning and tool calls."""
    content = get_output_text(message.get("output")) or message.get("content") or ""
    text: str = content if isinstance(content, str) else "\n".join(part["text"] for part in content if "text" in part)
    return text if len(text) <= TEXT_CHARACTERS_MAX else f"{text[:TEXT_CHARACTERS_MAX]} […]"


def get_source(stored: Json) -> Any:
    """Return Open WebUI's id of a stored message. The node's differs: a branch can come back, an erased id cannot."""
    return (stored.get("metadata") or {}).get("open_webui_id")


def is_off_record(message_id: str) -> bool:
    """Return whether a message must not be stored, also if its branch comes back."""
    return bool((OFF_RECORD / quote(message_id, safe="")).is_file())


async def store(user_id: str, chat_id: str, message_id: str) -> None:
    """Store a message, in place of the branch that an edit or a regeneration has left."""
    path, messages = f"/sessions/{PREFIX}{chat_id}", await Chats.get_messages_map_by_chat_id(chat_id) or {}
    branch = get_message_list(messages, message_id)
    stored = [each for each in await list_all(f"{path}/messages", "messages") if get_source(each) in messages]
    texts = {message["id"]: get_text(message) for message in branch}
    stale = next((each for each in stored if texts.get(get_source(each)) != each["content"]), None)
    # Older messages are not added: they may have been forgotten on purpose, or said while the filter was off.
    shared = get_message_list(messages, messages[get_source(stale)].get("parentId")) if stale else branch[:-1]
    kept = stored[: stored.index(stale)] if stale else stored
    known = {*(each["id"] for each in shared), *map(get_source, kept)}
    new = [
        {"role": each["role"], "content": get_text(each), "metadata": {"open_webui_id": each["id"]},
         "timestamp": datetime.fromtimestamp(each["timestamp"], UTC).isoformat() if 0 < (each.get("timestamp") or 0) < 2**32 else None}
        for each in branch if each["id"] not in known and get_text(each).strip() and not is_off_record(each["id"])
    ]  # fmt: skip
    if stale and branch:
        await call("POST", f"{path}/rewind", {"to": stale["id"], "replacement": new[:BATCH_MESSAGES]}, user_id=user_id)
    for start in range(BATCH_MESSAGES if stale else 0, len(new), BATCH_MESSAGES):
        batch = new[start : start + BATCH_MESSAGES]
        await call("POST", f"{path}/messages", {"messages": batch, "session": {"user_id": user_id}})
    if not await Chats.get_owner_ids_by_chat_ids([chat_id]):  # deleted meanwhile
        await call("DELETE", path)


async def prune_chat(chat_id: str) -> None:
    """Erase a deleted chat, or the messages of a chat that were deleted or changed."""
    path = f"/sessions/{PREFIX}{chat_id}"
    if not await Chats.get_owner_ids_by_chat_ids([chat_id]):
        await call("DELETE", path)
    stored = await list_all(f"{path}/messages", "messages")  # first, so that none is newer than `messages`
    messages = await Chats.get_messages_map_by_chat_id(chat_id) or {}
    for each in stored:
        if get_source(each) and get_text(messages.get(get_source(each), {})) != each["content"]:
            await call("DELETE", f"{path}/messages/{each['id']}")


async def prune_user(user_id: str) -> None:
    """Erase a user's deleted chats."""
    for session in await list_all("/sessions", "sessions", user_id=user_id, prefix=PREFIX):
        if not await Chats.get_owner_ids_by_chat_ids([chat_id := session["session_id"].removeprefix(PREFIX)]):
            await prune_chat(chat_id)


async def forget_user(user_id: str) -> None:
    """Erase everything of a user."""
    await call("DELETE", f"/users/{user_id}")


def enqueue(job: str, *ids: str) -> None:
    """Record a job for `flush`."""
    OUTBOX.mkdir(exist_ok=True)
    now = f"{datetime.now(UTC):%Y%m%dT%H%M%S%f}"  # noqa: TID251 - the host has no engram
    (OUTBOX / " ".join([now, job, *(quote(each, safe="") for each in ids)])).touch()


async def flush(user_id: str | None = None) -> None:
    """Do the waiting deletions, and store one user's messages, in order. A job that fails stays, and may be repeated."""
    jobs: Json = {job.__name__: job for job in (store, prune_chat, prune_user, forget_user)}
    for file in sorted(OUTBOX.glob("[0-9]* *")):
        _, job, *ids = map(unquote, file.name.split(" "))
        if job != "store" or ids[0] == user_id:
            await jobs[job](*ids)
            file.unlink(missing_ok=True)


async def is_private_chat(user_id: str, metadata: Json) -> bool:
    """Return whether a person writes in a saved chat of their own. Temporary chats and channels have no owner."""
    chat_id = metadata.get("chat_id") or ""
    if (
        metadata.get("internal")
        or metadata.get("automation_id")
        or await Chats.get_owner_ids_by_chat_ids([chat_id]) != {chat_id: user_id}
    ):
        return False
    messages = await Chats.get_messages_map_by_chat_id(chat_id) or {}
    return all(message.get("user_id") in {None, user_id} for message in messages.values())


class MemoryFilter:
    """Stores each question and answer, and gives the model what the user's other chats say about the question."""

    class UserValves(BaseModel):
        """What each user can set, under Controls > Valves."""

        memory: bool = Field(default=True, description="Off: your messages are not stored, and nothing is recalled.")

    def __init__(self) -> None:
        self.locks: dict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self.warned_chats: set[str | None] = set()

    async def inlet(self, body: Json, __user__: Json, __metadata__: Json, __event_emitter__: Any = None) -> Json:
        """Run when a question arrives."""
        __metadata__["engram"] = await self._exchange(__user__, __metadata__, __event_emitter__, "user_message_id")
        return body

    async def request(self, body: Json, __metadata__: Json) -> Json:
        """Run before each call of the model. In `inlet`, the memories would become part of web searches and image prompts."""
        block, turns = __metadata__.get("engram"), [each for each in body["messages"] if each["role"] == "user"]
        if block and turns and not any(block in get_text(turn) for turn in turns):
            is_text = isinstance(content := turns[-1]["content"], str)
            turns[-1]["content"] = f"{block}\n\n{content}" if is_text else [{"type": "text", "text": block}, *content]
        return body

    async def outlet(self, body: Json, __user__: Json, __metadata__: Json, __event_emitter__: Any = None) -> Json:
        """Run after the answer."""
        await self._exchange(__user__, __metadata__, __event_emitter__, "message_id")
        return body

    async def _exchange(self, user: Json, metadata: Json, emit: Any, id_field: str) -> str:
        """Store a message, and return the context if it is the question. An error here would end the chat's turn."""
        user_id, chat_id, context = user["id"], metadata.get("chat_id"), ""
        try:
            if not await is_private_chat(user_id, metadata):
                return ""
            ids = [metadata[field] for field in ("user_message_id", "message_id") if metadata.get(field)]
            if not user.get("valves", self.UserValves()).memory or any(map(is_off_record, ids)):
                OFF_RECORD.mkdir(exist_ok=True)
                for message_id in ids:
                    (OFF_RECORD / quote(message_id, safe="")).touch()
                return ""
            enqueue("store", user_id, metadata["chat_id"], metadata[id_field])
            async with asyncio.timeout(TIMEOUT_S), self.locks[user_id]:
                await flush(user_id)  # first, so that nothing deleted is recalled
                if id_field == "user_message_id":
                    request = {
                        "user_id": user_id,
                        "max_tokens": CONTEXT_TOKENS,
                        "format": "block",
                        "today": True,
                        "conversation": f"{PREFIX}{chat_id}",
                        "without": {"sessions": [f"{PREFIX}{chat_id}"]},
                    }
                    context = (
                        await call(
                            "POST", "/context", request | {"query": get_text(metadata["user_message"]).strip() or None}
                        )
                    )["context"]
            self.warned_chats.discard(chat_id)
        except Exception:
            log.exception("engram at %s failed; what is not sent waits in %s", URL, OUTBOX)
            if emit and chat_id not in self.warned_chats:
                self.warned_chats.add(chat_id)
                await emit({"type": "notification", "data": {"type": "warning", "content": WARNING}})
        return context


class Event:
    """Erases what is deleted in Open WebUI. Every event retries the deletions that wait; the host logs an error."""

    async def event(self, event: Json) -> None:
        """Run after each of Open WebUI's events."""
        match event:
            case {"event": "chat.deleted" | "chat.updated", "subject": {"id": chat_id}}:
                enqueue("prune_chat", chat_id)
            case {"event": "message.deleted" | "message.updated", "data": {"chat_id": chat_id}}:
                enqueue("prune_chat", chat_id)
            case {"event": "chat.deleted_all" | "folder.deleted", "actor": {"id": user_id}}:
                enqueue("prune_user", user_id)
            case {"event": "user.deleted", "subject": {"id": user_id}}:
                enqueue("forget_user", user_id)
            case _:
                pass
        await flush()


# Open WebUI runs one class of a function: delete the next line in the second copy, which is the Event.
Filter = MemoryFilter
