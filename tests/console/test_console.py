"""The console in a real browser, which looks at a real node: `make console`."""

import json
from collections.abc import Iterator
from typing import Any
from urllib.parse import quote

import pytest

pytest.importorskip("playwright", reason="NOT CHECKED: the console in a browser; `make console` does, as CI does")

from playwright.sync_api import Browser, Page, expect

from tests.console.looking import HOSTILE, call_api, check_looks, open_screen, wait_until_idle
from tests.console.stories import import_stories
from tests.server_process import ServerProcess, find_free_port

PHONE = {"width": 390, "height": 844}


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """A node that knows some people, and somebody who means harm."""
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port(), {"ENGRAM_FRONTS": "0"}) as server:
        import_stories(server.url)
        owner = {"user_id": HOSTILE, "agent_id": HOSTILE}
        call_api(server, "POST", "/sessions/bad/messages", {"role": "user", "content": HOSTILE, "session": owner})
        call_api(
            server, "POST", "/sessions/bad/messages", {"role": "assistant", "content": f"Core memories:\n- {HOSTILE}"}
        )
        call_api(server, "PUT", "/sessions/bad/core-memory", {"fact": HOSTILE})
        call_api(server, "GET", "/sessions/new-year/context?scope=user&max_tokens=250", request_id="agent-42")
        call_api(server, "GET", "/context?user_id=ann&query=nuts", request_id="agent-43")
        call_api(server, "POST", "/sessions/bad/search", {"query": HOSTILE})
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
    "usage": "#/usage",
    "live": "#/live",
    "health": "#/health",
}

OPEN_ALL = "for (const one of document.querySelectorAll('main details:not(.menu, .more)')) one.open = true"


@pytest.mark.parametrize("name", SCREENS)
def test_every_screen_renders_without_accessibility_violations(page: Page, name: str) -> None:
    open_screen(page, SCREENS[name])
    page.evaluate(OPEN_ALL)

    check_looks(page, name.replace(" ", "-"))
    assert len(page.inner_text("main")) > 50


@pytest.mark.parametrize(
    "fragment",
    [
        "",
        "#/sessions/bad",
        "#/sessions/bad/context",
        "#/sessions/bad/changes",
        "#/search?q=script",
        "#/users",
        "#/recalls",
        f"#/users/{quote(HOSTILE, safe='')}",
        "#/live",
    ],
)
def test_user_content_is_never_rendered_as_markup(page: Page, fragment: str) -> None:
    open_screen(page, fragment)

    expect(page.locator("main")).to_contain_text("<img src=x onerror=")
    assert page.title() not in {"1", "2"}
    assert page.locator("main img, main script").count() == 0


@pytest.mark.parametrize("owner_path", ["sessions/bad", "sessions/new-year", "sessions/weekend"])
def test_the_rendered_items_match_the_apis_context_text(page: Page, node: ServerProcess, owner_path: str) -> None:
    text = call_api(node, "GET", f"/{owner_path}/context?scope=user")["context"]
    open_screen(page, f"#/{owner_path}/context")

    pieces = page.locator(".sheet h3, .guess-notice, .sheet summary .text").evaluate_all(
        "all => all.map((each) => each.textContent)"
    )

    assert "\n".join(pieces).split() == text.split()


RELEASED = {
    "#/sessions?order=desc&user=ann": "Can we plan something for New Year?",
    "#/sessions/weekend?at=12": "Known on",
    "#/sessions/weekend/context?q=hotel&budget=300&other-budget=600": "With a budget of 600",
    "#/sessions/weekend/search?q=allergic&top=3": "I'm allergic to walnuts",
    "#/sessions/weekend/changes?kinds=facts": "Allergic to walnuts.",
    "#/recalls?session=new-year": "Somewhere like that hotel",
    "#/node": "Healthy",
    "#/cluster": "One node",
}
"""Addresses of version 0.1.0: people have them in their notes."""


@pytest.mark.parametrize("fragment", RELEASED)
def test_released_urls_still_work(page: Page, fragment: str) -> None:
    open_screen(page, fragment)

    expect(page.locator("main")).to_contain_text(RELEASED[fragment])


