"""What stays of a long result, and of a call that is a line. Texts are model-written."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.recall.context.layout.truncation import shorten_text
from engram.recall.prompt.steps.excerpts import excerpt_result
from engram.recall.prompt.steps.lines import format_line, read_line_parts
from engram.recall.text.values import clip
from tests.client.agent_runs import write_step
from tests.recall.prompt.chats import to_rows
from tests.recall.rows import TOKENS

VALUES = [
    "$1,299.00",
    "-12 480,50",
    "1'299.50",
    "ann+bills@shop.example",
    "KXQPLM",
    "https://a.example/b?c=1&d=2",
    "Ж-58213",
]
WRAPPERS = [str, lambda text: json.dumps({"out": text}), lambda text: json.dumps([{"text": json.dumps({"out": text})}])]


@pytest.mark.parametrize("wrap", WRAPPERS, ids=["plain", "JSON", "nested"])
def test_ids_are_whole_also_within_json(wrap):
    text = "".join(f"{value}. Позвонить (at 10:22:34.777154)\n" for value in VALUES) + "that is all\nbye"

    assert excerpt_result(wrap(text))[1:] == ([], VALUES, ["that is all", "bye"])


def test_a_number_in_json_keeps_its_digits():
    assert excerpt_result('{"sum": 1299.50, "id": 123456789012345678901234567890}').ids == ["1299.50", "1234567890" * 3]


@pytest.mark.parametrize("value", VALUES)
def test_no_cut_splits_a_value(value):
    text = f'"{value}",' * 40
    cuts = [clip(text, length) for length in range(1, 60)]
    cuts += [shorten_text(text, TOKENS.count(text), tokens, TOKENS.count).text for tokens in range(8, 32)]

    assert set("".join(cuts).replace(value, "")) <= set('",[…] ')


@pytest.mark.parametrize("wrap", WRAPPERS, ids=["plain", "JSON", "nested"])
@pytest.mark.parametrize(
    "line",
    [
        "sqlite3.OperationalError: the table is locked",
        "fatal: not a git repository",
        "src/a.c:3:5: error: expected a name",
        "error[E0308]: mismatched types",
        "2026-03-01 10:00:02 ERROR the queue is full",
        "FAILED tests/test_a.py::test_b",
        "Process exited with code 137",
        "<returncode>1</returncode>",
        "HTTP/1.1 503 Service Unavailable",
    ],
)
def test_a_failure_is_found_before_any_footer(line, wrap):
    assert excerpt_result(wrap(f"started\n{line}\n" + "took a second\n" * 5)).failure == [line]


@pytest.mark.parametrize(
    ("fields", "failure"),
    [
        ({"error": {"message": "Card declined"}}, ["error: … message: Card declined"]),
        ({"success": False, "error": None}, ["success: false"]),
        ({"error": "", "errors": [], "exit_code": 0, "status": 200}, []),
        ({"text": "try:\n    pay()\nexcept KeyError: pass\n    ValueError: if it is late\nERROR = 40\nFailed: 0"}, []),
    ],
)
def test_fields_report_a_failure_and_source_code_does_not(fields, failure):
    assert excerpt_result(json.dumps(fields)).failure == failure


@given(
    st.lists(st.sampled_from(['{"a":', "[", "]", "}", '"', "\\n", "\\ud800", "\n", "1,", "error: ", "[" * 2_000, "é"]))
)
def test_any_text_has_a_short_excerpt_that_can_be_sent(pieces):
    for text in "".join(pieces), f'["{"".join(pieces)}"]':
        assert len(json.dumps(excerpt_result(text), ensure_ascii=False).encode()) < 10_000


@pytest.mark.parametrize(
    ("arguments", "start"),
    [
        ({"command": "make test"}, "(make test)"),
        ({"to": "savings", "from": "checking"}, "(to=savings, from=checking)"),
        ({"note": "a, to=b", "ids": [1, 2], "tag": ""}, '(note="a, to=b", tag="", ids=[1,2])'),
        ({**dict.fromkeys("abcd", "Dear team " * 30), "to": "bo@shop.example"}, "(to=bo@shop.example, a=Dear team"),
    ],
)
def test_a_line_names_the_arguments_and_keeps_the_short_ones(arguments, start):
    parts = list(map(read_line_parts, to_rows(write_step("openai", [("run", arguments, "ok")]))))

    assert format_line(1, parts).startswith(f"#1 run{start}")


def test_a_failed_command_of_the_responses_api_is_an_error():
    output = [{"stdout": "", "stderr": "no", "outcome": {"type": "exit", "exit_code": 2}}]
    [row] = to_rows([{"type": "shell_call_output", "call_id": "c", "output": output}])

    assert "→ error " in format_line(1, [read_line_parts(row)])
