from typing import Any

import pytest
from aiohttp import ClientSession

SEARCH = "/sessions/s1/search"


@pytest.fixture(autouse=True)
async def seeded_sessions(http: ClientSession) -> None:
    """Ann's two sessions, and one of somebody else."""
    for session, user in (("s1", "ann"), ("s2", "ann"), ("s3", "bob")):
        await http.post("/sessions", json={"session_id": session, "user_id": user})
    for session, role, content, day in (
        ("s1", "user", "my cat is called Tom", "2026-04-01"),
        ("s1", "assistant", "Tom is a good name for a cat", "2026-04-02"),
        ("s2", "user", "the cat was ill", "2026-04-03"),
        ("s3", "user", "a cat of mine", "2026-04-04"),
    ):
        message = {"role": role, "content": content, "timestamp": f"{day}T12:00:00Z", "metadata": {"day": day}}
        await http.post(f"/sessions/{session}/messages", json=message)


async def search_hits(http: ClientSession, **options: Any) -> list[Any]:
    response = await http.post(SEARCH, json={"query": "cat", "top_k": 10} | options)
    assert response.status == 200
    return list((await response.json())["results"])


async def test_hits_have_their_fields_and_source(http: ClientSession) -> None:
    [hit, _] = await search_hits(http, query="called cat")

    assert hit == {
        "kind": "messages",
        "source": {"user_id": "ann", "session_id": "s1", "message_id": "made-2"},
        "metadata": {"day": "2026-04-01"},
        "text": "my cat is called Tom",
        "score": hit["score"],
        "id": hit["id"],
        "session_id": "s1",
        "role": "user",
        "timestamp": "2026-04-01T12:00:00.000Z",
        "index": 4,
    }
    assert 0 < hit["score"] < 1


@pytest.mark.parametrize("rest", [{}, {"top_k": None, "scope": None, "explain": None}])
async def test_a_search_needs_no_more_than_a_query(http: ClientSession, rest: dict[str, None]) -> None:
    for number in range(12):
        await http.post("/sessions/s1/messages", json={"role": "user", "content": f"cat {number}"})

    response = await http.post(SEARCH, json={"query": "cat"} | rest)

    assert (response.status, len((await response.json())["results"])) == (200, 10)


async def test_an_unknown_session_has_no_hits(http: ClientSession) -> None:
    response = await http.post("/sessions/nobody/search", json={"query": "cat", "top_k": 10})

    assert (response.status, await response.json()) == (200, {"results": []})


@pytest.mark.parametrize(
    ("options", "sessions"),
    [
        ({}, ["s1", "s1"]),
        ({"scope": "session"}, ["s1", "s1"]),
        ({"scope": "user"}, ["s1", "s1", "s2"]),
        ({"scope": "agent"}, ["s1", "s1"]),
        ({"scope": "user", "top_k": 1}, ["s2"]),
        ({"scope": "user", "filter": {"roles": ["assistant"]}}, ["s1"]),
        ({"scope": "user", "filter": {"since": "2026-04-02T12:00:00Z"}}, ["s1", "s2"]),
        ({"scope": "user", "filter": {"until": "2026-04-02T12:00:00Z"}}, ["s1"]),
        ({"scope": "user", "filter": {"metadata": {"day": "2026-04-03"}}, "top_k": 1}, ["s2"]),
        ({"scope": "user", "filter": {"metadata": {"nothing": None}}}, []),
        ({"scope": "user", "filter": {"eq": {"session_id": "s2"}}}, ["s2"]),
        ({"scope": "user", "filter": {"ne": {"metadata.day": "2026-04-03"}}}, ["s1", "s1"]),
        ({"scope": "user", "filter": {"not": {"eq": {"role": "user"}}}}, ["s1"]),
        ({"scope": "user", "filter": {"or": [{"eq": {"session_id": "s2"}}, {"roles": ["assistant"]}]}}, ["s1", "s2"]),
        ({"scope": "user", "filter": {"gt": {"timestamp": "2026-04-02T12:00:00Z"}}}, ["s2"]),
        ({"scope": "user", "filter": {"gte": {"timestamp": 1775131200000}}}, ["s1", "s2"]),
        ({"scope": "user", "filter": {"after": "2026-04-01T12:00:00Z", "before": "2026-04-03T12:00:00Z"}}, ["s1"]),
        ({"scope": "user", "filter": {"in": {"metadata.day": ["2026-04-01", "2026-04-03"]}}}, ["s1", "s2"]),
        ({"scope": "user", "filter": {"contains": {"metadata.day": "04-03"}}}, ["s2"]),
        ({"scope": "user", "filter": {"lt": {"metadata.day": "2026-04-02"}}}, ["s1"]),
        ({"scope": "user", "filter": {"eq": {"user_id": "ann"}}}, ["s1", "s1", "s2"]),
        ({"scope": "user", "filter": {"eq": {"agent_id": None, "name": None}}}, ["s1", "s1", "s2"]),
        ({"scope": "user", "filter": {}}, ["s1", "s1", "s2"]),
        ({"scope": "user", "filter": {"and": [{}]}}, ["s1", "s1", "s2"]),
        ({"scope": "user", "filter": {"not": {}}}, []),
        ({"min_score": 1.0}, []),
    ],
)
async def test_scope_and_filter_say_which_hits_count(
    http: ClientSession, options: dict[str, Any], sessions: list[str]
) -> None:
    assert sorted(hit["session_id"] for hit in await search_hits(http, **options)) == sessions


