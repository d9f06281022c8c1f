"""The console shows who spoke in a group, and whom a reply answers: `make console`."""

from collections.abc import Iterator
from typing import Any

import pytest

pytest.importorskip("playwright", reason="NOT CHECKED: the console in a browser; `make console` does, as CI does")

from playwright.sync_api import Locator, Page, expect

from engram.projections.primary.message_exchange import REPLY_DISTANCE_MAX
from tests.console.looking import call_api, check_looks, open_screen
from tests.server_process import ServerProcess, find_free_port

QUESTION = {"id": "q", "role": "user", "name": "Ann", "content": "Where is the boat?"}
REMARK = {"id": "remark", "role": "user", "name": "Bob", "content": "Anyone for lunch?"}
REPLY = {"id": "reply", "role": "assistant", "name": "Skipper", "content": "At the lake.", "reply_to": "q"}


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port(), {"ENGRAM_FRONTS": "0"}) as server:
        yield server


@pytest.fixture
def team(request: pytest.FixtureRequest) -> str:
    """The id of a new user, and of that user's session."""
    return f"team-{request.node.session.items.index(request.node)}"


def add(node: ServerProcess, team: str, *messages: Any, session_id: str | None = None) -> None:
    body = {"messages": messages, "session": {"user_id": team}}
    call_api(node, "POST", f"/sessions/{session_id or team}/messages", body)


def list_messages(node: ServerProcess, team: str) -> list[Any]:
    return call_api(node, "GET", f"/sessions/{team}/messages")["messages"]


def open_quote(page: Page, team: str) -> Locator:
    return open_screen(page, f"#/sessions/{team}").locator("#m-reply > small")


@pytest.mark.parametrize("remark_count", [1, 300])
def test_a_reply_quotes_its_question_and_leads_to_it(
    page: Page, node: ServerProcess, team: str, remark_count: int
) -> None:
    add(node, team, QUESTION, *[REMARK | {"id": None}] * remark_count, REPLY)
    quote = open_quote(page, team)
    expect(quote).to_have_text("Answers Ann: Where is the boat?")
    expect(page.locator("#m-reply .speaker b")).to_have_text("Skipper")

    quote.get_by_role("link").click()

    expect(page.locator(".message.here")).to_have_id("m-q")


def test_a_quote_is_short_and_only_text(page: Page, node: ServerProcess, team: str) -> None:
    add(node, team, QUESTION | {"name": "<i>Ann</i>", "content": "<img src=x> **" + "a" * 500}, REMARK, REPLY)

    quote = open_quote(page, team)

    expect(quote).to_have_text(f"Answers <i>Ann</i>: <img src=x> **{'a' * 64}…")
    check_looks(page, "reply")


@pytest.mark.parametrize("link", ["unknown", "..", "x" * 5000], ids=["unknown", "dots", "long"])
def test_a_link_to_nothing_says_so(page: Page, node: ServerProcess, team: str, link: str) -> None:
    add(node, team, QUESTION, REPLY | {"reply_to": link})

    expect(open_quote(page, team)).to_have_text("Answers a message that was not found")


def test_a_quote_goes_when_its_message_is_erased(page: Page, node: ServerProcess, team: str) -> None:
    add(node, team, QUESTION, REMARK, REPLY)
    quote = open_quote(page, team)
    expect(quote).to_contain_text("boat")

    call_api(node, "DELETE", f"/sessions/{team}/messages/q")

    expect(quote).to_have_text("Answers a message that was not found")


def test_a_correction_keeps_the_speaker_and_the_link(page: Page, node: ServerProcess, team: str) -> None:
    add(node, team, QUESTION, REMARK, REPLY)
    open_screen(page, f"#/users/{team}").get_by_role("button", name="Correct: At the lake.").click()
    page.get_by_role("dialog").get_by_role("textbox").fill("In the shed.")

    page.get_by_role("button", name="Save").click()

    expect(page.get_by_role("dialog")).to_have_count(0)
    last = list_messages(node, team)[-1]
    assert (last["content"], last["name"], last["reply_to"]) == ("In the shed.", "Skipper", "q")


