"""The console in a real browser, which looks at a real node: `make console`."""

import json
import os
from collections.abc import Iterator
from typing import Any

import pytest

pytest.importorskip("playwright", reason="NOT CHECKED: the console in a browser; `make console` does, as CI does")

from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Browser, Page, expect

from tests.console.looking import HOSTILE, ask, opened, rested
from tests.console.stories import tell
from tests.server_process import ServerProcess, find_free_port

PHONE = {"width": 390, "height": 844}
WIDE = {"width": 1280, "height": 900}
LOOKS = [("dark", PHONE), ("light", WIDE), *([("light", PHONE), ("dark", WIDE)] if os.environ.get("ALL_LOOKS") else [])]
"""Each colour and each width once; with ALL_LOOKS=1 each colour in each width."""


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """A node that knows some people, and somebody who means harm."""
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port(), {"ENGRAM_FRONTS": "0"}) as server:
        tell(server.url)
        owner = {"user_id": HOSTILE, "agent_id": HOSTILE}
        ask(server, "POST", "/sessions/bad/messages", {"role": "user", "content": HOSTILE, "session": owner})
        ask(server, "POST", "/sessions/bad/messages", {"role": "assistant", "content": f"Core memories:\n- {HOSTILE}"})
        ask(server, "PUT", "/sessions/bad/core-memory", {"fact": HOSTILE})
        ask(server, "GET", "/sessions/new-year/context?scope=user&max_tokens=250", request_id="agent-42")
        ask(server, "GET", "/context?user_id=ann&query=nuts", request_id="agent-43")
        ask(server, "POST", "/sessions/bad/search", {"query": HOSTILE})
        yield server


SCREENS = {
    "home": "",
    "conversation": "#/sessions/weekend",
    "past": "#/sessions/weekend?m=weekend-2",
    "context": "#/sessions/new-year/context?budget=200",
    "answer": "#/sessions/new-year/context?for=new-year-4",
    "comparison": "#/sessions/new-year/context?other-budget=200",
    "log": "#/sessions/weekend/changes",
    "search": "#/search?q=allergic&why=1",
    "people": "#/users",
    "person": "#/users/ann",
    "first message": "#/users/ann/context",
    "recalls": "#/recalls",
    "live": "#/live",
    "health": "#/health",
}

OPEN_ALL = "for (const one of document.querySelectorAll('main details:not(.menu, .more)')) one.open = true"


@pytest.mark.parametrize("name", SCREENS)
def test_a_screen_is_filled_and_everybody_can_use_it(page: Page, name: str) -> None:
    opened(page, SCREENS[name])
    page.evaluate(OPEN_ALL)
    for scheme, size in LOOKS:
        page.emulate_media(color_scheme=scheme)
        page.set_viewport_size(size)
        found = Axe().run(page)

        assert found.violations_count == 0, (scheme, size, found.generate_report())
        assert page.evaluate("document.documentElement.scrollWidth") <= size["width"], "it scrolls sideways"
    assert len(page.inner_text("main")) > 50


@pytest.mark.parametrize(
    "place",
    [
        "",
        "#/sessions/bad",
        "#/sessions/bad/context",
        "#/sessions/bad/changes",
        "#/search?q=script",
        "#/users",
        "#/recalls",
        "#/live",
    ],
)
def test_what_somebody_wrote_stays_text(page: Page, place: str) -> None:
    opened(page, place)

    expect(page.locator("main")).to_contain_text("<img src=x onerror=")
    assert page.title() not in {"1", "2"}
    assert page.locator("main img, main script").count() == 0


@pytest.mark.parametrize("place", ["sessions/bad", "sessions/new-year", "sessions/weekend"])
def test_the_pieces_are_the_text_that_the_api_gives(page: Page, node: ServerProcess, place: str) -> None:
    text = ask(node, "GET", f"/{place}/context?scope=user")["context"]
    opened(page, f"#/{place}/context")

    pieces = page.locator(".sheet h3, .sheet summary .text").evaluate_all("all => all.map((each) => each.textContent)")

    assert "\n".join(pieces).split() == text.split()


RELEASED = {
    "#/sessions?order=desc&user=ann": "Can we plan something for New Year?",
    "#/sessions/weekend?at=12": "Known on",
    "#/sessions/weekend/context?q=hotel&budget=300&other-budget=600": "With a budget of 600",
    "#/sessions/weekend/search?q=allergic&top=3": "I'm allergic to walnuts",
    "#/sessions/weekend/changes?kinds=facts": "Allergic to walnuts.",
    "#/recalls?session=new-year": "Somewhere like that hotel",
    "#/node": "All is well",
    "#/cluster": "One node",
}
"""Addresses of version 0.1.0: people have them in their notes."""


