"""Tool calls as text, and their secrets. Examples are model-written."""

import json

import pytest

from engram.chat_formats.decoding import ToolCall
from engram.recall.text.call_secrets import list_call_secrets
from engram.recall.text.call_text import CHARACTERS_MAX, LEFT_OUT, describe_calls, describe_message
from engram.recall.text.masking import mask_secrets
from tests.recall.conversation import make_message


def describe(arguments):
    return describe_calls([ToolCall("run", arguments, "c1")])


@pytest.mark.parametrize(
    ("sent", "text"),
    [
        ({"type": "web_search_call", "action": {"query": "tides"}}, "[called web_search]\n  action =\n    query = tides"),
        ({"type": "custom_tool_call", "name": "sql", "input": "SELECT 1"}, "[called sql]\n  input = SELECT 1"),
        ({"type": "function_call", "name": "f", "arguments": '{"a": "cut'}, '[called f]\n  input = {"a": "cut'),
        ({"type": "function_call", "name": "f", "arguments": "[" * 99_999}, f"[called f]\n  input = {'[' * 99_999}"),
        ({"role": "assistant", "function_call": {"name": "f", "arguments": '{"to": [1, 2]}'}}, "[called f]\n  to = 1\n  to = 2"),
        ({"role": "assistant", "content": [{"type": "server_tool_use", "name": "f", "input": {"a": "QUJD" * 900}}]}, "[called f]\n  a = [encoded data]"),
        ({"role": "assistant", "tool_calls": [7]}, ""),
        ({"type": "reasoning", "summary": "a function_call"}, ""),
        (["tool_use"], ""),
    ],
    ids=range(9),
)  # fmt: skip
def test_any_stored_call_is_described(sent, text):
    assert describe_message(make_message(0, "")._replace(role="assistant", original=json.dumps(sent))) == text


def test_arguments_beyond_the_limit_leave_a_mark():
    text = describe({"content": "word " * 200_000, "path": "a.txt"})

    assert text.startswith("[called run]\n  path = a.txt\n")
    assert text.endswith(f"word {LEFT_OUT}")
    assert len(text) < CHARACTERS_MAX + 100


@pytest.mark.parametrize(
    "arguments",
    [
        {"newPassword": "blue walrus, twice"},
        {"userPin": "walrus"},
        {"headers": {"X-Api-Key": "walrus"}},
        {"credentials": {"first": ["a b", "walrus"]}},
        {"private_key": "first line\nwalrus"},
        {"selector": "#password", "text": "walrus"},
        {"body": '{"client_secret": "blue walrus"}'},
        {"command": "PGPASSWORD=walrus psql"},
        {"command": "mysql --password walrus shop"},
        {"command": "curl -H 'Authorization: Bearer walrus' example.org"},
        {"url": "https://example.org/?access_token=walrus"},
        {"url": "postgres://ann:walrus@db/shop"},
        {"content": "port: 80\ntoken: walrus\n"},
    ],
)
def test_a_secret_is_masked_and_the_next_argument_stays(arguments):
    text = describe(arguments | {"towns": ["Linz"]})

    masked = mask_secrets(text, list_call_secrets(text))

    assert "walrus" not in masked
    assert "towns = Linz" in masked


@pytest.mark.parametrize(
    "arguments",
    [
        {"max_tokens": 4096, "author": "Okafor", "compass": "north", "key": "colour"},
        {"reset_password": True},
        {"customer_id": "cus_N3fFr8eU7fNV2Hib4x"},
        {"code": "token = read()\nconnect(token=token)"},
        {"subject": "Your boarding pass", "text": "See you in Linz"},
    ],
)
def test_a_near_miss_is_no_secret(arguments):
    assert not list_call_secrets(describe(arguments))
