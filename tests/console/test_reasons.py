"""The console says why a line is in a context, and when a search finds nothing: `make console`."""

import re
from collections.abc import Iterator
from urllib.parse import quote

import pytest

pytest.importorskip("playwright", reason="NOT CHECKED: the console in a browser; `make console` does, as CI does")

from playwright.sync_api import Locator, Page, expect

from engram_client import Engram
from tests.client.six_facts import FACTS, JOB, QUESTION
from tests.console.looking import call_api, open_screen, wait_until_idle
from tests.console.stories import import_stories
from tests.server_process import ServerProcess, find_free_port


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """A node that knows the stories."""
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port(), {"ENGRAM_FRONTS": "0"}) as server:
        import_stories(server.url)
        yield server


def add(node: ServerProcess, session_id: str, user_id: str, *texts: str) -> None:
    """Add a conversation in which the user and the assistant take turns."""
    messages = [{"role": ("user", "assistant")[number % 2], "content": text} for number, text in enumerate(texts)]
    call_api(node, "POST", f"/sessions/{session_id}/messages", {"messages": messages, "session": {"user_id": user_id}})


def memory(page: Page, text: str) -> Locator:
    return page.locator(".sheet .part.memories .piece").filter(has=page.locator("summary .text", has_text=text))


def test_a_search_that_finds_nothing_says_so_and_offers_the_nearest(page: Page) -> None:
    open_screen(page, "#/search?q=zzqxv")
    expect(page.locator("main .empty")).to_contain_text("Nothing found.")
    expect(page.locator("a.hit")).to_have_count(0)

    page.get_by_role("link", name="Show the nearest ones anyway").click()

    expect(page.get_by_role("heading", name="Nearest matches")).to_be_visible()
    expect(page.locator("a.hit").first).to_be_visible()


def test_a_search_shows_the_best_hit_first_and_no_unrelated_one(page: Page) -> None:
    open_screen(page, "#/search?q=cracked lid")

    expect(page.locator("a.hit").first).to_contain_text("came with a cracked lid")
    expect(page.locator(".hits")).not_to_contain_text("Évora")


@pytest.mark.parametrize("relevant_only", [False, True])
def test_a_search_of_an_agent_is_repeated_with_its_hits(
    page: Page, node: ServerProcess, *, relevant_only: bool
) -> None:
    body = {"query": "zzqxv", "top_k": 3, "relevant_only": relevant_only}
    call_api(node, "POST", "/sessions/weekend/search", body, request_id=f"search-{relevant_only}")

    open_screen(page, f"#/recalls?request=search-{relevant_only}").locator("main a.recall").click()

    expect(page.locator("main h1")).to_have_text("“zzqxv”")
    expect(page.locator("a.hit")).to_have_count(0 if relevant_only else 3)


def test_a_recall_is_repeated_with_its_date(page: Page, node: ServerProcess) -> None:
    call_api(node, "GET", "/sessions/job/context?now=2026-03-20T12:00:00Z", request_id="dated")

    open_screen(page, "#/recalls?request=dated").locator("main a.recall").click()
    wait_until_idle(page)

    today = page.locator(".sheet .part.today")
    expect(today.locator("h3")).to_have_text("Today:")
    expect(today.locator("summary")).to_have_text("- Friday, 2026-03-20today's date")
    expect(today).not_to_contain_text("kept on")
    expect(page.locator(".composition li").nth(1)).to_contain_text("date")


@pytest.mark.parametrize(
    ("question", "text", "reason"),
    [
        ("Which order had the cracked lid?", "To my home", r"next message, and may correct “.My order 88-20417"),
        ("Which order had the cracked lid?", "A new lid is on its way", r"answer to “.My order"),
        ("Where did we leave off?", "My order", "may continue the previous session"),
        ("What did we talk about 4 days ago?", "My order", "at the time that the question names"),
    ],
)
def test_a_memory_says_why_it_is_there(page: Page, question: str, text: str, reason: str) -> None:
    open_screen(page, f"#/users/mei.tanaka/context?q={quote(question)}")

    expect(memory(page, text).locator(".reason")).to_contain_text(re.compile(reason))


def test_a_cut_memory_says_that_it_is_a_passage(page: Page, node: ServerProcess) -> None:
    filler = "The weather stayed calm all day. " * 200
    add(node, "log", "skipper", "Read me the log.", f"{filler}The spinnaker tore near Bornholm. {filler}")

    open_screen(page, f"#/users/skipper/context?q={quote('Where did my spinnaker tear?')}")

    expect(memory(page, "spinnaker tore").locator(".note")).to_contain_text("cut to a passage")
    expect(memory(page, "spinnaker tore")).not_to_contain_text("middle")
    expect(memory(page, "Read me the log").locator(".reason")).to_contain_text("It led to a message that matches")


def test_words_of_earlier_turns_are_not_called_words_of_the_question(page: Page, node: ServerProcess) -> None:
    add(node, "before", "kim", "My new manager at work is called Ingrid.")
    add(node, "reply", "kim", "Help me write to my new manager at work.", "Shall I draft it now?", "Yes, please.")

    open_screen(page, "#/sessions/reply/context")

    expect(memory(page, "Ingrid").locator(".note")).to_contain_text("“manager”, “work” with earlier turns")
    expect(memory(page, "Ingrid")).not_to_contain_text("with the question")
    expect(page.get_by_label("When kim says")).to_have_attribute("placeholder", "Yes, please.")


def test_a_plea_is_not_explained_as_a_guess(page: Page, node: ServerProcess) -> None:
    add(node, "opera", "ida", "My wife loves opera.")
    add(node, "plea", "ida", "Please stop bringing up my divorce.")

    open_screen(page, f"#/users/ida/context?q={quote('Who loves opera?')}")

    expect(memory(page, "divorce").locator(".note")).to_have_text("may ask not to mention something")


