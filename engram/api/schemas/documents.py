"""Documents on the wire: JSON values under keys, in namespaces."""

from collections.abc import Sequence
from typing import Annotated, Any, Literal

from msgspec import UNSET, Meta, Raw, Struct, UnsetType, field

from engram.api.http.common_schemas import Id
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
    index: IndexPaths | None = None
    expires_in_s: TtlSeconds | None = None
    user_id: Annotated[Id, Meta(description="the owner of the namespace, if this write creates it")] | None = None
    agent_id: Id | None = None


class DocumentView(Struct, kw_only=True, omit_defaults=True):
    """A document."""

    namespace: Sequence[str]
    key: str
    value: Annotated[Raw, Meta(extra_json_schema={"type": "object"})]
    index: Annotated[LogIndex, Meta(description="its version: the log index of its last change")]
    created_at: str
    updated_at: str
    expires_at: str | UnsetType = UNSET
    ttl_s: Annotated[float, Meta(description="`expires_in_s` of the last put or touch")] | UnsetType = UNSET


class DocumentHitView(DocumentView, kw_only=True, omit_defaults=True):
    """A document that was found."""

    score: Annotated[float, Meta(description="how well it fits, between 0 and 1; only with a query")] | UnsetType = (
        UNSET
    )


class DocumentFilter(Struct, kw_only=True, forbid_unknown_fields=True):
    """What the value of a document must be to be found; everything that is given must hold.

    A comparison has paths into the value and what to compare them with: any JSON for `eq`, `ne` and `in`.
    """

    all_of: Annotated[list["DocumentFilter"], Meta(max_length=CONDITIONS_MAX)] | None = field(name="and", default=None)
    any_of: Annotated[list["DocumentFilter"], Meta(max_length=CONDITIONS_MAX)] | None = field(name="or", default=None)
    none_of: Annotated["DocumentFilter", Meta(description="this must not hold")] | None = field(
        name="not", default=None
    )
    eq: dict[str, Any] | None = None
    ne: dict[str, Any] | None = None
    gt: dict[str, str | int | float] | None = None
    gte: dict[str, str | int | float] | None = None
    lt: dict[str, str | int | float] | None = None
    lte: dict[str, str | int | float] | None = None
    is_in: dict[str, list[Any]] | None = field(name="in", default=None)
    contains: Annotated[dict[str, Any], Meta(description="a text with this in it, or a list with this item")] | None = (
        None
    )
    icontains: Annotated[dict[str, str], Meta(description="a text with this in it, ignoring case")] | None = None


class DocumentsQuery(Struct, kw_only=True):
    """Which documents to find."""

    prefix: NamespacePrefix = []
    query: Annotated[NonBlankText, Meta(description="a question; without one those that changed last")] | None = None
    filter: DocumentFilter | None = None
    limit: Annotated[int, Meta(ge=0, le=LIMIT_MAX)] = 10
    offset: Annotated[int, Meta(ge=0, le=OFFSET_MAX)] = 0
    user_id: OwnerFilterId | None = None
    agent_id: OwnerFilterId | None = None


class DocumentResults(Struct, kw_only=True, omit_defaults=True):
    """Documents, best first, or the last changed first."""

    results: list[DocumentHitView]
    namespaces_left_out: Annotated[int, Meta(description="not searched, because there are too many documents")] = 0


class NamespacesQuery(Struct, kw_only=True):
    """Which namespaces to list; `*` stands for any label."""

    prefix: list[str] = []
    suffix: list[str] = []
    max_depth: (
        Annotated[int, Meta(ge=1, le=NAMESPACE_LABELS_MAX, description="cut to so many labels, each once")] | None
    ) = None
    limit: Annotated[int, Meta(ge=0, le=LIMIT_MAX)] = 100
    offset: Annotated[int, Meta(ge=0, le=INDEX_MAX)] = 0
    user_id: OwnerFilterId | None = None
    agent_id: OwnerFilterId | None = None


class NamespaceList(Struct, kw_only=True):
    """A page of namespaces, in order."""

    namespaces: list[Sequence[str]]
    next_cursor: str | None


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

    get: DocumentName | None = None
    put: PutOp | None = None
    delete: DeleteOp | None = None
    touch: TouchOp | None = None
    search: DocumentsQuery | None = None
    namespaces: NamespacesQuery | None = None


class DocumentOps(Struct, kw_only=True):
    """The operations of one request: reads see the state before its writes."""

    ops: Annotated[list[DocumentOp], Meta(min_length=1, max_length=OPS_MAX)]


class OpProblem(Struct, kw_only=True):
    """Why an operation was refused."""

    code: str
    detail: str


class OpResult(Struct, kw_only=True, omit_defaults=True):
    """The result of one operation."""

    index: (
        Annotated[LogIndex, Meta(description="of put and touch: the version; of delete: the log index")] | UnsetType
    ) = UNSET
    document: Annotated[DocumentView | None, Meta(description="of get; null: there is none")] | UnsetType = UNSET
    results: Annotated[list[DocumentHitView], Meta(description="of search")] | UnsetType = UNSET
    namespaces: list[Sequence[str]] | UnsetType = UNSET
    problem: OpProblem | UnsetType = UNSET


class DocumentsDone(Struct, kw_only=True):
    """The results, in the order of the operations."""

    results: list[OpResult]
