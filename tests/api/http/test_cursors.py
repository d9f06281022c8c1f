import asyncio

import msgspec
import pytest
from aiohttp import ClientSession
from hypothesis import given
from hypothesis import strategies as st

from engram.api.http.cursors import PAGE_BYTES_MAX, decode_cursor, encode_cursor, page_reply, read_page_rows
from engram.errors import InvalidError

positions = st.integers(-(2**63), 2**63 - 1)


@given(positions, st.lists(st.text() | st.integers() | st.none()))
def test_a_cursor_leads_back_to_its_position(position: int, of: list[object]) -> None:
    assert decode_cursor(encode_cursor(position, of), of) == position


@given(positions, st.data())
def test_a_cursor_with_one_character_changed_is_refused(position: int, data: st.DataObject) -> None:
    cursor = encode_cursor(position, ["messages", 1])
    offset = data.draw(st.integers(0, len(cursor) - 1))
    other = data.draw(st.characters(codec="ascii").filter(lambda character: character != cursor[offset]))

    with pytest.raises(InvalidError) as caught:
        decode_cursor(cursor[:offset] + other + cursor[offset + 1 :], ["messages", 1])

    assert caught.value.code == "invalid_cursor"


@given(st.text(max_size=40))
def test_any_other_text_is_refused(text: str) -> None:
    with pytest.raises(InvalidError):
        decode_cursor(text, ["messages", 1])


def test_a_cursor_of_another_list_is_refused() -> None:
    cursor = encode_cursor(7, ["messages", 1, False])

    for other in (["messages", 2, False], ["messages", 1, True], ["sessions", 1, False]):
        with pytest.raises(InvalidError):
            decode_cursor(cursor, other)


@pytest.mark.slow
@pytest.mark.parametrize("route", ["messages", "history"])
async def test_a_page_ends_before_it_has_too_many_bytes(http: ClientSession, route: str) -> None:
    """What many clients ask for at once has to fit the memory, and nothing of the list is left out for that."""
    text = "é\n" * 80_000  # 240 kB of UTF-8, 320 kB of JSON
    ids = [f"m{number}" for number in range(16)]
    for each in ids:
        message = {"id": each, "role": "user", "content": text}
        assert (await http.post("/sessions/s1/messages", json=message)).status == 204
    seen: list[str] = []
    sizes: list[int] = []
    cursor: dict[str, str] = {}
    while True:
        response = await http.get(f"/sessions/s1/{route}", params={"limit": "200", **cursor})
        sizes.append(len(await response.read()))
        page = await response.json()
        items = page["messages"] if route == "messages" else page["events"]
        seen += [each.get("message_id", each.get("id")) for each in items if each.get("type") != "MessageEmbedded"]
        if page["next_cursor"] is None:
            break
        cursor = {"cursor": page["next_cursor"]}

    assert seen == ids
    assert 3_000_000 < max(sizes) <= PAGE_BYTES_MAX


def test_an_item_that_is_larger_than_a_page_is_a_page() -> None:
    items = ["x" * PAGE_BYTES_MAX, "y"]

    assert page_reply(items, lambda count: items[:count]).body == msgspec.json.encode(items[:1])


@given(st.integers(0, 300), st.integers(1, 200), st.integers(0, 300))
def test_rows_are_read_in_parts_and_none_twice(count: int, limit: int, after: int) -> None:
    async def read(after: int | None, limit: int) -> list[int]:
        return list(range(count))[(after or 0) : (after or 0) + limit]

    rows, are_all = asyncio.run(read_page_rows(read, after, limit, position=lambda row: row + 1, size=lambda _: 0))

    assert rows == list(range(after, min(count, after + limit)))
    assert are_all is (count <= after + limit)
