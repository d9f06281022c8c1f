"""mem0's classes on a node: in a program for mem0 1.x or 2.x, `from engram_client.mem0 import Memory` replaces `from mem0 import Memory`.

On a node with a chat model, `add` extracts facts; on others, messages are stored word for word, as by mem0 with `infer=False`.
Nothing of mem0 is needed. docs/mem0.md says what differs.

The pieces of a split text are numbered by `text_piece`. An owner's id has at most 200 characters, and no spaces.

Filters also take `memory_ids` and `keywords`, while `categories` raises ValueError unless the metadata has it. `"*"`
matches anything but null, and times without an offset are UTC. The client checks negations and ids itself, on at most
100 000 memories. `delete_all` and `batch_delete` refuse unknown arguments and empty conditions.

With a chat model:

* The model reads a copy of the messages in a session `mem0-<hash>`. `memory.learn_wait_s` says how long `add` waits for
  it, and `prompt` is ignored.
* `search` returns a message's notes, and the rest of its text that no note quotes. `delete` erases the whole message
  with its last note.
* A note that replaces another is an `ADD`. Notes belong to the user and agent, across runs and collections, and a read
  loads all of the user's.
* An `add` that races with the deletion of its owners' last message can lose its notes, but not its text.
* `update` takes 300 characters for a note. Changing a message's text drops its notes.
"""

import warnings
from collections.abc import Generator, Mapping
from typing import Any, Final, Self

from engram_client.asynchronous.client import AsyncEngram
from engram_client.client_types import check_client_type
from engram_client.mem0.asynchronous.platform import AsyncMem0Platform
from engram_client.mem0.asynchronous.store import AsyncMem0Store
from engram_client.mem0.synchronous.platform import Mem0Platform
from engram_client.mem0.synchronous.store import Mem0Store
from engram_client.synchronous.client import Engram

COLLECTION: Final = "mem0"

PLATFORM_KEY_PREFIX: Final = "m0-"
"""Prefix of the API keys of mem0's platform, which are not valid for a node."""
PLATFORM_DOMAIN: Final = "mem0.ai"


class Memory(Mem0Store):
    """mem0's `Memory`. The node is that of `client`, else the one that ENGRAM_URL names."""

    def __init__(self, config: Any = None, *, client: Engram | None = None) -> None:
        check_client_type(Engram, client)
        super().__init__(
            client or Engram(), _collection_name(config), owns_client=client is None, has_graph=_has_graph(config)
        )

    @classmethod
    def from_config(cls, config_dict: Mapping[str, Any], *, client: Engram | None = None) -> Self:
        """Return memories of the collection that mem0's configuration names; all else in it has no effect."""
        return cls(config_dict, client=client)


class AsyncMemory(AsyncMem0Store):
    """mem0's `AsyncMemory`."""

    def __init__(self, config: Any = None, *, client: AsyncEngram | None = None) -> None:
        check_client_type(AsyncEngram, client)
        super().__init__(
            client or AsyncEngram(), _collection_name(config), owns_client=client is None, has_graph=_has_graph(config)
        )

    @classmethod
    def from_config(cls, config_dict: Mapping[str, Any], *, client: AsyncEngram | None = None) -> Self:
        """Return memories of the collection that mem0's configuration names; programs for 1.x may await this."""
        return cls(config_dict, client=client)

    def close(self) -> None:
        """Do nothing: mem0's programs call this without awaiting it. `aclose` and `async with` close the connections."""

    def __await__(self) -> Generator[None, None, Self]:
        yield from ()
        return self


class MemoryClient(Mem0Platform):
    """mem0's `MemoryClient`. Without a `host` of your own the node is that of `client`, or the one that ENGRAM_URL names."""

    def __init__(
        self,
        api_key: str | None = None,
        host: str | None = None,
        org_id: str | None = None,  # noqa: ARG002 - mem0's programs give it
        project_id: str | None = None,  # noqa: ARG002 - likewise
        *,
        client: Engram | None = None,
    ) -> None:
        check_client_type(Engram, client)
        super().__init__(
            Mem0Store(
                client or Engram(_node_url(host), key=_node_key(api_key)),
                COLLECTION,
                owns_client=client is None,
                is_platform=True,
            )
        )


class AsyncMemoryClient(AsyncMem0Platform):
    """mem0's `AsyncMemoryClient`."""

    def __init__(
        self,
        api_key: str | None = None,
        host: str | None = None,
        org_id: str | None = None,  # noqa: ARG002 - mem0's programs give it
        project_id: str | None = None,  # noqa: ARG002 - likewise
        *,
        client: AsyncEngram | None = None,
    ) -> None:
        check_client_type(AsyncEngram, client)
        super().__init__(
            AsyncMem0Store(
                client or AsyncEngram(_node_url(host), key=_node_key(api_key)),
                COLLECTION,
                owns_client=client is None,
                is_platform=True,
            )
        )


def _collection_name(config: Any) -> str:
    """Return the collection name in a configuration, which separates programs; warn about settings that have no effect."""
    parts = (
        config if isinstance(config, Mapping) else {name: getattr(config, name) for name in _configured_fields(config)}
    )
    ignored = sorted(name for name in ("embedder", "graph_store", "llm", "reranker", "vector_store") if parts.get(name))
    if ignored:
        warnings.warn(f"{', '.join(ignored)}: the node stores and embeds, so this has no effect", stacklevel=4)
    store = parts.get("vector_store") or {}
    settings = store.get("config") if isinstance(store, Mapping) else getattr(store, "config", None)
    collection_name = (
        settings.get("collection_name") if isinstance(settings, Mapping) else getattr(settings, "collection_name", None)
    )
    return str(collection_name or COLLECTION).replace(".", "_")


def _has_graph(config: Any) -> bool:
    return (
        bool(config.get("graph_store")) if isinstance(config, Mapping) else "graph_store" in _configured_fields(config)
    )


def _configured_fields(config: Any) -> set[str]:
    """Return the names of what is set in a configuration that is a model of mem0's."""
    return set() if config is None else set(config.model_fields_set)


def _node_url(host: str | None) -> str | None:
    return None if host is None or PLATFORM_DOMAIN in host else host


def _node_key(api_key: str | None) -> str | None:
    return None if api_key is None or api_key.startswith(PLATFORM_KEY_PREFIX) else api_key
