"""When a call is sent again: with made-up answers and a made-up clock."""

import random

import httpx2
import pytest

from engram_client import (
    ConflictError,
    DeniedError,
    EngramError,
    OutcomeUnknownError,
    StrangerError,
    UnavailableError,
    routes,
)
from engram_client.call import Call, Route, nothing
from engram_client.node_pool import Nodes
from engram_client.retry import Trial

A, B, C = "http://a:1", "http://b:1", "http://c:1"
WRITE, READ = routes.ADD_MESSAGES, routes.GET_SESSION


class First(random.Random):
    """Draws the first of all, and the greatest of a range."""

    def choice(self, seq):  # type: ignore[no-untyped-def]
        return seq[0]

    def uniform(self, a: float, b: float) -> float:
        return b


def trial_of(*urls: str, route: Route = WRITE, is_repeatable: bool = True) -> Trial:
    call = Call(route=route, read=nothing, inside=["s"], written=["m1"], is_repeatable=is_repeatable)
    return Trial(call, Nodes(urls, First()), now_s=0, timeout_s=30, dice=First())


def answer(status: int, code: str, **headers: str) -> httpx2.Response:
    problem = {"type": "", "title": "", "status": status, "detail": "so it is", "code": code, "request_id": "r1"}
    request = httpx2.Request("GET", A)
    said = {name.replace("_", "-"): value for name, value in headers.items()}
    return httpx2.Response(status, json=problem, headers=said, request=request)


def test_one_node_is_asked_again_after_waits_that_double() -> None:
    trial = trial_of(A)

    waits = [trial.lose("refused", was_sent=False, now_s=0) for _ in range(8)]
    assert waits == [0.05, 0.1, 0.2, 0.4, 0.8, 1.6, 2.0, 2.0]


def test_every_node_is_asked_before_any_wait() -> None:
    trial = trial_of(A, B, C)

    asked = [(trial.node, trial.lose("refused", was_sent=False, now_s=0)) for _ in range(4)]
    assert asked == [(A, 0), (B, 0), (C, 0.05), (A, 0)]


def test_a_node_that_moved_meanwhile_is_asked_at_its_new_address() -> None:
    nodes = Nodes([A], First())
    call = Call(route=READ, read=nothing, inside=["s"])
    trial = Trial(call, nodes, now_s=0, timeout_s=30, dice=First())
    nodes.move(B)

    assert (trial.lose("refused", was_sent=False, now_s=0), trial.node) == (0, B)


def test_a_write_goes_where_the_leader_is_said_to_be() -> None:
    trial = trial_of(A, B, C)

    assert (trial.redirect(C, 0), trial.node) == (0, C)


def test_a_leader_that_does_not_answer_is_not_asked_again_at_once() -> None:
    trial = trial_of(A, B, C)
    trial.lose("refused", was_sent=False, now_s=0)

    assert (trial.redirect(A, 0), trial.node) == (0, C)
    assert trial.redirect(A, 0) == 0.05


def test_a_node_says_how_long_to_wait_but_not_for_a_leader() -> None:
    trial = trial_of(A)

    assert trial.refuse(answer(503, "overloaded", Retry_After="3"), 0) == 3
    assert trial.refuse(answer(503, "no_leader", Retry_After="3"), 0) == 0.1


def test_who_sends_too_much_waits_as_long_as_he_is_told() -> None:
    assert trial_of(A).refuse(answer(429, "rate_limited", Retry_After="1"), 0) == 1


@pytest.mark.parametrize(
    ("status", "code", "kind"),
    [
        (409, "message_conflict", ConflictError),
        (500, "internal", EngramError),
        (503, "not_clustered", UnavailableError),
    ],
)
def test_what_does_not_pass_is_not_repeated(status: int, code: str, kind: type[EngramError]) -> None:
    with pytest.raises(kind) as caught:
        trial_of(A, B).refuse(answer(status, code), 0)

    assert (caught.value.code, caught.value.status, caught.value.request_id) == (code, status, "r1")


def test_who_has_no_key_learns_where_the_client_takes_it() -> None:
    refused = answer(401, "unauthenticated")
    with pytest.raises(DeniedError, match="give the client `key`, or set ENGRAM_KEY"):
        trial_of(A).refuse(refused, 0)

    refused.request.headers["Authorization"] = "Bearer egk_old"
    with pytest.raises(DeniedError, match="so it is"):
        trial_of(A).refuse(refused, 0)


