"""A text on which a rule raises. No such text is known, so the fault is injected, into each function that reads texts."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import wraps
from inspect import isfunction

import pytest
from aiohttp import ClientSession

from engram.inference.secret_detection import find_secrets
from engram.recall.context.steps import STAND_IN_QUERY
from engram.recall.index.serialization import BlobError
from engram.recall.index.session import SessionIndex
from engram.recall.text.identifiers import count_identifier_terms
from engram.recall.text.masking import mask_codes
from engram.recall.text.pleas import is_off_the_record
from engram.recall.text.small_talk import is_small_talk
from tests.api.handlers.test_users import send_request
from tests.api.node import Node

pytestmark = pytest.mark.slow

TRIGGER = "Quetzal"
FAULTY = f"My daughter turns 10 on the 3rd of May, at the {TRIGGER} club."
SOUND = "My daughter loves horses."
QUESTION = "What could I give my daughter?"

MODULES = [module for name, module in sorted(sys.modules.items()) if name.startswith("engram.")]
ANALYSES = [
    function
    for module in MODULES
    if module.__name__.startswith(("engram.recall.text.", "engram.inference.secret_detection"))
    for name, function in vars(module).items()
    if isfunction(function) and function.__module__ == module.__name__ and not name.startswith("_")
]


@pytest.fixture
def no_analysis_failures() -> None:
    """Here they are expected."""


@contextmanager
def raising(function) -> Iterator[list[str]]:
    """Make a function raise for texts with the trigger, and list those."""
    texts = []

    @wraps(function)
    def faulty(*arguments, **options):
        for text in arguments:
            if isinstance(text, str) and TRIGGER.lower() in text.lower():
                texts.append(text)
                raise ValueError(text)
        return function(*arguments, **options)

    with pytest.MonkeyPatch.context() as patch:
        for module in MODULES:
            if vars(module).get(function.__name__) is function:
                patch.setattr(module, function.__name__, faulty)
        yield texts


async def chat(http: ClientSession, session_id: str, *texts: str) -> None:
    messages = [
        {"id": f"{session_id}-{number}", "role": ("user", "assistant")[number % 2], "content": text}
        for number, text in enumerate(texts)
    ]
    body = {"messages": messages, "session": {"user_id": "ann"}}
    await send_request(http, "POST", f"/sessions/{session_id}/messages", body)


async def read_prompt(http: ClientSession, session_id: str) -> tuple[str, bool]:
    prompt = await send_request(http, "POST", f"/sessions/{session_id}/prompt", {"explain": True})
    return str(prompt), prompt.get("degraded", False)


def list_named_messages(caplog: pytest.LogCaptureFixture) -> set[str]:
    return {record.message_id for record in caplog.records if hasattr(record, "message_id")}


@pytest.mark.parametrize(
    "text",
    [FAULTY, f"From now on, call me {TRIGGER}.", f"Please stop bringing up {TRIGGER}.", f"{TRIGGER}'s PIN is 7391."],
)
async def test_a_prompt_lacks_only_the_memory_on_which_any_analysis_raises(
    node: Node, http: ClientSession, caplog: pytest.LogCaptureFixture, text: str
) -> None:
    await chat(http, "monday", text, "Noted.")
    await chat(http, "tuesday", SOUND)
    await chat(http, "friday", QUESTION)
    failure_count = 0

    for function in ANALYSES:
        node.searcher.caches.clear()
        caplog.clear()
        with raising(function) as failures:
            prompt, is_degraded = await read_prompt(http, "friday")
        assert (SOUND in prompt, is_degraded) == (True, bool(failures)), function
        assert list_named_messages(caplog) == ({"monday-0"} if failures else set()), function
        assert TRIGGER not in str([vars(record) for record in caplog.records]), function
        assert (TRIGGER in prompt) != bool(failures), function
        failure_count += bool(failures)
    assert failure_count > 10


@pytest.mark.parametrize("later", [(), ("How nice!", "And what about my daughter?")])
async def test_a_chat_goes_on_whichever_analysis_raises_on_one_of_its_messages(
    node: Node, http: ClientSession, later: tuple[str, ...]
) -> None:
    await chat(http, "monday", SOUND, "Noted.", "From now on, answer in French.")
    await http.put("/files/sizes.txt?user_id=ann", data="My daughter wears shoes of size 34.", raise_for_status=True)
    await chat(http, "friday", FAULTY, *later)

    for function in ANALYSES:
        node.searcher.caches.clear()
        with raising(function) as failures:
            prompt, is_degraded = await read_prompt(http, "friday")
        assert (FAULTY in prompt, "in French" in prompt, is_degraded) == (True, True, bool(failures)), function
        assert SOUND in prompt, function
        assert STAND_IN_QUERY not in prompt or not later, function


async def test_the_log_names_a_question_that_cannot_be_searched_for(
    http: ClientSession, caplog: pytest.LogCaptureFixture
) -> None:
    await chat(http, "friday", "Hello", "Hello!", FAULTY)

    with raising(is_small_talk):
        await read_prompt(http, "friday")
    assert list_named_messages(caplog) == {"friday-2"}


async def test_the_reply_to_an_unreadable_message_does_not_give_its_secret_away(http: ClientSession) -> None:
    await chat(http, "monday", f"My {TRIGGER} password is Maple-Harbor.", "I have written down Maple-Harbor for 2026.")
    await chat(http, "friday", QUESTION)

    with raising(count_identifier_terms):
        prompt = await send_request(http, "POST", "/sessions/friday/prompt", {})
    assert "Maple" not in str(prompt)


async def test_no_message_is_recalled_while_a_known_secret_cannot_be_masked(http: ClientSession) -> None:
    await chat(http, "monday", f"My {TRIGGER} password is Maple-Harbor7.", "I have written down Maple-Harbor7.")
    await chat(http, "friday", QUESTION)
    await send_request(http, "POST", "/users/ann/search", {"query": "indexed"})

    with raising(find_secrets):
        prompt, is_degraded = await read_prompt(http, "friday")
    assert (QUESTION in prompt, "Maple" in prompt, is_degraded) == (True, False, True)


async def test_searches_and_lists_go_on_without_the_message(http: ClientSession) -> None:
    await chat(http, "monday", FAULTY)
    await chat(http, "tuesday", SOUND)

    with raising(is_off_the_record):
        found = await send_request(http, "POST", "/users/ann/search", {"query": "daughter"})
        listed = await send_request(http, "GET", "/sessions?order=active&preview=true")
    assert ([hit["id"] for hit in found["results"]], found["degraded"]) == (["tuesday-0"], True)
    assert [each.get("title") for each in listed["sessions"]] == [SOUND.rstrip("."), None]


async def test_a_saved_index_that_lacks_a_text_is_built_again(node: Node, http: ClientSession) -> None:
    await chat(http, "monday", FAULTY)
    with raising(find_secrets):
        cached = await node.searcher.indexes.get_current(await node.store.session("monday", "default"))

    with pytest.raises(BlobError, match="could not be analysed"):
        SessionIndex.from_bytes(cached.index.to_bytes())


async def summarize(node: Node, http: ClientSession) -> None:
    await chat(http, "long", FAULTY, *(f"Step {number} is done." for number in range(40)))
    await send_request(http, "POST", "/sessions/long/consolidate")
    await node.consolidation.consolidate()


async def test_the_summarizer_passes_over_a_part_that_it_cannot_analyse(node: Node, http: ClientSession) -> None:
    with raising(is_off_the_record):
        await summarize(node, http)

    assert "(Not summarized.)" in str(await send_request(http, "GET", "/sessions/long/summaries"))


async def test_a_summary_that_cannot_be_checked_is_left_out(node: Node, http: ClientSession) -> None:
    await summarize(node, http)
    assert "Summary:" in (await send_request(http, "GET", "/sessions/long/context"))["context"]

    with raising(mask_codes):
        context = await send_request(http, "GET", "/sessions/long/context")
    assert (TRIGGER in context["context"], context["degraded"]) == (False, True)
