"""`POST /context`: the parameters of `GET /context` in a body, without what the caller has already, and whole turns."""

import json
from typing import Any

import pytest
from aiohttp import ClientSession

from engram.api.schemas.context import TURNS_MAX, WITHOUT_IDS_MAX

OWNER = {"user_id": "ann", "agent_id": "shop"}
NOW = "2026-03-20T09:00:00+01:00"
FILLER = "I ran all checks once more and they pass. " * 40
CELERY = "why do we keep celery for the settlement jobs?"


async def add_turn(http: ClientSession, session: str, turn: str, prompt: str, *answers: str) -> None:
    messages = [{"id": f"p{turn}", "role": "user", "content": prompt}]
    messages += [
        {"id": "a" * (len(answers) - number) + turn, "role": "assistant", "content": answer}
        for number, answer in enumerate(answers)
    ]
    response = await http.post(f"/sessions/{session}/messages", json={"messages": messages, "session": OWNER})
    assert response.status < 300


@pytest.fixture(autouse=True)
async def seeded_turns(http: ClientSession) -> None:
    await add_turn(
        http, "s1", "1", "can we swap celery for arq in the settlement jobs?",
        "Let me look.", f"{FILLER}Celery stays: the settlement jobs need chords. {FILLER}",
    )  # fmt: skip
    await add_turn(http, "s1", "2", "the CSV export shows garbage in Excel", "It needs a byte order mark.")
    await add_turn(http, "s2", "1", "celery workers hang after a deploy", f"Celery lacked a heartbeat. {FILLER}")


async def post_context(http: ClientSession, params: dict[str, Any] | None = None, **body: Any) -> Any:
    response = await http.post("/context", params=params, json=OWNER | body)
    assert response.status == 200, await response.text()
    return await response.json()


def list_items(context: Any, name: str = "memories") -> list[str]:
    sections = [section for section in context["sections"] if section["name"] == name]
    return [f"{item['session_id']}/{item['id']}" for section in sections for item in section["items"]]


@pytest.mark.parametrize("options", [{}, {"max_tokens": 60}, {"long_term_top_k": 1}, {"format": "block"}])
async def test_a_post_gets_what_a_get_gets(http: ClientSession, options: dict[str, Any]) -> None:
    params = {"query": CELERY, "now": NOW, **options}

    posted = await post_context(http, **params, without=None, turns=None, explain=None)

    assert list_items(posted)
    assert posted == await (await http.get("/context", params=OWNER | params)).json()


@pytest.mark.parametrize("options", [{"long_term_top_k": 1}, {"turns": {"count": 1}}])
@pytest.mark.parametrize(
    "without",
    [
        {"sessions": ["s1"]},
        {"messages": [{"session_id": "s1", "id": each} for each in ("p1", "aa1", "a1", "p2", "a2")]},
    ],
)
async def test_other_memories_take_the_place_of_those_left_out(http: ClientSession, options: Any, without: Any) -> None:
    before = await post_context(http, query=CELERY, **options)

    after = await post_context(http, query=CELERY, without=without, **options)

    assert {item[:2] for item in list_items(before)} == {"s1"}
    assert {item[:2] for item in list_items(after)} == {"s2"}


async def test_facts_statements_and_instructions_are_left_out_before_the_budget_is_spent(http: ClientSession) -> None:
    for number, name in enumerate(("old", "new")):
        await http.put("/sessions/s1/core-memory", json={"id": name, "fact": f"The {name} fact. " * 8})
        statement = {"id": name, "relation": "likes", "object": f"tea {number}"}
        assert (await http.post("/users/ann/knowledge", json={"statements": [statement]})).status < 300
    await add_turn(http, "s2", "2", "Always answer in German from now on.", "Gut.")
    without = {"facts": ["new"], "statements": ["new"], "messages": [{"session_id": "s2", "id": "p2"}]}

    whole, rest = await post_context(http), await post_context(http, without=without)
    tight = [await post_context(http, max_tokens=50, without=each) for each in (None, without)]

    names = ("core", "knowledge", "wishes")
    assert [len(list_items(whole, name)) for name in names] == [2, 2, 1]
    assert [list_items(rest, name) for name in names] == [["s1/old"], ["/old"], []]
    assert [list_items(each, "core") for each in tight] == [["s1/new"], ["s1/old"]]


