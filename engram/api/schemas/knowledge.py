"""Request and response structs of knowledge: statements, and the graph that they form."""

from collections.abc import Mapping
from typing import Annotated, Final, Literal

from msgspec import Meta, Struct, field

from engram.api.http.common_schemas import NOT_BLANK, Id
from engram.api.schemas.filters import Rfc3339Time
from engram.api.schemas.resources import LogIndex, SessionIfNew
from engram.knowledge.graph import Direction, EntityType
from engram.knowledge.statements import StatementOrigin

STATEMENTS_MAX: Final = 100
"""Statements of one request."""

NAME_CHARACTERS_MAX: Final = 1_000
RELATION_CHARACTERS_MAX: Final = 64

EntityName = Annotated[
    str, Meta(min_length=1, max_length=NAME_CHARACTERS_MAX, extra_json_schema={"pattern": NOT_BLANK})
]


class NewStatement(Struct, kw_only=True):
    """Something that is true, or was: `subject` `relation` `object`, as in `user` `lives_in` `Porto`."""

    subject: Annotated[str, Meta(max_length=NAME_CHARACTERS_MAX, description="empty or `user`: the user")] | None = ""
    relation: Annotated[
        str,
        Meta(min_length=1, max_length=RELATION_CHARACTERS_MAX, examples=["lives_in"], extra_json_schema={"pattern": NOT_BLANK}),
    ]  # fmt: skip
    object: EntityName
    replaces: (
        Annotated[
            bool,
            Meta(
                description="there is one object at a time: this one ends what was said before with the same subject and relation. "
                "Left out: true for `lives_in`, `works_at`, `works_as`, `named`, `age`, `birthday`, `married_to`, `email`, `phone` and "
                "`address`"
            ),
        ]
        | None
    ) = None
    valid_from: Annotated[Rfc3339Time, Meta(description="left out: when its message was said, else now")] | None = None
    valid_to: Annotated[Rfc3339Time, Meta(description="the first moment at which it is no longer true")] | None = None
    id: Annotated[Id, Meta(description="a later statement with the same id corrects this one")] | None = None
    message_id: Annotated[Id, Meta(description="its source message")] | None = None
    session_id: Annotated[Id, Meta(description="of a statement about a user: the session of that message")] | None = (
        None
    )


class NewStatements(Struct, kw_only=True):
    """Statements to record together: all of them or none."""

    statements: Annotated[list[NewStatement], Meta(min_length=1, max_length=STATEMENTS_MAX)]
    session: SessionIfNew | None = None


class NewUserStatements(Struct, kw_only=True):
    """Statements about a user to record together: all of them or none."""

    statements: Annotated[list[NewStatement], Meta(min_length=1, max_length=STATEMENTS_MAX)]


class StatementDone(Struct, kw_only=True, omit_defaults=True):
    """The result of recording a statement."""

    id: Id
    index: LogIndex
    status: Literal["created", "changed", "duplicate"]
    ended: Annotated[list[str], Meta(description="objects that are no longer current")]
    beside: Annotated[
        list[str], Meta(description="other objects of the same subject and relation that are current, too")
    ]
    warning: Annotated[str, Meta(description="`beside` is not empty, and `replaces` was omitted")] | None = None


class StatementsDone(Struct, kw_only=True):
    """The results, in the order of the statements."""

    statements: list[StatementDone]


class Source(Struct, kw_only=True):
    """The source of an edge: a client's statement, or a message."""

    statement_id: (
        Annotated[Id, Meta(description="forgets it in `DELETE .../knowledge/statements/{statement_id}`")] | None
    )
    session_id: Annotated[Id, Meta(description="null: of all conversations of the user")] | None
    message_id: Id | None
    index: LogIndex
    timestamp: Annotated[str, Meta(description="when the message was said, else when it was stated")]
    quote: Annotated[str, Meta(description="the beginning of the message, or its words that say it")]


class EdgeView(Struct, kw_only=True):
    """A relation between two entities that is or was valid."""

    from_name: str = field(name="from")
    relationship_type: str
    to: str
    id: Annotated[Id, Meta(description="of its first source")] | None
    valid_from: str
    valid_to: str | None
    current: Annotated[bool, Meta(description="whether it holds at `valid_at`")]
    by: Annotated[StatementOrigin, Meta(description="`client`: it was stated; `rules`, `model`: found in a message")]
    sources: list[Source]


class EntityView(Struct, kw_only=True):
    """An entity that statements mention."""

    name: str
    entity_type: EntityType
    attributes: Mapping[str, str] = {}


class KnowledgeView(Struct, kw_only=True):
    """The knowledge of a session, as a graph."""

    session_id: Id
    entities: list[EntityView]
    edges: list[EdgeView]
    next_cursor: str | None = None


class UserKnowledgeView(Struct, kw_only=True):
    """What is known of a user, whatever the conversation."""

    user_id: Id
    entities: list[EntityView]
    edges: list[EdgeView]
    next_cursor: str | None = None


class SharedKnowledgeView(Struct, kw_only=True, omit_defaults=True):
    """The combined knowledge of all `SharedKnowledge` sessions."""

    entities: list[EntityView]
    edges: list[EdgeView]
    sessions_left_out: Annotated[int, Meta(ge=0, description="sessions not read, as there are too many messages")] = 0


class KnowledgeExport(Struct, kw_only=True):
    """A whole knowledge graph, without pages."""

    session_id: Annotated[str, Meta(description="`global`: of all shared sessions")]
    entities: list[EntityView]
    edges: list[EdgeView]


class EntitySources(Struct, kw_only=True):
    """The sessions that mention an entity."""

    entity_name: str
    sources: Annotated[list[str], Meta(description="ids of sessions, sorted")]


class ConflictView(Struct, kw_only=True):
    """Different objects for a subject and a relation that can have only one at a time."""

    from_name: str = field(name="from")
    relationship_type: str
    targets: list[str]
    statements: list[EdgeView]


class ConflictList(Struct, kw_only=True):
    """Where shared sessions disagree."""

    conflicts: list[ConflictView]


class RelatedView(Struct, kw_only=True):
    """An entity that another one is related to."""

    name: str
    entity_type: EntityType
    relationship_type: str
    direction: Direction
    valid_from: str
    valid_to: str | None
    current: bool


class EntityPage(Struct, kw_only=True):
    """The relations of one entity."""

    entity_name: str
    related: list[RelatedView]


class PathView(Struct, kw_only=True):
    """The path from one entity to another: empty if they are the same, null if there is none."""

    from_name: str = field(name="from")
    to: str
    path: list[EdgeView] | None
