"""A result says exactly what was found. Texts and secrets are model-written."""

import re

import pytest

from engram.recall.prompt.look_ups import notes, selection
from engram.recall.prompt.look_ups.page import CUT_NOTICE, GUESSES_HEADING, Counts, Shown
from engram.recall.prompt.look_ups.room import RESULT_TOKENS_MIN
from engram.recall.prompt.look_ups.search_result import FEW_MATCHES
from tests.client.prompts import DOINGS, THINGS
from tests.recall.prompt.look_ups.memory import open_memory

FILLER = "The afternoon was slow, and hardly anybody came to the stand before the evening. "
GARDEN = {
    "2025-03-14.md": "Pruned the quince, and watered the beds.",
    "2025-07-14.md": "Netted the gooseberries, and watered the beds.",
    "log.md": "# 2025-07-20\n\nPicked beans, and watered them.\n\n# 2025-09-02\n\nLifted potatoes, and watered nothing.",
    "rules.md": "Beds are watered in the evening.",
}
JULY = {"since": "2025-07", "until": "2025-07"}


@pytest.fixture
async def memory(tmp_path):
    async with open_memory(tmp_path) as memory:
        yield memory


async def tell_routine(memory):
    for thing in THINGS:
        await memory.tell(*(text for doing in DOINGS[:3] for text in (f"My {thing} {doing}.", "Noted.")))


async def read_pages(memory, **arguments):
    pages = [await memory.look_up(**arguments)]
    while pages[-1].next_offset is not None:
        assert f"offset={pages[-1].next_offset}." in pages[-1].text
        pages.append(await memory.look_up(**arguments, offset=pages[-1].next_offset))
    return pages


def find_reference(result, words):
    return re.search(rf"(#\d+:\d+) \w+: [^\n]*{words}", result.text)[1]


async def test_the_first_result_has_the_count_of_all(memory):
    await memory.tell(*(f"Ran {number} km." for number in range(208)))

    result = await memory.look_up(exact="km", tokens=400)

    assert result.text.startswith("Found 208 matching messages.\n")
    assert result.text.endswith(
        f"{208 - len(result.items)} more before these: repeat the call with offset={len(result.items)}."
    )


async def test_too_many_get_no_count_and_are_still_paged(memory, monkeypatch):
    monkeypatch.setattr(selection, "COUNTED_MAX", 50)
    monkeypatch.setattr(selection, "PAGE_ROWS", 20)
    await memory.tell(*(text for number in range(51) for text in (f"Ran {number} km.", "Noted.")))

    for tokens in (300, 1_600):
        pages = await read_pages(memory, exact="km", tokens=tokens)

        assert pages[0].text.startswith("Found too many matching messages to count.")
        assert sorted(map(int, set(re.findall(r"Ran (\d+)", "".join(page.text for page in pages))))) == list(range(51))


@pytest.mark.parametrize("hidden", ["My password is Xk9-21hunter.", "The door code is 48213."])
async def test_neither_count_nor_offset_tells_of_a_match_that_is_hidden(tmp_path, hidden):
    results = []
    for text in (hidden, hidden.replace("21", "77")):
        (folder := tmp_path / str(len(results))).mkdir()
        async with open_memory(folder) as memory:
            await memory.tell(*(f"Ran {number}21 m." for number in range(100)))
            await memory.tell(text, at="2026-04-02")
            await memory.tell(text, at="2026-03-02")
            await memory.tell(text[:-1], private=True)
            results.append((await memory.look_up(exact="21", tokens=400)).text)

    assert results[0] == results[1]


async def test_a_query_counts_no_message_for_its_secret(memory):
    await tell_routine(memory)
    await memory.tell("My wifi password is quokka77Zebra.")

    guessed, asked = [await memory.look_up(query=query) for query in ("quokka77Zebra", "wifi password")]

    assert (guessed.counts.messages, asked.counts.messages) == (0, 1)
    assert "quokka" not in guessed.text + asked.text


async def test_a_masked_message_that_is_not_counted_follows_the_last_match(memory, monkeypatch):
    monkeypatch.setattr(selection, "mark_matching_rows", lambda _scope, _query, rows, _fits: rows >= 0)
    await memory.tell("The router's password is quokka77Zebra.")
    await memory.tell(*(f"Is my wifi router {number} slow?" for number in range(FEW_MATCHES + 10)))

    pages = await read_pages(memory, query="wifi router", tokens=480)

    assert ["[hidden]" in page.text for page in pages] == [False, True]


async def test_a_standing_instruction_is_found_like_any_message(memory):
    await memory.tell("Never use emojis.")

    assert "user: Never use emojis." in (await memory.look_up(exact="emojis")).text


