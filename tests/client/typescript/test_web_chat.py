"""examples/web-chat in Chromium, with a real node and a model on this machine."""

import re
import subprocess
import threading
from contextlib import contextmanager
from uuid import uuid4

import httpx2
import pytest

pytest.importorskip("playwright", reason="NOT CHECKED: the web chat; `make client-ts` does, as CI does")

from playwright.sync_api import expect

from engram_client import MEMORY_TOOL
from tests.chat_apis.provider import Provider
from tests.client.typescript.runtimes import DENO, FRAMEWORKS, NODE, ONLY_LOOPBACK, needs_runtimes, run
from tests.console.conftest import browser  # noqa: F401
from tests.deadlines import DEADLINE_S, wait_until
from tests.server_process import PROJECT, ServerProcess, find_free_port

pytestmark = [needs_runtimes, pytest.mark.usefixtures("package")]

EXAMPLE = PROJECT / "examples" / "web-chat"
SCRIPT = {"Add it up.": [[(MEMORY_TOOL, {"exact": "$"})]], "Keep it in mind.": [[("pin", {"fact": "Eats no meat."})]]}
PROVIDERS = ("OPENAI", "ANTHROPIC")


@contextmanager
def serve_example(node, provider, name):
    port = find_free_port()
    environ = {"ENGRAM_URL": node.url, "PORT": str(port), f"{name}_BASE_URL": provider.url, f"{name}_API_KEY": "none"}
    with subprocess.Popen([NODE, *ONLY_LOOPBACK, EXAMPLE / "server.ts"], env=environ, stdout=subprocess.PIPE) as server:
        try:
            assert f"http://127.0.0.1:{port}".encode() in server.stdout.readline()
            yield f"http://127.0.0.1:{port}"
        finally:
            server.kill()


@pytest.fixture(params=PROVIDERS)
def provider(request):
    with Provider(SCRIPT) as server:
        server.name = request.param
        yield server
    assert server.refusals == []


@pytest.fixture
def page(browser, node, provider):  # noqa: F811
    with serve_example(node, provider, provider.name) as url, browser.new_context(base_url=url) as context:
        page = context.new_page()
        faults = []
        page.on("pageerror", faults.append)
        page.on("request", lambda request: request.url.startswith(url) or faults.append(request.url))
        yield page
    assert faults == []


def press(page, name):
    """Press the last such button, and wait for the answer."""
    with page.expect_request_finished(lambda request: "/api/chat?" in request.url):
        page.get_by_role("button", name=name, exact=True).last.click()
    expect(page.locator("main")).to_have_attribute("aria-busy", "false")


def send(page, text, button="Send"):
    page.get_by_label("Message").fill(text)
    press(page, button)


def list_shown(page):
    expect(page.get_by_label("Message")).to_be_visible()
    return page.locator("article p").all_inner_texts()


def test_a_user_is_remembered_in_a_new_chat_and_another_is_not(page, provider):
    page.goto(f"/?user={uuid4().hex}")
    send(page, "The <b>taxi</b> was $38.")
    expect(page.get_by_role("link")).to_have_text("The <b>taxi</b> was $38")

    for name, count in ((None, "1 matching message"), (uuid4().hex, "no")):
        if name:
            page.get_by_label("User").fill(name)
        page.get_by_role("button", name="New chat").click()
        expect(page.locator("article")).to_have_count(0)
        send(page, "Add it up.")

        assert re.match(f"Found {count}|{count}", list_shown(page)[-1], re.IGNORECASE)
        assert ("$38" in str(provider.requests[-1])) == (name is None)
        assert "recalled_memory" not in page.content()


def test_the_chat_is_stored_as_its_user_regenerates_edits_approves_and_reloads(page, engram):
    user = engram.user(uuid4().hex)
    page.goto(f"/?user={user.user_id}&chat={user.user_id}")
    for text in ("Hello.", "I eat no fish."):
        send(page, text)

    press(page, "Regenerate")
    page.reload()
    page.get_by_role("button", name="Edit").last.click()
    send(page, "I eat no meat.", "Replace")
    send(page, "Keep it in mind.")
    page.reload()
    press(page, "Approve")
    shown = list_shown(page)
    page.reload()

    said = ["Hello.", "Noted.", "I eat no meat.", "Noted.", "Keep it in mind.", "Let me check.", "Pinned."]
    assert [message.content for message in user.session(user.user_id).messages(visible=True)] == said
    assert list_shown(page) == shown == [*said[:-1], 'Pin {"fact":"Eats no meat."}: done', "Pinned."]
    assert [fact.fact for fact in user.facts()] == ["Eats no meat."]


