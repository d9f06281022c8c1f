"""Which near misses of the format have one clear reading."""

import json
from itertools import count

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.inference.chat import ChatError
from engram.inference.json_answers import decode_json_answer, decode_json_list
from engram.learning.answers import CitedAnswer

NOTE = {"quote": 'I\'m "Ann" {[, // `', "message": 1}
OTHER = {"quote": "b", "message": 2}
ONE, TWO = json.dumps(NOTE), json.dumps(OTHER)
ANSWER = json.dumps({"notes": [NOTE]})


def read(answer):
    return [msgspec.json.decode(raw) for raw in decode_json_list(answer, "notes", item_field="quote")]


@pytest.mark.parametrize(
    "answer",
    [
        ANSWER,
        f"From [1], in the form {{notes}}:\n```json\n{ANSWER}\n```\nI left out {{the rest}} :-[",
        f'You asked for {{"notes": [...]}}. {ANSWER}',
        f"{ANSWER}\n{ANSWER}",
        f"[{ONE}]",
        ONE,
        f"[{ANSWER}]",
        f'{{"Notes": [{ONE}]}}',
        f'{{"facts": [{ONE}], "ignored": []}}',
        f'{{"notes": {ONE}}}',
        f'{{"name": "notes", "arguments": {json.dumps(ANSWER)}}}',
        f'{{"type": "object", "properties": {ANSWER}}}',
        json.dumps({"notes": f"[{ONE}]"}),
        json.dumps(ANSWER),
        f'{{"notes": [{ONE},],}}',
        f"{{notes: [ // that's all\n{ONE}]}}",
        repr({"notes": [NOTE], "done": True}),
        f"```json\n{ANSWER[:-1]}\n```",
    ],
)
def test_list_is_found_in_a_near_miss(answer):
    assert read(answer) == [NOTE]


def test_items_on_lines_of_their_own_form_a_list():
    assert read(f"{ONE}\n{TWO}") == [NOTE, OTHER]


@pytest.mark.parametrize("answer", ["[]", "{}", '{"notes": null}', '{"facts": []}', 'Nothing: {"notes": []}'])
def test_empty_answer_has_no_items(answer):
    assert read(answer) == []


@pytest.mark.parametrize(
    "answer",
    [
        "I cannot help with that.",
        "See [1].",
        '{"error": "no"}',
        '{"error": "no", "details": []}',
        '{"notes": "none"}',
        f'{ANSWER} or rather {{"notes": [{TWO}]}}',
        f'{ANSWER} or rather {{"notes": []}}',
        f'{{"notes": []}} or rather [{ONE}]',
        f'{{"kept": [{ONE}], "rejected": [{TWO}]}}',
        f'{{"notes": [{ONE}, {TWO[:-5]}',
        f'{{"notes": [{ONE}',
        f'{ONE}\n{{"quote": "b" "message": 2}}',
        '{"notes": [{"quote": "a", "message": 1 2}]}',
        '{"notes":' + "[" * 100_000,
    ],
    ids=count(),
)
def test_answer_without_one_clear_reading_is_refused(answer):
    with pytest.raises(ChatError, match="JSON that was asked for"):
        read(answer)


@pytest.mark.parametrize(
    "answer",
    ['{"answer": "a\nb", "citations": null}', '{"result": {"Answer": "a\\nb"}} {or so}', "{'answer': 'a\\nb'}"],
)
def test_object_is_found_in_a_near_miss(answer):
    assert decode_json_answer(answer, CitedAnswer) == CitedAnswer("a\nb")


SCALARS = st.none() | st.booleans() | st.integers(-9999, 9999) | st.floats(allow_nan=False, allow_infinity=False)


@pytest.mark.slow
@given(st.lists(st.fixed_dictionaries({"quote": st.text(), "other": SCALARS})), st.sampled_from([None, 2]))
def test_valid_json_is_never_changed(items, indent):
    assert read(json.dumps({"notes": items}, indent=indent, ensure_ascii=False)) == items


@given(
    st.lists(st.sampled_from([*"{}[]:,\"'\\`/\n 1", '"notes"', '"answer"', "quote", "None", "\\ud800"])).map("".join)
)
def test_any_text_is_read_or_refused(answer):
    for decode in (
        lambda: decode_json_list(answer, "notes", item_field="quote"),
        lambda: decode_json_answer(answer, CitedAnswer),
    ):
        try:
            result = decode()
        except ChatError as error:
            result = error

        assert isinstance(result, list | CitedAnswer | ChatError)
