"""Documents on the wire: JSON values under keys, in namespaces."""

from collections.abc import Sequence
from typing import Annotated, Any, Literal

from msgspec import UNSET, Meta, Raw, Struct, UnsetType, field

from engram.api.http.common_schemas import Id, NextCursor
from engram.api.schemas.resources import INDEX_MAX, LogIndex, NonBlankText
from engram.limits import NAMESPACE_LABELS_MAX

LIMIT_MAX = 1000
OFFSET_MAX = 100_000
OPS_MAX = 500
EXPIRES_S_MAX = 100 * 366 * 86_400
CONDITIONS_MAX = 64

DocumentValue = Annotated[dict[str, Any], Meta(description="a JSON object of at most 256 KiB")]
NamespaceLabels = Annotated[
    list[Id], Meta(min_length=1, max_length=NAMESPACE_LABELS_MAX, description="1 to 16 labels without dots")
]
NamespacePrefix = Annotated[
    list[Id], Meta(max_length=NAMESPACE_LABELS_MAX, description="the first labels; none: every namespace")
]
IndexPaths = Annotated[
    list[str] | Literal[False],
    Meta(
        description="the parts that a search finds it by, as `a.b`, `a[0]`, `a[*].b`; false: none; else all its texts"
    ),
]
TtlSeconds = Annotated[float, Meta(ge=0.001, le=EXPIRES_S_MAX, description="seconds after which it is forgotten")]
ExpectedOwnerId = Annotated[Id, Meta(description="refused with `session_conflict` if the namespace has another owner")]
OwnerFilterId = Annotated[Id, Meta(description="leaves out namespaces that have another owner")]


class NewDocument(Struct, kw_only=True):
    """The new state of a document."""

    value: DocumentValue
    index: Annotated[
        IndexPaths | None,
        Meta(
            description="the parts that a search finds it by, as `a.b`, `a[0]`, `a[*].b` or `{a,b}`, 64 fields at "
            "most; false: none; default: all texts and numbers, the labels and the key"
        ),
    ] = None
    expires_in_s: (
        Annotated[
            TtlSeconds,
            Meta(
                description="seconds until it is deleted; each put restarts the time. Shortening the life of an "
                "existing document also needs the right `forget`"
            ),
        ]
        | None
    ) = None
    user_id: (
        Annotated[
            Id,
            Meta(
                description="the user who owns the namespace, if this write creates it; the namespace is forgotten with "
                "that user"
            ),
        ]
        | None
    ) = None
    agent_id: Annotated[Id, Meta(description="the agent that owns the namespace, if this write creates it")] | None = (
        None
    )


class DocumentView(Struct, kw_only=True, omit_defaults=True):
    """A document."""

    namespace: Annotated[Sequence[str], Meta(description="the labels of the namespace")]
    key: Annotated[str, Meta(description="the document's key")]
    value: Annotated[Raw, Meta(extra_json_schema={"type": "object"}, description="the JSON object")]
    index: Annotated[LogIndex, Meta(description="its version: the log index of its last change")]
    created_at: Annotated[str, Meta(description="when it was first written")]
    updated_at: Annotated[str, Meta(description="when it last changed")]
    expires_at: (
        Annotated[str, Meta(description="when it will be deleted; absent if it does not expire")] | UnsetType
    ) = UNSET
    ttl_s: Annotated[float, Meta(description="`expires_in_s` of the last put or touch")] | UnsetType = UNSET


class DocumentHitView(DocumentView, kw_only=True, omit_defaults=True):
    """A document that was found."""

    score: (
        Annotated[
            float,
            Meta(description="with a query: about 1 for the query's own text, under 0.3 for most unrelated documents"),
        ]
        | UnsetType
    ) = UNSET
    user_id: Annotated[Id, Meta(description="the user who owns its namespace")] | None = None
    agent_id: Annotated[Id, Meta(description="the agent that owns its namespace")] | None = None


class DocumentFilter(Struct, kw_only=True, forbid_unknown_fields=True):
    """What the value of a document must be to be found; everything that is given must hold.

    A comparison has paths into the value and what to compare them with: any JSON for `eq`, `ne` and `in`.
    A filter has at most 64 comparisons, 100 values in one `in`, 512 nested filters, and a depth of 16.
    """

    all_of: (
        Annotated[list[DocumentFilter], Meta(max_length=CONDITIONS_MAX, description="all of these filters hold")] | None
    ) = field(name="and", default=None)
    any_of: (
        Annotated[
            list[DocumentFilter], Meta(max_length=CONDITIONS_MAX, description="at least one of these filters holds")
        ]
        | None
    ) = field(name="or", default=None)
    none_of: Annotated[DocumentFilter | None, Meta(description="this filter does not hold")] = field(
        name="not", default=None
    )
    eq: Annotated[dict[str, Any] | None, Meta(description="each path has the given value")] = None
    ne: Annotated[dict[str, Any] | None, Meta(description="no path has the given value")] = None
    gt: Annotated[dict[str, str | int | float] | None, Meta(description="greater than the given value")] = None
    gte: Annotated[
        dict[str, str | int | float] | None, Meta(description="greater than or equal to the given value")
    ] = None
    lt: Annotated[dict[str, str | int | float] | None, Meta(description="less than the given value")] = None
    lte: Annotated[dict[str, str | int | float] | None, Meta(description="less than or equal to the given value")] = (
        None
    )
    is_in: Annotated[dict[str, list[Any]] | None, Meta(description="each path has one of the given values")] = field(
        name="in", default=None
    )
    contains: (
        Annotated[dict[str, Any], Meta(description="a text that contains the given one, or a list with the given item")]
        | None
    ) = None
    icontains: (
        Annotated[dict[str, str], Meta(description="a text that contains the given one, ignoring case")] | None
    ) = None


