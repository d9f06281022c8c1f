"""The console shows the mark `private`, and a correction keeps it: `make console`."""

from collections.abc import Iterator
from typing import Any

import pytest

pytest.importorskip("playwright", reason="NOT CHECKED: the console in a browser; `make console` does, as CI does")

from playwright.sync_api import Locator, Page, expect

from tests.console.looking import call_api, check_looks, open_screen
from tests.server_process import ServerProcess, find_free_port

PRIVATE = {"id": "private", "role": "user", "content": "I plan to divorce Tom.", "private": True}
ORDINARY = {"role": "user", "content": "I need a bike."}
REPLY = {"id": "reply", "role": "assistant", "content": "Ask a lawyer."}
ANSWER = {"role": "assistant", "content": "I see."}


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port(), {"ENGRAM_FRONTS": "0"}) as server:
        yield server


@pytest.fixture
def user(request: pytest.FixtureRequest) -> str:
    """The id of a new user, and of that user's session."""
    return f"user-{request.node.session.items.index(request.node)}"


def add(node: ServerProcess, user: str, *messages: Any) -> None:
    for start in range(0, len(messages), 100):
        body = {"messages": messages[start : start + 100], "session": {"user_id": user}}
        call_api(node, "POST", f"/sessions/{user}/messages", body)


def open_correction(page: Page, user: str, text: str) -> Locator:
    open_screen(page, f"#/users/{user}").get_by_role("button", name=f"Correct: {text}").click()
    return page.get_by_role("dialog")


def save(dialog: Locator) -> None:
    dialog.get_by_role("textbox").fill("Corrected.")
    dialog.get_by_role("button", name="Save").click()
    expect(dialog).to_have_count(0)


def is_correction_private(node: ServerProcess, user: str) -> bool:
    path = f"/sessions/{user}/messages"
    [message_id] = [each["id"] for each in call_api(node, "GET", path)["messages"] if each["content"] == "Corrected."]
    return call_api(node, "GET", f"{path}/{message_id}?include=exchange")["exchange"]["is_private"]


@pytest.mark.parametrize(
    ("messages", "is_private"),
    [
        pytest.param([PRIVATE], True, id="marked"),
        pytest.param([PRIVATE, REPLY], True, id="reply"),
        pytest.param([PRIVATE, ANSWER, ORDINARY, REPLY], False, id="next-reply"),
    ],
)
def test_a_correction_is_as_private_as_the_old_message(
    page: Page, node: ServerProcess, user: str, messages: list[Any], *, is_private: bool
) -> None:
    add(node, user, *messages, ORDINARY)

    save(open_correction(page, user, messages[-1]["content"]))

    assert is_correction_private(node, user) == is_private


@pytest.mark.parametrize("is_private", [False, True])
def test_the_reply_to_an_erased_message_is_corrected_as_private_only_if_that_was(
    page: Page, node: ServerProcess, user: str, *, is_private: bool
) -> None:
    add(node, user, ORDINARY, PRIVATE | {"private": is_private}, REPLY, ORDINARY)
    call_api(node, "DELETE", f"/sessions/{user}/messages/private")
    call_api(node, "PATCH", f"/sessions/{user}/messages/reply", {"recall": True})
    dialog = open_correction(page, user, REPLY["content"])
    expect(dialog.get_by_text("It stays private.")).to_have_count(int(is_private))
    check_looks(page, f"correct-private-{is_private}")

    save(dialog)

    assert is_correction_private(node, user) == is_private


@pytest.mark.parametrize(
    ("screen", "row"),
    [
        ("sessions/USER", ".message"),
        ("sessions/USER/changes", ".row.event"),
        ("users/USER", ".latest li"),
        ("search?q=Do I plan to divorce Tom?&user=USER&nearest=1", "a.hit"),
    ],
)
def test_only_a_private_message_has_the_label(
    page: Page, node: ServerProcess, user: str, screen: str, row: str
) -> None:
    add(node, user, PRIVATE, ORDINARY)

    open_screen(page, f"#/{screen.replace('USER', user)}")

    expect(page.locator(row, has=page.get_by_text("private", exact=True))).to_contain_text("divorce")
    check_looks(page, f"private-{user}")


def test_private_tool_calls_and_results_have_the_label(page: Page, node: ServerProcess, user: str) -> None:
    function = {"name": "find", "arguments": "{}"}
    call = {"role": "assistant", "tool_calls": [{"id": "c", "type": "function", "function": function}]}
    result = {"role": "tool", "tool_call_id": "c", "content": "Two offices."}
    mark = {"private": True}
    add(node, user, result | mark, call | mark, result, call, result | mark, call, result)

    open_screen(page, f"#/sessions/{user}")

    assert [row.locator(".private").count() for row in page.locator(".call").all()] == [1, 1, 1, 0]


@pytest.mark.parametrize(
    ("mode", "wording"),
    [("never", "never recalled"), ("when_asked", "recalled when asked for"), ("always", "recalled like any other")],
)
def test_a_repeated_prompt_keeps_its_private_mode(
    page: Page, node: ServerProcess, user: str, mode: str, wording: str
) -> None:
    call_api(node, "POST", f"/sessions/{user}-earlier/messages", PRIVATE | {"session": {"user_id": user}})
    add(node, user, {"role": "user", "content": "What did I tell you about my plan to divorce Tom?"})
    call_api(node, "POST", f"/sessions/{user}/prompt", {"private": mode})
    add(node, user, REPLY)

    with page.expect_request(lambda request: f"private={mode}" in request.url):
        open_screen(page, f"#/sessions/{user}/context?for=reply")

    expect(page.locator(".fidelity b")).to_have_text("This is what the model got.")
    expect(page.locator(".sheet .piece", has_text=PRIVATE["content"])).to_have_count(int(mode != "never"))
    expect(page.locator(".question summary")).to_contain_text(f"private messages {wording}")
