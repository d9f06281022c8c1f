"""A property that finds two different states says which row differs, and gives the events as an export."""

import asyncio
import re
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from engram.events import MessageAppended, MessageDeleted
from engram.import_export.export_format import ExportReader
from engram.projections.state_machine import messages
from tests.cli.conftest import Run, folder, run  # noqa: F401 - fixtures
from tests.cli.data_folder import DataFolder
from tests.projections.histories import Entry, appended, deleted, pinned, to_entries, unpinned
from tests.property.comparing import assert_same_state, encode_export
from tests.property.test_projections import as_log, check_erased_history, fold_to_state

pytestmark = pytest.mark.slow

EVENTS = st.sampled_from([[appended("m1")], [deleted("m1")], [appended("m2")], [pinned("f1")]])


@pytest.fixture(scope="module")
def report() -> str:
    """Return the report of a property that runs while a deletion keeps the session's `token_count`."""
    remove_message = vars(messages)["remove_message"]

    def keep_token_count(batch, session, message_id, message) -> None:
        remove_message(batch, session, message_id, message)
        session.token_count += message.tokens

    @settings(max_examples=200, derandomize=True, database=None, phases=(Phase.generate, Phase.shrink))
    @given(st.lists(EVENTS, min_size=1, max_size=8).map(as_log))
    def erasure_changes_nothing(entries: list[Entry]) -> None:
        asyncio.run(check_erased_history(entries, every=8))

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(messages, "remove_message", keep_token_count)
        with pytest.raises(AssertionError) as failure:
            erasure_changes_nothing()
    return "\n".join([str(failure.value), *failure.value.__notes__])


def test_report_names_the_table_the_key_and_both_values(report: str) -> None:
    tokens = appended("m1").tokens

    assert report.splitlines()[1:3] == [
        "table sessions, key session_key=1",
        f"  token_count: expected {tokens}, actual 0",
    ]


def test_report_shows_the_arguments_of_the_property(report: str) -> None:
    assert re.search(r"entries=[^,\s]", report)


def test_report_has_the_shrunk_events_as_an_export_that_imports(report: str, folder: DataFolder, run: Run) -> None:  # noqa: F811
    export = "".join(f"{line}\n" for line in report.splitlines() if line.startswith("{")).encode()
    Path("counterexample.jsonl").write_bytes(export)

    result = run("import", "counterexample.jsonl")

    assert result.code == 0, result.err
    events = [event for entry in ExportReader().feed(export) for event in entry.events]
    assert [type(event) for event in events] == [MessageAppended, MessageDeleted]
    assert run("rebuild", "projections").code == 0
    expected = asyncio.run(fold_to_state(as_log([[appended("m1")], [deleted("m1")]])))
    assert asyncio.run(folder.digest()) == expected.digests


def test_export_takes_an_erased_entry_and_one_with_several_times() -> None:
    entries = [*to_entries([[appended("m1", at_ms=3), unpinned("f1")]]), Entry(2, b"")]
    reader = ExportReader()

    [entry] = reader.feed(encode_export(entries))

    assert [event.at_ms for event in entry.events] == [3, 3]
    assert reader.finish().index == 2


@pytest.mark.parametrize("lacking_side", ["expected", "actual"])
@pytest.mark.parametrize("position", [0, 1])
async def test_report_names_a_row_that_one_side_lacks(lacking_side: str, position: int) -> None:
    whole = await fold_to_state(to_entries([appended("m1"), appended("m2")]))
    lacking = replace(whole, digests={}, rows={**whole.rows, "messages": [whole.rows["messages"][1 - position]]})
    expected, actual = (lacking, whole) if lacking_side == "expected" else (whole, lacking)

    with pytest.raises(AssertionError) as failure:
        assert_same_state(expected, actual, "both have all messages")

    report = str(failure.value)
    assert f"table messages, key log_index={position + 1}, session_key=1, ordinal=" in report
    assert re.search(rf"{lacking_side} row: +none", report)
    assert f"message_id='m{position + 1}'" in report
