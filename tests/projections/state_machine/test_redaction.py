"""What is left of an entry once something in it is forgotten."""

from engram.events import FactPinned, FactUnpinned, SessionCreated, decode, encode
from engram.projections.state_machine.erasures import Erasure, ErasureKind
from engram.projections.state_machine.redaction import redact_payload
from tests.projections.histories import appended, pinned, unpinned

OF_A_FACT = Erasure(5, ErasureKind.FACT, "f1", 1, "default", "s", text="a")


def test_a_fact_that_is_pinned_again_after_its_deletion_stays() -> None:
    payload = encode([unpinned("f1"), pinned("f1", "a")])

    assert redact_payload(payload, 5, {OF_A_FACT: True}) == payload


def test_fact_pinned_before_its_deletion_in_the_same_entry_is_erased() -> None:
    brief = encode([pinned("f1", "a"), unpinned("f1"), pinned("f2", "b")])

    left = decode(redact_payload(brief, 5, {OF_A_FACT: True}))

    assert [type(event) for event in left] == [FactUnpinned, FactUnpinned, FactPinned]
    assert left[1:] == [unpinned("f1"), pinned("f2", "b")]


def test_a_session_that_began_with_a_forgotten_fact_still_begins_there() -> None:
    left = decode(redact_payload(encode([pinned("f1", "a")]), 1, {OF_A_FACT: True}))

    assert [type(event) for event in left] == [SessionCreated, FactUnpinned]


def test_many_messages_are_erased_together_as_one_by_one() -> None:
    payload = encode([appended(f"m{number}", f"text {number}") for number in range(6)])
    erasures = [Erasure(5, ErasureKind.MESSAGE, f"m{number}", 1, "default", "s") for number in (4, 0, 1)]
    one_by_one = payload
    for erasure in erasures:
        one_by_one = redact_payload(one_by_one, 1, {erasure: True})

    together = redact_payload(payload, 1, dict.fromkeys(erasures, True))

    assert together == one_by_one
    assert [number for number in range(6) if b"text %d" % number in together] == [2, 3, 5]