@pytest.mark.parametrize("place", RELEASED)
def test_an_address_that_was_released_leads_to_the_same(page: Page, place: str) -> None:
    opened(page, place)

    expect(page.locator("main")).to_contain_text(RELEASED[place])


def test_an_endless_name_does_not_widen_a_phone(page: Page, node: ServerProcess) -> None:
    name = "w" * 150
    said = {"role": "user", "content": name, "name": name, "session": {"user_id": name, "agent_id": name}}
    ask(node, "POST", "/sessions/wide/messages", said)
    ask(node, "POST", "/sessions/wide/messages", {"role": "assistant", "content": name})
    ask(node, "PUT", f"/users/{name}/core-memory", {"fact": name})
    page.set_viewport_size(PHONE)

    places = ["", f"users/{name}", f"users/{name}/context", "sessions/wide", "sessions/wide/context", "search?q=www"]
    for place in places:
        page.goto("about:blank")
        assert opened(page, f"#/{place}").evaluate("document.documentElement.scrollWidth") <= PHONE["width"], place


def test_a_recall_is_found_by_the_id_in_the_agents_log(page: Page) -> None:
    opened(page, "#/recalls")
    page.get_by_label("X-Request-ID").fill("agent-43")
    page.keyboard.press("Enter")
    page.locator("a.recall", has_text="nuts").click()

    expect(page.locator("h1")).to_contain_text("A first message of ann")
    expect(page.locator(".sheet")).to_contain_text("Allergic to walnuts.")


def test_a_recall_for_a_chat_api_opens_with_the_tokens_that_the_agent_got(page: Page, node: ServerProcess) -> None:
    got = ask(node, "GET", "/sessions/weekend/context?format=openai&max_tokens=200", request_id="agent-44")
    opened(page, "#/recalls?request=agent-44")
    page.locator("a.recall").click()

    expect(page.locator(".budget .figure b")).to_have_text(str(got["tokens"]))


def test_conversations_are_found_by_how_their_ids_begin(page: Page) -> None:
    opened(page, "")
    page.get_by_text("Filter", exact=True).click()
    page.get_by_label("Id begins with").fill("wheel")
    page.keyboard.press("Enter")

    expect(page.locator("a.talk")).to_contain_text(["from Leeds"])
    expect(page.locator("a.talk")).to_have_count(1)


def test_a_context_is_compared_with_that_for_any_question(page: Page) -> None:
    opened(page, SCREENS["comparison"])
    page.get_by_text("Compare with something else").click()
    page.get_by_label("Other question").fill("Who has a van?")
    page.keyboard.press("Enter")

    expect(page.locator(".sides")).to_contain_text("for “Who has a van?”")


def test_a_search_tells_why_each_hit_is_there(page: Page) -> None:
    opened(page, "#/search?q=allergic")
    page.get_by_role("link", name="Why these?").click()

    expect(page.locator(".hits li").first.locator(".scores")).to_contain_text("same words")


def test_an_answer_that_was_kept_with_its_question_is_not_among_what_was_known_before(
    page: Page, node: ServerProcess
) -> None:
    pair = [{"role": "user", "content": "What may I not eat?"}, {"role": "assistant", "content": "Walnuts.", "id": "a"}]
    ask(node, "POST", "/sessions/pair/messages", {"messages": pair, "session": {"user_id": "ann"}})

    opened(page, "#/sessions/pair/context?for=a")

    expect(page.locator(".sheet")).to_contain_text("Allergic to walnuts.")
    expect(page.locator(".sheet")).not_to_contain_text("assistant: Walnuts.")
    expect(page.get_by_label("When ann says")).to_have_value("What may I not eat?")


def test_a_search_begins_while_one_types_and_leads_to_the_message(page: Page) -> None:
    opened(page, "")
    page.keyboard.press("/")
    page.keyboard.type("wheelchair")
    expect(page.locator("main h1")).to_have_text("“wheelchair”")
    expect(page.get_by_label("Search all memory")).to_be_focused()
    page.locator("a.hit.user", has_text="What's the best way").click()

    expect(page.locator(".message.here")).to_contain_text("What's the best way from Leeds")


