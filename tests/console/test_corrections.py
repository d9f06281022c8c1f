"""Memories are corrected and forgotten where they are found: in a search, a context, and on a user's page: `make console`."""

from collections.abc import Iterator
from typing import Any

import pytest

pytest.importorskip("playwright", reason="NOT CHECKED: the console in a browser; `make console` does, as CI does")

from playwright.sync_api import Browser, Locator, Page, expect

from tests.console.looking import HOSTILE, call_api, check_looks, open_screen
from tests.server_process import ServerProcess, find_free_port

SAID_AT = "2024-01-02T12:00:00.000Z"


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """An empty node: each test has a user of its own."""
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port(), {"ENGRAM_FRONTS": "0"}) as server:
        yield server


def add(node: ServerProcess, user: str, *texts: str) -> None:
    """Add a session, named like its user, in which the user and the assistant take turns."""
    messages = [
        {
            "role": ("user", "assistant")[number % 2],
            "content": text,
            "id": f"m{number}",
            "timestamp": SAID_AT,
            "metadata": {"n": number},
        }
        for number, text in enumerate(texts)
    ]
    call_api(node, "POST", f"/sessions/{user}/messages", {"messages": messages, "session": {"user_id": user}})


def add_appointment(node: ServerProcess, user: str) -> None:
    add(
        node,
        user,
        "My dentist is on 14 January.",
        "Noted: the dentist on 14 January.",
        "I also need a bike.",
        "Which size?",
    )


def read_texts(node: ServerProcess, session_id: str) -> list[str]:
    return [message["content"] for message in call_api(node, "GET", f"/sessions/{session_id}/messages")["messages"]]


def submit(page: Page, button: str, text: str | None = None) -> None:
    """Confirm the open dialog, and return once it has closed."""
    dialog = page.get_by_role("dialog")
    if text is not None:
        dialog.get_by_role("textbox").fill(text)
    dialog.get_by_role("button", name=button).click()
    expect(dialog).to_have_count(0)


def open_line(page: Page, text: str) -> Locator:
    """Expand a line of a context."""
    line = page.locator(".piece").filter(has=page.locator("summary .text", has_text=text)).last
    line.locator("summary").click()
    return line


@pytest.mark.parametrize("with_reply", [False, True])
def test_a_hit_is_forgotten_and_its_reply_only_on_request(page: Page, node: ServerProcess, *, with_reply: bool) -> None:
    user = f"reply-{with_reply}"
    add_appointment(node, user)
    open_screen(page, f"#/search?q=dentist&user={user}").get_by_role("button", name="Forget: My dentist").click()
    expect(page.get_by_role("dialog")).to_contain_text("Noted: the dentist on 14 January.")
    page.get_by_label("Also forget the assistant's reply").set_checked(with_reply)

    submit(page, "Forget")

    expect(page.locator("#toast")).to_contain_text("The message was forgotten.")
    expect(page.locator("a.hit.user")).to_have_count(0)
    reply = [] if with_reply else ["Noted: the dentist on 14 January."]
    assert read_texts(node, user) == [*reply, "I also need a bike.", "Which size?"]


def test_a_corrected_hit_keeps_its_place_date_role_and_metadata(page: Page, node: ServerProcess) -> None:
    add_appointment(node, "cora")
    open_screen(page, "#/search?q=dentist&user=cora").get_by_role("button", name="Correct: My dentist").click()
    page.get_by_label("Also forget the assistant's reply").check()
    check_looks(page, "correct")

    submit(page, "Save", "My dentist is on 21 January.")

    expect(page.locator("a.hit")).to_contain_text(["21 January"])
    corrected, *others = call_api(node, "GET", "/sessions/cora/messages")["messages"]
    assert [message["id"] for message in (corrected, *others)] == ["m0", "m2", "m3"]
    assert (corrected["role"], corrected["timestamp"], corrected["metadata"]) == ("user", SAID_AT, {"n": 0})


