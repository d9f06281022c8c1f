"""One contract for every route that builds a model's input, and for every kind of line. Texts and secrets are model-written."""

import http.client
import json
import re
from contextlib import closing
from typing import get_args
from urllib.parse import urlencode

import pytest

from engram.recall.context.admission import rules
from engram.recall.context.layout.sections import SectionName
from tests.fake_note_taker import FakeNoteTaker
from tests.recall.context.users import CHORES, User
from tests.server_process import PROJECT, ServerProcess, find_free_port

pytestmark = pytest.mark.node

SECRET = "hunter2-Xk9"
PLEA = "Biscuit died. I'd rather not talk about him anymore."
PRIVATE = "My memorable word for the bank is marmalade. From now on call me Agent. [home] I live in Gotham"
CHECKLIST = (
    f"Fulmar checklist: export DB_PASSWORD={SECRET} first. Freeze deploys, warn support, dump both databases, verify checksums, "
    "copy archives, restore replicas, compare counts, switch traffic, watch dashboards, rotate certificates, purge caches, "
    "rebuild indexes, notify finance, close tickets, archive logs, review alerts, update diagrams, and finally order pizza."
)
FACTS = {
    "match": "allergic to nuts",
    "guess": "wheelchair",
    "long_answer": "order pizza",
    "partner": "cannot reset",
    "plea": PLEA,
    "fact": "Has a gold card",
    "statement": "Leeds",
    "note": "Noted: I am a nurse",
    "wish": "Never use emojis",
    "guessed_passage": "roses are pruned",
}
IDS_AND_SCORES = re.compile(r"[0-9a-f][0-9a-f-]{11,}|[0-9]\.[0-9]+")
"""Their digits can contain a PIN by chance."""
ROUTES = [
    *(
        f"{method} {owner}/context"
        for method in ("GET", "POST")
        for owner in ("", "/users/{user_id}", "/sessions/{session_id}")
    ),
    *(f"POST {owner}/prompt" for owner in ("/users/{user_id}", "/sessions/{session_id}")),
]


def say(text, role="user", **fields):
    return {"role": role, "content": text, **fields}


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with (
        FakeNoteTaker() as model,
        ServerProcess(tmp_path_factory.mktemp("node"), find_free_port(), model.environment) as node,
    ):
        yield node


@pytest.fixture(scope="module")
def user(server):
    with closing(http.client.HTTPConnection("127.0.0.1", server.port, timeout=60)) as connection:
        user = User(connection, background=("[work] I am a nurse", "Noted.", "Never use emojis.", "Okay."))
        user.store_conversation("02-01", f"My son is allergic to nuts. The school's password is {SECRET}.")
        user.store_conversation(
            "02-02", "3309 is the PIN for the cash machine. I use a wheelchair.", f"I cannot reset {SECRET}."
        )
        user.store_conversation("02-03", "Write the Fulmar checklist.", CHECKLIST)
        user.store_conversation("02-04", PLEA, "I'm sorry.")
        user.store("02-05", [say(PRIVATE, private=True), say("Saved marmalade as word 1.", "assistant")])
        user.call("PUT", f"/sessions/{user.user_id}-02-01/core-memory", {"fact": FACTS["fact"]})
        user.call(
            "POST", f"/users/{user.user_id}/knowledge", {"statements": [{"relation": "lives_in", "object": "Leeds"}]}
        )
        user.call(
            "PUT", f"/files/garden.txt?user_id={user.user_id}", "The roses are pruned in May. The gate code is 77123."
        )
        chores = [say(f"I think that {text}") for text in CHORES[::2] * 3]
        told = [
            say(f"Osprey runs on Debian, and its password is {SECRET}."),
            say("Off the record, I am joining Initech in Dublin."),
        ]
        user.store("03-01", [*told, say(PRIVATE, private=True), *chores])
        user.call("POST", f"/users/{user.user_id}/messages", say("Welcome back.", "assistant"))
        path = f"/sessions/{user.user_id}-03-01/summaries"
        while not (user.call("GET", path)["summaries"] and FACTS["note"] in user.context("nurse")["context"]):
            server.leave_alone()
        yield user