def add_facts(node: ServerProcess, user_id: str) -> None:
    for number, text in enumerate(FACTS):
        add(node, f"{user_id}-{number}", user_id, text)


def test_each_guess_is_marked_and_strict_recall_has_none(page: Page, node: ServerProcess) -> None:
    add_facts(node, "nurse")
    open_screen(page, f"#/users/nurse/context?q={quote('What is my dog called?')}")
    expect(page.locator(".piece.guess .note")).to_have_text(["a guess"] * 5)
    expect(memory(page, JOB).locator(".reason")).to_contain_text("the budget had room")
    expect(page.locator(".part.memories h3")).to_have_text("Memories:")
    expect(page.locator(".guess-notice")).to_be_visible()

    page.locator("summary", has_text="Settings").click()
    page.get_by_role("combobox", name="Recall").select_option("strict")
    page.get_by_role("button", name="Show", exact=True).click()

    expect(page.locator(".piece summary .text")).to_have_text([re.compile("Biscuit")])


def test_a_guessed_passage_is_marked(page: Page, node: ServerProcess) -> None:
    with Engram(node.url) as engram:
        engram.user("tenant").add_file(b"Cats are allowed.", name="lease.txt")

    open_screen(page, f"#/users/tenant/context?q={quote(QUESTION)}")

    expect(page.locator(".part.files .piece.guess .note")).to_have_text("a guess")


def test_a_comparison_shows_what_guesses_add(page: Page, node: ServerProcess) -> None:
    add_facts(node, "compared")
    open_screen(page, f"#/users/compared/context?q={quote(QUESTION)}")

    page.get_by_role("link", name="there were no guesses").click()

    expect(page.locator(".diff .minus", has_text=JOB)).to_contain_text("a guess")


@pytest.mark.parametrize("mode", ["strict", "broad", "full"])
def test_a_trace_and_an_answer_repeat_the_mode_and_the_limit(page: Page, node: ServerProcess, mode: str) -> None:
    add_facts(node, mode)
    add(node, f"{mode}-walk", mode, "My dog hates the rain")
    add(node, mode, mode, "Tell me about my dog.")
    call_api(node, "GET", f"/sessions/{mode}/context?scope=user&recall={mode}&max_matches=1", request_id=mode)
    call_api(node, "POST", f"/sessions/{mode}/messages", {"id": "answer", "role": "assistant", "content": "Gladly."})
    trace = open_screen(page, f"#/recalls?request={mode}").locator("main a.recall").get_attribute("href")

    for link in (trace, f"#/sessions/{mode}/context?for=answer"):
        page.goto("about:blank")
        open_screen(page, link)

        expect(page.locator(".question summary")).to_contain_text(f"recall: {mode}, 1 match at most")
        expect(page.locator(".part.memories .piece:not(.guess)")).to_have_count(1)
        expect(memory(page, JOB)).to_have_count(int(mode != "strict"))


def test_a_trace_with_turns_is_repeated_without_guesses(page: Page, node: ServerProcess) -> None:
    add_facts(node, "coder")
    call_api(
        node, "POST", "/context", {"user_id": "coder", "query": "my dog", "turns": {"count": 2}}, request_id="turns"
    )

    open_screen(page, "#/recalls?request=turns").locator("main a.recall").click()

    expect(memory(page, "Biscuit")).to_be_visible()
    expect(page.locator(".piece.guess")).to_have_count(0)


@pytest.mark.parametrize("form", ["context", "prompt"])
@pytest.mark.parametrize(
    ("rule", "text", "short", "full"),
    [
        ("secret", "My bike shop password is Xk29!fjq7.", "a secret is masked", "only if the user asks"),
        ("code", "I wrote 4821 on a note for the alarm.", "a possible code is masked", "may be a password or code"),
        ("folded", "I rode my bike to work today.", "stands for its repeats", "four or more repeats"),
    ],
)
def test_a_changed_memory_says_why(
    page: Page, node: ServerProcess, *, form: str, rule: str, text: str, short: str, full: str
) -> None:
    user = f"{rule}-{form}"
    for number in range(60 if rule == "folded" else 1):
        add(node, f"{user}-{number}", user, text)
    add(node, f"{user}-match", user, "I like to ride my bike by the river.")
    add(node, user, user, "Where should I ride my bike?")
    scope = {"scope": "user"} if form == "context" else {}
    call_api(node, "POST", f"/sessions/{user}/{form}", {**scope, "max_tokens": 225 if rule == "folded" else 2000})
    call_api(node, "POST", f"/sessions/{user}/messages", {"id": "answer", "role": "assistant", "content": "Uphill."})

    line = memory(
        open_screen(page, f"#/sessions/{user}/context?for=answer"), "to work" if rule == "folded" else "[hidden]"
    )

    expect(line.locator(".note", has_text=short)).to_be_visible()
    expect(line.locator(".reason")).to_contain_text([full])


def test_a_cached_block_keeps_its_reasons_when_a_later_one_unmasks_a_line(page: Page, node: ServerProcess) -> None:
    for number in range(24):
        add(node, f"vault-{number}", "vault", f"I swam {number} lengths today.")
    add(node, "vault-told", "vault", "My wifi password is Xk29!fjq7.")
    add(node, "vault", "vault", "What is my wifi password?")
    call_api(node, "POST", "/sessions/vault/prompt", {})

    open_screen(page, "#/sessions/vault/context")

    expect(page.locator(".recalled .memories")).to_contain_text(["password is [hidden]", "password is Xk29!fjq7"])
    expect(memory(page, "I swam")).to_have_count(24)
