"""GET /namespaces/{namespace}/diff and /history."""

from typing import Any

import pytest
from aiohttp import ClientSession

from engram.events import record_name

NAMESPACE = "users.ann"


async def put(http: ClientSession, key: str, city: str, namespace: str = NAMESPACE) -> int:
    answer = await http.put(f"/documents/{namespace}/{key}", json={"value": {"city": city}})
    return int(answer.headers["Engram-Index"])


async def asked(http: ClientSession, what: str, **query: str) -> Any:
    answer = await http.get(f"/namespaces/{NAMESPACE}/{what}", params=query)
    assert answer.status == 200, await answer.text()
    return await answer.json()


def city(name: str) -> dict[str, str]:
    return {"city": name}


async def test_both_values_of_what_changed_are_told(http: ClientSession) -> None:
    first = await put(http, "home", "Porto")
    await put(http, "same", "Faro")
    since = await put(http, "gone", "Braga")
    await put(http, "home", "Lisbon")
    last = await put(http, "home", "Rome")
    new = await put(http, "new", "Oslo")
    await put(http, "else", "Bonn", "users.ben")
    await http.delete(f"/documents/{NAMESPACE}/gone")

    told = await asked(http, "diff", **{"from": str(since)})

    assert (told["namespace"], told["from_index"], told["to_index"]) == (["users", "ann"], since, 8)
    assert told["changed"] == [
        {
            "key": "home", "index": last, "value": city("Rome"), "index_before": first, "value_before": city("Porto"),
        },
        {"key": "new", "index": new, "value": city("Oslo"), "index_before": None, "value_before": None},
    ]  # fmt: skip
    assert told["deleted"] == [{"record": record_name("", "gone"), "index": 8}]


async def test_an_earlier_span_shows_the_values_of_its_end(http: ClientSession) -> None:
    await put(http, "home", "Porto")
    until = await put(http, "home", "Lisbon")
    await put(http, "home", "Rome")
    await put(http, "gone", "Braga")
    await http.delete(f"/documents/{NAMESPACE}/gone")

    told = await asked(http, "diff", **{"from": "1", "to": str(until)})

    assert [(each["value"], each["value_before"]) for each in told["changed"]] == [(city("Lisbon"), city("Porto"))]
    assert told["deleted"] == []


async def test_a_document_that_came_back_is_new_and_not_deleted(http: ClientSession) -> None:
    since = await put(http, "home", "Porto")
    await http.delete(f"/documents/{NAMESPACE}/home")
    await put(http, "home", "Rome")

    told = await asked(http, "diff", **{"from": str(since)})

    assert [(each["value"], each["value_before"]) for each in told["changed"]] == [(city("Rome"), None)]
    assert told["deleted"] == []


async def test_the_history_has_each_version(http: ClientSession) -> None:
    await put(http, "home", "Porto")
    await put(http, "else", "Bonn", "users.ben")
    await put(http, "home", "Lisbon")

    told = await asked(http, "history", order="desc")
    first = await asked(http, "history", limit="1")
    second = await asked(http, "history", limit="1", cursor=first["next_cursor"])

    assert [(event["type"], event["namespace"], event["value"]) for event in told["events"]] == [
        ("RecordPut", ["users", "ann"], city("Lisbon")),
        ("RecordPut", ["users", "ann"], city("Porto")),
    ]
    assert [event["index"] for event in (*first["events"], *second["events"])] == [1, 3]


async def test_in_an_unknown_namespace_nothing_happened(http: ClientSession) -> None:
    await put(http, "else", "Bonn", "users.ben")

    assert (await asked(http, "diff"))["changed"] == []
    assert (await asked(http, "history"))["events"] == []


@pytest.mark.parametrize(
    ("path", "said"),
    [
        ("users..ann/diff", "a label of the namespace"),
        ("users..ann/history", "a label of the namespace"),
        ("a/history?cursor=AAAA", "the namespace does not exist"),
        ("a/diff?from=9", "applied"),
        ("a/diff?from=1&to=0", "after to"),
    ],
)
async def test_what_is_wrong_with_a_question_is_named(http: ClientSession, path: str, said: str) -> None:
    await put(http, "home", "Porto")

    answer = await http.get(f"/namespaces/{path}")

    assert answer.status == 400
    assert said in (await answer.json())["detail"]
