"""What the rules of admission know of one context."""

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from engram.projections.primary.rows import MessageKey
from engram.recall.context.admission.pleas import Pleas
from engram.recall.context.admission.secrets import Secrets
from engram.recall.context.admission.wishes import Wishes
from engram.recall.context.request import PrivateMode
from engram.recall.context.selection.exclusions import Exclusions
from engram.recall.hits.search_types import SearchHit


class Evidence(NamedTuple):
    """It is read before the first line is judged, so that the rules are pure."""

    session_key: int | None
    """Of the conversation."""
    conversation: Collection[MessageKey]
    is_mere_reply: bool
    """Whether the question only agrees or chooses."""
    without: Exclusions
    private: PrivateMode
    of_other_speakers: Collection[MessageKey]
    """What is private to others than the person who asks."""
    other_prompts: Collection[MessageKey]
    """The system prompts of other sessions, if this one has its own."""
    outdated: Collection[MessageKey]
    """The sources of ended statements, and of replaced notes."""
    delicate: Collection[MessageKey]
    """The messages with a note on health or on other people."""
    secrets: Secrets
    wishes: Wishes
    pleas: Pleas
    partners: Mapping[MessageKey, Sequence[SearchHit]]
    """The other parts of their exchanges, by the keys of proposed messages."""
    shared_users: Collection[str] = ()
    """The owners of the shared memories."""
    parents: Mapping[MessageKey, SearchHit | None] = {}
    """By the keys of the proposed messages that get a remark: what each links to, if that is proposed, too."""
    not_recalled: Collection[MessageKey] = ()
    """The messages with `recall: false`, and their replies."""
