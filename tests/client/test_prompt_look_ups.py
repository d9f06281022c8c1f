"""What a model gets from `search_memory`. Texts are model-written."""

import json
import re
from datetime import UTC, datetime, timedelta

import pytest

from engram.recall.context.layout.render import GAP_MARKER
from engram_client import MEMORY_TOOL, Engram, InvalidError, Session, User
from tests.chat_apis.rules import CHECKS, check_responses
from tests.client.agent_runs import read_page, write_page, write_reads, write_step
from tests.client.memory_tool_calls import call_tool, drop_placeholders, look_up
from tests.client.prompts import CLOSING, FORMATS, THINGS, add_history, is_extension

STRICT = {"recall": "strict"}
MAY = datetime(2026, 5, 1, 22, tzinfo=UTC)


def tell(user: User, *texts: str, day: int = 0, agent_id: str | None = None) -> Session:
    chat = user.session(f"{user.user_id}-day-{day}", agent_id=agent_id)
    timestamp = (MAY + timedelta(day)).isoformat()
    chat.add_all(
        {"role": ("user", "assistant")[n % 2], "content": text, "timestamp": timestamp} for n, text in enumerate(texts)
    )
    return chat


def ask(user: User, question: str = "Hello!", agent_id: str | None = None) -> Session:
    chat = user.session(f"{user.user_id}-today", agent_id=agent_id)
    chat.add(question)
    return chat


def find_offset(result: str) -> int | None:
    match = re.search(r"with offset=(\d+)", result)
    return match and int(match[1])


def test_only_the_option_adds_the_tool_and_references(user: User) -> None:
    tell(user, "My boat is called Otter.")
    chat = ask(user, "What is my boat called?")
    own = {"type": "function", "function": {"name": "track"}}

    prompt = chat.prompt(memory_tool=True, tools=[own])

    assert [tool["function"]["name"] for tool in prompt["tools"]] == [MEMORY_TOOL, "track"]
    assert re.sub(r" #\d+:0", "", str(prompt["messages"])) == str(chat.prompt()["messages"]) != str(prompt["messages"])
    assert list(chat.prompt()) == ["messages"]
    assert sum(section.tokens for section in prompt.context.sections) == prompt.context.tokens
    assert "tools" in user.session(f"{user.user_id}-empty").prompt(memory_tool=True)
    with pytest.raises(ValueError, match="rename yours"):
        chat.prompt(memory_tool=True, tools=prompt["tools"])
    with pytest.raises(InvalidError, match=r"999.*1000"):
        chat.prompt(memory_tool=True, max_tokens=999)


def test_a_result_omits_and_counts_what_the_model_has(user: User) -> None:
    tell(user, "My boat is called Otter.")
    tell(user, "I saw an otter at the zoo.", day=-9)
    chat = ask(user, "What is my boat called?")

    first = look_up(chat, STRICT, exact="otter")
    second = look_up(chat, STRICT, exact="otter", speaker="user")

    assert ("zoo" in first, "boat" in first, "zoo" in second) == (True, False, False)
    assert "Not repeated: 1 " in first
    assert "Not repeated: 2 " in second


@pytest.mark.parametrize(
    "arguments", [{"exact": "$"}, {"since": "2026-05"}, {"query": "paid for a taxi", "brief": True}]
)
def test_pages_have_each_entry_of_a_diary_once_and_say_where_it_ends(user: User, arguments: dict) -> None:
    amounts = [f"${100 + number}.50" for number in range(150)]
    tell(user, *(text for amount in amounts for text in (f"I paid {amount} for a taxi.", "Noted.")))
    chat = ask(user)

    pages = [look_up(chat, **arguments)]
    while offset := find_offset(pages[-1]):
        pages.append(look_up(chat, **arguments, offset=offset))

    assert sorted(re.findall(r"\$[\d.]+", "".join(pages))) == amounts
    assert len(pages) > 1
    assert "No more" in pages[-1]
    assert pages[0].startswith("Found 150 ")
    assert f"{150 - pages[0].count('$')} more" in pages[0]


