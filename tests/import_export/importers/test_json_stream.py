import json
from collections.abc import Iterator

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.errors import CorruptionError
from engram.import_export.importers import json_stream
from engram.import_export.importers.json_stream import iter_records
from engram.import_export.importers.owners import find_owners

TRAILING_COMMA = "9 on: ',}]'"
"""Where the json module reports a comma before a closing brace."""

VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False) | st.text(),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(), inner, max_size=4),
    max_leaves=12,
)
RECORDS = st.lists(st.dictionaries(st.text(), VALUES, max_size=4), max_size=6)


def cut(data: bytes, size: int) -> Iterator[bytes]:
    return (data[start : start + size] for start in range(0, len(data), size))


@pytest.mark.slow
@given(
    expected=RECORDS,
    size=st.integers(1, 40),
    indent=st.sampled_from([None, 2]),
    escapes=st.sampled_from(["all", "few"]),
)
def test_records_of_a_list_are_the_same_however_they_arrive(
    expected: list[dict[str, object]], size: int, indent: int | None, escapes: str
) -> None:
    data = json.dumps(expected, indent=indent, ensure_ascii=escapes == "all").encode()

    assert list(iter_records(cut(data, size))) == expected


@pytest.mark.slow
@given(expected=RECORDS, cut_off=st.floats(0, 1, exclude_max=True), size=st.integers(1, 40))
def test_a_list_that_was_cut_off_gives_what_came_before_and_an_error(
    expected: list[dict[str, object]], cut_off: float, size: int
) -> None:
    data = json.dumps(expected).encode()
    stream = iter_records(cut(data[: max(1, int(len(data) * cut_off))], size))
    seen: list[object] = []

    with pytest.raises(CorruptionError, match="it was cut off"):
        seen.extend(stream)

    assert seen == expected[: len(seen)]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"])
@pytest.mark.parametrize("size", [1, 3, 1000])
def test_any_unicode_encoding_is_read(encoding: str, size: int) -> None:
    data = '[\r\n{"text": "Zoë 😀"}\r\n]\r\n'.encode(encoding)

    assert list(iter_records(cut(data, size))) == [{"text": "Zoë 😀"}]


def test_lists_in_the_outermost_object_hold_records_and_the_rest_is_one() -> None:
    data = b'{"total": 2, "results": [{"a": 1}, {"a": 2}], "facts": [], "of": {"results": [3]}}\n{"b": 3}\n{}'

    assert list(iter_records([data])) == [{"a": 1}, {"a": 2}, {"total": 2, "of": {"results": [3]}}, {"b": 3}]


def test_records_of_a_list_belong_to_whom_the_object_names_before_it() -> None:
    data = b'{"user_id": "ann", "results": [{"a": 1}, {"user_id": "ben"}]}'

    assert [find_owners(record).user_id for record in iter_records([data])] == ["ann", "ben", "ann"]


@pytest.mark.parametrize(
    "data",
    [
        b'{"id": 1, "messages": [{"role": "user"}, {"role": "assistant"}]}',
        b'{"id": 1, "conversations": [{"from": "human"}, {"from": "gpt"}]}',
    ],
)
def test_messages_stay_together(data: bytes) -> None:
    assert list(iter_records([data, data])) == [json.loads(data)] * 2


def test_a_list_in_a_list_is_a_conversation() -> None:
    assert list(iter_records([b'[[{"role": "user"}], [{"role": "tool"}], [], [1]]'])) == [
        {"messages": [{"role": "user"}]},
        {"messages": [{"role": "tool"}]},
        {},
        {},
    ]


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        (b'[{"a": 1} {"b": 2}]', "not valid JSON from character 11 on"),
        (b'[{"a": x' + b" " * 99, "not valid JSON from character 8 on"),
        (b'[{"a": 1},]', "not valid JSON from character 11 on: ']'"),
        (b'[{"a": 1,}]', f"not valid JSON from character {TRAILING_COMMA}"),
        (b"hello", "not valid JSON from character 1 on: 'hello'"),
        ('[{"a": "Zoë"}]'.encode("cp1252"), "not all in utf-8: it was saved in an older encoding"),
        (b"[" * 100_000, "cannot be read"),
    ],
)
def test_syntax_error_reports_its_position(data: bytes, reason: str) -> None:
    with pytest.raises(CorruptionError, match=reason):
        list(iter_records([data]))


def test_endless_record_is_not_buffered(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(json_stream, "RECORD_CHARACTERS_MAX", 10_000)
    read_bytes = 0

    def endless() -> Iterator[bytes]:
        nonlocal read_bytes
        yield b'[{"a": "'
        while True:
            read_bytes += 1000
            yield b"a" * 1000

    with pytest.raises(CorruptionError, match="longer than 10000 characters"):
        list(iter_records(endless()))

    assert read_bytes < 30_000
