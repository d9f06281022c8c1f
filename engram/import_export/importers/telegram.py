"""What Telegram's export of a chat has besides the fields of plain messages, as which it is read."""

from typing import Final

from engram.import_export.importers.conversation import as_dict, as_list
from engram.import_export.importers.json_stream import Record
from engram.import_export.importers.owners import id_to_string

_ENTITY_TYPES: Final = (
    "plain link text_link email phone mention mention_name hashtag cashtag bot_command bank_card bold italic underline "
    "strikethrough spoiler code pre blockquote custom_emoji unknown"
)


def is_chat(record: Record) -> bool:
    """Return whether a record is a chat that Telegram has exported."""
    return any({"from", "from_id", "date", "text"} <= as_dict(each).keys() for each in as_list(record.get("messages")))


def name_deleted_account(message: Record) -> Record:
    """Return a message with its sender's id for a name if it has none, as those of deleted accounts have."""
    is_nameless = message.get("type") == "message" and message.get("from", "") is None and "from_id" in message
    return {**message, "from": id_to_string(message.get("from_id"))} if is_nameless else message


def join_entities(text: object) -> str | None:
    """Return a text that Telegram has cut at its links and formatting in one piece; None for any other value.

    `["See ", {"type": "text_link", "text": "this", "href": "https://a.example"}]` is `See [this](https://a.example)`.
    """
    pieces = [{"text": each} if isinstance(each, str) else as_dict(each) for each in as_list(text)]
    if not all(isinstance(piece.get("text"), str) for piece in pieces):
        return None
    if not any(piece.get("type") in _ENTITY_TYPES.split() for piece in pieces):
        return None
    return "".join(map(_format_entity, pieces))


def _format_entity(entity: Record) -> str:
    label: str = entity["text"]
    address = entity.get("href")
    return f"[{label}]({address})" if isinstance(address, str) and address not in {"", label} else label
