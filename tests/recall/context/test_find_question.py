"""What somebody asks is found in what was pasted around it."""

import pytest

from engram.recall.context.layout.find_question import find_question_span
from engram.recall.context.layout.truncation import shorten_text
from tests.recall.rows import TOKENS

LOGS = {
    "a log": "2026-05-01T10:{0:02}:00Z ERROR worker-{0} failed to fetch /api/orders/{0}: the server is not there",
    "levels": "INFO  the request {0} of worker {0} was served to the client and is done",
    "code": "    if rate_{0}(country) is not None and country in TABLE_{0}:",
    "a table": "Ann;{0};Oslo;{0}.50",
    "a stack": "  at com.example.orders.Worker{0}.run(Worker.java:{0})",
}
QUESTIONS = [
    "Why is the total wrong?",
    "Find out why the total is wrong and fix it, but leave the tests alone.",
    "Fix the failing test please",
    "Warum ist die Summe falsch, und wie ändere ich das",  # a question without its mark
    "¿Por qué falla?",
    "为什么总数不对？",  # noqa: RUF001
]


@pytest.mark.parametrize("question", QUESTIONS)
@pytest.mark.parametrize("line", LOGS.values(), ids=LOGS)
def test_a_question_is_shown_wherever_it_stands_in_a_log(line: str, question: str) -> None:
    lines = [line.format(position) for position in range(600)]
    for position in (0, 300, 600):
        text = "\n".join([*lines[:position], question, *lines[position:]])
        tokens = TOKENS.count(text)
        for tokens_max in (48, 100, 1000):
            short = shorten_text(text, tokens, tokens_max, TOKENS.count, find_question_span(text))

            assert short.text.count(question) == 1
            assert TOKENS.count(short.text) <= tokens_max
            assert 0 < short.left_out_tokens < tokens


def test_a_question_of_several_lines_is_found_whole() -> None:
    question = "The total is wrong since yesterday.\nWhat do I have to do about that, and who is to blame for it all"
    text = "\n".join(["12:30 GET /"] * 50 + ["", question, ""] + ["12:31 GET /"] * 50)
    span = find_question_span(text)

    assert span is not None
    assert text[span.start : span.end] == question


def test_no_question_is_found_in_pure_prose_or_a_pure_log() -> None:
    assert (
        find_question_span(
            "\n".join(f"This is the sentence {position} of a long story that I told." for position in range(99))
        )
        is None
    )
    assert find_question_span("\n".join(f"12:{position} GET /" for position in range(99))) is None
