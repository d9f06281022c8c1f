import pytest

from engram.import_export.importers.assistant_documents import DocumentTracker, search_simple_pattern
from engram.import_export.importers.conversation import ForeignMessage

TEXT = "# Plan\nRow (early).\n# Food\nBread.\nApples."


@pytest.mark.parametrize(
    ("pattern", "expected"),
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
def test_simple_patterns_match_like_regular_expressions(pattern: str, expected: str | None) -> None:
    assert search_simple_pattern(pattern, TEXT) == expected


def test_document_appears_once_at_its_last_change() -> None:
    documents = DocumentTracker()
    documents.set_text("d", "Plan", "Row at six.", position=1, at_ms=10)
    documents.replace_text("d", "six", "seven", position=2, at_ms=20)
    messages = [ForeignMessage(message_id=text, role="user", text=text) for text in ("A", "B", "C")]

    texts = [(message.text, message.at_ms) for message in documents.merge_into_messages(messages)]

    assert texts == [("A", None), ("B", None), ("Plan\n\nRow at seven.", 20), ("C", None)]


def test_changes_that_do_not_fit_are_counted() -> None:
    documents = DocumentTracker()
    documents.set_text("d", "", "Row at six.", position=0, at_ms=None)

    documents.replace_text("d", "eight", "nine", position=0, at_ms=None)
    documents.replace_text("unknown", "six", "nine", position=0, at_ms=None)

    assert documents.failed_edits == 2
    assert [message.text for message in documents.merge_into_messages([])] == ["Row at six."]
