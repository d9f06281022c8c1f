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
  `tool_calls`, which store a framework's messages without loss.
* `mcp/` is the MCP server, `local` runs a node as a subprocess, and `testing` is a pytest plugin.

## Python client

* Unless you pass them, `Engram.local` ignores `REDIS_URL`, `LOG_LEVEL`, `LOG_FORMAT`, `OTEL_*`, and a cluster's settings without the prefix
  `ENGRAM_`. It takes `EMBEDDING_MODEL` and `EMBEDDING_DIMENSION` only for a server or a model of your own, and `LANCE_DB_PATH` only if the
  folder uses it already.
* `learn` gets its `wait` plus 15 seconds, `answer` three minutes, and an upload 150 seconds and one for each 250 KB. `answer` costs tokens,
  so it is not retried once the model may have been called. If the only node is on this machine and has never answered, a call fails after
  five seconds.
* After a restore from a backup, one read may fail with `foreign_index`; repeat it. The logger `engram_client` reports retries and a local
  node's warnings.
* For a node on this machine, `Engram` uses the standard library's `http.client`, which is cheaper, unless you pass `http=httpx2.Client()`.
* Questions travel in a request's body, so a proxy does not log them, except the `query` of `diff` and of `notes.list`.
* Before a session's first write, only `view`, `diff`, `message`, `rewind`, `summarize`, `learn` and `answer` raise `NotFoundError`.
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
from engram_client.prompt import Prompt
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