def test_an_endless_name_does_not_widen_a_phone(page: Page, node: ServerProcess) -> None:
    name = "w" * 150
    message = {"role": "user", "content": name, "name": name, "session": {"user_id": name, "agent_id": name}}
    call_api(node, "POST", "/sessions/wide/messages", message)
    call_api(node, "POST", "/sessions/wide/messages", {"role": "assistant", "content": name})
    call_api(node, "PUT", f"/users/{name}/core-memory", {"fact": name})
    page.set_viewport_size(PHONE)

    fragments = ["", f"users/{name}", f"users/{name}/context", "sessions/wide", "sessions/wide/context", "search?q=www"]
    for fragment in fragments:
        page.goto("about:blank")
        assert open_screen(page, f"#/{fragment}").evaluate("document.documentElement.scrollWidth") <= PHONE["width"], (
            fragment
        )


def test_a_node_with_documents_alone_points_to_its_users(
    browser: Browser, tmp_path_factory: pytest.TempPathFactory
) -> None:
    with (
        ServerProcess(tmp_path_factory.mktemp("documents"), find_free_port(), {}) as node,
        browser.new_context(base_url=node.url) as context,
    ):
        call_api(node, "PUT", "/documents/mem0.ann/k", {"value": {"data": "Plays the oboe"}, "user_id": "ann"})
        page = open_screen(context.new_page(), "")
        page.get_by_role("link", name="See the users").click()
        page.locator("a.row", has_text="ann").click()

        expect(page.get_by_role("list", name="Documents")).to_contain_text("Plays the oboe")


def test_a_recall_is_found_by_the_id_in_the_agents_log(page: Page) -> None:
    open_screen(page, "#/recalls")
    page.get_by_label("X-Request-ID").fill("agent-43")
    page.keyboard.press("Enter")
    page.locator("a.recall", has_text="nuts").click()

    expect(page.locator("h1")).to_contain_text("Context for ann")
    expect(page.locator(".sheet")).to_contain_text("Allergic to walnuts.")


def test_the_trace_of_a_prompt_opens_with_the_tokens_that_the_agent_got(page: Page, node: ServerProcess) -> None:
    got = call_api(node, "GET", "/sessions/weekend/context?prompt=openai&max_tokens=200", request_id="agent-44")
    open_screen(page, "#/recalls?request=agent-44")
    page.locator("a.recall").click()

    expect(page.locator(".budget .figure b")).to_have_text(str(got["tokens"]))


def test_conversations_are_found_by_how_their_ids_begin(page: Page) -> None:
    open_screen(page, "")
    page.get_by_text("Filter", exact=True).click()
    page.get_by_label("Id begins with").fill("wheel")
    page.keyboard.press("Enter")

    expect(page.locator("a.talk")).to_contain_text(["from Leeds"])
    expect(page.locator("a.talk")).to_have_count(1)


def test_a_context_is_compared_with_that_for_any_question(page: Page) -> None:
    open_screen(page, SCREENS["comparison"])
    page.get_by_text("Compare with something else").click()
    page.get_by_label("Other question").fill("Who has a van?")
    page.keyboard.press("Enter")

    expect(page.locator(".sides")).to_contain_text("for “Who has a van?”")


def test_a_search_tells_why_each_hit_is_there(page: Page) -> None:
    open_screen(page, "#/search?q=allergic")
    page.get_by_role("link", name="Why these?").click()

    expect(page.locator(".hits li").first.locator(".scores")).to_contain_text("same words")


def test_an_answer_stored_with_its_question_is_not_in_its_own_context(page: Page, node: ServerProcess) -> None:
    pair = [{"role": "user", "content": "What may I not eat?"}, {"role": "assistant", "content": "Walnuts.", "id": "a"}]
    call_api(node, "POST", "/sessions/pair/messages", {"messages": pair, "session": {"user_id": "ann"}})

    open_screen(page, "#/sessions/pair/context?for=a")

    expect(page.locator(".sheet")).to_contain_text("Allergic to walnuts.")
    expect(page.locator(".sheet")).not_to_contain_text("assistant: Walnuts.")
    expect(page.get_by_label("When ann says")).to_have_value("What may I not eat?")


def test_a_search_begins_while_one_types_and_leads_to_the_message(page: Page) -> None:
    open_screen(page, "")
    page.keyboard.press("/")
    page.keyboard.type("wheelchair")
    expect(page.locator("main h1")).to_have_text("“wheelchair”")
    expect(page.get_by_label("Search all memory")).to_be_focused()
    page.locator("a.hit.user", has_text="What's the best way").click()

    expect(page.locator(".message.here")).to_contain_text("What's the best way from Leeds")


