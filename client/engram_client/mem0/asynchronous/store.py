"""The methods of mem0's `Memory`, implemented with documents."""

from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import suppress
from itertools import count
from types import TracebackType
from typing import Any, Self

import msgspec

from engram_client.asynchronous.client import AsyncEngram
from engram_client.asynchronous.documents import AsyncDocuments
from engram_client.document_batches import BATCH_OPS_MAX, OFFSET_MAX, SEARCH_LIMIT_MAX, check_results, field_path
from engram_client.errors import ConflictError, DeniedError, InvalidError, NotFoundError, RequestError
from engram_client.identifiers import new_id
from engram_client.long_texts import fit_query
from engram_client.mem0.asynchronous.notes import AsyncMem0Learner, AsyncMem0Notes, Purpose
from engram_client.mem0.documents import (
    APP_ID_FIELD,
    CORRECTIONS_FIELD,
    EDITED_FIELD,
    OWNER_FIELDS,
    REST_FIELD,
    REST_ID,
    SESSION_FIELD,
    UNSET,
    Mem0Item,
    MemoryLocation,
    Payload,
    build_history_entry,
    build_payloads,
    check_limits,
    check_owners,
    clean_metadata,
    deduplication_key,
    derive_document_key,
    derive_session_id,
    encode_user_label,
    find_rest,
    format_memory_id,
    merge_owner_filters,
    merge_payloads,
    normalize_expiration_date,
    normalize_timestamp,
    parse_memory_id,
    resolve_limit,
    split_key,
    stamp_payload,
    to_mem0_item,
    view_note_as_document,
    view_rest_as_document,
)
from engram_client.mem0.filters import NODE_VALUES_MAX, PLATFORM_ONLY_FIELDS, MemoryFilter
from engram_client.wire import DocumentHitView, DocumentView, NoteView

INDEXED_FIELDS = ["data"]

LOOKUPS_MAX = 8
"""Up to this many texts are looked up in the search index one by one. For more, it is cheaper to scan the user's memories once."""
LOOKUP_HITS = 5
"""Small enough that the results of all lookups fit into one response, however large the memories are."""


