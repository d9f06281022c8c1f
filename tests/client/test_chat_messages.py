"""The messages of a prompt go into the next request of an SDK as they are."""

from collections.abc import Mapping
from typing import Any

import pytest
from openai import OpenAI
from openai.types.chat import ChatCompletionMessage

from engram_client import InvalidError, NewMessage, Session
from tests.chat_apis.server import ModelServer


@pytest.mark.slow
def test_openai_sdk_accepts_a_prompt_and_its_reply_is_stored(session: Session) -> None:
    session.add_all(
        [("user", "My boat is called Otter."), ("assistant", "Noted."), ("user", "What is my boat called?")]
    )

    with ModelServer() as server, OpenAI(base_url=f"{server.url}/v1", api_key="none") as model:
        reply = model.chat.completions.create(model="any", **session.prompt()).choices[0].message

    session.add_all([reply])
    assert session.latest(1)[0].content == "My boat is called Otter."
    assert session.prompt()["messages"][-2] == {"role": "assistant", "content": reply.content}


def test_a_call_of_a_tool_is_kept_as_the_sdk_returned_it(session: Session) -> None:
    call = {"id": "c1", "type": "function", "function": {"name": "find", "arguments": "{}"}}
    reply = ChatCompletionMessage.model_validate({"role": "assistant", "content": None, "tool_calls": [call]})

    session.add_all([reply, {"role": "tool", "tool_call_id": "c1", "content": "At the lake."}])

    assert session.prompt(today=False)["messages"][1:] == [
        {"role": "assistant", "content": None, "tool_calls": [call]},
        {"role": "tool", "tool_call_id": "c1", "content": "At the lake."},
    ]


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
