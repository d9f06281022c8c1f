"""Memories with the methods of mem0's clients for its platform."""

from types import TracebackType
from typing import Any, Protocol, Self

from engram_client.asynchronous.memories import AsyncMemories
from engram_client.memories import OWNERS, Item, Payload, metadata_of, user_of
from engram_client.operations import OFFSET_MAX

PAGE_SIZE = 100

APP = "app_id"
"""An owner that only the platform knows; it is kept among the metadata."""

INSTEAD = {
    "chat": "a model of your own, with what `search` returns",
    "create_memory_export": "`engram export`",
    "get_memory_export": "`engram export`",
    "get_summary": "`engram.context`",
    "get_profile": "`engram.context`",
    "generate_profile": "`engram.context`",
    "get_profile_job": "`engram.context`",
    "get_profile_settings": "`engram.context`",
    "update_profile_settings": "`engram.context`",
    "sample_profiles": "`engram.context`",
    "project": "a tenant of the node",
    "get_project": "a tenant of the node",
    "update_project": "a tenant of the node",
    "get_webhooks": "`engram.events`",
    "create_webhook": "`engram.events`",
    "update_webhook": "`engram.events`",
    "delete_webhook": "`engram.events`",
    "feedback": "`update` or `delete`",
}
"""What only the platform has, and what does that job here."""


class Options(Protocol):
    """Arguments in one of mem0's models."""

    def model_dump(self, *, exclude_unset: bool) -> dict[str, Any]:
        """Return them by name."""


class AsyncPlatform:
    """The same memories as `AsyncMemories` has, for programs that were written for the platform."""

    def __init__(self, memories: AsyncMemories) -> None:
        self.memories = memories

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None
    ) -> None:
        await self.memories.aclose()

    def __getattr__(self, name: str) -> Any:
        if name in INSTEAD:
            raise NotImplementedError(f"{name} is of mem0's platform; here it is {INSTEAD[name]}")
        raise AttributeError(f"{type(self).__name__} has no attribute {name!r}")

    async def add(self, messages: Any, options: Options | None = None, **given: Any) -> Item:
        """Store messages word for word, each as a memory; those of the system are left out."""
        asked = _asked(options, given)
        named = {**(asked.get("filters") or {}), **asked}
        owners: dict[str, Any] = {name: named.get(name) for name in OWNERS}
        rest = {name: asked[name] for name in ("timestamp", "expiration_date") if name in asked}
        about = {**metadata_of(asked.get("metadata")), **({APP: named[APP]} if named.get(APP) else {})}
        return await self.memories.add(messages, metadata=about, **owners, **rest)

    async def search(self, query: str, options: Options | None = None, **given: Any) -> Item:
        """Return the memories that fit a question best, best first."""
        return await self.memories.search(query, **_narrowed(_asked(options, given)))

    async def get_all(self, options: Options | None = None, **given: Any) -> Item:
        """Return a page of the memories, those that changed last first, and how many there are."""
        asked = _narrowed(_asked(options, given))
        page, size = asked.pop("page", None) or 1, asked.pop("page_size", None) or PAGE_SIZE
        found = (await self.memories.get_all(**{**asked, "top_k": OFFSET_MAX}))["results"]
        end = page * size
        return {
            "count": len(found),
            "next": str(page + 1) if end < len(found) else None,
            "previous": str(page - 1) if page > 1 else None,
            "results": found[end - size : end],
        }

    async def get(self, memory_id: str) -> Item | None:
        """Return a memory; None if there is none."""
        return await self.memories.get(memory_id)

    async def update(
        self, memory_id: str, options: Options | str | None = None, metadata: Payload | None = None, **given: Any
    ) -> Item:
        """Replace the text of a memory, its last day, or some of its metadata. mem0 1.x gives the text where 2.x gives options."""
        asked = {"text": options, **given} if isinstance(options, str) else _asked(options, given)
        rest = {name: asked[name] for name in ("text", "expiration_date", "data") if name in asked}
        return await self.memories.update(memory_id, metadata=asked.get("metadata", metadata), **rest)

    async def delete(self, memory_id: str, delete_linked: bool = False) -> Item:  # noqa: ARG002, FBT001, FBT002 - mem0's programs give it
        """Erase a memory with its history; no others are linked to it."""
        return await self.memories.delete(memory_id)

    async def delete_all(self, options: Options | None = None, **given: Any) -> Item:
        """Erase all memories that have these owners, and fit `filters`."""
        asked = _narrowed(_asked(options, given))
        owners = {name: {"eq": asked[name]} for name in OWNERS if asked.get(name) is not None}
        return await self.memories.delete_where({"AND": [owners, asked.get("filters") or {}]})

    async def history(self, memory_id: str) -> list[Item]:
        """Return the versions of a memory, oldest first."""
        return await self.memories.history(memory_id)

    async def users(self) -> Item:
        """Return the users who have memories."""
        names = [user_of(label) for *_, label in await self.memories.namespaces()]
        results = [{"name": name, "type": "user"} for name in names if name is not None]
        return {"count": len(results), "results": results}

    async def delete_users(
        self,
        user_id: str | None = None,
        agent_id: str | None = None,
        app_id: str | None = None,
        run_id: str | None = None,
    ) -> Item:
        """Erase all memories of a user, agent or run."""
        return await self.delete_all(user_id=user_id, agent_id=agent_id, app_id=app_id, run_id=run_id)

    async def batch_update(self, memories: list[Payload]) -> Item:
        """Update several memories, each given as `memory_id`, and `text` or `metadata`."""
        for each in memories:
            await self.memories.update(each["memory_id"], each.get("text"), each.get("metadata"))
        return {"message": f"Successfully updated {len(memories)} memories"}

    async def batch_delete(self, memories: list[Payload]) -> Item:
        """Erase several memories, each given as `memory_id`."""
        for each in memories:
            await self.memories.delete(each["memory_id"])
        return {"message": f"Successfully deleted {len(memories)} memories"}

    async def reset(self) -> Item:
        """Erase all memories."""
        await self.memories.reset()
        return {"message": "Client reset successful. All users and memories deleted."}


def _asked(options: Options | None, given: Payload) -> dict[str, Any]:
    return {**(options.model_dump(exclude_unset=True) if options else {}), **given}


def _narrowed(asked: Payload) -> dict[str, Any]:
    """Return arguments with `app_id` and `metadata` among the filters: the platform takes them beside those, too."""
    rest = {name: value for name, value in asked.items() if name not in {APP, "metadata"}}
    more = {**(asked.get("metadata") or {}), **({APP: asked[APP]} if asked.get(APP) else {})}
    return {**rest, "filters": {**more, **(asked.get("filters") or {})}}
