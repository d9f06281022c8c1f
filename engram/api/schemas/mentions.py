"""Mentions of a subject, as they go over the wire."""

from collections.abc import Mapping
from typing import Annotated, Final

from msgspec import Meta, Struct

from engram.api.schemas.resources import Count
from engram.events import Role
from engram.recall.mentions.items import ItemKind
from engram.recall.mentions.selection import MENTIONS_MAX, Reason
from engram.recall.mentions.subject import SUBJECT_CHARACTERS_MAX

EXPLANATIONS: Final[Mapping[Reason, str]] = {
    "names": "It names the subject.",
    "repeats": "It repeats what was said about the subject.",
    "answers": "It answers or corrects a message about the subject.",
    "tool_call": "It is a part of a tool call that is listed.",
    "derived": "It was made from a listed message, and is erased with it.",
    "speaker": "The speaker said it.",
    "reply": "It replies to the speaker.",
    "similar": "It has a similar word, or only a part of the subject in one sentence.",
    "other_person": "It has the subject's words, but seems to be about somebody else.",
    "nearby": "It belongs to an exchange about the subject, but does not name it.",
    "related": "It may be about the subject in other words, or belongs to such an exchange.",
    "same_detail": "It has a name or number that was said about the subject.",
    "passing": "It names the subject in passing, and can only be erased as a whole.",
    "old_version": "An old version names the subject. Erasing it also erases the current version.",
    "system_prompt": "It is a system message, which may have the app's instructions.",
    "current_turn": "It belongs to a turn that waits for a tool. List again when the turn has ended.",
    "session_metadata": "It is the title or metadata of a session. To erase it, delete the session.",
    "agent_file": "It is a file that an agent's users share. To erase it, delete the file.",
    "summary_only": "Only the summary names the subject. To erase it, delete one of its messages.",
}


class MentionQuery(Struct, kw_only=True, forbid_unknown_fields=True):
    """A subject to look for, or a speaker."""

    subject: (
        Annotated[
            str,
            Meta(
                description="the few words that name it, such as `door code`; a sentence must have them all, except stop words",
                extra_json_schema={"minLength": 1, "maxLength": SUBJECT_CHARACTERS_MAX},
            ),
        ]
        | None
    ) = None
    speaker: (
        Annotated[
            str,
            Meta(min_length=1, description="instead: the messages with exactly this `name`, and the replies to them"),
        ]
        | None
    ) = None


class MentionView(Struct, kw_only=True):
    """Something stored that mentions a subject."""

    ref: (
        Annotated[str, Meta(description="names this version for erasing; null: `why` says how else to erase it")] | None
    )
    kind: Annotated[ItemKind, Meta(description="what it is")]
    id: Annotated[str, Meta(description="its id; a document's key, or a file's name")]
    session_id: Annotated[str, Meta(description="its session; null: it is in none")] | None
    namespace: Annotated[list[str], Meta(description="the labels of a document's namespace")] | None
    agent_id: Annotated[str, Meta(description="the agent of its session, namespace or file")] | None
    role: Annotated[Role, Meta(description="who wrote a message")] | None
    text: Annotated[
        str, Meta(description="its text and fields; of a long item or an old version, the part that it is listed for")
    ]
    characters: Annotated[Count, Meta(description="the length of the whole text that erasing it removes")]
    at: Annotated[str, Meta(description="when it was stored")]
    reason: Annotated[Reason, Meta(description="why it is listed, for programs")]
    why: Annotated[str, Meta(description="the same for people")]
    erased_with: Annotated[list[str], Meta(description="the `ref` of each listed message that takes it along")]


class MentionList(Struct, kw_only=True):
    """Everything that mentions a subject."""

    mentions: Annotated[list[MentionView], Meta(description="what to erase in order to forget the subject")]
    optional: Annotated[list[MentionView], Meta(description="what may be about something else, or has much else in it")]
    optional_left_out: Annotated[Count, Meta(description="how many more are optional, beyond 20 000 items in all")] = 0


class MentionRefs(Struct, kw_only=True, forbid_unknown_fields=True):
    """The listed items to erase."""

    refs: Annotated[list[str], Meta(max_length=MENTIONS_MAX, description="the `ref` of each")]


class MentionsGone(Struct, kw_only=True):
    """What became of the items."""

    erased: Annotated[
        Count, Meta(description="how many the request erased; with an `Idempotency-Key`, in all its attempts")
    ]
    already_gone: Annotated[Count, Meta(description="how many were erased before")]
    changed: Annotated[Count, Meta(description="how many stay because they were changed after the listing: list again")]
    kept: Annotated[Count, Meta(description="how many summaries stay because none of their messages was erased")]
