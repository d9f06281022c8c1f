"""What Telegram's export of a chat or of an account has besides the fields of plain messages, as which it is read."""

from collections.abc import Iterator
from typing import Final, NamedTuple

from engram.import_export.importers import quoting
from engram.import_export.importers.conversation import as_dict, as_list
from engram.import_export.importers.json_stream import ACCOUNT_KEY, Record
from engram.import_export.importers.owners import id_to_string

SENDER_ROLE_KEY: Final = "\0sender_role"
"""Key of a message under which `prepare_record` puts a tuple with the role, if the kind of the chat tells it."""

_ENTITY_TYPES: Final = (
    "plain link text_link email phone mention mention_name hashtag cashtag bot_command bank_card bold italic underline "
    "strikethrough spoiler code pre blockquote custom_emoji ton_address unknown"
)

_QUOTATION_TYPES: Final = ("blockquote", "quote", "embed_post")
_MARK_BY_TYPE: Final = {"strikethrough": quoting.STRUCK_OUT, **dict.fromkeys(_QUOTATION_TYPES, quoting.QUOTED)}

_BLOCK_FIELDS: Final = ("title", "text", "formula", "source", "block", "blocks", "items", "rows", "cells", "caption")
"""The members of a rich message's blocks that have its words, in their order."""

_CHATS_WITHOUT_GROUP: Final = ("personal_chat", "saved_messages", "bot_chat")
_SERVICE_CHAT_ID: Final = "777000"
"""Telegram sends its login codes from this account."""


class FormattedText(NamedTuple):
    """A text in Markdown."""

    text: str
    marks: frozenset[str] = frozenset()
    """Those of `quoting` that it has."""


def is_chat(record: Record) -> bool:
    """Return whether a record is a chat that Telegram has exported."""
    return any({"from", "from_id", "date"} <= as_dict(each).keys() for each in as_list(record.get("messages")))


def is_part_of_account(record: Record) -> bool:
    """Return whether a record is a chat in the export of an account, or the rest of that export."""
    return ACCOUNT_KEY in record or {"about", "personal_information"} <= record.keys()


def count_left_out(record: Record) -> tuple[str, int] | None:
    """Return why a part of an account's export is not imported, and how many entries it has; None if it is imported."""
    if ACCOUNT_KEY not in record:
        lists = (as_list(value) or as_list(as_dict(value).get("list")) for value in record.values())
        return "entries of the Telegram account outside its chats, such as the address book", sum(map(len, lists))
    if record.get("type") == "verification_codes" or id_to_string(record.get("id")) == _SERVICE_CHAT_ID:
        return "Telegram's own notices and login codes", len(as_list(record.get("messages")))
    return None if is_chat(record) else ("conversations without messages", 1)


def prepare_record(record: Record) -> Record:
    """Return a chat with its account as the user, and with the roles that its kind tells. Other records stay as they are."""
    if not is_chat(record):
        return record
    if account_id := id_to_string(as_dict(record.get(ACCOUNT_KEY)).get("user_id")):
        record = {**record, "user_uuid": account_id}
    if record.get("type") not in _CHATS_WITHOUT_GROUP:
        return record
    bot_ids = [f"user{id_to_string(record.get('id'))}"] if record["type"] == "bot_chat" else []
    messages = [
        {**each, SENDER_ROLE_KEY: ("assistant" if each.get("from_id") in bot_ids else "user",)}
        for each in map(as_dict, record["messages"])
    ]
    return {**record, "messages": messages}


def complete_message(message: Record) -> Record:
    """Return a chat's message with the names of deleted accounts, and with all that it says in words as its text."""
    if message.get("type") != "message" or "from_id" not in message:
        return message
    completed = dict(message)
    if message.get("from", "") is None:
        completed["from"] = id_to_string(message["from_id"])
    if message.get("forwarded_from_id") == message["from_id"]:
        completed.pop("forwarded_from", None)  # the sender's own words
    elif message.get("forwarded_from", "") is None:
        completed["forwarded_from"] = "a deleted account"
    if pieces := [*_iter_rich_pieces(message.get("rich_message"))]:
        completed["text"] = pieces
    if description := "\n".join(_describe_attachment(message)):
        text = completed.get("text") or []
        pieces = text if isinstance(text, list) else [text]
        completed["text"] = [*pieces, {"type": "plain", "text": f"\n{description}" if text else description}]
    return completed


