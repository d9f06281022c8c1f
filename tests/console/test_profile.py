"""What a model has noted: on a person's page, in contexts, among the events, and on the health screen: `make console`."""

from collections.abc import Iterator
from typing import Any

import pytest

pytest.importorskip("playwright", reason="NOT CHECKED: the console in a browser; `make console` does, as CI does")

from playwright.sync_api import Browser, Page, expect

from tests.console.looking import HOSTILE, call_api, check_looks, open_screen
from tests.fake_note_taker import FakeNoteTaker
from tests.server_process import ServerProcess, find_free_port


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """A node with a model, which has read what Ann said."""
    with (
        FakeNoteTaker() as model,
        ServerProcess(
            tmp_path_factory.mktemp("node"), find_free_port(), {"ENGRAM_FRONTS": "0", **model.environment}
        ) as server,
    ):
        say(server, "ann", "[home] I live in Oslo [diet] I eat no meat", "[health] I am allergic to walnuts")
        say(server, "ann", "[home replaces Oslo] I live in Porto [wish] Always answer briefly", year=2022)
        say(server, "ann", f"[other] I like {HOSTILE}", year=2023)
        yield server


def say(node: ServerProcess, user: str, *texts: str, year: int = 2020) -> None:
    """Add a conversation of a user, and return once the model has read it."""
    messages = [{"role": "user", "content": text, "timestamp": f"{year}-05-01T12:00:00Z"} for text in texts]
    call_api(node, "POST", f"/sessions/{user}-{year}/messages", {"messages": messages, "session": {"user_id": user}})
    assert any(call_api(node, "POST", f"/users/{user}/learn")["pending_messages"] == 0 for _ in range(5))


def test_the_profile_has_the_current_notes_by_kind_as_text(page: Page) -> None:
    open_screen(page, "#/users/ann")

    expect(page.locator(".user-profile h3")).to_have_text(
        ["Health 1", "Diet 1", "Standing instructions 1", "Home 1", "Other 1"]
    )
    expect(page.get_by_role("list", name="Home")).to_contain_text("1 May 2022, from “I live in Porto”")
    expect(page.get_by_role("list", name="Home")).to_contain_text("before: Noted: I live in Oslo")
    expect(page.get_by_role("list", name="Other")).to_contain_text("<img src=x")
    expect(page.locator("main img, main script")).to_have_count(0)


def test_the_profile_and_its_form_have_no_accessibility_violations(page: Page) -> None:
    open_screen(page, "#/users/ann")
    page.get_by_role("button", name="Correct this: Noted: I eat no meat").click()

    check_looks(page, "profile")


def test_a_note_links_to_its_message(page: Page) -> None:
    open_screen(page, "#/users/ann")
    page.locator(".notes").get_by_role("link", name="walnuts").click()

    expect(page.locator(".message.here")).to_contain_text("walnuts")


def test_the_past_has_the_notes_of_that_day_and_no_actions(page: Page) -> None:
    open_screen(page, "#/users/ann")
    page.get_by_label("The day").fill("2")

    expect(page.get_by_role("list", name="Home").locator("p")).to_have_text("Noted: I live in Oslo")
    expect(page.locator(".user-profile button")).to_have_count(0)


def test_an_edge_of_a_note_names_its_origin_and_has_no_button(page: Page) -> None:
    row = open_screen(page, "#/users/ann").locator(".statements > li", has_text="Lives in: Porto")

    expect(row).to_contain_text("From a note in the profile")
    expect(row.locator("button")).to_have_count(0)


def test_a_note_is_corrected(page: Page, node: ServerProcess) -> None:
    say(node, "bea", "[likes] I avoid gluten")
    open_screen(page, "#/users/bea")
    page.get_by_role("button", name="Correct this").click()
    page.get_by_label("Text of the note").fill("Has coeliac disease.")
    page.get_by_label("Kind of the note").select_option("Health")
    page.get_by_role("button", name="Save").click()

    expect(page.get_by_role("list", name="Health").locator("p")).to_have_text("Has coeliac disease.")
    expect(page.get_by_role("list", name="Health")).to_contain_text("Corrected")


def test_a_refused_correction_says_why(page: Page) -> None:
    open_screen(page, "#/users/ann")
    page.get_by_role("button", name="Correct this").first.click()
    page.get_by_label("Text of the note").fill("  ")
    page.keyboard.press("Enter")

    expect(page.locator(".notes").get_by_role("alert")).to_contain_text("text")


