"""What each event counts for, folded in memory."""

from typing import get_args

import pytest

from engram.events import Event, SessionCreated, VisibilityChanged, WorkAbandoned
from engram.projections.state_machine.erasures import ErasureKind
from engram.projections.state_machine.fold import RULES, DecodedEntry, fold
from engram.projections.state_machine.state import (
    EMBEDDING_ABANDONED,
    EMBEDDING_DONE,
    EMBEDDING_PENDING,
    BatchState,
    Outcome,
    SessionState,
    Verdict,
)
from tests.projections.histories import (
    History,
    appended,
    created,
    deleted,
    embedded,
    pinned,
    session_deleted,
    unpinned,
    vector,
)

ACCEPTED, DUPLICATE, CONFLICT = Outcome.ACCEPTED, Outcome.DUPLICATE, Outcome.CONFLICT
DELETED, UNKNOWN = Outcome.DELETED, Outcome.UNKNOWN


def decoded(history: History) -> list[DecodedEntry]:
    return [
        DecodedEntry(index, item if isinstance(item, list) else [item])  # type: ignore[list-item]
        for index, item in enumerate(history, start=1)
    ]


def fold_verdicts(*history: Event | list[Event]) -> list[tuple[Outcome, int]]:
    """Return the verdicts on the events of the last entry."""
    return [(verdict.outcome, verdict.first_index) for verdict in fold(BatchState(), decoded(history))[-1]]


def fold_state(*history: Event | list[Event]) -> BatchState:
    batch = BatchState()
    fold(batch, decoded(history))
    return batch


def get_session(batch: BatchState, session_id: str = "s") -> SessionState:
    return batch.sessions["default", session_id]


def test_every_kind_of_event_has_its_rules() -> None:
    assert set(RULES) == set(get_args(Event))


def test_message_is_accepted_in_its_own_entry() -> None:
    assert fold_verdicts(appended("m1"), appended("m2")) == [(ACCEPTED, 2)]


def test_the_same_message_again_is_answered_with_its_first_index() -> None:
    assert fold_verdicts(appended("m1"), appended("m2"), appended("m1")) == [(DUPLICATE, 1)]


def test_data_is_the_same_whatever_the_order_of_its_keys() -> None:
    assert fold_verdicts(appended("m1", data='{"a":1,"b":[2]}'), appended("m1", data='{"b":[2],"a":1}')) == [
        (DUPLICATE, 1)
    ]


def test_repeated_message_without_data_matches_one_with_data() -> None:
    assert fold_verdicts(appended("m1", data="1"), appended("m1")) == [(DUPLICATE, 1)]


@pytest.mark.parametrize("before", [None, "1", "true", '{"a":[1,2]}'])
def test_other_data_under_the_same_id_is_a_conflict(before: str | None) -> None:
    assert fold_verdicts(appended("m1", data=before), appended("m1", data='{"a":[2,1]}')) == [(CONFLICT, 0)]
    assert fold_verdicts([appended("m1", data=before), appended("m1", data='{"a":[2,1]}')]) == [
        (ACCEPTED, 0),
        (CONFLICT, 0),
    ]


@pytest.mark.parametrize("other", [appended("m1", "other"), appended("m1", role="assistant")], ids=["text", "role"])
def test_other_content_under_the_same_id_is_a_conflict(other: Event) -> None:
    assert fold_verdicts(appended("m1"), other) == [(CONFLICT, 0)]


def test_an_id_belongs_to_its_session() -> None:
    assert fold_verdicts(appended("m1"), appended("m1", "other", session_id="t")) == [(ACCEPTED, 2)]


def test_one_conflict_refuses_the_whole_entry() -> None:
    history = [appended("m1"), [appended("m2"), appended("m1", "other"), appended("m1")]]

    assert fold_verdicts(*history) == [(ACCEPTED, 0), (CONFLICT, 0), (DUPLICATE, 1)]
    assert list(get_session(fold_state(*history)).messages) == ["m1"]


def test_duplicates_within_a_batch_are_no_conflict() -> None:
    assert fold_verdicts(appended("m1"), [appended("m2"), appended("m1")]) == [(ACCEPTED, 2), (DUPLICATE, 1)]


def test_one_id_with_two_texts_in_one_entry_refuses_it_and_makes_no_session() -> None:
    history = [[appended("m1"), appended("m2"), appended("m1", "other")]]

    assert fold_verdicts(*history)[-1] == (CONFLICT, 0)
    assert fold_state(*history).sessions == {}


def test_a_deleted_id_is_not_taken_again() -> None:
    assert fold_verdicts(appended("m1"), deleted("m1"), appended("m1")) == [(DELETED, 0)]


def test_a_batch_with_a_deleted_id_does_not_count() -> None:
    assert fold_verdicts(appended("m1"), deleted("m1"), [appended("m2"), appended("m1")]) == [
        (ACCEPTED, 0),
        (DELETED, 0),
    ]


