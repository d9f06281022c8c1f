"""What a real node selects as memories, how it cuts them, and the reasons that it gives. Texts are model-written."""

import http.client
import json
from collections.abc import Iterator
from contextlib import closing

import pytest

from tests.recall.context.users import CHORES, User, memory_items, reasons_by_excerpt
from tests.server_process import ServerProcess, find_free_port


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    settings = {"SUMMARIZER": "off", "ENGRAM_RECALL_MODE": "strict"}
    with ServerProcess(tmp_path_factory.mktemp("selection"), find_free_port(), settings) as running:
        yield running


@pytest.fixture
def user(server: ServerProcess) -> Iterator[User]:
    with closing(http.client.HTTPConnection("127.0.0.1", server.port, timeout=60)) as connection:
        yield User(connection)


@pytest.mark.node
def test_explain_names_the_match_that_brings_an_answer_a_correction_and_a_later_change(user: User) -> None:
    user.store_conversation(
        "02-02", "Our maths tutor is Ottilie Brandvold.", "She charges 35 euros.", "no wait, 40", "Noted."
    )
    user.store_conversation("03-02", "Ottilie Brandvold is off to Canada, Jasper takes over.", "Noted.")

    context = user.context("Who is our maths tutor?")

    assert reasons_by_excerpt(context) == {
        "Our maths tutor is Ottilie Brandvold.": ("match", None),
        "She charges 35 euros.": ("answer", "m0"),
        "no wait, 40": ("follow_up", "m0"),
        "Ottilie Brandvold is off to Canada, Jasper takes over.": ("later", "m0"),
    }


@pytest.mark.node
def test_explain_names_the_time_and_the_previous_conversation(user: User) -> None:
    user.store_conversation("03-19", "The lease needs a second signature.", "Noted.")
    user.store_conversation("03-11", "Nadia has the ladder.", "Noted.")

    assert reasons_by_excerpt(user.context("what came up last week?")) == {"Nadia has the ladder.": ("time", None)}
    assert {reason for reason, _ in reasons_by_excerpt(user.context("ok lets carry on")).values()} == {
        "previous_conversation"
    }


@pytest.mark.node
def test_a_question_that_is_stored_already_is_neither_its_own_answer_nor_the_previous_conversation(user: User) -> None:
    user.store_conversation("03-19", "Our cat Momo hates the vacuum cleaner.", "Poor Momo!")
    user.store_conversation("03-20", "Which pet do we have?")
    before = user.context("Which pet do we have?")["context"]
    user.call("DELETE", f"/sessions/{user.user_id}-03-20")
    user.store_conversation("03-20", "ok lets carry on")

    assert "cat Momo" in before
    assert "cat Momo" in user.context("ok lets carry on")["context"]


@pytest.mark.node
def test_the_best_match_brings_the_end_of_its_conversation(user: User) -> None:
    middle = ["Begin with the bridge?", "Yes, that works.", "And then the tunnel?", "Good idea."]
    user.store_conversation(
        "02-02", "Help me outline my podcast on viaducts.", "Gladly.", *middle, "enough for now", "Part 3 is next."
    )

    recall_reasons = reasons_by_excerpt(user.context("back to my podcast on viaducts"))

    assert [recall_reasons[text] for text in ("enough for now", "Part 3 is next.")] == [("ending", "m0")] * 2


def test_a_short_reply_comes_with_the_question_that_it_answers(user: User) -> None:
    user.store_conversation("02-02", "hello", "Which seat do you prefer?", "aisle", "Noted.")

    assert "Which seat do you prefer?" in user.context("aisle")["context"]


def test_a_mere_yes_comes_with_its_question_and_what_followed(user: User) -> None:
    user.store_conversation(
        "02-02", "hello", "Shall I book the Casa do Largo?", "Yes, please.", "Booked: Casa do Largo, room 4."
    )

    assert list(reasons_by_excerpt(user.context("yes please")))[:3] == [
        "Yes, please.",
        "Shall I book the Casa do Largo?",
        "Booked: Casa do Largo, room 4.",
    ]


def test_a_name_finds_the_only_message(user: User) -> None:
    user.call("DELETE", f"/sessions/{user.user_id}-01-05")
    user.store_conversation("02-02", "My sister Ana is allergic to nuts.")

    assert len(memory_items(user.context("What can Ana eat?"))) == 1


def test_a_short_statement_does_not_bring_an_open_question(user: User) -> None:
    user.store_conversation("02-02", "hi", "Hello! How can I help?", "theo hates cashews", "Noted.")

    assert list(reasons_by_excerpt(user.context("cashews"))) == ["theo hates cashews"]