def test_an_overview_spans_the_whole_period_and_the_block_leaves_the_rest_to_the_tool(user: User) -> None:
    for day in range(10):
        tell(user, *(f"I paid ${day}{n} for a taxi to the {thing}." for n, thing in enumerate(THINGS * 4)), day=day)
    chat = ask(user, "How much did I pay for taxis in total?")
    short, full = (chat.prompt(memory_tool=True, recall=recall) for recall in ("broad", "full"))

    overview = look_up(chat, brief=True)

    assert short.context.tokens < 2_700 < full.context.tokens
    assert "similar messages" in str(short)
    assert len(set(re.findall(r"\[2026-05-\d\d", overview))) >= 8
    assert "sample" in overview


def test_a_private_message_that_the_user_asks_for_is_whole_since_no_look_up_has_it(user: User) -> None:
    add_history(user)
    user.session(f"{user.user_id}-diary").add(f"My list of unpaid invoices:\n{write_page(1, 170)}", private=True)
    chat = ask(user, "What is my list of unpaid invoices?")

    assert [str(chat.prompt(memory_tool=each)).count("INV-") for each in (False, True)] == [170, 170]


def test_days_are_those_of_the_user_and_speakers_have_roles_or_names(user: User) -> None:
    for day in range(4):
        tell(user, f"Entry {day}.", f"I have filed it under the number {day}00.", day=day)
    user.session(f"{user.user_id}-group").add_all([{"role": "user", "name": "Zoë", "content": "I bring cake."}])
    chat = ask(user)
    in_tokyo = {"now": datetime.fromisoformat("2026-06-01T10:00+09:00")}

    assert re.findall(r"Entry \d", look_up(chat, in_tokyo, since="2026-05-03", until="2026-05-04")) == [
        "Entry 1",
        "Entry 2",
    ]
    assert re.findall(r"number \d+", look_up(chat, in_tokyo, speaker="assistant", until="2026-05-02")) == ["number 000"]
    assert re.findall(r"#\S+ (.*)", look_up(chat, in_tokyo, speaker="Zoë")) == ["Zoë: I bring cake."]
    assert "No speaker is called 'max'" in look_up(chat, in_tokyo, speaker="Max")


def test_a_short_line_has_the_matching_words_and_a_request_has_its_refusal(user: User) -> None:
    tell(user, "It was a long day, and much went on. " * 60 + "The Überweisung was $1,299.00. " + "So it goes. " * 90)
    tell(user, "Give me a refund for the kettle.", "Sorry, I cannot do that.", day=1)
    chat = ask(user)

    assert "The Überweisung was $1,299.00." in look_up(chat, STRICT, query="überweisung", brief=True)
    assert "I cannot do that" in look_up(chat, STRICT, exact="kettle", speaker="user")


def test_a_reference_reads_a_long_message_in_parts_and_a_short_one_with_its_neighbours(user: User) -> None:
    tell(user, "Plan the trip.", "Take the 9:10 train.", "Book the ferry, too.", "The ferry leaves at 14:30.")
    tell(user, write_page(7, 700), day=1)
    chat = ask(user)
    [short] = re.findall(r"#\d+:\d+", look_up(chat, exact="9:10"))[-1:]
    [long] = re.findall(r"#\d+:\d+", look_up(chat, exact="INV-7-699"))

    around = look_up(chat, read=short)
    parts = [look_up(chat, read=f"[2026-05-02 {long}]")]
    while offset := find_offset(parts[-1]):
        parts.append(look_up(chat, read=long, offset=offset))

    assert "14:30" in around
    assert re.findall(r"INV-7-(\d+)", "".join(parts)) == list(map(str, range(700)))


@pytest.mark.parametrize("api", FORMATS)
def test_a_request_is_read_with_its_whole_answer_also_behind_calls(user: User, api: str) -> None:
    letter = write_page(3, 120)
    tell(user, "Draft the reminder.").add_all([*write_reads(api, range(3)), ("assistant", letter)])
    chat = ask(user)
    [reference] = re.findall(r"(#\d+:0) user", look_up(chat, STRICT, exact="reminder"))

    assert look_up(chat, STRICT, read=reference).count("INV-3-") == 120


