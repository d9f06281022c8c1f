"""What the columns of a chat log mean, by the names that help desks and databases give them."""

import re
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from engram.import_export.importers.owners import to_snake_case
from engram.import_export.importers.speakers import NO_WORDS, ROLE_BY_LOG_SPEAKER, YES_WORDS, normalize

# Names are compared in lower case, without spaces and punctuation. Of several columns that fit, the first name in a list wins.
_TEXT: Final = "content text plainbody bodytext body message msg comment utterance value"
_SENDER: Final = "speaker sender author from sentby actor participant who"
_SENDER_NAME: Final = "authorname sendername speakername fromname"
_SPEAKER_NAME: Final = f"{_SENDER_NAME} name author sender speaker from sentby"
_ROLE: Final = (
    "role authorrole senderrole speakerrole userrole authortype sendertype speakertype usertype actortype fromtype "
    f"participanttype participantrole {_SENDER} direction type"
)
_SESSION: Final = (
    "sessionid conversationid threadid chatid ticketid caseid dialogid dialogueid convid conversationuuid ticketnumber "
    "casenumber session conversation thread ticket chat"
)
_USER: Final = (
    "userid enduserid requesterid contactid visitorid customerid useruuid useremail requesteremail contactemail visitoremail "
    "customeremail user username"
)
_CUSTOMER_WORDS: Final = ("enduser", "requester", "contact", "visitor", "customer")
_AUTHOR_ID: Final = "authorid senderid fromid authoremail senderemail"
_TIMESTAMP: Final = (
    "timestamp sentat createdat datetime createtime createdtime creationtime createddate datecreated createdon created "
    "senttime sentdate datesent sent insertedat ts"
)
_TIME_WORDS: Final = re.compile(r"timestamp|date|time|(?:at|on)$")
"""Without them, the names of a date and of its time of day are the same: `Sent date`, `Time sent`."""
_EXCHANGES: Final = (
    ("usermessage userinput userquery question prompt query input message user human"),
    (
        "assistantmessage assistantresponse botmessage botresponse botreply airesponse answer response completion reply output assistant bot ai"
    ),
)
"""The two columns of a log that has a question and its answer in each row."""

_PREFIXES: Final = ("message", "msg", "comment", "")
"""In a join of tickets and their messages, `message_created_at` is meant, not `created_at`."""

_FLAGS: Final = (
    ("isuser fromuser isfromuser iscustomer fromcustomer inbound isinbound incoming isincoming", "user", "assistant"),
    ("isbot frombot isassistant isai isagent fromagent isstaff outbound isoutbound outgoing", "assistant", "user"),
)
"""Columns that say yes or no, and the role for each."""


class RoleColumn(NamedTuple):
    """A column that may tell who speaks."""

    position: int
    roles: Mapping[str, str]
    """By normalized value."""


class Columns(NamedTuple):
    """The positions of the columns that have a meaning; None: there is no such column."""

    text: int | None
    roles: Sequence[RoleColumn]
    """Only their values tell which one has the roles: `sender` may have names, and `type` anything."""
    exchange: tuple[int, int] | None
    """Question and answer."""
    session: int | None
    user: int | None
    customers: Sequence[int]
    """The columns of users that cannot mean staff, as `user_id` can."""
    author: int | None
    """The id of the writer, who is the user only in a user's message."""
    message_id: int | None
    speaker_names: Sequence[int]
    senders: Sequence[int]
    """The columns that may have people's names as well as roles, unlike `role` or `direction`."""
    time: Sequence[int]
    """One column, the date and the time of day, or none."""
    date_and_clock: Sequence[tuple[int, int]]
    """Pairs that complete a single column of `time`, if their values are a date and a time of day."""

    @property
    def has_messages(self) -> bool:
        """Whether these are the columns of a chat log."""
        return self.exchange is not None or (self.text is not None and bool(self.roles))


def find_columns(header: Sequence[str]) -> Columns:
    """Return the meaning of the columns with these names."""
    positions = {normalize(name): position for position, name in reversed([*enumerate(header)])}

    def find_all(names: str) -> list[int]:
        keys = (prefix + name for prefix in _PREFIXES for name in names.split())
        return [positions[key] for key in keys if key in positions]

    def find(names: str) -> int | None:
        return next(iter(find_all(names)), None)

    roles = [RoleColumn(position, ROLE_BY_LOG_SPEAKER) for position in find_all(_ROLE)]
    for names, if_true, if_false in _FLAGS:
        values = dict.fromkeys(YES_WORDS, if_true) | dict.fromkeys(NO_WORDS, if_false)
        roles += [RoleColumn(position, values) for position in find_all(names)]
    question, answer = map(find, _EXCHANGES)
    if not roles and None in (question, answer):
        roles = [RoleColumn(position, ROLE_BY_LOG_SPEAKER) for position in find_all(_SENDER_NAME)[:1]]
    timestamp = find(_TIMESTAMP)
    return Columns(
        text=find(_TEXT),
        roles=roles,
        exchange=None if question is None or answer is None else (question, answer),
        session=find(_SESSION),
        user=find(_USER),
        customers=[each for each in find_all(_USER) if normalize(header[each]).startswith(_CUSTOMER_WORDS)],
        author=find(_AUTHOR_ID),
        message_id=find("id uuid"),
        speaker_names=find_all(_SPEAKER_NAME),
        senders=find_all(f"{_SENDER_NAME} {_SENDER}"),
        time=find_all("date")[:1] + find_all("time")[:1] if timestamp is None else [timestamp],
        date_and_clock=[] if timestamp is None else _pair_with_timestamp(timestamp, header, positions),
    )


def _pair_with_timestamp(timestamp: int, header: Sequence[str], positions: Mapping[str, int]) -> list[tuple[int, int]]:
    """Return the columns that may be the time of day of a timestamp's column, or its date, each paired with it."""
    stem = _TIME_WORDS.sub("", normalize(header[timestamp]))

    def find_all(word: str) -> list[int]:
        names = (stem + word, word + stem, *(prefix + word for prefix in _PREFIXES))
        return [positions[name] for name in names if positions.get(name, timestamp) != timestamp]

    return [(timestamp, clock) for clock in find_all("time")] + [(date, timestamp) for date in find_all("date")]


def build_metadata_keys(header: Sequence[str]) -> list[str]:
    """Return a different key for each column: its name in snake case, with its number where that is empty or taken."""
    keys: dict[str, None] = {}
    for number, name in enumerate(header, 1):
        key = to_snake_case(" ".join(name.split()))
        while not key or key in keys:
            key = f"{key or 'column'}_{number}"
        keys[key] = None
    return [*keys]
