"""`Engram(redact=True)`."""

import json
import urllib.request

from engram_client import Engram, redact
from tests.server_process import ServerProcess

KEY = "ghp_" + "x7Kq2mPz9RvT4bNw8LcY3hJd"


def test_texts_and_queries_are_redacted_before_they_are_sent(node: ServerProcess, session_id: str) -> None:
    call = {"id": "c1", "type": "function", "function": {"name": "push", "arguments": json.dumps({"auth": KEY})}}
    with Engram(node.url, redact=True) as engram:
        session, documents = engram.session(session_id), engram.documents(session_id)
        session.add(f"Push with {KEY}.<private> I am tired.</private>")
        session.add_all([("user", "<private>all of it"), {"role": "assistant", "tool_calls": [call]}])
        session.pin(f"The key is {KEY}")
        documents.put("db", {"password": "tunafish", "port": 5432, "user": "ann"})
        session.context(f"context for {KEY}")
        session.search(f"search for {KEY}")

        assert [each.content for each in session.messages()] == ["Push with [secret].", "[private]", ""]
        assert documents.get("db").value == {"password": "[secret]", "port": 5432, "user": "ann"}
    for path, expected in (("/export", "The key is [secret]"), ("/recalls", "context for [secret]")):
        with urllib.request.urlopen(node.url + path) as response:
            text = response.read().decode()
        assert (expected in text, KEY in text) == (True, False)


def test_nothing_is_redacted_by_default(engram: Engram, session_id: str) -> None:
    text = "DB_PASSWORD=tunafish <private>now</private>"

    engram.session(session_id).add(text)

    assert [each.content for each in engram.session(session_id).messages()] == [text]
    assert redact(text) == "DB_PASSWORD=[secret] "
