"""Half a minute of the soak with a fixed seed; `make soak MINUTES=60` runs it for any length of time."""

from pathlib import Path

import pytest

from tests.soak.run import SoakOptions, run


@pytest.mark.drill
@pytest.mark.long
@pytest.mark.timeout(300)
async def test_a_node_keeps_its_promises_for_half_a_minute(tmp_path: Path) -> None:
    log_lines: list[str] = []

    outcome = await run(SoakOptions(minutes=0.5, seed=7), tmp_path, log_lines.append)

    assert outcome.problems() == []
    assert outcome.tally.checked["a context keeps to its budget and has the last message"] > 0
    assert outcome.tally.checked["every message comes in the event stream"] > 0
    assert outcome.tally.checked["a message that was read has its note"] > 0
    assert outcome.nodes[0].long_lived_processes()