@pytest.mark.parametrize("steps", [0, 60])
def test_a_reply_is_offered_though_a_colleague_wrote_before_it(
    page: Page, node: ServerProcess, team: str, steps: int
) -> None:
    progress = [{"role": "assistant", "content": "Wait."}] * steps
    later = [
        {"id": "next", "role": "user", "content": "And lunch?"},
        {"id": "noon", "role": "assistant", "content": "Noon."},
    ]
    add(node, team, QUESTION, REMARK, *progress, REPLY | {"reply_to": None}, *later)
    open_screen(page, f"#/search?q=boat&user={team}").get_by_role("button", name="Forget: Where is").click()
    expect(page.get_by_role("dialog")).to_contain_text("At the lake.")
    page.get_by_label("Also forget the assistant's reply").check()

    page.get_by_role("dialog").get_by_role("button", name="Forget").click()

    expect(page.get_by_role("dialog")).to_have_count(0)
    assert [each["id"] for each in list_messages(node, team)] == ["remark", "next", "noon"]


def test_the_dialog_says_that_a_long_session_was_not_searched_to_its_end(
    page: Page, node: ServerProcess, team: str
) -> None:
    add(node, team, QUESTION, REPLY)
    for _ in range(REPLY_DISTANCE_MAX // 100):
        add(node, team, *[{"role": "user", "content": "Hm."}] * 100)

    open_screen(page, f"#/search?q=boat&user={team}").get_by_role("button", name="Forget: Where is").click()

    expect(page.get_by_role("dialog")).to_contain_text("Replies that came much later")


def test_the_same_reply_to_several_users_is_a_hit_of_each(page: Page, node: ServerProcess, team: str) -> None:
    users = [f"{team}-{letter}" for letter in "abcd"]
    for user in users:
        add(
            node,
            user,
            {"role": "user", "content": "Hello."},
            {"role": "assistant", "content": "Your zeppelin is booked."},
        )

    hits = open_screen(page, "#/search?q=zeppelin").locator("a.hit.assistant", has_text="zeppelin")

    for user in users:
        expect(hits.filter(has_text=f"of {user}")).to_have_count(1)
    check_looks(page, "search-owners")


def test_a_question_is_forgotten_with_its_own_replies_only(page: Page, node: ServerProcess, team: str) -> None:
    to_bob = {"id": "to bob", "role": "assistant", "content": "At noon.", "reply_to": "remark"}
    call = {"role": "assistant", "content": [{"type": "tool_use", "id": "c", "name": "find", "input": {}}]}
    result = {"role": "user", "content": [{"type": "tool_result", "tool_use_id": "c", "content": "lake"}]}
    colleague = {"id": "colleague", "role": "user", "name": "Cleo", "content": "No idea."}
    add(node, team, REMARK, QUESTION, to_bob, *(each | {"reply_to": "q"} for each in (colleague, call, result)), REPLY)
    open_screen(page, f"#/search?q=boat&user={team}").get_by_role("button", name="Forget: Where is").click()
    page.get_by_label("Also forget the assistant's reply").check()

    page.get_by_role("dialog").get_by_role("button", name="Forget").click()

    expect(page.get_by_role("dialog")).to_have_count(0)
    assert [each["id"] for each in list_messages(node, team)] == ["remark", "to bob", "colleague"]


@pytest.mark.parametrize(
    ("screen", "row", "text"),
    [
        ("search?q=boat&user=TEAM", "a.hit", "Ann Where is the boat?"),
        ("sessions/TEAM-now/context?q=Where is my boat?&other-budget=200", ".compared li", "Bob: Anyone for lunch?"),
        ("users/TEAM/context?q=Is the boat at the lake?", ".left-out li", "Cleo: My boat has sunk."),
        ("", "a.talk[href$=TEAM]", "Skipper: At the lake."),
    ],
)
def test_lists_name_the_speaker(page: Page, node: ServerProcess, team: str, screen: str, row: str, text: str) -> None:
    add(
        node,
        team,
        {"role": "user", "name": "Cleo", "content": "My boat has sunk.", "private": True},
        session_id=f"{team}-old",
    )
    add(node, team, QUESTION, REPLY)
    add(node, team, REMARK, session_id=f"{team}-now")

    open_screen(page, f"#/{screen.replace('TEAM', team)}")

    expect(page.locator(row.replace("TEAM", team), has_text=text)).to_have_count(1)
