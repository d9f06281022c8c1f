"""Keys are unique, and rows come back from Redis as they went in."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.projections.primary.rows import FactRow, MessageRow, SessionName, SessionRow
from engram.projections.redis import layout as redis_rows
from engram.projections.redis.layout import KeySpace, RedisState, UnreadableValueError

texts = st.text(st.characters(exclude_categories=["Cs"]), max_size=20)
numbers = st.integers(0, 2**62)
scalars = (
    st.none()
    | st.booleans()
    | st.integers(-(2**63), 2**63 - 1)
    | st.floats(allow_nan=False, allow_infinity=False)
    | texts
)
items = st.lists(texts | st.booleans() | st.integers(-9, 9), max_size=2).map(tuple)
labels = st.dictionaries(texts, scalars | items, max_size=3)
messages = st.builds(
    MessageRow,
    session_key=numbers,
    ordinal=numbers,
    message_id=texts,
    role=st.sampled_from(["user", "assistant", "system", "tool"]),
    name=st.none() | texts,
    text=texts,
    tokens=numbers,
    occurred_at_ms=st.none() | st.integers(-(2**62), 2**62),
    at_ms=numbers,
    log_index=numbers,
    metadata=labels,
    embedding=st.sampled_from(["done", "pending", "abandoned"]),
    data=st.none() | texts,
    original=st.none() | texts,
    utc_offset_min=st.none() | st.integers(-1439, 1439),
    private=st.booleans(),
    shared_by=st.none(),
)
sessions = st.builds(
    SessionRow,
    tenant=texts,
    session_id=texts,
    agent_id=st.none() | texts,
    user_id=st.none() | texts,
    metadata=labels,
    visibility=st.sampled_from(["private", "shared"]),
    **{field: numbers for field in SessionRow._fields if SessionRow.__annotations__[field] is int},
)
facts = st.builds(FactRow, texts, texts, numbers, numbers, numbers)


@given(st.lists(messages, max_size=3))
def test_messages_round_trip(rows: list[MessageRow]) -> None:
    assert repr(redis_rows.decode_messages([redis_rows.encode_message(row) for row in rows])) == repr(rows)


@given(st.lists(facts, max_size=5, unique_by=lambda fact: fact.fact_id))
def test_facts_round_trip_in_order(rows: list[FactRow]) -> None:
    stored = {name.encode(): value for name, value in reversed(redis_rows.encode_facts(rows).items())}

    assert redis_rows.decode_facts(stored) == rows


@given(sessions, st.integers(0, 9))
def test_sessions_round_trip(row: SessionRow, count: int) -> None:
    decoded = redis_rows.decode_header(redis_rows.encode_header(row, "log", window=5, messages=count, facts=count))

    assert decoded is not None
    header, session = decoded
    assert repr(session) == repr(row)
    assert (header.store, header.window, header.messages, header.facts) == ("log", 5, count, count)


def test_state_round_trips() -> None:
    state = RedisState(store="log", epoch="e", number=3, applied=7, complete=True, unscrubbed=True)

    assert redis_rows.decode_state(redis_rows.encode_state(state)) == state


@pytest.mark.parametrize("data", [None, b"", b"{}", b"[1]", b'{"format":1}', b"\xff"])
def test_invalid_state_or_header_decodes_to_none(data: bytes | None) -> None:
    assert redis_rows.decode_state(data) is None
    assert redis_rows.decode_header(data) is None


@pytest.mark.parametrize("data", [b"", b"{}", b"null", b"\xff\xfe"])
def test_invalid_message_or_fact_is_unreadable(data: bytes) -> None:
    with pytest.raises(UnreadableValueError):
        redis_rows.decode_messages([data])
    with pytest.raises(UnreadableValueError):
        redis_rows.decode_facts({b"f": data})


names = st.text(st.sampled_from("a:%3A25é *{}[]"), min_size=1, max_size=6)
session_names = st.builds(SessionName, names, names)


@given(session_names)
def test_session_name_is_parsed_from_its_keys(name: SessionName) -> None:
    space = KeySpace(7)

    assert {space.parse_session_name(key) for key in space.session_keys(name)} == {name}


@given(session_names, session_names)
def test_two_sessions_never_share_a_key(one: SessionName, other: SessionName) -> None:
    space = KeySpace(1)

    assert (one == other) == bool(set(space.session_keys(one)) & set(space.session_keys(other)))


@given(session_names)
def test_no_session_has_the_key_of_the_state(name: SessionName) -> None:
    space = KeySpace(1)

    assert space.state not in space.session_keys(name)


def test_keys_are_as_they_are_published() -> None:
    keys = KeySpace(3).session_keys(SessionName("default", "a:b"))

    assert keys.messages == "engram:3:default:a%3Ab:messages"
    assert keys.facts == "engram:3:default:a%3Ab:core"
    assert keys.header == "engram:3:default:a%3Ab:session"


def test_foreign_keys_belong_to_no_session() -> None:
    space = KeySpace(1)

    for key in ("engram:1:state", "engram:1:a:b:c", "engram:1:a:messages", "engram:2:a:b:core", "x", "engram:1:"):
        assert space.parse_session_name(key) is None