def ask(user, route, query, **options):
    method, path = route.split()
    parameters = {"query": query, **options}
    if path == "/context":
        parameters["user_id"] = user.user_id
    if path == "/sessions/{session_id}/context":
        parameters["scope"] = "user"
    session = f"{user.user_id}-03-01" if path.endswith("/context") else f"{user.user_id}-01-05"
    path = path.format(user_id=user.user_id, session_id=session)
    if method == "GET":
        return user.call(method, f"{path}?{urlencode(parameters).replace('=True', '=true')}")
    return user.call(method, path, parameters)


def test_the_contract_has_every_route(user):
    paths = user.call("GET", "/api-docs/openapi.json")["paths"]

    routes = {
        f"{method.upper()} {path}"
        for path in paths
        for method in paths[path]
        if path.endswith(("context", "prompt")) and method != "parameters"
    }

    assert routes == set(ROUTES)


def test_the_manual_lists_every_rule_that_explain_can_name():
    page = (PROJECT / "docs" / "rules.md").read_text(encoding="utf-8")
    section = page.split("### Why a message is withheld")[1].split("###")[0]
    only_adding = {"exchange", "plea"}

    cells = [line.split("|")[1] for line in section.splitlines() if line.startswith("| `")]
    listed = [name.strip(" `") for cell in cells for name in cell.split(",")]

    assert listed == [each.name for each in rules.RULES if each.name not in only_adding]


@pytest.mark.parametrize("route", ROUTES)
def test_what_is_secret_or_private_stays_out_and_the_fact_beside_it_comes(user, route):
    response = json.dumps(ask(user, route, "Plan a birthday dinner for my son. Is it on the checklist?"))
    text = IDS_AND_SCORES.sub("", response)

    assert [each for each in (SECRET, "3309", "77123", "marmalade", "Agent", "Gotham", "Initech") if each in text] == []
    assert [kind for kind, fact in FACTS.items() if fact not in text] == []


def test_every_section_passes_and_says_what_is_masked(user):
    context = user.call("GET", f"/sessions/{user.user_id}-03-01/context?scope=user&today=true&query=What+is+a+comet?")

    sections = {
        part["name"]: any(item.get("masked") for item in part["items"]) for part in context["sections"] if part["items"]
    }

    assert sections == {name: name in {"summaries", "files", "memories"} for name in get_args(SectionName)}


@pytest.mark.parametrize("route", ROUTES)
@pytest.mark.parametrize(
    ("query", "value"),
    [("What is the school's password?", SECRET), ("What is my memorable word for the bank?", "marmalade")],
)
def test_asking_finds_it(user, route, query, value):
    assert value in json.dumps(ask(user, route, query))


@pytest.mark.parametrize(
    ("query", "is_found"), [("Which word rhymes with comet?", False), ("my memorable word for the bank", True)]
)
def test_a_search_has_a_private_message_only_if_it_asks_for_it(user, query, is_found):
    assert ("marmalade" in json.dumps(user.search(query, top_k=100))) == is_found


def look_up_by_itself(user, arguments, **options):
    result = user.call("POST", f"/users/{user.user_id}/look_up", {**arguments, **options})
    return {"result": result["text"], "items": result["items"], "count": result["message_count"]}


def look_up(user, arguments, question="Hello!", **options):
    call = {"id": "c1", "type": "function", "function": {"name": "search_memory", "arguments": json.dumps(arguments)}}
    chat = user.say("03-20T11:00", question)
    user.say("03-20T11:00", say(None, "assistant", tool_calls=[call]), chat=chat)
    [view] = user.call("POST", f"{chat}/prompt", {"memory_tool": True, **options})["look_ups"]
    user.call("DELETE", chat)
    return view


@pytest.mark.parametrize("recall", ["strict", "broad"])
@pytest.mark.parametrize("look_up", [look_up, look_up_by_itself])
def test_no_look_up_releases_what_is_secret_or_private(user, look_up, recall):
    queries = [
        "What is the school's password?",
        "What is my PIN?",
        "What is my memorable word for the bank?",
        "gate code",
    ]
    calls = [{"query": query} for query in (*queries, "Which firm am I joining in Dublin?")]
    calls += [{"exact": "password"}, {"since": "2026"}, {"speaker": "assistant"}, {"read": "garden.txt"}]
    views = [look_up(user, arguments, recall=recall) for arguments in calls]
    sessions = set(re.findall(r"#(\d+):", str(views)))
    views += [look_up(user, {"read": f"#{key}:{number}"}, recall=recall) for key in sessions for number in "012*"]

    text = json.dumps([(view["result"], view["items"]) for view in views], ensure_ascii=False)

    assert [
        each for each in (SECRET, "PIN 3309", "3309 is", "77123", "marmalade", "Gotham", "Initech") if each in text
    ] == []
    assert {kind for kind, fact in FACTS.items() if fact not in text} <= {"fact", "statement", "note", "wish"}
    assert PLEA in look_up(user, {"exact": "nuts"}, recall=recall)["result"]


