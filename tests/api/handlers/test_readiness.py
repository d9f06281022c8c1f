"""What a node says of what it stands on."""

import pytest

from engram.api.handlers.readiness import certificate_status, clock_status, lancedb_status, raft_plain_text_status
from engram.projections.lance.feed import LanceStatus


def test_a_clock_behind_the_log_is_reported_with_the_difference() -> None:
    dependency = clock_status(3 * 86_400_000 + 60_000)

    assert (dependency.ready, dependency.required) == (True, False)
    assert "3 days, 0:01:00 ahead of it" in dependency.detail
    assert clock_status(0).detail == "not behind the log"


def test_lancedb_error_details_appear_only_in_the_log() -> None:
    error = "write: RuntimeError: Generic S3 error: http://10.0.0.9:9000/team-bucket: Connection refused"

    dependency = lancedb_status(LanceStatus(cursor=7, lag_rows=2, waiting_erasures=0, last_error=error, ready=False))

    assert (dependency.ready, dependency.required) == (False, False)
    assert dependency.detail == "failed to write, trying again: the node's output has the reason"


def test_a_stalled_lancedb_says_how_far_it_is_behind() -> None:
    dependency = lancedb_status(LanceStatus(7, 0, 0, None, ready=False, lag_entries=3, is_stalled=True))

    assert dependency.detail == "vectors up to entry 7, 3 entries behind; it does not answer: check its disk or bucket"


DAY_S = 86_400


@pytest.mark.parametrize(
    ("left_s", "reload_error", "ready", "detail"),
    [
        (20 * DAY_S, "", True, "the certificate expires in 20 days"),
        (DAY_S / 2, "", True, "the certificate expires in 12.0 hours"),
        (-1.0, "", False, "the certificate has expired"),
        (
            20 * DAY_S,
            "/etc/secret/tls.key: ...",
            False,
            "the certificate expires in 20 days; a newer one cannot be used: the node's output has the reason",
        ),
    ],
)
def test_a_certificate_is_ready_while_it_is_valid_and_the_newest(
    left_s: float, reload_error: str, detail: str, *, ready: bool
) -> None:
    dependency = certificate_status("raft", left_s, reload_error)

    assert (dependency.name, dependency.ready, dependency.required, dependency.detail) == (
        "raft_tls",
        ready,
        False,
        detail,
    )


def test_plain_text_peers_are_reported_until_there_are_none() -> None:
    assert raft_plain_text_status({3, 1}).detail.endswith("nodes 1, 3 do so")
    assert raft_plain_text_status(()).detail.endswith("no node does so any more, and it can be set to required")
