"""Tests of the alert drill: scaling the durations in the rules, and reporting the alerts that fired."""

from tests.cluster.alerting import FAULTS, TimeSpan, format_rows, scale_rule_times


def test_rule_times_are_scaled_but_stay_longer_than_an_election() -> None:
    rules = "for: 5m\nexpr: predict_linear(free[6h], 86400) < 0 and increase(changes[15m]) > 3 and free offset 2h\nfor: 15s\n"

    assert scale_rule_times(rules) == (
        "for: 15s\nexpr: predict_linear(free[1080s], 4320) < 0 and increase(changes[45s]) > 3 and free offset 360s\nfor: 5s\n"
    )


def test_missing_or_false_alert_is_reported() -> None:
    fired = {"EngramDown": TimeSpan(108, 141), "EngramNodesDiffer": TimeSpan(110, 120)}

    lines = list(format_rows("a node is killed", FAULTS["a node is killed"], TimeSpan(100, 130), fired))

    assert lines == [
        "| a node is killed | EngramDown | 8 s | 11 s |",
        "| a node is killed | EngramMemberAway | NEVER | |",
        "| a node is killed | EngramNodesDiffer FALSE | 10 s | -10 s |",
    ]