class AsyncMem0Store:
    """Memories of users, agents and runs, each a document in the namespace of its user."""

    learn_wait_s = 20
    """How long `add` waits for the node's model: 0 to 50 seconds."""

    def __init__(
        self,
        client: AsyncEngram,
        collection: str,
        *,
        owns_client: bool = True,
        is_platform: bool = False,
        has_graph: bool = False,
    ) -> None:
        """`collection`: the parent namespace of all memories. `owns_client`: closing this object closes the client.

        `is_platform`: `app_id` counts as an owner. `has_graph`: results have `relations`, as with mem0's `graph_store`.
        """
        self.client = client
        self._collection = collection
        self._owns_client = owns_client
        self._is_platform = is_platform
        self._has_graph = has_graph
        self._learner = AsyncMem0Learner(client)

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
        infer: bool = True,
        memory_type: str | None = None,
        prompt: str | None = None,  # noqa: ARG002 - mem0's programs give it
    ) -> Mem0Item:
        """Store messages, except those of the system. `timestamp` is when they were said, in seconds since 1970.

        With `infer`, the memories are the notes of the node's model, if it has one. Else each message is a memory, word for word;
        with `infer` a text that these owners have already stays one. `prompt` has no effect.
        """
        is_app_only = (
            self._is_platform and clean_metadata(metadata).get(APP_ID_FIELD) and user_id is agent_id is run_id is None
        )
        owners = {} if is_app_only else check_owners(user_id=user_id, agent_id=agent_id, run_id=run_id)
        common_fields: dict[str, Any] = {**clean_metadata(metadata), **owners}
        if timestamp is not None:
            common_fields["created_at"] = normalize_timestamp(timestamp)
        if (last_day := normalize_expiration_date(expiration_date)) is not None:
            common_fields["expiration_date"] = last_day
        if memory_type is not None:
            common_fields["memory_type"] = memory_type
        payloads = build_payloads(messages, common_fields)
        label, user = encode_user_label(owners.get("user_id")), owners.get("user_id")
        documents = self.client.documents(self._collection, label, user_id=user)
        if infer and payloads and await self._learner.is_available():
            learned = await self._add_for_model(documents, payloads, common_fields.get("created_at"))
            return self._wrap_results([_build_add_result(label, key, "ADD", payload) for key, payload in learned])
        stored = await (_add_deduplicated if infer else _add_all)(documents, payloads)
        return self._wrap_results(
            [_build_add_result(label, *each, payload) for each, payload in zip(stored, payloads, strict=True)]
        )

    async def search(
        self,
        query: str,
        *,
        top_k: int | None = None,
        filters: Payload | None = None,
        threshold: float | None = None,
        show_expired: bool = False,
        limit: int | None = None,
        **kwargs: object,
    ) -> Mem0Item:
        """Return the memories that fit a question best, best first; stored questions come after statements.

        The owners are in `filters`, or given as `user_id`, `agent_id` and `run_id`. `limit` is the older name of `top_k`.

        Raises:
            ValueError: There is no owner, no question, or a filter with an operator that is none.
        """
        question = fit_query(str(query or "").strip())
        if not question:
            raise ValueError(f"query is {query!r:.200}; it takes a question")
        top_k = resolve_limit(top_k, limit, kwargs)
        check_limits(top_k, threshold)
        where = await self._build_filter(merge_owner_filters(filters, kwargs), show_expired=show_expired)
        hits = await self._fetch_memories(where, top_k, "search", question, threshold)
        return self._wrap_results([to_mem0_item(hit, hit.score) for hit in hits])

    async def get_all(
        self,
        *,
        filters: Payload | None = None,
        top_k: int | None = None,
        show_expired: bool = False,
        limit: int | None = None,
        **kwargs: object,
    ) -> Mem0Item:
        """Return the memories that changed last. The owners are given as for `search`."""
        top_k = resolve_limit(top_k, limit, kwargs)
        check_limits(top_k)
        where = await self._build_filter(merge_owner_filters(filters, kwargs), show_expired=show_expired)
        return self._wrap_results([to_mem0_item(hit) for hit in await self._fetch_memories(where, top_k, "list")])

    async def get(self, memory_id: str) -> Mem0Item | None:
        """Return a memory; None if there is none."""
        document = await self._get_memory(parse_memory_id(memory_id))
        return None if document is None else to_mem0_item(document, None)

    async def update(
        self,
        memory_id: str,
        text: str | None = None,
        metadata: Payload | None = None,
        expiration_date: Any = UNSET,
        data: str | None = None,
    ) -> Mem0Item:
        """Replace the text of a memory, its last day, or some of its metadata. `data` is the older name of `text`.

        Raises:
            ValueError: There is no such memory, or nothing to change.
        """
        text = data if text is None else text
        if text is None and metadata is None and expiration_date is UNSET:
            raise ValueError("At least one of text, metadata, or expiration_date must be provided.")
        changes: dict[str, Any] = dict(clean_metadata(metadata))
        if text is not None:
            if not isinstance(text, str) or not text.strip():  # type: ignore[redundant-expr]
                raise ValueError(f"text is {text!r:.200}; it takes a text that is not blank")
            changes["data"] = text
        if expiration_date is not UNSET:
            changes["expiration_date"] = normalize_expiration_date(expiration_date)
        location = parse_memory_id(memory_id)
        if location is not None and split_key(location.key)[1]:
            changes = await self._update_note(location, memory_id, changes)
        while not await self._try_update(location, memory_id, changes):
            pass
        return {"message": "Memory updated successfully!"}

    async def delete(self, memory_id: str) -> Mem0Item:
        """Erase a memory with its history.

        Raises:
            ValueError: There is no such memory.
        """
        location = parse_memory_id(memory_id)
        memory = await self._get_memory(location)
        if location is None or memory is None:
            raise _not_found_error(memory_id)
        if SESSION_FIELD in memory.value:
            await self._erase_hits([memory, *await self._find_repeats(location)], with_repeats=True)
        else:
            await self._documents_client_for(location).delete(location.key)
        return {"message": "Memory deleted successfully!"}

    async def delete_all(self, user_id: object = None, agent_id: object = None, run_id: object = None) -> Mem0Item:
        """Erase all memories that have these owners.

        Raises:
            ValueError: None is given; `reset` erases everything.
        """
        owners = check_owners(user_id=user_id, agent_id=agent_id, run_id=run_id)
        return await self.delete_where({name: {"eq": owner} for name, owner in owners.items()})

    async def delete_where(self, filters: Payload) -> Mem0Item:
        """Erase all memories that fit a filter.

        Raises:
            ValueError: It names no owner, or has a part that is empty or cannot be checked.
        """
        where = await self._build_filter(filters, show_expired=True, deletes=True)
        while hits := await self._fetch_memories(where, BATCH_OPS_MAX, "delete"):
            await self._erase_hits(hits)
        return {"message": "Memories deleted successfully!"}

    async def reset(self) -> None:
        """Erase all memories."""
        while hits := (await self.client.documents(self._collection).search(top_k=BATCH_OPS_MAX)).results:
            await self._erase_hits(hits)

    async def history(self, memory_id: str) -> list[Mem0Item]:
        """Return the versions of a memory, oldest first, as far back as the node keeps them; none once it is deleted."""
        location = parse_memory_id(memory_id)
        if location is not None and split_key(location.key)[1]:
            note = await self._get_memory(location)
            return [] if note is None else [build_history_entry(memory_id, None, note)]
        version = await self._get_document(location)
        changes: list[Mem0Item] = []
        while version is not None and location is not None:
            before = await self._documents_client_for(location).get(location.key, as_of=version.index - 1)
            changes.append(build_history_entry(memory_id, before, version))
            version = before
        return changes[::-1]

    async def namespaces(self) -> list[tuple[str, ...]]:
        """Return the namespaces that have memories: one for each user."""
        return await self.client.documents(self._collection).namespaces().all()

    def _documents_client_for(self, location: MemoryLocation) -> AsyncDocuments:
        return self.client.documents(self._collection, location.label)

    async def _get_document(self, location: MemoryLocation | None) -> DocumentView | None:
        """Return the document of a memory; for a note, that of its message."""
        return None if location is None else await self._documents_client_for(location).get(split_key(location.key)[0])

    async def _get_memory(self, location: MemoryLocation | None) -> DocumentHitView | None:
        """Return a document, or a note in the form of one."""
        document = await self._get_document(location)
        if document is None or location is None:
            return None
        hit, note_id = msgspec.convert(document, DocumentHitView, from_attributes=True), split_key(location.key)[1]
        if not note_id:
            return hit
        notes = await AsyncMem0Notes(self.client).of_message(hit.key, hit.value)
        if note_id == REST_ID:
            return view_rest_as_document(hit, notes)
        return next((view_note_as_document(hit, note) for note in notes if note.id == note_id), None)

    async def _add_for_model(
        self, documents: AsyncDocuments, payloads: Sequence[Payload], timestamp: str | None
    ) -> list[tuple[str, Payload]]:
        """Store messages and have the model read them; return the keys and payloads of the resulting memories.

        Repeats are kept: "yes", or an earlier address, can say something new.
        """
        session_id = derive_session_id(self._collection, payloads[0])
        plain = {new_id(): payload for payload in await self._learner.drop_history(session_id, payloads)}
        linked: dict[str, Payload] = {
            key: {**payload, SESSION_FIELD: session_id, REST_FIELD: True} for key, payload in plain.items()
        }
        # Documents first: deletions find messages through them.
        check_results(await documents.batch([_build_put(*each) for each in linked.items()]))
        try:
            return await self._learner.learn(linked, timestamp=timestamp, wait_s=self.learn_wait_s)
        except RequestError:  # sessions have stricter limits than documents, and a key may have no access to them
            check_results(await documents.batch([_build_put(*each) for each in plain.items()]))
            return list(plain.items())

    async def _update_note(self, location: MemoryLocation, memory_id: str, changes: Payload) -> dict[str, Any]:
        """Correct the text of a note, if `changes` has one; return the changes for the document of its message."""
        memory = await self._get_memory(location)
        if memory is None:
            raise _not_found_error(memory_id)
        remaining = dict(changes)
        key, note_id = split_key(location.key)
        if "data" in remaining and note_id == REST_ID:
            remaining[REST_FIELD] = remaining.pop("data")
        elif "data" in remaining:
            try:
                await self.client.session(memory.value[SESSION_FIELD]).notes.correct(
                    note_id, text=remaining.pop("data")
                )
            except (InvalidError, NotFoundError) as error:
                raise ValueError(error.detail) from error
            notes = await AsyncMem0Notes(self.client).of_message(key, memory.value)
            remaining[CORRECTIONS_FIELD] = "\n".join(note.text for note in notes if note.by == "client")
        return remaining

    async def _store_rest(self, message: MemoryLocation, notes: Sequence[NoteView], *, is_deleted: bool) -> None:
        """Store the rest of a message that outlives a deletion: the quote of a deleted note must not become a part of it."""
        while (document := await self._get_document(message)) is not None and document.value.get(REST_FIELD):
            rest = "" if is_deleted else find_rest(document.value, notes)
            if rest == document.value[REST_FIELD] or await self._try_update(message, message.key, {REST_FIELD: rest}):
                return

    async def _find_repeats(self, location: MemoryLocation) -> list[DocumentHitView]:
        """Return the messages without notes that repeat the message of a memory: searches would show them in its place."""
        message = await self._get_document(location)
        if message is None:
            return []
        where = {"eq": {name: message.value[name] for name in ("hash", SESSION_FIELD)}}
        hits = (await self._documents_client_for(location).search(filter=where, top_k=BATCH_OPS_MAX)).results
        notes = AsyncMem0Notes(self.client)
        return [hit for hit in hits if not await notes.of_message(hit.key, hit.value)]

    async def _try_update(self, location: MemoryLocation | None, memory_id: str, changes: Payload) -> bool:
        """Update a memory; return False if someone else changed it concurrently."""
        document = await self._get_document(location)
        if document is None or location is None:
            raise _not_found_error(memory_id)
        payload = stamp_payload({**document.value, **changes})
        if "data" in changes and SESSION_FIELD in payload:
            with suppress(NotFoundError):  # its session has expired
                await self.client.session(payload[SESSION_FIELD]).update_message(document.key, changes["data"])
            payload = {
                name: value for name, value in payload.items() if name not in {CORRECTIONS_FIELD, REST_FIELD}
            } | {EDITED_FIELD: True}
        index = [
            *INDEXED_FIELDS,
            *(name for name in (CORRECTIONS_FIELD, REST_FIELD) if isinstance(payload.get(name), str)),
        ]
        try:
            await self._documents_client_for(location).put(document.key, payload, index=index, if_index=document.index)
        except ConflictError as error:
            if error.code != "document_changed":
                raise
            return False
        return True

    def _wrap_results(self, items: list[Mem0Item]) -> Mem0Item:
        return {"results": items, **({"relations": []} if self._has_graph else {})}

    async def _build_filter(self, filters: Payload, *, show_expired: bool, deletes: bool = False) -> MemoryFilter:
        """Return a filter, unless it needs a field that mem0's platform would have set and that no memory has here."""
        where = MemoryFilter(filters, show_expired=show_expired, is_platform=self._is_platform, is_deletion=deletes)
        documents = self.client.documents(self._collection)
        for name in sorted(where.metadata_fields):
            is_used = (await documents.search(filter={"ne": {field_path(name): None}}, top_k=1)).results
            if not is_used and (await documents.search(top_k=1)).results:
                raise ValueError(
                    f"the filter has {name}, which no memory has in its metadata: {PLATFORM_ONLY_FIELDS[name]}"
                )
        return where

    async def _fetch_memories(
        self,
        where: MemoryFilter,
        limit: int,
        purpose: Purpose,
        query: str | None = None,
        min_score: float | None = None,
    ) -> list[DocumentHitView]:
        """Return the memories that fit a query best; without one, those that changed last."""
        hits: list[DocumentHitView] = []
        async for page in self._search_pages(where, max(limit, 1), purpose, query, min_score):
            hits += page
            if len(hits) >= limit:
                break
        return hits[:limit]

    async def _search_pages(
        self, where: MemoryFilter, first_size: int, purpose: Purpose, query: str | None, min_score: float | None
    ) -> AsyncIterator[list[DocumentHitView]]:
        """Yield the matching memories, page by page."""
        documents = self.client.documents(self._collection, *([] if where.label is None else [where.label]))
        seen: set[tuple[str, ...]] = set()  # a write between two pages moves the others down
        notes = AsyncMem0Notes(self.client)
        offset, size = 0, min(first_size, SEARCH_LIMIT_MAX)
        while offset <= OFFSET_MAX:
            page = await documents.search(
                query,
                filter=where.prefilter,
                top_k=size,
                offset=offset,
                min_score=min_score,
                questions_last=query is not None,
            )
            hits = page.results
            memories = await notes.expand(
                [hit for hit in hits if (*hit.namespace, hit.key) not in seen], purpose, query or ""
            )
            yield [memory for memory in memories if where.matches(memory)]
            if len(hits) < size:
                return
            seen.update((*hit.namespace, hit.key) for hit in hits)
            offset, size = offset + size, min(4 * size, SEARCH_LIMIT_MAX)
        raise ValueError(f"the filter has to be checked on more than {OFFSET_MAX} memories; name a user_id, or a time")

    async def _erase_hits(self, hits: Sequence[DocumentHitView], *, with_repeats: bool = False) -> None:
        notes, keys = AsyncMem0Notes(self.client), {hit.key for hit in hits}
        for key, hit in {split_key(hit.key)[0]: hit for hit in hits if split_key(hit.key)[1]}.items():
            own = await notes.of_message(key, hit.value)
            if any(f"{key}.{note.id}" not in keys for note in own):
                await self._store_rest(
                    MemoryLocation(hit.namespace[-1], key), own, is_deleted=f"{key}.{REST_ID}" in keys
                )
        erased = [hit for hit in hits if split_key(hit.key)[1] != REST_ID]
        finished = await notes.erase(erased, with_repeats=with_repeats)
        deletions = [{"delete": {"namespace": hit.namespace, "key": split_key(hit.key)[0]}} for hit in finished]
        check_results(await self.client.documents().batch(deletions))


