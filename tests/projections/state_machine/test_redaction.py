"""What is left of an entry once something in it is forgotten."""

from engram.events import FactPinned, FactUnpinned, SessionCreated, decode, encode
from engram.projections.state_machine.erasures import Erasure, ErasureKind
from engram.projections.state_machine.redaction import redact_payloads
from tests.projections.histories import pinned, unpinned

OF_A_FACT = Erasure(5, ErasureKind.FACT, "f1", 1, "default", "s", text="a")


def test_a_fact_that_is_pinned_again_after_its_deletion_stays() -> None:
    payload = encode([unpinned("f1"), pinned("f1", "a")])

    assert redact_payloads({5: payload}, OF_A_FACT, {5}) == {}


def test_fact_pinned_before_its_deletion_in_the_same_entry_is_erased() -> None:
    brief = encode([pinned("f1", "a"), unpinned("f1"), pinned("f2", "b")])

    left = decode(redact_payloads({5: brief}, OF_A_FACT, {5})[5])

    assert [type(event) for event in left] == [FactUnpinned, FactUnpinned, FactPinned]
    assert left[1:] == [unpinned("f1"), pinned("f2", "b")]


def test_a_session_that_began_with_a_forgotten_fact_still_begins_there() -> None:
    left = decode(redact_payloads({1: encode([pinned("f1", "a")])}, OF_A_FACT, {1})[1])

    assert [type(event) for event in left] == [SessionCreated, FactUnpinned]
