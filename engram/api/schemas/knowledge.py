"""Request and response structs of knowledge: statements, and the graph that they form."""

from collections.abc import Mapping
from typing import Annotated, Final, Literal

from msgspec import Meta, Struct, field

from engram.api.http.common_schemas import NOT_BLANK, Id, NextCursor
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

    subject: (
        Annotated[
            str, Meta(max_length=NAME_CHARACTERS_MAX, description="whom or what it is about; empty or `user`: the user")
        ]
        | None
    ) = ""
    relation: Annotated[
        str,
        Meta(min_length=1, max_length=RELATION_CHARACTERS_MAX, examples=["lives_in"], extra_json_schema={"pattern": NOT_BLANK}, description="what is said of the subject, such as `lives_in`"),
    ]  # fmt: skip
    object: Annotated[EntityName, Meta(description="the value, such as `Porto`")]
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
    valid_from: (
        Annotated[Rfc3339Time, Meta(description="when it became true; default: the time of its message, else now")]
        | None
    ) = None
    valid_to: Annotated[Rfc3339Time, Meta(description="the first moment at which it is no longer true")] | None = None
    id: Annotated[Id, Meta(description="a later statement with the same id corrects this one")] | None = None
    message_id: Annotated[Id, Meta(description="its source message")] | None = None
    session_id: Annotated[Id, Meta(description="in a statement about a user: the session of `message_id`")] | None = (
        None
    )


class NewStatements(Struct, kw_only=True):
    """Statements to record together: all of them or none."""

    statements: Annotated[
        list[NewStatement], Meta(min_length=1, max_length=STATEMENTS_MAX, description="the statements")
    ]
    session: Annotated[
        SessionIfNew | None, Meta(description="the owner and metadata of the session, if this write creates it")
    ] = None


class NewUserStatements(Struct, kw_only=True):
    """Statements about a user to record together: all of them or none."""

    statements: Annotated[
        list[NewStatement], Meta(min_length=1, max_length=STATEMENTS_MAX, description="the statements")
    ]


class StatementDone(Struct, kw_only=True, omit_defaults=True):
    """The result of recording a statement."""

    id: Id
    index: LogIndex
    status: Annotated[
        Literal["created", "changed", "duplicate"],
        Meta(description="`changed`: the id belonged to another statement; `duplicate`: nothing was written"),
    ]
    ended: Annotated[
        list[str],
        Meta(
            description="objects that were current until now: the latest 20, and none for a key without the right "
            "`read`"
        ),
    ]
    beside: Annotated[
        list[str],
        Meta(description="other objects of the same subject and relation that are still current, limited like `ended`"),
    ]
    warning: Annotated[str, Meta(description="set if `beside` is not empty and `replaces` was omitted")] | None = None


class StatementsDone(Struct, kw_only=True):
    """The results, in the order of the statements."""

    statements: Annotated[list[StatementDone], Meta(description="one result per statement")]


class Source(Struct, kw_only=True):
    """The source of an edge: a client's statement, or a message."""

    statement_id: (
        Annotated[Id, Meta(description="the id to delete the statement by; null: the source is a message")] | None
    )
    session_id: Annotated[Id, Meta(description="null: it belongs to the user, not to a session")] | None
    message_id: Id | None
    index: LogIndex
    timestamp: Annotated[str, Meta(description="when the message was said, else when it was stated")]
    quote: Annotated[str, Meta(description="the beginning of the message, or its words that say it")]


class EdgeView(Struct, kw_only=True):
    """A relation between two entities that is or was valid."""

    from_name: Annotated[str, Meta(description="the subject")] = field(name="from")
    relationship_type: Annotated[str, Meta(description="the relation, such as `lives_in`")]
    to: Annotated[str, Meta(description="the object")]
    id: (
        Annotated[Id, Meta(description="the statement id of its first source; null if it was found in a message")]
        | None
    )
    valid_from: Annotated[str, Meta(description="when it became true")]
    valid_to: Annotated[str, Meta(description="when it stopped being true; null: no end is known")] | None
    current: Annotated[bool, Meta(description="whether it is true at `valid_at`")]
    by: Annotated[
        StatementOrigin,
        Meta(
            description="`client`: it was stated; `rules`: found in a message; `model`: from a note. The last two "
            "are forgotten with their message"
        ),
    ]
    sources: Annotated[list[Source], Meta(description="the statements and messages that say it")]