async def _add_all(documents: AsyncDocuments, payloads: Sequence[Payload]) -> list[tuple[str, str]]:
    """Store each payload as a new memory; return their keys and mem0's events."""
    keys = [new_id() for _ in payloads]
    check_results(
        await documents.batch([_build_put(key, payload) for key, payload in zip(keys, payloads, strict=True)])
    )
    return [(key, "ADD") for key in keys]


async def _add_deduplicated(documents: AsyncDocuments, payloads: Sequence[Payload]) -> list[tuple[str, str]]:
    """Store the payloads that are new, and merge the others into the memories that they repeat."""
    for attempt in count():
        try:
            existing = await (
                _find_duplicates_by_search(documents, payloads, attempt)
                if len(payloads) <= LOOKUPS_MAX
                else _find_duplicates_by_hash(documents, payloads)
            )
        except DeniedError:  # a key that only writes
            break
        stored, writes = _plan_writes(payloads, existing, attempt)
        try:
            check_results(await documents.batch(writes))
        except ConflictError as error:  # another writer was faster, or the memory with this key has a new text
            if error.code != "document_changed":
                raise
        else:
            return stored
    return await _add_all(documents, payloads)


def _plan_writes(
    payloads: Sequence[Payload], existing: Mapping[str, DocumentView | DocumentHitView], attempt: int
) -> tuple[list[tuple[str, str]], list[Payload]]:
    """Return the key and the event of each payload, and the writes."""
    stored: list[tuple[str, str]] = []
    writes: dict[str, Payload] = {}
    for payload in payloads:
        document = existing.get(deduplication_key(payload))
        key = derive_document_key(payload, attempt) if document is None else document.key
        if document is None and key not in writes:
            writes[key] = _build_put(key, payload, if_index=0)
            stored.append((key, "ADD"))
        elif document is not None and (value := merge_payloads(document.value, payload)) != document.value:
            writes[key] = _build_put(key, stamp_payload(value), if_index=document.index)
            stored.append((key, "UPDATE"))
        else:
            stored.append((key, "NONE"))
    return stored, list(writes.values())


