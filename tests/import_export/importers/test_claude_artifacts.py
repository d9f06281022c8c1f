from engram.import_export.importers import claude
from engram.import_export.importers.claude_artifacts import extract_artifact_tags


def tool_use_block(name: str, **arguments: object) -> dict[str, object]:
    return {"type": "tool_use", "name": name, "input": arguments}


def texts(*blocks: dict[str, object]) -> list[str]:
    """Return the messages of a conversation in which Claude answered with `blocks`, and the user thanked it."""
    raw_messages = [
        {"uuid": "a", "sender": "assistant", "content": [*blocks]},
        {"uuid": "b", "sender": "human", "text": "Thanks"},
    ]
    [conversation] = claude.read_record({"uuid": "c1", "chat_messages": raw_messages})
    assert conversation.left_out == {}
    return [message.text for message in conversation.messages]


WRITTEN: dict[str, object] = {"type": "text", "text": "I wrote a plan."}


def test_artifact_becomes_a_message_with_its_final_text() -> None:
    assert texts(
        WRITTEN,
        tool_use_block("artifacts", command="create", id="plan", title="Plan", content="Row at six."),
        {"type": "tool_result", "name": "artifacts", "content": [{"type": "text", "text": "OK"}]},
        tool_use_block("artifacts", command="update", id="plan", old_str="six", new_str="seven", content=""),
    ) == ["I wrote a plan.", "Plan\n\nRow at seven.", "Thanks"]


def test_a_file_counts_if_the_user_was_shown_it() -> None:
    assert texts(
        tool_use_block("create_file", path="/home/claude/plan.md", file_text="Row at six."),
        tool_use_block("create_file", path="/home/claude/notes.md", file_text="hm"),
        tool_use_block("str_replace", path="/home/claude/plan.md", old_str="six", new_str="seven"),
        tool_use_block("str_replace", path="/home/claude/unknown.md", old_str="six", new_str="seven"),
        tool_use_block("present_files", filepaths=["/mnt/user-data/outputs/plan.md"]),
    ) == ["[plan.md]\n\nRow at seven.", "Thanks"]


def test_older_artifacts_are_read_from_tags_in_the_text() -> None:
    text = (
        '<antThinking>A plan.</antThinking>Here: <antArtifact identifier="plan" type="text/markdown" title="Plan">'
        "\nRow at six.\n</antArtifact> Enjoy."
    )

    assert texts({"type": "text", "text": text}) == ["Here:  Enjoy.", "Plan\n\nRow at six.", "Thanks"]


def test_a_tag_that_does_not_end_loses_no_text() -> None:
    assert extract_artifact_tags('A <antArtifact title="x">cut off') == ("A cut off", [])


def test_unclosed_tags_take_linear_time() -> None:
    text, tags = extract_artifact_tags("<antArtifact " * 200_000)

    assert (len(text), tags) == (13 * 200_000 - 1, [])
