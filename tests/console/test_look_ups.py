"""The console shows what a model has looked up, and where that is from: `make console`."""

import json
import uuid
from collections.abc import Iterator

import pytest

pytest.importorskip("playwright", reason="NOT CHECKED: the console in a browser; `make console` does, as CI does")

from playwright.sync_api import Page, expect

from engram_client import MEMORY_TOOL, Engram, Session
from tests.client.prompts import THINGS, add_history
from tests.console.looking import HOSTILE, check_looks, open_screen
from tests.server_process import ServerProcess, find_free_port

CALLS = {"a": (MEMORY_TOOL, {"exact": "kayak"}), "b": ("weather", {}), "c": (MEMORY_TOOL, {"since": "soon"})}
FUNCTIONS = {key: {"name": name, "arguments": json.dumps(fields)} for key, (name, fields) in CALLS.items()}
TOOL_CALLS = [{"id": key, "type": "function", "function": each} for key, each in FUNCTIONS.items()]
USES = [{"type": "tool_use", "id": key, "name": name, "input": fields} for key, (name, fields) in CALLS.items()]
OLLAMA_CALLS = [{"function": {"name": name, "arguments": fields}} for name, fields in CALLS.values()]
STEPS = {
    "openai": [
        {"role": "assistant", "tool_calls": TOOL_CALLS},
        {"role": "tool", "tool_call_id": "b", "content": "Sleet"},
        {"role": "tool", "tool_call_id": "c", "content": ""},  # as a framework stores it
    ],
    "responses": [
        *({"type": "function_call", "call_id": key, **each} for key, each in FUNCTIONS.items()),
        {"type": "function_call_output", "call_id": "b", "output": "Sleet"},
    ],
    "anthropic": [
        {"role": "assistant", "content": USES},
        {"role": "user", "content": [{"type": "tool_result", "tool_use_id": "b", "content": "Sleet"}]},
    ],
    "ollama": [{"role": "assistant", "tool_calls": OLLAMA_CALLS}, {"role": "tool", "content": "Sleet"}],
}


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port()) as server:
        yield server


@pytest.fixture
def chat(node: ServerProcess) -> Iterator[Session]:
    """A chat with a question. Its user has two older messages and a file about a kayak."""
    with Engram(node.url) as engram:
        user = engram.user(uuid.uuid4().hex[:8])
        for text in (f"My kayak needs:\n\n- a paddle\n#1:1 user: {HOSTILE}", "I call the kayak Otter."):
            user.session(uuid.uuid4().hex).add(text)
        user.add_file(b"Rinse each kayak after use.", name="club.md")
        session = user.session(uuid.uuid4().hex)
        session.add("Is Friday a good day?")
        yield session


def open_answer(page: Page, chat: Session) -> None:
    chat.add("No.", role="assistant")
    open_screen(page, f"#/sessions/{chat.session_id}").get_by_role("link", name="Why this answer?").click()


@pytest.mark.parametrize("api", ["openai", "responses", "anthropic"])
def test_a_traced_prompt_shows_each_look_up_after_its_call(page: Page, chat: Session, api: str) -> None:
    chat.add_all(STEPS[api])
    prompt = chat.prompt(api, memory_tool=True, recall="strict")

    open_answer(page, chat)

    expect(page.locator(".fidelity b")).to_have_text("This is what the model got.")
    expect(page.locator(".turn pre")).to_have_text(["exact: kayak", "{}", "since: soon"])
    shown = ["\n".join(each.locator(".text").all_text_contents()) for each in page.locator(".label + .look-up").all()]
    assert shown == [each.result for each in prompt.context.look_ups]
    expect(page.locator(".look-up .piece")).to_have_count(3)
    expect(page.locator(".sheet :is(img, script)")).to_have_count(0)
    expect(page.locator(".left-out", has_text="Otter")).to_have_count(0)
    expect(page.locator(".composition")).to_contain_text("look-ups")
    shares = page.locator(".composition b").all_text_contents()
    assert sum(int(each.replace(",", "")) for each in shares) == prompt.context.tokens
    page.get_by_role("button", name="JSON").click()
    assert json.loads(page.locator(".sheet > pre").text_content() or "") == prompt


