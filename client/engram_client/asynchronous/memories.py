"""Memories with the methods of mem0's classes."""

from types import TracebackType
from typing import Any, Self

from engram_client.asynchronous.client import AsyncEngram
from engram_client.asynchronous.documents import AsyncDocuments
from engram_client.errors import ConflictError
from engram_client.memories import (
    UNSET,
    Item,
    Payload,
    Place,
    best,
    change_of,
    check_limits,
    condition_of,
    day_of,
    id_of,
    item_of,
    label_in,
    label_of,
    limit_of,
    metadata_of,
    owners_of,
    payloads_of,
    place_of,
    time_of,
    wanted_of,
    written,
)
from engram_client.operations import PART_OPS_MAX, checked, pages
from engram_client.wire import DocumentHitView, DocumentView

INDEXED = ["data"]


class AsyncMemories:
    """Memories of users, agents and runs, each a document in the namespace of its user."""

    def __init__(self, client: AsyncEngram, collection: str, *, owns_client: bool = True) -> None:
        """`collection`: the namespace that all of them are in. `owns_client`: closing this closes the client."""
        self.client = client
        self._collection = collection
        self._owns_client = owns_client

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None
    ) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Close the connections, unless the client is the caller's."""
        if self._owns_client:
            await self.client.aclose()

    async def add(
        self,
        messages: Any,
        *,
        user_id: object = None,
        agent_id: object = None,
        run_id: object = None,
        metadata: Payload | None = None,
        timestamp: object = None,
        expiration_date: object = None,
        infer: bool = True,  # noqa: ARG002 - mem0's programs give it
        memory_type: str | None = None,
        prompt: str | None = None,  # noqa: ARG002 - likewise
    ) -> Item:
        """Store messages word for word, each as a memory; those of the system are left out.

        No facts are extracted: `infer` and `prompt` have no effect. `timestamp` is when it was said, in seconds since 1970.
        """
        owners = owners_of(user_id=user_id, agent_id=agent_id, run_id=run_id)
        about: dict[str, Any] = {**metadata_of(metadata), **owners}
        if timestamp is not None:
            about["created_at"] = time_of(timestamp)
        if (last_day := day_of(expiration_date)) is not None:
            about["expiration_date"] = last_day
        if memory_type is not None:
            about["memory_type"] = memory_type
        payloads = payloads_of(messages, about)
        label, user = label_of(owners.get("user_id")), owners.get("user_id")
        writes = [{"put": {"key": key, "value": each, "index": INDEXED}} for key, each in payloads.items()]
        checked(await self.client.documents(self._collection, label, user_id=user).batch(writes))
        return {
            "results": [
                {
                    "id": id_of(Place(label, key)),
                    "memory": each["data"],
                    "event": "ADD",
                    "actor_id": each.get("actor_id"),
                    "role": each["role"],
                }
                for key, each in payloads.items()
            ]
        }

    async def search(
        self,
        query: str,
        *,
        top_k: int | None = None,
        filters: Payload | None = None,
        threshold: float | None = None,
        show_expired: bool = False,
        limit: int | None = None,
        **given: object,
    ) -> Item:
        """Return the memories that fit a question best, best first.

        The owners are in `filters`, or given as `user_id`, `agent_id` and `run_id`. `limit` is the older name of `top_k`.

        Raises:
            ValueError: There is no owner, no question, or a filter with an operator that is none.
        """
        question = str(query or "").strip()
        if not question:
            raise ValueError(f"query is {query!r:.200}; it takes a question")
        top_k = limit_of(top_k, limit, given)
        check_limits(top_k, threshold)
        wanted = wanted_of(filters, given)
        where = condition_of(wanted, show_expired=show_expired)
        hits = await self._found(label_in(wanted), where, top_k, question)
        return {"results": best(hits, threshold)}

    async def get_all(
        self,
        *,
        filters: Payload | None = None,
        top_k: int | None = None,
        show_expired: bool = False,
        limit: int | None = None,
        **given: object,
    ) -> Item:
        """Return the memories that changed last. The owners are given as for `search`."""
        top_k = limit_of(top_k, limit, given)
        check_limits(top_k)
        wanted = wanted_of(filters, given)
        where = condition_of(wanted, show_expired=show_expired)
        hits = await self._found(label_in(wanted), where, top_k)
        return {"results": [item_of(hit) for hit in hits]}

    async def get(self, memory_id: str) -> Item | None:
        """Return a memory; None if there is none."""
        document = await self._document(place_of(memory_id))
        return None if document is None else item_of(document, None)

    async def update(
        self,
        memory_id: str,
        text: str | None = None,
        metadata: Payload | None = None,
        expiration_date: Any = UNSET,
        data: str | None = None,
    ) -> Item:
        """Replace the text of a memory, its last day, or some of its metadata. `data` is the older name of `text`.

        Raises:
            ValueError: There is no such memory, or nothing to change.
        """
        text = data if text is None else text
        if text is None and metadata is None and expiration_date is UNSET:
            raise ValueError("At least one of text, metadata, or expiration_date must be provided.")
        changes: dict[str, Any] = dict(metadata_of(metadata))
        if text is not None:
            if not isinstance(text, str) or not text.strip():
                raise ValueError(f"text is {text!r:.200}; it takes a text that is not blank")
            changes["data"] = text
        if expiration_date is not UNSET:
            changes["expiration_date"] = day_of(expiration_date)
        place = place_of(memory_id)
        while not await self._change(place, memory_id, changes):
            pass
        return {"message": "Memory updated successfully!"}

    async def delete(self, memory_id: str) -> Item:
        """Erase a memory with its history.

        Raises:
            ValueError: There is no such memory.
        """
        place = place_of(memory_id)
        if place is None or await self._document(place) is None:
            raise _unknown(memory_id)
        await self._at(place).delete(place.key)
        return {"message": "Memory deleted successfully!"}

    async def delete_all(self, user_id: object = None, agent_id: object = None, run_id: object = None) -> Item:
        """Erase all memories that have these owners.

        Raises:
            ValueError: None is given; `reset` erases everything.
        """
        owners = owners_of(user_id=user_id, agent_id=agent_id, run_id=run_id)
        return await self.delete_where({name: {"eq": owner} for name, owner in owners.items()})

    async def delete_where(self, filters: Payload) -> Item:
        """Erase all memories that fit a filter.

        Raises:
            ValueError: It names no owner.
        """
        where = condition_of(filters, show_expired=True)
        await self._erase(label_in(filters), where)
        return {"message": "Memories deleted successfully!"}

    async def reset(self) -> None:
        """Erase all memories."""
        await self._erase(None, {})

    async def history(self, memory_id: str) -> list[Item]:
        """Return the versions of a memory, oldest first, as far back as the node keeps them; none once it is deleted."""
        place = place_of(memory_id)
        version = await self._document(place)
        changes: list[Item] = []
        while version is not None and place is not None:
            before = await self._at(place).get(place.key, as_of=version.index - 1)
            changes.append(change_of(memory_id, before, version))
            version = before
        return changes[::-1]

    async def namespaces(self) -> list[tuple[str, ...]]:
        """Return the namespaces that have memories: one for each user."""
        return await self.client.documents(self._collection).namespaces().all()

    def _at(self, place: Place) -> AsyncDocuments:
        return self.client.documents(self._collection, place.label)

    async def _document(self, place: Place | None) -> DocumentView | None:
        return None if place is None else await self._at(place).get(place.key)

    async def _change(self, place: Place | None, memory_id: str, changes: Payload) -> bool:
        """Write a changed memory; return whether nobody else has changed it meanwhile."""
        document = await self._document(place)
        if document is None or place is None:
            raise _unknown(memory_id)
        payload = written({**document.value, **changes})
        try:
            await self._at(place).put(place.key, payload, index=INDEXED, if_index=document.index)
        except ConflictError as error:
            if error.code != "document_changed":
                raise
            return False
        return True

    async def _found(
        self, label: str | None, where: Payload, limit: int, query: str | None = None
    ) -> list[DocumentHitView]:
        documents = self.client.documents(self._collection, *([] if label is None else [label]))
        found: list[DocumentHitView] = []
        for page in pages(limit):
            hits = (await documents.search(query, filter=where, top_k=page["limit"], offset=page["offset"])).results
            found += hits
            if len(hits) < page["limit"]:
                break
        return found

    async def _erase(self, label: str | None, where: Payload) -> None:
        while hits := await self._found(label, where, PART_OPS_MAX):
            gone = [{"delete": {"namespace": hit.namespace, "key": hit.key}} for hit in hits]
            checked(await self.client.documents().batch(gone))


def _unknown(memory_id: object) -> ValueError:
    return ValueError(f"Memory with id {memory_id} not found")
