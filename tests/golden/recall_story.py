"""The golden data of recall: two users' memories of every kind, and the contexts and searches that a release gave for them.

Every request has `now` or `as_of`, so no response depends on the day on which it is asked for. The texts are model-written.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple
from urllib.parse import urlencode

Json = dict[str, Any]

NOW: Final = "2025-06-13T18:30:00+02:00"


class Conversation(NamedTuple):
    """A session in which the user and the assistant take turns. `[KIND]` makes the scripted model take a note."""

    user_id: str
    agent_id: str
    began_at: str
    texts: Sequence[str]


CONVERSATIONS: Final[Mapping[str, Conversation]] = {
    "home-move": Conversation("ana", "butler", "2025-02-03T09:00:00+01:00", (
        "[home] I live in Porto", "Porto is lovely in spring.",
        "From now on answer in short sentences.", "I will.",
        "My sister Inês is allergic to nuts.", "Then I will leave nuts out of all recipes.",
        "[health] I use a wheelchair", "I will look for places without steps.",
        "The code of the bicycle lock is in the blue folder.", "Noted: the blue folder.",
    )),
    "home-food": Conversation("ana", "butler", "2025-04-20T23:40:00+02:00", (
        "[diet] I eat no meat", "Vegetarian it is.",
        "What can I bake for a birthday?", "A lemon cake: 200 g of flour, 150 g of sugar, three eggs and two lemons.",
        "The party is on the tenth of May.", "I will remember the tenth of May.",
        "Sorry, the party is on the eleventh of May.", "The eleventh, then.",
        "[likes] I love strong green tea", "Sencha may suit you.",
    )),
    "work-deploy": Conversation("ana", "coder", "2025-06-02T14:00:00+02:00", (
        "[work] I work at Fjordline as a data engineer", "Good to know.",
        "The nightly import fails with error E4711 since version 2.4.1.", "Version 2.4.1 changed the date format. Pin 2.4.0 in requirements.txt.",
        "Always show the SQL before you run it.", "Understood.",
        "Here is the log of the run.\n"
        + "".join(f"Step {step} copied {step * 37} rows into the staging table.\n" for step in range(30))
        + "The disk of the replica in Tromsø is full, so the last step was cancelled.", "Free some space on that replica first.",
    )),
    "home-trip": Conversation("ana", "butler", "2025-06-12T20:15:00+02:00", (
        "[home replaces Porto] I have moved to Oslo", "Welcome to Norway.",
        "We want to take the night train to Bergen in July.", "It leaves Oslo at 23:25 and arrives at 06:51.",
        "Meine Mutter kommt im August zu Besuch.", "Schön, ich merke es mir.",
        "[wish] Sign your answers with B.", "Gladly. B.",
    )),
    "home-hike": Conversation("ana", "butler", "2025-05-17T08:00:00+02:00", tuple(
        text for day, place in enumerate(("Finse", "Geilo", "Voss", "Flåm", "Myrdal"), 1)
        for text in (f"On day {day} we stay in {place}, in a cabin for {day + 1} people.", f"{place} is booked for day {day}.")
    )),
    "home-today": Conversation("ana", "butler", "2025-06-13T18:00:00+02:00", (
        "Good evening!", "Good evening. What can I do?", "What should I cook when my sister visits?",
    )),
    "bens-boat": Conversation("ben", "butler", "2025-06-12T23:30:00-04:00", (
        "[home] I live in Halifax", "By the sea, then.",
        "My boat is blue and my sister sails it on Sundays.", "That sounds peaceful.",
        "I once took the night train to Montreal.", "How was it?",
    )),
}  # fmt: skip

SUMMARIZED_SESSION: Final = "home-hike"

TOOL_CALLS: Final[Sequence[Json]] = (
    {"role": "user", "content": "Book a table for four at Zum Anker."},
    {"role": "assistant", "content": None, "tool_calls": [
        {"id": "call_1", "type": "function", "function": {"name": "book_table", "arguments": '{"seats": 4}'}}]},
    {"role": "tool", "tool_call_id": "call_1", "content": "Booked for 19:00."},
    {"role": "assistant", "content": "Your table is booked for seven."},
    {"role": "user", "content": "Can my sister eat there?"},
)  # fmt: skip

FACTS: Final = (
    ("/users/ana", "f1", "Speaks Portuguese and English."),
    ("/sessions/home-trip", "f2", "Prefers trains to planes."),
    ("/sessions/work-deploy", "f3", "Deploys only on Tuesdays."),
    ("/sessions/home-today", "f4", "Has an induction stove."),
    ("/users/ben", "f5", "Cannot swim."),
)

STATEMENTS: Final = (
    ("/users/ana", {"id": "s1", "relation": "drives", "object": "a red van", "valid_from": "2020-01-01T00:00:00Z"}),
    ("/users/ana", {"id": "s2", "relation": "drives", "object": "a tram", "valid_from": "2031-01-01T00:00:00Z"}),
    ("/sessions/home-move", {"id": "s3", "subject": "Inês", "relation": "allergic_to", "object": "nuts", "message_id": "m4"}),
    ("/sessions/work-deploy", {"id": "s4", "subject": "the import", "relation": "runs_at", "object": "02:00", "message_id": "m2"}),
    ("/users/ben", {"id": "s5", "relation": "owns", "object": "a boat", "valid_from": "2022-01-01T00:00:00Z"}),
)  # fmt: skip

LEASE: Final = "# Rent\nThe rent is 900 euros.\n# Pets\nCats are allowed. Dogs need written consent."
LUGGAGE_RULES: Final = "<h1>Skis</h1><p>Skis travel free of charge.</p><h1>Prams</h1><p>Prams must be folded.</p>"

FILES: Final[Mapping[str, str]] = {
    "/files/lease.md?user_id=ana": LEASE,
    "/files/luggage.html?agent_id=butler": LUGGAGE_RULES,
    "/files/mooring.txt?user_id=ben": "The rent of the mooring is 70 dollars. Cats must stay on board.",
}

CUE: Final = "suggest a hotel for the weekend"
"""It has no word in common with the message that it leads to."""

CUES: Final[Mapping[str, Sequence[str]]] = {"I use a wheelchair": [CUE], "I live in Linz": ["find a dentist nearby"]}
"""The cues of notes, by the words that they quote."""

KEYS: Final[Mapping[str, Json]] = {
    "all": {},
    "user": {"user_id": "ana"},
    "agent": {"agent_id": "coder"},
    "prefix": {"session_prefix": "home-t"},
}
"""The restrictions of the keys, by name."""

QUERIES: Final[Mapping[str, str]] = {
    "sister": "What can I cook for my sister?",
    "correction": "When is the party?",
    "identifier": "What was E4711 about?",
    "passage": "Which replica has a full disk?",
    "assistant": "Which cake did you suggest?",
    "yesterday": "What did we talk about yesterday?",
    "carry on": "ok lets carry on",
    "greeting": "Hello!",
    "German": "Wann kommt meine Mutter?",
    "moved": "Where do I live?",
}


class Request(NamedTuple):
    """A read, and the name of the key that it is sent with."""

    method: str
    path: str
    body: Json | None = None
    key: str = "all"


def build_messages(conversation: Conversation) -> list[Json]:
    """Return the messages of a conversation, five minutes apart."""
    began_at = datetime.fromisoformat(conversation.began_at)
    return [
        {
            "id": f"m{number}",
            "role": ("user", "assistant")[number % 2],
            "content": text,
            "timestamp": (began_at + timedelta(minutes=5 * number)).isoformat(),
            "metadata": {"channel": "web" if number % 4 else "phone"},
        }
        for number, text in enumerate(conversation.texts)
    ]


def _get(path: str, key: str = "all", **parameters: object) -> Request:
    given = {name: value for name, value in {"now": NOW, **parameters}.items() if value is not None}
    return Request("GET", f"{path}?{urlencode(given)}", key=key)


def _post(path: str, key: str = "all", **body: object) -> Request:
    return Request("POST", path, {"now": NOW, **body}, key)


def _list_session_contexts(as_of: int) -> Iterator[tuple[str, Request]]:
    today, table, query = "/sessions/home-today/context", "/sessions/home-table/context", QUERIES["sister"]
    for scope in ("session", "user", "agent"):
        yield f"scope {scope}", _get(today, scope=scope)
    for budget in (0, 120, 200, 300):
        yield f"{budget} tokens", _get(today, scope="user", max_tokens=budget)
    yield "facts that do not all fit", _get(today, scope="user", max_tokens=32, today="false")
    for chat_format in ("text", "openai", "anthropic"):
        yield f"tool calls as {chat_format}", _get(table, scope="user", format=chat_format)
    yield "summary", _get(f"/sessions/{SUMMARIZED_SESSION}/context", query="Where do we stay on day 2?")
    yield "long message cut", _get("/sessions/work-deploy/context", max_tokens=250)
    yield "no profile or date", _get(today, scope="user", profile="false", today="false")
    yield "past", _get("/sessions/home-food/context", scope="user", query=query, as_of=as_of, now=None)
    yield "key of a prefix", _get(today, "prefix", scope="user", query="night train")
    yield "key of a user, scope agent", _get(today, "user", scope="agent", query="night train")


def _list_owner_contexts(as_of: int) -> Iterator[tuple[str, Request]]:
    ana: Json = {"user_id": "ana", "query": QUERIES["sister"]}
    for name, query in QUERIES.items():
        yield name, _get("/context", user_id="ana", query=query)
    yield "no query", _get("/context", user_id="ana")
    yield "unknown user", _get("/context", user_id="nobody", query="tea")
    yield "agent", _get("/context", agent_id="butler", query="night train")
    yield "user and agent", _get("/context", agent_id="coder", user_id="ana", query="Why does the import fail?")
    yield "inferred time zone", _get("/context", user_id="ben", query=QUERIES["yesterday"], now="2025-06-14T02:00:00Z")
    yield "later statement", _get("/context", user_id="ana", query="What do I drive?", now="2032-01-01T12:00:00Z")
    yield "passage in 330 tokens", _get("/context", user_id="ana", query=QUERIES["passage"], max_tokens=330)
    yield "one memory", _get("/context", **ana, long_term_top_k=1)
    yield "threshold", _get("/context", **ana, similarity_threshold=0.9)
    yield "explained", _get("/context", **ana, explain="true")
    yield "past", _get("/context", **ana, as_of=as_of, now=None)
    for chat_format in ("openai", "anthropic"):
        yield chat_format, _post("/context", **ana, format=chat_format)
    yield "turns", _post("/context", user_id="ana", query="the import fails", turns={"count": 2})
    yield "strict turns", _post("/context", user_id="ana", query="lemon cake", turns={"count": 1, "strict": True})
    without = {"sessions": ["home-today"], "messages": [{"session_id": "home-move", "id": "m2"}]}
    yield "without", _post("/context", **ana, without={**without, "facts": ["f2"], "statements": ["s1"]})
    for key in ("user", "agent", "prefix"):
        yield f"key of {key}", _get("/context", key, user_id="ana", query="my sister, the night train and the import")


def _list_searches(as_of: int) -> Iterator[tuple[str, Request]]:
    for name, query in QUERIES.items():
        yield name, _post("/search", user_id="ana", query=query, top_k=4)
    train: Json = {"query": "night train", "top_k": 4}
    for scope in ("session", "user", "agent"):
        yield f"scope {scope}", _post("/sessions/home-trip/search", **train, scope=scope)
    yield "agent", _post("/search", **train, agent_id="butler")
    for key in KEYS:
        yield f"everybody, key of {key}", _post("/search", key, **train, everybody=True)
    yield "filter", _post("/search", **train, user_id="ana", filter={"eq": {"metadata.channel": "phone"}})
    yield "relevant only", _post("/search", **train, user_id="ana", relevant_only=True)
    yield "least score", _post("/search", **train, user_id="ana", min_score=0.9)
    yield "explained", _post("/search", **train, user_id="ana", explain=True)
    yield "past", _post(f"/search?as_of={as_of}", user_id="ana", query="Where do I live?", top_k=4)


def _list_file_reads(as_of: int) -> Iterator[tuple[str, Request]]:
    cat: Json = {"user_id": "ana", "query": "Can I keep a cat?"}
    yield "passage in a context", _get("/context", **cat)
    yield "named in the question", _get("/context", user_id="ana", query="Summarize lease.md")
    yield "of the agent", _get("/sessions/home-today/context", query="What do skis cost?")
    yield "always", _get("/context", user_id="ana", query="Tell me a joke about penguins.", files="always")
    yield "off", _get("/context", **cat, files="off")
    yield "before they were added", _get("/context", **cat, as_of=as_of, now=None)
    yield "key of a prefix", _get("/context", "prefix", **cat)
    yield "search", Request("POST", "/files/search", cat)
    yield "search with messages", _post("/search", **cat, top_k=3, kinds=["messages", "files"])


def list_requests(as_of: int, *, with_files: bool) -> dict[str, Request]:
    """Return the reads whose responses are recorded, by name. `as_of` is a log index from the middle of the story."""
    groups = {"session context": _list_session_contexts, "context": _list_owner_contexts, "search": _list_searches}
    groups |= {"files": _list_file_reads} if with_files else {}
    return {f"{group}: {name}": request for group, list_group in groups.items() for name, request in list_group(as_of)}