async def test_other_agents_add_their_sessions_with_the_same_user(http: ClientSession) -> None:
    for user, agent in (("ann", "store"), ("ann", "blog"), ("bob", "store")):
        message = {
            "id": "m",
            "role": "user",
            "content": f"celery runs the settlement jobs of {user} in the {agent}. {FILLER}",
        }
        await http.post(
            f"/sessions/{user}-{agent}/messages", json=message | {"session": {"user_id": user, "agent_id": agent}}
        )

    context = await post_context(http, query=CELERY, turns={"count": 5}, other_agent_ids=["store", "shop", "unknown"])
    refused = await http.post("/context", json={"agent_id": "shop", "other_agent_ids": ["store"]})

    assert {item.partition("/")[0] for item in list_items(context)} == {"s1", "s2", "ann-store"}
    assert (refused.status, "needs both user_id and agent_id" in await refused.text()) == (400, True)


async def test_a_turn_is_its_prompt_and_the_matching_part_of_its_final_answer(http: ClientSession) -> None:
    context = await post_context(http, query=CELERY, turns={"count": 1})

    assert list_items(context) == ["s1/p1", "s1/a1"]
    assert "the settlement jobs need chords" in context["context"]
    assert len(context["context"]) < 1_400


@pytest.mark.parametrize("max_tokens", [220, 300, 450])
async def test_answers_are_cut_so_that_all_turns_fit(http: ClientSession, max_tokens: int) -> None:
    context = await post_context(http, query=CELERY, turns={}, max_tokens=max_tokens)

    assert sorted(list_items(context)) == ["s1/a1", "s1/p1", "s2/a1", "s2/p1"]
    assert context["tokens"] <= max_tokens


async def test_the_best_turn_comes_before_a_shorter_one(http: ClientSession) -> None:
    await add_turn(http, "s3", "1", "upgrade celery to the newest release", "Done.")

    context = await post_context(http, query=CELERY, turns={"count": 3}, max_tokens=75)

    assert "s1/a1" in list_items(context)


async def test_strict_leaves_out_a_turn_that_is_only_the_nearest(http: ClientSession) -> None:
    query = "let accountants export totals per month and region"

    lenient, strict = [
        await post_context(http, query=query, turns={"strict": each}, explain=True) for each in (False, True)
    ]

    assert "s1/a2" in list_items(lenient)
    assert list_items(strict) == []
    assert {each["outcome"] for each in strict["explain"]["candidates"]} == {"unrelated"}


async def test_an_answer_stays_when_a_remark_follows_it(http: ClientSession) -> None:
    answers = (
        "The invoice job scanned all order lines; I added an index on shipped_at.",
        "That was only the dev server.",
    )
    await add_turn(http, "s3", "1", "find out why it is so slow", *answers)

    context = await post_context(http, query="which job needs the index on shipped_at?", turns={"count": 1})

    assert list_items(context) == ["s3/p1", "s3/aa1", "s3/a1"]


@pytest.mark.parametrize(
    ("prompt", "answer", "is_shown"),
    [
        (
            "it still happens on Samsung",
            "Samsung kills our callback, so the van never counted as parked. A timer covers that case now.",
            True,
        ),
        (
            "commit that",
            "Committed on the current branch, with a message that describes the change and names its ticket.",
            False,
        ),
    ],
)
async def test_a_turn_brings_the_next_one_if_that_continues_it(
    http: ClientSession, prompt: str, answer: str, *, is_shown: bool
) -> None:
    await add_turn(
        http, "s3", "1", "the courier app drains the battery", "It polled the position while the van was parked."
    )
    await add_turn(http, "s3", "2", prompt, answer)

    context = await post_context(http, query="couriers say the battery drains again", turns={"strict": True})

    assert list_items(context) == ["s3/p1", "s3/a1", *(["s3/p2", "s3/a2"] * is_shown)]


