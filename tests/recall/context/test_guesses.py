"""What a real node guesses, and what it never does. Texts are model-written."""

import http.client
from contextlib import closing

import pytest

from engram.recall.context.layout.render import GUESSES_NOTICE
from tests.recall.context.users import NOW, User, memory_items, reasons_by_excerpt
from tests.recall.rows import TOKENS
from tests.server_process import ServerProcess, find_free_port

UNRELATED = "Explain how volcanoes erupt"
SUBJECTS = [
    "gas pipe pressure", "steel furnace heat", "quarry rock dust", "forest fire smoke", "ocean wave buoy", "storm cloud radar",
    "glass kiln flame", "coal mine shaft", "steam boiler valve", "river flood gate", "desert sand filter", "island ferry hull",
    "mountain cable lift", "oil well drill", "ice core lab", "rocket fuel tank",
]  # fmt: skip
FACTS = [
    "I work night shifts as a nurse",
    "I live in Leeds",
    "My sister is allergic to nuts",
    "I have a greyhound called Pip",
    "I am learning Portuguese",
    "I don't drive",
]


@pytest.fixture
def user(server):
    with closing(http.client.HTTPConnection("127.0.0.1", server.port, timeout=60)) as connection:
        user = User(connection, background=())
        user.store("02-01", [{"role": "user", "content": text} for text in FACTS])
        yield user


def guesses(context):
    return [item["excerpt"] for item in memory_items(context) if item.get("guess")]


