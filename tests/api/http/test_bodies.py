"""What the refusal of a body costs: a list or an object with a limit is counted before any of its items is looked at."""

import sys
from collections.abc import Callable, Iterator
from functools import partial

import msgspec
import pytest
from msgspec import inspect

from engram.api.handlers.message_body import parse_message_body, parse_rewind_body
from engram.api.http.bodies import decode_json
from engram.api.routes import ROUTES
from engram.api.schemas.documents import NewDocument
from engram.api.schemas.resources import SearchQuery
from engram.errors import InvalidError

pytestmark = pytest.mark.slow


def count_calls(parse: Callable[[bytes], object], body: object) -> tuple[int, str]:
    """Return the calls of Python functions that the refusal of a body takes, and its reason."""
    data, calls = msgspec.json.encode(body), []
    sys.setprofile(lambda _frame, event, _argument: calls.append(event))
    try:
        with pytest.raises(InvalidError) as refusal:
            parse(data)
    finally:
        sys.setprofile(None)
    return calls.count("call"), str(refusal.value)


def assert_same_work(parse: Callable[[bytes], object], build: Callable[[int], object], count: int) -> str:
    """Check that ten times the items take less than a call for each hundred more; return the reason."""
    few, _ = count_calls(parse, build(count))
    many, reason = count_calls(parse, build(10 * count))
    assert many - few < count / 10
    return reason


def iter_fields(kind: inspect.Type, seen: set[type]) -> Iterator[tuple[type, str, inspect.Type]]:
    """Yield each struct within a type, with the name and each alternative of each of its fields."""
    for each in iter_alternatives(kind):
        if isinstance(each, inspect.ListType):
            yield from iter_fields(each.item_type, seen)
        elif isinstance(each, inspect.StructType) and each.cls not in seen:
            seen.add(each.cls)
            for field in each.fields:
                yield from ((each.cls, field.encode_name, member) for member in iter_alternatives(field.type))
                yield from iter_fields(field.type, seen)


def iter_alternatives(kind: inspect.Type) -> Iterator[inspect.Type]:
    if isinstance(kind, inspect.Metadata):
        yield from iter_alternatives(kind.type)
    elif isinstance(kind, inspect.UnionType):
        for member in kind.types:
            yield from iter_alternatives(member)
    else:
        yield kind


def list_limited_fields() -> list[object]:
    seen: set[type] = set()
    return [
        pytest.param(struct, name, kind, id=f"{struct.__name__}.{name}")
        for route in ROUTES
        for body in route.request
        for struct, name, kind in iter_fields(inspect.type_info(body), seen)
        if isinstance(kind, inspect.ListType | inspect.DictType) and kind.max_length is not None
    ]


@pytest.mark.parametrize(("struct", "name", "kind"), list_limited_fields())
def test_every_list_with_a_limit_is_counted_first(struct: type, name: str, kind: inspect.ListType) -> None:
    def build(count: int) -> object:
        return {name: [{}] * count if isinstance(kind, inspect.ListType) else dict.fromkeys(map(str, range(count)), ())}

    assert_same_work(partial(decode_json, decoder=msgspec.json.Decoder(struct)), build, kind.max_length + 1_000)


MESSAGE = {"role": "user", "content": "Hi."}
ADD, REWIND = partial(parse_message_body, new_id=str), partial(parse_rewind_body, new_id=str)
SEARCH = partial(decode_json, decoder=msgspec.json.Decoder(SearchQuery))
PUT = partial(decode_json, decoder=msgspec.json.Decoder(NewDocument))


def number_keys(count: int) -> dict[str, object]:
    return dict.fromkeys(map(str, range(count)), 1) | {"last": {}}


@pytest.mark.parametrize(
    ("parse", "build", "reason"),
    [
        (ADD, lambda count: {"messages": [{}] * count}, "messages has 10000 items; it takes 1 to 500"),
        (ADD, lambda count: {"messages": [MESSAGE] * count}, "messages has 10000 items; it takes 1 to 500"),
        (REWIND, lambda count: {"to": "m", "replacement": [{}] * count}, "replacement has 10000 items; it takes 0 to 500"),
        (ADD, lambda count: MESSAGE | {"metadata": number_keys(count)}, "metadata has 10001 keys; it takes 64 at most"),
        (ADD, lambda count: MESSAGE | {"metadata": {"a": [*[1] * count, {}]}}, "metadata['a'][10000] is an object"),
        (ADD, lambda count: MESSAGE | {"content": [{}] * count}, "content[0].text is missing"),
        (PUT, lambda count: {"value": {}, "index": [*["a"] * count, 1]}, "index[10000] is 1"),
        (SEARCH, lambda count: {"query": "a", "top_k": 1, "filter": {"eq": number_keys(count)}}, "filter.eq['last'] is"),
    ],
    ids=["empty messages", "messages", "a rewind", "metadata", "a list in it", "empty parts", "paths", "comparisons"],
)  # fmt: skip
def test_a_refusal_takes_no_call_for_each_item(
    parse: Callable[[bytes], object], build: Callable[[int], object], reason: str
) -> None:
    assert assert_same_work(parse, build, 1_000).startswith(reason)
