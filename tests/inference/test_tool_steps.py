"""Steps and reports are told apart by the order of roles."""

from engram.events import Role
from engram.inference.summarizer import TranscriptLine
from engram.inference.tool_steps import classify_messages


def kinds(*roles: Role) -> str:
    return " ".join(classify_messages([TranscriptLine(role, None, "Some words.", 0) for role in roles]))


def test_the_answer_after_several_results_is_a_report_until_the_user_speaks() -> None:
    roles: list[Role] = ["user", "assistant", "tool", "assistant", "tool", "assistant", "user", "assistant"]

    assert kinds(*roles) == "talk call result call result report talk talk"


def test_the_answer_after_one_look_up_is_no_report() -> None:
    assert kinds("user", "assistant", "tool", "assistant") == "talk call result talk"


def test_a_part_may_begin_with_the_report_of_earlier_work() -> None:
    assert kinds("assistant", "user", "assistant", "tool") == "report talk call result"


def test_a_call_may_be_a_message_of_its_own_without_text() -> None:
    messages = [
        TranscriptLine("assistant", None, "Let me look.", 0),
        TranscriptLine("assistant", None, "", 0),
        TranscriptLine("tool", None, "7", 0),
    ]

    assert classify_messages(messages) == ["call", "call", "result"]
