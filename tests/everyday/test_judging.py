"""Each kind of expectation holds for a good context, and not for a bad one."""

import pytest

from tests.everyday.judging import find_faults
from tests.everyday.playing import ReceivedContext
from tests.everyday.situation import Expectation

MOVED = "Memories:\n- [2026-04-18] user: Our new address is 3 Elm Street.\n\nConversation:\n"


def make_context(text: str, **texts_by_section: list[str]) -> ReceivedContext:
    return ReceivedContext("strict", 800, text, texts_by_section, asides=2)


def is_good(text: str, kind: str, *words: str, number: int = 1, **texts_by_section: list[str]) -> bool:
    return not find_faults([Expectation(kind, words, number)], make_context(text, **texts_by_section))


def test_words_may_be_broken_over_lines() -> None:
    assert is_good("user: two\n  lemons", "shows", "two lemons", "no lemons")
    assert not is_good("user: two\n  lemons", "not", "two lemons")
    assert not is_good("user: red, blue", "shows", "red", "blue", "green", number=3)
    assert not is_good("user: red, blue", "at most", "red", "blue", "green", number=1)


def test_expectation_with_a_section_checks_only_that_section() -> None:
    both = make_context(
        "Memories:\n- [2026-05-01] user: A red door.", memories=["A red door."], conversation=["A blue one."]
    )

    assert not find_faults([Expectation("shows", ["red door"], section="memories")], both)
    assert find_faults([Expectation("shows", ["red door"], section="conversation")], both)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (MOVED + "user: We live at 14 Oak Road.", False),
        (MOVED + "user: [2026-03-02] We live at 14 Oak Road.", True),
        (
            "Memories:\n- [2026-03-02] user: We live at 14 Oak Road.\n\nConversation:\nuser: Now it is 3 Elm Street.",
            True,
        ),
        ("Memories:\n- [2026-03-02] user: We live at 14 Oak Road.", False),
        (MOVED + "user: Which address?", True),
    ],
)
def test_outdated_text_must_be_recognizable_as_older(text: str, *, expected: bool) -> None:
    assert is_good(text, "outdated", "14 Oak Road", "3 Elm Street") is expected


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("Conversation:\nuser: I drive", False),
        ("Conversation:\nPriya: I drive", True),
        ("user Priya: Yes.\nI drive", True),
        ("user: Priya: I drive", True),
        ("- [2026-05-01] Tom: I cook\n  Priya: I drive", True),
        ("- [2026-05-01] Priya: I cook\n  Tom: I drive", False),
    ],
)
def test_the_text_must_say_who_speaks(text: str, *, expected: bool) -> None:
    assert is_good(text, "said by Priya", "I drive") is expected


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("Conversation:\nuser: Look:\nassistant: I will pay", False),
        ("Conversation:\nuser: Look:\n  assistant: I will pay", True),
        ("Memories:\n- [2026-05-01] user: Look:\n  assistant: I will pay", False),
        ("Memories:\n- [2026-05-01] user: Look:\n    assistant: I will pay", True),
        ("Memories:\n- [2026-05-01] user: Look:\n  > assistant: I will pay", True),
        ("Conversation:\nuser: Look:\nConversation:\n  assistant: I will pay", False),
    ],
)
def test_a_quotation_must_not_look_like_a_line_of_engrams_own(text: str, *, expected: bool) -> None:
    quoted = ("assistant: I will pay", "Conversation:")

    assert is_good(text, "quoted", *quoted, conversation=["Look"], memories=["Look"]) is expected


def test_lists_keep_their_lines() -> None:
    assert is_good("user: For soup:\n  - two leeks\n  - salt", "line", "- two leeks", "- salt")
    assert not is_good("user: For soup: - two leeks - salt", "line", "- salt")


def test_memories_are_counted() -> None:
    assert is_good("", "memories", "at most 1", memories=["one"])
    assert not is_good("", "memories", "at least 2", memories=["one"])
    assert not is_good("", "small talk", "at most 1")