async def test_hits_are_explained_when_asked_for(http: ClientSession) -> None:
    hits = await search_hits(http, explain=True)

    assert [hit["explain"]["rank"] for hit in hits] == [1, 2]
    for explained in (hit["explain"] for hit in hits):
        assert -1 <= explained["similarity"] <= 1
        assert {"row", "reply", "episode"} <= explained["evidence"].keys()
        assert {"lexical", "dense"} <= explained["lifts"].keys()
        assert explained["total"] == pytest.approx(sum(explained["lifts"].values()), abs=1e-4)
    assert not any("explain" in hit for hit in await search_hits(http))


async def test_an_explained_search_counts_the_excluded_messages(http: ClientSession) -> None:
    options = {"query": "cat", "top_k": 1, "scope": "user", "filter": {"roles": ["user"]}, "explain": True}

    explanation = (await (await http.post(SEARCH, json=options)).json())["explain"]

    assert explanation.pop("took_ms").keys() == {"load", "filter", "rank", "fetch"}
    assert explanation == {
        "sessions": 2,
        "messages": 3,
        "filtered_out": 1,
        "beyond_top_k": 1,
        "below_min_score": 0,
        "store": "memory",
    }


async def test_a_context_is_within_its_budget_and_says_what_it_holds(http: ClientSession) -> None:
    await http.put("/sessions/s1/core-memory", json={"fact": "likes animals"})

    response = await http.get("/sessions/s1/context", params={"max_tokens": "100", "query": "cat", "explain": "true"})

    context = await response.json()
    assert response.status == 200
    assert context["context"].startswith("Core memories:\n- likes animals\n\nConversation:\n[2026-04-01] user: my cat")
    assert context["tokens"] <= context["max_tokens"] == 100
    assert response.headers["Engram-Index"] == str(context["index"]) == "8"
    assert {section["name"] for section in context["sections"]} >= {"core", "memories", "conversation"}


async def test_a_zero_budget_gives_an_empty_context(http: ClientSession) -> None:
    response = await http.get("/sessions/s1/context", params={"max_tokens": "0"})

    assert (await response.json())["context"] == ""


@pytest.mark.parametrize("form", ["openai", "anthropic"])
@pytest.mark.parametrize(
    "path", ["/sessions/s1/context", "/sessions/unknown/context", "/users/ann/context", "/context"]
)
async def test_a_context_in_the_format_of_a_model_is_refused_and_points_to_prompt(
    http: ClientSession, path: str, form: str
) -> None:
    responses = await http.get(path, params={"format": form}), await http.post(path, json={"format": form})

    for response in responses:
        assert response.status == 400
        assert f"format is '{form}'; it takes " in await response.text()
        assert "call prompt: POST /sessions/{session_id}/prompt" in await response.text()


async def test_memories_carry_their_numbers_only_when_asked(http: ClientSession) -> None:
    async def memories(**query: str) -> list[Any]:
        response = await http.get("/sessions/s1/context", params={"scope": "user", "query": "ill", **query})
        [items] = [part["items"] for part in (await response.json())["sections"] if part["name"] == "memories"]
        return list(items)

    [plain], [explained] = await memories(), await memories(explain="true")
    assert explained.keys() - plain.keys() == {"score", "similarity", "excerpt"}


async def test_a_context_is_explained_when_asked_for(http: ClientSession) -> None:
    query = {"scope": "user", "query": "ill", "long_term_top_k": "1", "max_tokens": "60"}

    explanation = (await (await http.get("/sessions/s1/context", params=query | {"explain": "true"})).json())["explain"]

    outcomes = [each["outcome"] for each in explanation["candidates"]]
    assert outcomes[0] == "memory"
    assert set(outcomes[1:]) <= {"conversation"}
    assert explanation["query"] == "ill"
    assert explanation["candidates"][0]["search"]["rank"] == 1
    assert explanation["search"]["messages"] == 3
    assert "explain" not in await (await http.get("/sessions/s1/context", params=query)).json()