def test_live_shows_what_is_written_now(page: Page, node: ServerProcess) -> None:
    open_screen(page, "#/live")
    expect(page.locator("main .rows")).to_contain_text("I was charged twice")
    call_api(node, "POST", "/sessions/news/messages", {"role": "user", "content": "It begins."})

    expect(page.locator("main .rows")).to_contain_text("It begins.")


def test_an_unreachable_node_is_reported_and_reconnected(page: Page) -> None:
    open_screen(page, "#/health")
    page.route("**/recalls?*", lambda route: route.abort())
    page.locator("#nav").get_by_role("link", name="Traces").click()
    expect(page.get_by_role("alert")).to_contain_text("The node does not answer")
    page.unroute("**/recalls?*")

    expect(page.locator("main .rows")).to_contain_text("Somewhere like that hotel")  # it tries again by itself


def test_unvisited_screens_load_while_the_node_is_down(page: Page) -> None:
    open_screen(page, "")
    page.wait_for_load_state("networkidle")
    page.route("**", lambda route: route.abort())

    page.locator("#nav").get_by_role("link", name="Health").click()

    expect(page.get_by_role("alert")).to_contain_text("The node does not answer")


def test_an_invalid_value_stays_in_its_field_with_the_error(page: Page) -> None:
    open_screen(page, "#/sessions/weekend/context?at=yesterday")

    expect(page.get_by_role("alert")).to_contain_text("“As of” is 'yesterday'")
    expect(page.get_by_label("As of")).to_have_value("yesterday")


@pytest.mark.parametrize(
    "fragment", ["#/sessions/nobody", "#/users/nobody", "#/nowhere", "#/sessions/weekend?m=nothing"]
)
def test_a_link_to_nothing_leads_back_to_the_list(page: Page, fragment: str) -> None:
    open_screen(page, fragment)
    expect(page.locator("h1")).to_have_text("Nothing here")
    page.get_by_role("link", name="All sessions", exact=True).click()

    expect(page.locator("h1")).to_have_text("Sessions")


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
        page.get_by_label("API key", exact=True).fill("x" * 32)
        page.keyboard.press("Enter")
        expect(page.get_by_role("alert")).to_contain_text("This key is not known here.")
        page.get_by_label("API key", exact=True).fill(key)
        page.keyboard.press("Enter")
        expect(page.locator("main")).to_contain_text("Nothing is remembered yet")
        expect(page.locator("main")).to_contain_text("engram demo")
        check_looks(page, "empty")
        [cookie] = context.cookies()
        assert (cookie["httpOnly"], cookie["sameSite"]) == (True, "Strict")
        assert key not in json.dumps([cookie, page.evaluate("({ ...localStorage, ...sessionStorage })")])

        page.goto("/#/live")
        page.reload()
        wait_until_idle(page)
        expect(page.locator("h1")).to_have_text("Live")

        page.get_by_role("button", name="Log out").click()
        expect(page.get_by_label("API key", exact=True)).to_be_visible()
        assert context.cookies() == []


def test_a_read_only_key_sees_no_write_controls(browser: Browser, tmp_path_factory: pytest.TempPathFactory) -> None:
    operator = "k" * 32
    settings = {"ENGRAM_OPERATOR_KEY": operator}
    with (
        ServerProcess(tmp_path_factory.mktemp("rights"), find_free_port(), settings) as node,
        browser.new_context(base_url=node.url) as context,
    ):
        headers = {"Authorization": f"Bearer {operator}", "Engram-Tenant": "default"}
        message: Any = {"role": "user", "content": "Hello.", "session": {"user_id": "ann"}}
        context.request.post("/sessions/s/messages", data=message, headers=headers)
        created = context.request.post("/keys", data={"name": "reader", "rights": ["read"]}, headers=headers)
        page = context.new_page()
        page.goto("/#/users/ann")
        page.get_by_label("API key", exact=True).fill(created.json()["key"])
        page.keyboard.press("Enter")

        expect(page.locator("h1")).to_have_text("ann")
        expect(page.locator("#who")).to_contain_text("reader")
        expect(page.get_by_role("button", name="Forget everything")).to_be_hidden()
        expect(page.get_by_label("A new fact")).to_be_hidden()