def test_a_correction_gets_budget_before_weaker_matches(user: User) -> None:
    user.store_conversation(
        "02-02", "My son is allergic to peanuts.", "Noted.", "No wait, I mixed that up completely.", "Noted."
    )
    user.store_conversation("02-01", "My son is nine.", "Noted.")

    unlimited, limited = (user.context("What is my son allergic to?", max_tokens=tokens) for tokens in (2000, 58))

    assert "My son is nine." in unlimited["context"]
    assert list(reasons_by_excerpt(limited)) == [
        "My son is allergic to peanuts.",
        "No wait, I mixed that up completely.",
    ]


def test_a_similarity_threshold_does_not_part_a_memory_from_its_correction(user: User) -> None:
    user.store_conversation("02-02", "the gate code is 9025", "Saved.", "oops 9052", "Fine.")

    assert "oops 9052" in user.context("gate code", similarity_threshold=0.5)["context"]
    assert memory_items(user.context("gate code", similarity_threshold=0.99)) == []


def test_a_forgotten_correction_does_not_come_along(user: User) -> None:
    user.store_conversation("02-02", "the gate code is 9025", "Saved.", "oops 9052", "Fine.")

    user.call("DELETE", f"/sessions/{user.user_id}-02-02/messages/m2")

    assert list(reasons_by_excerpt(user.context("gate code"))) == ["the gate code is 9025"]


def test_a_context_of_the_past_has_no_later_correction(user: User) -> None:
    user.store_conversation("02-02", "Our maths tutor is Ottilie Brandvold.", "Noted.")
    index = user.context("tutor")["index"]
    user.store_conversation("03-02", "Ottilie Brandvold is off to Canada, Jasper takes over.", "Noted.")

    assert "Jasper" in user.context("Who is our maths tutor?")["context"]
    assert "Jasper" not in user.context("Who is our maths tutor?", as_of=index)["context"]


def test_a_tool_result_in_the_role_of_the_user_is_a_step_of_the_exchange(user: User) -> None:
    call = {"type": "tool_use", "id": "t1", "name": "book", "input": {}}
    result = {"type": "tool_result", "tool_use_id": "t1", "content": "ok, ref ZK4"}
    contents = ["Book my ferry to Gotland.", [call], [result], "It leaves at 7:15.", "make that two cabins"]
    user.store("02-02", [{"role": ("user", "assistant")[n % 2], "content": each} for n, each in enumerate(contents)])

    recall_reasons = reasons_by_excerpt(user.context("When is my ferry to Gotland?"))

    assert [recall_reasons[text][0] for text in ("ok, ref ZK4", "It leaves at 7:15.")] == ["answer", "answer"]
    assert "make that two cabins" in recall_reasons


def test_a_long_answer_is_cut_to_its_matching_passage_and_says_so(user: User) -> None:
    filler = " ".join(f"Step {number} is routine paperwork." for number in range(300))
    user.store_conversation(
        "02-02", "How do I register a beehive?", f"{filler} The varroa certificate costs 12 euros. {filler}"
    )

    context = user.context("What does the varroa certificate for my beehive cost?")

    [item] = [each for each in memory_items(context) if each["role"] == "assistant"]
    assert "[…] " in context["context"]
    assert "The varroa certificate costs 12 euros." in context["context"]
    assert item["tokens"] < 400 < item["left_out_tokens"]


@pytest.mark.slow
def test_a_large_budget_completes_a_long_list(user: User) -> None:
    colours = ["amber", "teal", "scarlet", "ivory", "mauve", "olive", "indigo", "coral", "ochre", "slate"]
    shapes = ["round", "oval", "square", "flat", "tiny", "heavy"]
    stamps = [f"I bought a {shape} {colour} stamp for my stamp album." for colour in colours for shape in shapes]
    for day, first in enumerate(range(0, len(stamps), 6), start=10):
        user.store_conversation(
            f"02-{day}", *(text for stamp in stamps[first : first + 6] for text in (stamp, "Noted."))
        )
    for day in range(10, 20):
        user.store_conversation(f"01-{day}", *(f"{text} {day}" for text in CHORES))

    small, large = (user.context("Which stamps are in my album?", max_tokens=tokens) for tokens in (600, 7000))

    assert len(memory_items(small)) <= 20
    assert [stamp for stamp in stamps if stamp not in large["context"]] == []