def test_an_answer_of_another_program_says_so() -> None:
    page = httpx2.Response(404, text="<h1>Apache</h1>", request=httpx2.Request("GET", A))

    with pytest.raises(StrangerError, match="http://a:1 with status 404 is no engram node: '<h1>Apache</h1>'"):
        trial_of(A).refuse(page, 0)


class TestWhenNothingListens:
    HERE = "http://127.0.0.1:1"

    def test_a_node_of_this_machine_that_never_answered_has_five_seconds(self) -> None:
        trial = trial_of(self.HERE)

        assert trial.miss(4.9) == 0.05
        with pytest.raises(UnavailableError) as caught:
            trial.miss(4.91)
        assert caught.value.detail == f"nothing listens at {self.HERE}; start a node with `engram serve`"

    def test_one_that_has_answered_may_come_back(self) -> None:
        nodes = Nodes([self.HERE], First())
        nodes.note(self.HERE, is_write=False)
        call = Call(route=READ, read=nothing, inside=["s"])

        assert Trial(call, nodes, now_s=0, timeout_s=30, dice=First()).miss(20) == 0.05

    @pytest.mark.parametrize("urls", [(A,), (HERE, "http://127.0.0.1:2")])
    def test_another_machine_or_a_cluster_may_still_be_starting(self, urls: tuple[str, ...]) -> None:
        assert trial_of(*urls).miss(20) < 1

    def test_one_that_answers_anything_is_there(self) -> None:
        trial = trial_of(self.HERE)
        trial.refuse(answer(503, "not_ready"), 0)

        assert trial.miss(20) == 0.1


class TestWhenTheTimeIsOver:
    def test_the_error_has_the_last_word_of_each_node(self) -> None:
        trial = trial_of(A, B)
        trial.lose("refused", was_sent=False, now_s=0)

        with pytest.raises(UnavailableError) as caught:
            trial.refuse(answer(503, "no_leader"), 29.99)
        assert caught.value.detail == f"no node took it within 30 s: {A}: refused; {B}: 503 so it is"
        assert caught.value.code == "no_leader"

    def test_an_attempt_that_it_cuts_short_does_not_hide_what_the_node_said_before(self) -> None:
        trial = trial_of(A, route=READ)
        trial.refuse(answer(503, "no_leader"), now_s=29.9)

        with pytest.raises(UnavailableError, match="503 so it is, and then timed out") as raised:
            trial.lose("timed out", was_sent=True, now_s=30)
        assert raised.value.code == "no_leader"

    def test_a_write_whose_answer_was_lost_once_may_be_done(self) -> None:
        trial = trial_of(A)
        trial.lose("broken", was_sent=True, now_s=0)

        with pytest.raises(OutcomeUnknownError) as caught:
            trial.lose("refused", was_sent=False, now_s=30)
        assert caught.value.ids == ("m1",)

    def test_a_read_changes_nothing(self) -> None:
        with pytest.raises(UnavailableError):
            trial_of(A, route=READ).lose("broken", was_sent=True, now_s=30)


def test_what_may_not_be_repeated_is_only_sent_again_while_no_node_has_it() -> None:
    trial = trial_of(A, route=routes.START_VERIFY, is_repeatable=False)
    trial.lose("refused", was_sent=False, now_s=0)

    with pytest.raises(OutcomeUnknownError):
        trial.lose("broken", was_sent=True, now_s=0)


def test_a_silent_node_does_not_take_all_the_time() -> None:
    trial = trial_of(A, B)

    patience = []
    for now_s in (0, 3, 9, 21):
        patience.append(trial.patience(now_s).read)
        trial.lose("silence", was_sent=True, now_s=now_s)
    assert patience == [3, 6, 12, 9]
    assert trial_of(A).patience(0).read == 10


def test_a_node_gets_time_for_what_is_much() -> None:
    call = Call(route=WRITE, read=nothing, inside=["s"], body=b" " * 2_500_000)

    assert Trial(call, Nodes([A, B], First()), now_s=0, timeout_s=30, dice=First()).patience(0).read == 13


def test_what_may_not_be_repeated_has_all_the_time() -> None:
    assert trial_of(A, is_repeatable=False).patience(0).read == 30
