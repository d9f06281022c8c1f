# Made from a node's OpenAPI document by tools/client_wire.py: change it there.
"""What goes over the wire: requests and answers.

Fields that a newer node adds are ignored, and those that an older one lacks are empty where that says something.
"""

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, Literal, overload

from msgspec import Struct, field
from msgspec.structs import force_setattr

from engram_client import display
from engram_client.chat_messages import Turn as Turn  # noqa: PLC0414 - its name is known here

if TYPE_CHECKING:
    Consistency = Literal["linearizable", "local"]
    Format = Literal["anthropic", "openai", "text"]
    Order = Literal["asc", "desc"]
    Role = Literal["assistant", "system", "tool", "user"]
    Scope = Literal["agent", "session", "user"]
    Visibility = Literal["Private", "Shared"]
    Turns = Any  # each SDK has types of its own for them
else:  # a newer node may say what this client does not know yet
    Consistency = Format = Order = Role = Scope = Visibility = str
    Turns = list[dict[str, Any]] | None


class Login(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The credentials for a console login."""

    key: str
    """A key, or a token."""


class Health(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The process is alive."""

    status: str = "ok"


class Ready(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The node can serve requests. `waiting`, returned only with `waiting=true`: it can once other nodes are up."""

    status: str
    dependencies: "list[DependencyView]" = []
    members: int | None = None
    """Of a cluster: its nodes."""


class DependencyView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The state of one dependency of the node."""

    name: str
    ready: bool
    required: bool
    """Without it the node is not ready; else it works with less."""
    detail: str


class EntityPage(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The relations of one entity."""

    entity_name: str
    related: "list[RelatedView]" = []


class RelatedView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """An entity that another one is related to."""

    name: str
    entity_type: str
    relationship_type: str
    direction: str
    valid_from: str
    valid_to: str | None = None
    current: bool


class PathView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The path from one entity to another: empty if they are the same, null if there is none."""

    from_: str = field(name="from")
    to: str
    path: "list[EdgeView] | None" = None


class EdgeView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A relation between two entities that is or was valid."""

    from_: str = field(name="from")
    relationship_type: str
    to: str
    id: str | None = None
    """Of its first source."""
    valid_from: str
    valid_to: str | None = None
    current: bool
    """Whether it holds at `valid_at`."""
    by: str
    """`client`: it was stated; `rules`, `model`: found in a message."""
    sources: "list[Source]" = []


class Source(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The source of an edge: a client's statement, or a message."""

    statement_id: str | None = None
    """Forgets it in `DELETE .../knowledge/statements/{statement_id}`."""
    session_id: str | None = None
    """Null: of all conversations of the user."""
    message_id: str | None = None
    index: int
    timestamp: str
    """When the message was said, else when it was stated."""
    quote: str
    """The beginning of the message, or its words that say it."""


class KnowledgeExport(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A whole knowledge graph, without pages."""

    session_id: str
    """`global`: of all shared sessions."""
    entities: "list[EntityView]" = []
    edges: "list[EdgeView]" = []


class EntityView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """An entity that statements mention."""

    name: str
    entity_type: str
    attributes: dict[str, str] = {}


class SharedKnowledgeView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The combined knowledge of all `SharedKnowledge` sessions."""

    entities: "list[EntityView]" = []
    edges: "list[EdgeView]" = []
    sessions_left_out: int = 0
    """Sessions not read, as there are too many messages."""


class EntitySources(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The sessions that mention an entity."""

    entity_name: str
    sources: list[str] = []
    """Ids of sessions, sorted."""


class ConflictList(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Where shared sessions disagree."""

    conflicts: "list[ConflictView]" = []


class ConflictView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Different objects for a subject and a relation that can have only one at a time."""

    from_: str = field(name="from")
    relationship_type: str
    targets: list[str] = []
    statements: "list[EdgeView]" = []


class NewSession(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A session to create."""

    session_id: str | None = None
    agent_id: str | None = None
    user_id: str | None = None
    metadata: dict[str, str | int | float | bool | list[str | int | float | bool] | None] | None = None
    """Your own labels, lists among them; at most 64 keys and 16 KiB."""


class SessionMade(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The session's id; with `Prefer: return=representation` all of a `SessionView`."""

    session_id: str
    agent_id: str | None = None
    user_id: str | None = None
    metadata: dict[str, str | int | float | bool | list[str | int | float | bool] | None] | None = None
    visibility: Visibility | None = None
    created_at: str | None = None
    updated_at: str | None = None
    index: int | None = None
    """Log index of its last change."""
    counts: "Counts | None" = None
    pending: "Work | None" = None
    abandoned: "GivenUp | None" = None
    title: str | None = None
    """With `preview`: `title` of the metadata, else the user's first sentence."""
    last: "LastSaid | None" = None
    """With `preview`: the latest message."""


class SessionView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A session."""

    session_id: str
    agent_id: str | None = None
    user_id: str | None = None
    metadata: dict[str, str | int | float | bool | list[str | int | float | bool] | None] = {}
    visibility: Visibility
    created_at: str
    updated_at: str
    index: int
    """Log index of its last change."""
    counts: "Counts"
    pending: "Work"
    abandoned: "GivenUp"
    title: str | None = None
    """With `preview`: `title` of the metadata, else the user's first sentence."""
    last: "LastSaid | None" = None
    """With `preview`: the latest message."""


class Counts(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """How much a session holds."""

    messages: int
    facts: int
    tokens: int
    """Of all its messages."""
    summaries: int
    summarized_messages: int
    """Messages that a summary stands for."""


class Work(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Messages that wait for background work."""

    embedding: int


class GivenUp(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Background work that was abandoned; the reason is in the session's history, as `WorkAbandoned`."""

    embedding: int
    """Messages without vectors."""
    summary: int
    """1: the conversation could not be summarized."""


class LastSaid(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The latest message of a session, as a preview."""

    role: Role
    name: str | None = None
    text: str
    """Its first 200 characters, in one line."""
    timestamp: str


class SessionList(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A page of sessions."""

    sessions: "list[SessionView]" = []
    next_cursor: str | None = None


class Outline(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """An overview of a session: sampled messages, and marks for other events."""

    messages: int
    points: "list[OutlinePoint]" = []
    marks: "list[OutlineMark]" = []
    """Facts that are pinned, summaries, deletions: of each kind one at most in each part."""


class OutlinePoint(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A message of a session, and its position."""

    id: str
    role: Role
    tokens: int
    position: int
    """How many messages were said before it, deleted ones included."""
    index: int
    """Log index at which it was added: a value for `as_of`."""
    timestamp: str


class OutlineMark(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Something besides messages that happened to a session."""

    kind: str
    position: int
    """How many messages were said before it, deleted ones included."""
    index: int
    """Log index of its event."""


class VisibilityWanted(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Who may see what a session contributes to shared knowledge."""

    visibility: str
    """`SharedKnowledge` or `Private`, in any case."""


class NewMessage(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A message to append. Without `id` it gets one, which comes back in `Engram-Message-Id`."""

    role: Role
    content: str
    """Not blank; at most 1 MiB in UTF-8."""
    id: str | None = None
    name: str | None = None
    """Who speaks, where the role does not say it."""
    timestamp: str | None = None
    """RFC 3339, with an offset."""
    metadata: dict[str, str | int | float | bool | list[str | int | float | bool] | None] | None = None
    """Your own labels, lists among them; at most 64 keys and 16 KiB."""
    data: Any = None
    """Any JSON up to 256 KiB: given back, neither searched nor counted."""
    session: "SessionIfNew | None" = None


class SessionIfNew(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The attributes of the session, if this write creates it.

    An existing session keeps its attributes; another `user_id` or `agent_id` than its own is a conflict.
    """

    user_id: str | None = None
    agent_id: str | None = None
    metadata: dict[str, str | int | float | bool | list[str | int | float | bool] | None] | None = None
    """Your own labels, lists among them; at most 64 keys and 16 KiB."""


class ChatMessage(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A message as the chat APIs of OpenAI and Anthropic take and return them: kept whole, found by its texts.

    It may have any other field of theirs. A message that is a `NewMessage` is not one of these.
    """

    role: str
    content: str | list[dict[str, Any]] | None = None
    id: str | None = None
    name: str | None = None
    """Who speaks, where the role does not say it."""
    timestamp: str | None = None
    """RFC 3339, with an offset."""
    metadata: dict[str, str | int | float | bool | list[str | int | float | bool] | None] | None = None
    """Your own labels, lists among them; at most 64 keys and 16 KiB."""
    data: Any = None
    """Any JSON up to 256 KiB: given back, neither searched nor counted."""
    session: "SessionIfNew | None" = None
    tool_calls: list[dict[str, Any]] | None = None
    tool_call_id: str | None = None


class NewMessages(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Messages to append together: all of them or none."""

    messages: "list[NewMessage | ChatMessage]" = []
    session: "SessionIfNew | None" = None


class MessagesDone(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The results of a batch, in its order."""

    messages: "list[Written]" = []


class Written(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The result for one message of a batch."""

    id: str
    index: int
    status: str


class MessageView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A message."""

    id: str
    role: Role
    content: str
    name: str | None = None
    timestamp: str
    """The client's time, else `created_at`."""
    created_at: str
    tokens: int
    index: int
    embedding: str
    metadata: dict[str, str | int | float | bool | list[str | int | float | bool] | None] = {}
    data: Any = None
    """JSON that the client attached."""
    original: Any = None
    """The message as it was sent, where it said more than `role` and `content`: without `id`, `name`, `timestamp`,
    `metadata` and `data`, which stand beside."""


class MessageList(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A page of messages."""

    messages: "list[MessageView]" = []
    next_cursor: str | None = None


class DifferenceView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What changed after one log index, up to another."""

    session_id: str
    from_index: int
    to_index: int
    from_at: str | None = None
    """When it was; null: before the first entry."""
    to_at: str | None = None
    added: "list[MessageView]" = []
    """Messages that are not forgotten since."""
    deleted: "list[Gone]" = []
    embedded: "list[GotVectors]" = []
    pinned: "list[FactView]" = []
    unpinned: "list[Gone]" = []
    summarized: "list[GotSummary]" = []
    visibility_before: Visibility | None = None
    """Null: the session did not exist."""
    visibility_after: Visibility
    counts_before: "Counts | None" = None
    counts_after: "Counts"
    context: "ContextChange | None" = None


class Gone(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A deleted item; its content is erased."""

    id: str
    index: int
    """Log index of the deletion."""


class GotVectors(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A message that was embedded, for the first time or again."""

    id: str
    index: int
    model: str


class FactView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A pinned fact."""

    id: str
    fact: str
    tokens: int
    index: int
    pinned_at: str


class GotSummary(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A summary, and the messages that it replaces in the conversation."""

    id: str
    index: int
    text: str
    consumed_message_ids: list[str] = []


class ContextChange(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """How the context for a query changed."""

    query: str
    before: str | None = None
    """The context's text; null: the session did not exist."""
    after: str
    added: "list[Shown]" = []
    removed: "list[Shown]" = []


class Shown(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """An item of a context, and where it comes from."""

    section: str
    id: str
    session_id: str
    """Empty: it is the user's, whatever the session."""
    index: int


class Context(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A context. The budget applies to `context`; `system` and `messages` have the same content in the format of a model's API."""

    context: str
    tokens: int
    max_tokens: int
    sections: "list[Part]" = []
    omitted: "list[LeftOut]" = []
    index: int
    system: str | None = None
    messages: Turns = None
    degraded: bool = False
    explain: "ContextExplained | None" = None

    def __post_init__(self) -> None:
        if self.messages:
            force_setattr(self, "messages", [Turn(each) for each in self.messages])

    @property
    def text(self) -> str:
        """The whole context as one text for a prompt, in every format; the same as `context` and `str()`."""
        return self.context

    def __str__(self) -> str:
        return self.context

    def _repr_pretty_(self, printer: display.Printer, _cycle: bool) -> None:  # noqa: FBT001 - IPython's signature
        printer.text(display.context_as_text(self.context, self.tokens, self.max_tokens))

    def _repr_html_(self) -> str:
        return display.context_as_html(self.context, self.tokens, self.max_tokens)


class Part(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A section of the text. `tokens` counts it within the text; all of them add up to the context's."""

    name: str
    tokens: int
    items: "list[Item]" = []


class Item(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A piece that is shown, and where it comes from. `tokens` counts its text alone."""

    id: str
    tokens: int
    session_id: str
    index: int
    timestamp: str
    since: str | None = None
    role: Role | None = None
    name: str | None = None
    score: float | None = None
    similarity: float | None = None
    left_out_tokens: int | None = None
    message_id: str | None = None
    """Of a note: the message that it comes from."""
    excerpt: str | None = None
    """With `explain`: its first 300 characters."""


class LeftOut(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A piece that is not shown."""

    id: str
    section: str
    tokens: int
    reason: str
    index: int | None = None
    """With `explain`: log index that it is known from."""
    excerpt: str | None = None
    """With `explain`: its first 300 characters."""


class ContextExplained(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """How a context came about."""

    query: str | None = None
    """The query that memories are searched by; null: there is none."""
    candidates: "list[CandidateExplained]" = []
    """Best first."""
    search: "ScopeExplained | None" = None
    took_ms: dict[str, float] = {}
    """`read` of the session, `search`, `pack`."""


class CandidateExplained(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A message that the search offered as a memory."""

    id: str
    session_id: str
    role: Role | None = None
    timestamp: str | None = None
    index: int | None = None
    excerpt: str = ""
    """Its first 300 characters."""
    outcome: str
    """`memory`: shown as one; `conversation`: the conversation shows it; `asked`: it is the question; `repeats`: a
    shown message says the same; `threshold`: too dissimilar; `unrelated`: it has nothing to do with the question
    (`fit`); `top_k`: there are as many memories as asked for; `budget`: it did not fit."""
    reason: str = "match"
    """Why it was offered. `match`: it matches the question; `request`, `answer`, `follow_up`: it is what led to
    `anchor`, a result of it, or the user's next message; `ending`: its conversation ended with it; `later`: the user
    said it after `anchor`, and it resembles that; `time`: it is of the time that the question names;
    `previous_conversation`: it is the end of the user's previous one."""
    anchor: "MessageReference | None" = None
    tokens: int
    """What it costs as a memory, its line included."""
    tokens_left: int
    """Of the budget, when all was packed."""
    score: float
    fit: float | None = None
    """How much it has to do with the question, by meaning and by the rare words that both have: below 1 hardly
    anything, above 3 surely something; null if it was not among the best hits."""
    search: "HitExplained | None" = None


class MessageReference(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A message of some session."""

    id: str
    session_id: str


class HitExplained(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The reasons for the rank of a hit."""

    rank: int
    """1: the best of the rows that fit the filter."""
    similarity: float | None = None
    """Cosine of query and text; null without vectors."""
    evidence: dict[str, float] = {}
    """BM25 of the message (`row`), what its reply lends it (`reply`), what it gains or loses by the turns of `talk`
    around it, BM25 of its `episode`."""
    lifts: dict[str, float] = {}
    """What each stage adds to `total`, in deviations: the fused `lexical` and `dense` scores, then the cues, 0 where
    the query or the message gives none; of the first ten also what the `reranker` adds, if there is one."""
    total: float
    """Their sum; `score` is its logistic."""


class ScopeExplained(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What was searched, and what became of it."""

    sessions: int
    """Searched together; all statistics are of them."""
    messages: int
    """That they hold."""
    filtered_out: int
    """Messages that do not fit the filter."""
    beyond_top_k: int
    """Messages that fit it, but are not among the best."""
    below_min_score: int
    """Of the best, those left out for their score."""
    took_ms: dict[str, float] = {}
    """`embed` by a remote embedder, `choose` of sessions, `load` of indexes, `filter`, `rank`, `fetch` of texts,
    `rerank`."""
    not_relevant: int = 0
    """Of the best, those that `relevant_only` left out."""
    sessions_left_out: int = 0
    """Not searched, as the scope is too wide."""
    messages_left_out: int = 0
    """That these hold."""
    chosen_by: str | None = None
    """What the others were chosen by: `nearest` messages, then `latest`; or `latest` alone."""


class ContextBody(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The parameters of `GET /context`, and what a URL cannot hold. `user_id` or `agent_id` is needed."""

    user_id: str | None = None
    agent_id: str | None = None
    query: str | None = None
    """What to recall."""
    max_tokens: int | None = None
    """The budget; default 8000."""
    similarity_threshold: float | None = None
    long_term_top_k: int | None = None
    """Most memories to include."""
    now: str | None = None
    """RFC 3339, with an offset."""
    today: bool | None = None
    explain: bool | None = None
    format: Format | None = None
    rerank: bool | None = None
    profile: bool | None = None
    without: "ContextWithout | None" = None
    turns: "ContextTurns | None" = None


class ContextWithout(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What the caller has already. It is left out before the budget is spent; unknown ids are ignored."""

    sessions: list[str] | None = None
    """All messages of these sessions."""
    messages: "list[ExcludedMessage] | None" = None
    facts: list[str] | None = None
    statements: list[str] | None = None


class ExcludedMessage(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A message of a session."""

    session_id: str
    id: str


class ContextTurns(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Asks for memories as whole turns, each a prompt with its final answer."""

    count: int | None = 2
    """Most turns to include."""
    strict: bool | None = False
    """True: only turns that are clearly related."""


class OwnersQuery(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What to look for, and in whose sessions: `user_id`, `agent_id` or `everybody` is needed."""

    query: str
    """Not blank; at most 256 KiB in UTF-8."""
    top_k: int | None = 10
    now: str | None = None
    """What `last week` in the query is relative to; else the clock."""
    filter: "Filter | None" = None
    min_score: float | None = None
    explain: bool | None = False
    repeats: bool | None = False
    """True: also what says the same as a later message, maybe with other numbers."""
    relevant_only: bool | None = False
    """True: without hits that have nothing to do with the query, so there may be none."""
    rerank: bool | None = True
    """False: without the node's reranker, which takes time."""
    user_id: str | None = None
    agent_id: str | None = None
    everybody: bool | None = None
    """All sessions that the key may read."""


class Filter(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What a message must be to be found; everything that is given must hold.

    A comparison has fields and what to compare them with: `role`, `name`, `timestamp`, `agent_id`, `user_id`,
    `session_id`, or `metadata.` and a key.
    """

    and_: "list[Filter] | None" = field(name="and", default=None)
    or_: "list[Filter] | None" = field(name="or", default=None)
    not_: "Filter | None" = field(name="not", default=None)
    eq: dict[str, str | int | float | bool | None] | None = None
    """Equal, and of the same type."""
    ne: dict[str, str | int | float | bool | None] | None = None
    """Not equal; holds also where there is no such key."""
    gt: dict[str, str | int | float] | None = None
    """Greater: numbers among numbers, texts among texts."""
    gte: dict[str, str | int | float] | None = None
    lt: dict[str, str | int | float] | None = None
    lte: dict[str, str | int | float] | None = None
    in_: dict[str, list[str | int | float | bool | None]] | None = field(name="in", default=None)
    contains: dict[str, str | int | float | bool] | None = None
    """A text that has this one in it, case included, or a list that has this item."""
    after: str | None = None
    """Later than this."""
    before: str | None = None
    """Earlier than this."""
    roles: list[Role] | None = None
    since: str | None = None
    """At this time or later."""
    until: str | None = None
    """The same as `before`."""
    metadata: dict[str, str | int | float | bool | None] | None = None
    """Labels that must have these values."""


class SearchResults(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Hits, best first."""

    results: "list[HitView]" = []
    degraded: bool = False
    """No vectors could be used: words and time alone decided."""
    sessions_left_out: int = 0
    """Sessions not searched, as the scope is too wide."""
    explain: "ScopeExplained | None" = None

    def __iter__(self) -> Iterator["HitView"]:
        return iter(self.results)

    def __len__(self) -> int:
        return len(self.results)

    @overload
    def __getitem__(self, position: int) -> "HitView": ...
    @overload
    def __getitem__(self, position: slice) -> "list[HitView]": ...
    def __getitem__(self, position: int | slice) -> "HitView | list[HitView]":
        return self.results[position]

    def __str__(self) -> str:
        return display.hits_as_text(self.results)

    def _repr_pretty_(self, printer: display.Printer, _cycle: bool) -> None:  # noqa: FBT001 - IPython's signature
        printer.text(str(self))

    def _repr_html_(self) -> str:
        return display.hits_as_html([display.message_columns(hit) for hit in self.results])


class HitView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A message that was found."""

    text: str
    score: float
    id: str
    session_id: str
    role: Role
    timestamp: str
    index: int
    times: int = 1
    """How often this was said, maybe with other numbers; the latest is shown."""
    explain: "HitExplained | None" = None

    def __str__(self) -> str:
        return display.message_as_text(self)

    def _repr_pretty_(self, printer: display.Printer, _cycle: bool) -> None:  # noqa: FBT001 - IPython's signature
        printer.text(str(self))


class SearchQuery(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What to look for."""

    query: str
    """Not blank; at most 256 KiB in UTF-8."""
    top_k: int | None = 10
    now: str | None = None
    """What `last week` in the query is relative to; else the clock."""
    filter: "Filter | None" = None
    min_score: float | None = None
    explain: bool | None = False
    repeats: bool | None = False
    """True: also what says the same as a later message, maybe with other numbers."""
    relevant_only: bool | None = False
    """True: without hits that have nothing to do with the query, so there may be none."""
    rerank: bool | None = True
    """False: without the node's reranker, which takes time."""
    scope: Scope | None = "session"


class DocumentsDifferenceView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What changed in a namespace after one log index, up to another."""

    namespace: list[str] = []
    from_index: int
    to_index: int
    from_at: str | None = None
    """When it was; null: before the first entry."""
    to_at: str | None = None
    changed: "list[ChangedDocument]" = []
    deleted: "list[DeletedDocument]" = []


class ChangedDocument(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A document that was added, or has another value."""

    key: str
    index: int
    value: dict[str, Any] | None = None
    """Null: that version is not kept any more."""
    index_before: int | None = None
    """The version before; null: it did not exist."""
    value_before: dict[str, Any] | None = None
    """Null: it did not exist, or is not kept any more."""


class DeletedDocument(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A document that was deleted; what it was is forgotten."""

    record: str
    """A hash of its key, as events have it."""
    index: int
    """Log index of the deletion."""


class EventHistory(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A page of a session's events, in log order or the latest first."""

    events: "list[EventView]" = []
    next_cursor: str | None = None
    previous_cursor: str | None = None
    """The page before this one, in the same order; null: it is the first."""


class EventView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """An event. Its type determines which fields it has."""

    index: int
    """Log index of its entry."""
    position: int
    """Its index among the events of the entry."""
    type: str
    at: str
    session_id: str
    """Empty: it is about a `namespace` of documents, or about what is kept of a user beside the sessions."""
    namespace: list[str] | None = None
    """The labels of a namespace of documents."""
    refused: bool = False
    """With include=refused: it changed nothing."""
    agent_id: str | None = None
    user_id: str | None = None
    message_id: str | None = None
    fact_id: str | None = None
    summary_id: str | None = None
    message_ids: list[str] | None = None
    """What was summarized."""
    role: Role | None = None
    name: str | None = None
    text: str | None = None
    tokens: int | None = None
    occurred_at: str | None = None
    """The client's own time for a message."""
    metadata: dict[str, str | int | float | bool | list[str | int | float | bool] | None] | None = None
    data: Any = None
    """What the client attached to a message."""
    original: Any = None
    """Fields of a message as the client sent them."""
    utc_offset_min: int | None = None
    """Minutes that `occurred_at` was ahead of UTC."""
    source_index: int | None = None
    """Entry of the message, or of the last one that was summarized; 0: this one."""
    model: str | None = None
    dimension: int | None = None
    chunks: "list[ChunkView] | None" = None
    visibility: str | None = None
    work: str | None = None
    error: str | None = None
    attempts: int | None = None
    prompt_version: str | None = None
    collection: str | None = None
    """Of a record: `knowledge` has what was stated; a document has none."""
    key: str | None = None
    """Of a document or another record."""
    record: str | None = None
    """Hash of collection and key: what the deletion of a record has in their place."""
    value: dict[str, Any] | None = None
    """Of a record; an old one can be missing: it is not kept."""
    paths: list[str] | None = None
    """The parts of the value that a search looks at."""
    expires_at: str | None = None
    expected_index: int | None = None
    """The required version; 0: it had to be new."""
    last_index: int | None = None
    """The last entry that changed a session which expired."""
    user_digest: str | None = None
    """Of a forgotten user: a hash of the id."""


class ChunkView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The part of a text that a vector stands for: the characters from `start` to before `end`."""

    start: int
    end: int
    vector: bytes | None = None
    """With include=vectors: float16, little-endian, in Base64."""


class NewDocument(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The new state of a document."""

    value: dict[str, Any] = {}
    """A JSON object of at most 256 KiB."""
    index: list[str] | bool | None = None
    """The parts that a search finds it by, as `a.b`, `a[0]`, `a[*].b`; false: none; else all its texts."""
    expires_in_s: float | None = None
    """Seconds after which it is forgotten."""
    user_id: str | None = None
    """The owner of the namespace, if this write creates it."""
    agent_id: str | None = None


class DocumentView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A document."""

    namespace: list[str] = []
    key: str
    value: dict[str, Any] = {}
    index: int
    """Its version: the log index of its last change."""
    created_at: str
    updated_at: str
    expires_at: str | None = None
    ttl_s: float | None = None
    """`expires_in_s` of the last put or touch."""


class DocumentsQuery(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Which documents to find."""

    prefix: list[str] = []
    """The first labels; none: every namespace."""
    query: str | None = None
    """A question; without one those that changed last."""
    filter: "DocumentFilter | None" = None
    limit: int = 10
    offset: int = 0
    user_id: str | None = None
    """Leaves out namespaces that have another owner."""
    agent_id: str | None = None
    """Leaves out namespaces that have another owner."""


class DocumentFilter(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What the value of a document must be to be found; everything that is given must hold.

    A comparison has paths into the value and what to compare them with: any JSON for `eq`, `ne` and `in`.
    """

    and_: "list[DocumentFilter] | None" = field(name="and", default=None)
    or_: "list[DocumentFilter] | None" = field(name="or", default=None)
    not_: "DocumentFilter | None" = field(name="not", default=None)
    eq: dict[str, Any] | None = None
    ne: dict[str, Any] | None = None
    gt: dict[str, str | int | float] | None = None
    gte: dict[str, str | int | float] | None = None
    lt: dict[str, str | int | float] | None = None
    lte: dict[str, str | int | float] | None = None
    in_: dict[str, list[Any]] | None = field(name="in", default=None)
    contains: dict[str, Any] | None = None
    """A text with this in it, or a list with this item."""
    icontains: dict[str, str] | None = None
    """A text with this in it, ignoring case."""


class DocumentResults(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Documents, best first, or the last changed first."""

    results: "list[DocumentHitView]" = []
    namespaces_left_out: int = 0
    """Not searched, because there are too many documents."""

    def __iter__(self) -> Iterator["DocumentHitView"]:
        return iter(self.results)

    def __len__(self) -> int:
        return len(self.results)

    @overload
    def __getitem__(self, position: int) -> "DocumentHitView": ...
    @overload
    def __getitem__(self, position: slice) -> "list[DocumentHitView]": ...
    def __getitem__(self, position: int | slice) -> "DocumentHitView | list[DocumentHitView]":
        return self.results[position]

    def __str__(self) -> str:
        return display.hits_as_text(self.results)

    def _repr_pretty_(self, printer: display.Printer, _cycle: bool) -> None:  # noqa: FBT001 - IPython's signature
        printer.text(str(self))

    def _repr_html_(self) -> str:
        return display.hits_as_html([display.document_columns(hit) for hit in self.results])


class DocumentHitView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A document that was found."""

    namespace: list[str] = []
    key: str
    value: dict[str, Any] = {}
    index: int
    """Its version: the log index of its last change."""
    created_at: str
    updated_at: str
    expires_at: str | None = None
    ttl_s: float | None = None
    """`expires_in_s` of the last put or touch."""
    score: float | None = None
    """How well it fits, between 0 and 1; only with a query."""

    def __str__(self) -> str:
        return display.document_as_text(self)

    def _repr_pretty_(self, printer: display.Printer, _cycle: bool) -> None:  # noqa: FBT001 - IPython's signature
        printer.text(str(self))


class NamespaceList(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A page of namespaces, in order."""

    namespaces: list[list[str]] = []
    next_cursor: str | None = None


class DocumentOps(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The operations of one request: reads see the state before its writes."""

    ops: "list[DocumentOp]" = []


class DocumentOp(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One operation of a batch: exactly one field is set."""

    get: "DocumentName | None" = None
    put: "PutOp | None" = None
    delete: "DeleteOp | None" = None
    touch: "TouchOp | None" = None
    search: "DocumentsQuery | None" = None
    namespaces: "NamespacesQuery | None" = None


class DocumentName(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Identifies a document."""

    namespace: list[str] = []
    """1 to 16 labels without dots."""
    key: str
    user_id: str | None = None
    """Refused with `session_conflict` if the namespace has another owner."""
    agent_id: str | None = None
    """Refused with `session_conflict` if the namespace has another owner."""


class PutOp(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Give a document a value."""

    value: dict[str, Any] = {}
    """A JSON object of at most 256 KiB."""
    index: list[str] | bool | None = None
    """The parts that a search finds it by, as `a.b`, `a[0]`, `a[*].b`; false: none; else all its texts."""
    expires_in_s: float | None = None
    """Seconds after which it is forgotten."""
    user_id: str | None = None
    """The owner of the namespace, if this write creates it."""
    agent_id: str | None = None
    namespace: list[str] = []
    """1 to 16 labels without dots."""
    key: str
    if_index: int | None = None
    """The required version; 0: it must not exist."""


class DeleteOp(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Forget a document with all its versions."""

    namespace: list[str] = []
    """1 to 16 labels without dots."""
    key: str
    user_id: str | None = None
    """Refused with `session_conflict` if the namespace has another owner."""
    agent_id: str | None = None
    """Refused with `session_conflict` if the namespace has another owner."""
    if_index: int | None = None
    """The required version; 0: it must not exist."""


class TouchOp(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Give a document that expires a new expiry; its version and `updated_at` stay."""

    namespace: list[str] = []
    """1 to 16 labels without dots."""
    key: str
    user_id: str | None = None
    """Refused with `session_conflict` if the namespace has another owner."""
    agent_id: str | None = None
    """Refused with `session_conflict` if the namespace has another owner."""
    expires_in_s: float
    """Seconds after which it is forgotten."""


class NamespacesQuery(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Which namespaces to list; `*` stands for any label."""

    prefix: list[str] = []
    suffix: list[str] = []
    max_depth: int | None = None
    """Cut to so many labels, each once."""
    limit: int = 100
    offset: int = 0
    user_id: str | None = None
    """Leaves out namespaces that have another owner."""
    agent_id: str | None = None
    """Leaves out namespaces that have another owner."""


class DocumentsDone(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The results, in the order of the operations."""

    results: "list[OpResult]" = []


class OpResult(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The result of one operation."""

    index: int | None = None
    """Of put and touch: the version; of delete: the log index."""
    document: "DocumentView | None" = None
    """Of get; null: there is none."""
    results: "list[DocumentHitView] | None" = None
    """Of search."""
    namespaces: list[list[str]] | None = None
    problem: "OpProblem | None" = None


class OpProblem(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Why an operation was refused."""

    code: str
    detail: str


class FoundFacts(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Facts of many sessions."""

    facts: "list[FoundFact]" = []


class FoundFact(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A pinned fact, and whose it is."""

    id: str
    fact: str
    tokens: int
    index: int
    pinned_at: str
    session_id: str | None = None
    """Null: it was kept for the user, not in a conversation."""
    user_id: str | None = None
    agent_id: str | None = None


class NewFact(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A fact to pin."""

    fact: str
    """Not blank; at most 256 KiB in UTF-8."""
    id: str | None = None
    session: "SessionIfNew | None" = None
    replaces: str | None = None
    """Id of the fact that is taken out in the same step; may be that of `id`."""


class FactList(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A session's facts in the order of pinning."""

    facts: "list[FactView]" = []


class NewStatements(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Statements to record together: all of them or none."""

    statements: "list[NewStatement]" = []
    session: "SessionIfNew | None" = None


class NewStatement(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Something that is true, or was: `subject` `relation` `object`, as in `user` `lives_in` `Porto`."""

    subject: str | None = ""
    """Empty or `user`: the user."""
    relation: str
    object: str
    replaces: bool | None = None
    """There is one object at a time: this one ends what was said before with the same subject and relation. Left out:
    true for `lives_in`, `works_at`, `works_as`, `named`, `age`, `birthday`, `married_to`, `email`, `phone` and
    `address`."""
    valid_from: str | None = None
    """Left out: when its message was said, else now."""
    valid_to: str | None = None
    """The first moment at which it is no longer true."""
    id: str | None = None
    """A later statement with the same id corrects this one."""
    message_id: str | None = None
    """Its source message."""
    session_id: str | None = None
    """Of a statement about a user: the session of that message."""


class StatementsDone(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The results, in the order of the statements."""

    statements: "list[StatementDone]" = []


class StatementDone(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The result of recording a statement."""

    id: str
    index: int
    status: str
    ended: list[str] = []
    """Objects that are no longer current."""
    beside: list[str] = []
    """Other objects of the same subject and relation that are current, too."""
    warning: str | None = None
    """`beside` is not empty, and `replaces` was omitted."""


class KnowledgeView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The knowledge of a session, as a graph."""

    session_id: str
    entities: "list[EntityView]" = []
    edges: "list[EdgeView]" = []
    next_cursor: str | None = None


class NewUserStatements(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Statements about a user to record together: all of them or none."""

    statements: "list[NewStatement]" = []


class UserKnowledgeView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What is known of a user, whatever the conversation."""

    user_id: str
    entities: "list[EntityView]" = []
    edges: "list[EdgeView]" = []
    next_cursor: str | None = None


class NoteList(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A page of notes, the last one recorded first."""

    notes: "list[NoteView]" = []
    next_cursor: str | None = None


class NoteView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A fact about the user that a model has noted from one message."""

    id: str
    text: str
    kind: str
    quote: str
    """The words of the message that say it."""
    session_id: str
    message_id: str
    timestamp: str
    """When the message was said."""
    index: int
    replaces: "list[ReplacedNote]" = []
    """Earlier notes that are no longer true because of it."""
    replaced_by: str | None = None
    """Null: the note is current."""
    by: str
    """`client`: its text was corrected."""
    model: str
    trusted: bool
    """False: the model failed its check, so the note is in no context."""


class ReplacedNote(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A note that another one has replaced."""

    id: str
    text: str


class NoteCorrection(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What to change in a note; omitted fields stay."""

    text: str | None = None
    kind: str | None = None
    replaces: str | None = None
    """The earlier note that it replaces; null: none."""


class LearningStatus(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The state of learning for a tenant."""

    model: str | None = None
    """Null: the node has no chat model, and learns nothing."""
    check: "ModelCheckView | None" = None
    enabled: bool
    instructions: str
    excluded_kinds: list[str] = []
    tokens_today: int
    tokens_per_day: int | None = None
    pending_messages: int | None = None
    """New ones that wait; only the leader knows."""
    waiting_for: str | None = None
    """Why nothing can be read at the moment; only the leader knows."""


class ModelCheckView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The result of the model's check."""

    status: str
    """`failed`: its notes are listed, but in no context."""
    points: int | None = None
    """For missed and wrong notes."""
    points_max: int


class LearningSettingsChange(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What a tenant wants learned; omitted fields stay."""

    enabled: bool | None = None
    instructions: str | None = None
    """For the model, after its rules."""
    excluded_kinds: list[str] | None = None
    """Notes of these kinds are not recorded."""


class LearningProgress(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What a request to learn has achieved, and what is left."""

    notes: "list[NoteView]" = []
    """Those recorded meanwhile, oldest first; 1 000 at most."""
    pending_messages: int
    """User messages that are still unread: repeat to go on."""
    estimated_calls: int
    """To read those."""
    estimated_tokens: int
    waiting_for: str | None = None
    """Why nothing can be read at the moment."""


class Question(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A question about a user's memory."""

    question: str
    max_tokens: int = 4000
    """Of the context that the model reads."""
    now: str | None = None
    """What `last week` is relative to; else the clock."""


class AnswerView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A model's answer from memory."""

    answer: str
    """Empty if memory had nothing to read."""
    supported: bool
    """Whether it has a valid citation; else do not rely on it."""
    citations: "list[CitationView]" = []
    usage: "TokenUsageView"


class CitationView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Words of the memory that an answer rests on."""

    quote: str
    """Checked to be in the cited item."""
    section: str
    """Of the context."""
    id: str
    """Of the message, note, fact, statement or summary."""
    session_id: str | None = None
    """Null: of all conversations of the user."""
    message_id: str | None = None
    """The message, or the one that a note comes from."""
    timestamp: str


class TokenUsageView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The tokens of a call of the model."""

    input_tokens: int
    output_tokens: int


class SessionQuestion(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A question about a session's memory."""

    question: str
    max_tokens: int = 4000
    """Of the context that the model reads."""
    now: str | None = None
    """What `last week` is relative to; else the clock."""
    scope: Scope = "session"
    """Whose sessions memories come from."""


class SummaryList(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A page of summaries."""

    summaries: "list[SummaryView]" = []
    next_cursor: str | None = None


class SummaryView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A summary. Its messages can still be listed and found; only the conversation of a context shows it instead."""

    id: str
    text: str
    tokens: int
    created_at: str
    created_at_index: int
    consumed_message_ids: list[str] = []
    """The messages it stands for, which follow one another."""
    consumed_count: int
    first_timestamp: str
    """`timestamp` of the first of them."""
    last_timestamp: str
    model: str
    prompt_version: str


class Consolidate(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """How to summarize."""

    again: bool = False
    """Also replace the existing summaries, as after a change of the summarizer."""


class Consolidation(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A session is being summarized."""

    status: str
    messages: int
    """How many messages are to be summarized, as of now."""


class JobView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The job that runs on this node, or the last one of this kind."""

    what: str | None = None
    """What is done."""
    state: str
    """None: there was none yet."""
    step: str
    done: int
    total: int
    """Of the step: entries, rows or sessions."""
    started_at: str | None = None
    ended_at: str | None = None
    index: int
    """The log entry that the comparison reached."""
    findings: "list[FindingView]" = []
    """The differences; empty with `done`: everything matches."""
    notes: list[str] = []
    """What was not compared, and why; errors of unavailable stores."""
    error: str | None = None
    """Why it failed."""


class FindingView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The first key that differs in a read model."""

    projection: str
    model: str
    """The read model."""
    session_id: str | None = None
    key: str
    """The key within the session; empty: the session itself."""
    index: int
    """The log entry that set the expected value; 0: no single one."""
    what: str


class RebuildWanted(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Which projection to drop and rebuild."""

    what: str
    """`all`: one after the other, redis only where there is one."""


class ReembedWanted(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The embedder to switch to. The API key of its server belongs in the settings of the nodes, never here."""

    embedder: str
    model: str | None = None
    """For `openai`: a model of the server."""
    dimension: int | None = None
    """Length of a vector; optional for OpenAI's own models."""
    base_url: str | None = None
    """For `openai`: another server than OPENAI_BASE_URL, of ENGRAM_EMBEDDER_HOSTS; it is sent no key."""


class MoveView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The progress of a re-embedding, as this node sees it."""

    state: str
    """None: no re-embedding since the node started."""
    model: str
    """The model for new and re-embedded messages."""
    dimension: int
    others: list[str] = []
    """Models whose vectors are still stored and searched."""
    done: int
    """Messages with vectors of the model."""
    total: int
    """Messages with vectors."""
    refused: int
    """Messages that the model refuses: they keep their old vectors."""
    error: str | None = None
    """Why it is paused; it resumes by itself."""


class Imported(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The result of an import. Events are counted, except those of refused lines."""

    last_line: int
    """All lines up to this one were imported or refused."""
    entries: int
    """Lines with events."""
    recorded: int
    """Events that are new here."""
    there: int
    """Events that were already here."""
    forgotten: int
    """Events of what was deleted here since."""
    left_out: int
    """Vectors of another model, a worker's failures, deletions of what is not here."""
    unwanted: int
    """Deletions, with `deletions=skip`."""
    refused: int
    """Lines left out, with `on_conflict=skip`."""
    refusals: "list[ImportRefusal]" = []
    """The first 100 of them."""
    index: int | None = None
    """The last log entry written; null: none was."""


class ImportRefusal(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A line that was left out."""

    line: int
    session_id: str
    code: str
    detail: str


class RecallList(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Recalls, newest first."""

    recalls: "list[RecallView]" = []


class RecallView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A context or a search that this node served. Repeated with `as_of` and `now`, it gives the same result, less what was forgotten."""

    request_id: str
    """`X-Request-ID` of the response."""
    at: str
    kind: str
    session_id: str | None = None
    """Null: it was asked of a user or an agent."""
    query: str | None = None
    """Its first 8 000 characters; null: the user's last message."""
    meant: str | None = None
    """The query, or the user's last message if none was sent."""
    parameters: dict[str, str | int | float | bool | None] = {}
    """The other parameters of the request."""
    index: int
    """The log index that it read at: a value for `as_of`."""
    now: str
    tokens: int | None = None
    """Of a context."""
    results: int
    """Pieces of the context, or messages found."""
    took_ms: float
    trace_id: str | None = None
    """Null: the node makes no traces."""


class EventPage(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A page of the log as it was at `index`. Where `next_cursor` is null, the next events are after `index`."""

    events: "list[EventView]" = []
    next_cursor: str | None = None
    index: int


class ClusterView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The cluster, as one node knows it."""

    node_id: int
    cluster_id: str | None = None
    """Null until the node belongs to one."""
    role: str
    leader_id: int | None = None
    """Null while none is known."""
    term: int
    commit_index: int
    last_log_index: int
    last_applied_index: int
    """What reads here see."""
    base_index: int
    """A follower that lacks entries up to this one gets a snapshot."""
    is_joint: bool
    """A change of the membership is under way."""
    members: "list[ClusterMember]" = []
    refusals: "list[Refused]" = []
    digests: "DigestsView | None" = None
    trouble: str | None = None
    """Why this node cannot take part, and what to do; null: it can."""
    elections: "list[ElectionView]" = []
    """The last 20 that this node has seen since it started, the latest first."""


class ClusterMember(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A member of the cluster; what only the leader knows is null elsewhere."""

    id: int
    addr: str
    http_addr: str | None = None
    voter: bool
    """Else a learner."""
    last_log_index: int | None = None
    """Up to here its log is the leader's, on its disk."""
    active: bool | None = None
    """The leader heard from it recently."""
    state: str | None = None
    """How the leader replicates to it: probe, replicate or snapshot."""
    away: str | None = None
    """Why this node has no connection to it; null: it has one."""
    digest_index: int | None = None
    """Where it last took digests of its read models; null: not known here."""
    agrees: bool | None = None
    """Its read models are this node's; null: not known, or the digests are of different indexes."""


class Refused(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A node that this one cannot connect to, because one of the two rejects the other."""

    node_id: int
    reason: str


class DigestsView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What this node's read models were at one index: equal on every node whose digests are of the same index."""

    index: int
    models: dict[str, str] = {}
    """SHA-256 by the name of the read model."""


class ElectionView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """An election whose outcome a node has seen."""

    term: int
    leader_id: int
    at: str
    """When it saw that."""


class NewLearner(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A node to add, at any address; the other nodes need no configuration for it."""

    node_id: int
    addr: str
    """Its Raft address for the other nodes: host:port."""
    http_addr: str | None = None
    """Its address for clients; by default the one it advertises."""


class Membership(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The new set of voters."""

    members: list[int] = []
    """Members already, as voters or learners."""
    retain: bool = False
    """Voters left out stay as learners."""
    remove: list[int] = []
    """Learners to remove besides."""


class Transfer(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The node to transfer leadership to."""

    node_id: int | None = None
    """A voter; by default the most up-to-date one."""


class Transferred(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The new leader."""

    leader_id: int


class SnapshotTaken(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Where the log begins for a new follower."""

    base_index: int


class NewKey(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A key to create."""

    name: str
    """A human-readable label: who uses it."""
    rights: list[str] = []
    user_id: str | None = None
    """It sees and creates sessions of this user only."""
    agent_id: str | None = None
    """It sees and creates sessions of this agent only."""
    session_prefix: str | None = None
    """It sees and creates only sessions whose ids begin like this."""
    expires_at: str | None = None
    """RFC 3339, with an offset."""


class KeyMadeView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A new key."""

    id: str
    name: str
    tenant: str
    rights: list[str] = []
    user_id: str | None = None
    agent_id: str | None = None
    session_prefix: str | None = None
    made_at: str
    expires_at: str | None = None
    revoked: bool
    last_used: str | None = None
    """The day, UTC; null: never."""
    key: str
    """The key itself: it is not shown again."""


class KeyList(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The keys of a tenant, in order of creation."""

    keys: "list[KeyView]" = []


class KeyView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A key, without its secret."""

    id: str
    name: str
    tenant: str
    rights: list[str] = []
    user_id: str | None = None
    agent_id: str | None = None
    session_prefix: str | None = None
    made_at: str
    expires_at: str | None = None
    revoked: bool
    last_used: str | None = None
    """The day, UTC; null: never."""


class Rotation(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """How to rotate a key."""

    overlap_s: int = 86400
    """How long both keys are valid."""


class Me(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The caller, and what the request's key may do."""

    mode: str
    """Open: the node requires no keys."""
    tenant: str
    rights: list[str] = []
    key: "KeyView | None" = None
    user_id: str | None = None
    """The user that the key or token is limited to."""
    agent_id: str | None = None
    session_prefix: str | None = None
    expires_at: str | None = None


class TenantList(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A page of tenants, in order of creation."""

    tenants: "list[TenantView]" = []
    next_cursor: str | None = None


class TenantView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A tenant, with its usage and its quotas."""

    name: str
    made_at: str | None = None
    """Null for the default tenant."""
    sessions: int
    messages: int
    bytes: int
    """Of the text of its messages, in UTF-8."""
    keys: int
    """Valid keys."""
    limits: "Quotas"
    deleted: bool
    """It is closed, and its remaining data is being deleted."""


class Quotas(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The quotas of a tenant; null: no limit."""

    requests_per_s: int | None = None
    """Of each node."""
    messages: int | None = None
    bytes: int | None = None
    """Of the text of its messages, in UTF-8."""
    sessions: int | None = None
    keys: int | None = 1000
    """Valid keys."""


class UserList(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A page of users, in no particular order."""

    users: "list[ListedUser]" = []
    next_cursor: str | None = None


class ListedUser(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A user in a list."""

    user_id: str


class UserView(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A user."""

    user_id: str
    created_at: str
    """When the first of what is kept was written."""
    updated_at: str
    counts: "UserCounts"


class UserCounts(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """How much is kept of a user."""

    sessions: int
    """Conversations."""
    messages: int
    facts: int
    """Those of the user, and those of the sessions."""
    documents: int
    """In namespaces that belong to the user."""


class UserGone(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What was forgotten with a user."""

    sessions: list[str] = []
    """Ids of the sessions that were ended; 10 000 at most."""
    session_count: int
    """How many sessions were ended."""
    namespaces: list[list[str]] = []
    """Namespaces of documents that were deleted, each by its labels; 10 000 at most."""
    keys: list[str] = []
    """Ids of the keys that were revoked: they were for this user only."""


class UserFact(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A fact to keep about a user."""

    fact: str
    """Not blank; at most 256 KiB in UTF-8."""
    id: str | None = None
    replaces: str | None = None
    """Id of the fact that is taken out in the same step; may be that of `id`."""


class Problem(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What went wrong: RFC 9457 problem details."""

    type: str
    title: str
    status: int
    detail: str
    """Names the field, its value and the limit."""
    code: str
    """Stable: made for programs."""
    request_id: str
    dependencies: "list[DependencyView]" = []
    """With `not_ready` of GET /ready."""
