"""The search ranks messages, facts, statements and notes in one list: `make console`."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

pytest.importorskip("playwright", reason="NOT CHECKED: the console in a browser; `make console` does, as CI does")

from playwright.sync_api import Browser, Locator, Page, expect

from engram.projections.primary.wide_scope import SCOPE_SESSIONS_MAX
from tests.console.looking import HOSTILE, call_api, check_looks, open_screen
from tests.console.stories import Story, import_sessions
from tests.fake_note_taker import FakeNoteTaker
from tests.server_process import ServerProcess, find_free_port

ALL_KINDS = ["messages", "facts", "statements", "notes"]
ROLE_FILTER = '{"roles":["user"]}'


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """A node with a model, where Ann and Bob have a memory of each kind about an oboe."""
    with (
        FakeNoteTaker() as model,
        ServerProcess(
            tmp_path_factory.mktemp("node"), find_free_port(), {"ENGRAM_FRONTS": "0", **model.environment}
        ) as server,
    ):
        add_each_kind(server, "ann", "oboe", "users", channel="web", tags=["music", 2])
        add_each_kind(server, "bob", "oboe", "sessions", **{HOSTILE[:30]: HOSTILE})
        yield server


def add_each_kind(node: ServerProcess, user: str, thing: str, owner: str, **metadata: Any) -> None:
    """Add a message, its note, a fact and a statement. The session is named like the user, and all but the note have one id."""
    message = {"role": "user", "content": f"[likes] I play the {thing}", "id": "same", "metadata": metadata}
    call_api(node, "POST", f"/sessions/{user}/messages", {**message, "session": {"user_id": user}})
    assert any(call_api(node, "POST", f"/users/{user}/learn")["pending_messages"] == 0 for _ in range(5))
    call_api(node, "PUT", f"/{owner}/{user}/core-memory", {"fact": f"Needs a case for the {thing}.", "id": "same"})
    source = {"session_id": user, "message_id": "same"} if owner == "users" else {}
    statement = {"relation": "owns", "object": thing, "id": "same", **source}
    call_api(node, "POST", f"/{owner}/{user}/knowledge", {"statements": [statement]})


def search(node: ServerProcess, query: str, request_id: str = "r", **body: Any) -> list[dict[str, Any]]:
    return call_api(node, "POST", "/search", {"query": query, "kinds": ALL_KINDS, **body}, request_id)["results"]


def locate_hits(page: Page, kind: str) -> Locator:
    return page.locator(".hits > li").filter(has=page.locator(".kind", has_text=kind))


def test_all_kinds_are_one_list_in_the_order_of_the_node(page: Page, node: ServerProcess) -> None:
    hits = search(node, "oboe", everybody=True, relevant_only=True)

    open_screen(page, "#/search?q=oboe")

    assert sorted(hit["kind"] for hit in hits) == sorted(2 * ALL_KINDS)
    expect(page.locator(".hit .kind")).to_have_text([hit["kind"][:-1].capitalize() for hit in hits])
    expect(page.locator(".hit .text")).to_contain_text([hit["text"] for hit in hits])
    expect(page.locator(".hit .face")).to_have_text([hit["source"]["user_id"][0].upper() for hit in hits])
    expect(page.locator(".omission")).to_have_count(0)
    check_looks(page, "search-kinds")


def test_metadata_is_shown_as_text(page: Page) -> None:
    open_screen(page, "#/search?q=oboe&user=ann")
    expect(locate_hits(page, "Note").locator(".metadata > *")).to_have_text(["channel: web", 'tags: ["music",2]'])

    open_screen(page, "#/search?q=oboe&user=bob")

    expect(locate_hits(page, "Message").locator(".metadata")).to_contain_text("<img src=x")
    expect(page.locator("main img, main script")).to_have_count(0)


def test_each_hit_leads_to_its_source(page: Page) -> None:
    for user, kind, link in (
        ("bob", "Fact", "#/sessions/bob"),
        ("bob", "Statement", "#/sessions/bob"),
        ("ann", "Fact", "#/users/ann"),
        ("ann", "Statement", "#/sessions/ann?m=same"),
    ):
        open_screen(page, f"#/search?q=oboe&user={user}")
        expect(locate_hits(page, kind).get_by_role("link")).to_have_attribute("href", link)

    locate_hits(page, "Note").get_by_role("link").click()

    expect(page.locator(".message.here")).to_contain_text("I play the oboe")


def test_a_search_stays_in_its_session_and_kind_while_one_types(page: Page) -> None:
    open_screen(page, "#/search?session=ann").get_by_label("Search all memory").fill("oboe")
    expect(page.locator("a.hit")).to_have_count(4)
    page.get_by_role("link", name="Facts", exact=True).click()
    expect(page.locator(".hit .kind")).to_have_text(["Fact"])

    page.get_by_label("Search all memory").fill("play the oboe")

    expect(page.locator("main h1")).to_have_text("“play the oboe”")
    expect(page.locator(".hit .last")).to_have_text(["Fact · about ann"])
    expect(page.locator(".chips [aria-current]")).to_have_text(["Facts"])


def test_a_long_text_is_shown_as_the_passage_of_the_node(page: Page, node: ServerProcess) -> None:
    filler = "The committee discussed the usual business. " * 100
    message = {"role": "user", "content": f"{filler}The hint is otter. {filler}", "session": {"user_id": "lena"}}
    call_api(node, "POST", "/sessions/lena/messages", message)
    [hit] = search(node, "otter", user_id="lena")

    open_screen(page, "#/search?q=otter&user=lena")

    expect(page.locator(".hit .text")).to_have_text(f"lena {hit['passage']}")
    expect(page.locator(".hit mark")).to_have_text("otter")


@pytest.mark.parametrize(
    ("kind", "owner"), [("Fact", "users"), ("Statement", "users"), ("Statement", "sessions"), ("Note", "users")]
)
def test_a_hit_is_corrected_and_forgotten_as_its_kind(page: Page, node: ServerProcess, kind: str, owner: str) -> None:
    user = f"{kind}-{owner}"
    add_each_kind(node, user, "tuba", owner)
    hit, dialog = locate_hits(open_screen(page, f"#/search?q=tuba&user={user}"), kind), page.get_by_role("dialog")

    hit.get_by_role("button", name="Correct").click()
    dialog.get_by_role("textbox").fill("a silver tuba")
    dialog.get_by_role("button", name="Save").click()
    expect(hit).to_contain_text("a silver tuba")
    hit.get_by_role("button", name="Forget").click()
    dialog.get_by_role("button", name="Forget").click()

    expect(hit).to_have_count(0)
    assert {each["kind"] for each in search(node, "tuba", user_id=user)} == set(ALL_KINDS) - {f"{kind.lower()}s"}


def test_a_filter_on_roles_leaves_out_facts_and_statements_and_says_so(page: Page) -> None:
    open_screen(page, f"#/search?q=oboe&user=ann&filter={ROLE_FILTER}")

    expect(page.locator(".omission")).to_have_text(
        "This search left out facts, statements and files, because they have no role, name or metadata to filter by."
    )
    assert sorted(page.locator(".hit .kind").all_inner_texts()) == ["Message", "Note"]


def test_a_filter_on_time_leaves_out_no_kind(page: Page) -> None:
    open_screen(page, '#/search?q=oboe&user=ann&filter={"after":"2000-01-01T00:00:00Z"}')

    expect(page.locator("a.hit")).to_have_count(4)
    expect(page.locator(".omission")).to_have_count(0)


@pytest.mark.parametrize(
    ("settings", "reason"),
    [
        (f"kinds=facts&filter={ROLE_FILTER}", "which facts do not have"),
        ("kinds=dreams", "kinds"),
        ("kinds=files", "name a user_id or agent_id"),
        ("filter={", "no JSON"),
    ],
)
def test_a_search_that_cannot_run_says_why_and_can_be_changed(page: Page, settings: str, reason: str) -> None:
    open_screen(page, f"#/search?q=oboe&{settings}")

    expect(page.locator("main").get_by_role("alert")).to_contain_text(reason)
    expect(page.get_by_role("navigation", name="Kinds")).to_be_visible()


def test_thousands_of_sessions_are_searched_for_every_kind(browser: Browser, tmp_path: Path) -> None:
    stories = [Story("oboe", "ann", "shop", 0, "00:00", "> I play the oboe.\n+ reeds Needs reeds for the oboe.")]
    stories += [Story(f"empty-{number}", "bob", "shop", 1, "00:00", "") for number in range(SCOPE_SESSIONS_MAX)]
    with (
        ServerProcess(tmp_path, find_free_port(), {"ENGRAM_FRONTS": "0"}) as node,
        browser.new_context(base_url=node.url) as context,
    ):
        import_sessions(node.url, stories)
        # Until LanceDB has the message and the fact, only the latest sessions are searched.
        while len(search(node, "oboe", everybody=True)) < 2:
            node.leave_alone()

        page = open_screen(context.new_page(), "#/search?q=oboe")

        assert sorted(page.locator(".hit .kind").all_inner_texts()) == ["Fact", "Message"]
        expect(page.locator(".omission")).to_have_count(0)


def test_a_trace_is_repeated_with_its_kinds_and_history(page: Page, node: ServerProcess) -> None:
    add_each_kind(node, "tara", "harp", "users")
    ended = {
        "relation": "rents",
        "object": "harp",
        "valid_from": "2020-01-01T00:00:00Z",
        "valid_to": "2021-01-01T00:00:00Z",
    }
    call_api(node, "POST", "/users/tara/knowledge", {"statements": [ended]})
    hits = search(node, "harp", "kinds", user_id="tara", kinds=["facts", "statements"], history=True)
    call_api(node, "PUT", "/users/tara/core-memory", {"fact": "Sold the harp afterwards."})

    open_screen(page, "#/recalls?request=kinds").locator("main a.recall").click()

    expect(page.locator(".hit .text")).to_have_text([hit["text"] for hit in hits])
    expect(page.locator("a.hit", has_text="not true now")).to_contain_text("rents: harp")
    expect(page.locator(".chips [aria-current]")).to_have_text(["Facts", "Statements"])
    page.get_by_role("link", name="Only current ones").click()
    expect(page.locator("a.hit")).to_have_count(2)


def test_a_trace_without_kinds_is_repeated_for_messages_with_its_options(page: Page, node: ServerProcess) -> None:
    options = {"min_score": 0.05, "repeats": True, "rerank": False}
    search(node, "oboe", "plain", user_id="ann", kinds=None, **options)

    with page.expect_request(f"{node.url}/search?*") as sent:
        open_screen(page, "#/recalls?request=plain").locator("main a.recall").click()

    assert sent.value.post_data_json.items() >= {**options, "top_k": 10}.items()
    expect(page.locator(".hit .kind")).to_have_text(["Message"])