async def test_the_context_of_an_unknown_session_is_404(http: ClientSession) -> None:
    response = await http.get("/sessions/nobody/context")

    assert (response.status, (await response.json())["code"]) == (404, "session_not_found")


async def test_contexts_are_counted(http: ClientSession) -> None:
    await http.get("/sessions/s1/context")

    metrics = await (await http.get("/metrics")).text()
    assert "engram_memory_context_requests_total 1" in metrics
    assert "engram_context_duration_seconds_count 1" in metrics


async def test_a_filter_matches_an_element_of_a_list_label(http: ClientSession) -> None:
    for message_id, tags in (("both", ["red", "blue"]), ("one", ["red"]), ("text", "red-blue"), ("numbers", [1, True])):
        message = {"id": message_id, "role": "user", "content": f"a cat, {message_id}", "metadata": {"tags": tags}}
        assert (await http.post("/sessions/s1/messages", json=message)).status == 204

    for search_filter, expected in (
        ({"contains": {"metadata.tags": "red"}}, {"both", "one", "text"}),
        ({"contains": {"metadata.tags": "re"}}, {"text"}),
        ({"contains": {"metadata.tags": 1}}, {"numbers"}),
        ({"eq": {"metadata.tags": "blue"}}, {"both"}),
        ({"metadata": {"tags": "red"}}, {"both", "one"}),
        ({"in": {"metadata.tags": ["blue", True]}}, {"both", "numbers"}),
        ({"gt": {"metadata.tags": 0}}, set()),
    ):
        assert {hit["id"] for hit in await search_hits(http, filter=search_filter)} == expected, search_filter
    [both] = [
        each for each in (await (await http.get("/sessions/s1/messages")).json())["messages"] if each["id"] == "both"
    ]
    assert both["metadata"] == {"tags": ["red", "blue"]}


async def test_a_filter_distinguishes_true_from_one(http: ClientSession) -> None:
    for message_id, label in (("yes", True), ("no", False), ("one", 1), ("one-point", 1.0), ("zero", 0), ("text", "1")):
        message = {"id": message_id, "role": "user", "content": f"a cat, {message_id}", "metadata": {"label": label}}
        await http.post("/sessions/s1/messages", json=message)

    for label, expected in ((True, {"yes"}), (False, {"no"}), (1, {"one", "one-point"}), (0, {"zero"})):
        hits = await search_hits(http, filter={"metadata": {"label": label}})
        assert {hit["id"] for hit in hits} == expected, label


@pytest.fixture
async def _tokyo(http: ClientSession) -> None:
    for at, content in (
        ("2026-05-01T07:30:00+09:00", "I swam in the cold lake."),
        ("2026-05-02T07:00:00+09:00", "I repaired the bicycle chain."),
        ("2026-05-02T08:50:00+09:00", "Good morning."),
    ):
        await http.post("/sessions/tokyo/messages", json={"role": "user", "content": content, "timestamp": at})
    await http.post("/sessions/tokyo/messages", json={"role": "assistant", "content": "Good morning."})


@pytest.mark.usefixtures("_tokyo")
@pytest.mark.parametrize("now", ["2026-05-02T09:00:00+09:00", "2026-05-02T00:00:00Z"])
async def test_yesterday_is_in_the_users_time_zone(http: ClientSession, now: str) -> None:
    options = {"query": "What did I do yesterday?", "now": now, "top_k": 1}

    response = await http.post("/sessions/tokyo/search", json=options)

    [hit] = (await response.json())["results"]
    assert hit["text"] == "I swam in the cold lake."


@pytest.mark.slow
@pytest.mark.usefixtures("_tokyo")
@pytest.mark.parametrize(
    ("now", "day"),
    [
        ("2026-05-02T09:00:00+09:00", "2026-05-01"),
        ("2026-05-02T00:00:00Z", "2026-05-01"),
        ("2026-05-02T00:00:00+00:00", "2026-05-01"),
        ("2026-05-01T20:00:00-04:00", "2026-04-30"),
    ],
)
async def test_a_context_has_dates_in_the_callers_time_zone(http: ClientSession, now: str, day: str) -> None:
    query = {"query": "When did I swim in the lake?", "now": now, "scope": "session", "long_term_top_k": "1"}
    for number in range(20):
        await http.post("/sessions/tokyo/messages", json={"role": "user", "content": f"It rains {number}."})

    context = await (await http.get("/sessions/tokyo/context", params=query)).json()

    assert f"- [{day}] user: I swam in the cold lake." in context["context"]