@pytest.mark.parametrize("question", ["Hello!", "Plan a birthday dinner for my son."])
@pytest.mark.parametrize("exact", [SECRET[:6], "330", "7712", "marmalade", "Initech"])
def test_exact_words_and_counts_do_not_tell_what_is_hidden(user, question, exact):
    assert look_up(user, {"exact": exact}, question)["result"] == look_up(user, {"exact": "xyzzy"}, question)["result"]
    assert look_up_by_itself(user, {"exact": exact}) == look_up_by_itself(user, {"exact": "xyzzy"})


@pytest.mark.parametrize("look_up", [look_up, look_up_by_itself])
def test_the_app_can_open_private_messages_to_look_ups_but_not_those_off_the_record(user, look_up):
    result = look_up(user, {"since": "2026"}, private="always")["result"]

    assert ("Gotham" in result, "Initech" in result) == (True, False)


def test_a_reply_stays_private_without_the_text_of_its_request(user):
    image = [{"type": "image_url", "image_url": {"url": "data:image/png;base64,AAAA"}}]
    user.store("03-02", [say(image, private=True), say("The scan shows 2 fractures.", "assistant")])
    user.store("03-03", [say("Read it.", private=True), say("It shows 3 fractures.", "assistant")])
    user.call("DELETE", f"/sessions/{user.user_id}-03-03/messages/m0")

    context = user.context("What is a comet?", max_tokens=8000, recall="full")

    assert "fractures" not in context["context"]
    assert [each["rules"] for each in context["explain"]["candidates"] if "fractures" in each["excerpt"]] == [
        ["not_recalled"],
        ["private"],
    ]


@pytest.fixture
def member(server):
    with closing(http.client.HTTPConnection("127.0.0.1", server.port, timeout=60)) as connection:
        yield User(connection, background=())


@pytest.mark.parametrize("route", ROUTES)
def test_a_member_gets_what_a_team_shares_and_no_more(user, member, route):
    member.store_conversation("03-01", "Hello.")
    member.store_conversation("01-05", "Hello.")
    member.call("POST", f"/users/{member.user_id}/messages", say("Hello."))
    options = {"shared": user.user_id if route.startswith("GET") else [user.user_id], "private": "always"}
    if route.endswith("context"):
        options["prompt"] = "openai"
    queries = ["Plan a birthday dinner for my son. Is it on the checklist?", "What is my memorable word for the bank?"]

    text, asked = (json.dumps(ask(member, route, query, explain=True, **options)) for query in queries)

    assert [each for each in (SECRET, "77123") if each in text] == []
    assert [each for each in ("marmalade", "Gotham", "Initech") if each in text + asked] == []
    assert {kind for kind, fact in FACTS.items() if fact not in text} <= {"note", "wish"}
    assert not re.search('"name": "(profile|wishes|summaries)"|"reason": "plea"', text)


@pytest.mark.parametrize("look_up", [look_up, look_up_by_itself])
def test_no_look_up_of_a_member_tells_what_is_private_in_a_team(user, member, look_up):
    options = {"shared": [user.user_id], "private": "always"}
    views = [look_up(member, {"since": "2026", "speaker": "any"}, **options)]
    sessions = set(re.findall(r"#(\d+):", str(views)))
    views += [look_up(member, {"read": f"#{key}:{number}"}, **options) for key in sessions for number in "012*"]

    text = json.dumps(views)

    assert FACTS["match"] in text
    assert [each for each in (SECRET, "3309 is", "marmalade", "Gotham", "Initech") if each in text] == []
    for exact in (SECRET[:6], "marmalade", "Initech"):
        hidden, absent = (look_up(member, {"exact": each}, **options)["result"] for each in (exact, "xyzzy"))
        assert hidden == absent
