"""The body of `POST /context`. `null` means the same as leaving a field out."""

from typing import Annotated, Final

from msgspec import Meta, Struct

from engram.api.http.common_schemas import Id
from engram.api.schemas.filters import Rfc3339Time
from engram.api.schemas.resources import NonBlankText
from engram.recall.context.response import ContextFormat

WITHOUT_IDS_MAX: Final = 1_000
TURNS_MAX: Final = 20
DEFAULT_TURNS: Final = 2

WithoutIds = Annotated[list[Id], Meta(max_length=WITHOUT_IDS_MAX)]


class ExcludedMessage(Struct, kw_only=True):
    """A message of a session."""

    session_id: Id
    id: Id


class ContextWithout(Struct, kw_only=True, forbid_unknown_fields=True):
    """What the caller has already. It is left out before the budget is spent; unknown ids are ignored."""

    sessions: Annotated[WithoutIds, Meta(description="all messages of these sessions")] | None = None
    messages: Annotated[list[ExcludedMessage], Meta(max_length=WITHOUT_IDS_MAX)] | None = None
    facts: WithoutIds | None = None
    statements: WithoutIds | None = None


class ContextTurns(Struct, kw_only=True, forbid_unknown_fields=True):
    """Asks for memories as whole turns, each a prompt with its final answer."""

    count: Annotated[int, Meta(ge=1, le=TURNS_MAX, description="most turns to include")] | None = DEFAULT_TURNS
    strict: Annotated[bool, Meta(description="true: only turns that are clearly related")] | None = False


class ContextBody(Struct, kw_only=True, forbid_unknown_fields=True):
    """The parameters of `GET /context`, and what a URL cannot hold. `user_id` or `agent_id` is needed."""

    user_id: Id | None = None
    agent_id: Id | None = None
    query: Annotated[NonBlankText, Meta(description="what to recall")] | None = None
    max_tokens: Annotated[int, Meta(ge=0, le=1_000_000, description="the budget; default 8000")] | None = None
    similarity_threshold: Annotated[float, Meta(ge=-1, le=1)] | None = None
    long_term_top_k: Annotated[int, Meta(ge=0, le=200, description="most memories to include")] | None = None
    now: Rfc3339Time | None = None
    today: bool | None = None
    explain: bool | None = None
    format: ContextFormat | None = None
    rerank: bool | None = None
    profile: bool | None = None
    without: ContextWithout | None = None
    turns: ContextTurns | None = None