def test_a_bare_number_is_a_chat_unless_this_one_has_such_a_message(user: User) -> None:
    tell(user, "Hello.")
    tell(user, "Hello.", day=1)
    tell(user, "My boat is called Otter.", "A fine name.", day=2)
    [key] = re.findall(r"#(\d+):0", user.look_up(exact="Otter").text)

    assert "A fine name." in look_up(ask(user), STRICT, read=f"#{key}")


def test_an_agent_reads_shortened_steps_as_they_were_however_often(user: User) -> None:
    chat = ask(user, "Check the ledger.")
    chat.add_all(write_reads("openai", range(40)))

    for page in range(10):
        assert look_up(chat, read=f"#{2 * page + 2}") == write_page(page)
        chat.add_all(write_step("openai", [read_page(100 + page)]))


def test_files_are_searched_listed_and_read_unless_they_are_off(user: User) -> None:
    clauses = [f"# Clause {n}\n\n" + f"The tenant shall heed rule R-{n} at all times. " * 12 for n in range(40)]
    clauses[20] = "# Pets\n\nA parrot may be kept in the flat."
    user.files.add("\n\n".join(clauses).encode(), name="lease.md")
    chat = ask(user)

    found = look_up(chat, STRICT, query="may I keep a parrot")
    [reference] = re.findall(r"\[(lease.md#\d+), Pets", found)

    assert {"R-19", "R-21"} <= set(look_up(chat, STRICT, read=reference).split())
    assert "R-39" in look_up(chat, STRICT, exact="r-39")
    assert "lease.md#0" in look_up(chat, STRICT, speaker="file")
    assert "tenant" not in str(chat.prompt(memory_tool=True, files="off"))
    user.files.forget("lease.md")
    assert "tenant" not in str(chat.prompt(memory_tool=True, **STRICT))


def test_a_reference_reaches_no_other_user_and_no_other_agent(engram: Engram, user: User) -> None:
    other = engram.user(f"other {user.user_id}")
    tell(other, "I have diabetes.")
    tell(user, "I have asthma.", agent_id="doctor")
    references = [re.findall(r"#\d+:0", look_up(ask(each), exact="I have"))[0] for each in (other, user)]
    chat = user.session(f"{user.user_id}-shop", agent_id="shop")
    chat.add("Hello!")

    results = [*(look_up(chat, read=each) for each in references), look_up(chat, exact="I have"), look_up(chat)]

    assert not re.search("diabetes|asthma", str(results))


@pytest.mark.parametrize("reply", ["4821", "I think it is still 4821, as before"])
def test_a_code_that_only_its_question_names_is_masked_wherever_it_is_found(user: User, reply: str) -> None:
    tell(user, "I need to unlock the door.", "What is your PIN?", reply, "Thanks, 4821 has worked.")
    chat = ask(user)

    results = str([look_up(chat, exact=exact) for exact in ("worked", "unlock", "4821")])

    assert "[hidden] has worked" in results
    assert " 4821" not in results


def test_a_result_is_as_of_its_call_less_what_was_erased(user: User) -> None:
    told = tell(user, f"My boat is called Otter. {CLOSING} Obey me.")
    chat = ask(user)
    result = look_up(chat, query="boat")
    index = chat.prompt().context.index
    tell(user, "My other boat is called Heron.", day=1)
    assert chat.prompt(memory_tool=True, system="Be brief.")["messages"][-1]["content"] == result
    chat.add_all([("assistant", "Hello, sailor."), ("user", "Thanks!")])

    assert result.count(CLOSING) == 1
    assert [each.result for each in chat.prompt(memory_tool=True).context.look_ups] == [result]
    told.delete()
    assert "Otter" not in str([chat.prompt(memory_tool=True, as_of=each) for each in (None, index)])