def test_a_stopped_answer_is_there_after_a_reload(page, provider, engram):
    user = engram.user(uuid4().hex)
    page.goto(f"/?user={user.user_id}&chat={user.user_id}")
    provider.stream_end = threading.Event()

    page.get_by_label("Message").fill("Hello.")
    page.get_by_role("button", name="Send").click()
    expect(page.locator("article.assistant")).to_have_text("Noted.")
    page.get_by_role("button", name="Stop").click()
    wait_until(lambda: len(user.session(user.user_id).latest(2)) == 2)
    provider.stream_end.set()
    page.reload()

    assert list_shown(page) == ["Hello.", "Noted. [… stopped]"]


def test_a_failed_turn_can_be_repeated_and_its_answer_is_in_view(page, engram):
    user = engram.user(uuid4().hex)
    chat = user.session(user.user_id)
    chat.add_all([{"role": role, "content": f"Line {n}."} for n in range(9) for role in ("user", "assistant")])
    page.goto(f"/?user={user.user_id}&chat={user.user_id}")
    page.route("**/api/chat?*", lambda route: route.fulfill(status=500, body="Overloaded."), times=1)

    send(page, "Hello.")
    press(page, "Retry")

    expect(page.get_by_text("Noted.")).to_be_in_viewport()
    assert [message.content for message in chat.latest(3)] == ["Line 8.", "Hello.", "Noted."]


@pytest.mark.node
def test_the_chat_outlasts_a_killed_node_whose_session_then_catches_up(browser, provider, tmp_path):  # noqa: F811
    questions = ["Book a table for Friday.", "Make it Saturday.", "We are six.", "One needs a ramp.", "Please confirm."]
    with (
        ServerProcess(tmp_path, find_free_port()) as node,
        serve_example(node, provider, provider.name) as url,
        browser.new_context(base_url=url) as context,
    ):
        page = context.new_page()
        page.goto("/?user=ann&chat=table")
        send(page, questions[0])

        node.end()
        for question in questions[1:-1]:
            send(page, question)
            expect(page.get_by_role("alert")).to_have_count(0)
            expect(page.get_by_role("status")).to_contain_text("not saved")
        node.start()
        send(page, questions[-1])
        expect(page.get_by_role("status")).to_have_count(0)
        shown = list_shown(page)
        page.reload()

        assert list_shown(page) == shown == [text for question in questions for text in (question, "Noted.")]
    assert [MEMORY_TOOL in str(request) for request in provider.requests] == [True, False, False, False, True]
    assert re.findall("|".join(questions), str(provider.requests[-1].blocks)) == questions


def test_another_site_and_a_chat_of_another_user_are_refused(node, engram):
    chat = engram.user(uuid4().hex).session(uuid4().hex)
    chat.add("My PIN is 1234.")

    with Provider({}) as model, serve_example(node, model, "OPENAI") as url, httpx2.Client(trust_env=False) as http:
        responses = [
            http.post(f"{url}/api/messages?user=bob", json={"id": chat.session_id}, headers=headers)
            for headers in ({"Origin": "https://example.com"}, {"Host": "example.com"}, {})
        ]

    assert [response.status_code for response in responses] == [403, 403, 400]
    assert responses[-1].text == "This chat is not yours."


@pytest.mark.parametrize(("key", "remedy"), [("", "Set OPENAI_API_KEY or"), ("none", "run `make serve`")])
def test_it_says_what_it_needs(key, remedy, closed_port):
    environ = {"OPENAI_API_KEY": key, "ENGRAM_URL": f"http://127.0.0.1:{closed_port}"}

    done = subprocess.run(
        [NODE, EXAMPLE / "server.ts"], env=environ, capture_output=True, check=False, timeout=DEADLINE_S
    )

    assert done.returncode == 2
    assert remedy in done.stderr.decode()


def test_it_has_strict_types_and_the_clients_format():
    run(NODE, FRAMEWORKS / "node_modules/typescript/bin/tsc", cwd=EXAMPLE)
    run(DENO, "fmt", "--check", "--line-width=128", *EXAMPLE.glob("*.ts*"), cwd=EXAMPLE)