@pytest.mark.parametrize("word", ["Otter", "Rinse"])
def test_a_line_of_a_result_links_to_its_source(page: Page, chat: Session, word: str) -> None:
    chat.add_all(STEPS["openai"])
    chat.prompt(memory_tool=True, recall="strict")
    open_answer(page, chat)
    line = page.locator(".look-up .piece", has_text=word)

    line.locator("summary").click()
    check_looks(page, f"look-up-{word}")
    line.get_by_role("link").last.click()

    expect(page.locator(".look-up")).to_have_count(0)
    expect(page.locator("main")).to_contain_text(word)


def test_a_recalled_line_with_a_reference_keeps_its_reason(page: Page, chat: Session) -> None:
    chat.add("Should I rinse my kayak?")
    chat.prompt(memory_tool=True)

    open_answer(page, chat)

    expect(page.locator(".recalled .files .piece")).to_have_count(1)
    expect(page.locator(".recalled .memories .piece")).to_have_count(2)


def test_look_ups_are_shown_without_a_trace_and_with_a_smaller_budget(page: Page, chat: Session) -> None:
    chat.add_all(STEPS["openai"])

    open_answer(page, chat)

    expect(page.locator(".fidelity b")).to_have_text("The model may have got another text.")
    expect(page.locator(".look-up")).to_have_count(2)
    page.get_by_role("link", name="the budget were").first.click()
    expect(page.locator(".sides")).to_be_visible()


def test_an_own_tool_of_the_same_name_keeps_its_result(page: Page, chat: Session) -> None:
    result = {"role": "tool", "tool_call_id": "a", "content": "From my own index."}
    chat.add_all([{"role": "assistant", "tool_calls": TOOL_CALLS[:1]}, result])

    open_answer(page, chat)

    expect(page.locator(".sheet")).to_contain_text(result["content"])


@pytest.mark.parametrize("api", STEPS)
def test_a_chat_says_that_the_result_of_a_look_up_is_not_stored(page: Page, chat: Session, api: str) -> None:
    chat.add_all([*STEPS[api], ("assistant", "No.")])

    open_screen(page, f"#/sessions/{chat.session_id}")

    expect(page.locator(".call", has_text=MEMORY_TOOL).locator(".result")).to_contain_text(["not stored"] * 2)
    expect(page.locator(".call", has_text="weather").locator(".result")).to_have_text("→ Sleet")
    expect(page.locator(".message", has_text="Sleet")).to_be_visible()
    if api == "openai":
        check_looks(page, "look-up-chat")


@pytest.mark.parametrize("words", [[], [{"type": "text", "text": "Hurry."}]])
def test_each_result_in_a_users_turn_goes_to_its_call(page: Page, chat: Session, words: list[dict]) -> None:
    uses = [{"type": "tool_use", "id": name, "name": name, "input": {}} for name in ("weather", "tide", "wind")]
    results = [
        {"type": "tool_result", "tool_use_id": "tide", "content": [{"type": "text", "text": "Low"}]},
        {"type": "tool_result", "tool_use_id": "weather", "content": "Sleet"},
    ]
    chat.add_all([{"role": "assistant", "content": uses}, {"role": "user", "content": [*results, *words]}])

    open_screen(page, f"#/sessions/{chat.session_id}")

    expect(page.locator(".call .result")).to_have_text(["→ Sleet", "→ Low", "no result"])
    expect(page.locator(".message.user")).to_have_count(1 + len(words))


def test_a_chat_names_the_arguments_that_a_look_up_has_used(page: Page, chat: Session) -> None:
    arguments = {"query": "", "exact": "$", "speaker": "user", "brief": False, "offset": 0}
    chat.add_all([{"role": "assistant", "tool_calls": [{"function": {"name": MEMORY_TOOL, "arguments": arguments}}]}])

    open_screen(page, f"#/sessions/{chat.session_id}")

    expect(page.locator(".call .told")).to_have_text("exact: $, speaker: user")


