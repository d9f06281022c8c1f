"""The messages of a context go into the next request of an SDK as they are."""

import copy
import json
from collections.abc import Mapping
from typing import Any

import msgspec
import pytest
from openai import OpenAI
from openai.types.chat import ChatCompletionMessage

from engram.api.openapi.document import build_openapi_document
from engram.api.routes import ROUTES
from engram_client import InvalidError, NewMessage, Session
from engram_client.wire import Context, Turn
from tests.chat_apis.server import ModelServer


@pytest.mark.slow
def test_openai_sdk_accepts_context_messages_and_its_reply_is_stored(session: Session) -> None:
    session.add_all(
        [("user", "My boat is called Otter."), ("assistant", "Noted."), ("user", "What is my boat called?")]
    )

    with ModelServer() as server, OpenAI(base_url=f"{server.url}/v1", api_key="none") as model:
        messages = session.context(format="openai").messages
        reply = model.chat.completions.create(model="any", messages=messages).choices[0].message

    session.add_all([reply])
    assert session.latest(1)[0].content == "My boat is called Otter."
    assert session.context(format="openai").messages[-1] == {"role": "assistant", "content": reply.content}


def test_a_call_of_a_tool_is_kept_as_the_sdk_returned_it(session: Session) -> None:
    call = {"id": "c1", "type": "function", "function": {"name": "find", "arguments": "{}"}}
    reply = ChatCompletionMessage.model_validate({"role": "assistant", "content": None, "tool_calls": [call]})

    session.add_all([reply, {"role": "tool", "tool_call_id": "c1", "content": "At the lake."}])

    assert session.context(format="openai").messages == [
        {"role": "assistant", "content": None, "tool_calls": [call]},
        {"role": "tool", "tool_call_id": "c1", "content": "At the lake."},
    ]


class TestATurn:
    def test_turn_is_a_dictionary_with_attributes(self) -> None:
        context = Context(context="", tokens=0, max_tokens=0, index=0, messages=[{"role": "user", "content": "Hi"}])
        [turn] = context.messages

        assert json.dumps(turn) == '{"role": "user", "content": "Hi"}'
        assert (turn.role, turn.content, turn.tool_calls) == ("user", "Hi", None)
        assert msgspec.to_builtins(context)["messages"] == [copy.deepcopy(turn)]

    def test_a_field_that_no_message_has_is_an_error(self) -> None:
        with pytest.raises(AttributeError, match="'rolle'"):
            Turn(role="user").rolle  # noqa: B018

    @pytest.mark.slow
    def test_turn_declares_all_fields_that_a_node_returns(self) -> None:
        document = json.loads(build_openapi_document(ROUTES, version=""))

        assert Turn.__annotations__.keys() == document["components"]["schemas"]["Turn"]["properties"].keys()


class TestAMessageInTheWrongPlace:
    MESSAGE: Mapping[str, str] = {"role": "user", "content": "Hi"}

    def test_add_rejects_a_whole_message_as_content(self, session: Session) -> None:
        with pytest.raises(
            InvalidError, match=r"^content is \{'role': 'user'.*; it takes a text. `add_all\(\[...\]\)`"
        ):
            session.add(self.MESSAGE)  # type: ignore[arg-type]

    @pytest.mark.parametrize(
        "message",
        [
            MESSAGE,
            "Hi",
            5,
            ChatCompletionMessage(role="assistant", content="Hi"),
            NewMessage(role="user", content="Hi"),
        ],
    )
    def test_add_all_rejects_a_single_message(self, session: Session, message: Any) -> None:
        with pytest.raises(InvalidError, match=r"^messages is .*; it takes a list of them: `add_all\(\[...\]\)`"):
            session.add_all(message)
