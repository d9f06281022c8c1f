"""What a prompt recalls in the course of a chat, and where it stands, on a real node. Texts are model-written."""

from datetime import UTC, datetime
from itertools import pairwise

import pytest

from engram_client import Engram, InvalidError, Prompt, User
from tests.chat_apis.rules import drop_cache_markers
from tests.chat_apis.sdks import Sdks, count_text_tokens
from tests.chat_apis.server import ModelServer
from tests.client.agent_runs import write_step
from tests.client.prompts import DOINGS, FORMATS, OPENING, RULES, THINGS, add_history, is_extension, list_messages

BOILER = "The boiler was serviced on 4 March by Halvorsen Heating, who charged 185 euros."
FOLLOW_UPS = ("Translate it into French, please.", "Now format that as a printable checklist.")


def tell(user: User, text: str, *, private: bool = False) -> None:
    user.session(f"{user.user_id}: {text[:12]}").add(text, private=private)


def ask(user: User, question: str, **options: object) -> Prompt:
    user.add(question)
    prompt = user.prompt(**options)
    user.add("Here you are.", role="assistant")
    assert count_text_tokens(prompt) <= prompt.context.tokens == sum(part.tokens for part in prompt.context.sections)
    return prompt


@pytest.mark.parametrize("recall", ["strict", "broad"])
def test_follow_ups_in_a_row_keep_the_memory_of_their_request(user: User, recall: str) -> None:
    add_history(user)
    tell(user, BOILER)
    ask(user, "When was my boiler serviced?")
    other = "Explain photosynthesis, chlorophyll and respiration in ferns for a botany exam."

    prompts = [ask(user, text, recall=recall, explain=True) for text in (*FOLLOW_UPS, other)]

    carried = [[each.excerpt for each in p.context.explain.candidates if each.reason == "carried"] for p in prompts]
    assert [BOILER in each for each in carried] == [True, True, False]
    assert all(BOILER in str(prompt) for prompt in prompts[:2])


def test_beside_a_whole_memory_a_follow_up_keeps_what_only_a_match_brings(user: User) -> None:
    add_history(user, THINGS[:3])
    user.session(f"{user.user_id} documents").add(BOILER, role="tool")

    prompts = [ask(user, text) for text in ("What is a comet?", "When was my boiler serviced?", FOLLOW_UPS[0])]

    assert [BOILER in str(prompt) for prompt in prompts] == [False, True, True]


def test_a_follow_up_gets_no_more_memories_than_the_caller_allows(user: User) -> None:
    tell(user, BOILER)
    tell(user, "My boiler was also serviced last winter.")
    ask(user, "When was my boiler serviced?")

    assert str(ask(user, FOLLOW_UPS[0], long_term_top_k=1)).count("] user: ") <= 1


@pytest.mark.parametrize("things", [THINGS[:3], THINGS], ids=["small", "large"])
@pytest.mark.parametrize(
    ("text", "question", "secret"),
    [
        ("My wifi password is Tr0ub4dor&3x.", "What is my wifi password?", "Tr0ub4dor"),
        ("The door code is 4821.", "What is my door code?", "4821"),
        ("My memorable word for the bank is marmalade.", "What is my memorable word for the bank?", "marmalade"),
    ],
)
def test_a_secret_is_shown_only_in_the_turn_that_asks_for_it(
    user: User, things: list[str], text: str, question: str, secret: str
) -> None:
    add_history(user, things)
    tell(user, text, private=secret == "marmalade")

    prompts = [ask(user, each) for each in ("What is a comet?", question, *FOLLOW_UPS, "Suggest a film.")]

    assert [secret in str(prompt) for prompt in prompts] == [False, True, False, False, False]


def test_asking_for_another_secret_does_not_unmask_the_last_one(user: User) -> None:
    add_history(user)
    tell(user, "The wifi password of the cottage is Tr0ub4dor&3x.")
    ask(user, "What is the wifi password of the cottage?")

    prompt = ask(user, "What is my Stripe API key?")

    assert "cottage is [hidden]" in str(prompt)


