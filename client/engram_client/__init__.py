"""The client of engram, a memory service for LLM agents.

    from engram_client import Engram

    with Engram() as engram:
        user = engram.user("ann")
        user.add("We fly on the second of May.")
        print(user.context("When do we fly?").text)

`AsyncEngram` is the asynchronous equivalent.

Design:

* `asynchronous/` is the API, written by hand. `synchronous/` is generated from it; `wire` (structs) and `http.routes` are generated from
  the server's OpenAPI document. The client does not import the server.
* Each method builds an `ApiCall` (`http.call`) and passes it to the transport, which sends it with retries and follows redirects to the leader.
  The retry policy (`http.retry`) and the choice of a node (`http.node_pool`) do no I/O.
* Ids are generated before the first attempt (`identifiers`), so a retried write takes effect once.
* Each framework has an adapter module, such as `langgraph` or `mem0`. Adapters share `chat_history`, `framework_messages` and
  `tool_calls`, which store a framework's messages without loss. Those that give a model the prompt translate their chat to an
  `app_chat`, and `run_memory` has the node compare that with the session.
* `mcp/` is the MCP server, `local` runs a node as a subprocess, and `testing` is a pytest plugin.

For a node on this machine, `Engram` uses the standard library's `http.client`, which is cheaper, unless you pass
`http=httpx2.Client()`. Before a session's first write, only `view`, `diff`, `message`, `rewind`, `summarize`, `learn`
and `answer` raise `NotFoundError`.
"""

from engram_client.asynchronous.client import AsyncEngram
from engram_client.asynchronous.documents import AsyncDocuments
from engram_client.asynchronous.events import AsyncEvents
from engram_client.asynchronous.files import AsyncFiles
from engram_client.asynchronous.knowledge import AsyncKnowledge
from engram_client.asynchronous.learning import AsyncLearning, AsyncNotes
from engram_client.asynchronous.mentions import AsyncMentions
from engram_client.asynchronous.pagination import AsyncPages
from engram_client.asynchronous.session import AsyncSession
from engram_client.asynchronous.user import AsyncUser
from engram_client.errors import (
    ConflictError,
    DeniedError,
    EngramError,
    InvalidError,
    NotFoundError,
    OutcomeUnknownError,
    RequestError,
    StrangerError,
    TooLargeError,
    UnavailableError,
)
from engram_client.http.call import Page
from engram_client.prompt import MEMORY_TOOL, Prompt
from engram_client.synchronous.client import Engram
from engram_client.synchronous.documents import Documents
from engram_client.synchronous.events import Events
from engram_client.synchronous.files import Files
from engram_client.synchronous.knowledge import Knowledge
from engram_client.synchronous.learning import Learning, Notes
from engram_client.synchronous.mentions import Mentions
from engram_client.synchronous.pagination import Pages
from engram_client.synchronous.session import Session
from engram_client.synchronous.user import User
from engram_client.version import __version__
from engram_client.wire import Filter, NewMessage, NewStatement
from engram_hooks.redaction import redact

__all__ = [
    "MEMORY_TOOL",
    "AsyncDocuments",
    "AsyncEngram",
    "AsyncEvents",
    "AsyncFiles",
    "AsyncKnowledge",
    "AsyncLearning",
    "AsyncMentions",
    "AsyncNotes",
    "AsyncPages",
    "AsyncSession",
    "AsyncUser",
    "ConflictError",
    "DeniedError",
    "Documents",
    "Engram",
    "EngramError",
    "Events",
    "Files",
    "Filter",
    "InvalidError",
    "Knowledge",
    "Learning",
    "Mentions",
    "NewMessage",
    "NewStatement",
    "NotFoundError",
    "Notes",
    "OutcomeUnknownError",
    "Page",
    "Pages",
    "Prompt",
    "RequestError",
    "Session",
    "StrangerError",
    "TooLargeError",
    "UnavailableError",
    "User",
    "__version__",
    "redact",
]
