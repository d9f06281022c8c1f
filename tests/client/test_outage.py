"""How long the calls of a chat wait for a node that is away."""

import pytest

from engram_client import DeniedError, EngramError, UnavailableError
from engram_client.outage import PAUSE_S, SKIPPED_CALLS_MAX, SKIPPED_S_MAX, Outage, is_outage


@pytest.fixture
def outage() -> Outage:
    outage = Outage()
    outage.record_failure(UnavailableError("no node took it"), now_s=0)
    return outage


def test_later_calls_only_probe_until_one_has_got_its_prompt(outage: Outage) -> None:
    assert all(outage.needs_probe(now_s=1) for _ in range(100))

    outage.end()

    assert not outage.needs_probe(now_s=1)


def test_a_node_that_answers_the_probe_and_fails_again_is_left_alone_for_a_while(outage: Outage) -> None:
    outage.record_passed_probe()
    outage.record_failure(UnavailableError("overloaded"), now_s=5)

    with pytest.raises(UnavailableError, match="overloaded"):
        outage.needs_probe(now_s=4 + PAUSE_S)
    assert outage.needs_probe(now_s=5 + PAUSE_S)


def test_a_node_that_is_too_far_for_a_probe_gets_a_whole_wait_now_and_then(outage: Outage) -> None:
    probes = [outage.needs_probe(now_s=SKIPPED_S_MAX + 1) for _ in range(3 * SKIPPED_CALLS_MAX)]

    assert [position for position, is_probe in enumerate(probes) if not is_probe] == [SKIPPED_CALLS_MAX]


@pytest.mark.parametrize(
    ("error", "goes_on"), [(DeniedError("wrong key", status=401), False), (EngramError("a bug", status=500), True)]
)
def test_an_error_that_comes_at_once_slows_no_other_chat(error: EngramError, *, goes_on: bool) -> None:
    outage = Outage()

    outage.record_failure(error, now_s=0)

    assert (outage.needs_probe(now_s=1), is_outage(error)) == (False, goes_on)