def test_deleting_an_unknown_message_keeps_its_id_from_being_taken() -> None:
    assert fold_verdicts(created(), deleted("m1")) == [(UNKNOWN, 0)]
    assert fold_verdicts(created(), deleted("m1"), appended("m1")) == [(DELETED, 0)]


def test_deleting_a_message_of_an_unknown_session_changes_nothing() -> None:
    assert fold_verdicts(deleted("m1"), appended("m1")) == [(ACCEPTED, 2)]


def test_a_deleted_message_leaves_a_gap_in_the_ordinals() -> None:
    session = get_session(fold_state(appended("m1"), appended("m2"), deleted("m1"), appended("m3")))

    assert {message_id: message.ordinal for message_id, message in session.messages.items()} == {"m2": 1, "m3": 2}
    assert (session.next_ordinal, session.message_count, session.deletions) == (3, 2, 1)


def test_a_deleted_session_takes_its_tombstones_along() -> None:
    assert fold_verdicts(appended("m1"), deleted("m1"), session_deleted(), appended("m1")) == [(ACCEPTED, 4)]


def test_recreated_session_gets_a_new_key() -> None:
    batch = fold_state(appended("m1"), session_deleted(), appended("m2"))

    assert get_session(batch).key == 3
    assert list(get_session(batch).messages) == ["m2"]


def test_deleting_an_unknown_session_is_noted_for_the_long_term_store_only() -> None:
    batch = fold_state(session_deleted())

    assert fold_verdicts(session_deleted()) == [(UNKNOWN, 0)]
    assert [(erasure.kind, erasure.session_key) for erasure in batch.erasures] == [(ErasureKind.SESSION, 0)]
    assert batch.timeline == []


@pytest.mark.parametrize("first_write", [appended("m1"), pinned("f1"), created()])
def test_making_a_session_that_is_there_is_a_duplicate(first_write: Event) -> None:
    assert fold_verdicts(first_write, appended("m2"), created()) == [(DUPLICATE, 1)]


@pytest.mark.parametrize(
    "other",
    [
        created(agent_id="agent"),
        created(user_id="user"),
        SessionCreated(session_id="s", at_ms=1, metadata={"plan": "pro"}),
    ],
    ids=["agent", "user", "metadata"],
)
def test_creating_a_session_with_other_attributes_conflicts(other: Event) -> None:
    assert fold_verdicts(created(), other) == [(CONFLICT, 0)]


def test_a_session_may_be_opened_before_anything_is_in_it() -> None:
    opened = VisibilityChanged(session_id="s", at_ms=1, visibility="shared")

    assert fold_verdicts(opened) == [(ACCEPTED, 1)]
    assert get_session(fold_state(opened, appended("m1"))).visibility == "shared"


def test_a_message_without_vectors_in_its_entry_is_pending() -> None:
    session = get_session(fold_state([appended("m1"), embedded("m1")], appended("m2")))

    assert [message.embedding for message in session.messages.values()] == [EMBEDDING_DONE, EMBEDDING_PENDING]
    assert session.pending_embeddings == 1


def test_vectors_that_come_later_name_the_entry_of_their_message() -> None:
    batch = fold_state(appended("m1"), embedded("m1", 1))

    assert fold_verdicts(appended("m1"), embedded("m1", 1)) == [(ACCEPTED, 2)]
    assert (get_session(batch).pending_embeddings, get_session(batch).vectors_index) == (0, 2)


@pytest.mark.parametrize(
    "history",
    [
        [embedded("m1", 1)],
        [created(), embedded("m1", 1)],
        [appended("m2"), appended("m1"), embedded("m1", 1)],
        [appended("m1"), embedded("m1")],
        [appended("m1"), deleted("m1"), embedded("m1", 1)],
        [appended("m1"), session_deleted(), embedded("m1", 1)],
        [appended("m1"), session_deleted(), appended("m1"), embedded("m1", 1)],
    ],
    ids=["no session", "no message", "other entry", "not in it", "deleted", "session deleted", "another life"],
)
def test_vectors_of_another_text_than_the_current_one_count_for_nothing_and_are_erased(history: History) -> None:
    batch = fold_state(*history)  # type: ignore[arg-type]

    assert fold_verdicts(*history) == [(UNKNOWN, 0)]  # type: ignore[arg-type]
    assert batch.erasures[-1][:3] == (len(history), ErasureKind.STALE, "m1")


def test_new_vectors_replace_those_that_were_there() -> None:
    session = get_session(
        fold_state([appended("m1"), embedded("m1", chunks=[vector(), vector()])], embedded("m1", 1, model="model-b"))
    )

    assert [row.chunk for row in session.new_vectors[0]] == [0]
    assert (session.messages["m1"].model, session.messages["m1"].vectors_index) == ("model-b", 2)


