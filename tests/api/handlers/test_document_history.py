"""GET /namespaces/{namespace}/diff and /history."""

from typing import Any

import pytest
from aiohttp import ClientSession

from engram.events import record_name

NAMESPACE = "users.ann"


async def put(http: ClientSession, key: str, city: str, namespace: str = NAMESPACE) -> int:
    response = await http.put(f"/documents/{namespace}/{key}", json={"value": {"city": city}})
    return int(response.headers["Engram-Index"])


async def get_json(http: ClientSession, what: str, **query: str) -> Any:
    response = await http.get(f"/namespaces/{NAMESPACE}/{what}", params=query)
    assert response.status == 200, await response.text()
    return await response.json()


def city(name: str) -> dict[str, str]:
    return {"city": name}


async def test_a_diff_has_the_old_and_new_value(http: ClientSession) -> None:
    first = await put(http, "home", "Porto")
    await put(http, "same", "Faro")
    since = await put(http, "gone", "Braga")
    await put(http, "home", "Lisbon")
    last = await put(http, "home", "Rome")
    new = await put(http, "new", "Oslo")
    await put(http, "else", "Bonn", "users.ben")
    await http.delete(f"/documents/{NAMESPACE}/gone")

    diff = await get_json(http, "diff", **{"from": str(since)})

    assert (diff["namespace"], diff["from_index"], diff["to_index"]) == (["users", "ann"], since, 8)
    assert diff["changed"] == [
        {
            "key": "home", "index": last, "value": city("Rome"), "index_before": first, "value_before": city("Porto"),
        },
        {"key": "new", "index": new, "value": city("Oslo"), "index_before": None, "value_before": None},
    ]  # fmt: skip
    assert diff["deleted"] == [{"record": record_name("", "gone"), "index": 8}]


async def test_an_earlier_span_shows_the_values_of_its_end(http: ClientSession) -> None:
    await put(http, "home", "Porto")
    until = await put(http, "home", "Lisbon")
    await put(http, "home", "Rome")
    await put(http, "gone", "Braga")
    await http.delete(f"/documents/{NAMESPACE}/gone")

    diff = await get_json(http, "diff", **{"from": "1", "to": str(until)})

    assert [(each["value"], each["value_before"]) for each in diff["changed"]] == [(city("Lisbon"), city("Porto"))]
    assert diff["deleted"] == []


async def test_a_document_that_came_back_is_new_and_not_deleted(http: ClientSession) -> None:
    since = await put(http, "home", "Porto")
    await http.delete(f"/documents/{NAMESPACE}/home")
    await put(http, "home", "Rome")

    diff = await get_json(http, "diff", **{"from": str(since)})

    assert [(each["value"], each["value_before"]) for each in diff["changed"]] == [(city("Rome"), None)]
    assert diff["deleted"] == []


async def test_the_history_has_each_version(http: ClientSession) -> None:
    await put(http, "home", "Porto")
    await put(http, "else", "Bonn", "users.ben")
    await put(http, "home", "Lisbon")

    history = await get_json(http, "history", order="desc")
    first = await get_json(http, "history", limit="1")
    second = await get_json(http, "history", limit="1", cursor=first["next_cursor"])

    assert [(event["type"], event["namespace"], event["value"]) for event in history["events"]] == [
        ("RecordPut", ["users", "ann"], city("Lisbon")),
        ("RecordPut", ["users", "ann"], city("Porto")),
    ]
    assert [event["index"] for event in (*first["events"], *second["events"])] == [1, 3]


async def test_an_unknown_namespace_has_no_changes(http: ClientSession) -> None:
    await put(http, "else", "Bonn", "users.ben")

    assert (await get_json(http, "diff"))["changed"] == []
    assert (await get_json(http, "history"))["events"] == []


@pytest.mark.parametrize(
    ("path", "expected_detail"),
    [
        ("users..ann/diff", "a label of the namespace"),
        ("users..ann/history", "a label of the namespace"),
        ("a/history?cursor=AAAA", "the namespace does not exist"),
        ("a/diff?from=9", "applied"),
        ("a/diff?from=1&to=0", "after to"),
    ],
)
async def test_an_invalid_parameter_is_named(http: ClientSession, path: str, expected_detail: str) -> None:
    await put(http, "home", "Porto")

    response = await http.get(f"/namespaces/{path}")

    assert response.status == 400
    assert expected_detail in (await response.json())["detail"]