class DocumentsQuery(Struct, kw_only=True):
    """Which documents to find."""

    prefix: NamespacePrefix = []
    query: (
        Annotated[
            NonBlankText, Meta(description="what to search for; without it, the documents that changed last come first")
        ]
        | None
    ) = None
    filter: Annotated[DocumentFilter | None, Meta(description="conditions on the value")] = None
    limit: Annotated[int, Meta(ge=0, le=LIMIT_MAX, description="the most results")] = 10
    offset: Annotated[int, Meta(ge=0, le=OFFSET_MAX, description="how many results to skip")] = 0
    min_score: (
        Annotated[float, Meta(ge=0.0, le=1.0, description="with `query`: omits documents with a lower score")] | None
    ) = None
    questions_last: (
        Annotated[
            bool,
            Meta(
                description="with `query`: documents whose text only asks something come after those that state something, and get "
                "no higher score than these. `min_score` applies before that"
            ),
        ]
        | None
    ) = None
    user_id: OwnerFilterId | None = None
    agent_id: OwnerFilterId | None = None


class DocumentResults(Struct, kw_only=True, omit_defaults=True):
    """Documents, best first, or the last changed first."""

    results: Annotated[list[DocumentHitView], Meta(description="the documents found")]
    namespaces_left_out: Annotated[
        int,
        Meta(
            description="namespaces that were not searched: of more than 200 000 documents, only the namespaces "
            "that changed last are"
        ),
    ] = 0


class NamespacesQuery(Struct, kw_only=True):
    """Which namespaces to list; `*` stands for any label."""

    prefix: Annotated[list[str], Meta(description="the first labels")] = []
    suffix: Annotated[list[str], Meta(description="the last labels")] = []
    max_depth: (
        Annotated[
            int,
            Meta(
                ge=1,
                le=NAMESPACE_LABELS_MAX,
                description="cuts namespaces to this many labels, and lists each result once",
            ),
        ]
        | None
    ) = None
    limit: Annotated[int, Meta(ge=0, le=LIMIT_MAX, description="the most results")] = 100
    offset: Annotated[int, Meta(ge=0, le=INDEX_MAX, description="how many results to skip")] = 0
    user_id: OwnerFilterId | None = None
    agent_id: OwnerFilterId | None = None


class NamespaceList(Struct, kw_only=True):
    """A page of namespaces, in order."""

    namespaces: Annotated[list[Sequence[str]], Meta(description="each namespace as its labels")]
    next_cursor: NextCursor


ExpectedVersion = Annotated[int, Meta(ge=0, le=INDEX_MAX, description="the required version; 0: it must not exist")]


class DocumentName(Struct, kw_only=True):
    """Identifies a document."""

    namespace: NamespaceLabels
    key: Id
    user_id: ExpectedOwnerId | None = None
    agent_id: ExpectedOwnerId | None = None


class PutOp(NewDocument, kw_only=True):
    """Give a document a value."""

    namespace: NamespaceLabels
    key: Id
    if_index: ExpectedVersion | None = None


class DeleteOp(DocumentName, kw_only=True, forbid_unknown_fields=True):
    """Forget a document with all its versions."""

    if_index: ExpectedVersion | None = None


class TouchOp(DocumentName, kw_only=True):
    """Give a document that expires a new expiry; its version and `updated_at` stay."""

    expires_in_s: TtlSeconds


class DocumentOp(Struct, kw_only=True, forbid_unknown_fields=True):
    """One operation of a batch: exactly one field is set."""

    get: Annotated[DocumentName | None, Meta(description="reads a document; also needs the right `read`")] = None
    put: Annotated[PutOp | None, Meta(description="creates or replaces a document")] = None
    delete: Annotated[DeleteOp | None, Meta(description="erases a document; also needs the right `forget`")] = None
    touch: Annotated[TouchOp | None, Meta(description="lets a document that expires last `expires_in_s` from now")] = (
        None
    )
    search: Annotated[DocumentsQuery | None, Meta(description="searches documents; also needs the right `read`")] = None
    namespaces: Annotated[NamespacesQuery | None, Meta(description="lists namespaces; also needs the right `read`")] = (
        None
    )


class DocumentOps(Struct, kw_only=True):
    """The operations of one request: reads see the state before its writes."""

    ops: Annotated[list[DocumentOp], Meta(min_length=1, max_length=OPS_MAX, description="the operations")]


class OpProblem(Struct, kw_only=True):
    """Why an operation was refused."""

    code: Annotated[str, Meta(description="the error code")]
    detail: Annotated[str, Meta(description="the reason, for people")]


class OpResult(Struct, kw_only=True, omit_defaults=True):
    """The result of one operation."""

    index: (
        Annotated[LogIndex, Meta(description="for `put` and `touch`: the version; for `delete`: the log index")]
        | UnsetType
    ) = UNSET
    document: (
        Annotated[DocumentView | None, Meta(description="for `get`: the document; null: there is none")] | UnsetType
    ) = UNSET
    results: Annotated[list[DocumentHitView], Meta(description="for `search`: the documents found")] | UnsetType = UNSET
    namespaces: (
        Annotated[list[Sequence[str]], Meta(description="for `namespaces`: each namespace as its labels")] | UnsetType
    ) = UNSET
    problem: (
        Annotated[
            OpProblem,
            Meta(description="why a write was refused; the other writes to its namespace are refused with it"),
        ]
        | UnsetType
    ) = UNSET


class DocumentsDone(Struct, kw_only=True):
    """The results, in the order of the operations."""

    results: Annotated[list[OpResult], Meta(description="one result per operation")]
