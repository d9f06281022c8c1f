"""Everyday situations get a good context from a real node: README.md."""

from collections.abc import Iterator

import pytest

from tests.everyday.reading import load_situations
from tests.everyday.situation import Situation
from tests.everyday.verdicts import Stage, load_expected_failures, start_stage

SITUATIONS = load_situations()
EXPECTED_FAILURES = load_expected_failures()


@pytest.fixture(scope="module")
def stage() -> Iterator[Stage]:
    with start_stage(SITUATIONS) as ready:
        yield ready


def make_parameter(situation: Situation) -> object:
    """Return a situation as a parameter. One that is known to fail may pass: a better context breaks no build."""
    marks = [pytest.mark.xfail(reason="open.txt", strict=False)] if situation.title in EXPECTED_FAILURES else []
    return pytest.param(situation, id=f"{situation.theme}: {situation.title}", marks=marks)


@pytest.mark.slow
@pytest.mark.parametrize("situation", [make_parameter(situation) for situation in SITUATIONS])
def test_a_situation_gets_a_good_context(stage: Stage, situation: Situation) -> None:
    verdict = stage.judge(situation)

    if verdict.failed:
        pytest.fail(verdict.report(), pytrace=False)


@pytest.mark.slow
def test_every_known_failure_is_a_situation() -> None:
    assert {situation.title for situation in SITUATIONS} >= EXPECTED_FAILURES