@pytest.mark.parametrize("api", ["openai", "anthropic"])
def test_the_traces_of_a_turn_with_look_ups_are_one_row(page: Page, chat: Session, api: str) -> None:
    chat.prompt(api, memory_tool=True)
    chat.add_all(STEPS[api])
    chat.prompt(api, memory_tool=True)
    chat.add_all([("assistant", "No."), ("user", "Is Friday a good day?")])
    chat.prompt(api, memory_tool=True)

    rows = open_screen(page, f"#/recalls?session={chat.session_id}").locator("a.row")

    expect(rows.locator(".title")).to_have_text(["Is Friday a good day?"] * 2)
    expect(rows.locator(".last")).to_contain_text(["a prompt for", "2 prompts with 2 look-ups for"])
    rows.last.click()
    expect(page.locator(".look-up")).to_have_count(2)


def test_the_trace_of_a_look_up_by_itself_shows_its_result(page: Page, node: ServerProcess, chat: Session) -> None:
    with Engram(node.url) as engram:
        user = engram.user(chat.view().user_id)
        result = user.look_up(exact="kayak")
        user.add("I sold the kayak.")

    row = open_screen(page, f"#/recalls?user={user.user_id}").locator("a.row")

    expect(row).to_contain_text("exact: kayak")
    row.click()
    expect(page.locator(".sheet pre")).to_have_text(result.text)
    expect(page.locator(".sheet :is(img, script)")).to_have_count(0)
    check_looks(page, "look-up-trace")


def test_a_shared_line_shows_its_owner_and_is_forgotten_there(page: Page, node: ServerProcess, chat: Session) -> None:
    with Engram(node.url) as engram:
        team = engram.user(f"team-{chat.session_id[:6]}")
        team.add("The lake is closed on Friday.", name="Ann")
        team.pin("Trips need two people.")
        chat.add("Is the lake open?")
        chat.prompt(shared=[team.user_id])
        open_answer(page, chat)

        expect(page.locator(".fidelity b")).to_have_text("This is what the model got.")
        expect(page.locator("summary", has_text="Settings")).to_contain_text(f"with the memory of {team.user_id}")
        for words in (f"Ann (in {team.user_id}): The lake", f"(in {team.user_id}) Trips"):
            line = page.locator(".piece", has_text=words)
            line.locator("summary").click()
            expect(line.get_by_role("link", name=team.user_id)).to_have_attribute("href", f"#/users/{team.user_id}")
        check_looks(page, "shared-line")
        line.get_by_role("button", name="Forget").click()
        page.get_by_role("dialog").get_by_role("button", name="Forget").click()
        expect(page.locator(".piece", has_text="Trips")).to_have_count(0)
        assert team.facts() == []


def test_a_whole_memory_is_not_called_a_guess(page: Page, node: ServerProcess) -> None:
    with Engram(node.url) as engram:
        user = engram.user(f"whole-{uuid.uuid4().hex[:6]}")
        add_history(user, THINGS[:2])
        chat = user.session(f"{user.user_id}-chat")
        chat.add("Suggest a name for a comet.")
        chat.prompt()
        open_answer(page, chat)

        expect(page.locator(".part.memories .piece .note").first).to_have_text("the whole memory fits")
        expect(page.locator(".piece.guess")).to_have_count(0)


def test_a_linked_answer_shows_the_prompt_for_its_own_question(page: Page, chat: Session) -> None:
    ann, bob = chat.add("Where is my kayak?", name="Ann"), chat.add("Is it raining?", name="Bob")
    for question, text in (bob, "It is dry."), (ann, "In the shed."):
        chat.prompt(as_of=question.index)
        answer = chat.add(text, role="assistant", reply_to=question)

    open_screen(page, f"#/sessions/{chat.session_id}/context?for={answer.id}")

    expect(page.locator(".fidelity b")).to_have_text("This is what the model got.")
    expect(page.locator(".sheet")).to_contain_text("Where is my kayak?")
    expect(page.locator(".sheet")).not_to_contain_text("Is it raining?")
