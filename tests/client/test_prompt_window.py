"""How much of the running chat a prompt has, on a real node. Texts are model-written."""

from datetime import UTC, datetime, timedelta
from itertools import pairwise
from pathlib import Path

import pytest

from engram_client import Engram, Prompt, User
from tests.chat_apis.sdks import count_text_tokens
from tests.client.prompts import FORMATS, RULES, add_history, list_messages
from tests.server_process import ServerProcess, find_free_port

MARK = "[… messages left out …]"


def dictate(count: int, words: int = 0) -> list[tuple[str, str]]:
    answer = ("assistant", f"Got it{' well' * words}.")
    return [message for number in range(count) for message in (("user", f"Receipt {number} is paid."), answer)]


def count_turns(prompt: Prompt) -> int:
    return sum(message["role"] == "assistant" for message in list_messages(prompt))


def test_a_chat_that_takes_most_of_the_budget_is_whole_and_guesses_get_the_rest(user: User) -> None:
    add_history(user)
    user.pin("The user is vegan.")
    user.add_all([*dictate(250), ("user", "Calculate the arithmetic total of the receipts.")])

    prompt = user.prompt(max_tokens=4_200, profile=False)

    assert count_turns(prompt) == 250
    assert MARK not in str(prompt)
    assert "vegan" in str(prompt)
    assert "Do not bring up other parts of the user" in str(prompt)


@pytest.mark.parametrize("api", FORMATS)
def test_a_cut_is_marked_and_listed_and_what_it_took_is_recalled(user: User, api: str) -> None:
    user.add_all([("user", "My tortoise is called Achilles."), ("assistant", "Noted."), *dictate(300)])
    user.add("What is my tortoise called?")

    prompt = user.prompt(api, max_tokens=2_000, profile=False)

    assert list_messages(prompt)[0]["content"][0]["text"].startswith(f"{MARK}\n\nReceipt")
    reasons = [each.reason for each in prompt.context.omitted if each.section == "conversation"]
    assert reasons in (["budget"] * 10, ["budget"] * 9)  # the last receipt may be recalled for its repeats
    assert "Achilles" in str(prompt)
    assert count_text_tokens(prompt) <= prompt.context.tokens <= 2_000


@pytest.mark.parametrize(("words", "turns_min"), [(0, 40), (60, 7)])
def test_the_cut_moves_in_steps(user: User, words: int, turns_min: int) -> None:
    add_history(user)
    messages = dictate(400, words)
    user.add_all(messages[:-80])
    histories = []
    for question, answer in zip(messages[-80::2], messages[-79::2], strict=True):
        user.add_all([question])
        histories.append(user.prompt(system=RULES, max_tokens=2_400)["messages"][:-1])
        user.add_all([answer])

    moves = [later[: len(earlier)] != earlier for earlier, later in pairwise(histories)]
    assert 1 <= sum(moves) <= 4
    assert min(map(len, histories)) > 2 * turns_min


def test_a_chat_that_would_fit_alone_leaves_room_for_facts_and_a_named_file(user: User) -> None:
    user.pin("The user takes warfarin.")
    user.add_file(("The tenant keeps the garden tidy. " * 80 + "Ferrets are forbidden.").encode(), name="lease.txt")
    user.add_all([*dictate(200), ("user", "Summarize lease.txt")])

    prompt = user.prompt(max_tokens=3_200)

    assert [text in str(prompt) for text in ("warfarin", "Ferrets", MARK)] == [True] * 3
    assert count_turns(user.prompt(max_tokens=3_200, files="off")) == 200


def test_a_text_that_exceeds_the_budget_is_shortened_and_the_turns_around_it_stay(user: User) -> None:
    user.add_all([*dictate(2), ("user", "The disk is full. " * 2_000), ("assistant", "Read."), ("user", "And now?")])

    prompt = user.prompt(max_tokens=2_000)

    assert count_turns(prompt) == 3
    assert "tokens left out" in prompt["messages"][4]["content"]


def test_the_dates_of_a_chat_of_many_days_are_counted(user: User) -> None:
    times = [datetime(2025, 1, 1, tzinfo=UTC) + timedelta(hours=12 * number) for number in range(300)]
    messages = zip(dictate(150), times, strict=True)
    user.add_all([{"role": role, "content": text, "timestamp": at.isoformat()} for (role, text), at in messages])
    firsts = set()
    for _ in range(3):
        user.add_all([("user", "Thanks."), ("assistant", "You are welcome."), ("user", "Bye.")])
        firsts.add(user.prompt(max_tokens=2_500)["messages"][0]["content"])

    [first] = firsts
    assert first.startswith(f"{MARK} [2025-")


def test_an_endless_conversation_drops_an_old_private_message_and_a_named_chat_keeps_it(user: User) -> None:
    prompts = []
    for chat in (user.session(), user.session(f"{user.user_id}-chat")):
        chat.add_all(dictate(1))
        chat.add("My memorable word is marmalade.", private=True)
        chat.add_all([("assistant", "I have noted marmalade."), *dictate(20), ("user", "What is a comet?")])
        prompts.append(chat.prompt())

    endless, named = prompts
    assert (count_turns(endless), "marmalade" in str(endless), MARK in str(endless)) == (21, False, True)
    assert (count_turns(named), MARK in str(named)) == (22, False)


@pytest.mark.parametrize("earlier_turns", [0, 1])
def test_the_reply_to_an_old_private_message_stays_out_when_that_is_erased(user: User, earlier_turns: int) -> None:
    user.add_all(dictate(earlier_turns))
    secret = user.add("My memorable word is marmalade.", private=True)
    user.add_all([("assistant", "I have noted marmalade."), *dictate(20), ("user", "What is a comet?")])
    user.session().forget(secret)

    prompt = user.prompt()

    assert (count_turns(prompt), "marmalade" in str(prompt)) == (20 + earlier_turns, False)


@pytest.mark.slow
def test_a_count_that_the_operator_has_set_limits_the_window(tmp_path: Path) -> None:
    with ServerProcess(tmp_path, find_free_port(), {"SHORT_TERM_COUNT": "20"}) as node, Engram(node.url) as engram:
        user = engram.user("ann")
        user.add_all(dictate(30))
        prompts = []
        for _ in range(12):
            user.add("Next one.")
            prompts.append(user.prompt())
            user.add("Got it.", role="assistant")

    assert all(10 <= count_turns(prompt) <= 20 and MARK in str(prompt) for prompt in prompts)
    assert len({prompt["messages"][0]["content"] for prompt in prompts}) <= 3


def test_tools_that_are_added_before_the_question_come_back_in_their_place(user: User) -> None:
    tools = {"type": "additional_tools", "role": "developer", "tools": [{"type": "function", "name": "track"}]}
    items = [{"role": "system", "content": RULES}, tools, {"role": "user", "content": "Where is my order?"}]
    user.add_all(items)

    assert user.prompt("responses", today=False)["input"] == items


def test_a_change_of_tools_among_the_opening_system_messages_comes_back(user: User) -> None:
    change = {"role": "system", "content": [{"type": "tool_addition", "tool": {"type": "tool_reference", "name": "a"}}]}
    user.add_all([change, ("system", RULES), ("user", "Where is my order?")])

    prompt = user.prompt("anthropic", cache_markers=False)

    assert prompt["system"] == RULES
    assert change in prompt["messages"]
