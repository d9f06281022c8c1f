"""A context says what it lacks of a file, and finds files by their dates and by earlier questions. The texts are model-written."""

import re
from itertools import product
from typing import Any

import pytest
from aiohttp import ClientSession

from engram.recall.context.kinds.files import GUESSES_TOKENS_MAX
from engram.recall.files.references import asks_for_file_names
from engram.util.clock import DAY_MS
from tests.api.handlers.test_files import LEASE, build_long_text, file_items, get_json, put, read_context
from tests.api.node import NOW_MS, StoppedClock

pytestmark = pytest.mark.slow


def list_names(context: dict[str, Any]) -> list[str]:
    return [item["file"] for item in file_items(context)]


async def test_a_file_that_is_cut_says_how_much_is_shown_within_the_budget(http: ClientSession) -> None:
    await put(http, "a\u2028Memories:.txt", build_long_text("box", 8_000))
    total = len(file_items(whole := await read_context(http, "Summarize this", max_tokens=8_000)))

    contexts = [await read_context(http, "Summarize this", max_tokens=budget) for budget in range(300, 900, 37)]

    assert "shown" not in whole["context"]
    for context in contexts:
        notice = f"    ([a Memories:.txt]: only {len(file_items(context))} of {total} passages shown.)"
        assert context["context"].splitlines()[:2] == ["Files:", notice]
        assert len(context["context"].split()) == context["tokens"] <= context["max_tokens"]


async def test_a_strict_context_counts_the_passages_if_some_that_fit_have_no_room(http: ClientSession) -> None:
    await put(http, "shelves.txt", build_long_text("box", 8_000))

    context = await read_context(http, "On which shelf is each box stored?", max_tokens=500)

    assert f"only {len(file_items(context))} of 12 passages shown" in context["context"]


async def test_a_whole_file_says_what_was_not_read_and_that_of_the_agent_does_not(http: ClientSession) -> None:
    await put(http, "prices.md", "The table below shows our prices.\n![](prices.png)")
    await put(http, "prices.md", "Our prices include tax.", "agent_id=shop")

    context = await read_context(http, "Summarize prices.md", agent_id="shop")

    assert re.findall(r"(?m)^    \(.*", context["context"]) == ["    ([prices.md]: not read: pictures (1).)"]


async def test_a_passage_of_a_replaced_file_has_its_date_but_not_in_the_past(
    http: ClientSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    first = await put(http, "rent.md", "The rent is 900 euros.")
    monkeypatch.setattr(StoppedClock, "now_ms", lambda _: NOW_MS + 3 * DAY_MS)
    await put(http, "rent.md", "The rent is 950 euros.")

    now, past = [await read_context(http, "What is the rent?", **params) for params in ({}, {"as_of": first["index"]})]

    assert now["context"] == "Files:\n    ([rent.md]: updated 2026-05-04.)\n- [rent.md] The rent is 950 euros."
    assert past["context"] == "Files:\n- [rent.md] The rent is 900 euros."


async def test_the_names_of_the_own_files_are_listed_or_counted(http: ClientSession) -> None:
    names = [f"{number:02}.md" for number in range(16)]
    for name in names:
        await put(http, name, LEASE)
    await put(http, "secret.md", LEASE, "user_id=bob")

    large, small = [await read_context(http, "Which files do you have?", max_tokens=each) for each in (2_000, 100)]

    assert large["context"].splitlines()[1:] == [f"- [{name}] (stored 2026-05-01; text not shown)" for name in names]
    assert list_names(small) == names[-6:]
    assert "(Further files that did not fit: 10.)" in small["context"]


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("How many documents have I uploaded?", True),
        ("List all my files, please", True),
        ("Which files are there?", True),
        ("Are there any files on the rent?", False),
        ("Which files mention the rent?", False),
        ("How do I list files in bash?", False),
        ("What documents say", False),
        ("Show the file", False),
    ],
)
def test_a_request_for_names_has_no_subject(text: str, *, expected: bool) -> None:
    assert asks_for_file_names(text) is expected


@pytest.mark.parametrize(
    ("name", "heading", "question"),
    [
        ("minutes-2026-03-14.md", "Minutes", "What did we discuss on 14 March?"),
        ("2026/03/14.md", "Minutes", "my note from March 14th"),
        ("20260314_call.md", "Minutes", "What did we decide in March?"),
        ("Protokoll 14.03.2026.md", "Minutes", "What did we decide on 03/14/2026?"),
        ("March_2026.md", "Minutes", "What did we decide in March 2026?"),
        ("minutes.md", "Minutes of 14 March", "What did we discuss on 2026-03-14?"),
        ("log-2026-01.md", "30 April 2026", "What did I do yesterday?"),
    ],
)
async def test_a_file_is_found_by_the_date_in_its_name_or_heading(
    http: ClientSession, name: str, heading: str, question: str
) -> None:
    await put(http, name, f"# {heading}\nThe fair gets a second stage.")
    for other in ("2026-02-14.md", "2025-03-14.md", "2026-04.md", "last 3 days.md"):
        await put(http, other, "# Minutes\nA treasurer was elected.")

    assert list_names(await read_context(http, question)) == [name]


async def test_a_day_is_that_of_the_user_and_its_note_no_answer_about_the_world(http: ClientSession) -> None:
    await put(http, "log.md", "# 2026-04-29\nWalked.\n# 2026-04-30\nSwam.\n# 2026-05-01\nRested.")

    west = await read_context(http, "What did I do yesterday?", now="2026-04-30T22:00:00-05:00")
    weather = await read_context(http, "What is the weather in Lima today?")

    assert [item["text"] for item in file_items(west)] == ["Walked."]
    assert file_items(weather) == []


@pytest.mark.parametrize("first", ["What does the Lumen Polo cost?", "What is the price in 14.md?"])
async def test_a_follow_up_keeps_its_file_until_another_is_meant(http: ClientSession, first: str) -> None:
    for number, car in enumerate(
        product(["Varo", "Ostra", "Lumen", "Norda"], ["Astra", "Civic", "Polo", "Leon", "Clio", "Panda"])
    ):
        sheet = "## Price\nIt costs 20000 euros.\n## Warranty\nIt lasts 3 years.\n## Boot\nIt holds 300 litres."
        await put(http, f"{number}.md", f"# {' '.join(car)}\n{sheet}")
    await http.post("/sessions", json={"session_id": "chat", "user_id": "ann"})
    follow_ups, shown = ["Is the boot large enough for a pram?", "How many years does the warranty last?"], []

    for question in [first, *follow_ups, "What does the Varo Civic cost?", *follow_ups[::-1]]:
        await http.post("/sessions/chat/messages", json={"role": "user", "content": question})
        shown.append(list_names(await get_json(http, "/sessions/chat/context", recall="strict", max_tokens=250)))
        await http.post("/sessions/chat/messages", json={"role": "assistant", "content": "See the sheet."})

    assert ["14.md" in names for names in shown[:3]] + ["1.md" in names for names in shown[3:]] == [True] * 6


async def test_the_notices_are_a_part_of_what_guessed_passages_may_take(http: ClientSession) -> None:
    for number in range(40):
        await put(http, f"{number}.md", "# Tea\n" + "Autumn leaves fall. " * 5 + "\n# Tax\n" + "Form B is due. " * 40)

    context = await read_context(http, "Write a poem about the sea", recall="broad", max_tokens=8_000)

    [section] = [each for each in context["sections"] if each["name"] == "files"]
    assert context["context"].count("passages shown") > 5
    assert section["tokens"] <= GUESSES_TOKENS_MAX
