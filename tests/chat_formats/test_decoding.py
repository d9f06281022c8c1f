"""How long a decoded message lives."""

from contextvars import copy_context

from engram.chat_formats import decoding
from engram.chat_formats.decoding import decode, decode_once
from tests.recall.rows import message

ROW = message(0, "Hello.")


def test_a_message_is_shared_within_a_request_and_gone_after_it():
    with decode_once():
        decoded = decode(ROW)
        of_task = copy_context()
        assert of_task.run(decode, message(0, "Hello.")) is decoded
        assert decode(ROW._replace(text="Hell")).sent["content"] == "Hell"

    assert len({decoded, decode(ROW), of_task.run(decode, ROW), of_task.run(decode, ROW)}) == 4


def test_a_request_keeps_only_so_much(monkeypatch):
    monkeypatch.setattr(decoding, "CACHED_BYTES_MAX", 1)

    with decode_once():
        assert [decode(row) is decode(row) for row in (ROW, message(1, "Bye."))] == [True, False]