def join_entities(text: object) -> FormattedText | None:
    """Return a text that Telegram has cut at its links and formatting in one piece; None for any other value.

    `["See ", {"type": "text_link", "text": "this", "href": "https://a.example"}]` is `See [this](https://a.example)`.
    """
    pieces = [{"text": each} if isinstance(each, str) else as_dict(each) for each in as_list(text)]
    if not all(isinstance(piece.get("text"), str) for piece in pieces):
        return None
    if not any(piece.get("type") in _ENTITY_TYPES.split() for piece in pieces):
        return None
    joined = [""]
    for piece in pieces:
        if piece.get("type") == "blockquote":
            joined += [quoting.quote(piece["text"]), ""]
        else:
            joined[-1] += _format_entity(piece)
    # In Markdown, only a blank line ends a quotation.
    paragraphs = joined if len(joined) == 1 else filter(None, map(str.strip, joined))
    marks = (_MARK_BY_TYPE.get(str(piece.get("type"))) for piece in pieces if piece["text"].strip())
    return FormattedText("\n\n".join(paragraphs), frozenset(filter(None, marks)))


def _format_entity(entity: Record) -> str:
    label: str = entity["text"]
    if entity.get("type") == "strikethrough":
        return quoting.strike_out(label)
    address = entity.get("href")
    return f"[{label}]({address})" if isinstance(address, str) and address not in {"", label} else label


def _to_text(value: object) -> str:
    """Return a text that may be cut into entities."""
    return value if isinstance(value, str) else (join_entities(value) or FormattedText("")).text


def _iter_rich_pieces(node: object, separator: str = "") -> Iterator[Record]:
    """Yield the words in a rich message's tree of blocks as the entities of an ordinary text."""
    if isinstance(node, str):
        yield {"type": "plain", "text": node}
    for number, child in enumerate(as_list(node)):
        yield from _iter_rich_pieces(separator if number else None)
        yield from _iter_rich_pieces(child)
    block = as_dict(node)
    members = [
        [*_iter_rich_pieces(block.get(key), "" if key == "text" else "\n")] for key in _BLOCK_FIELDS if key in block
    ]
    line_break: Record = {"type": "plain", "text": "\n"}
    pieces = [piece for member in filter(None, members) for piece in (line_break, *member)][1:]
    if block.get("type") in _QUOTATION_TYPES:
        yield {"type": "blockquote", "text": _to_text(pieces)}
    elif block.get("type") in ("strikethrough", "text_link"):
        yield {**block, "text": _to_text(pieces)}
    elif block.get("type") != "thinking":
        yield from pieces


def _describe_attachment(message: Record) -> Iterator[str]:
    """Yield the lines for a poll, a checklist, a contact or a place."""
    for key, label, heading in (("poll", "poll", "question"), ("todo_list", "checklist", "title")):
        if form := as_dict(message.get(key)):
            yield f"[{label}] {_to_text(form.get(heading))}"
            for answer in map(as_dict, as_list(form.get("answers"))):
                votes = f" (votes: {answer['voters']})" if answer.get("voters") is not None else ""
                yield f"- {_to_text(answer.get('text'))}{votes}"
    if contact := as_dict(message.get("contact_information")):
        name = _join(" ", contact.get("first_name"), contact.get("last_name"))
        yield f"[shared contact] {_join(', ', name, contact.get('phone_number'))}"
    point = as_dict(message.get("location_information"))
    coordinates = _join(" ", point.get("latitude"), point.get("longitude"))
    if place := _join(", ", message.get("place_name"), message.get("address"), coordinates):
        yield f"[shared place] {place}"


def _join(separator: str, *values: object) -> str:
    return separator.join(str(value) for value in values if value not in (None, ""))
