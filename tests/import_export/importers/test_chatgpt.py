import json
from typing import Any

from engram.import_export.importers import chatgpt
from engram.import_export.importers.conversation import ForeignConversation, ForeignMessage


def node(parent: str | None, role: str, *parts: object, **fields: object) -> dict[str, Any]:
    """Return a message of the tree, as ChatGPT exports it."""
    content = {"content_type": "text", "parts": list(parts)}
    return {"parent": parent, "message": {"author": {"role": role}, "content": content, "recipient": "all", **fields}}


def read_all(mapping: dict[str, Any], **fields: object) -> list[ForeignConversation]:
    record = {"id": "c1", "title": "Boat", "create_time": 1_760_000_000.0, "mapping": mapping, **fields}
    assert chatgpt.matches_format(record)
    return [*chatgpt.read_record(record)]


def read(mapping: dict[str, Any], **fields: object) -> ForeignConversation:
    [conversation] = read_all(mapping, **fields)
    return conversation


def call(parent: str, recipient: str, arguments: object) -> dict[str, Any]:
    """Return a call of a tool."""
    return node(parent, "assistant", json.dumps(arguments), recipient=recipient)


def test_the_branch_that_was_seen_last_is_the_conversation() -> None:
    conversation = read(
        {
            "root": {"parent": None, "message": None},
            "answer": node("question", "assistant", "With pine tar.", id="m2", create_time=1_760_000_009.25),
            "given up": node("question", "assistant", "With honey."),
            "question": node("root", "user", "How do I tar a boat?", id="m1", create_time=1_760_000_001.5),
        },
        current_node="answer",
    )

    assert conversation == ForeignConversation(
        session_id="c1",
        at_ms=1_760_000_000_000,
        title="Boat",
        messages=[
            ForeignMessage(message_id="m1", role="user", text="How do I tar a boat?", at_ms=1_760_000_001_500),
            ForeignMessage(message_id="m2", role="assistant", text="With pine tar.", at_ms=1_760_000_009_250),
        ],
        left_out={"in branches that were given up": 1},
    )


def test_non_chat_messages_are_skipped_and_counted() -> None:
    thoughts = {"content_type": "thoughts", "thoughts": [{"content": "hm"}]}
    conversation = read(
        {
            "a": node(None, "system", "You are ChatGPT."),
            "b": node("a", "user", "hidden", metadata={"is_visually_hidden_from_conversation": True}),
            "c": node("b", "assistant", "search('tar')", recipient="browser"),
            "d": node("c", "tool", "a whole page"),
            "e": node("d", "assistant", content=thoughts),
            "f": node("e", "assistant", ""),
            "g": node("f", "user", "Hi"),
        },
        current_node="g",
    )

    assert [message.text for message in conversation.messages] == ["Hi"]
    assert conversation.left_out == {
        "system messages and instructions": 1, "hidden": 1, "calls of tools, and what they answered": 2, "thinking": 1, "without text": 1,
    }  # fmt: skip


def test_images_get_a_placeholder_and_transcripts_are_read() -> None:
    speech = {"content_type": "audio_transcription", "text": "What is this?"}
    conversation = read({"a": node(None, "user", {"content_type": "image_asset_pointer"}, speech, "A mast?")})

    assert conversation.messages[0].text == "[image]\nWhat is this?\nA mast?"


def test_missing_fields_get_deterministic_defaults() -> None:
    mapping = {
        "a": node(None, "user", "Hi", create_time=5),
        "b": node("a", "assistant", "Old", create_time=6),
        "c": node("a", "assistant", "New", create_time=7),
        "d": {"parent": "d"},
    }

    first, second = (read(mapping, id=None, title=None, create_time=None) for _ in range(2))

    assert first == second
    assert first.session_id
    assert [(message.message_id, message.text) for message in first.messages] == [("a", "Hi"), ("c", "New")]


def test_conversation_continues_over_a_gap() -> None:
    conversation = read(
        {
            "a": node("gone too", "user", "Hi", create_time=1),
            "b": node("a", "assistant", "Hello", create_time=2),
            "d": node("gone", "assistant", "With tar", create_time=4),
        },
        current_node="d",
    )

    assert [message.text for message in conversation.messages] == ["Hi", "Hello", "With tar"]
    assert conversation.left_out == {"gaps, where the export lacks messages": 1}


def test_markup_is_stripped_only_from_answers() -> None:
    cited = "Tar\ue200cite\ue202turn0search0\ue201"

    conversation = read({"a": node(None, "user", cited), "b": node("a", "assistant", cited)}, current_node="b")

    assert [message.text for message in conversation.messages] == [cited, "Tar"]


def test_canvas_becomes_a_message_with_its_final_text() -> None:
    reply = {"metadata": {"canvas": {"textdoc_id": "d1"}}}
    updates = [{"pattern": "six", "replacement": "seven"}, {"pattern": "(a|b)", "replacement": "c"}]
    conversation = read(
        {
            "a": call("", "canmore.create_textdoc", {"name": "Plan", "type": "document", "content": "Row at six."}),
            "b": node("a", "tool", "Successfully created", **reply),
            "c": node("b", "assistant", "I wrote a plan."),
            "d": call("c", "canmore.update_textdoc", {"updates": updates}),
            "e": node("d", "tool", "Successfully updated", **reply),
            "f": node("e", "user", "Thanks"),
        },
        current_node="f",
    )

    assert [message.text for message in conversation.messages] == ["I wrote a plan.", "Plan\n\nRow at seven.", "Thanks"]
    assert conversation.left_out == {
        "calls of tools, and what they answered": 2,
        "changes of documents that do not fit their text": 1,
    }


def test_attached_files_are_named() -> None:
    attachments = [{"name": "plan.pdf"}, {"name": "mast.png"}]

    conversation = read({"a": node(None, "user", "Read this", metadata={"attachments": attachments})})

    assert conversation.messages[0].text == "Read this\n[plan.pdf]"
    assert conversation.left_out == {"attached files, whose text is not in the conversation": 1}


def test_memory_notes_and_custom_instructions_get_their_own_sessions() -> None:
    instructions = {"about_user_message": "Builds boats.\n\nLives in Porto.", "about_model_message": "Be brief."}

    conversation, notes, about = read_all(
        {
            "a": node(None, "user", metadata={"user_context_message_data": instructions}),
            "b": node("a", "user", "I row"),
            "c": node("b", "assistant", "User rows.", recipient="bio"),
        },
        current_node="c",
    )

    assert conversation.left_out == {}
    assert (notes.session_id, [message.text for message in notes.messages]) == ("chatgpt-memory", ["User rows."])
    assert (about.is_latest, [fact.text for fact in about.facts]) == (
        True,
        ["Builds boats.", "Lives in Porto.", "Be brief."],
    )


def test_custom_instructions_are_extracted_from_their_boilerplate() -> None:
    content = {"content_type": "user_editable_context", "user_profile": "The user said:\n```Builds boats.```"}

    _, about = read_all({"a": node(None, "user", content=content), "b": node("a", "user", "Hi")}, current_node="b")

    assert [fact.text for fact in about.facts] == ["Builds boats."]
