"""Notes, the state of learning, and answers, as they go over the wire."""

from typing import Annotated, Literal, get_args

from msgspec import UNSET, Meta, Struct, UnsetType

from engram.api.http.common_schemas import NOT_BLANK, Id, NextCursor
from engram.api.schemas.filters import Rfc3339Time
from engram.api.schemas.resources import Count, LogIndex
from engram.learning.notes import TEXT_CHARACTERS_MAX, NoteKind
from engram.learning.prompt import KNOWN_NOTES_MAX
from engram.learning.state import INSTRUCTIONS_CHARACTERS_MAX, SkipReason
from engram.learning.validation import DropReason
from engram.recall.context.layout.sections import SectionName

QUESTION_CHARACTERS_MAX = 4000


def _list_reasons(reasons: object) -> str:
    return ", ".join(f"`{reason}`" for reason in get_args(reasons))


class ReplacedNote(Struct, kw_only=True):
    """A note that another one has replaced."""

    id: Id
    text: Annotated[str, Meta(description="what the note said")]


class NoteView(Struct, kw_only=True):
    """A fact about the user that a model has noted from one message."""

    id: Id
    text: Annotated[str, Meta(description="what the model noted")]
    kind: Annotated[NoteKind, Meta(description="the category of the note")]
    quote: Annotated[str, Meta(description="the words of the message that say it")]
    cues: Annotated[
        list[str], Meta(description="model-written requests that need the note; they lead a search to its message")
    ] = []
    session_id: Id
    message_id: Id
    timestamp: Annotated[str, Meta(description="when the message was said")]
    index: LogIndex
    replaces: Annotated[list[ReplacedNote], Meta(description="earlier notes that are no longer true because of it")]
    replaced_by: Annotated[Id, Meta(description="null: the note is current")] | None
    by: Annotated[Literal["model", "client"], Meta(description="`client`: its text was corrected")]
    model: Annotated[str, Meta(description="the chat model that wrote it")]
    trusted: Annotated[bool, Meta(description="false: the model failed its check, so the note is in no context")]


class NoteList(Struct, kw_only=True):
    """A page of notes, the last one recorded first."""

    notes: Annotated[list[NoteView], Meta(description="the notes on this page")]
    next_cursor: NextCursor


class NoteCorrection(Struct, kw_only=True, forbid_unknown_fields=True):
    """What to change in a note; omitted fields stay."""

    text: (
        Annotated[
            str,
            Meta(
                min_length=1,
                max_length=TEXT_CHARACTERS_MAX,
                description="the new text; a corrected note is trusted, and is not an edge of the knowledge graph",
            ),
        ]
        | UnsetType
    ) = UNSET
    kind: Annotated[NoteKind, Meta(description="the new category")] | UnsetType = UNSET
    replaces: (
        Annotated[
            Id | Annotated[list[Id], Meta(max_length=KNOWN_NOTES_MAX)] | None,
            Meta(description="the earlier note that it replaces, or all of them; null: none"),
        ]
        | UnsetType
    ) = UNSET


class LearningProgress(Struct, kw_only=True):
    """What a request to learn has achieved, and what is left."""

    notes: Annotated[
        list[NoteView],
        Meta(description="the notes recorded since the request began, or since `after`, oldest first; 1 000 at most"),
    ]
    pending_messages: Annotated[
        int, Meta(ge=0, description="user messages that are still unread; repeat the request until this is 0")
    ]
    estimated_calls: Annotated[int, Meta(ge=0, description="model calls needed for the pending messages")]
    estimated_tokens: Annotated[Count, Meta(description="tokens needed for the pending messages")]
    waiting_for: Annotated[str, Meta(description="why nothing can be read at the moment")] | None
    until: (
        Annotated[int, Meta(ge=0, description="with `skipped`: the value of `until` for repeating the request")] | None
    ) = None


class LearningSettingsChange(Struct, kw_only=True, forbid_unknown_fields=True):
    """What a tenant wants learned; omitted fields stay."""

    enabled: Annotated[bool, Meta(description="whether the model reads the tenant's messages")] | UnsetType = UNSET
    instructions: (
        Annotated[
            str,
            Meta(
                max_length=INSTRUCTIONS_CHARACTERS_MAX,
                description="extra instructions for the model, added after its rules",
            ),
        ]
        | UnsetType
    ) = UNSET
    excluded_kinds: Annotated[list[NoteKind], Meta(description="notes of these kinds are not recorded")] | UnsetType = (
        UNSET
    )
    events: Annotated[bool, Meta(description="whether events and plans get notes")] | UnsetType = UNSET