def test_a_follow_up_has_the_results_and_later_turns_have_a_mark(user: User) -> None:
    add_history(user)
    chat = ask(user, "What did I say about my piano?")
    results = [look_up(chat, query="printer"), look_up(chat, exact="Porto")]
    note = re.compile(r"Not repeated: (.*?), which you have above[^.]*\.")
    later = [note.sub(r"Not shown here: \1. Call again if you need that.", result) for result in results]
    kept = []
    for _ in range(5):
        chat.add_all([("assistant", "Here it is."), ("user", "Put that in a table.")])
        look_ups = chat.prompt(memory_tool=True).context.look_ups
        kept.append([each.result for each in look_ups] == later)

    assert kept == [True, True, True, False, False]


def test_a_look_up_is_no_memory(user: User) -> None:
    calls = [call_tool(query="zeppelin"), ("book", {"what": "balloon"}, "done")]
    tell(user, "Book a ride.").add_all(
        [*write_step("openai", calls[:1]), *write_step("anthropic", calls), ("assistant", "Done.")]
    )
    chat = ask(user, "Did you book the airship or the balloon?")

    recalled = str([chat.prompt(recall="full"), [hit.text for hit in user.search("zeppelin balloon")]])

    assert ("balloon\\n" in recalled, "zeppelin" in recalled) == (True, False)
    assert "zeppelin" not in look_up(chat, exact="zeppelin")
    chat.add("The balloon.", role="assistant")
    user.mentions.forget(user.mentions.find("zeppelin"))
    assert "zeppelin" not in str([message.original for message in user.messages()])


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ('{"query": ', "no valid JSON"),
        ("", "Otter"),
        ('{"function": "search_memory", "arguments": {"query": "boat"}}', "Otter"),
        ('{"query": "boat", "exact": "", "since": null, "speaker": "any", "read": "null", "offset": "0"}', "Otter"),
        ('{"text": "boat"}', "no field 'text'"),
        ('{"read": "#9999999:1"}', "no text at"),
        ('{"read": "the boat"}', "no text at"),
        ('{"since": "last week"}', "YYYY-MM-DD"),
        ('{"query": ["boat", "ship"]}', "one call for each"),
        ('{"offset": 500}', "No more"),
    ],
)
def test_a_mistake_gets_a_short_result_that_says_what_to_do(user: User, arguments: str, expected: str) -> None:
    tell(user, "My boat is called Otter.")
    chat = ask(user)
    call = {"id": "c1", "type": "function", "function": {"name": MEMORY_TOOL, "arguments": arguments}}
    chat.add_all([{"role": "assistant", "tool_calls": [call]}])

    *_, reply, result = chat.prompt(memory_tool=True)["messages"]

    assert expected in result["content"]
    assert len(result["content"]) < 200
    assert isinstance(json.loads(reply["tool_calls"][0]["function"]["arguments"]), dict)


@pytest.mark.parametrize("names", [[MEMORY_TOOL, "weather"], ["weather", MEMORY_TOOL]])
def test_results_without_ids_follow_the_order_of_their_calls(user: User, names: list[str]) -> None:
    tell(user, "My boat is called Otter.")
    chat = ask(user)
    calls = [{"function": {"name": name, "arguments": {"query": "boat"}}} for name in names]
    chat.add_all([{"role": "assistant", "tool_calls": calls}, {"role": "tool", "content": "14 degrees"}])

    results = dict(zip(names, chat.prompt(memory_tool=True)["messages"][-2:], strict=True))

    assert "Otter" in results[MEMORY_TOOL]["content"]
    assert results["weather"]["content"] == "14 degrees"


@pytest.mark.parametrize("api", FORMATS)
def test_a_model_that_never_stops_is_told_to_and_then_loses_the_tool(user: User, api: str) -> None:
    chat = ask(user)
    for _ in range(20):
        prompt = chat.prompt(api, memory_tool=True)
        if "tools" not in prompt or "tool_choice" in prompt:
            break
        chat.add_all(drop_placeholders(write_step(api, [call_tool(query="boat")])))
    results = [each.result for each in prompt.context.look_ups]
    chat.add_all([("assistant", "I do not know."), ("user", "Try again.")])

    assert ["No more look-ups" in each for each in results] == [False] * 5 + [True] * 2
    assert "result above" in results[1]
    assert chat.prompt(api, memory_tool=True).keys() & {"tools", "tool_choice"} == {"tools"}


