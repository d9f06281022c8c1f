"""Decides whose each message of a session is, or refuses the file: a guess could show one person's words to another.

A reply goes to its recipient, to the writer of the message that it answers, or to the one user who waits for an answer.
Other messages go to their session's only user, else to `--user`, else to nobody. `--user` is refused for an export of
several Claude or Zep accounts.
"""

import shlex
import unicodedata
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from engram.errors import CorruptionError
from engram.import_export.import_choices import ColumnUse
from engram.import_export.importers.addresses import ID_KIND, MESSAGE_KIND, Address, check_not_rounded
from engram.import_export.importers.owners import RecordOwners, parse_owner_id
from engram.import_export.importers.speakers import describe_unknown_speaker

_IN_ORDER_HINT: Final = "--replies-in-order if each reply is for the user of the message before it"
_NOBODY: Final = RecordOwners()


class OwnerOptions(NamedTuple):
    """What the command's options say about owners."""

    columns: Mapping[ColumnUse, str] = {}
    """The names of columns or fields that have users' ids."""
    are_replies_in_order: bool = False
    roles: Mapping[str, str] = {}
    """A role or `SKIP`, by speaker in lower case or `OTHER_SPEAKERS`."""
    renamed_users: Mapping[str, str] = {}
    """Only to tell which spellings are one user: the conversion renames them."""


NO_OWNER_OPTIONS: Final = OwnerOptions()


class Turn(NamedTuple):
    """What a message says about its owner."""

    owners: RecordOwners
    role: str
    """A call of a tool counts as `tool`: the answer is still to come."""
    label: str
    """Where to find it, for errors."""
    addresses: Sequence[Address] = ()
    """Of the user's side: the sender of a user's message, and the recipient of any other."""
    staff_addresses: Sequence[Address] = ()
    """Of the other side."""
    doubtful_column: str = ""
    """The column that names its user, if that might name the writer instead."""
    user_kind: str = ""
    """The kind of address that the file's users are named by, if any."""
    unknown_sender: str = ""
    """Its sender, if that has no role and is only taken for a user."""


class TurnOrder:
    """Attributes the messages that name nobody, by their place in a session."""

    def __init__(self, options: OwnerOptions, *, is_one_conversation: bool) -> None:
        self._are_replies_in_order = options.are_replies_in_order
        self._is_one_conversation = is_one_conversation
        self._users: dict[str, RecordOwners] = {}
        self._has_anonymous_writer = False
        self._waiting: set[str | None] = set()
        self._last: RecordOwners | None = None

    def add(self, turn: Turn) -> None:
        """Note who takes part."""
        if turn.owners.user is not None:
            self._users.setdefault(turn.owners.user, turn.owners)
        elif turn.role == "user" and not self._is_one_conversation:
            self._has_anonymous_writer = True

    def attribute(self, turn: Turn) -> RecordOwners:
        """Return the owners of the next message.

        Any message belongs to the only user of its conversation, as it does in the API. Among several users, a reply belongs
        to the one before it, provided that this user alone waits for an answer.

        Raises:
            CorruptionError: A reply may be for more than one user.
        """
        owners = turn.owners
        if owners.user is None:
            only_user = next(iter(self._users.values())) if len(self._users) == 1 else _NOBODY
            if turn.role != "user":
                self._check_reply(turn)
                owners = self._last or only_user
            elif self._is_one_conversation:
                owners = only_user
        if turn.role == "user":
            self._waiting.add(owners.user)
        elif turn.role == "assistant":
            self._waiting.discard(owners.user)
        self._last = owners._replace(agent_id=turn.owners.agent_id)
        return self._last

    def _check_reply(self, turn: Turn) -> None:
        if self._are_replies_in_order or len(self._users) + self._has_anonymous_writer <= 1:
            return
        last_user = self._last.user if self._last else None
        is_opening_instruction = last_user is None and not self._waiting and turn.role != "assistant"
        if is_opening_instruction or self._waiting == {last_user}:
            return
        raise CorruptionError(
            f"the reply {turn.label} names no recipient, and may be for more than one user: "
            f"pass --column recipient NAME if the file has the recipients, or {_IN_ORDER_HINT}"
        )