def test_a_correction_that_fails_can_be_retried(page: Page, node: ServerProcess) -> None:
    add(node, "rita", "My dentist is on 14 January.")
    open_screen(page, "#/search?q=dentist&user=rita").get_by_role("button", name="Correct: My dentist").click()
    page.get_by_role("dialog").get_by_role("textbox").fill("My dentist is on 21 January.")
    page.route("**/messages/m0", lambda route: route.abort(), times=1)
    page.get_by_role("button", name="Save").click()
    expect(page.get_by_role("dialog").get_by_role("alert")).to_contain_text("does not answer")

    submit(page, "Save")

    assert read_texts(node, "rita") == ["My dentist is on 21 January."]


def test_cancelling_and_saving_the_same_text_change_nothing(page: Page, node: ServerProcess) -> None:
    add(node, "sam", "My dentist is on\r\n14 January.")
    open_screen(page, "#/search?q=dentist&user=sam")
    for action, button in (("Forget:", "Cancel"), ("Correct:", "Save")):
        page.get_by_role("button", name=action).click()
        submit(page, button)

    assert [message["id"] for message in call_api(node, "GET", "/sessions/sam/messages")["messages"]] == ["m0"]


def test_a_message_keeps_its_tool_call_when_corrected_and_goes_with_the_reply(page: Page, node: ServerProcess) -> None:
    call = {"id": "c", "type": "function", "function": {"name": "book", "arguments": "{}"}}
    messages = [
        {"role": "user", "content": "Book the dentist."},
        {"role": "assistant", "content": "Booking the dentist.", "tool_calls": [call]},
        {"role": "tool", "content": "ok", "tool_call_id": "c"},
        {"role": "assistant", "content": "Done."},
    ]
    call_api(node, "POST", "/sessions/tom/messages", {"messages": messages, "session": {"user_id": "tom"}})
    open_screen(page, "#/search?q=dentist&user=tom").get_by_role("button", name="Correct: Booking").click()
    submit(page, "Save", "Calling the dentist.")
    expect(page.locator("a.hit", has_text="Calling")).to_be_visible()
    assert call_api(node, "GET", "/sessions/tom/messages")["messages"][1]["original"]["tool_calls"] == [call]

    page.get_by_role("button", name="Forget: Book the").click()
    page.get_by_label("reply (3 messages)").check()
    submit(page, "Forget")

    assert read_texts(node, "tom") == []


def test_the_message_that_a_hit_opens_is_forgotten_there(page: Page, node: ServerProcess) -> None:
    add_appointment(node, "pia")
    open_screen(page, "#/search?q=dentist&user=pia").locator("a.hit.user").click()
    page.locator(".message.here").get_by_label("Details of this message").click()
    page.get_by_role("button", name="Forget: My dentist").click()

    submit(page, "Forget")

    expect(page.locator("main .message")).to_have_count(3)
    assert page.url.endswith("#/sessions/pia")


def test_forgetting_the_answer_that_a_context_was_for_shows_the_present(page: Page, node: ServerProcess) -> None:
    for role, text in (("user", "My dentist is on 14 January."), ("assistant", "Noted.")):
        message = {"role": role, "content": text, "id": role, "session": {"user_id": "wim"}}
        call_api(node, "POST", "/sessions/wim/messages", message)
    open_screen(page, "#/sessions/wim/context?for=assistant")
    open_line(page, "14 January").get_by_role("button", name="Forget").click()
    page.get_by_label("Also forget the assistant's reply").check()

    submit(page, "Forget")

    expect(page.locator(".sheet")).to_contain_text("Nothing: no pinned fact")
    assert page.url.endswith("#/sessions/wim/context")


@pytest.mark.parametrize("owner", ["users", "sessions"])
@pytest.mark.parametrize("screen", ["search?q=tea&user={}", "users/{}", "sessions/{}"])
def test_a_fact_is_corrected(page: Page, node: ServerProcess, owner: str, screen: str) -> None:
    user = f"{owner}-{screen[:3]}"
    add(node, user, "Hello.")
    call_api(node, "PUT", f"/{owner}/{user}/core-memory", {"fact": "Likes tea."})
    open_screen(page, f"#/{screen.format(user)}").locator("main li", has_text="Likes tea.").get_by_role(
        "button", name="Correct"
    ).click()

    submit(page, "Save", "Likes green tea.")

    expect(page.locator("main")).to_contain_text("Likes green tea.")
    assert [fact["fact"] for fact in call_api(node, "GET", f"/{owner}/{user}/core-memory")["facts"]] == [
        "Likes green tea."
    ]