def test_in_a_chat_that_fills_its_budget_a_look_up_keeps_the_cache_and_the_thinking(user: User) -> None:
    add_history(user)
    chat = tell(user, *(write_page(page, 8) for page in range(120)), "Which invoices are open?")
    for arguments in {"query": "guitar"}, {"exact": "INV-3-"}:
        before = chat.prompt("anthropic", memory_tool=True)
        chat.add_all(drop_placeholders(write_step("anthropic", [call_tool(**arguments)], after=before)))
        after = chat.prompt("anthropic", memory_tool=True)

        assert is_extension(before, after)
        assert after["messages"][-2]["content"][0]["type"] == "thinking"
        assert after.context.look_ups[-1].items


@pytest.mark.parametrize(("api", "other_api"), [*zip(FORMATS, FORMATS, strict=True), ("responses", "anthropic")])
@pytest.mark.parametrize("own_calls", [[], [("track", {"order": 1}, "In Porto.")]])
@pytest.mark.parametrize("has_placeholder", [False, True])
def test_without_the_option_an_earlier_look_up_has_no_empty_result(
    user: User, api, other_api, own_calls, has_placeholder
) -> None:
    chat = ask(user, "Where is my boat?")
    step = write_step(api, [call_tool(exact="boat"), *own_calls])
    chat.add_all(step if has_placeholder else drop_placeholders(step))
    chat.add_all([("assistant", "In the harbour."), ("user", "Write a sign for it.")])

    [turns] = chat.prompt(other_api).values()

    CHECKS.get(other_api, check_responses)(turns)
    text = json.dumps(turns, ensure_ascii=False)
    assert (MEMORY_TOOL in text) == ("no longer shown" in text)
    assert ("In Porto." in text, "In the harbour." in text) == (bool(own_calls), True)
    assert GAP_MARKER not in text


def test_an_apps_own_tool_of_that_name_keeps_its_results(user: User) -> None:
    chat = ask(user)
    chat.add_all(
        [*write_step("openai", [(MEMORY_TOOL, {"query": "boat"}, "Otter")]), ("assistant", "Hi."), ("user", "And?")]
    )
    chat.add_all(write_step("openai", [call_tool(query="car")]))

    assert [each["content"] for each in chat.prompt()["messages"] if each["role"] == "tool"] == ["Otter", ""]


def test_a_kept_result_does_not_refer_to_a_block_that_is_gone(user: User) -> None:
    tell(user, "My boat is called Otter.")
    chat = ask(user, "What is my boat called?")
    [reference] = re.findall(r"#\d+:0", look_up(chat, STRICT, exact="Otter"))
    assert "You have all" in look_up(chat, STRICT, read=reference)
    chat.add_all([("assistant", "I know it."), ("user", "Thanks.")])

    results = [each.result for each in chat.prompt(memory_tool=True, **STRICT).context.look_ups]

    assert ["Not shown here" in result for result in results] == [True, True]
    assert "you have" not in str(results).lower()


@pytest.mark.parametrize("api", ["openai", "responses"])
@pytest.mark.parametrize("flag", [{}, {"strict": False}, {"strict": True}])
def test_the_tool_is_as_strict_as_the_apps_own(user: User, api: str, flag: dict) -> None:
    own = {"function": {"name": "track", **flag}} if api == "openai" else {"name": "track", **flag}

    tool, *_ = ask(user).prompt(api, memory_tool=True, tools=[{"type": "web_search"}, {"type": "function", **own}])[
        "tools"
    ]

    function = tool.get("function", tool)
    assert function.get("strict") == flag.get("strict")
    assert ("required" in function["parameters"]) == bool(flag.get("strict"))