def test_forgetting_the_last_note_leaves_the_hint_about_older_messages(page: Page, node: ServerProcess) -> None:
    say(node, "cai", "[work] I am a baker")
    open_screen(page, "#/users/cai")
    page.get_by_role("button", name="Forget this: Noted").click()

    expect(page.locator(".user-profile")).to_contain_text("engram learn reads older ones")
    assert call_api(node, "GET", "/users/cai/notes")["notes"] == []


def test_many_notes_are_shown_in_parts_and_hide_no_old_allergy(page: Page, node: ServerProcess) -> None:
    say(node, "dan", "[health] I am allergic to bees")
    say(node, "dan", *(f"[likes] I like book {number}a" for number in range(210)), year=2021)
    open_screen(page, "#/users/dan")
    page.get_by_role("button", name="More: Likes").click()

    expect(page.locator(".user-profile h3")).to_have_text(["Health 1", "Likes and dislikes 210"])
    expect(page.get_by_role("list", name="Likes").locator("li")).to_have_count(60)


def test_a_note_in_a_context_is_explained_and_links_to_its_message(page: Page) -> None:
    section = open_screen(page, "#/users/ann/context").locator("section.profile")
    expect(section.locator("h3")).to_have_text("About the user:")
    section.locator("summary", has_text="walnuts").click()
    expect(section).to_contain_text("A model noted it")
    check_looks(page, "profile-context")
    section.get_by_role("link", name="said on").click()

    expect(page.locator(".message.here")).to_contain_text("walnuts")


def test_a_note_is_corrected_and_forgotten_in_a_context(page: Page, node: ServerProcess) -> None:
    say(node, "fay", "[work] I am a diver")
    section = open_screen(page, "#/users/fay/context").locator("section.profile")
    section.locator("summary").click()
    section.get_by_role("button", name="Correct").click()
    page.get_by_role("dialog").get_by_label("Text").fill("Works as a driver.")
    page.get_by_role("button", name="Save").click()
    section.locator("summary", has_text="Works as a driver.").click()
    section.get_by_role("button", name="Forget").click()
    page.get_by_role("dialog").get_by_role("button", name="Forget").click()

    expect(section).to_have_count(0)
    assert call_api(node, "GET", "/users/fay/notes")["notes"] == []


def test_an_instruction_that_a_model_noted_is_listed_once(page: Page) -> None:
    open_screen(page, "#/users/ann")

    expect(page.get_by_role("list", name="Standing instructions")).to_have_count(1)


def test_a_conversation_lists_the_notes_that_the_model_gets(page: Page) -> None:
    open_screen(page, "#/sessions/ann-2023")

    expect(page.locator(".known li", has_text="walnuts")).to_contain_text("noted from a message of 1 May 2020")


def test_a_recall_without_the_profile_is_shown_without_it(page: Page, node: ServerProcess) -> None:
    call_api(node, "GET", "/sessions/ann-2023/context?profile=false&query=plain")
    open_screen(page, "#/recalls").locator("a.row", has_text="plain").click()

    expect(page.locator(".sheet section.conversation")).to_be_visible()
    expect(page.locator("section.profile")).to_have_count(0)


def test_the_log_has_notes_and_shows_bookkeeping_only_as_work(page: Page) -> None:
    open_screen(page, "#/sessions/ann-2020/changes")
    expect(page.locator(".RecordPut .kind")).to_have_text(["noted"] * 3)
    open_screen(page, "#/sessions/ann-2020/changes?kinds=work")

    expect(page.locator(".RecordPut .text")).to_have_text(["a message was read"] * 2)


def test_the_live_screen_shows_no_record_of_learning_as_a_document(page: Page, node: ServerProcess) -> None:
    open_screen(page, "#/live")
    say(node, "eva", "[work] I am a pilot")

    expect(page.locator(".RecordPut").first).to_contain_text("Noted: I am a pilot")
    expect(page.locator(".RecordPut .kind", has_text="document")).to_have_count(0)
    expect(page.locator(".RecordPut .kind", has_text="learning")).to_have_count(0)