def store_many(user, count):
    for day in range(count // 100):
        tags = ("".join(chr(97 + int(digit)) for digit in str(1000 + 100 * day + n)) for n in range(100))
        texts = [f"{SUBJECTS[day]} {tag}?" for tag in tags]
        user.store(f"01-{day + 1:02}", [{"role": "user", "content": text} for text in texts])


@pytest.mark.node
@pytest.mark.parametrize("question", ["What do I do for a living?", "What's the weather like?", "Plan a weekend trip"])
def test_a_small_memory_is_shown_whole_and_what_strict_lacks_is_marked(user, question):
    strict, broad = user.context(question, recall="strict"), user.context(question)

    assert [item["excerpt"] for item in memory_items(broad)] == FACTS
    assert guesses(broad) == [text for text in FACTS if text not in strict["context"]]
    assert {reasons_by_excerpt(broad)[text] for text in guesses(broad)} == {("guess", None)}
    assert (GUESSES_NOTICE in broad["context"], GUESSES_NOTICE in strict["context"]) == (True, False)
    assert broad["omitted"] == []
    assert len(broad["explain"]["candidates"]) == len(FACTS)


@pytest.mark.node
def test_broad_stops_at_2000_tokens_and_full_at_the_budget(user):
    store_many(user, 400)

    broad, full = (user.context(UNRELATED, max_tokens=4000, today="false", recall=mode) for mode in ("broad", "full"))

    assert 1900 < broad["tokens"] <= 2000
    assert 3600 < full["tokens"] == TOKENS.count(full["context"]) <= 4000


@pytest.mark.parametrize("limit", [{"long_term_top_k": 10}, {"similarity_threshold": -1}])
def test_a_request_with_a_limit_of_its_own_gets_no_guesses(user, limit):
    assert memory_items(user.context(UNRELATED, recall="full", **limit)) == []


def test_max_matches_limits_only_the_matches(user):
    context = user.context("my sister, my greyhound, my Portuguese", max_matches=1)

    assert len(guesses(context)) == len(FACTS) - 1
    with pytest.raises(AssertionError, match="long_term_top_k and max_matches both limit"):
        user.context(UNRELATED, max_matches=1, long_term_top_k=1)


@pytest.mark.parametrize(
    "text",
    [
        "heyy",
        "Merhaba",
        "hey coach",
        "how are you?",
    ],
)
def test_small_talk_gets_no_guesses(user, text):
    assert guesses(user.context(text)) == []


@pytest.mark.parametrize(
    "text",
    [
        "What should I cook today?",
        "Where should I go on Saturday?",
        "Plan my day tomorrow",
        "Any ideas for my lunch today?",
        "Help me plan this weekend.",
        "What did I plan for today?",
        "What could I do in January?",
        "Was steht heute an?",
    ],
)
def test_a_plan_for_a_day_is_no_question_about_a_period(user, text):
    assert [item["excerpt"] for item in memory_items(user.context(text))] == FACTS


@pytest.mark.node
def test_an_appointment_is_guessed_first_for_a_question_about_today(user):
    store_many(user, 300)
    user.store_conversation("03-16", "Plumber: Friday")

    assert "Plumber" in user.context("What do I have today?", max_tokens=100)["context"]


def test_a_yes_that_answers_something_gets_guesses(user):
    user.store_conversation("03-20", "Plan a weekend trip", "Shall I pick a place?", "ok")

    assert "Leeds" in user.call("GET", f"/sessions/{user.user_id}-03-20/context?scope=user")["context"]


def test_other_users_tools_and_system_prompts_are_not_guessed(user):
    def add(session, user_id, *messages):
        rows = [{"role": role, "content": text} for role, text in messages]
        user.call(
            "POST",
            f"/sessions/{session}/messages",
            {"messages": rows, "session": {"user_id": user_id, "agent_id": "shop"}},
        )

    add("other", "bob", ("user", "I owe 9000 euros."))
    add("anonymous", None, ("user", "My locker is number 12."))
    add(
        "own",
        user.user_id,
        ("system", "Discounts end at 15 percent."),
        ("user", "I wear size 41."),
        ("tool", "stock: 7 pairs"),
    )
    add("asking", user.user_id, ("user", UNRELATED))

    assert guesses(user.call("GET", "/sessions/asking/context?scope=agent&explain=true")) == ["I wear size 41."]
    assert guesses(user.context(UNRELATED, user_id=None, agent_id="shop")) == []


def test_a_withdrawn_instruction_returns_neither_beside_another_nor_in_its_answer(user):
    user.store_conversation(
        "02-02", "From now on answer in French. Call me Sam.", "Understood: 100% French from here, Sam."
    )
    user.store_conversation("02-09", "Stop answering in French.")

    text = user.context(UNRELATED)["context"]

    assert "Call me Sam" in text
    assert "answer in French" not in text
    assert "100% French" not in text


@pytest.mark.node
def test_no_budget_separates_a_guess_from_its_corrections(user):
    user.store_conversation(
        "02-02", "My dentist appointment in the Harrogate clinic is on the 14th.", "Saved: the 14th.", "sorry, the 15th", "Okay.", "no, 16th"
    )  # fmt: skip

    texts = [user.context(UNRELATED, max_tokens=budget)["context"] for budget in range(30, 220, 3)]

    assert {"14th" in text for text in texts} == {True, False}
    assert all("16th" in text for text in texts if "14th" in text or "15th" in text)


@pytest.mark.parametrize("owner", ["/users/{}", "/sessions/{}-02-01"])
def test_the_source_of_an_ended_statement_is_not_guessed(user, owner):
    path = f"{owner.format(user.user_id)}/knowledge"
    source = {"message_id": "m1"} | ({"session_id": f"{user.user_id}-02-01"} if "users" in owner else {})
    statement = {"relation": "lives_in", "replaces": True}
    user.call(
        "POST", path, {"statements": [{**statement, "object": "Leeds", "valid_from": "2026-02-01T00:00:00Z", **source}]}
    )
    before = guesses(user.context(UNRELATED))
    user.call("POST", path, {"statements": [{**statement, "object": "York", "valid_from": "2026-03-01T00:00:00Z"}]})

    assert set(before) - set(guesses(user.context(UNRELATED))) == {"I live in Leeds"}


def test_what_is_excluded_or_forgotten_is_not_guessed(user):
    session = f"{user.user_id}-02-01"
    index = user.context(UNRELATED)["index"]
    user.call("DELETE", f"/sessions/{session}/messages/m0")
    without = {"messages": [{"session_id": session, "id": "m1"}]}
    body = {"user_id": user.user_id, "query": UNRELATED, "explain": True, "without": without}

    assert guesses(user.call("POST", "/context", body)) == FACTS[2:]
    assert guesses(user.call("POST", f"/context?as_of={index}", body)) == FACTS[2:]


def test_pleasantries_are_left_out_and_repeats_are_counted(user):
    user.store_conversation("02-02", "hello", "Hi!", *["The nightly backup finished cleanly.", "Noted."] * 5, "thanks")

    context = user.context(UNRELATED)

    assert guesses(context) == [*FACTS, *["The nightly backup finished cleanly."] * 5]


@pytest.mark.slow
def test_in_a_long_history_a_recurring_subject_leaves_room_for_what_was_said_once(user):
    store_many(user, 1600)

    shown = [
        item["excerpt"]
        for item in memory_items(user.context("Write a poem about the sea", max_tokens=600, max_matches=1))
    ]

    assert set(FACTS) <= set(shown)


@pytest.mark.node
def test_the_setting_is_the_default_of_requests(tmp_path):
    with (
        ServerProcess(tmp_path, find_free_port(), {"ENGRAM_RECALL_MODE": "strict"}) as server,
        closing(http.client.HTTPConnection("127.0.0.1", server.port, timeout=60)) as connection,
    ):
        user = User(connection, background=FACTS[:1])

        assert [guesses(user.context(UNRELATED, recall=mode)) for mode in (None, "broad")] == [[], FACTS[:1]]


def test_the_notice_is_no_item_for_a_client_that_counts_lines(user):
    lines = user.context(UNRELATED)["context"].partition("Memories:\n")[2].splitlines()

    assert sum(not line.startswith("    ") for line in lines) == len(FACTS)


def test_a_past_context_has_the_mode_of_the_node_unless_one_is_given(user):
    index = user.context(UNRELATED)["index"]
    trace = {"as_of": index, "now": "2026-03-19T08:00:00.123Z"}

    counts = [len(guesses(user.context(UNRELATED, recall=mode, **trace))) for mode in (None, "strict", None)]

    assert counts == [len(FACTS), 0, len(FACTS)]


@pytest.mark.node
@pytest.mark.parametrize("parameters", [{}, {"recall": "strict"}, {"long_term_top_k": 10}])
def test_a_trace_is_repeated_with_its_own_parameters_or_with_those_of_the_request(user, parameters):
    first = user.context(UNRELATED, now=NOW, **parameters)["context"]
    [trace] = user.call("GET", f"/recalls?user_id={user.user_id}")["recalls"]
    moment = {"as_of": trace["index"], "now": trace["now"]}

    assert user.context(UNRELATED, **parameters, **moment)["context"] == first
    body = {**trace["parameters"], "now": trace["now"], "query": trace["query"]}
    assert user.call("POST", f"/context?as_of={trace['index']}", body)["context"] == first


@pytest.mark.parametrize(
    "text",
    [
        "I use a wheelchair. Never use emojis.",
        "Never use emojis. I use a wheelchair.",
        "I use a wheelchair, please never use emojis.",
    ],
)
def test_an_instruction_hides_only_itself(user, text):
    user.store_conversation("02-02", text, "Understood, no more emojis.")
    in_force = user.context(UNRELATED)
    user.store_conversation("02-03", "You can use emojis again.")

    contexts = user.context(UNRELATED), user.context("Do I use a wheelchair?", recall="strict")

    assert (text in in_force["context"], in_force["context"].count("wheelchair")) == (True, 1)
    for each in contexts:
        assert ("I use a wheelchair." in each["context"], "ever use" in each["context"]) == (True, False)
    assert "no more emojis" not in contexts[0]["context"]


@pytest.mark.parametrize(
    "text",
    [
        "Act as a Linux terminal. Always reply only with the output.",
        "Grill me on French verbs. Never show the output before I try.",
        "I'll paste some logs. Please always reply with the output alone.",
        "Always reply with the output alone. You are a Linux terminal.",
    ],
)
def test_the_rule_of_a_game_stays_in_its_conversation(user, text):
    user.store_conversation("02-02", text, "Very well.", *(f"turn {number}" for number in range(30)))

    own = user.call("GET", f"/sessions/{user.user_id}-02-02/context")["context"]
    other = user.context(UNRELATED)["context"]

    assert "output" in own.partition("Standing wishes:")[2].partition("\n\n")[0]
    assert ("output" in other, "terminal" in other) == (False, False)


def test_a_mere_reply_gets_no_open_question_of_another_conversation(user):
    user.store_conversation("03-18", "The disk is nearly full.", "Shall I delete the folder of old invoices?")

    for reply in ("Yes, do it.", "The second one.", "Sure, delete it"):
        assert "invoices" not in user.context(reply)["context"]
    assert "invoices" in user.context("Where did we leave off?", recall="strict")["context"]


@pytest.mark.parametrize("stored", [(), ("ok",)])
def test_a_query_that_is_a_short_reply_is_searched_with_its_conversation(user, stored):
    turns = "What can I cook for my sister?", "Shall I write out a noodle recipe?"
    user.store_conversation("03-20", *turns, *stored)
    conversation, stranger = f"{user.user_id}-03-20", {"user_id": "somebody-else"}

    context = user.context("ok", conversation=conversation, recall="strict")
    of_session = user.call("GET", f"/sessions/{conversation}/context?query=ok&explain=true")

    assert context["explain"]["query"] == of_session["explain"]["query"] == "\n".join([*turns, "ok"])
    assert ("allergic to nuts" in context["context"], "noodle" in context["context"]) == (True, False)
    assert user.context("ok", conversation=conversation, **stranger)["explain"]["query"] == "ok"
    assert user.context("ok", conversation="not-begun")["explain"]["query"] == "ok"
    assert user.context("greyhound", conversation=conversation)["explain"]["query"] == "greyhound"


def test_the_reasoning_in_a_reply_is_kept_but_neither_found_nor_recalled(user):
    reply = "<think>\nPerhaps 2.1 bar, says the walrus.\n</think>\n\nUse 2.6 bar when loaded."
    user.store_conversation("02-02", "What tyre pressure does my Skoda need?", reply)
    session = f"/sessions/{user.user_id}-02-02"

    context = user.context("What was the tyre pressure?")

    assert ("assistant: Use 2.6 bar" in context["context"], "2.1" in context["context"]) == (True, False)
    assert user.search("walrus", relevant_only=True)["results"] == []
    assert user.search("2.6 bar loaded")["results"][0]["text"] == "Use 2.6 bar when loaded."
    assert user.call("GET", f"{session}/messages/m1")["content"] == reply
    assert user.call("POST", f"{session}/prompt", {})["arguments"]["messages"][1]["content"] == reply


@pytest.mark.parametrize("role", ["user", "assistant"])
@pytest.mark.parametrize(
    "copy",
    [
        lambda block: f"{block}\n\nMy doctor is away.",
        lambda block: f"My doctor is away. {block[:-19]}",
        lambda block: " ".join(f"{block} My doctor is away.".split()),
    ],
    ids=["whole", "cut off", "in one line"],
)
def test_a_stored_copy_of_the_block_is_neither_found_nor_recalled(user, role, copy):
    block = user.context(UNRELATED, format="block")["context"]
    user.store(
        "02-02", [{"role": "user", "content": "What is <recalled_memory> for?"}, {"role": role, "content": copy(block)}]
    )
    user.call("DELETE", f"/sessions/{user.user_id}-02-01")

    text = user.context("Is my doctor away?")["context"]

    assert ("greyhound" in block, "greyhound" in text) == (True, False)
    assert "My doctor is away." in text
    assert "What is <recalled_memory> for?" in text
    assert user.search("greyhound", relevant_only=True)["results"] == []
