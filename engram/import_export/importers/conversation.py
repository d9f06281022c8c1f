"""The common form of all formats: conversations with messages and facts, and helpers to read untrusted JSON. Missing fields get defaults."""

import hashlib
import re
from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import PurePath
from typing import Any, Final, NamedTuple

import msgspec

from engram.errors import InvalidError
from engram.events import MetadataValue, Role
from engram.limits import ID_CHARACTERS_MAX, check_id

IMAGE_PLACEHOLDER: Final = "[image]"
_IMAGE_SUFFIXES: Final = frozenset({".png", ".jpg", ".jpeg", ".gif", ".webp", ".heic"})

_HEADING: Final = re.compile(r"#+ .*|\*\*[^*\n]+\*\*:?")


class Misreading(NamedTuple):
    """A message as versions up to 0.8.0 stored it: they took every legacy encoding for Windows-1252, and read no transcripts."""

    session_id: str
    """Empty if the row names none."""
    message_ids: tuple[str, ...]
    """It has one of these."""
    text: str


class ForeignMessage(msgspec.Struct, frozen=True, kw_only=True):
    """A message of a conversation."""

    message_id: str
    role: Role
    text: str
    at_ms: int | None = None
    """None: the time of the message before it."""
    name: str | None = None
    metadata: Mapping[str, MetadataValue] = {}
    original: str | None = None
    """The message of a chat API, in the form that `engram.chat_formats.parse` stores."""
    former_id: str = ""
    """Its id in earlier versions, if it was another."""
    source_id: str = ""
    """An id that another export may have for another message, as the number of a row."""
    content_id: str = ""
    """The id to take then."""
    private: bool = False
    internal_field: str = ""
    """The field that marks it as only for staff. It is not imported, but an earlier version may have stored it."""
    text_marks: frozenset[str] = frozenset()
    """The marks of `quoting` in its text."""
    misreading: Misreading | None = None
    former_text: str | None = None
    """Its text in earlier versions, if it was another."""
    is_named_after_sender: bool = False
    """Whether `name` is its sender, for lack of a field with a name."""
    link_id: str = ""
    """The id by which the replies in the source name it."""
    reply_to: str | None = None
    """The `link_id` of the message that it answers, which `original` has, too. Empty: the link is no id."""

    @property
    def identifying_text(self) -> str:
        """The text that tells it from another message with its id. It is the same in all versions, so that derived ids are."""
        return self.text if self.former_text is None else self.former_text


class ForeignFact(msgspec.Struct, frozen=True, kw_only=True):
    """A statement that becomes a pinned fact."""

    fact_id: str
    text: str
    at_ms: int | None = None


class ForeignConversation(msgspec.Struct, frozen=True, kw_only=True):
    """What becomes a session, or a part of one."""

    session_id: str
    """The id in the source. An id that is made here must not contain anything that identifies a person: ids are never erased."""
    is_of_user: bool = False
    """Whether the session is for all data of one user: a hash of the user's id, and of `owner`, is added to the session's id."""
    has_shared_id: bool = False
    """Whether other users' exports may have the same id, as each member of a Telegram group has the group's."""
    owner: str = ""
    """Another owner besides the user, such as an agent."""
    formerly: str = ""
    """The session id in earlier versions, if it was another; without the user's id, like `session_id`."""
    is_latest: bool = False
    """Whether it describes the current state: of all conversations that an export has for the session, only the latest counts."""
    at_ms: int | None = None
    title: str = ""
    user_id: str | None = None
    user_uuid: str | None = None
    """The other program's internal id of the user, used if there is no id that a client chose."""
    agent_id: str | None = None
    previous: ForeignConversation | None = None
    """The conversation as earlier versions read it, if they gave it other owners or another session."""
    messages: Sequence[ForeignMessage] = ()
    facts: Sequence[ForeignFact] = ()
    left_out: Mapping[str, int] = Counter()
    """How many parts were left out, by reason."""
    hint: str = ""
    """Advice to print for the user."""


def is_valid_id(text: str) -> bool:
    """Return whether the API takes a text as an id or a name."""
    try:
        check_id("id", text)
    except InvalidError:
        return False
    return True


def id_or_hash(value: object, *hash_inputs: object) -> str:
    """Return `value` if it is a printable id; else a hash of it and `instead`.

    The same arguments give the same id, so that an import can be repeated.
    """
    name = str(value) if isinstance(value, str | int) else ""
    if 1 <= len(name) <= ID_CHARACTERS_MAX and name.isprintable():
        return name
    return hashlib.sha256(repr((name, *hash_inputs)).encode(errors="surrogatepass")).hexdigest()[:32]


def split_into_facts(text: object) -> Sequence[ForeignFact]:
    """Return the paragraphs of a text as facts, each with the heading before it.

    Ids are hashes of the texts: programs often rewrite their notes, and an unchanged paragraph stays the same fact.
    """
    facts: list[ForeignFact] = []
    heading = ""
    for paragraph in filter(None, map(str.strip, re.split(r"\n\s*\n", sanitize_text(text)))):
        if _HEADING.fullmatch(paragraph):
            heading = f"{paragraph}\n"
        else:
            facts.append(ForeignFact(fact_id=id_or_hash("", heading, paragraph), text=heading + paragraph))
            heading = ""
    if heading:  # it heads nothing: a note in bold
        facts.append(ForeignFact(fact_id=id_or_hash("", heading), text=heading.strip()))
    return facts


def is_image_file(name: str) -> bool:
    """Return whether a file with this name is a picture."""
    return PurePath(name).suffix.lower() in _IMAGE_SUFFIXES


def sanitize_text(text: object) -> str:
    """Return a text that can be stored, with unpaired surrogates (from programs that truncate texts) replaced; '' for a non-string."""
    if not isinstance(text, str):
        return ""
    try:
        text.encode()
    except UnicodeEncodeError:
        return text.encode("utf-16", "surrogatepass").decode("utf-16", "replace")
    return text


def as_dict(value: object) -> Mapping[str, Any]:
    """Return `value` if it is a JSON object, else an empty one."""
    return value if isinstance(value, dict) else {}


def as_list(value: object) -> Sequence[Any]:
    """Return `value` if it is a JSON array, else an empty one."""
    return value if isinstance(value, list) else ()