def test_each_kind_of_line_in_a_context_is_corrected_and_forgotten(page: Page, node: ServerProcess) -> None:
    add(node, "lina", "My dentist is on 14 January.", "Noted.", "From now on answer in French.", "D'accord.")
    call_api(node, "PUT", "/users/lina/core-memory", {"fact": "Likes tea."})
    call_api(node, "POST", "/users/lina/knowledge", {"statements": [{"relation": "lives_in", "object": "Oslo"}]})
    open_screen(page, "#/users/lina/context?q=dentist")
    open_line(page, "14 January")
    check_looks(page, "context-actions")
    page.reload()

    corrections = {
        "14 January": "My dentist is on 21 January.",
        "French": "From now on answer in German.",
        "tea": "Likes coffee.",
        "Oslo": "Bergen",
    }
    for old, new in corrections.items():
        open_line(page, old).get_by_role("button", name="Correct").click()
        submit(page, "Save", new)
        expect(page.locator(".sheet")).not_to_contain_text(old)
        open_line(page, new).get_by_role("button", name="Forget").click()
        submit(page, "Forget")
        expect(page.locator(".sheet")).not_to_contain_text(new)

    assert read_texts(node, "lina") == ["Noted.", "D'accord."]


def test_a_corrected_statement_still_replaces_the_one_before(page: Page, node: ServerProcess) -> None:
    for year, colour in ((2020, "red"), (2021, "gren")):
        statement = {"relation": "drives", "object": colour, "replaces": True, "valid_from": f"{year}-05-01T12:00:00Z"}
        call_api(node, "POST", "/users/stan/knowledge", {"statements": [statement]})
    open_screen(page, "#/users/stan").get_by_role("button", name="Correct this: Drives: gren").click()

    submit(page, "Save", "green")

    edges = call_api(node, "GET", "/users/stan/knowledge?history=true")["edges"]
    assert {(edge["to"], edge["valid_from"][:4], edge["current"]) for edge in edges} == {
        ("red", "2020", False),
        ("green", "2021", True),
    }


def test_standing_instructions_are_listed_for_their_user_and_removed(page: Page, node: ServerProcess) -> None:
    add(node, "ida", "From now on answer in French.", "D'accord.", "Never use emojis.", "Bien.")
    add(node, "ivo", "From now on answer in Dutch.", "Goed.")
    instructions = open_screen(page, "#/users/ida").get_by_role("list", name="Standing instructions")
    expect(instructions.locator("li > p > bdi")).to_have_text(["Never use emojis.", "From now on answer in French."])

    instructions.get_by_role("button", name="Forget: From now on").click()
    check_looks(page, "forget")
    submit(page, "Forget")

    expect(instructions.locator("li > p > bdi")).to_have_text(["Never use emojis."])
    assert "French" not in call_api(node, "GET", "/context?user_id=ida")["context"]


def put_document(node: ServerProcess, path: str, user: str | None, **value: object) -> None:
    call_api(node, "PUT", f"/documents/{path}", {"value": value, "user_id": user})


def test_a_users_page_lists_their_documents_alone(page: Page, node: ServerProcess) -> None:
    put_document(node, "mem0.dirk/other", "dirk", data="Of another user")
    put_document(node, "handbook/shared", None, data="Of no user")
    for number in range(11):
        put_document(node, f"mem0.dana/k{number}", "dana", data=f"Memory {number}")
    put_document(node, "notes.dana/long", "dana", title=HOSTILE, body="w" * 5000)
    add(node, "dana", "From now on answer in French.", "D'accord.")
    call_api(node, "PUT", "/users/dana/core-memory", {"fact": "Likes tea."})
    rows = open_screen(page, "#/users/dana").get_by_role("list", name="Documents").locator("li")
    expect(rows).to_have_count(10)

    page.get_by_role("button", name="More: Documents").click()
    expect(rows).to_have_count(12)
    check_looks(page, "user-documents")
    rows.first.locator("summary").click()

    expect(rows.first.locator("pre")).to_contain_text("w" * 5000)
    expect(rows.last).to_contain_text("Memory 0")
    expect(page.get_by_role("button", name="More: Documents")).to_have_count(0)
    expect(page.locator("main img, main script")).to_have_count(0)


