"""The shared deadlines for tests that wait for something but do not test timing."""

import time
from collections.abc import Callable
from threading import Event

DEADLINE_S = 60.0
"""Long enough that only a hang reaches it: a busy machine must not fail a test."""

EMBEDDED_S_MAX = 300.0
"""For whatever waits for the recall model, which has a low priority and gets little of a busy machine."""


def wait_until(
    condition: Callable[[], object], describe: Callable[[], str] = str, *, within_s: float = DEADLINE_S
) -> None:
    """Poll until `condition` holds. `describe` gives the details of a failure."""
    deadline_s = time.perf_counter() + within_s
    while not condition():
        assert time.perf_counter() < deadline_s, f"the condition did not come true in {within_s:g} s {describe()}"
        Event().wait(0.05)