def test_vectors_sent_again_with_their_message_are_a_duplicate() -> None:
    entry: list[Event] = [appended("m1"), embedded("m1")]

    assert fold_verdicts(entry, entry) == [(DUPLICATE, 1), (DUPLICATE, 1)]


def abandoned(message_id: str) -> WorkAbandoned:
    return WorkAbandoned(session_id="s", at_ms=1, work="embedding", message_id=message_id, error="away", attempts=3)


def test_work_given_up_is_visible_until_vectors_come() -> None:
    session = get_session(fold_state(appended("m1"), abandoned("m1")))
    retried = get_session(fold_state(appended("m1"), abandoned("m1"), embedded("m1", 1)))

    assert (session.messages["m1"].embedding, session.pending_embeddings, session.abandoned_embeddings) == (
        EMBEDDING_ABANDONED,
        0,
        1,
    )
    assert (retried.messages["m1"].embedding, retried.pending_embeddings, retried.abandoned_embeddings) == (
        EMBEDDING_DONE,
        0,
        0,
    )


@pytest.mark.parametrize(
    "history", [[], [created()], [[appended("m1"), embedded("m1")]]], ids=["session", "message", "work"]
)
def test_abandoning_unknown_or_finished_work_changes_nothing(history: History) -> None:
    assert fold_verdicts(*history, abandoned("m1")) == [(UNKNOWN, 0)]  # type: ignore[arg-type]


def test_a_fact_counts_once_whatever_its_id() -> None:
    assert fold_verdicts(pinned("f1"), pinned("f2")) == [(DUPLICATE, 1)]
    assert fold_verdicts(pinned("f1"), pinned("f1")) == [(DUPLICATE, 1)]


def test_another_text_under_a_facts_id_is_a_conflict() -> None:
    assert fold_verdicts(pinned("f1"), pinned("f1", "another fact")) == [(CONFLICT, 0)]


def test_an_unpinned_fact_may_be_pinned_again() -> None:
    assert fold_verdicts(pinned("f1"), unpinned("f1"), pinned("f2")) == [(ACCEPTED, 3)]


@pytest.mark.parametrize("history", [[], [created()]], ids=["session", "fact"])
def test_unpinning_what_is_not_pinned_is_unknown(history: History) -> None:
    assert fold_verdicts(*history, unpinned("f1")) == [(UNKNOWN, 0)]  # type: ignore[arg-type]


def test_the_timeline_names_the_entries_that_had_an_effect() -> None:
    batch = fold_state(appended("m1"), appended("m1"), appended("m1", "other"), deleted("m1"), appended("m2"))

    assert [moment[:2] for moment in batch.timeline] == [(1, 1), (1, 4), (1, 5)]


def test_every_entry_without_effect_is_traced_so_that_it_can_be_erased() -> None:
    batch = fold_state(
        appended("m1"),
        appended("m1"),
        appended("m1", "other"),
        created(agent_id="agent"),
        pinned("f1"),
        pinned("f1", "b"),
    )

    assert {(subject, log_index) for _, subject, log_index in batch.traces} >= {
        ("mm1", 2),
        ("mm1", 3),
        ("", 4),
        ("ff1", 6),
    }


def test_the_text_of_an_id_that_was_deleted_before_is_erased_at_once() -> None:
    batch = fold_state(appended("m1"), deleted("m1"), [appended("m1"), appended("m2")])

    assert batch.erasures[-1][:3] == (3, ErasureKind.ENTRY, "")


def test_an_empty_entry_changes_nothing() -> None:
    batch = BatchState()

    verdicts = fold(batch, [DecodedEntry(1, [appended("m1")]), DecodedEntry(2, []), DecodedEntry(3, [appended("m1")])])

    assert verdicts == [[Verdict(ACCEPTED, 1)], [], [Verdict(DUPLICATE, 1)]]


def test_later_events_of_an_entry_see_its_earlier_ones() -> None:
    assert fold_verdicts([appended("m1"), deleted("m1"), appended("m1")])[-1] == (DELETED, 0)
    assert fold_verdicts([pinned("f1"), unpinned("f1"), pinned("f1", "b")]) == [
        (ACCEPTED, 1),
        (ACCEPTED, 1),
        (ACCEPTED, 1),
    ]
    assert fold_verdicts(appended("m1"), [session_deleted(), appended("m1", "b"), created()])[1:] == [
        (ACCEPTED, 2),
        (DUPLICATE, 2),
    ]


def test_a_deletion_takes_the_ordinal_of_the_message_that_was_erased_before_it() -> None:
    """Where a message was erased from the log its deletion stands, and later messages keep their places."""
    full = fold_state(appended("m1"), appended("m2"), deleted("m1"), appended("m3"))
    erased = fold_state(created(), deleted("m1"), appended("m2"), deleted("m1"), appended("m3"))

    assert [get_session(batch).messages["m3"].ordinal for batch in (full, erased)] == [2, 2]
