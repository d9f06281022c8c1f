"""What is found in messages without a model: rarely, and right."""

import pytest

from engram.knowledge.extraction import CHARACTERS_MAX, STATEMENTS_PER_MESSAGE_MAX, extract_from_text


def extracted(text: str) -> list[str]:
    return [" ".join(filter(None, each[:3])) for each in extract_from_text(text)]


@pytest.mark.parametrize(
    ("text", "statements"),
    [
        ("My sister Ana lives in Porto and is allergic to nuts.", ["has_sister Ana", "Ana lives_in Porto"]),
        ("I just moved to Oslo, and I work as a nurse at St. Olav.", ["lives_in Oslo", "works_as nurse"]),
        ("I live in New York City these days", ["lives_in New York City"]),
        ("My brother's name is Alex. I'm vegan.", ["has_brother Alex", "is vegan"]),
        ("my cat, Luna, and my friend Jake's car", ["has_cat Luna"]),
        ("I'm allergic to shellfish.", ["allergic_to shellfish"]),
        ("My birthday is on May 4.", ["birthday May 4"]),
        ("Bob works at OpenAI. Alice knows Bob.", ["Bob works_at OpenAI", "Alice knows Bob"]),
    ],
)
def test_statements_about_self_and_others_are_extracted(text: str, statements: list[str]) -> None:
    assert extracted(text) == statements


@pytest.mark.parametrize(
    "text",
    [
        "If I moved to Paris, what would change?",
        "I'd like to live in Rome",
        "I used to live in Rome",
        "I don't live in Rome",
        "Does Ana live in Porto?",
        "Explain it like I'm 10",
        "hello my friend, I am Bob",
        "my job is hard, and my boss is worse",
        "She works at Acme",
        "my friend I'm sure is wrong",
        "I don\N{RIGHT SINGLE QUOTATION MARK}t believe Ana lives in Porto",
        "`I live in Rome` is the text of the button",
        "Translate:\n```\nI live in Rome\n```",
        "> I live in Rome",
        "",
    ],
)
def test_non_statements_are_not_extracted(text: str) -> None:
    assert extracted(text) == []


def test_a_quote_is_a_part_of_the_message() -> None:
    text = "Well, my sister Ana lives in Porto (since May)."

    assert [each.quote for each in extract_from_text(text)] == ["my sister Ana", "Ana lives in Porto"]


@pytest.mark.slow
def test_long_message_is_limited_in_time_and_statements() -> None:
    people = " ".join(f"A{number} knows B{number}." for number in range(10_000))

    assert len(extracted(people)) == STATEMENTS_PER_MESSAGE_MAX
    assert extracted("x " * CHARACTERS_MAX + "I live in Rome") == []
    for bait in ("I live in ", "my friend ", "A knows ", "Aa Aa ", "I I I ", "my my "):
        assert len(extracted(bait * 20_000)) <= STATEMENTS_PER_MESSAGE_MAX