class EntityView(Struct, kw_only=True):
    """An entity that statements mention."""

    name: Annotated[str, Meta(description="the name of the entity")]
    entity_type: Annotated[EntityType, Meta(description="what kind of thing it is")]
    attributes: Annotated[Mapping[str, str], Meta(description="always empty")] = {}


class KnowledgeView(Struct, kw_only=True):
    """The knowledge of a session, as a graph."""

    session_id: Id
    entities: Annotated[list[EntityView], Meta(description="the entities that the edges mention")]
    edges: Annotated[list[EdgeView], Meta(description="the statements, as edges between entities")]
    next_cursor: NextCursor = None


class UserKnowledgeView(Struct, kw_only=True):
    """What is known of a user, in all sessions."""

    user_id: Id
    entities: Annotated[list[EntityView], Meta(description="the entities that the edges mention")]
    edges: Annotated[list[EdgeView], Meta(description="the statements, as edges between entities")]
    next_cursor: NextCursor = None


class SharedKnowledgeView(Struct, kw_only=True, omit_defaults=True):
    """The combined knowledge of all `Shared` sessions."""

    entities: Annotated[list[EntityView], Meta(description="the entities that the edges mention")]
    edges: Annotated[list[EdgeView], Meta(description="the statements, as edges between entities")]
    sessions_left_out: Annotated[
        int, Meta(ge=0, description="sessions that were not read, because only 200 000 messages are")
    ] = 0


class KnowledgeExport(Struct, kw_only=True):
    """A whole knowledge graph, without pages."""

    session_id: Annotated[str, Meta(description="the session, or `global` for all shared sessions")]
    entities: Annotated[list[EntityView], Meta(description="the entities that the edges mention")]
    edges: Annotated[list[EdgeView], Meta(description="the statements, as edges between entities")]


class EntitySources(Struct, kw_only=True):
    """The sessions that mention an entity."""

    entity_name: Annotated[str, Meta(description="the name of the entity")]
    sources: Annotated[list[str], Meta(description="ids of sessions, sorted")]


class ConflictView(Struct, kw_only=True):
    """Different objects for a subject and a relation that can have only one at a time."""

    from_name: Annotated[str, Meta(description="the subject")] = field(name="from")
    relationship_type: Annotated[str, Meta(description="the relation, such as `lives_in`")]
    targets: Annotated[list[str], Meta(description="the different objects")]
    statements: Annotated[list[EdgeView], Meta(description="the statements that disagree")]


class ConflictList(Struct, kw_only=True):
    """Where shared sessions disagree."""

    conflicts: Annotated[list[ConflictView], Meta(description="one per subject and relation")]


class RelatedView(Struct, kw_only=True):
    """An entity that another one is related to."""

    name: Annotated[str, Meta(description="the name of the other entity")]
    entity_type: Annotated[EntityType, Meta(description="what kind of thing it is")]
    relationship_type: Annotated[str, Meta(description="the relation, such as `lives_in`")]
    direction: Annotated[
        Direction, Meta(description="`Outgoing`: the other entity is the object; `Incoming`: it is the subject")
    ]
    valid_from: Annotated[str, Meta(description="when it became true")]
    valid_to: Annotated[str, Meta(description="when it stopped being true; null: no end is known")] | None
    current: Annotated[bool, Meta(description="whether it is true at `valid_at`")]


class EntityPage(Struct, kw_only=True):
    """The relations of one entity."""

    entity_name: Annotated[str, Meta(description="the name of the entity")]
    related: Annotated[list[RelatedView], Meta(description="outgoing relations first, then incoming ones")]


class PathView(Struct, kw_only=True):
    """The path from one entity to another: empty if they are the same, null if there is none."""

    from_name: Annotated[str, Meta(description="the first entity")] = field(name="from")
    to: Annotated[str, Meta(description="the last entity")]
    path: Annotated[list[EdgeView] | None, Meta(description="the fewest edges that connect them, at most 6")]