def test_a_memory_that_is_all_about_one_topic_is_related_to_a_question_about_it(user: User) -> None:
    birds = [
        "wren",
        "heron",
        "jay",
        "robin",
        "magpie",
        "kestrel",
        "starling",
        "lapwing",
        "dipper",
        "siskin",
        "buzzard",
        "nuthatch",
        "skylark",
        "redwing",
    ]
    user.call("DELETE", f"/sessions/{user.user_id}-01-05")
    user.store("02-02", [{"role": "user", "content": f"Bird diary: this morning I saw a {bird}."} for bird in birds])

    assert len(memory_items(user.context("Please list all the birds that I saw this spring."))) == len(birds)


def test_an_exact_identifier_leaves_its_lookalikes_out(user: User) -> None:
    versions = [f"{major}.{minor}.{patch}" for major in (1, 2, 4) for minor in (1, 2, 4) for patch in (1, 2, 4)]
    changes = ["fixed the login", "broke the export", "added dark mode", "dropped a driver", "sped up search"]
    notes = [f"Release {version} {changes[n % 5]}" for n, version in enumerate(versions)]
    user.store("02-02", [{"role": "user", "content": note} for note in notes])

    recall_reasons = reasons_by_excerpt(user.context("what did our release 2.4.1 change?"))

    assert [text for text, (reason, _) in recall_reasons.items() if reason == "match"] == [
        notes[versions.index("2.4.1")]
    ]


@pytest.mark.parametrize(
    ("parameters", "first_lines"),
    [
        ({}, "Today:\n- Friday, 2026-03-20"),
        ({"now": "2026-03-21T00:30:00+13:00"}, "Today:\n- Saturday, 2026-03-21"),
        ({"now": None}, "Memories:"),
        ({"today": "false"}, "Memories:"),
        ({"now": None, "today": "true"}, "Today:"),
    ],
)
def test_the_date_is_stated_where_the_caller_passes_now(
    user: User, parameters: dict[str, str | None], first_lines: str
) -> None:
    context = user.context("toaster", **parameters)

    assert context["context"].startswith(first_lines)
    assert context["tokens"] == sum(part["tokens"] for part in context["sections"])


def test_a_recall_with_the_date_can_be_repeated(user: User) -> None:
    first = user.context("toaster")

    recall = user.call("GET", "/recalls?limit=1")["recalls"][0]

    repeated = user.context(
        "toaster", as_of=recall["index"], now=recall["now"], today=json.dumps(recall["parameters"]["today"])
    )
    assert repeated["context"] == first["context"]
    assert [(item["id"], item["index"]) for item in first["sections"][0]["items"]] == [("today", 0)]


def test_a_search_for_relevant_hits_only_can_return_nothing(user: User) -> None:
    filtered = user.search("zzqxv", relevant_only=True, explain=True)

    assert len(user.search("zzqxv")["results"]) == 10
    assert (filtered["results"], filtered["explain"]["not_relevant"]) == ([], 10)


@pytest.mark.node
@pytest.mark.parametrize("query", ["Leipzig", "where does my sibling live?", "yesterday"])
def test_a_search_for_relevant_hits_only_finds_by_word_by_meaning_and_by_time(user: User, query: str) -> None:
    user.store_conversation("03-19", "My sister moved to Leipzig.")

    hits = user.search(query, relevant_only=True)["results"]

    assert [hit["text"] for hit in hits] == ["My sister moved to Leipzig."]


@pytest.mark.slow
def test_a_search_for_relevant_hits_only_keeps_a_word_that_all_messages_have(user: User) -> None:
    user.call("DELETE", f"/sessions/{user.user_id}-01-05")
    topics = ("The hydrangea cuttings rooted", "Quarterly invoices went astray", "Ferry timetables changed in Gotland")
    user.store("02-02", [{"role": "user", "content": f"{topic}, about time."} for topic in topics])

    assert len(user.search("time", relevant_only=True)["results"]) == len(topics)


@pytest.mark.node
def test_a_fact_comes_with_its_correction_but_not_with_the_next_fact(user: User) -> None:
    facts = [
        "Our maths tutor is Ottilie Brandvold.",
        "I collect vintage postcards.",
        "My kayak is yellow.",
        "I meant orange.",
        "My uncle repairs clocks.",
    ]
    user.user_id += "-without-chores"
    user.store("02-02", [{"role": "user", "content": fact} for fact in facts])

    assert list(reasons_by_excerpt(user.context("Who is our maths tutor?"))) == facts[:1]
    assert list(reasons_by_excerpt(user.context("What colour is my kayak?"))) == facts[2:4]