async def test_common_words_of_a_script_without_spaces_bring_no_turn(http: ClientSession) -> None:
    await add_turn(
        http,
        "s3",
        "1",
        "订单导出每天都超时 帮我看一下这个问题",
        "导出任务扫描了整张明细表。我添加了索引 现在可以了。",
    )

    related, unrelated = [
        await post_context(http, query=query, turns={"strict": True})
        for query in ("订单导出又超时了", "帮我看一下这个页面可以添加深色模式吗")
    ]

    assert (list_items(related), list_items(unrelated)) == (["s3/p1", "s3/a1"], [])


async def test_the_only_turn_of_a_repository_is_recalled(http: ClientSession) -> None:
    context = await post_context(
        http, query="why do the celery workers hang?", turns={"strict": True}, without={"sessions": ["s1"]}
    )

    assert list_items(context) == ["s2/p1", "s2/a1"]


@pytest.mark.parametrize("role", ["user", "assistant"])
async def test_a_turn_may_lack_its_prompt_or_its_answer(http: ClientSession, role: str) -> None:
    message = {"id": "m", "role": role, "content": "terraform wants to destroy the raw bucket", "session": OWNER}
    await http.post("/sessions/s3/messages", json=message)

    assert list_items(await post_context(http, query="terraform bucket", turns={"count": 1})) == ["s3/m"]


@pytest.mark.parametrize("query", [None, "thanks!", "?!"])
async def test_no_turn_is_recalled_without_a_subject(http: ClientSession, query: str | None) -> None:
    assert list_items(await post_context(http, query=query, turns={"strict": True})) == []


async def test_a_recorded_recall_can_be_repeated(http: ClientSession) -> None:
    seen = await post_context(http, query=CELERY, max_tokens=300, turns={"count": 1}, without={"sessions": ["s1"]})
    await add_turn(http, "s3", "1", CELERY, "Because of the settlement jobs.")
    [recall] = (await (await http.get("/recalls")).json())["recalls"]
    body = recall["parameters"] | {name: json.loads(recall["parameters"][name]) for name in ("without", "turns")}

    repeated = await post_context(http, {"as_of": recall["index"]}, query=recall["query"], now=recall["now"], **body)

    assert list_items(seen) == ["s2/p1", "s2/a1"]
    assert repeated["context"] == seen["context"]


@pytest.mark.parametrize(
    ("body", "detail"),
    [
        ({"without": {"facts": ["f"] * (WITHOUT_IDS_MAX + 1)}}, "without.facts has 1001 items; it takes 0 to 1000"),
        ({"without": {"messages": [{"id": "m"}]}}, "without.messages[0].session_id is missing"),
        ({"without": {"session": ["s1"]}}, "without.session is unknown"),
        ({"without": {"sessions": [""]}}, "without.sessions"),
        ({"turns": {"count": TURNS_MAX + 1}}, "turns.count is 21"),
        ({"turns": {}, "long_term_top_k": 3}, "one or the other"),
        ({"as_of": "3"}, "as_of is unknown"),
        ({"query": " "}, "query"),
        ({"now": "today"}, "now is 'today'"),
        ({"user_id": None, "agent_id": None}, "user_id and agent_id are missing"),
    ],
)
async def test_a_bad_body_is_refused_with_the_reason(http: ClientSession, body: Any, detail: str) -> None:
    response = await http.post("/context", json=OWNER | body)

    assert response.status in {400, 422}
    assert detail in (await response.json())["detail"]