async def _find_duplicates_by_search(
    documents: AsyncDocuments, payloads: Sequence[Payload], attempt: int
) -> Mapping[str, DocumentView | DocumentHitView]:
    """Return memories that the payloads may repeat, by their identity. The search finds those that have another key."""
    gets = [{"get": {"key": derive_document_key(payload, attempt)}} for payload in payloads]
    searches = [{"search": {"query": payload["data"], "limit": LOOKUP_HITS}} for payload in payloads]
    results = check_results(await documents.batch([*searches, *gets]))
    candidates = [each for result in results for each in (*(result.results or ()), result.document) if each is not None]
    return {deduplication_key(each.value): each for each in candidates}


async def _find_duplicates_by_hash(
    documents: AsyncDocuments, payloads: Sequence[Payload]
) -> Mapping[str, DocumentHitView]:
    """Return the memories that the payloads, which have the same owners, may repeat; by their identity."""
    hashes = sorted({payload["hash"] for payload in payloads})
    existing: dict[str, DocumentHitView] = {}
    for start in range(0, len(hashes), NODE_VALUES_MAX):
        owners = {name: payloads[0].get(name) for name in (*OWNER_FIELDS, APP_ID_FIELD)}
        where = {"in": {"hash": hashes[start : start + NODE_VALUES_MAX]}, "eq": owners}
        existing |= {
            deduplication_key(hit.value): hit
            for hit in (await documents.search(filter=where, top_k=SEARCH_LIMIT_MAX)).results
        }
    return existing


def _build_add_result(label: str, key: str, event: str, payload: Payload) -> Mem0Item:
    return {
        "id": format_memory_id(MemoryLocation(label, key)),
        "memory": payload["data"],
        "event": event,
        "actor_id": payload.get("actor_id"),
        "role": payload["role"],
    }


def _build_put(key: str, payload: Payload, if_index: int | None = None) -> Payload:
    return {"put": {"key": key, "value": payload, "index": INDEXED_FIELDS, "if_index": if_index}}


def _not_found_error(memory_id: object) -> ValueError:
    return ValueError(f"Memory with id {memory_id} not found")