def test_a_small_memory_opens_the_chat_and_stays_the_same_whatever_is_said(user: User) -> None:
    add_history(user, THINGS[:3])
    user.pin("The user is vegan.")
    tell(user, "Biscuit died. Please never bring him up again.")
    said = (
        "What about my boat?",
        "Thanks!",
        "What did I say yesterday?",
        "Yes, please.",
        "My boat turned up in a dream.",
    )

    prompts = [ask(user, text) for text in said]

    first = prompts[-1]["messages"][0]["content"]
    assert (first.startswith(OPENING), first.count("user: My ")) == (True, 36)
    assert "vegan" in first
    assert "never bring him up" in first
    assert all(is_extension(*pair) for pair in pairwise(prompts))


@pytest.mark.parametrize(
    ("count", "options", "is_whole"),
    [
        (400, {}, True),
        (350, {"memory_tool": True}, True),
        (400, {"max_tokens": 4_000}, False),
        (560, {"max_tokens": 32_000}, False),
        (1_000, {"max_tokens": 32_000, "recall": "full"}, True),
    ],
)
def test_a_memory_that_fits_is_whole_and_cached_and_a_larger_one_stays_short(
    user: User, count: int, options: dict, *, is_whole: bool
) -> None:
    entries = [f"The {THINGS[n % len(THINGS)]} took {200 + n} by card." for n in range(count)]
    user.session(f"{user.user_id}-log").add_all([("user", each) for each in entries])

    prompts = [ask(user, text, **options) for text in ("How do I descale a kettle?", "What have I taken altogether?")]

    assert all(each in prompts[0]["messages"][0]["content"] for each in entries) == is_whole
    assert is_extension(*prompts) == is_whole
    assert is_whole or prompts[0].context.tokens < 2_400


@pytest.mark.parametrize("explain", [False, True])
def test_a_match_in_a_whole_memory_is_no_guess(user: User, *, explain: bool) -> None:
    add_history(user, THINGS[:3])
    tell(user, BOILER)

    prompt = ask(user, "Who serviced the boiler?", explain=explain)

    [memories] = [part for part in prompt.context.sections if part.name == "memories"]
    assert len(memories.items) == 37
    assert [item.guess for item in memories.items[-25:]] == [True] * 24 + [False]


def test_a_whole_memory_gives_way_to_a_result_that_needs_its_room(user: User) -> None:
    add_history(user, THINGS[:8])
    user.add("Read the meter.")
    first = user.prompt(max_tokens=2_400)
    user.add_all(write_step("openai", [("read_meter", {}, "low high " * 600)]))

    second = user.prompt(max_tokens=2_400)

    assert ("low high " * 600 in str(second), second.context.tokens <= 2_400) == (True, True)
    for prompt, is_whole in ((first, True), (second, False)):
        [memories] = [part for part in prompt.context.sections if part.name == "memories"]
        assert {item.in_whole_memory for item in memories.items} == {is_whole}


@pytest.mark.parametrize("private", [False, True])
def test_the_notice_of_further_matches_tells_of_no_private_message(user: User, *, private: bool) -> None:
    stamp = {"role": "user", "timestamp": "2026-03-19T10:00:00Z"}
    said = [{"content": f"My {thing} {doing}.", "private": private} for thing in THINGS for doing in DOINGS[:2]]
    user.session(f"{user.user_id} earlier").add_all([each | stamp for each in ({"content": BOILER}, *said)])

    prompt = ask(
        user, "What did I say yesterday?", now=datetime(2026, 3, 20, 10, tzinfo=UTC), recall="strict", max_tokens=1_000
    )

    assert ("may be incomplete" in str(prompt), BOILER in str(prompt)) == (not private, True)


def test_a_small_memory_loses_what_is_erased_at_once_and_has_no_other_users_words(engram: Engram, user: User) -> None:
    add_history(user, THINGS[:3])
    tell(engram.user(f"{user.user_id}-other"), BOILER)
    earlier = user.session(f"{user.user_id}-boiler")
    earlier.add(BOILER)
    before = ask(user, "What is a comet?")

    earlier.delete()

    assert (BOILER in str(before), BOILER in str(ask(user, "Thanks!"))) == (True, False)


