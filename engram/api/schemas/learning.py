"""Notes, the state of learning, and answers, as they go over the wire."""

from typing import Annotated, Literal

from msgspec import UNSET, Meta, Struct, UnsetType

from engram.api.http.common_schemas import NOT_BLANK, Id
from engram.api.schemas.filters import Rfc3339Time
from engram.api.schemas.resources import Count, LogIndex
from engram.learning.notes import TEXT_CHARACTERS_MAX, NoteKind
from engram.learning.state import INSTRUCTIONS_CHARACTERS_MAX
from engram.recall.context.sections import SectionName

QUESTION_CHARACTERS_MAX = 4000


class ReplacedNote(Struct, kw_only=True):
    """A note that another one has replaced."""

    id: Id
    text: str


class NoteView(Struct, kw_only=True):
    """A fact about the user that a model has noted from one message."""

    id: Id
    text: str
    kind: NoteKind
    quote: Annotated[str, Meta(description="the words of the message that say it")]
    session_id: Id
    message_id: Id
    timestamp: Annotated[str, Meta(description="when the message was said")]
    index: LogIndex
    replaces: Annotated[list[ReplacedNote], Meta(description="earlier notes that are no longer true because of it")]
    replaced_by: Annotated[Id, Meta(description="null: the note is current")] | None
    by: Annotated[Literal["model", "client"], Meta(description="`client`: its text was corrected")]
    model: str
    trusted: Annotated[bool, Meta(description="false: the model failed its check, so the note is in no context")]


class NoteList(Struct, kw_only=True):
    """A page of notes, the last one recorded first."""

    notes: list[NoteView]
    next_cursor: str | None


class NoteCorrection(Struct, kw_only=True, forbid_unknown_fields=True):
    """What to change in a note; omitted fields stay."""

    text: Annotated[str, Meta(min_length=1, max_length=TEXT_CHARACTERS_MAX)] | UnsetType = UNSET
    kind: NoteKind | UnsetType = UNSET
    replaces: Annotated[Id | None, Meta(description="the earlier note that it replaces; null: none")] | UnsetType = (
        UNSET
    )


class LearningProgress(Struct, kw_only=True):
    """What a request to learn has achieved, and what is left."""

    notes: Annotated[list[NoteView], Meta(description="those recorded meanwhile, oldest first; 1 000 at most")]
    pending_messages: Annotated[int, Meta(ge=0, description="user messages that are still unread: repeat to go on")]
    estimated_calls: Annotated[int, Meta(ge=0, description="to read those")]
    estimated_tokens: Count
    waiting_for: Annotated[str, Meta(description="why nothing can be read at the moment")] | None


class LearningSettingsChange(Struct, kw_only=True, forbid_unknown_fields=True):
    """What a tenant wants learned; omitted fields stay."""

    enabled: bool | UnsetType = UNSET
    instructions: (
        Annotated[str, Meta(max_length=INSTRUCTIONS_CHARACTERS_MAX, description="for the model, after its rules")]
        | UnsetType
    ) = UNSET
    excluded_kinds: Annotated[list[NoteKind], Meta(description="notes of these kinds are not recorded")] | UnsetType = (
        UNSET
    )


class ModelCheckView(Struct, kw_only=True):
    """The result of the model's check."""

    status: Annotated[
        Literal["pending", "passed", "failed", "off"],
        Meta(description="`failed`: its notes are listed, but in no context"),
    ]
    points: Annotated[int, Meta(ge=0, description="for missed and wrong notes")] | None
    points_max: Count


class LearningStatus(Struct, kw_only=True):
    """The state of learning for a tenant."""

    model: Annotated[str, Meta(description="null: the node has no chat model, and learns nothing")] | None
    check: ModelCheckView | None
    enabled: bool
    instructions: str
    excluded_kinds: list[NoteKind]
    tokens_today: Count
    tokens_per_day: Count | None
    pending_messages: Annotated[int, Meta(ge=0, description="new ones that wait; only the leader knows")] | None
    waiting_for: Annotated[str, Meta(description="why nothing can be read at the moment; only the leader knows")] | None


class Question(Struct, kw_only=True, forbid_unknown_fields=True):
    """A question about a user's memory."""

    question: Annotated[
        str, Meta(min_length=1, max_length=QUESTION_CHARACTERS_MAX, extra_json_schema={"pattern": NOT_BLANK})
    ]
    max_tokens: Annotated[int, Meta(ge=1, le=100_000, description="of the context that the model reads")] = 4000
    now: Annotated[Rfc3339Time, Meta(description="what `last week` is relative to; else the clock")] | None = None


class SessionQuestion(Question, kw_only=True, forbid_unknown_fields=True):
    """A question about a session's memory."""

    scope: Annotated[Literal["session", "agent", "user"], Meta(description="whose sessions memories come from")] = (
        "session"
    )


class CitationView(Struct, kw_only=True):
    """Words of the memory that an answer rests on."""

    quote: Annotated[str, Meta(description="checked to be in the cited item")]
    section: Annotated[SectionName, Meta(description="of the context")]
    id: Annotated[str, Meta(description="of the message, note, fact, statement or summary")]
    session_id: Annotated[Id, Meta(description="null: of all conversations of the user")] | None
    message_id: Annotated[Id, Meta(description="the message, or the one that a note comes from")] | None
    timestamp: str


class TokenUsageView(Struct, kw_only=True):
    """The tokens of a call of the model."""

    input_tokens: Count
    output_tokens: Count


class AnswerView(Struct, kw_only=True):
    """A model's answer from memory."""

    answer: Annotated[str, Meta(description="empty if memory had nothing to read")]
    supported: Annotated[bool, Meta(description="whether it has a valid citation; else do not rely on it")]
    citations: list[CitationView]
    usage: TokenUsageView
