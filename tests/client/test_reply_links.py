"""`reply_to` in the Python client. What TypeScript does alike is in `behaviours.json`."""

from typing import Any

import pytest

from engram_client import Engram, InvalidError, NewMessage, Session
from tests.client.agent_runs import write_step
from tests.client.prompts import FORMATS
from tests.server_process import ServerProcess


class SdkReply:
    """A reply as an SDK's object."""

    def model_dump(self, *, mode: str, exclude_unset: bool) -> dict[str, Any]:
        return {"role": "assistant", "content": [{"type": "text", "text": "At the lake."}]}


@pytest.mark.parametrize("api", FORMATS)
def test_a_whole_response_is_linked_and_the_callers_objects_are_unchanged(session: Session, api: str) -> None:
    question = session.add("Where is the boat?", name="Ann")
    step = write_step(api, [("find", {}, "lake")])

    session.add_all([*step, SdkReply()], reply_to=question)

    assert [each.reply_to for each in session.messages()] == [None, *[question.id] * (len(step) + 1)]
    assert not any("reply_to" in each for each in step)
    assert [(each.content, each.reply_to, each.original) for each in session.messages(visible=True)] == [
        ("Where is the boat?", None, None),
        ("At the lake.", question.id, None),
    ]


def test_a_message_that_a_call_returned_serves_as_its_id(session: Session) -> None:
    question = session.add("Where is the boat?")

    session.add("One", reply_to=session.message(question.id))
    session.add_all([NewMessage(role="user", content="Two", reply_to=question)], reply_to="other")
    session.add_all([{"role": "user", "content": "Three", "reply_to": question}])

    assert [each.reply_to for each in session.latest(3)] == [question.id] * 3


def test_redaction_keeps_a_link_that_looks_like_a_secret(node: ServerProcess, session_id: str) -> None:
    message_id = "ghp_" + "a1B2" * 9
    with Engram(node.url, redact=True) as engram:
        session = engram.session(session_id)
        session.add("Where is the boat?", id=message_id)

        session.add(f"See {message_id}", reply_to=message_id)

        assert [(each.content, each.reply_to) for each in session.latest(1)] == [("See [secret]", message_id)]


@pytest.mark.parametrize(
    "field", [{"reply_to": 17}, {"user_id": "ann"}, {"session": {"user_id": "ann"}}, {"is_private": True}]
)
def test_a_link_an_owner_or_a_mark_that_would_be_ignored_is_refused(session: Session, field: dict) -> None:
    with pytest.raises(InvalidError, match=rf"messages\[0\]\.{next(iter(field))} is "):
        session.add_all([{"role": "user", "content": "I have lupus.", **field}])

    assert not session.latest(1)
