"""Sample conversations between users and their agents, for the manual's screenshots and for tests of typical console tasks.

They are imported as an export file, which preserves their timestamps.
"""

import json
import urllib.request
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any, Final, NamedTuple

from engram.events import Event, FactPinned, MessageAppended, SessionCreated
from engram.import_export.export_format import ExportHeader, ExportWriter
from engram.util.clock import SystemClock


class Story(NamedTuple):
    """A conversation.

    The first character of a line gives its kind: `>` the user, `<` the agent, `+` a pinned fact, `@` a tool call with its
    arguments, and `=` the tool's result.
    """

    session_id: str
    user_id: str
    agent_id: str
    days_ago: int
    begins: str
    lines: str


STORIES: Final = (
    Story("weekend", "ann", "voyager", 43, "18:02", r"""
> Hi! I live in Lisbon and would like a quiet weekend by train. I don't like flying.
< Évora is 90 minutes by train, and calm in autumn. Would Friday evening to Sunday suit you?
> Perfect. Keep the hotel under 120 euros a night. And I'm allergic to walnuts, so breakfast matters.
+ nuts Allergic to walnuts.
+ trains Prefers trains to planes.
@ search_hotels {"city": "Évora", "nights": 2, "price_max": 120}
= Casa do Largo, 98 €, 4.7\nPátio Velho, 115 €, 4.5\nHotel Muralha, 119 €, 4.1
< Casa do Largo has a room for 98 euros, and they bake without nuts on request. Shall I book it?
> Yes, please.
< Booked: Casa do Largo, two nights. The train leaves Oriente at 17:05.
"""),
    Story("parcel", "omar.haddad", "helpdesk", 31, "10:12", r"""
> Where is parcel 4711? It should have been here on Monday.
@ track_parcel {"number": 4711}
= held at customs since Monday
< It has been at customs since Monday. I sent them the invoice again, so it should move tomorrow.
> Thanks. Please write to me in the evening, I work nights.
+ nights Works nights: write in the evening.
"""),
    Story("job", "ann", "voyager", 24, "20:31", r"""
> I got the job! I'm moving to Porto next week.
< Congratulations! Do you need help with the move?
> No, my brother Tiago has a van. He lives there, too.
+ tiago Her brother Tiago lives in Porto, too.
< That is handy. I will start your journeys in Porto from now on.
"""),
    Story("flaky", "jonas", "pilot", 12, "09:40", r"""
> test_upload_resumes fails about once in ten runs on CI. Can you find out why?
@ run_tests {"name": "test_upload_resumes", "times": 50}
= 46 passed, 4 failed\nTimeoutError: no answer within 0.1 s
< It gives the server a tenth of a second to start. On a busy machine that is too short; I made the test wait for the port instead.
> Good. Never change the lock file without asking me.
+ lock Never change the lock file without asking.
"""),
    Story("wheelchair", "priya", "voyager", 9, "14:05", r"""
> What's the best way from Leeds to Edinburgh with a wheelchair? It's a powered one, 74 cm wide.
+ chair Uses a powered wheelchair, 74 cm wide.
< The 9:15 has two spaces for wheelchairs in coach F, and no change. I can book the ramp at both ends.
> Do that, please.
< The ramp is booked. Be at platform 9 twenty minutes before it leaves.
"""),
    Story("lid", "mei.tanaka", "helpdesk", 4, "16:20", r"""
> My order 88-20417 came with a cracked lid.
< I am sorry. A new lid is on its way. Where shall it go?
> To my home, please. The office is closed until January.
+ parcels Send parcels to her home, not to the office, until January.
< It will be there on Thursday.
> That was quick, thank you!
"""),
    Story("new-year", "ann", "voyager", 1, "19:02", r"""
> Can we plan something for New Year? I have to be back by 4 January.
+ back Has to be back by 4 January.
< With pleasure. Somewhere quiet again, and by train?
> Yes! Somewhere like that hotel I liked in Évora.
< That was Casa do Largo, where they bake without nuts for you. From Porto it is four hours by train. I hold a room from 30 December to 3 January.
"""),
    Story("charged", "omar.haddad", "helpdesk", 1, "21:40", r"""
> I was charged twice for my subscription this month.
@ list_payments {"customer": "omar.haddad", "months": 1}
= 3 December, 12.00 €\n3 December, 12.00 €
< You are right, 12 euros were taken twice on 3 December. I have sent one of them back.
+ twice Was charged twice in December. Check his invoices.
> Thank you. How could that happen?
< Our payment service repeated a request. A colleague looks into it, and writes to you in the evening.
"""),
)  # fmt: skip