@pytest.mark.parametrize(("question", "options"), [("Hello!", {}), ("What is a comet?", {"recall": "strict"})])
def test_a_small_memory_is_not_sent_where_there_are_no_guesses(user: User, question: str, options: dict) -> None:
    add_history(user, THINGS[:3])

    assert "My boat" not in str(ask(user, question, **options))


def test_matches_beyond_twenty_take_the_room_of_guesses(user: User) -> None:
    add_history(user)
    places = [f"{side} the {thing}" for thing in THINGS for side in ("near", "behind", "beside")]
    user.session(f"{user.user_id}-log").add_all([("user", f"I bought an espresso {each}.") for each in places])
    user.add("How many espressos have I bought?")

    def count_matches(**options: object) -> int:
        [memories] = [
            part for part in user.prompt(profile=False, **options).context.sections if part.name == "memories"
        ]
        assert memories.tokens <= 2_000
        return sum(not item.guess for item in memories.items)

    assert count_matches() >= len(places)
    assert count_matches(max_matches=20) == count_matches(recall="strict") == 20


@pytest.mark.parametrize("api", FORMATS)
@pytest.mark.parametrize("cache_markers", [False, True])
def test_the_block_can_follow_the_system_prompt(user: User, api: str, *, cache_markers: bool) -> None:
    tell(user, BOILER)
    said = ["Good day.", "Bonjour.", "My boiler is cold."]
    user.add_all(zip(("user", "assistant", "user"), said, strict=True))

    prompt = user.prompt(api, system=RULES, memory_role="system", cache_markers=cache_markers, today=False)

    with ModelServer() as server, Sdks(server.url) as sdks:
        sdks.send(api, prompt)
    turns = [message["content"] for message in list_messages(prompt)]
    parts = drop_cache_markers(prompt)["system"] if api == "anthropic" else turns.pop(0)
    system = "\n\n".join(part["text"] for part in parts)
    assert system.startswith(f"{RULES}\n\n{OPENING}")
    assert BOILER in system
    assert turns == [[{"text": text}] for text in said]
    assert "cache" not in str(prompt).partition(OPENING)[2].replace("prompt_cache_options", "")


def test_another_role_for_the_block_is_refused(user: User) -> None:
    with pytest.raises(InvalidError, match=r"memory_role.*'tool'"):
        user.prompt(memory_role="tool")


def test_an_agents_files_are_not_called_memory_about_the_user(engram: Engram, user: User) -> None:
    agent = f"{user.user_id}-shop"
    engram.files(agent_id=agent).add(b"Broken printers are refunded within 30 days.", name="handbook.txt")
    user.add_file(b"Receipt for one printer, which arrived broken.", name="receipt.txt")
    question = "Is my broken printer refunded?"
    user.add(question, agent_id=agent)

    prompt = user.prompt(agent_id=agent)
    block = user.context(question, agent_id=agent, format="block")

    for text in (prompt["messages"][-1]["content"], block.text):
        *_, of_user, of_app = text.split(OPENING)
        assert [each in of_user for each in ("about the user", "receipt.txt", "handbook")] == [True, True, False]
        assert [each in of_app for each in ("about the user", "receipt.txt", "30 days")] == [False, False, True]
    assert count_text_tokens(prompt) <= prompt.context.tokens
    assert count_text_tokens({"text": block.text}) <= block.tokens


NOVELS = "Some for you. " + " ".join(f"One is about a {thing} in a quiet town by the sea." for thing in THINGS[:10])


def test_a_cut_that_saves_little_is_undone_if_there_is_room(user: User) -> None:
    add_history(user)
    user.session(f"{user.user_id}-books").add_all([("user", "Recommend novels."), ("assistant", NOVELS)])
    user.add("Where did we leave off?")

    roomy, strict = str(user.prompt()), str(user.prompt(recall="strict"))

    assert (NOVELS in roomy, NOVELS in strict, NOVELS[:50] in strict) == (True, False, True)


def test_a_long_request_not_to_mention_something_brings_no_code(user: User) -> None:
    add_history(user)
    tell(user, f"Please never bring up my divorce again. {NOVELS} The locker is 48213.")

    prompt = str(ask(user, "What is a comet?"))

    assert ("my divorce" in prompt, "48213" in prompt) == (True, False)