def test_without_a_model_the_profile_says_how_to_turn_learning_on(
    browser: Browser, tmp_path_factory: pytest.TempPathFactory
) -> None:
    with (
        ServerProcess(tmp_path_factory.mktemp("plain"), find_free_port(), {"ENGRAM_FRONTS": "0"}) as node,
        browser.new_context(base_url=node.url) as context,
    ):
        call_api(node, "POST", "/sessions/s/messages", {"role": "user", "content": "Hi", "session": {"user_id": "ann"}})
        page = open_screen(context.new_page(), "#/users/ann")

        expect(page.locator(".user-profile")).to_contain_text(
            "KNOWLEDGE_EXTRACTOR=openai with OPENAI_API_KEY or KNOWLEDGE_BASE_URL"
        )
        check_looks(page, "profile-off")


def test_notes_of_a_model_that_failed_its_check_are_marked(
    browser: Browser, tmp_path_factory: pytest.TempPathFactory
) -> None:
    with FakeNoteTaker() as model:
        model.fails_check = True
        settings = {name: value for name, value in model.environment.items() if name != "KNOWLEDGE_CHECK"}
        with (
            ServerProcess(tmp_path_factory.mktemp("failed"), find_free_port(), settings) as node,
            browser.new_context(base_url=node.url) as context,
        ):
            say(node, "ann", "[health] I am allergic to walnuts")
            page = open_screen(context.new_page(), "#/users/ann")

            expect(page.locator(".notes li")).to_contain_text("Not used in contexts: the model failed its check.")
            check_looks(page, "profile-untrusted")
            expect(open_screen(page, "#/health").locator(".verdict")).to_contain_text("Learning is held up")


def test_skipped_messages_and_dropped_notes_are_shown(
    browser: Browser, tmp_path_factory: pytest.TempPathFactory
) -> None:
    with (
        FakeNoteTaker() as model,
        ServerProcess(tmp_path_factory.mktemp("losses"), find_free_port(), model.environment) as node,
        browser.new_context(base_url=node.url) as context,
    ):
        model.override = lambda prompt: 400 if "poison" in prompt else None
        say(node, "ann", "poison", "[other] my password is otter")
        page = open_screen(context.new_page(), "#/users/ann")

        page.get_by_role("link", name="1 message skipped, 1 note dropped").click()

        expect(page.get_by_role("region", name="Learning")).to_contain_text("(refused 1). To read them again")
        expect(page.get_by_role("region", name="Learning")).to_contain_text("1 note dropped (secret 1).")
        check_looks(page, "health-losses")


def test_the_profile_says_what_learning_waits_for(browser: Browser, tmp_path_factory: pytest.TempPathFactory) -> None:
    with (
        FakeNoteTaker() as model,
        ServerProcess(tmp_path_factory.mktemp("waiting"), find_free_port(), model.environment) as node,
        browser.new_context(base_url=node.url) as context,
    ):
        model.override = lambda _: 401
        message = {"role": "user", "content": "[work] I am a baker", "session": {"user_id": "ann"}}
        call_api(node, "POST", "/sessions/s/messages", message)
        reason = call_api(node, "POST", "/users/ann/learn?wait=20")["waiting_for"]
        page = open_screen(context.new_page(), "#/users/ann")

        expect(page.locator(".user-profile")).to_contain_text(f"Learning waits: {reason}")


def test_a_read_only_key_for_one_user_sees_notes_without_actions(
    browser: Browser, tmp_path_factory: pytest.TempPathFactory
) -> None:
    operator = {"ENGRAM_OPERATOR_KEY": "k" * 32}
    with (
        FakeNoteTaker() as model,
        ServerProcess(tmp_path_factory.mktemp("keyed"), find_free_port(), {**operator, **model.environment}) as node,
        browser.new_context(base_url=node.url) as context,
    ):
        headers = {"Authorization": f"Bearer {'k' * 32}", "Engram-Tenant": "default"}
        message: Any = {"role": "user", "content": "[work] I am a baker", "session": {"user_id": "ann"}}
        context.request.post("/sessions/s/messages", data=message, headers=headers)
        context.request.post("/users/ann/learn", headers=headers)
        key = context.request.post("/keys", data={"name": "r", "rights": ["read"], "user_id": "ann"}, headers=headers)
        page = context.new_page()
        page.goto("/#/users/ann")
        page.get_by_label("API key", exact=True).fill(key.json()["key"])
        page.keyboard.press("Enter")

        expect(page.locator(".notes li")).to_contain_text("I am a baker")
        expect(page.locator(".notes").get_by_role("button")).to_have_count(0)