class ModelCheckView(Struct, kw_only=True):
    """The result of the model's check."""

    status: Annotated[
        Literal["pending", "passed", "failed", "off"],
        Meta(description="`failed`: its notes are listed, but in no context"),
    ]
    points: Annotated[int, Meta(ge=0, description="penalty points for missed and wrong notes")] | None
    points_max: Annotated[Count, Meta(description="the most points with which a model passes")]


class LearningStatus(Struct, kw_only=True):
    """The state of learning for a tenant."""

    model: Annotated[str, Meta(description="null: the node has no chat model, and learns nothing")] | None
    check: Annotated[ModelCheckView | None, Meta(description="the result of the model's check")]
    enabled: Annotated[bool, Meta(description="whether the model reads the tenant's messages")]
    instructions: Annotated[str, Meta(description="the tenant's extra instructions for the model")]
    excluded_kinds: Annotated[list[NoteKind], Meta(description="notes of these kinds are not recorded")]
    events: Annotated[bool, Meta(description="whether events and plans get notes")] = True
    tokens_today: Annotated[Count, Meta(description="the model's tokens that the tenant has used today")]
    tokens_per_day: Annotated[Count, Meta(description="the daily budget; null: there is none")] | None
    pending_messages: (
        Annotated[int, Meta(ge=0, description="new messages that wait to be read; only the leader knows")] | None
    )
    waiting_for: Annotated[str, Meta(description="why nothing can be read at the moment; only the leader knows")] | None
    skipped_messages: Annotated[
        int, Meta(ge=0, description="messages that the model kept failing on, in the sessions that the caller can read")
    ] = 0
    skipped_by_reason: Annotated[
        dict[str, int], Meta(description=f"these messages by reason: {_list_reasons(SkipReason)}")
    ] = {}
    dropped_notes: Annotated[int, Meta(ge=0, description="notes that the checks dropped, in the same sessions")] = 0
    dropped_by_reason: Annotated[
        dict[str, int], Meta(description=f"these notes by reason: {_list_reasons(DropReason)}")
    ] = {}


class Question(Struct, kw_only=True, forbid_unknown_fields=True):
    """A question about a user's memory."""

    question: Annotated[
        str,
        Meta(
            min_length=1,
            max_length=QUESTION_CHARACTERS_MAX,
            extra_json_schema={"pattern": NOT_BLANK},
            description="what to answer",
        ),
    ]
    max_tokens: Annotated[int, Meta(ge=1, le=100_000, description="the budget of the context that the model reads")] = (
        4000
    )
    now: Annotated[Rfc3339Time, Meta(description="what `last week` is relative to; else the clock")] | None = None


class SessionQuestion(Question, kw_only=True, forbid_unknown_fields=True):
    """A question about a session's memory."""

    scope: Annotated[Literal["session", "agent", "user"], Meta(description="whose sessions memories come from")] = (
        "session"
    )


class CitationView(Struct, kw_only=True):
    """Words of the memory that an answer is based on."""

    quote: Annotated[str, Meta(description="checked to be in the cited item")]
    section: Annotated[SectionName, Meta(description="the section of the context that has the item")]
    id: Annotated[str, Meta(description="the id of the message, note, fact, statement or summary")]
    session_id: Annotated[Id, Meta(description="null: the item belongs to the user, not to a session")] | None
    message_id: Annotated[Id, Meta(description="the message, or the one that a note comes from")] | None
    timestamp: Annotated[str, Meta(description="the time of the cited item")]


class TokenUsageView(Struct, kw_only=True):
    """The tokens of a call of the model."""

    input_tokens: Annotated[Count, Meta(description="tokens that the model read")]
    output_tokens: Annotated[Count, Meta(description="tokens that the model wrote")]


class AnswerView(Struct, kw_only=True):
    """A model's answer from memory."""

    answer: Annotated[str, Meta(description="the model's answer; empty if memory had nothing to read")]
    supported: Annotated[bool, Meta(description="whether it has a valid citation; else do not rely on it")]
    citations: Annotated[list[CitationView], Meta(description="what the answer is based on")]
    usage: Annotated[TokenUsageView, Meta(description="what the answer cost")]
