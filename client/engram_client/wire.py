# Made from a node's OpenAPI document by tools/client_wire.py: change it there.
# ruff: noqa: RUF012 - msgspec copies an empty default for each instance
"""What goes over the wire: requests and answers.

Fields that a newer node adds are ignored, and those that an older one lacks are empty where that says something.
"""

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, Literal, overload

from msgspec import field

from engram_client import display
from engram_client.results import Result

if TYPE_CHECKING:
    Consistency = Literal["linearizable", "local"]
    Format = Literal["block", "text"]
    Order = Literal["asc", "desc"]
    Role = Literal["assistant", "system", "tool", "user"]
    Scope = Literal["agent", "session", "user"]
    Visibility = Literal["Private", "Shared"]
else:  # a newer node may say what this client does not know yet
    Consistency = Format = Order = Role = Scope = Visibility = str


class Login(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The credentials for a console login."""

    key: str
    """An API key or a token; after ten wrong ones in a minute the address gets 429 `too_many_tries`."""


class Health(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The process is alive."""

    status: str = "ok"
    """Always `ok`."""


class Ready(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The node can serve requests. `waiting`, returned only with `waiting=true`: it can once other nodes are up."""

    status: str
    """`waiting`, only with `waiting=true`: the node lacks nothing but a leader."""
    dependencies: "list[DependencyView]" = []
    """One entry per dependency; a 503 has the same list."""
    members: int | None = None
    """In a cluster: the number of its nodes."""


class DependencyView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The state of one dependency of the node."""

    name: str
    """The name of the dependency."""
    ready: bool
    """Whether it works."""
    required: bool
    """Whether the node needs it to be ready."""
    detail: str
    """Its state, for people."""


class EntityPage(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The relations of one entity."""

    entity_name: str
    """The name of the entity."""
    related: "list[RelatedView]" = []
    """Outgoing relations first, then incoming ones."""


class RelatedView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """An entity that another one is related to."""

    name: str
    """The name of the other entity."""
    entity_type: str
    """What kind of thing it is."""
    relationship_type: str
    """The relation, such as `lives_in`."""
    direction: str
    """`Outgoing`: the other entity is the object; `Incoming`: it is the subject."""
    valid_from: str
    """When it became true."""
    valid_to: str | None = None
    """When it stopped being true; null: no end is known."""
    current: bool
    """Whether it is true at `valid_at`."""


class PathView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The path from one entity to another: empty if they are the same, null if there is none."""

    from_: str = field(name="from")
    """The first entity."""
    to: str
    """The last entity."""
    path: "list[EdgeView] | None" = None
    """The fewest edges that connect them, at most 6."""


class EdgeView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A relation between two entities that is or was valid."""

    from_: str = field(name="from")
    """The subject."""
    relationship_type: str
    """The relation, such as `lives_in`."""
    to: str
    """The object."""
    id: str | None = None
    """The statement id of its first source; null if it was found in a message."""
    valid_from: str
    """When it became true."""
    valid_to: str | None = None
    """When it stopped being true; null: no end is known."""
    current: bool
    """Whether it is true at `valid_at`."""
    by: str
    """`client`: it was stated; `rules`: found in a message; `model`: from a note. The last two are forgotten with their
    message."""
    sources: "list[Source]" = []
    """The statements and messages that say it."""


class Source(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The source of an edge: a client's statement, or a message."""

    statement_id: str | None = None
    """The id to delete the statement by; null: the source is a message."""
    session_id: str | None = None
    """Null: it belongs to the user, not to a session."""
    message_id: str | None = None
    index: int
    timestamp: str
    """When the message was said, else when it was stated."""
    quote: str
    """The beginning of the message, or its words that say it."""


class KnowledgeExport(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A whole knowledge graph, without pages."""

    session_id: str
    """The session, or `global` for all shared sessions."""
    entities: "list[EntityView]" = []
    """The entities that the edges mention."""
    edges: "list[EdgeView]" = []
    """The statements, as edges between entities."""


class EntityView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """An entity that statements mention."""

    name: str
    """The name of the entity."""
    entity_type: str
    """What kind of thing it is."""
    attributes: dict[str, str] = {}
    """Always empty."""


class SharedKnowledgeView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The combined knowledge of all `Shared` sessions."""

    entities: "list[EntityView]" = []
    """The entities that the edges mention."""
    edges: "list[EdgeView]" = []
    """The statements, as edges between entities."""
    sessions_left_out: int = 0
    """Sessions that were not read, because only 200 000 messages are."""


class EntitySources(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The sessions that mention an entity."""

    entity_name: str
    """The name of the entity."""
    sources: list[str] = []
    """Ids of sessions, sorted."""


class ConflictList(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Where shared sessions disagree."""

    conflicts: "list[ConflictView]" = []
    """One per subject and relation."""


class ConflictView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Different objects for a subject and a relation that can have only one at a time."""

    from_: str = field(name="from")
    """The subject."""
    relationship_type: str
    """The relation, such as `lives_in`."""
    targets: list[str] = []
    """The different objects."""
    statements: "list[EdgeView]" = []
    """The statements that disagree."""


class NewSession(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A session to create."""

    session_id: str | None = None
    """Default: a generated id."""
    agent_id: str | None = None
    """The agent that owns the session."""
    user_id: str | None = None
    """The user who owns the session."""
    metadata: dict[str, str | int | float | bool | list[str | int | float | bool] | None] | None = None
    """Your own labels: texts, numbers, booleans, null, or lists of the first three; at most 64 keys and 16 KiB."""
    project: str | None = None
    """The project of the chat. It recalls the chats, facts and files of that project, and the user's general facts and
    files."""
    recall: bool | None = None
    """False: other chats recall nothing of it, and nothing is learned from it. It stays listed and searchable."""


class SessionMade(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The session's id; with `Prefer: return=representation` all of a `SessionView`."""

    session_id: str
    agent_id: str | None = None
    """The agent that owns the session."""
    user_id: str | None = None
    """The user who owns the session."""
    metadata: dict[str, str | int | float | bool | list[str | int | float | bool] | None] | None = None
    """The client's labels."""
    project: str | None = None
    """The project of the chat."""
    recall: bool | None = None
    """False: other chats recall nothing of it, and nothing is learned from it. It stays listed and searchable."""
    version: int | None = None
    """For `If-Match`: log index of the last change of its metadata, project, `recall` or owner."""
    visibility: Visibility | None = None
    """Whether the shared knowledge may use the session."""
    created_at: str | None = None
    """When it was created."""
    updated_at: str | None = None
    """The latest time of any change; an import keeps original times, so it may not advance this, and never sets it
    back."""
    index: int | None = None
    """Log index of its last change; it always grows."""
    counts: "Counts | None" = None
    """How much it holds."""
    pending: "Work | None" = None
    """Background work that is still to do."""
    abandoned: "GivenUp | None" = None
    """Background work that failed for good."""
    title: str | None = None
    """With `preview`: `title` of the metadata, else the user's first sentence that is no greeting and not private, with
    secrets masked."""
    last: "LastSaid | None" = None
    """With `preview`: the latest message."""


class SessionView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A session."""

    session_id: str
    agent_id: str | None = None
    """The agent that owns the session."""
    user_id: str | None = None
    """The user who owns the session."""
    metadata: dict[str, str | int | float | bool | list[str | int | float | bool] | None] = {}
    """The client's labels."""
    project: str | None = None
    """The project of the chat."""
    recall: bool
    """False: other chats recall nothing of it, and nothing is learned from it. It stays listed and searchable."""
    version: int
    """For `If-Match`: log index of the last change of its metadata, project, `recall` or owner."""
    visibility: Visibility
    """Whether the shared knowledge may use the session."""
    created_at: str
    """When it was created."""
    updated_at: str
    """The latest time of any change; an import keeps original times, so it may not advance this, and never sets it
    back."""
    index: int
    """Log index of its last change; it always grows."""
    counts: "Counts"
    """How much it holds."""
    pending: "Work"
    """Background work that is still to do."""
    abandoned: "GivenUp"
    """Background work that failed for good."""
    title: str | None = None
    """With `preview`: `title` of the metadata, else the user's first sentence that is no greeting and not private, with
    secrets masked."""
    last: "LastSaid | None" = None
    """With `preview`: the latest message."""


class Counts(Result, frozen=True, kw_only=True, omit_defaults=True):
    """How much a session holds."""

    messages: int
    """The number of messages."""
    facts: int
    """The number of pinned facts."""
    tokens: int
    """The tokens of all messages."""
    summaries: int
    """The number of summaries."""
    summarized_messages: int
    """The messages that summaries cover."""


class Work(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Messages that wait for background work."""

    embedding: int
    """Messages that wait for their vectors."""


class GivenUp(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Background work that was abandoned; the reason is in the session's history, as `WorkAbandoned`."""

    embedding: int
    """Messages without vectors."""
    summary: int
    """1: the conversation could not be summarized."""


class LastSaid(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The latest message of a session, as a preview."""

    role: Role
    """Who wrote the message."""
    name: str | None = None
    """The speaker."""
    text: str
    """Its first 200 characters, in one line."""
    timestamp: str
    """When the message was said: the client's time, else when it was stored."""


class SessionList(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A page of sessions."""

    sessions: "list[SessionView]" = []
    """The sessions on this page."""
    next_cursor: str | None = None
    """Pass it as `cursor` to get the next page; null on the last page."""


class Outline(Result, frozen=True, kw_only=True, omit_defaults=True):
    """An overview of a session: sampled messages, and marks for other events."""

    messages: int
    """The number of messages in the session."""
    points: "list[OutlinePoint]" = []
    """At most `parts` messages, evenly spaced."""
    marks: "list[OutlineMark]" = []
    """Pinned facts, summaries and deletions: at most one of each kind per part."""


class OutlinePoint(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A message of a session, and its position."""

    id: str
    """The message's id."""
    role: Role
    """Who wrote the message."""
    tokens: int
    """The length of its text in cl100k_base tokens."""
    position: int
    """How many messages were said before it, deleted ones included."""
    index: int
    """Log index at which it was added: a value for `as_of`."""
    timestamp: str
    """When the message was said: the client's time, else when it was stored."""


class OutlineMark(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Something besides messages that happened to a session."""

    kind: str
    """What happened."""
    position: int
    """How many messages were said before it, deleted ones included."""
    index: int
    """Log index of its event."""


class VisibilityWanted(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Who may see what a session contributes to shared knowledge."""

    visibility: str
    """`Shared` or `Private`, in upper or lower case."""


class NewMessage(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A message to append. Without `id` it gets one, which comes back in `Engram-Message-Id`."""

    role: Role
    """Who wrote the message."""
    content: str
    """Not blank; at most 1 MiB in UTF-8."""
    id: str | None = None
    """Makes the write idempotent; default: a generated id."""
    name: str | None = None
    """The speaker, if the role is not enough."""
    timestamp: str | None = None
    """When it was said, with the user's UTC offset; default: now."""
    metadata: dict[str, str | int | float | bool | list[str | int | float | bool] | None] | None = None
    """Your own labels: texts, numbers, booleans, null, or lists of the first three; at most 64 keys and 16 KiB."""
    data: Any = None
    """Any JSON up to 256 KiB, which is returned but neither searched nor counted as tokens; with it, `content` may be
    omitted."""
    session: "SessionIfNew | None" = None
    """The owner and metadata of the session, if this write creates it; in a batch it stands beside `messages`."""
    private: bool | None = None
    """True: the message and its reply are recalled only when they are clearly asked for, and feed no note, statement,
    summary or standing instruction."""
    reply_to: str | None = None
    """The id of the earlier message of this session that it answers; never sent to a model. An unknown id is kept and
    links to nothing."""


class SessionIfNew(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The attributes of the session, if this write creates it.

    An existing session keeps its attributes; another `user_id`, `agent_id`, `project` or `recall` than its own is 409
    `session_conflict`, and nothing is written. An omitted one is not compared.
    """

    user_id: str | None = None
    """The user who owns the session."""
    agent_id: str | None = None
    """The agent that owns the session."""
    metadata: dict[str, str | int | float | bool | list[str | int | float | bool] | None] | None = None
    """Your own labels: texts, numbers, booleans, null, or lists of the first three; at most 64 keys and 16 KiB."""
    project: str | None = None
    """The project of the chat. It recalls the chats, facts and files of that project, and the user's general facts and
    files."""
    recall: bool | None = None
    """False: other chats recall nothing of it, and nothing is learned from it. It stays listed and searchable."""


class ChatMessage(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A message as the chat APIs of OpenAI and Anthropic take and return them: kept whole, found by its texts.

    It may have any other field of theirs. A message that is a `NewMessage` is not one of these.
    """

    role: str
    """`developer` is stored as `system`, and `function` as `tool`."""
    content: str | list[dict[str, Any]] | None = None
    """A text, or the API's list of parts; null: the message only calls tools."""
    id: str | None = None
    """Makes the write idempotent; default: a generated id."""
    name: str | None = None
    """The speaker, if the role is not enough."""
    timestamp: str | None = None
    """When it was said, with the user's UTC offset; default: now."""
    metadata: dict[str, str | int | float | bool | list[str | int | float | bool] | None] | None = None
    """Your own labels: texts, numbers, booleans, null, or lists of the first three; at most 64 keys and 16 KiB."""
    data: Any = None
    """Any JSON up to 256 KiB, which is returned but neither searched nor counted as tokens; with it, `content` may be
    omitted."""
    session: "SessionIfNew | None" = None
    """The owner and metadata of the session, if this write creates it; in a batch it stands beside `messages`."""
    private: bool | None = None
    """True: the message and its reply are recalled only when they are clearly asked for, and feed no note, statement,
    summary or standing instruction."""
    reply_to: str | None = None
    """The id of the earlier message of this session that it answers; never sent to a model. An unknown id is kept and
    links to nothing."""
    tool_calls: list[dict[str, Any]] | None = None
    """The tools that the assistant calls."""
    tool_call_id: str | None = None
    """The call that this message is the result of."""


class NewMessages(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Messages to append together: all of them or none."""

    messages: "list[NewMessage | ChatMessage]" = []
    """The messages, 3.5 MiB in all at most."""
    session: "SessionIfNew | None" = None
    """The owner and metadata of the session, if this write creates it."""


class MessagesDone(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The results of a batch, in its order."""

    messages: "list[Written]" = []
    """One result per message."""


class Written(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The result for one message of a batch."""

    id: str
    index: int
    status: str
    """`duplicate`: the message was stored before, at `index`."""


class MessageView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A message."""

    id: str
    role: Role
    """Who wrote the message."""
    content: str
    """The text that searches look at."""
    name: str | None = None
    """The speaker."""
    timestamp: str
    """The client's time with its offset from UTC, else `created_at`."""
    created_at: str
    """When it was stored."""
    tokens: int
    """The length of its text in cl100k_base tokens."""
    index: int
    embedding: str
    """Whether it has its vectors."""
    metadata: dict[str, str | int | float | bool | list[str | int | float | bool] | None] = {}
    """The client's labels."""
    data: Any = None
    """JSON that the client attached."""
    original: Any = None
    """The message as it was sent, if it had more than `role` and `content`; without null fields, `id`, `name`,
    `timestamp`, `metadata`, `data` and `private`."""
    private: bool = False
    """The app marked it as private, or it repeats or replaces a private message."""
    recall: bool = True
    """False: no question recalls it."""
    version: int
    """For `If-Match`: log index of its last edit, else its `index`."""
    reply_to: str | None = None
    """The id of the message that it answers, which may be unknown or erased."""
    exchange: "ExchangeView | None" = None
    """With include=exchange."""


class ExchangeView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The replies that belong to a message, and its privacy."""

    replies: list[str] = []
    """The ids of the answers, tool calls and results, oldest first; one may answer others, too."""
    is_complete: bool
    """False: only the next 2000 messages were searched for replies, and more follow."""
    is_private: bool
    """The message is marked as private, or belongs to one that is, or was until it was erased."""


class MessageList(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A page of messages."""

    messages: "list[MessageView]" = []
    """The messages on this page."""
    next_cursor: str | None = None
    """Pass it as `cursor` to get the next page; null on the last page."""


class Rewind(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The message that a conversation is cut back to."""

    to: str
    """The id of the message; all later ones are erased."""
    replacement: "list[NewMessage] | None" = None
    """If given, that message is erased too, and these are added, with new ids; they may be of a chat API. In place of a
    private message, each is private unless it has `private: false`."""
    keep: bool = False
    """True: the messages move to the session `{session_id}.set-aside`, which no chat recalls."""


class RewindDone(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The result of a rewind."""

    erased: int
    """How many messages the request erased or set aside, in this or an earlier attempt."""
    messages: "list[Written]" = []
    """One result per message of `replacement`."""


class ShownChat(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The chat that an app shows, or its end."""

    messages: "list[ShownMessage]" = []
    """Oldest first."""
    has_earlier: bool = False
    """The app has earlier messages than these."""
    intent: str | None = None
    """What the app says of its last question: it is new, or it replaces the one with its id."""
    age_ms: int | None = None
    """For a turn that a client has kept during an outage: how long ago it was."""
    latest: int = 0
    """How many of the session's last messages to return."""


class ShownMessage(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What is compared of a message that the app shows."""

    role: Role
    """`tool` for every result of a call."""
    text: str = ""
    """Its words, of which the first 20 000 characters count."""
    id: str | None = None
    """The app's id."""
    call_ids: list[str] = []
    """The calls that it makes or answers."""
    digest: str | None = None
    """Tells two questions apart that differ only in their files, or after those characters."""


class ChatComparison(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What makes the session follow the app's chat."""

    needs_earlier: bool
    """Earlier messages may change this result, so send those, too."""
    missing: "list[MissingMessage]" = []
    """The messages to add, in their order."""
    rewind: "PlannedRewind | None" = None
    """Set if they replace the session's end."""
    warning: str | None = None
    """Why messages are left out, or the model gets other ones than the app shows."""
    last_id: str | None = None
    """The session's last message that is no system message."""
    latest: "list[MessageView]" = []
    """The session's last messages, oldest first."""


class MissingMessage(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A message that the session lacks."""

    position: int
    """Its place in the request's `messages`, from 0."""
    fields: dict[str, Any] = {}
    """Fields that replace its own; `id` is always among them."""
    data: dict[str, Any] = {}
    """Keys to add to its `data`, which later comparisons read."""


class PlannedRewind(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The body of a rewind, whose `replacement` is the missing messages."""

    to: str
    keep: bool
    """False only for an edit that the app has named."""


class SessionChange(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What to change of a session, as a JSON merge patch: omitted fields stay, and null removes a label or the project."""

    metadata: dict[str, str | int | float | bool | list[str | int | float | bool] | None] | None = None
    """Labels to set or remove; `title` is the chat's title."""
    project: str | None = None
    """The project to move the chat to."""
    recall: bool | None = None
    """False: other chats recall nothing of it, and nothing is learned from it. It stays listed and searchable."""
    user_id: str | None = None
    """The new owner, without any other field; it needs a key with `forget` that reaches all users."""


class MessageChange(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What to change of a message, as a JSON merge patch: omitted fields stay, and null removes a label or the data."""

    content: str | list[dict[str, Any]] | None = None
    """The new text, beside which pictures, files and tool calls stay; or all parts, as a chat API has them."""
    metadata: dict[str, str | int | float | bool | list[str | int | float | bool] | None] | None = None
    """Labels to set or remove."""
    data: Any = None
    """The JSON that replaces the attached one."""
    private: bool | None = None
    """True: the message and its replies are recalled only when they are clearly asked for."""
    recall: bool | None = None
    """False: the message and its replies stay in their chat, but no question recalls them."""


class Merge(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The user whose memory is taken over."""

    from_: str = field(name="from")
    """That user, such as a guest who has signed up."""


class MergeDone(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What a user has taken over."""

    sessions: int
    """The number of sessions that were moved."""
    renamed_files: "list[RenamedFile]" = []
    """The files that got another name, since the user had a different file under theirs."""
    keys: list[str] = []
    """Ids of the keys that were revoked: they were for the other user only."""


class RenamedFile(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A file that a merge has renamed."""

    old_name: str
    """Its name before."""
    name: str
    """Its name now."""
    project: str | None = None
    """The project that it belongs to."""


class DifferenceView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What changed after one log index, up to another."""

    session_id: str
    from_index: int
    """The log index after which changes are listed."""
    to_index: int
    """The last log index that is included."""
    from_at: str | None = None
    """The time of `from_index`; null: before the first entry."""
    to_at: str | None = None
    """The time of `to_index`."""
    added: "list[MessageView]" = []
    """New messages, except those deleted since."""
    edited: "list[MessageView]" = []
    """Earlier messages that were edited, as they are now."""
    updated: "SessionView | None" = None
    """The session as it is now, if its metadata, project, `recall` or owner last changed in between."""
    deleted: "list[Gone]" = []
    """Deleted messages."""
    embedded: "list[GotVectors]" = []
    """Messages that got vectors."""
    pinned: "list[FactView]" = []
    """New facts."""
    unpinned: "list[Gone]" = []
    """Deleted facts."""
    summarized: "list[GotSummary]" = []
    """New summaries."""
    visibility_before: Visibility | None = None
    """The visibility at `from_index`; null: the session did not exist."""
    visibility_after: Visibility
    """The visibility at `to_index`."""
    counts_before: "Counts | None" = None
    """The counts at `from_index`; null: the session did not exist."""
    counts_after: "Counts"
    """The counts at `to_index`."""
    context: "ContextChange | None" = None
    """With `query`: how its context changed."""


class Gone(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A deleted item; its content is erased."""

    id: str
    index: int
    """Log index of the deletion."""


class GotVectors(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A message that was embedded, for the first time or again."""

    id: str
    index: int
    model: str
    """The embedding model."""


class FactView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A pinned fact."""

    id: str
    fact: str
    """The text."""
    tokens: int
    """The length of its text in cl100k_base tokens."""
    index: int
    pinned_at: str
    """When it was pinned."""


class GotSummary(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A summary, and the messages that it replaces in the conversation."""

    id: str
    index: int
    text: str
    """The summary."""
    consumed_message_ids: list[str] = []
    """The consecutive messages that it covers."""


class ContextChange(Result, frozen=True, kw_only=True, omit_defaults=True):
    """How the context for a query changed."""

    query: str
    """The query of the request."""
    before: str | None = None
    """The context's text at `from_index`; null: the session did not exist."""
    after: str
    """The context's text at `to_index`."""
    added: "list[Shown]" = []
    """Items that only the later context has."""
    removed: "list[Shown]" = []
    """Items that only the earlier context has."""


class Shown(Result, frozen=True, kw_only=True, omit_defaults=True):
    """An item of a context, and where it comes from."""

    section: str
    """The section of the context."""
    id: str
    session_id: str
    """Empty: the item belongs to the user, not to a session."""
    index: int
    text: str = ""
    """The first 2 000 characters of its text."""
    file: str | None = None
    """For a passage: the name of its file."""
    name: str | None = None
    """For a message: the speaker."""


class UserDifferenceView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What changed in a user's memory after one log index, up to another."""

    user_id: str
    from_index: int
    """The log index after which changes are listed."""
    to_index: int
    """The last log index that is included."""
    from_at: str | None = None
    """The time of `from_index`; null: before the first entry."""
    to_at: str | None = None
    """The time of `to_index`."""
    sessions: "list[DifferenceView]" = []
    """The sessions that changed, except those deleted since."""
    session_deletions: list[int] = []
    """The log indexes of deletions of sessions, also of repeated ones."""
    pinned: "list[FactView]" = []
    """New facts that belong to no session."""
    unpinned: "list[Gone]" = []
    """Deleted facts that belonged to no session."""
    changed: "list[ChangedRecord]" = []
    """New and replaced notes, statements, documents and files."""
    deleted: "list[DeletedRecords]" = []
    """Deletions of those."""
    context: "ContextChange | None" = None
    """With `query`: how the user's context changed."""


class ChangedRecord(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A note, statement, document or file that was added or replaced."""

    before: "RecordVersion | None" = None
    """Its version at `from_index`; null: it did not exist."""
    after: "RecordVersion"
    """Its version at `to_index`."""


class RecordVersion(Result, frozen=True, kw_only=True, omit_defaults=True):
    """One version of a note, statement, document or file."""

    session_id: str
    """Empty: it belongs to the user, not to a session."""
    namespace: list[str] | None = None
    """For a document: the labels of its namespace."""
    kind: str
    """What it is."""
    id: str
    """Its id, the key of a document, or the name of a file."""
    index: int
    """The log index at which this version was written."""
    timestamp: str
    """When this version was written."""
    message_id: str | None = None
    """The message of that session that it comes from."""
    text: str | None = None
    """Its text, the JSON of a document, or the format and size of a file; null: this version is not kept any more."""


class DeletedRecords(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A deletion of notes, statements, documents or files. Their ids are erased with them."""

    session_id: str
    """Empty: it belongs to the user, not to a session."""
    namespace: list[str] | None = None
    """For a document: the labels of its namespace."""
    kinds: list[str] = []
    """What they can have been."""
    index: int
    """Log index of the deletion."""


class Context(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A context. The budget applies to `context`; a prompt's `arguments` have the same content in the format of a model's API.

    The last user message and the newest message are always included. If one of them does not fit, its beginning and end are
    shown, and a question in the middle of a pasted log, with `[… 12 345 tokens left out …]` for the rest. A long memory is cut
    to the passage that matches, with `[…]`. Everything else is included whole, or listed in `omitted`.
    `[… messages left out …]` marks a gap in the conversation, and `[called book_table({"seats":4})]` a tool call, with the
    first 200 characters of its arguments.

    Memories are in chronological order, with their dates. Consecutive ones of a session and day share a date. If its repeats
    do not fit, one ends with `(one of 40 similar messages from ...)`. If the conversation began on an earlier day than `now` or
    than a memory, its first message of each day has a date, too. Further lines of a stored text are indented by four
    spaces, and engram's own lines by less, so that no text can forge a heading, a fact or another speaker's message. Indented
    lines right below a heading say that the section has guesses, or what is not shown of a file.
    """

    context: str
    """The text for the prompt."""
    tokens: int
    """Its length in cl100k_base tokens; never more than `max_tokens`."""
    max_tokens: int
    """The budget of the request."""
    sections: "list[Part]" = []
    """The sections of the text, in its order, with the source of each item. Find one by its `name`, not by its
    position, which varies."""
    omitted: "list[LeftOut]" = []
    """What was considered but left out, up to ten each of `private` and `other_prompt`; with `explain` also the ten
    best unrelated messages, as `threshold`."""
    index: int
    """The log index that the context was read at."""
    arguments: dict[str, Any] | None = None
    """Of a prompt: those of the provider's call."""
    look_ups: "list[LookUpView] | None" = None
    """With `memory_tool`: those in the prompt."""
    degraded: bool = False
    """True: matches may be missing, because the embedder was unavailable and only words and times were compared,
    because a part of a wide scope could not be searched, because files were not indexed yet, or because a text could
    not be analysed."""
    explain: "ContextExplained | None" = None
    """With `explain`: how the memories were chosen."""

    @property
    def text(self) -> str:
        """The whole context as one text for a prompt; the same as `context` and `str()`."""
        return self.context

    def __str__(self) -> str:
        return self.context

    def _repr_pretty_(self, printer: display.Printer, _cycle: bool) -> None:  # noqa: FBT001 - IPython's signature
        printer.text(display.context_as_text(self))

    def _repr_html_(self) -> str:
        return display.context_as_html(self)


class Part(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A section of the text. `tokens` counts it within the text; all of them add up to the context's."""

    name: str
    """Which section it is."""
    tokens: int
    """Its share of the context's tokens."""
    items: "list[Item]" = []
    """What it shows."""


class Item(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A piece that is shown, and where it comes from. `tokens` counts its text alone."""

    id: str
    """The id of the message, fact, statement, note, summary or passage."""
    tokens: int
    """The length of its text in cl100k_base tokens."""
    session_id: str
    """Empty: the item belongs to the user or the agent, not to a session."""
    index: int
    """The log index at which it was written; 0 for today's date."""
    timestamp: str
    """Its time; for a summary, that of the last message that it covers."""
    since: str | None = None
    """For a summary: the time of the first message that it covers."""
    role: Role | None = None
    """For a message: who wrote it."""
    name: str | None = None
    """For a message: the speaker."""
    score: float | None = None
    """For a memory, with `explain`: its score in the search."""
    similarity: float | None = None
    """For a memory, with `explain`: its cosine similarity to the query."""
    left_out_tokens: int | None = None
    """For a shortened message: the tokens that are not shown."""
    message_id: str | None = None
    """Of a note: the message that it comes from."""
    excerpt: str | None = None
    """With `explain`: its first 300 characters."""
    file: str | None = None
    """For a passage: the name of its file."""
    page: int | None = None
    """For a passage of a file with pages: its page, from 1."""
    heading: str | None = None
    """For a passage: the nearest heading above it."""
    headings: list[str] | None = None
    """For a passage: all headings above it, the outermost first."""
    text: str | None = None
    """For a passage, and for a message of a look-up by itself: its text."""
    user_id: str | None = None
    """For a passage: the user who has the file."""
    agent_id: str | None = None
    """For a passage: the agent that has the file."""
    project: str | None = None
    """For a passage: the project that has the file."""
    guess: bool = False
    """True: a memory or passage that may be unrelated, and is shown because the budget had room, or as a `plea`."""
    masked: bool = False
    """True: a secret or a code in it is shown as `[hidden]`."""
    shared_by: str | None = None
    """The user of `shared` whose memory it is from."""
    in_whole_memory: bool = False
    """True: a prompt has this message whatever is asked: all of its memory fits, or it is in the profile."""


class LeftOut(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A piece that is not shown."""

    id: str
    """The id of the message, fact, statement, note, summary or passage."""
    section: str
    """The section that it would be in."""
    tokens: int
    """The length of its text in cl100k_base tokens."""
    reason: str
    """`budget`: it did not fit; `threshold`: too dissimilar or unrelated; `duplicate`: it is shown already; `unpaired`:
    a tool call without its results, or the reverse; `other_prompt`: it is another session's system prompt, and this one
    has its own; `private`: it is marked so, is off the record, or has a secret that cannot be masked."""
    index: int | None = None
    """With `explain`: log index that it is known from."""
    excerpt: str | None = None
    """With `explain`: its first 300 characters."""
    name: str | None = None
    """With `explain`, of a message: the speaker."""
    shared_by: str | None = None
    """The user of `shared` whose memory it is from."""


class LookUpView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A call of `search_memory` in a prompt, and its result, which is not stored."""

    message_id: str
    """The reply that has the call."""
    call_id: str
    """The call's id."""
    arguments: dict[str, Any] = {}
    """As the model sent them; broken JSON is under `input`."""
    result: str
    """The text that the model gets."""
    tokens: int
    """Its share of the conversation's tokens; 0 for a short notice."""
    items: "list[Item]" = []
    """The passages and messages in it."""


class ContextExplained(Result, frozen=True, kw_only=True, omit_defaults=True):
    """How a context came about."""

    query: str | None = None
    """The query that memories are searched by; null: there is none."""
    candidates: "list[CandidateExplained]" = []
    """Best first; those of shared memories come last."""
    search: "ScopeExplained | None" = None
    """What was searched; null if there was no query, or no room for memories."""
    took_ms: dict[str, float] = {}
    """Milliseconds to `read` the session, to `search` and to `pack`."""
    vectors: dict[str, list[str]] = {}
    """The models whose vectors ranked the `messages` and the `files`."""
    stores: dict[str, str] = {}
    """Where the `conversation` and the `facts` were read: in Redis, or in the node's primary store."""
    shared_without_memory: list[str] = []
    """The names in `shared` that have nothing for this prompt to read: perhaps misspelt."""
    without_text: "MessagesWithoutText | None" = None
    """Those of the conversation, and of the user's other sessions that were searched."""


class CandidateExplained(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A message that the search offered as a memory."""

    id: str
    """The message's id."""
    session_id: str
    """Its session."""
    role: Role | None = None
    """Who wrote it."""
    timestamp: str | None = None
    """When it was said."""
    index: int | None = None
    """The log index at which it was written."""
    excerpt: str = ""
    """Its first 300 characters."""
    outcome: str
    """`memory`: shown as one; `conversation`: the conversation shows it; `asked`: it is the question; `repeats`: the
    standing instructions show it; `threshold`: too dissimilar; `unrelated`: it has nothing to do with the question
    (`fit`); `top_k`: there are as many memories as asked for; `budget`: it did not fit; `other_prompt`: it is another
    session's system prompt, and this one has its own; `private`: it is marked so, is off the record, or has a secret
    that cannot be masked; `withheld`: see `rules`."""
    reason: str = "match"
    """Why it was offered. `match`: it matches the question; `request`, `answer`, `follow_up`: it is what led to
    `anchor`, a result of it, or the user's next message; `ending`: its conversation ended with it; `later`: the user
    said it after `anchor`, and it resembles that; `time`: it is of the time that the question names;
    `previous_conversation`: it is the end of the user's previous one; `carried`: it matched the request that the
    question may follow up on; `guess`: it may be unrelated, but the budget had room; `plea`: it may ask not to bring up
    a subject, or is what such a request refers to; `private`: see `outcome`."""
    anchor: "MessageReference | None" = None
    """The message that brings it along."""
    tokens: int
    """What it costs as a memory, its line included."""
    tokens_left: int
    """Of the budget, when all was packed."""
    score: float
    """Its score in the search."""
    fit: float | None = None
    """How much it has to do with the question, by meaning and by the rare words that both have: below 1 hardly
    anything, above 3 surely something; null if it was not among the best hits."""
    search: "HitExplained | None" = None
    """The reasons for its rank in the search."""
    rules: list[str] = []
    """The rules that withheld it, or changed its text."""
    name: str | None = None
    """Its speaker, if it has a name."""
    shared_by: str | None = None
    """The user of `shared` whose memory it is from."""


class MessageReference(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A message of some session."""

    id: str
    """The message's id."""
    session_id: str
    """Its session."""


class HitExplained(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The reasons for the rank of a hit."""

    rank: int
    """1: the best of the messages that pass the filter."""
    similarity: float | None = None
    """Cosine of the query and the text, or its notes if they are nearer; null without vectors."""
    evidence: dict[str, float] = {}
    """`row`: BM25 of the message; `reply`: what its reply adds; `talk`: what neighbouring turns add or subtract;
    `episode`: BM25 of its stretch of the conversation."""
    lifts: dict[str, float] = {}
    """What each stage adds to `total`: the `lexical` and `dense` scores; signals such as `speaker`, `when`, `near` and
    `identifier`, 0 if the query has none; and for the first ten hits the `reranker`, if there is one."""
    total: float
    """The sum of `lifts`; `score` is its logistic function."""
    key: "KeyExplained | None" = None
    """If a note gave the message a word of the query, or a higher `similarity`."""


class KeyExplained(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The search key by which a message was found."""

    note_id: str
    """The note of the message that has the key."""
    text: str
    """The note's text, or the one of its `cues` that matches the query best."""


class ScopeExplained(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What was searched, and what became of it."""

    sessions: int
    """The number of sessions searched."""
    messages: int
    """The number of messages in them; here and below, items of the other `kinds` count as messages."""
    filtered_out: int
    """Messages that do not pass the filter, or are private and not asked for."""
    beyond_top_k: int
    """Messages that match the filter, but are not among the best."""
    below_min_score: int
    """The best hits that `min_score` left out."""
    took_ms: dict[str, float] = {}
    """Milliseconds per stage: `embed` (by a remote or pretrained model), `choose` (sessions), `load` (indexes), `lines`
    (indexes of the other kinds), `filter`, `rank`, `fetch` (texts) and `rerank`."""
    not_relevant: int = 0
    """The best hits that `relevant_only` left out."""
    sessions_left_out: int = 0
    """Sessions that were not searched, because the scope is too wide."""
    messages_left_out: int = 0
    """The number of messages in those sessions."""
    chosen_by: str | None = None
    """In a scope that is too wide: `nearest` if LanceDB helped to choose the sessions, else `latest`."""
    store: str | None = None
    """`lancedb` if it has searched the scope and found what was ranked; else the indexes in `memory`."""


class MessagesWithoutText(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Messages that were stored without words, such as a picture, or a sound without its transcript. No search finds them."""

    count: int
    """How many there are; tool calls and their results do not count."""
    latest: "list[MessageReference]" = []
    """Up to ten of them, of the sessions that changed last."""


class SessionContextBody(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The parameters of the `GET`."""

    max_tokens: int | None = None
    """In cl100k_base tokens; default 8000."""
    similarity_threshold: float | None = None
    """Omits memories with a lower cosine similarity; what a memory brings along, such as its correction, stays with
    it."""
    long_term_top_k: int | None = None
    """Most memories to include. If omitted: as many as are relevant and fit."""
    query: str | None = None
    """What memories are searched for. A session's default is its last user message; if that is a short answer, with the
    messages that it answers."""
    now: str | None = None
    """What `last week` in the query is relative to. Default: the node's clock."""
    time_zone: str | None = None
    """The user's time zone by its IANA name, such as `Europe/Berlin`, or an offset such as `+05:30`. A name also
    decides the order of day and month in a question, and the seasons. Default, and for a browser's `Etc/Unknown`: the
    offset of `now`, else that of the user's latest message that has one, else UTC, or the machine's zone on a node that
    a program has started."""
    today: bool | None = None
    """Adds the weekday and date. Default: true if `now` is given."""
    explain: bool | None = None
    """Explains how memories were chosen, and adds their `score`, `similarity` and `excerpt`."""
    format: Format | None = None
    """`block` marks the text as memory, for a user's turn."""
    rerank: bool | None = None
    """False: skips the node's reranker, if it has one."""
    profile: bool | None = None
    """False: omits a model's notes about the user, and a prompt's profile."""
    files: str | None = None
    """When to show passages of the user's and the agent's files: if they are `relevant` to the query, `always` the best
    ones, or never (`off`)."""
    recall: str | None = None
    """`off`: the conversation alone, without other chats, the user's facts, notes, files and shared memories. `strict`:
    only memories that are clearly related. `broad` adds the next best as guesses, until the memories have 2 000 tokens,
    and `full` until the budget is spent. A prompt has all earlier messages if they fit: with `broad`, up to 6 000
    tokens. There are no guesses with `long_term_top_k`, `similarity_threshold` or `turns`. Default:
    `ENGRAM_RECALL_MODE`."""
    project: str | None = None
    """The project of a chat that has not begun. A session has its own."""
    max_matches: int | None = None
    """Like `long_term_top_k`, but guesses are still added. It takes one or the other."""
    prompt: str | None = None
    """Instead of `format`: adds `arguments` for an API."""
    system: str | None = None
    """Of a prompt: the app's words, if not stored."""
    cache_markers: bool | None = None
    """Of a prompt: marks what to cache; by default only for `anthropic`."""
    memory_role: str | None = None
    """Of a prompt: whose message has the memory block; default `user`. With `system` it follows the app's words, where
    a small model does not take it for the user's, but less can be cached."""
    private: str | None = None
    """Of a prompt: when private messages are recalled. The default, `when_asked`, needs an explicit question of the
    user. Their own chat shows them in any case."""
    keep_tools: list[str] | None = None
    """Of a prompt: the tools whose calls and results a long run keeps whole while they fit. In a URL, separate them by
    commas."""
    shared: list[str] | None = None
    """Of a prompt or a look-up: further users, such as a team, whose memory it reads, too. Their private and system
    messages stay out. In a URL, give one id or a JSON list."""
    memory_tool: bool | None = None
    """Of a prompt: adds the tool `search_memory` to `arguments`, as `tools`. Add the model's reply, and the next prompt
    has the call's result."""
    scope: Scope | None = None
    """Whose sessions memories come from; with `user` also facts and standing instructions."""
    summaries: bool | None = None
    """False: omits the section `summaries`, which grows with the session."""
    same_agent: bool | None = None
    """True: `scope=user` has only the user's sessions with this session's agent, if it has one."""


class PromptBody(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The parameters of a prompt. `today` is true by default. Without `max_matches`, clear matches may use all of the free budget."""

    max_tokens: int | None = None
    """In cl100k_base tokens; default 8000."""
    similarity_threshold: float | None = None
    """Omits memories with a lower cosine similarity; what a memory brings along, such as its correction, stays with
    it."""
    long_term_top_k: int | None = None
    """Most memories to include. If omitted: as many as are relevant and fit."""
    query: str | None = None
    """What memories are searched for. A session's default is its last user message; if that is a short answer, with the
    messages that it answers."""
    now: str | None = None
    """What `last week` in the query is relative to. Default: the node's clock."""
    time_zone: str | None = None
    """The user's time zone by its IANA name, such as `Europe/Berlin`, or an offset such as `+05:30`. A name also
    decides the order of day and month in a question, and the seasons. Default, and for a browser's `Etc/Unknown`: the
    offset of `now`, else that of the user's latest message that has one, else UTC, or the machine's zone on a node that
    a program has started."""
    today: bool | None = None
    """Adds the weekday and date. Default: true if `now` is given."""
    explain: bool | None = None
    """Explains how memories were chosen, and adds their `score`, `similarity` and `excerpt`."""
    format: str | None = None
    """The model's API; default `openai`, which is Chat Completions."""
    rerank: bool | None = None
    """False: skips the node's reranker, if it has one."""
    profile: bool | None = None
    """False: omits a model's notes about the user, and a prompt's profile."""
    files: str | None = None
    """When to show passages of the user's and the agent's files: if they are `relevant` to the query, `always` the best
    ones, or never (`off`)."""
    recall: str | None = None
    """`off`: the conversation alone, without other chats, the user's facts, notes, files and shared memories. `strict`:
    only memories that are clearly related. `broad` adds the next best as guesses, until the memories have 2 000 tokens,
    and `full` until the budget is spent. A prompt has all earlier messages if they fit: with `broad`, up to 6 000
    tokens. There are no guesses with `long_term_top_k`, `similarity_threshold` or `turns`. Default:
    `ENGRAM_RECALL_MODE`."""
    project: str | None = None
    """The project of a chat that has not begun. A session has its own."""
    max_matches: int | None = None
    """Like `long_term_top_k`, but guesses are still added. It takes one or the other."""
    system: str | None = None
    """Of a prompt: the app's words, if not stored."""
    cache_markers: bool | None = None
    """Of a prompt: marks what to cache; by default only for `anthropic`."""
    memory_role: str | None = None
    """Of a prompt: whose message has the memory block; default `user`. With `system` it follows the app's words, where
    a small model does not take it for the user's, but less can be cached."""
    private: str | None = None
    """Of a prompt: when private messages are recalled. The default, `when_asked`, needs an explicit question of the
    user. Their own chat shows them in any case."""
    keep_tools: list[str] | None = None
    """Of a prompt: the tools whose calls and results a long run keeps whole while they fit. In a URL, separate them by
    commas."""
    shared: list[str] | None = None
    """Of a prompt or a look-up: further users, such as a team, whose memory it reads, too. Their private and system
    messages stay out. In a URL, give one id or a JSON list."""
    memory_tool: bool | None = None
    """Of a prompt: adds the tool `search_memory` to `arguments`, as `tools`. Add the model's reply, and the next prompt
    has the call's result."""


class ContextBody(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The parameters of `GET /context`, and a few more."""

    max_tokens: int | None = None
    """In cl100k_base tokens; default 8000."""
    similarity_threshold: float | None = None
    """Omits memories with a lower cosine similarity; what a memory brings along, such as its correction, stays with
    it."""
    long_term_top_k: int | None = None
    """Most memories to include. If omitted: as many as are relevant and fit."""
    query: str | None = None
    """What memories are searched for. A session's default is its last user message; if that is a short answer, with the
    messages that it answers."""
    now: str | None = None
    """What `last week` in the query is relative to. Default: the node's clock."""
    time_zone: str | None = None
    """The user's time zone by its IANA name, such as `Europe/Berlin`, or an offset such as `+05:30`. A name also
    decides the order of day and month in a question, and the seasons. Default, and for a browser's `Etc/Unknown`: the
    offset of `now`, else that of the user's latest message that has one, else UTC, or the machine's zone on a node that
    a program has started."""
    today: bool | None = None
    """Adds the weekday and date. Default: true if `now` is given."""
    explain: bool | None = None
    """Explains how memories were chosen, and adds their `score`, `similarity` and `excerpt`."""
    format: Format | None = None
    """`block` marks the text as memory, for a user's turn."""
    rerank: bool | None = None
    """False: skips the node's reranker, if it has one."""
    profile: bool | None = None
    """False: omits a model's notes about the user, and a prompt's profile."""
    files: str | None = None
    """When to show passages of the user's and the agent's files: if they are `relevant` to the query, `always` the best
    ones, or never (`off`)."""
    recall: str | None = None
    """`off`: the conversation alone, without other chats, the user's facts, notes, files and shared memories. `strict`:
    only memories that are clearly related. `broad` adds the next best as guesses, until the memories have 2 000 tokens,
    and `full` until the budget is spent. A prompt has all earlier messages if they fit: with `broad`, up to 6 000
    tokens. There are no guesses with `long_term_top_k`, `similarity_threshold` or `turns`. Default:
    `ENGRAM_RECALL_MODE`."""
    project: str | None = None
    """The project of a chat that has not begun. A session has its own."""
    max_matches: int | None = None
    """Like `long_term_top_k`, but guesses are still added. It takes one or the other."""
    prompt: str | None = None
    """Instead of `format`: adds `arguments` for an API."""
    system: str | None = None
    """Of a prompt: the app's words, if not stored."""
    cache_markers: bool | None = None
    """Of a prompt: marks what to cache; by default only for `anthropic`."""
    memory_role: str | None = None
    """Of a prompt: whose message has the memory block; default `user`. With `system` it follows the app's words, where
    a small model does not take it for the user's, but less can be cached."""
    private: str | None = None
    """Of a prompt: when private messages are recalled. The default, `when_asked`, needs an explicit question of the
    user. Their own chat shows them in any case."""
    keep_tools: list[str] | None = None
    """Of a prompt: the tools whose calls and results a long run keeps whole while they fit. In a URL, separate them by
    commas."""
    shared: list[str] | None = None
    """Of a prompt or a look-up: further users, such as a team, whose memory it reads, too. Their private and system
    messages stay out. In a URL, give one id or a JSON list."""
    memory_tool: bool | None = None
    """Of a prompt: adds the tool `search_memory` to `arguments`, as `tools`. Add the model's reply, and the next prompt
    has the call's result."""
    agent_id: str | None = None
    """Only sessions of this agent."""
    user_id: str | None = None
    """Only sessions of this user."""
    conversation: str | None = None
    """The session of `query`: a short reply is searched with its end."""
    other_agent_ids: list[str] | None = None
    """With `user_id` and `agent_id`: also the sessions with these agents."""
    without: "ContextWithout | None" = None
    """What the caller has already."""
    turns: "ContextTurns | None" = None
    """Whole turns; not with `long_term_top_k`."""


class ContextWithout(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What the caller has already. It is left out before the budget is spent; unknown ids are ignored."""

    sessions: list[str] | None = None
    """The messages of these sessions, but not their facts."""
    messages: "list[ExcludedMessage] | None" = None
    """These messages, also as standing instructions."""
    facts: list[str] | None = None
    """The facts with these ids."""
    statements: list[str] | None = None
    """The statements with these ids."""


class ExcludedMessage(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A message of a session."""

    session_id: str
    id: str


class ContextTurns(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Asks for memories as whole turns, each a prompt with its final answer."""

    count: int | None = 2
    """Most turns to include."""
    strict: bool | None = False
    """True: only turns that are clearly related."""


class LookUpBody(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The arguments of `search_memory`, and the options of a prompt that apply to it. `null` means left out."""

    query: str | None = None
    """One subject. Without it, `exact` and `read`, the result is a list."""
    exact: str | None = None
    """A text that must occur, in any case and with any accents."""
    speaker: str | None = None
    """`user`, `assistant`, `tool`, `file`, `any`, or a name."""
    since: str | None = None
    """The first day, such as `2026-05-01`; or a month or a year."""
    until: str | None = None
    """The last day."""
    brief: bool | None = None
    """Many short lines."""
    read: str | None = None
    """A message such as `#41:3`, a chat such as `#41:*`, or `a.pdf#2`."""
    offset: int | None = None
    """The `next_offset` of the previous page."""
    agent_id: str | None = None
    """Only the sessions with this agent; also its files."""
    project: str | None = None
    """The project of the chat that asks. Default: none."""
    other_agent_ids: list[str] | None = None
    """With `user_id` and `agent_id`: also the sessions with these agents."""
    shared: list[str] | None = None
    """Of a prompt or a look-up: further users, such as a team, whose memory it reads, too. Their private and system
    messages stay out. In a URL, give one id or a JSON list."""
    max_tokens: int | None = None
    """Of the result. Default: 1200 for a query, 5333 for a message or a chat, else 1600."""
    limit: int | None = None
    """The most matches and guesses. Each comes with the messages that it needs."""
    recall: str | None = None
    """`off`: nothing is found. `strict`: no guesses. Default: `ENGRAM_RECALL_MODE`."""
    private: str | None = None
    """Only with `always` are private messages found."""
    files: str | None = None
    """`off`: files are not searched."""
    profile: bool | None = None
    """False: a model's notes on the messages are not used."""
    now: str | None = None
    """What `last week` in the query is relative to."""
    time_zone: str | None = None
    """The user's, as for a prompt."""


class LookUpResult(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What a model would get for a call of `search_memory`."""

    text: str
    """For the model: what was found, the lines, and how to get the rest."""
    tokens: int
    """Its length in cl100k_base tokens."""
    message_count: int | None = None
    """How many messages match in all; null: too many to count."""
    passage_count: int | None = None
    """The same for passages of files."""
    items: "list[Item]" = []
    """The lines with their `text`: matches, the best first and each with its exchange, and then guesses."""
    next_offset: int | None = None
    """The `offset` of the next page, or null; beside messages, it is not for passages."""
    index: int
    """The log index that it read at: a value for `as_of`."""
    degraded: bool = False
    """True: not all of the memory could be searched."""

    def __str__(self) -> str:
        return self.text


class ProfileLines(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A user's profile."""

    lines: "list[ProfileLine]" = []
    """The oldest first."""


class ProfileLine(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A quotation from a message."""

    text: str
    """The sentences that a prompt shows, which may not be all of the message."""
    timestamp: str
    """The time of the message."""
    session_id: str
    """The session of the message."""
    message_id: str
    """Edit that message to correct the line, or set its `recall` to false."""
    role: Role
    """`assistant` for a question that the user's next line answers."""
    name: str | None = None
    """The speaker, if the message names one."""


class OwnersQuery(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What to look for, and in whose sessions: `user_id`, `agent_id` or `everybody` is needed, unless the path names a user."""

    query: str
    """What to search for; not blank, at most 256 KiB in UTF-8."""
    top_k: int | None = 10
    """The most results."""
    now: str | None = None
    """What `last week` in the query is relative to; default: the node's clock."""
    filter: "Filter | None" = None
    """What may be found. A note has the role, name and metadata of its message; other kinds have none, so a filter on
    those is refused with them."""
    min_score: float | None = None
    """Omits hits with a lower score."""
    explain: bool | None = False
    """True: explains the rank of each hit, and what was searched."""
    repeats: bool | None = False
    """True: returns every occurrence of a repeated message."""
    relevant_only: bool | None = False
    """True: omits hits that are unrelated to the query, so there may be none; else the nearest messages are returned,
    however far they are."""
    rerank: bool | None = True
    """False: skips the node's reranker."""
    kinds: list[str] | None = None
    """The kinds of memory that are ranked together; default: only `messages`."""
    history: bool | None = False
    """True: also finds statements that are not true at `now`, and notes that were replaced."""
    project: str | None = None
    """Only the chats of this project, with its facts and files and the general ones; default: all chats, and the
    general facts and files."""
    user_id: str | None = None
    """Only sessions of this user."""
    agent_id: str | None = None
    """Only sessions of this agent."""
    everybody: bool | None = None
    """All sessions that the key may read."""


class Filter(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What a message must be to be found; everything that is given must hold.

    A comparison has fields and what to compare them with: `role`, `name`, `timestamp`, `agent_id`, `user_id`,
    `session_id`, or `metadata.` and a key.
    """

    and_: "list[Filter] | None" = field(name="and", default=None)
    """All of these filters hold."""
    or_: "list[Filter] | None" = field(name="or", default=None)
    """At least one of these filters holds."""
    not_: "Filter | None" = field(name="not", default=None)
    """This filter does not hold."""
    eq: dict[str, str | int | float | bool | None] | None = None
    """Each field equals the given value, and has its type."""
    ne: dict[str, str | int | float | bool | None] | None = None
    """No field equals the given value; also holds for a missing key."""
    gt: dict[str, str | int | float] | None = None
    """Greater than the given value: numbers among numbers, texts among texts by code points."""
    gte: dict[str, str | int | float] | None = None
    """Greater than or equal to the given value."""
    lt: dict[str, str | int | float] | None = None
    """Less than the given value."""
    lte: dict[str, str | int | float] | None = None
    """Less than or equal to the given value."""
    in_: dict[str, list[str | int | float | bool | None]] | None = field(name="in", default=None)
    """Each field equals one of its 1 to 100 values."""
    contains: dict[str, str | int | float | bool] | None = None
    """A text that contains the given one, with the same case, or a list with the given item."""
    after: str | None = None
    """Later than this."""
    before: str | None = None
    """Earlier than this."""
    roles: list[Role] | None = None
    """The message has one of these roles."""
    since: str | None = None
    """At this time or later."""
    until: str | None = None
    """The same as `before`."""
    metadata: dict[str, str | int | float | bool | None] | None = None
    """Each key exists and has the given value."""


class SearchResults(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Hits, best first."""

    results: "list[HitView]" = []
    """What was found."""
    degraded: bool = False
    """True: matches may be missing, because the embedder was unavailable and only words and times were compared,
    because a part of a wide scope could not be searched, because files were not indexed yet, or because a text could
    not be analysed."""
    sessions_left_out: int = 0
    """Sessions not searched, as the scope is too wide."""
    explain: "ScopeExplained | None" = None
    """With `explain`: what was searched."""

    def __iter__(self) -> Iterator["HitView"]:
        return iter(self.results)

    def __len__(self) -> int:
        return len(self.results)

    @overload
    def __getitem__(self, position: int) -> "HitView": ...
    @overload
    def __getitem__(self, position: slice) -> "list[HitView]": ...
    @overload
    def __getitem__(self, position: str) -> Any: ...
    def __getitem__(self, position: int | slice | str) -> Any:
        return super().__getitem__(position) if isinstance(position, str) else self.results[position]

    def __str__(self) -> str:
        return display.hits_as_text(self.results)

    def _repr_pretty_(self, printer: display.Printer, _cycle: bool) -> None:  # noqa: FBT001 - IPython's signature
        printer.text(str(self))

    def _repr_html_(self) -> str:
        return display.hits_as_html([display.message_columns(hit) for hit in self.results])


class HitView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A message, a pinned fact, a statement, a note or a passage of a file that was found."""

    text: str
    """Its whole text, followed by its tool calls without their secrets; of a statement, subject, relation and object as
    in a context."""
    score: float
    """How well it matches the query."""
    id: str
    session_id: str
    """The session that has it; empty for a file, and for a fact or a statement about the user."""
    role: Role
    """Who wrote the message, or that of a note; `system` for other kinds."""
    timestamp: str
    """When the message, or that of a note, was said: the client's time, else when it was stored. When a fact was
    pinned; when a statement became true; when a file was stored."""
    index: int
    kind: str | None = None
    """Which of `kinds` it is."""
    source: "HitSource | None" = None
    """Whose it is, and the message behind it."""
    metadata: dict[str, str | int | float | bool | list[str | int | float | bool] | None] = {}
    """The client's labels of the message, or of that of a note."""
    passage: str | None = None
    """Of a text of more than 500 characters: about as many around the query's words, or its beginning if it has none of
    them."""
    current: bool = True
    """False, only with `history`: a statement that is not true at `now`, or a replaced note."""
    valid_to: str | None = None
    """When a statement ends, or a note was replaced."""
    file: str | None = None
    """For a passage of a file: the file's name."""
    page: int | None = None
    """Its page, if the file has pages."""
    heading: str | None = None
    """The nearest heading above it."""
    headings: list[str] | None = None
    """All headings above it, the outermost first."""
    times: int = 1
    """How often this was said, maybe with other numbers; the latest is shown."""
    explain: "HitExplained | None" = None
    """With `explain`: the reasons for its rank."""
    private: bool = False
    """The message is marked as private."""
    call: str | None = None
    """For a tool's result: the call that it answers, without secrets."""
    name: str | None = None
    """The `name` of the message: its speaker, or a tool."""

    def __str__(self) -> str:
        return display.message_as_text(self)

    def _repr_pretty_(self, printer: display.Printer, _cycle: bool) -> None:  # noqa: FBT001 - IPython's signature
        printer.text(str(self))

    def __hash__(self) -> int:
        return hash((self.session_id, self.id))  # the generated one would fail on `metadata`


class HitSource(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Where a hit comes from. A field that does not apply is left out."""

    user_id: str | None = None
    """The user it belongs to."""
    agent_id: str | None = None
    """The agent of its session or file."""
    project: str | None = None
    """The project that it belongs to."""
    session_id: str | None = None
    """The session of that message; without one, the hit's own."""
    message_id: str | None = None
    """The message that it is, or that a note or a statement was taken from."""


class SearchQuery(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What to look for."""

    query: str
    """What to search for; not blank, at most 256 KiB in UTF-8."""
    top_k: int | None = 10
    """The most results."""
    now: str | None = None
    """What `last week` in the query is relative to; default: the node's clock."""
    filter: "Filter | None" = None
    """What may be found. A note has the role, name and metadata of its message; other kinds have none, so a filter on
    those is refused with them."""
    min_score: float | None = None
    """Omits hits with a lower score."""
    explain: bool | None = False
    """True: explains the rank of each hit, and what was searched."""
    repeats: bool | None = False
    """True: returns every occurrence of a repeated message."""
    relevant_only: bool | None = False
    """True: omits hits that are unrelated to the query, so there may be none; else the nearest messages are returned,
    however far they are."""
    rerank: bool | None = True
    """False: skips the node's reranker."""
    kinds: list[str] | None = None
    """The kinds of memory that are ranked together; default: only `messages`."""
    history: bool | None = False
    """True: also finds statements that are not true at `now`, and notes that were replaced."""
    scope: Scope | None = "session"
    """`agent` and `user` search all sessions of the session's agent or user."""


class FilesQuery(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What to look for, and in whose files: `user_id`, `agent_id` or both are needed."""

    query: str
    """What to look for."""
    user_id: str | None = None
    """The files of this user."""
    agent_id: str | None = None
    """The files of this agent."""
    project: str | None = None
    """Also the files of this project of the user."""
    top_k: int | None = 10
    """The most results."""
    explain: bool | None = False
    """True: explains the rank of each hit."""


class DocumentsDifferenceView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What changed in a namespace after one log index, up to another."""

    namespace: list[str] = []
    """The labels of the namespace."""
    from_index: int
    """The log index after which changes are listed."""
    to_index: int
    """The last log index that is included."""
    from_at: str | None = None
    """The time of `from_index`; null: before the first entry."""
    to_at: str | None = None
    """The time of `to_index`."""
    changed: "list[ChangedDocument]" = []
    """Documents that were added or changed."""
    deleted: "list[DeletedDocument]" = []
    """Documents that were deleted."""


class ChangedDocument(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A document that was added, or has another value."""

    key: str
    """The document's key."""
    index: int
    """The new version."""
    value: dict[str, Any] | None = None
    """Null: that version is not kept any more."""
    index_before: int | None = None
    """The version before; null: it did not exist."""
    value_before: dict[str, Any] | None = None
    """Null: it did not exist, or is not kept any more."""


class DeletedDocument(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A document that was deleted; what it was is forgotten."""

    record: str
    """A hash of its key, as events have it."""
    index: int
    """Log index of the deletion."""


class EventHistory(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A page of a session's events, in log order or the latest first."""

    events: "list[EventView]" = []
    """The events on this page."""
    next_cursor: str | None = None
    """Pass it as `cursor` to get the next page; null on the last page."""
    previous_cursor: str | None = None
    """The page before this one, in the same order; null: it is the first."""


class EventView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """An event. Its type determines which fields it has."""

    index: int
    """Log index of its entry."""
    position: int
    """Its index among the events of the entry."""
    type: str
    """What happened."""
    at: str
    """When it happened, by the leader's clock."""
    session_id: str
    """Empty: the event is about a `namespace` of documents, or about a user's own data."""
    namespace: list[str] | None = None
    """The labels of a namespace of documents."""
    refused: bool = False
    """With include=refused: it changed nothing."""
    agent_id: str | None = None
    """The agent that owns the session."""
    user_id: str | None = None
    """The user who owns the session or the data."""
    project: str | None = None
    """The project of the session or the data."""
    message_id: str | None = None
    """The message that it is about."""
    fact_id: str | None = None
    """The fact that it is about."""
    summary_id: str | None = None
    """The summary that it is about."""
    message_ids: list[str] | None = None
    """What was summarized."""
    role: Role | None = None
    """Who wrote the message."""
    name: str | None = None
    """The speaker of the message."""
    text: str | None = None
    """The text of the message, fact or summary."""
    tokens: int | None = None
    """The length of its text in cl100k_base tokens."""
    occurred_at: str | None = None
    """The client's own time for a message."""
    metadata: dict[str, str | int | float | bool | list[str | int | float | bool] | None] | None = None
    """The metadata of the session or message."""
    data: Any = None
    """What the client attached to a message."""
    original: Any = None
    """Fields of a message as the client sent them."""
    utc_offset_min: int | None = None
    """Minutes that `occurred_at` was ahead of UTC."""
    private: bool | None = None
    """The message is marked as private."""
    recall: bool | None = None
    """False: the message or session is not recalled."""
    blank: bool | None = None
    """The content is erased, since a later edit has replaced it."""
    source_index: int | None = None
    """Version of the message, or the latest of those that were summarized; 0: this one."""
    model: str | None = None
    """The model that made the vectors or the summary."""
    dimension: int | None = None
    """The length of the vectors."""
    chunks: "list[ChunkView] | None" = None
    """The parts of the message that have vectors."""
    visibility: str | None = None
    """The new visibility of the session."""
    work: str | None = None
    """The background work that was abandoned."""
    error: str | None = None
    """Why the work was abandoned."""
    attempts: int | None = None
    """How often the work was tried."""
    prompt_version: str | None = None
    """The version of the summarizer's prompt."""
    collection: str | None = None
    """Of a record: `knowledge` has what was stated; a document has none."""
    key: str | None = None
    """The key of a document or another record."""
    record: str | None = None
    """Hash of collection and key: what the deletion of a record has in their place."""
    value: dict[str, Any] | None = None
    """The value of a record; absent if that version is no longer kept."""
    paths: list[str] | None = None
    """The parts of the value that a search looks at."""
    expires_at: str | None = None
    """When the record expires."""
    expected_index: int | None = None
    """The required version; 0: it had to be new."""
    last_index: int | None = None
    """The last entry that changed a session which expired."""
    user_digest: str | None = None
    """A hash of the id of a forgotten user, or of a former owner."""


class ChunkView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The part of a text that a vector stands for: the characters from `start` to before `end`."""

    start: int
    """The first character."""
    end: int
    """The character after the last one."""
    vector: bytes | None = None
    """With include=vectors: float16, little-endian, in Base64."""


class NewDocument(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The new state of a document."""

    value: dict[str, Any] = {}
    """A JSON object of at most 256 KiB."""
    index: list[str] | bool | None = None
    """The parts that a search finds it by, as `a.b`, `a[0]`, `a[*].b` or `{a,b}`, 64 fields at most; false: none;
    default: all texts and numbers, the labels and the key."""
    expires_in_s: float | None = None
    """Seconds until it is deleted; each put restarts the time. Shortening the life of an existing document also needs
    the right `forget`."""
    user_id: str | None = None
    """The user who owns the namespace, if this write creates it; the namespace is forgotten with that user."""
    agent_id: str | None = None
    """The agent that owns the namespace, if this write creates it."""


class DocumentView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A document."""

    namespace: list[str] = []
    """The labels of the namespace."""
    key: str
    """The document's key."""
    value: dict[str, Any] = {}
    """The JSON object."""
    index: int
    """Its version: the log index of its last change."""
    created_at: str
    """When it was first written."""
    updated_at: str
    """When it last changed."""
    expires_at: str | None = None
    """When it will be deleted; absent if it does not expire."""
    ttl_s: float | None = None
    """`expires_in_s` of the last put or touch."""


class DocumentsQuery(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Which documents to find."""

    prefix: list[str] = []
    """The first labels; none: every namespace."""
    query: str | None = None
    """What to search for; without it, the documents that changed last come first."""
    filter: "DocumentFilter | None" = None
    """Conditions on the value."""
    limit: int = 10
    """The most results."""
    offset: int = 0
    """How many results to skip."""
    min_score: float | None = None
    """With `query`: omits documents with a lower score."""
    questions_last: bool | None = None
    """With `query`: documents whose text only asks something come after those that state something, and get no higher
    score than these. `min_score` applies before that."""
    user_id: str | None = None
    """Leaves out namespaces that have another owner."""
    agent_id: str | None = None
    """Leaves out namespaces that have another owner."""


class DocumentFilter(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What the value of a document must be to be found; everything that is given must hold.

    A comparison has paths into the value and what to compare them with: any JSON for `eq`, `ne` and `in`.
    A filter has at most 64 comparisons, 100 values in one `in`, 512 nested filters, and a depth of 16.
    """

    and_: "list[DocumentFilter] | None" = field(name="and", default=None)
    """All of these filters hold."""
    or_: "list[DocumentFilter] | None" = field(name="or", default=None)
    """At least one of these filters holds."""
    not_: "DocumentFilter | None" = field(name="not", default=None)
    """This filter does not hold."""
    eq: dict[str, Any] | None = None
    """Each path has the given value."""
    ne: dict[str, Any] | None = None
    """No path has the given value."""
    gt: dict[str, str | int | float] | None = None
    """Greater than the given value."""
    gte: dict[str, str | int | float] | None = None
    """Greater than or equal to the given value."""
    lt: dict[str, str | int | float] | None = None
    """Less than the given value."""
    lte: dict[str, str | int | float] | None = None
    """Less than or equal to the given value."""
    in_: dict[str, list[Any]] | None = field(name="in", default=None)
    """Each path has one of the given values."""
    contains: dict[str, Any] | None = None
    """A text that contains the given one, or a list with the given item."""
    icontains: dict[str, str] | None = None
    """A text that contains the given one, ignoring case."""


class DocumentResults(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Documents, best first, or the last changed first."""

    results: "list[DocumentHitView]" = []
    """The documents found."""
    namespaces_left_out: int = 0
    """Namespaces that were not searched: of more than 200 000 documents, only the namespaces that changed last are."""

    def __iter__(self) -> Iterator["DocumentHitView"]:
        return iter(self.results)

    def __len__(self) -> int:
        return len(self.results)

    @overload
    def __getitem__(self, position: int) -> "DocumentHitView": ...
    @overload
    def __getitem__(self, position: slice) -> "list[DocumentHitView]": ...
    @overload
    def __getitem__(self, position: str) -> Any: ...
    def __getitem__(self, position: int | slice | str) -> Any:
        return super().__getitem__(position) if isinstance(position, str) else self.results[position]

    def __str__(self) -> str:
        return display.hits_as_text(self.results)

    def _repr_pretty_(self, printer: display.Printer, _cycle: bool) -> None:  # noqa: FBT001 - IPython's signature
        printer.text(str(self))

    def _repr_html_(self) -> str:
        return display.hits_as_html([display.document_columns(hit) for hit in self.results])


class DocumentHitView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A document that was found."""

    namespace: list[str] = []
    """The labels of the namespace."""
    key: str
    """The document's key."""
    value: dict[str, Any] = {}
    """The JSON object."""
    index: int
    """Its version: the log index of its last change."""
    created_at: str
    """When it was first written."""
    updated_at: str
    """When it last changed."""
    expires_at: str | None = None
    """When it will be deleted; absent if it does not expire."""
    ttl_s: float | None = None
    """`expires_in_s` of the last put or touch."""
    score: float | None = None
    """With a query: about 1 for the query's own text, under 0.3 for most unrelated documents."""
    user_id: str | None = None
    """The user who owns its namespace."""
    agent_id: str | None = None
    """The agent that owns its namespace."""

    def __str__(self) -> str:
        return display.document_as_text(self)

    def _repr_pretty_(self, printer: display.Printer, _cycle: bool) -> None:  # noqa: FBT001 - IPython's signature
        printer.text(str(self))


class NamespaceList(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A page of namespaces, in order."""

    namespaces: list[list[str]] = []
    """Each namespace as its labels."""
    next_cursor: str | None = None
    """Pass it as `cursor` to get the next page; null on the last page."""


class DocumentOps(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The operations of one request: reads see the state before its writes."""

    ops: "list[DocumentOp]" = []
    """The operations."""


class DocumentOp(Result, frozen=True, kw_only=True, omit_defaults=True):
    """One operation of a batch: exactly one field is set."""

    get: "DocumentName | None" = None
    """Reads a document; also needs the right `read`."""
    put: "PutOp | None" = None
    """Creates or replaces a document."""
    delete: "DeleteOp | None" = None
    """Erases a document; also needs the right `forget`."""
    touch: "TouchOp | None" = None
    """Lets a document that expires last `expires_in_s` from now."""
    search: "DocumentsQuery | None" = None
    """Searches documents; also needs the right `read`."""
    namespaces: "NamespacesQuery | None" = None
    """Lists namespaces; also needs the right `read`."""


class DocumentName(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Identifies a document."""

    namespace: list[str] = []
    """1 to 16 labels without dots."""
    key: str
    user_id: str | None = None
    """Refused with `session_conflict` if the namespace has another owner."""
    agent_id: str | None = None
    """Refused with `session_conflict` if the namespace has another owner."""


class PutOp(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Give a document a value."""

    value: dict[str, Any] = {}
    """A JSON object of at most 256 KiB."""
    index: list[str] | bool | None = None
    """The parts that a search finds it by, as `a.b`, `a[0]`, `a[*].b` or `{a,b}`, 64 fields at most; false: none;
    default: all texts and numbers, the labels and the key."""
    expires_in_s: float | None = None
    """Seconds until it is deleted; each put restarts the time. Shortening the life of an existing document also needs
    the right `forget`."""
    user_id: str | None = None
    """The user who owns the namespace, if this write creates it; the namespace is forgotten with that user."""
    agent_id: str | None = None
    """The agent that owns the namespace, if this write creates it."""
    namespace: list[str] = []
    """1 to 16 labels without dots."""
    key: str
    if_index: int | None = None
    """The required version; 0: it must not exist."""


class DeleteOp(Result, frozen=True, kw_only=True, omit_defaults=True):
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


class TouchOp(Result, frozen=True, kw_only=True, omit_defaults=True):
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


class NamespacesQuery(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Which namespaces to list; `*` stands for any label."""

    prefix: list[str] = []
    """The first labels."""
    suffix: list[str] = []
    """The last labels."""
    max_depth: int | None = None
    """Cuts namespaces to this many labels, and lists each result once."""
    limit: int = 100
    """The most results."""
    offset: int = 0
    """How many results to skip."""
    user_id: str | None = None
    """Leaves out namespaces that have another owner."""
    agent_id: str | None = None
    """Leaves out namespaces that have another owner."""


class DocumentsDone(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The results, in the order of the operations."""

    results: "list[OpResult]" = []
    """One result per operation."""


class OpResult(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The result of one operation."""

    index: int | None = None
    """For `put` and `touch`: the version; for `delete`: the log index."""
    document: "DocumentView | None" = None
    """For `get`: the document; null: there is none."""
    results: "list[DocumentHitView] | None" = None
    """For `search`: the documents found."""
    namespaces: list[list[str]] | None = None
    """For `namespaces`: each namespace as its labels."""
    problem: "OpProblem | None" = None
    """Why a write was refused; the other writes to its namespace are refused with it."""


class OpProblem(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Why an operation was refused."""

    code: str
    """The error code."""
    detail: str
    """The reason, for people."""


class FileStored(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A file that was uploaded."""

    name: str
    """Its name, which may have slashes."""
    user_id: str | None = None
    """The user who has it."""
    agent_id: str | None = None
    """The agent that has it."""
    format: str
    """What it was read as, such as `text`, `markdown`, `pdf` or `word`."""
    size_bytes: int
    """The size of the upload."""
    text_bytes: int
    """The size of its text in UTF-8."""
    sha256: str
    """The hash of the upload, in hexadecimal."""
    pages: int | None = None
    """The number of pages; null: its format has none."""
    pages_without_text: int
    """Pages that cannot be found, such as scanned ones."""
    created_at: str
    """When its first version was stored."""
    updated_at: str
    """When this version was stored."""
    index: int
    origin: str | None = None
    """The label for where it came from, if an upload had one."""
    path_hash: str | None = None
    """The hash of the path that it came from; empty: it had none; null: it predates 0.9."""
    unread: dict[str, int] = {}
    """How many parts of each kind were not read, such as `pictures` or `attachments`."""
    reader_version: int = 1
    """The version of the reader that made its text and passages."""
    outdated: bool = False
    """True: this node has a better reader, which reads the same bytes anew if you add them again."""
    status: str
    """`unchanged`: the file had these bytes already, and is not `outdated`. A key without `read` always gets
    `created`."""

    def __str__(self) -> str:
        return f"{self.name} ({display.describe_file(self)}): {self.status}"


class FileList(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A page of files, sorted by name."""

    files: "list[FileView]" = []
    """The files on this page."""
    next_cursor: str | None = None
    """Pass it as `cursor` to get the next page; null on the last page."""


class FileView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A file of a user or an agent."""

    name: str
    """Its name, which may have slashes."""
    user_id: str | None = None
    """The user who has it."""
    agent_id: str | None = None
    """The agent that has it."""
    format: str
    """What it was read as, such as `text`, `markdown`, `pdf` or `word`."""
    size_bytes: int
    """The size of the upload."""
    text_bytes: int
    """The size of its text in UTF-8."""
    sha256: str
    """The hash of the upload, in hexadecimal."""
    pages: int | None = None
    """The number of pages; null: its format has none."""
    pages_without_text: int
    """Pages that cannot be found, such as scanned ones."""
    created_at: str
    """When its first version was stored."""
    updated_at: str
    """When this version was stored."""
    index: int
    origin: str | None = None
    """The label for where it came from, if an upload had one."""
    path_hash: str | None = None
    """The hash of the path that it came from; empty: it had none; null: it predates 0.9."""
    unread: dict[str, int] = {}
    """How many parts of each kind were not read, such as `pictures` or `attachments`."""
    reader_version: int = 1
    """The version of the reader that made its text and passages."""
    outdated: bool = False
    """True: this node has a better reader, which reads the same bytes anew if you add them again."""

    def __str__(self) -> str:
        return f"{self.name} ({display.describe_file(self)})"


class FileText(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A file with its text."""

    name: str
    """Its name, which may have slashes."""
    user_id: str | None = None
    """The user who has it."""
    agent_id: str | None = None
    """The agent that has it."""
    format: str
    """What it was read as, such as `text`, `markdown`, `pdf` or `word`."""
    size_bytes: int
    """The size of the upload."""
    text_bytes: int
    """The size of its text in UTF-8."""
    sha256: str
    """The hash of the upload, in hexadecimal."""
    pages: int | None = None
    """The number of pages; null: its format has none."""
    pages_without_text: int
    """Pages that cannot be found, such as scanned ones."""
    created_at: str
    """When its first version was stored."""
    updated_at: str
    """When this version was stored."""
    index: int
    origin: str | None = None
    """The label for where it came from, if an upload had one."""
    path_hash: str | None = None
    """The hash of the path that it came from; empty: it had none; null: it predates 0.9."""
    unread: dict[str, int] = {}
    """How many parts of each kind were not read, such as `pictures` or `attachments`."""
    reader_version: int = 1
    """The version of the reader that made its text and passages."""
    outdated: bool = False
    """True: this node has a better reader, which reads the same bytes anew if you add them again."""
    page: int | None = None
    """The page that `text` is; null: it is the whole file."""
    text: str
    """Plain text or Markdown; in a whole file, a form feed ends each page."""

    def __str__(self) -> str:
        return self.text


class FoundFacts(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Facts of many sessions."""

    facts: "list[FoundFact]" = []
    """The facts found."""


class FoundFact(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A pinned fact, and whose it is."""

    id: str
    fact: str
    """The text."""
    tokens: int
    """The length of its text in cl100k_base tokens."""
    index: int
    pinned_at: str
    """When it was pinned."""
    session_id: str | None = None
    """Null: it is a fact of the user, not of a session."""
    user_id: str | None = None
    """The user it belongs to."""
    agent_id: str | None = None
    """The agent of its session."""
    project: str | None = None
    """The project that it belongs to."""


class NewFact(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A fact to pin."""

    fact: str
    """Not blank; at most 256 KiB in UTF-8."""
    id: str | None = None
    """Makes the write idempotent; default: a generated id."""
    session: "SessionIfNew | None" = None
    """The owner and metadata of the session, if this write creates it."""
    replaces: str | None = None
    """Id of a fact to erase in the same step, which the new fact may reuse; also needs the right `forget`. An unknown
    id is 404 `fact_not_found`, unless the new fact exists already."""


class FactList(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A session's facts in the order of pinning."""

    facts: "list[FactView]" = []
    """The facts."""


class NewStatements(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Statements to record together: all of them or none."""

    statements: "list[NewStatement]" = []
    """The statements."""
    session: "SessionIfNew | None" = None
    """The owner and metadata of the session, if this write creates it."""


class NewStatement(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Something that is true, or was: `subject` `relation` `object`, as in `user` `lives_in` `Porto`."""

    subject: str | None = ""
    """Whom or what it is about; empty or `user`: the user."""
    relation: str
    """What is said of the subject, such as `lives_in`."""
    object: str
    """The value, such as `Porto`."""
    replaces: bool | None = None
    """There is one object at a time: this one ends what was said before with the same subject and relation. Left out:
    true for `lives_in`, `works_at`, `works_as`, `named`, `age`, `birthday`, `married_to`, `email`, `phone` and
    `address`."""
    valid_from: str | None = None
    """When it became true; default: the time of its message, else now."""
    valid_to: str | None = None
    """The first moment at which it is no longer true."""
    id: str | None = None
    """A later statement with the same id corrects this one."""
    message_id: str | None = None
    """Its source message."""
    session_id: str | None = None
    """In a statement about a user: the session of `message_id`."""


class StatementsDone(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The results, in the order of the statements."""

    statements: "list[StatementDone]" = []
    """One result per statement."""


class StatementDone(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The result of recording a statement."""

    id: str
    index: int
    status: str
    """`changed`: the id belonged to another statement; `duplicate`: nothing was written."""
    ended: list[str] = []
    """Objects that were current until now: the latest 20, and none for a key without the right `read`."""
    beside: list[str] = []
    """Other objects of the same subject and relation that are still current, limited like `ended`."""
    warning: str | None = None
    """Set if `beside` is not empty and `replaces` was omitted."""


class KnowledgeView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The knowledge of a session, as a graph."""

    session_id: str
    entities: "list[EntityView]" = []
    """The entities that the edges mention."""
    edges: "list[EdgeView]" = []
    """The statements, as edges between entities."""
    next_cursor: str | None = None
    """Pass it as `cursor` to get the next page; null on the last page."""


class NewUserStatements(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Statements about a user to record together: all of them or none."""

    statements: "list[NewStatement]" = []
    """The statements."""


class UserKnowledgeView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What is known of a user, in all sessions."""

    user_id: str
    entities: "list[EntityView]" = []
    """The entities that the edges mention."""
    edges: "list[EdgeView]" = []
    """The statements, as edges between entities."""
    next_cursor: str | None = None
    """Pass it as `cursor` to get the next page; null on the last page."""


class NoteList(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A page of notes, the last one recorded first."""

    notes: "list[NoteView]" = []
    """The notes on this page."""
    next_cursor: str | None = None
    """Pass it as `cursor` to get the next page; null on the last page."""


class NoteView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A fact about the user that a model has noted from one message."""

    id: str
    text: str
    """What the model noted."""
    kind: str
    """The category of the note."""
    quote: str
    """The words of the message that say it."""
    cues: list[str] = []
    """Model-written requests that need the note; they lead a search to its message."""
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
    """The chat model that wrote it."""
    trusted: bool
    """False: the model failed its check, so the note is in no context."""


class ReplacedNote(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A note that another one has replaced."""

    id: str
    text: str
    """What the note said."""


class NoteCorrection(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What to change in a note; omitted fields stay."""

    text: str | None = None
    """The new text; a corrected note is trusted, and is not an edge of the knowledge graph."""
    kind: str | None = None
    """The new category."""
    replaces: str | list[str] | None = None
    """The earlier note that it replaces, or all of them; null: none."""


class LearningStatus(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The state of learning for a tenant."""

    model: str | None = None
    """Null: the node has no chat model, and learns nothing."""
    check: "ModelCheckView | None" = None
    """The result of the model's check."""
    enabled: bool
    """Whether the model reads the tenant's messages."""
    instructions: str
    """The tenant's extra instructions for the model."""
    excluded_kinds: list[str] = []
    """Notes of these kinds are not recorded."""
    events: bool = True
    """Whether events and plans get notes."""
    tokens_today: int
    """The model's tokens that the tenant has used today."""
    tokens_per_day: int | None = None
    """The daily budget; null: there is none."""
    pending_messages: int | None = None
    """New messages that wait to be read; only the leader knows."""
    waiting_for: str | None = None
    """Why nothing can be read at the moment; only the leader knows."""
    skipped_messages: int = 0
    """Messages that the model kept failing on, in the sessions that the caller can read."""
    skipped_by_reason: dict[str, int] = {}
    """These messages by reason: `refused`, `timeout`, `too_long`, `unusable`, `failed`, `unknown`."""
    dropped_notes: int = 0
    """Notes that the checks dropped, in the same sessions."""
    dropped_by_reason: dict[str, int] = {}
    """These notes by reason: `form`, `quote`, `secret`, `duplicate`, `kind`, `excess`, `cue`, `group`."""


class ModelCheckView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The result of the model's check."""

    status: str
    """`failed`: its notes are listed, but in no context."""
    points: int | None = None
    """Penalty points for missed and wrong notes."""
    points_max: int
    """The most points with which a model passes."""


class LearningSettingsChange(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What a tenant wants learned; omitted fields stay."""

    enabled: bool | None = None
    """Whether the model reads the tenant's messages."""
    instructions: str | None = None
    """Extra instructions for the model, added after its rules."""
    excluded_kinds: list[str] | None = None
    """Notes of these kinds are not recorded."""
    events: bool | None = None
    """Whether events and plans get notes."""


class LearningProgress(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What a request to learn has achieved, and what is left."""

    notes: "list[NoteView]" = []
    """The notes recorded since the request began, or since `after`, oldest first; 1 000 at most."""
    pending_messages: int
    """User messages that are still unread; repeat the request until this is 0."""
    estimated_calls: int
    """Model calls needed for the pending messages."""
    estimated_tokens: int
    """Tokens needed for the pending messages."""
    waiting_for: str | None = None
    """Why nothing can be read at the moment."""
    until: int | None = None
    """With `skipped`: the value of `until` for repeating the request."""


class Question(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A question about a user's memory."""

    question: str
    """What to answer."""
    max_tokens: int = 4000
    """The budget of the context that the model reads."""
    now: str | None = None
    """What `last week` is relative to; else the clock."""


class AnswerView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A model's answer from memory."""

    answer: str
    """The model's answer; empty if memory had nothing to read."""
    supported: bool
    """Whether it has a valid citation; else do not rely on it."""
    citations: "list[CitationView]" = []
    """What the answer is based on."""
    usage: "TokenUsageView"
    """What the answer cost."""


class CitationView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Words of the memory that an answer is based on."""

    quote: str
    """Checked to be in the cited item."""
    section: str
    """The section of the context that has the item."""
    id: str
    """The id of the message, note, fact, statement or summary."""
    session_id: str | None = None
    """Null: the item belongs to the user, not to a session."""
    message_id: str | None = None
    """The message, or the one that a note comes from."""
    timestamp: str
    """The time of the cited item."""


class TokenUsageView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The tokens of a call of the model."""

    input_tokens: int
    """Tokens that the model read."""
    output_tokens: int
    """Tokens that the model wrote."""


class SessionQuestion(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A question about a session's memory."""

    question: str
    """What to answer."""
    max_tokens: int = 4000
    """The budget of the context that the model reads."""
    now: str | None = None
    """What `last week` is relative to; else the clock."""
    scope: Scope = "session"
    """Whose sessions memories come from."""


class SummaryList(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A page of summaries."""

    summaries: "list[SummaryView]" = []
    """The summaries on this page."""
    next_cursor: str | None = None
    """Pass it as `cursor` to get the next page; null on the last page."""


class SummaryView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A summary. Its messages can still be listed and found; only the conversation of a context shows it instead."""

    id: str
    text: str
    """The summary."""
    tokens: int
    """The length of its text in cl100k_base tokens."""
    created_at: str
    """When it was written."""
    created_at_index: int
    consumed_message_ids: list[str] = []
    """The consecutive messages that it covers."""
    consumed_count: int
    """The number of those messages."""
    first_timestamp: str
    """`timestamp` of the first of them."""
    last_timestamp: str
    """`timestamp` of the last of them."""
    model: str
    """The summarizer that wrote it."""
    prompt_version: str
    """The version of the summarizer's prompt."""


class Consolidate(Result, frozen=True, kw_only=True, omit_defaults=True):
    """How to summarize."""

    again: bool = False
    """Also replace the existing summaries, as after a change of the summarizer."""


class Consolidation(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A session is being summarized."""

    status: str
    """The work continues in the background."""
    messages: int
    """How many messages are to be summarized, as of now."""


class JobView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The job that runs on this node, or the last one of this kind."""

    what: str | None = None
    """The kind of job."""
    state: str
    """`none`: no such job has run yet."""
    step: str
    """The current step."""
    done: int
    """How much of `total` is done."""
    total: int
    """The size of the step, in entries, rows or sessions."""
    started_at: str | None = None
    """When the job started."""
    ended_at: str | None = None
    """Null until the job has ended."""
    index: int
    """The log entry that the comparison reached."""
    findings: "list[FindingView]" = []
    """The differences; empty with `done`: everything matches."""
    notes: list[str] = []
    """What was not compared, and why; errors of unavailable stores."""
    error: str | None = None
    """Why it failed."""


class FindingView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The first key that differs in a read model."""

    projection: str
    """The store that differs."""
    model: str
    """The read model."""
    session_id: str | None = None
    """Null: the key belongs to no session."""
    key: str
    """The key within the session; empty: the session itself."""
    index: int
    """The log entry that set the expected value; 0: no single one."""
    what: str
    """How it differs."""


class RebuildWanted(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Which read models to drop and rebuild."""

    what: str
    """`projections`: the read models; `all`: one store after the other, Redis only if there is one."""


class ReembedWanted(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The embedder to switch to. The API key of its server belongs in the settings of the nodes, never here."""

    embedder: str
    """The kind of embedder."""
    model: str | None = None
    """For `openai`: a model of the server."""
    dimension: int | None = None
    """Length of a vector; needed for models whose vector size engram does not know."""
    base_url: str | None = None
    """For `openai`: another server than `OPENAI_BASE_URL`, on the node's machine or in `ENGRAM_EMBEDDER_HOSTS`; it is
    sent no key."""


class MoveView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The progress of a re-embedding, as this node sees it."""

    state: str
    """None: no re-embedding since the node started."""
    model: str
    """The model for new and re-embedded messages."""
    dimension: int
    """Length of the model's vectors."""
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


class RecordEmbeddingStatus(Result, frozen=True, kw_only=True, omit_defaults=True):
    """How far this node has embedded files and notes."""

    model: str
    """The model in use."""
    files: "EmbeddingBacklog"
    """Files that lack its vectors."""
    notes: "EmbeddingBacklog"
    """Notes that lack its vectors."""
    refused: int
    """Passages and notes that it refused: they are found by their words."""
    error: str | None = None
    """Why the work is paused; it resumes by itself."""


class EmbeddingBacklog(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Files or notes without vectors of the embedder in use. The built-in vectors stand in for them."""

    allowed: bool
    """False: the embedder is a server, and `ENGRAM_EMBEDDER_SENDS` does not name this kind."""
    pending: int
    """Those that the node is going to embed."""
    withheld: int
    """Those that it may not send: the kind is not allowed, or they are older than the setting."""
    withheld_bytes: int
    """About the size of their text."""


class Imported(Result, frozen=True, kw_only=True, omit_defaults=True):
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
    not_taken_over: list[str] = []
    """What `left_out` has of the source's state of learning: its settings, if the tenant has its own, its spending, and
    the result of its model's check."""


class ImportRefusal(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A line that was left out."""

    line: int
    """Its line number."""
    session_id: str
    code: str
    """The error code."""
    detail: str
    """The reason, for people."""


class RecallList(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Recalls, newest first."""

    recalls: "list[RecallView]" = []
    """The contexts and searches."""


class RecallView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A context, a search or a look-up that this node served. Repeated with its parameters, `as_of` and `now`, it gives the same result, less what was forgotten."""

    request_id: str
    """`X-Request-ID` of the response."""
    at: str
    """When the request was served."""
    kind: str
    """The kind of request."""
    session_id: str | None = None
    """Null: it was asked of a user or an agent."""
    query: str | None = None
    """The first 8 000 characters of the query; null: none was sent."""
    meant: str | None = None
    """What was searched for: the query, or else the user's last message."""
    question_id: str | None = None
    """Of a request without a query: that message. The prompts of a turn share it."""
    look_up_count: int = 0
    """The model's calls of `search_memory` since that message."""
    parameters: dict[str, str | int | float | bool | None] = {}
    """The other parameters of the request; lists and objects as JSON text."""
    json_parameters: list[str] = []
    """The names of the `parameters` that are JSON text, such as `without`."""
    index: int
    """The log index that it read at: a value for `as_of`."""
    now: str
    """The time that the query was relative to: a value for `now`. Pass it unchanged: `Z` leaves the user's time zone,
    and `+00:00` sets UTC."""
    tokens: int | None = None
    """The length of the context; null for a search."""
    results: int
    """The number of items in the context, or of hits."""
    took_ms: float
    """The duration in milliseconds."""
    trace_id: str | None = None
    """The id of its trace; null: tracing is off."""
    checksum: int | None = None
    """Tells whether a repeated context has the same items: the CRC-32 of a line `INDEX TOKENS ID` for each, those of
    `look_ups` last, in UTF-8; null for a search."""


class UsageView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A tenant's use of one node over time."""

    node_id: int | None = None
    """The node that has counted; null: it is in no cluster."""
    counted_since: str
    """When the node started; the steps before that are all 0."""
    step_s: int
    """The length of a step, in seconds."""
    steps: "list[UsageStepView]" = []
    """Oldest first; the last one is under way."""


class UsageStepView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What a node did for a tenant in one minute, hour or day."""

    start: str
    """When the step begins."""
    writes: int
    """The messages, facts, statements and documents that were stored, including imported ones."""
    recalls: int
    """The contexts and searches that programs requested; those of a browser do not count."""
    input_tokens: int
    """The tokens that chat models read for notes, answers and summaries; estimated if their server reports none."""
    output_tokens: int
    """The tokens that they wrote."""


class EventPage(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A page of the log as it was at `index`. Where `next_cursor` is null, the next events are after `index`."""

    events: "list[EventView]" = []
    """The events on this page."""
    next_cursor: str | None = None
    """Pass it as `cursor` to get the next page; null on the last page."""
    index: int
    """Once `next_cursor` is null, pass this as `after` to get later events."""


class ClusterView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The cluster, as one node knows it."""

    node_id: int
    """The id of the node that responds."""
    cluster_id: str | None = None
    """Null until the node belongs to a cluster."""
    role: str
    """The node's role; a node without a cluster is a learner."""
    leader_id: int | None = None
    """Null while no leader is known."""
    term: int
    """The current Raft term."""
    commit_index: int
    """The last entry that this node knows to be committed."""
    last_log_index: int
    """The last entry of this node's log."""
    last_applied_index: int
    """The log index that reads on this node see."""
    base_index: int
    """The log index of the newest snapshot; a follower that is too far behind gets a snapshot up to here."""
    is_joint: bool
    """A change of the membership is under way."""
    members: "list[ClusterMember]" = []
    """Voters and learners; empty until the node belongs to a cluster."""
    refusals: "list[Refused]" = []
    """Nodes that this one cannot talk to."""
    digests: "DigestsView | None" = None
    """Checksums of its read models; null until they were taken."""
    trouble: str | None = None
    """Why this node cannot take part, and what to do: it was removed, has another disk than the cluster knows, or
    reaches no majority; null: it can."""
    elections: "list[ElectionView]" = []
    """The last 20 elections that this node has seen since it started, the latest first."""


class ClusterMember(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A member of the cluster; what only the leader knows is null elsewhere."""

    id: int
    """Its node id."""
    addr: str
    """Its Raft address."""
    http_addr: str | None = None
    """Its address for clients; null: not known."""
    voter: bool
    """False: it is a learner."""
    last_log_index: int | None = None
    """The last entry of the leader's log that it has on disk."""
    active: bool | None = None
    """The leader heard from it recently."""
    state: str | None = None
    """How the leader replicates to it: probe, replicate or snapshot."""
    away: str | None = None
    """Why this node has no connection to it; null: it has one."""
    digest_index: int | None = None
    """The log index of the last digests of its read models; null: not known here."""
    agrees: bool | None = None
    """Whether its read models equal this node's; null: not known, or the digests are of different indexes."""


class Refused(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A node that this one cannot connect to, because one of the two rejects the other."""

    node_id: int
    """The other node."""
    reason: str
    """Why, such as another cluster or another disk."""


class DigestsView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What this node's read models were at one index: equal on every node whose digests are of the same index."""

    index: int
    models: dict[str, str] = {}
    """SHA-256 by the name of the read model."""


class ElectionView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """An election whose outcome a node has seen."""

    term: int
    """The Raft term."""
    leader_id: int
    """The node that won."""
    at: str
    """When this node learned the outcome."""


class NewLearner(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A node to add, at any address; the other nodes need no configuration for it."""

    node_id: int
    """The id of the new node."""
    addr: str
    """Its Raft address for the other nodes: host:port."""
    http_addr: str | None = None
    """Its address for clients; by default the one it advertises."""


class Membership(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The new set of voters."""

    members: list[int] = []
    """The new voters; each must be a voter or a learner already."""
    retain: bool = False
    """Voters that are left out stay as learners."""
    remove: list[int] = []
    """Learners to remove; the others stay."""


class Transfer(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The node to transfer leadership to."""

    node_id: int | None = None
    """A voter; by default the most up-to-date one."""


class Transferred(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The new leader."""

    leader_id: int
    """The node that leads now."""


class SnapshotTaken(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Where the log begins for a new follower."""

    base_index: int


class NewKey(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A key to create."""

    name: str
    """A human-readable label: who uses it."""
    rights: list[str] = []
    """What the key may do."""
    user_id: str | None = None
    """Restricts the key to the sessions of this user."""
    agent_id: str | None = None
    """Restricts the key to the sessions of this agent."""
    session_prefix: str | None = None
    """Restricts the key to sessions whose ids have this prefix."""
    expires_at: str | None = None
    """When the key expires; default: never."""


class KeyMadeView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A new key."""

    id: str
    name: str
    """A human-readable label."""
    tenant: str
    """The tenant that the key belongs to."""
    rights: list[str] = []
    """What the key may do."""
    user_id: str | None = None
    """The user that the key is restricted to."""
    agent_id: str | None = None
    """The agent that the key is restricted to."""
    session_prefix: str | None = None
    """The prefix of session ids that the key is restricted to."""
    made_at: str
    """When it was created."""
    expires_at: str | None = None
    """Null: it does not expire."""
    revoked: bool
    """Whether it was revoked."""
    last_used: str | None = None
    """The day of its last use, in UTC; null: never."""
    key: str
    """The key itself: it is not shown again."""
    ignored_fields: list[str] = []
    """The fields of the request that the node does not know."""


class KeyList(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The keys of a tenant, in order of creation."""

    keys: "list[KeyView]" = []
    """The keys, including revoked and expired ones."""


class KeyView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A key, without its secret."""

    id: str
    name: str
    """A human-readable label."""
    tenant: str
    """The tenant that the key belongs to."""
    rights: list[str] = []
    """What the key may do."""
    user_id: str | None = None
    """The user that the key is restricted to."""
    agent_id: str | None = None
    """The agent that the key is restricted to."""
    session_prefix: str | None = None
    """The prefix of session ids that the key is restricted to."""
    made_at: str
    """When it was created."""
    expires_at: str | None = None
    """Null: it does not expire."""
    revoked: bool
    """Whether it was revoked."""
    last_used: str | None = None
    """The day of its last use, in UTC; null: never."""


class Rotation(Result, frozen=True, kw_only=True, omit_defaults=True):
    """How to rotate a key."""

    overlap_s: int = 86400
    """Seconds for which the old key stays valid."""


class Me(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The caller, and what the request's key may do."""

    mode: str
    """`open`: the node has no keys and requires none; `keyed`: it requires one; `optional` and `off`: as set by
    `ENGRAM_AUTH`."""
    tenant: str
    """The caller's tenant."""
    rights: list[str] = []
    """What the caller may do."""
    key: "KeyView | None" = None
    """The caller's key; null: none was needed, or it is the operator key of the settings."""
    user_id: str | None = None
    """The user that the key or token is restricted to."""
    agent_id: str | None = None
    """The agent that the key or token is restricted to."""
    session_prefix: str | None = None
    """The prefix of session ids that the key or token is restricted to."""
    expires_at: str | None = None
    """When the key or token expires; null: never."""


class TenantList(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A page of tenants, in order of creation."""

    tenants: "list[TenantView]" = []
    """The tenants on this page."""
    next_cursor: str | None = None
    """Pass it as `cursor` to get the next page; null on the last page."""


class TenantView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A tenant, with its usage and its quotas."""

    name: str
    """The tenant's name."""
    made_at: str | None = None
    """When it was created; null for the default tenant."""
    sessions: int
    """The number of its sessions."""
    messages: int
    """The number of its messages."""
    bytes: int
    """The size of its messages, documents, statements, notes and files, in UTF-8."""
    keys: int
    """The number of its valid keys."""
    limits: "Quotas"
    """Its quotas."""
    deleted: bool
    """It is closed, and its remaining data is being deleted."""
    old_version_bytes: int = 0
    """The size of replaced documents, notes and files that this node still keeps; no quota counts it."""


class Quotas(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The quotas of a tenant; null: no limit."""

    requests_per_s: int | None = None
    """Requests per second, counted by each node."""
    messages: int | None = None
    """The most messages."""
    bytes: int | None = None
    """The most bytes of messages, documents, statements, notes and files."""
    sessions: int | None = None
    """The most sessions."""
    keys: int | None = 1000
    """The most valid keys."""


class TenantStoredView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A tenant that was created or changed."""

    name: str
    """The tenant's name."""
    made_at: str | None = None
    """When it was created; null for the default tenant."""
    sessions: int
    """The number of its sessions."""
    messages: int
    """The number of its messages."""
    bytes: int
    """The size of its messages, documents, statements, notes and files, in UTF-8."""
    keys: int
    """The number of its valid keys."""
    limits: "Quotas"
    """Its quotas."""
    deleted: bool
    """It is closed, and its remaining data is being deleted."""
    old_version_bytes: int = 0
    """The size of replaced documents, notes and files that this node still keeps; no quota counts it."""
    ignored_fields: list[str] = []
    """The fields of the request that the node does not know."""


class UserList(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A page of users, in no particular order."""

    users: "list[ListedUser]" = []
    """The users on this page."""
    next_cursor: str | None = None
    """Pass it as `cursor` to get the next page; null on the last page."""


class ListedUser(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A user in a list."""

    user_id: str


class UserView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A user."""

    user_id: str
    created_at: str
    """When the oldest stored data was written."""
    updated_at: str
    """When the user's data last changed."""
    counts: "UserCounts"
    """How much is stored."""


class UserCounts(Result, frozen=True, kw_only=True, omit_defaults=True):
    """How much is kept of a user."""

    sessions: int
    """The number of sessions."""
    messages: int
    """The messages in all sessions."""
    facts: int
    """The facts of the user and of the user's sessions."""
    documents: int
    """The documents in the user's namespaces."""
    files: int = 0
    """The user's files."""


class UserGone(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What was forgotten with a user."""

    sessions: list[str] = []
    """Ids of the deleted sessions; 10 000 at most."""
    session_count: int
    """How many sessions were deleted."""
    namespaces: list[list[str]] = []
    """Namespaces of documents that were deleted, each by its labels; 10 000 at most."""
    keys: list[str] = []
    """Ids of the keys that were revoked: they were for this user only."""


class UserFact(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A fact to keep about a user."""

    fact: str
    """Not blank; at most 256 KiB in UTF-8."""
    id: str | None = None
    """Makes the write idempotent; default: a generated id."""
    replaces: str | None = None
    """Id of a fact to erase in the same step, which the new fact may reuse; also needs the right `forget`. An unknown
    id is 404 `fact_not_found`, unless the new fact exists already."""


class MentionQuery(Result, frozen=True, kw_only=True, omit_defaults=True):
    """A subject to look for, or a speaker."""

    subject: str | None = None
    """The few words that name it, such as `door code`; a sentence must have them all, except stop words."""
    speaker: str | None = None
    """Instead: the messages with exactly this `name`, and the replies to them."""


class MentionList(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Everything that mentions a subject."""

    mentions: "list[MentionView]" = []
    """What to erase in order to forget the subject."""
    optional: "list[MentionView]" = []
    """What may be about something else, or has much else in it."""
    optional_left_out: int = 0
    """How many more are optional, beyond 20 000 items in all."""

    def __iter__(self) -> Iterator["MentionView"]:
        return iter(self.mentions)

    def __len__(self) -> int:
        return len(self.mentions)


class MentionView(Result, frozen=True, kw_only=True, omit_defaults=True):
    """Something stored that mentions a subject."""

    ref: str | None = None
    """Names this version for erasing; null: `why` says how else to erase it."""
    kind: str
    """What it is."""
    id: str
    """Its id; a document's key, or a file's name."""
    session_id: str | None = None
    """Its session; null: it is in none."""
    namespace: list[str] | None = None
    """The labels of a document's namespace."""
    agent_id: str | None = None
    """The agent of its session, namespace or file."""
    role: Role | None = None
    """Who wrote a message."""
    text: str
    """Its text and fields; of a long item or an old version, the part that it is listed for."""
    characters: int
    """The length of the whole text that erasing it removes."""
    at: str
    """When it was stored."""
    reason: str
    """Why it is listed, for programs."""
    why: str
    """The same for people."""
    erased_with: list[str] = []
    """The `ref` of each listed message that takes it along."""

    def __str__(self) -> str:
        kind = f"{self.kind} {self.id!r}" if self.kind in {"file", "document"} else self.kind
        return f"{self.role or kind}: {self.text} ({self.why})"


class MentionRefs(Result, frozen=True, kw_only=True, omit_defaults=True):
    """The listed items to erase."""

    refs: list[str] = []
    """The `ref` of each."""


class MentionsGone(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What became of the items."""

    erased: int
    """How many the request erased; with an `Idempotency-Key`, in all its attempts."""
    already_gone: int
    """How many were erased before."""
    changed: int
    """How many stay because they were changed after the listing: list again."""
    kept: int
    """How many summaries stay because none of their messages was erased."""


class Problem(Result, frozen=True, kw_only=True, omit_defaults=True):
    """What went wrong: RFC 9457 problem details."""

    type: str
    """`urn:engram:problem:` and the code."""
    title: str
    """What the code means."""
    status: int
    """The HTTP status."""
    detail: str
    """Names the field, its value and the limit."""
    code: str
    """The stable error code, for programs."""
    request_id: str
    """Finds the request in the node's output."""
    dependencies: "list[DependencyView]" = []
    """With `not_ready` of `GET /ready`: all dependencies."""
    reason: str = ""
    """With `unreadable_file`: `blank` if it is empty, or only pictures."""
