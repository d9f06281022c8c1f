"""Keys in the fold: what is written with one counts only while it is good, in the order of the log."""

import pytest

from engram.events import Event, KeyMade, KeyRevoked, KeysUsed, SessionCreated, SessionRestriction
from engram.projections.state_machine.erasures import ErasureKind
from engram.projections.state_machine.state import Outcome
from tests.projections.histories import appended, created, session_deleted
from tests.projections.state_machine.test_fold import fold_state, fold_verdicts

ACCEPTED, FORBIDDEN = Outcome.ACCEPTED, Outcome.FORBIDDEN
PUBLIC = bytes(32)


def key(
    key_id: str = "k1", tenant: str = "default", *, at_ms: int = 1, user_id: str | None = None,
    session_prefix: str | None = None, expires_at_ms: int | None = None,
) -> KeyMade:  # fmt: skip
    return KeyMade(
        session_id="", at_ms=at_ms, tenant=tenant, key_id=key_id, public_key=PUBLIC, name="a test", rights=["write"],
        user_id=user_id, session_prefix=session_prefix, expires_at_ms=expires_at_ms,
    )  # fmt: skip


def revoked(key_id: str = "k1", *, ends_at_ms: int | None = None) -> KeyRevoked:
    return KeyRevoked(session_id="", at_ms=2, key_id=key_id, ends_at_ms=ends_at_ms)


def by(event: Event, key_id: str | None = "k1", *, at_ms: int = 1, reach: SessionRestriction | None = None) -> Event:
    return type(event)(
        **{name: getattr(event, name) for name in event.__struct_fields__}
        | {"by": key_id, "at_ms": at_ms, "reach": reach}
    )


@pytest.mark.parametrize(
    ("before", "outcome"),
    [
        ([key()], ACCEPTED),
        ([], FORBIDDEN),
        ([key("k2")], FORBIDDEN),
        ([key(tenant="acme")], FORBIDDEN),
        ([key(), revoked("k2")], ACCEPTED),
        ([key(), revoked()], FORBIDDEN),
        ([key(), revoked(), key()], FORBIDDEN),
        ([key(), revoked(ends_at_ms=6)], ACCEPTED),
        ([key(), revoked(ends_at_ms=5)], FORBIDDEN),
        ([key(expires_at_ms=6)], ACCEPTED),
        ([key(expires_at_ms=5)], FORBIDDEN),
        ([key(expires_at_ms=5), revoked(ends_at_ms=9)], FORBIDDEN),
    ],
)
def test_write_is_accepted_while_its_key_is_valid(before: list[Event], outcome: Outcome) -> None:
    [(judged_as, _)] = fold_verdicts(*before, by(appended("m1"), at_ms=5))

    assert judged_as == outcome


def test_nothing_of_a_refused_entry_stays() -> None:
    view = fold_state(key(), revoked(), [by(appended("m1")), appended("m2")])

    assert not view.sessions
    assert [(erasure.log_index, erasure.kind) for erasure in view.erasures] == [(3, ErasureKind.ENTRY)]


@pytest.mark.parametrize(
    ("write", "outcome"),
    [
        ([appended("m1", session_id="of-ann")], ACCEPTED),
        ([appended("m1", session_id="of-bob")], FORBIDDEN),
        ([session_deleted("of-bob")], FORBIDDEN),
        ([appended("m1", session_id="new")], FORBIDDEN),
        ([SessionCreated(session_id="new", at_ms=1, user_id="ann"), appended("m1", session_id="new")], ACCEPTED),
        ([SessionCreated(session_id="new", at_ms=1, user_id="bob"), appended("m1", session_id="new")], FORBIDDEN),
    ],
)
def test_a_key_of_one_user_writes_to_sessions_of_that_user(write: list[Event], outcome: Outcome) -> None:
    sessions = [created("of-ann", user_id="ann"), created("of-bob", user_id="bob")]

    verdicts = fold_verdicts(key(user_id="ann"), *sessions, [by(write[0]), *write[1:]])
    assert {judged_as for judged_as, _ in verdicts} == {outcome}


@pytest.mark.parametrize("key_id", ["k1", None])
@pytest.mark.parametrize(
    ("write", "outcome"),
    [
        (appended("m1", session_id="of-ann"), ACCEPTED),
        (appended("m1", session_id="of-bob"), FORBIDDEN),
        (session_deleted("of-bob"), FORBIDDEN),
        (appended("m1", session_id="new"), FORBIDDEN),
    ],
)
def test_token_is_restricted_even_if_its_key_is_not(write: Event, outcome: Outcome, key_id: str | None) -> None:
    sessions = [created("of-ann", user_id="ann"), created("of-bob", user_id="bob")]

    assert fold_verdicts(key(), *sessions, by(write, key_id, reach=SessionRestriction(user_id="ann")))[0][0] == outcome


def test_a_token_does_not_reach_further_than_its_key() -> None:
    write = by(appended("m1", session_id="of-bob"), reach=SessionRestriction(session_prefix="of-"))

    assert fold_verdicts(key(user_id="ann"), created("of-bob", user_id="bob"), write) == [(FORBIDDEN, 0)]


def test_a_key_with_a_prefix_writes_to_sessions_that_begin_so() -> None:
    limited = key(session_prefix="chat-")

    assert fold_verdicts(limited, by(appended("m1", session_id="chat-1"))) == [(ACCEPTED, 2)]
    assert fold_verdicts(limited, by(appended("m1", session_id="mail-1"))) == [(FORBIDDEN, 0)]


def test_the_last_day_of_use_is_known() -> None:
    view = fold_state(
        key(),
        KeysUsed(session_id="", at_ms=9, key_ids=["k1", "unknown"]),
        KeysUsed(session_id="", at_ms=7, key_ids=["k1"]),
    )

    assert view.keys.by_id["k1"].used_at_ms == 9
    assert list(view.keys.changed_keys) == ["k1"]