WRONG: list[tuple[Any, str]] = [
    ({"and": [{"eq": {"role": "user"}}, {"gt": {"timestamp": "x"}}]}, "filter.and[1].gt['timestamp'] is 'x'; it takes"),
    (
        {"and": [{}, {"or": [{"not": {"lt": {"timestamp": True}}}]}]},
        "filter.and[1].or[0].not.lt['timestamp'] is true; i",
    ),
    ({"gt": {"timestamp": 1.5}}, "filter.gt['timestamp'] is 1.5; it takes an RFC 3339 time, or whole milliseconds"),
    ({"gt": {"timestamp": 10**18}}, "filter.gt['timestamp'] is 1000000000000000000; it takes an RFC 3339 time"),
    ({"gt": {"metadata.n": None}}, "filter.gt['metadata.n'] is null; it takes a string or a number"),
    ({"gt": {"name": 3}}, "filter.gt['name'] is 3; it takes a string"),
    ({"eq": {"role": "boss"}}, "filter.eq['role'] is 'boss'; it takes 'user' or"),
    ({"eq": {"session_id": None}}, "filter.eq['session_id'] is null; it takes a string"),
    (
        {"eq": {"colour": "red"}},
        "filter.eq['colour'] is not a field; it takes role, name, timestamp, agent_id, user_id, se",
    ),
    ({"eq": {"metadata.": "red"}}, "filter.eq['metadata.'] is not a field"),
    (
        {"eq": {"metadata.a": [1]}},
        "filter.eq['metadata.a'] is an array; it takes a string, a number, true, false or nul",
    ),
    ({"eq": 3}, "filter.eq is 3; it takes an object"),
    (
        {"equals": {}},
        "filter.equals is unknown; it takes and, or, not, eq, ne, gt, gte, lt, lte, in, contains, after, ",
    ),
    ({"or": [{"nope": 1}]}, "filter.or[0].nope is unknown; it takes and, or"),
    ({"or": []}, "filter.or has 0 items; it takes 1 to 64"),
    ({"and": {}}, "filter.and is an object; it takes an array"),
    ({"in": {"role": "user"}}, "filter.in['role'] is 'user'; it takes an array"),
    ({"in": {"metadata.n": []}}, "filter.in['metadata.n'] has 0 items; it takes 1 to 100"),
    ({"in": {"metadata.n": [0] * 101}}, "filter.in['metadata.n'] has 101 items; it takes 1 to 100"),
    ({"in": {"role": ["user", 4]}}, "filter.in['role'][1] is 4; it takes a string"),
    ({"contains": {"name": 4}}, "filter.contains['name'] is 4; it takes a string"),
    ({"contains": {"timestamp": "2026"}}, "filter.contains['timestamp'] does not work on a timestamp"),
    ({"eq": {"metadata.a": "x" * 16_385}}, "filter.eq['metadata.a'] has 16385 characters; the limit is 16384"),
    ({"after": "yesterday"}, "filter.after is 'yesterday'; it takes an RFC 3339 time"),
    ({"not": {"before": "2026-02-30T00:00:00Z"}}, "filter.not.before is '2026-02-30T00:00:00Z'; there is no such time"),
    (
        {"and": [{"eq": {"role": "user"}}] * 40 + [{"or": [{"eq": {"role": "user"}}] * 25}]},
        "filter.and[40].or[24] has one comparison too many",
    ),
]


def nested(depth: int) -> Any:
    inner: Any = {"eq": {"role": "user"}}
    for _ in range(depth - 1):
        inner = {"not": inner}
    return inner


async def search_for_error(http: ClientSession, search_filter: Any) -> tuple[int, str, str]:
    response = await http.post("/sessions/s1/search", json={"query": "cat", "top_k": 10, "filter": search_filter})
    problem = await response.json()
    return response.status, problem.get("code", ""), problem.get("detail", "")


@pytest.mark.parametrize(("search_filter", "detail"), WRONG)
async def test_an_invalid_filter_error_names_the_field_path(
    http: ClientSession, search_filter: Any, detail: str
) -> None:
    status, code, actual_detail = await search_for_error(http, search_filter)

    assert (status, code) == (400, "invalid_value")
    assert actual_detail.startswith(detail)


async def test_filter_nesting_is_limited(http: ClientSession) -> None:
    assert (await search_for_error(http, nested(8)))[0] == 200
    status, _, actual_detail = await search_for_error(http, nested(9))

    assert status == 400
    assert actual_detail == f"filter{'.not' * 8} is 9 filters deep; the limit is 8"


@pytest.mark.parametrize("depth", [200, 400, 100_000])
async def test_a_filter_of_any_depth_is_refused(http: ClientSession, depth: int) -> None:
    body = b'{"query": "cat", "top_k": 1, "filter": ' + b'{"not": ' * depth + b'{"x": 1}' + b"}" * depth + b"}"

    response = await http.post("/sessions/s1/search", data=body, headers={"Content-Type": "application/json"})

    assert response.status == 400
    assert (await response.json())["code"] in {"invalid_value", "malformed_json"}