def attribute_session(
    read_turns: Callable[[], Iterable[Turn]], options: OwnerOptions, *, is_one_conversation: bool, has_id: bool
) -> Iterator[RecordOwners]:
    """Yield the owners of a session's messages, which `read_turns` returns anew for each pass.

    Raises:
        CorruptionError: The file does not say whose a message is.
    """
    directory = _Directory(read_turns, options, is_one_conversation=is_one_conversation, has_id=has_id)
    spellings = _Spellings(options)

    def read_resolved_turns() -> Iterator[Turn]:
        turns = map(directory.resolve, read_turns())
        return map(spellings.unify, turns) if is_one_conversation else turns

    order = TurnOrder(options, is_one_conversation=is_one_conversation)
    writers: set[str | None] = set()
    doubtful_replies: dict[str, Turn] = {}
    unknown: Turn | None = None
    for turn in read_resolved_turns():
        order.add(turn)
        if turn.unknown_sender:
            _check_unknown_sender(turn, options)
            unknown = unknown or turn
        if turn.role == "user":
            writers.add(turn.owners.user)
        elif turn.owners.user and turn.doubtful_column and turn.role == "assistant":
            doubtful_replies.setdefault(turn.owners.user, turn)
    if unknown and is_one_conversation and len(writers - {None}) > 1 and "user" not in options.columns:
        doubt = describe_split("the field with the users' ids")
        raise CorruptionError(describe_unknown_speaker(unknown.unknown_sender, _locate(unknown), doubt))
    silent = [turn for user, turn in doubtful_replies.items() if user not in writers]
    # A log may have messages to users who never write. But then others are answered, and not in a stranger's ticket.
    if writers and silent and (len(silent) == len(doubtful_replies) or (has_id and len(writers) == 1)):
        column = shlex.quote(silent[0].doubtful_column)
        raise CorruptionError(
            f"{silent[0].owners.user!r} has the reply {silent[0].label} and no question, so may be one of your staff: pass "
            f"--column sender {column} if that names the writer of each message, or --column user {column} if it names the customer"
        )
    return map(order.attribute, read_resolved_turns())


def describe_split(source: str) -> str:
    """Return why senders are not taken for users where `source`, a field or column, would make owners of them."""
    return f"each user would get a session of their own; to keep a group's chat in one session, rename {source}"


def _check_unknown_sender(turn: Turn, options: OwnerOptions) -> None:
    """Refuse to take a sender for a user where that would decide who owns the message."""
    doubt = ""
    if recipient := next((each for each in turn.staff_addresses if each.kind != MESSAGE_KIND), None):
        doubt = f"{recipient.column!r} names a recipient, who may be the user"
    elif "sender" in options.columns and "user" not in options.columns:
        doubt = "--column sender would make an owner of them"
    if doubt:
        raise CorruptionError(describe_unknown_speaker(turn.unknown_sender, _locate(turn), doubt))


def _locate(turn: Turn) -> str:
    return f"of the message {turn.label}"


class _Spellings:
    """The ids of a conversation's users that differ only in case, Unicode form, or spaces and punctuation around them."""

    def __init__(self, options: OwnerOptions) -> None:
        self._renamed = options.renamed_users
        self._first_by_folded: dict[str, str] = {}
        self._first_by_target: dict[tuple[str, str], RecordOwners] = {}

    def unify(self, turn: Turn) -> Turn:
        """Return a message with the first spelling of its user, so that a conversation stays whole and in order.

        Raises:
            CorruptionError: It has another spelling, and no option says whether that is another user.
        """
        user = turn.owners.user
        if user is None:
            return turn
        folded = unicodedata.normalize("NFKC", user).strip(" .,;").casefold()
        if user not in self._renamed and (first := self._first_by_folded.setdefault(folded, user)) != user:
            looks_alike = unicodedata.normalize("NFC", user) == unicodedata.normalize("NFC", first)
            spelling = f"in another Unicode form, {first!a}," if looks_alike else repr(first)
            option = f"--rename-user {shlex.quote(user)}"
            raise CorruptionError(
                f"the user {user!r} of the message {turn.label} is spelled {spelling} in the same conversation: pass "
                f"{option} {shlex.quote(first)} if they are one person, or {option} {shlex.quote(user)} if they are two"
            )
        owners = self._first_by_target.setdefault((folded, self._renamed.get(user, user)), turn.owners)
        if owners.user == user:
            return turn
        return turn._replace(owners=owners._replace(agent_id=turn.owners.agent_id))


