from engram.import_export.importers import claude
from engram.import_export.importers.claude_artifacts import tagged


def used(name: str, **asked: object) -> dict[str, object]:
    return {"type": "tool_use", "name": name, "input": asked}


def texts(*blocks: dict[str, object]) -> list[str]:
    """Return the messages of a conversation in which Claude answered with `blocks`, and the user thanked it."""
    said = [
        {"uuid": "a", "sender": "assistant", "content": [*blocks]},
        {"uuid": "b", "sender": "human", "text": "Thanks"},
    ]
    [conversation] = claude.read({"uuid": "c1", "chat_messages": said})
    assert conversation.left_out == {}
    return [message.text for message in conversation.messages]


WRITTEN: dict[str, object] = {"type": "text", "text": "I wrote a plan."}


def test_an_artifact_is_a_message_as_it_was_left() -> None:
    assert texts(
        WRITTEN,
        used("artifacts", command="create", id="plan", title="Plan", content="Row at six."),
        {"type": "tool_result", "name": "artifacts", "content": [{"type": "text", "text": "OK"}]},
        used("artifacts", command="update", id="plan", old_str="six", new_str="seven", content=""),
    ) == ["I wrote a plan.", "Plan\n\nRow at seven.", "Thanks"]


def test_a_file_counts_if_the_user_was_shown_it() -> None:
    assert texts(
        used("create_file", path="/home/claude/plan.md", file_text="Row at six."),
        used("create_file", path="/home/claude/notes.md", file_text="hm"),
        used("str_replace", path="/home/claude/plan.md", old_str="six", new_str="seven"),
        used("str_replace", path="/home/claude/unknown.md", old_str="six", new_str="seven"),
        used("present_files", filepaths=["/mnt/user-data/outputs/plan.md"]),
    ) == ["[plan.md]\n\nRow at seven.", "Thanks"]


def test_older_artifacts_stand_in_tags_within_the_text() -> None:
    text = (
        '<antThinking>A plan.</antThinking>Here: <antArtifact identifier="plan" type="text/markdown" title="Plan">'
        "\nRow at six.\n</antArtifact> Enjoy."
    )

    assert texts({"type": "text", "text": text}) == ["Here:  Enjoy.", "Plan\n\nRow at six.", "Thanks"]


def test_a_tag_that_does_not_end_loses_no_text() -> None:
    assert tagged('A <antArtifact title="x">cut off') == ("A cut off", [])


def test_many_tags_that_never_end_take_no_longer_than_the_text() -> None:
    text, tags = tagged("<antArtifact " * 200_000)

    assert (len(text), tags) == (13 * 200_000 - 1, [])
