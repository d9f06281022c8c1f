import pytest

from engram.import_export.importers.chatgpt_markup import strip_markup


def mark(*parts: str) -> str:
    """Return a mark as ChatGPT writes it."""
    return "\ue200" + "\ue202".join(parts) + "\ue201"


@pytest.mark.parametrize(
    ("written", "seen"),
    [
        (f"Open on Sunday {mark('cite', 'turn0search0', 'turn0search3')}.", "Open on Sunday."),
        ("Ask " + mark("entity", '["people","Ann",0]') + ".", "Ask Ann."),
        (f"Ask {mark('entity', 'Ann')}.", "Ask Ann."),
        (f"See {mark('url', 'the timetable', 'https://example.org')}.", "See the timetable."),
        (mark("genui", '{"math_block":{"content":"a^2"}}'), "a^2"),
        ("Boats " + mark("image_group", '{"query":["boats"]}') + " float", "Boats float"),
        ("\ue203Seen\ue204 too", "Seen too"),
        ("Cut off \ue200cite\ue202turn0sea", "Cut off"),
        ("Saved again citeturn0search0turn1news2.", "Saved again."),
        ('Saved again: entity["people","Ann",0]', "Saved again: Ann"),
        ("Older【12†L1-L9】 and 【4:0†source】.", "Older and."),
        ("I cite 【this】 and \uf8ff", "I cite 【this】 and \uf8ff"),
    ],
)
def test_stripped_answer_is_the_text_that_was_displayed(written: str, seen: str) -> None:
    assert strip_markup(written, {}) == seen


def test_citation_is_replaced_by_its_title() -> None:
    cited = mark("cite", "turn0search0")
    references = [{"matched_text": cited, "alt": "([Bakery](https://example.org))"}, {"matched_text": " ", "alt": " "}]

    assert strip_markup(f"Open. {cited}", {"content_references": references}) == "Open. ([Bakery](https://example.org))"


@pytest.mark.slow
def test_unclosed_marks_take_linear_time() -> None:
    assert strip_markup("\ue200cite\ue202x" * 200_000, {}) == ""