def test_a_document_is_found_and_forgotten(page: Page, node: ServerProcess) -> None:
    put_document(node, "mem0.edda/a%2Fb", "edda", data="Plays the oboe on Tuesdays")
    put_document(node, "mem0.edda/car", "edda", data="Drives a blue van")
    add(node, "edda", "My oboe needs a new reed.", "Which strength?")
    call_api(node, "PUT", "/users/edda/core-memory", {"fact": "Owns an oboe."})
    documents = open_screen(page, "#/search?q=oboe").get_by_role("list", name="Documents")
    expect(documents.locator("li")).to_have_count(1)
    expect(documents).to_contain_text("of edda")
    check_looks(page, "search-all-kinds")

    expect(open_screen(page, "#/search?q=zzqxv").locator("main .empty")).to_contain_text("Nothing found.")

    open_screen(page, "#/search?q=oboe").get_by_role("button", name="Forget: a/b").click()
    submit(page, "Forget")

    expect(documents).to_have_count(0)
    assert [
        hit["key"] for hit in call_api(node, "POST", "/documents/search", {"prefix": ["mem0", "edda"]})["results"]
    ] == ["car"]


@pytest.mark.parametrize(("rights", "expected"), [(["read", "write"], []), (["read", "forget"], ["Forget"])])
def test_a_key_sees_only_the_actions_that_it_has_the_rights_for(
    browser: Browser, tmp_path_factory: pytest.TempPathFactory, rights: list[str], expected: list[str]
) -> None:
    operator = "k" * 32
    with (
        ServerProcess(tmp_path_factory.mktemp("rights"), find_free_port(), {"ENGRAM_OPERATOR_KEY": operator}) as node,
        browser.new_context(base_url=node.url) as context,
    ):
        headers = {"Authorization": f"Bearer {operator}", "Engram-Tenant": "default"}
        message: Any = {"role": "user", "content": "From now on answer in French.", "session": {"user_id": "ann"}}
        context.request.post("/sessions/s/messages", data=message, headers=headers)
        created = context.request.post("/keys", data={"name": "limited", "rights": rights}, headers=headers)
        page = context.new_page()
        page.goto("/#/users/ann")
        page.get_by_label("API key").fill(created.json()["key"])
        page.keyboard.press("Enter")
        expect(page.locator("#who")).to_contain_text("limited")

        for fragment, row in (
            ("#/users/ann", "[aria-label='Standing instructions'] > li"),
            ("#/users/ann", ".latest li"),
            ("#/search?q=French", ".hits > li"),
        ):
            expect(open_screen(page, fragment).locator(row)).to_contain_text("French")
            expect(page.locator(row).get_by_role("button")).to_have_text(expected)


def test_a_subject_is_reviewed_and_only_the_checked_items_are_erased(page: Page, node: ServerProcess) -> None:
    add(node, "sue", "My salary is 48,000.", "Got it, 48,000.", f"My salary {HOSTILE}", "Noted.", "I have a dog.")
    open_screen(page, "#/users/sue")
    page.get_by_label("A subject to forget").fill("salary")
    page.get_by_role("button", name="Review").click()
    expect(page.get_by_role("dialog").get_by_role("checkbox", checked=True)).to_have_count(3)
    check_looks(page, "subject")

    page.get_by_role("checkbox", name="Got it").uncheck()
    page.get_by_role("checkbox", name="Noted.").check()
    submit(page, "Forget 3 items")

    assert read_texts(node, "sue") == ["Got it, 48,000.", "I have a dog."]
