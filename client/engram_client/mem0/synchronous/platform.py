# Made from mem0/asynchronous/platform.py by tools/generate_sync_client.py: change it there.
"""The methods of `MemoryClient`, mem0's client for its hosted platform."""

import warnings
from types import TracebackType
from typing import Any, Protocol, Self

from engram_client.document_batches import OFFSET_MAX
from engram_client.errors import DeniedError, NotFoundError
from engram_client.mem0.documents import (
    APP_ID_FIELD,
    OWNER_FIELDS,
    Mem0Item,
    Payload,
    check_owner_id,
    clean_metadata,
    decode_user_label,
    normalize_timestamp,
    to_platform_item,
)
from engram_client.mem0.filters import parse_end_time
from engram_client.mem0.synchronous.store import Mem0Store

PAGE_SIZE = 100

DELETE_ARGUMENTS = (*OWNER_FIELDS, APP_ID_FIELD, "filters", "metadata")

UNSUPPORTED_ALTERNATIVES = {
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
"""Methods that only the platform has, and the alternative in engram."""


class Mem0Options(Protocol):
    """Arguments in one of mem0's models."""

    def model_dump(self, *, exclude_unset: bool) -> dict[str, Any]:
        """Return them by name."""


class Mem0Platform:
    """Wraps `Mem0Store` for programs that were written for the platform."""

    def __init__(self, memories: Mem0Store) -> None:
        self.memories = memories

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self.memories.close()

    def __getattr__(self, name: str) -> Any:
        if name in UNSUPPORTED_ALTERNATIVES:
            raise NotImplementedError(f"{name} exists only on mem0's platform; use {UNSUPPORTED_ALTERNATIVES[name]}")
        raise AttributeError(f"{type(self).__name__} has no attribute {name!r}")

    def add(self, messages: Any, options: Mem0Options | None = None, **kwargs: Any) -> Mem0Item:
        """Store messages, and return the memories that they give; those of the system are left out."""
        arguments = _merge_arguments(options, kwargs)
        fields = {**(arguments.get("filters") or {}), **arguments}
        owners: dict[str, Any] = {name: fields.get(name) for name in OWNER_FIELDS}
        rest = {
            name: arguments[name]
            for name in ("timestamp", "expiration_date", "infer")
            if arguments.get(name) is not None
        }
        metadata = {
            **clean_metadata(arguments.get("metadata")),
            **({APP_ID_FIELD: fields[APP_ID_FIELD]} if fields.get(APP_ID_FIELD) else {}),
        }
        return self.memories.add(messages, metadata=metadata, **owners, **rest)

    def search(self, query: str, options: Mem0Options | None = None, **kwargs: Any) -> Mem0Item:
        """Return the memories that fit a question best, best first."""
        response = self.memories.search(query, **_move_arguments_into_filters(_merge_arguments(options, kwargs)))
        return {"results": [to_platform_item(item) for item in response["results"]]}

    def get_all(self, options: Mem0Options | None = None, **kwargs: Any) -> Mem0Item:
        """Return a page of the memories, those that changed last first, and how many there are."""
        arguments = _move_arguments_into_filters(_merge_arguments(options, kwargs))
        page, size = arguments.pop("page", None) or 1, arguments.pop("page_size", None) or PAGE_SIZE
        memories = (self.memories.get_all(**{**arguments, "top_k": OFFSET_MAX}))["results"]
        end = page * size
        return {
            "count": len(memories),
            "next": str(page + 1) if end < len(memories) else None,
            "previous": str(page - 1) if page > 1 else None,
            "results": [to_platform_item(item) for item in memories[end - size : end]],
        }

    def get(self, memory_id: str) -> Mem0Item | None:
        """Return a memory; None if there is none."""
        item = self.memories.get(memory_id)
        return None if item is None else to_platform_item(item)

    def update(
        self, memory_id: str, options: Mem0Options | str | None = None, metadata: Payload | None = None, **kwargs: Any
    ) -> Mem0Item:
        """Replace the text of a memory, its last day, or some of its metadata. mem0 1.x gives the text where 2.x gives options."""
        arguments = {"text": options, **kwargs} if isinstance(options, str) else _merge_arguments(options, kwargs)
        rest = {name: arguments[name] for name in ("text", "expiration_date", "data") if name in arguments}
        metadata = arguments.get("metadata", metadata)
        if arguments.get("timestamp") is not None:
            metadata = {**clean_metadata(metadata), "created_at": normalize_timestamp(arguments["timestamp"])}
        return self.memories.update(memory_id, metadata=metadata, **rest)

    def delete(self, memory_id: str, delete_linked: bool = False) -> Mem0Item:  # noqa: ARG002, FBT001, FBT002 - mem0's programs give it
        """Erase a memory with its history; no others are linked to it."""
        return self.memories.delete(memory_id)

    def delete_all(self, options: Mem0Options | None = None, **kwargs: Any) -> Mem0Item:
        """Erase all memories that have these owners, and fit `filters` and `metadata`.

        Raises:
            ValueError: There is no owner, or another argument: ignoring it would delete more than was meant.
        """
        arguments = {name: value for name, value in _merge_arguments(options, kwargs).items() if value is not None}
        if unknown := sorted(arguments.keys() - DELETE_ARGUMENTS):
            raise ValueError(f"delete_all does not know {', '.join(unknown)}; it takes {', '.join(DELETE_ARGUMENTS)}")
        parts: list[Payload] = [
            {name: {"eq": arguments[name]}} for name in (*OWNER_FIELDS, APP_ID_FIELD) if name in arguments
        ]
        if arguments.get("filters", {}) != {}:
            parts.append(arguments["filters"])
        if arguments.get("metadata", {}) != {}:
            parts.append({"metadata": arguments["metadata"]})
        return self.memories.delete_where({"AND": parts} if parts else {})

    def history(self, memory_id: str) -> list[Mem0Item]:
        """Return the versions of a memory, oldest first."""
        return self.memories.history(memory_id)

    def users(self) -> Mem0Item:
        """Return the users who have memories."""
        names = [decode_user_label(label) for *_, label in self.memories.namespaces()]
        results = [{"name": name, "type": "user"} for name in names if name is not None]
        return {"count": len(results), "results": results}

    def delete_users(
        self,
        user_id: str | None = None,
        agent_id: str | None = None,
        app_id: str | None = None,
        run_id: str | None = None,
    ) -> Mem0Item:
        """Erase all memories of a user, agent, app or run. A user of whom the node then has nothing is deleted, too."""
        response = self.delete_all(user_id=user_id, agent_id=agent_id, app_id=app_id, run_id=run_id)
        if user_id is not None:
            self._forget_if_empty(check_owner_id("user_id", user_id))
        return response

    def batch_update(self, memories: list[Payload]) -> Mem0Item:
        """Update several memories, each given as `memory_id`, and `text` or `metadata`."""
        for each in memories:
            self.memories.update(each["memory_id"], each.get("text"), each.get("metadata"))
        return {"message": f"Successfully updated {len(memories)} memories"}

    def batch_delete(self, memories: list[Payload]) -> Mem0Item:
        """Erase several memories, each given as `memory_id`.

        Raises:
            ValueError: An entry has other fields; then nothing is erased.
        """
        for each in memories:
            if set(each) != {"memory_id"}:
                raise ValueError(f"an entry of batch_delete is {each!r:.200}; it takes only {{'memory_id': ...}}")
        for each in memories:
            self.memories.delete(each["memory_id"])
        return {"message": f"Successfully deleted {len(memories)} memories"}

    def reset(self) -> Mem0Item:
        """Erase all memories."""
        users = (self.users())["results"]
        self.memories.reset()
        for user in users:
            self._forget_if_empty(user["name"])
        return {"message": "Client reset successful. All users and memories deleted."}

    def _forget_if_empty(self, user_id: str) -> None:
        """Delete a user, whose id remains in the emptied namespace, unless that would erase data of other programs."""
        user = self.memories.client.user(user_id)
        try:
            counts = (user.view()).counts
            if not (counts.sessions or counts.facts or counts.documents or counts.files or user.knowledge.history()):
                user.forget()
        except NotFoundError:
            return
        except DeniedError as error:
            warnings.warn(f"the memories are erased, but the user's id could not be deleted: {error}", stacklevel=3)


def _merge_arguments(options: Mem0Options | None, kwargs: Payload) -> dict[str, Any]:
    return {**(options.model_dump(exclude_unset=True) if options else {}), **kwargs}


def _move_arguments_into_filters(arguments: Payload) -> dict[str, Any]:
    """Move into `filters` the arguments that the platform also accepts at the top level."""
    parts: list[Payload] = [
        {name: arguments[name]} for name in (APP_ID_FIELD, "metadata", "categories") if arguments.get(name)
    ]
    if arguments.get("start_date"):
        parts.append({"created_at": {"gte": arguments["start_date"]}})
    if arguments.get("end_date"):
        parts.append({"created_at": {"lte": parse_end_time(arguments["end_date"])}})
    rest = {
        name: arguments[name]
        for name in arguments.keys() - {APP_ID_FIELD, "metadata", "categories", "start_date", "end_date"}
    }
    return {**rest, "filters": {"AND": [arguments.get("filters") or {}, *parts]}} if parts else rest
