"""When a member counts as stalled."""

from engram.node.catch_up import LAG_S_MAX, STALL_S, ProgressWatch, Target


def caught_up() -> ProgressWatch:
    watch = ProgressWatch(0)
    watch.target = Target(5, 0)
    assert watch.observe(0, applied_index=5, staged_count=0)
    return watch


def test_an_idle_member_whose_leader_answers_is_not_stalled() -> None:
    watch = caught_up()

    for now_s in range(1, 100):
        watch.target = Target(5, now_s)
        watch.observe(now_s, applied_index=5, staged_count=0)

    assert not watch.explain_stall(100)


def test_a_member_that_gets_no_read_index_is_stalled() -> None:
    watch = caught_up()

    watch.observe(STALL_S, applied_index=5, staged_count=0)

    assert not watch.explain_stall(STALL_S)
    assert watch.explain_stall(STALL_S + 1) == "no progress towards the leader for 11 s"


def test_a_slow_member_is_stalled_only_once_it_lags_by_a_minute() -> None:
    watch = caught_up()
    watch.target = Target(1000, 1)

    stalled_at = []
    for now_s in range(5, 80, 5):
        watch.observe(now_s, applied_index=5 + now_s, staged_count=0)
        stalled_at += [now_s] if watch.explain_stall(now_s) else []

    assert min(stalled_at) == LAG_S_MAX + 5


def test_a_new_member_that_receives_a_long_snapshot_has_not_caught_up_and_is_not_stalled() -> None:
    watch = ProgressWatch(0)
    watch.target = Target(1000, 0)

    for now_s in range(1, 300):
        watch.observe(now_s, applied_index=0, staged_count=now_s)

    assert not watch.has_caught_up
    assert not watch.explain_stall(300)