@pytest.mark.parametrize("count", [7, 300])
async def test_a_long_message_shows_each_occurrence_or_says_where_the_rest_is(memory, count):
    await memory.tell("".join(f"Item {number} was ${number + 100}. {FILLER * 2}" for number in range(count)))

    text = (await memory.look_up(exact="$")).text

    missing = re.search(r"\((\d+) more in this text: read #\d+:0\)", text)
    assert text.count("$") + int(missing[1] if missing else 0) == count
    assert (missing is None) == (count == 7)


async def test_a_part_that_the_model_has_does_not_pass_for_the_whole(memory):
    await memory.tell(f"The flight was $412. {FILLER * 12}Parking was $64.")
    part = await memory.look_up(query="flight", brief=True)

    listed = await memory.look_up(since="2026-04-01", shown=part.shown)
    repeated = await memory.look_up(query="flight", brief=True, shown=part.shown)

    assert ("$64" in part.text, "$64" in listed.text) == (False, True)
    assert "Not repeated: 1 " in repeated.text
    assert CUT_NOTICE in repeated.text


async def test_a_subject_that_was_never_mentioned_gets_only_guesses(memory):
    await tell_routine(memory)

    broad, strict = [await memory.look_up(query="xylophone zeppelin", recall=each) for each in ("broad", "strict")]

    assert broad.text.startswith(f"Found no matching message.\n<recalled_memory>\n{GUESSES_HEADING}\n")
    assert all(item.guess for item in broad.items)
    assert broad.tokens < 400
    assert strict.text == f"Found no matching message. {notes.TRY_OTHERS}"


async def test_messages_that_are_only_near_a_subject_are_guesses(memory, monkeypatch):
    monkeypatch.setattr(selection, "mark_matching_rows", lambda _scope, _query, rows, _fits: rows < 2)
    await tell_routine(memory)

    absent, present = [await memory.look_up(query=query, recall="strict") for query in ("zeppelin", "winter")]

    assert (absent.counts.messages, present.counts.messages) == (0, 2)
    assert {item.guess for item in absent.items} == {True}


async def test_a_plea_comes_after_the_matches_unless_it_is_one(memory):
    plea = "Please stop bringing up my divorce."
    await memory.tell("The lawyer costs $300.")
    await memory.tell(plea, at="2026-03-01")
    await memory.tell("The divorce costs $900.", at="2026-04-02")

    beside, found = [await memory.look_up(exact=exact) for exact in ("$", "divorce")]

    assert [(item.text == plea, item.guess) for item in beside.ranked_items] == [(False, False)] * 2 + [(True, True)]
    assert [item.guess for item in found.ranked_items] == [False, False]


async def test_guesses_follow_the_matches_and_only_if_those_are_few(memory):
    await tell_routine(memory)
    await memory.tell(*(f"The ferry took {number} minutes." for number in range(FEW_MATCHES + 1)))

    few, many = [await memory.look_up(query=query) for query in ("piano", "ferry")]

    matches, guesses = few.text.split(GUESSES_HEADING)
    assert (few.counts.messages, matches.count("piano"), guesses.count("piano")) == (3, 3, 0)
    assert GUESSES_HEADING not in many.text


@pytest.mark.parametrize(
    "arguments", [{"query": "deploy"}, {"exact": "deploy", "since": "2026"}, {"query": "shop", "exact": "deploy"}]
)
async def test_the_newest_match_is_in_the_first_result(memory, arguments):
    await memory.tell(*(text for number in range(100) for text in (f"Deploy {number} of the shop.", "I see.")))
    await memory.tell(f"{FILLER}From today on, Nomad does each deploy.", at="2026-04-20")

    result = await memory.look_up(**arguments, tokens=500)

    assert "Nomad" in result.text
    assert result.next_offset


async def test_reading_and_one_or_two_days_give_the_hour(memory):
    await memory.tell("Gave him two paracetamol.")
    found = await memory.look_up(exact="paracetamol")
    reference = find_reference(found, "Gave")

    results = [
        found,
        await memory.look_up(since="2026-04-01", until="2026-04-03"),
        await memory.look_up(since="2026-04-01", until="2026-04-02"),
        await memory.look_up(read=reference),
        await memory.look_up(read=reference, shown=found.shown),
    ]

    assert ["08:15" in result.text for result in results] == [False, False, True, True, True]
    await memory.tell("Gave him another.", at="2026-04-30T09:40")
    assert "09:40" in (await memory.look_up(since="2026-04-30")).text


