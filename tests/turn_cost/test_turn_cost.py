"""The cost of a chat turn cannot creep up unnoticed."""

import json
from pathlib import Path

import pytest

from tests.turn_cost.counting import FIGURES, QUESTIONS, count_work

pytestmark = [pytest.mark.node, pytest.mark.timeout(600)]


def test_a_chat_takes_the_recorded_searches_model_tokens_and_function_calls(tmp_path: Path) -> None:
    counts = count_work(tmp_path)

    assert counts["searches"] == len(QUESTIONS)
    # A gain fails, too: unless it is recorded, it could be lost again.
    assert counts == pytest.approx(json.loads(FIGURES.read_text()), rel=0.03), (
        "if this is meant, run: python -m tests.turn_cost.counting"
    )