MINUTES: Final = 2
"""The time between two lines."""

STATEMENTS: Final = (
    ("lives_in", "Lisbon", "weekend", "weekend-0"),
    ("lives_in", "Porto", "job", "job-0"),
    ("works_as", "architect", "job", "job-0"),
    ("has_brother", "Tiago", "job", "job-2"),
)
"""Statements that an agent records about Ann, each with its source message."""


def import_stories(url: str) -> None:
    """Import the conversations into a node, and record the statements about Ann."""
    import_sessions(url, STORIES)
    for relation, target, session_id, message_id in STATEMENTS:
        statement = {"relation": relation, "object": target, "session_id": session_id, "message_id": message_id}
        _post(f"{url}/users/ann/knowledge", json.dumps({"statements": [statement]}).encode(), "application/json")


def import_sessions(url: str, stories: Sequence[Story]) -> None:
    """Import conversations into a node, in one request."""
    assert _post(f"{url}/import", b"".join(_export(stories)), "application/x-ndjson")["refused"] == 0


def _post(url: str, body: bytes, content_type: str) -> Any:
    request = urllib.request.Request(url, method="POST", data=body, headers={"Content-Type": content_type})
    with urllib.request.urlopen(request, timeout=120) as response:
        return json.load(response)


def _export(stories: Sequence[Story]) -> Iterator[bytes]:
    writer = ExportWriter()
    yield writer.encode_header(
        ExportHeader(engram="0", created_at_ms=0, store_id="s", cluster_id="c", after=0, session_id=None)
    )
    index = 0
    for story in stories:
        for events in _entries(story):
            index += 1
            yield writer.encode_entry(index, events)
    yield writer.encode_trailer(index)


def _entries(story: Story) -> Iterator[Sequence[Event]]:
    """Yield the events of each entry of the log."""
    hour, minute = map(int, story.begins.split(":"))
    today = datetime.fromtimestamp(SystemClock().now_ms() / 1000, UTC).replace(
        hour=hour, minute=minute, second=0, microsecond=0
    )
    at = today - timedelta(days=story.days_ago)
    session_id, at_ms = story.session_id, _ms(at)
    yield [SessionCreated(session_id=session_id, at_ms=at_ms, user_id=story.user_id, agent_id=story.agent_id)]
    for number, line in enumerate(story.lines.strip().splitlines()):
        at_ms = _ms(at + timedelta(minutes=MINUTES * number, seconds=1))
        kind, text = line[0], line[2:].replace("\\n", "\n")
        name, _, rest = text.partition(" ")
        match kind:
            case "+":
                yield [FactPinned(session_id=session_id, at_ms=at_ms, fact_id=name, text=rest, tokens=_tokens(rest))]
            case _:
                yield [_message(session_id, f"{session_id}-{number}", kind, text, at_ms)]


def _message(session_id: str, message_id: str, kind: str, text: str, at_ms: int) -> Event:
    original: dict[str, Any] | None = None
    if kind == "@":
        name, _, arguments = text.partition(" ")
        call = {"id": "call-1", "type": "function", "function": {"name": name, "arguments": arguments}}
        text, original = "", {"role": "assistant", "content": None, "tool_calls": [call]}
    if kind == "=":
        original = {"role": "tool", "tool_call_id": "call-1"}
    return MessageAppended(
        session_id=session_id,
        at_ms=at_ms,
        message_id=message_id,
        role={">": "user", "<": "assistant", "@": "assistant", "=": "tool"}[kind],  # type: ignore[arg-type]
        text=text,
        tokens=_tokens(text),
        original=None if original is None else json.dumps(original),
    )


def _tokens(text: str) -> int:
    return 1 + len(text) // 4


def _ms(at: datetime) -> int:
    return int(at.timestamp() * 1000)
