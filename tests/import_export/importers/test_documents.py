import pytest

from engram.import_export.importers.conversation import ForeignMessage
from engram.import_export.importers.documents import Documents, found_by

TEXT = "# Plan\nRow (early).\n# Food\nBread.\nApples."


@pytest.mark.parametrize(
    ("pattern", "found"),
    [
        (".*", TEXT),
        (r"[\s\S]*", TEXT),
        ("Bread", "Bread"),
        (r"Row \(early\)\.", "Row (early)."),
        (r"Plan\nRow", "Plan\nRow"),
        (r"^# Plan.*?\n", "# Plan\n"),
        ("# Food.*", "# Food\nBread.\nApples."),
        ("(?s)#.*#", "# Plan\nRow (early).\n#"),
        ("Soup", None),
        ("Row.*Soup", None),
        ("(a+)+b", None),
        (r"\d", None),
        ("", None),
    ],
)
def test_a_pattern_finds_what_assistants_mean_by_it(pattern: str, found: str | None) -> None:
    assert found_by(pattern, TEXT) == found


def test_a_document_stands_once_where_it_was_changed_last() -> None:
    documents = Documents()
    documents.write("d", "Plan", "Row at six.", place=1, at_ms=10)
    documents.change("d", "six", "seven", place=2, at_ms=20)
    said = [ForeignMessage(message_id=text, role="user", text=text) for text in ("A", "B", "C")]

    texts = [(message.text, message.at_ms) for message in documents.among(said)]

    assert texts == [("A", None), ("B", None), ("Plan\n\nRow at seven.", 20), ("C", None)]


def test_changes_that_do_not_fit_are_counted() -> None:
    documents = Documents()
    documents.write("d", "", "Row at six.", place=0, at_ms=None)

    documents.change("d", "eight", "nine", place=0, at_ms=None)
    documents.change("unknown", "six", "nine", place=0, at_ms=None)

    assert documents.lost == 2
    assert [message.text for message in documents.among([])] == ["Row at six."]
