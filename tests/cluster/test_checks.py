"""The drill's checks must be able to detect violations: synthetic histories, each with one defect."""

from pathlib import Path

import pytest

from tests.cluster.checks import (
    NO_FINDINGS,
    StoredMessage,
    compare_session,
    compute_node_digests,
    find_digest_differences,
)
from tests.cluster.http_requests import UnexpectedResponseError
from tests.projections.histories import History, appended, apply, open_store, to_entries

SENT = {"m0": "zero", "m1": "one", "m2": "two", "m3": "three"}
ACKNOWLEDGED = ["m0", "m1", "m2"]


def stored(*ids: str) -> list[StoredMessage]:
    return [StoredMessage(message_id, SENT[message_id]) for message_id in ids]


def test_complete_ordered_session_has_no_findings() -> None:
    assert compare_session("here", ACKNOWLEDGED, SENT, stored("m0", "m1", "m2")) == NO_FINDINGS


def test_unacknowledged_message_may_be_stored() -> None:
    assert compare_session("here", ACKNOWLEDGED, SENT, stored("m0", "m1", "m2", "m3")) == NO_FINDINGS


def test_missing_acknowledged_message_is_reported_lost() -> None:
    findings = compare_session("here", ACKNOWLEDGED, SENT, stored("m0", "m2"))

    assert findings == NO_FINDINGS._replace(lost=["here/m1"])


def test_missing_session_loses_all_messages() -> None:
    assert len(compare_session("here", ACKNOWLEDGED, SENT, []).lost) == len(ACKNOWLEDGED)


def test_message_stored_twice_is_a_duplicate() -> None:
    findings = compare_session("here", ACKNOWLEDGED, SENT, stored("m0", "m1", "m1", "m2"))

    assert findings == NO_FINDINGS._replace(duplicates=["here/m1, 2 times"])


def test_unacknowledged_message_stored_twice_is_a_duplicate() -> None:
    findings = compare_session("here", ACKNOWLEDGED, SENT, stored("m0", "m1", "m2", "m3", "m3"))

    assert findings.duplicates == ["here/m3, 2 times"]


def test_wrong_order_is_reported() -> None:
    findings = compare_session("here", ACKNOWLEDGED, SENT, stored("m1", "m0", "m2"))

    assert findings == NO_FINDINGS._replace(disordered=["here: m1 stands where m0 should, and 2 are out of place"])


def test_altered_text_is_reported() -> None:
    findings = compare_session("here", ACKNOWLEDGED, SENT, [*stored("m0", "m1"), StoredMessage("m2", "too")])

    assert findings == NO_FINDINGS._replace(altered=["here/m2"])


def test_message_never_sent_is_reported() -> None:
    findings = compare_session("here", ACKNOWLEDGED, SENT, [*stored("m0", "m1", "m2"), StoredMessage("m9", "nine")])

    assert findings == NO_FINDINGS._replace(altered=["here/m9"])


def test_findings_can_be_added() -> None:
    one = compare_session("here", ACKNOWLEDGED, SENT, stored("m0", "m2"))
    other = compare_session("there", ACKNOWLEDGED, SENT, stored("m0", "m1"))

    assert (NO_FINDINGS + one + other).lost == ["here/m1", "there/m2"]


def test_read_models_that_differ_are_named() -> None:
    digests_by_node = {
        1: {"messages": "aa", "facts": "bb"},
        2: {"messages": "aa", "facts": "bb"},
        3: {"messages": "ab"},
    }

    assert find_digest_differences(digests_by_node) == [
        "facts: node 3 is not like node 1",
        "messages: node 3 is not like node 1",
    ]


def test_equal_read_models_do_not_differ() -> None:
    assert find_digest_differences({1: {"messages": "aa"}, 2: {"messages": "aa"}}) == []


def make_folders(path: Path) -> dict[int, Path]:
    folders = {1: path / "one", 2: path / "other"}
    for folder in folders.values():
        folder.mkdir()
    return folders


async def write_node(folder: Path, history: History) -> None:
    store = await open_store(folder)
    await apply(store, to_entries(history))
    await store.close()


async def test_nodes_that_folded_the_same_have_equal_digests(tmp_path: Path) -> None:
    folders = make_folders(tmp_path)
    for folder in folders.values():
        await write_node(folder, [appended("m1"), appended("m2")])

    digests_by_node = await compute_node_digests(folders, tmp_path / "scratch", index=2)

    assert find_digest_differences(digests_by_node) == []


async def test_node_with_different_projection_is_reported(tmp_path: Path) -> None:
    folders = make_folders(tmp_path)
    await write_node(folders[1], [appended("m1"), appended("m2")])
    await write_node(folders[2], [appended("m1"), appended("m2", "other")])

    digests_by_node = await compute_node_digests(folders, tmp_path / "scratch", index=2)

    assert find_digest_differences(digests_by_node) == ["messages: node 2 is not like node 1"]


async def test_node_with_empty_projection_does_not_count_as_equal(tmp_path: Path) -> None:
    with pytest.raises(UnexpectedResponseError, match="has folded entry 0"):
        await compute_node_digests(make_folders(tmp_path), tmp_path / "scratch", index=1)