class _Directory:
    """The users of a session by their addresses."""

    def __init__(
        self,
        read_turns: Callable[[], Iterable[Turn]],
        options: OwnerOptions,
        *,
        is_one_conversation: bool,
        has_id: bool,
    ) -> None:
        self._options = options
        self._is_one_conversation = is_one_conversation
        self._has_id = has_id
        self._writers: dict[str | None, RecordOwners] = {}
        self._sender_kinds: set[str] = set()
        self._staff: set[str] = set()
        recipients: dict[Address, None] = {}
        has_users = False
        for turn in read_turns():
            has_users = has_users or turn.owners.user is not None or bool(turn.user_kind)
            self._staff.update(each.value for each in turn.staff_addresses if each.kind != MESSAGE_KIND)
            if turn.role == "user":
                self._writers.setdefault(turn.owners.user, turn.owners)
                self._sender_kinds.update(each.kind for each in turn.addresses)
            else:
                recipients.update(dict.fromkeys(turn.addresses))
        kinds = [each.kind for each in recipients if each.kind != MESSAGE_KIND]
        self._id_kinds = {each.kind for each in recipients if each.value in self._writers}
        self._has_users = has_users
        # In a log with neither users nor sessions, such as one of SMS, only the addresses keep people apart.
        shared_kinds = (kind for kind in kinds if kind in self._sender_kinds or not self._writers)
        self._account_kind = "" if has_users or has_id else next(shared_kinds, "")
        if not (has_users or has_id or self._account_kind or options.are_replies_in_order):
            _check_one_recipient(recipients)
        self._senders: defaultdict[tuple[bool, str], set[str | None]] = defaultdict(set)
        for turn in read_turns() if recipients else ():
            for each in turn.addresses if turn.role == "user" else ():
                self._senders[each.kind == MESSAGE_KIND, each.value].add(turn.owners.user)

    def resolve(self, turn: Turn) -> Turn:
        """Return a message with the user whom its addresses name."""
        owners = None
        if self._account_kind:
            if address := next((each for each in turn.addresses if each.kind == self._account_kind), None):
                owners = RecordOwners(user_uuid=_parse_user(address, turn))
        elif self._has_users and turn.role != "user" and (turn.owners.user is None or turn.doubtful_column):
            owners = self._find_writer(turn) or self._find_silent_recipient(turn)
        if owners is None:
            return turn
        return turn._replace(owners=owners._replace(agent_id=turn.owners.agent_id), doubtful_column="")

    def _find_writer(self, reply: Turn) -> RecordOwners | None:
        for address in reply.addresses:
            users = self._senders.get((address.kind == MESSAGE_KIND, address.value), set())
            if not users and address.kind != MESSAGE_KIND and address.value in self._writers:
                users = {address.value}
            if len(users) == 1 and None not in users:
                return self._writers[next(iter(users))]
        return None

    def _find_silent_recipient(self, reply: Turn) -> RecordOwners | None:
        """Return a recipient who has not written; None if the reply's own user or its place decides."""
        address = next((each for each in reply.addresses if each.kind != MESSAGE_KIND), None)
        if address is None or (
            self._has_id and (address.value in self._staff or (False, address.value) in self._senders)
        ):
            return None
        is_user_id = address.kind == reply.user_kind or address.kind in self._id_kinds
        if is_user_id and address.value not in self._staff and not (self._has_id and self._writers):
            return RecordOwners(_parse_user(address, reply))
        # The mail address of a ticket's customer differs from their id, and yet is nobody else's.
        is_stranger = bool(self._writers) and (is_user_id or address.kind in {ID_KIND, *self._sender_kinds})
        if reply.owners.user or self._options.are_replies_in_order or (self._is_one_conversation and not is_stranger):
            return None
        raise CorruptionError(
            f"the reply {reply.label} is for {address.value[:60]!r}, which identifies no user of its conversation: pass "
            f"--column recipient {shlex.quote(address.column)} if that has the ids of users, or {_IN_ORDER_HINT}"
        )


def _check_one_recipient(recipients: Iterable[Address]) -> None:
    """Refuse to put the replies to several people into one session."""
    first_values: dict[str, str] = {}
    for each in recipients:
        is_person = each.kind != MESSAGE_KIND and each.column != "recipient"  # chat APIs have a tool's name there
        if is_person and first_values.setdefault(each.column, each.value) != each.value:
            raise CorruptionError(
                "its replies are for several people, but nothing matches them with the other messages: pass "
                f"--column recipient {shlex.quote(each.column)} with --column sender NAME, or {_IN_ORDER_HINT}"
            )


def _parse_user(address: Address, turn: Turn) -> str:
    check_not_rounded(address.value, turn.label)
    if "," in address.value or ";" in address.value:
        raise CorruptionError(
            f"{address.value[:60]!r} of the message {turn.label} may be several people: "
            "repeat the message for each, or pass --column user NAME"
        )
    return parse_owner_id(address.column, address.value)