@pytest.mark.parametrize("form", ["#{}:*", "#{}:", "#{}"])
async def test_a_chat_is_read_page_by_page(memory, form):
    texts = [f"Line {number}. {FILLER * 8}".strip() for number in range(60)]
    await memory.tell("Another chat.")
    await memory.tell(*texts)
    key = find_reference(await memory.look_up(exact="Line 7."), "Line")[1:].partition(":")[0]

    pages = await read_pages(memory, read=form.format(key))

    assert [item.text for page in pages for item in page.ranked_items] == texts
    assert (pages[0].counts.messages, len(pages) > 1) == (60, True)


async def test_a_private_chat_looks_like_one_that_does_not_exist(memory):
    await memory.tell("I have asthma.", private=True)

    assert [(await memory.look_up(read=f"#{key}:*")).text for key in range(5)] == [
        notes.describe_missing(f"#{key}:*") for key in range(5)
    ]


async def test_a_list_names_its_filter_and_any_lifts_it(memory):
    await memory.tell("I bought a kettle.", f"{FILLER}Descale it monthly.")

    own, everyone = [await memory.look_up(speaker=speaker) for speaker in ("", "any")]

    assert own.text.startswith('Found 1 message of the user (speaker="any" has all).')
    assert (everyone.counts.messages, "Descale" in own.text, "Descale" in everyone.text) == (2, False, True)


async def test_a_limit_counts_matches_and_each_keeps_its_exchange_together(memory):
    await memory.tell("Set the upload limit.", "The upload limit is now 5 MB.", "Actually make it 2.")
    await memory.tell("The speed limit is 30.", at="2026-03-01")

    counted, first = [await memory.look_up(exact="limit", limit=limit) for limit in (0, 1)]
    rest = await memory.look_up(exact="limit", limit=1, offset=first.next_offset)

    assert (counted.counts.messages, counted.items, counted.next_offset) == (3, [], 0)
    assert [item.id for item in first.ranked_items] == ["m0", "m1", "m2"]
    assert not any(item.guess for item in first.items)
    assert [item.text for item in rest.ranked_items] == ["The speed limit is 30."]


@pytest.mark.parametrize(
    "arguments", [{"exact": "watered"}, {"query": "watered beds"}, {"exact": "watered", "speaker": "file"}]
)
async def test_days_apply_to_files_and_undated_passages_stay(memory, arguments):
    await memory.add_files(GARDEN)

    text = (await memory.look_up(**arguments, **JULY)).text

    assert [word in text for word in ("gooseberries", "evening", "quince", "potatoes")] == [True, True, False, False]
    assert notes.UNDATED_PASSAGES in text


async def test_the_passages_of_a_period_are_found_behind_many_better_ones(memory):
    await memory.add_files(
        {**GARDEN, **{f"2024-{month}-{day}.md": "Watered." for month in range(1, 9) for day in range(1, 9)}}
    )

    assert "gooseberries" in (await memory.look_up(query="watered", speaker="file", **JULY)).text


async def test_a_list_has_the_passages_of_its_days_and_names_the_files_that_it_skips(memory):
    await memory.add_files(GARDEN)

    july = await memory.look_up(**JULY)

    assert july.counts == Counts(0, 2)
    assert notes.UNDATED_NOT_LISTED in july.text
    for arguments in {}, {"exact": "watered", "speaker": "user"}:
        assert notes.FILES_NOT_SEARCHED in (await memory.look_up(**arguments)).text


async def test_passages_are_counted_without_masked_ones_and_continue_as_the_result_says(memory):
    files = {f"{number}.md": f"Rule R-{number} applies. {FILLER * 3}" for number in range(40)}
    await memory.add_files({**files, "wifi.md": "The password is Xk9-R-hunter2."})

    first = await memory.look_up(exact="R-")
    offset = re.search(r'speaker="file", offset=(\d+)', first.text)[1]
    rest = await memory.look_up(exact="R-", speaker="file", offset=offset, tokens=8_000)

    assert first.text.startswith("Found no matching message and 40 passages.")
    assert sorted(map(int, re.findall(r"R-(\d+)", first.text + rest.text))) == list(range(40))


@pytest.mark.parametrize("arguments", [{"exact": "water"}, {"query": "watered"}, {"brief": True}])
async def test_the_smallest_result_with_all_its_notes_keeps_to_its_size(memory, arguments):
    await memory.add_files({**GARDEN, **{f"{number}.md": f"Watered. {FILLER * 4}" for number in range(30)}})
    await memory.tell(*(f"I watered bed {number}. My password is Xk9-hunter2. {FILLER * 9}" for number in range(30)))
    shown = (await memory.look_up(**arguments, since="2025")).shown

    for tokens in range(RESULT_TOKENS_MIN, RESULT_TOKENS_MIN + 200, 13):
        for each in Shown(), shown:
            assert (await memory.look_up(**arguments, since="2025", shown=each, tokens=tokens)).text.startswith("Found")