def test_live_shows_what_is_written_now(page: Page, node: ServerProcess) -> None:
    opened(page, "#/live")
    expect(page.locator("main .rows")).to_contain_text("I was charged twice")
    ask(node, "POST", "/sessions/news/messages", {"role": "user", "content": "It begins."})

    expect(page.locator("main .rows")).to_contain_text("It begins.")


def test_a_node_that_is_away_is_said_and_found_again(page: Page) -> None:
    opened(page, "#/health")
    page.route("**/recalls?*", lambda route: route.abort())
    page.locator("#nav").get_by_role("link", name="Recalls").click()
    expect(page.get_by_role("alert")).to_contain_text("The node does not answer")
    page.unroute("**/recalls?*")

    expect(page.locator("main .rows")).to_contain_text("Somewhere like that hotel")  # it tries again by itself


def test_a_screen_that_nobody_looked_at_is_there_when_the_node_is_not(page: Page) -> None:
    opened(page, "")
    page.wait_for_load_state("networkidle")
    page.route("**", lambda route: route.abort())

    page.locator("#nav").get_by_role("link", name="Health").click()

    expect(page.get_by_role("alert")).to_contain_text("The node does not answer")


def test_a_wrong_value_stays_in_its_field_with_what_the_node_says(page: Page) -> None:
    opened(page, "#/sessions/weekend/context?at=yesterday")

    expect(page.get_by_role("alert")).to_contain_text("“As of” is 'yesterday'")
    expect(page.get_by_label("As of")).to_have_value("yesterday")


@pytest.mark.parametrize("place", ["#/sessions/nobody", "#/users/nobody", "#/nowhere", "#/sessions/weekend?m=nothing"])
def test_a_link_to_nothing_leads_back_to_the_list(page: Page, place: str) -> None:
    opened(page, place)
    expect(page.locator("h1")).to_have_text("Nothing here")
    page.get_by_role("link", name="All conversations", exact=True).click()

    expect(page.locator("h1")).to_have_text("Conversations")


def test_a_node_with_keys_asks_for_one_and_keeps_the_login_until_it_is_ended(
    browser: Browser, tmp_path_factory: pytest.TempPathFactory
) -> None:
    key = "k" * 32
    with (
        ServerProcess(tmp_path_factory.mktemp("keyed"), find_free_port(), {"ENGRAM_OPERATOR_KEY": key}) as node,
        browser.new_context(base_url=node.url) as context,
    ):
        page = context.new_page()
        page.goto("/#/live")
        page.goto("/#/sessions")
        page.get_by_label("Key", exact=True).fill("x" * 32)
        page.keyboard.press("Enter")
        expect(page.get_by_role("alert")).to_contain_text("This key is not known here.")
        page.get_by_label("Key", exact=True).fill(key)
        page.keyboard.press("Enter")
        expect(page.locator("main")).to_contain_text("Nothing is remembered yet")
        [cookie] = context.cookies()
        assert (cookie["httpOnly"], cookie["sameSite"]) == (True, "Strict")
        assert key not in json.dumps([cookie, page.evaluate("({ ...localStorage, ...sessionStorage })")])

        page.goto("/#/live")
        page.reload()
        rested(page)
        expect(page.locator("h1")).to_have_text("Live")

        page.get_by_role("button", name="Log out").click()
        expect(page.get_by_label("Key", exact=True)).to_be_visible()
        assert context.cookies() == []


def test_a_key_that_reads_alone_shows_no_acts(browser: Browser, tmp_path_factory: pytest.TempPathFactory) -> None:
    operator = "k" * 32
    settings = {"ENGRAM_OPERATOR_KEY": operator}
    with (
        ServerProcess(tmp_path_factory.mktemp("rights"), find_free_port(), settings) as node,
        browser.new_context(base_url=node.url) as context,
    ):
        headers = {"Authorization": f"Bearer {operator}", "Engram-Tenant": "default"}
        said: Any = {"role": "user", "content": "Hello.", "session": {"user_id": "ann"}}
        context.request.post("/sessions/s/messages", data=said, headers=headers)
        made = context.request.post("/keys", data={"name": "reader", "rights": ["read"]}, headers=headers)
        page = context.new_page()
        page.goto("/#/users/ann")
        page.get_by_label("Key", exact=True).fill(made.json()["key"])
        page.keyboard.press("Enter")

        expect(page.locator("h1")).to_have_text("ann")
        expect(page.locator("#who")).to_contain_text("reader")
        expect(page.get_by_role("button", name="Forget everything")).to_be_hidden()
        expect(page.get_by_label("A new fact")).to_be_hidden()
