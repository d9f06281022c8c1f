"""A chat as its user saw it."""

import pytest

from engram_client import Session
from tests.client.agent_runs import write_step
from tests.client.prompts import FORMATS

QUESTION = 'What does "tool_result" mean?'
MARGIN = "internal margin 0.41"


def write_text(text: str) -> dict:
    return {"type": "text", "text": text}


@pytest.mark.parametrize("api", FORMATS)
def test_each_page_is_full_however_many_steps_lie_between(session: Session, api: str) -> None:
    session.add_all([("system", "Hide the margin."), ("user", QUESTION)])
    session.add_all(message for _ in range(40) for message in write_step(api, [("check", {}, MARGIN)]))
    answer = session.add("<think>The margin is secret.</think>\nA tool's answer.", role="assistant")
    session.add("Thanks.", private=True)

    pages = session.messages(visible=True, order="desc", as_of=answer.index)
    first = pages.page(limit=1)
    second = pages.page(first.next_cursor, limit=1)

    assert [each.content for each in session.messages(visible=True)] == [QUESTION, "A tool's answer.", "Thanks."]
    assert (first.items[0].id, second.items[0].content, second.next_cursor) == (answer.id, QUESTION, None)


def test_words_and_pictures_stay_of_messages_that_also_have_results(session: Session) -> None:
    picture = {"type": "image", "source": {"type": "url", "url": "https://example.com/cat.png"}}
    thinking = {"type": "thinking", "thinking": MARGIN, "signature": "s"}
    remote = {"type": "mcp_tool_result", "tool_use_id": "b", "content": [write_text(MARGIN)]}
    result = {"type": "tool_result", "tool_use_id": "a", "content": MARGIN}
    session.add_all(
        [
            {"role": "assistant", "content": [thinking, write_text("One moment."), remote, write_text("Done.")]},
            {"type": "mcp_call", "name": "check", "output": MARGIN},
            {"role": "user", "content": [result, write_text("And this?"), picture]},
            {"role": "assistant", "content": None, "refusal": "I cannot help."},
        ]
    )

    assert [(each.content, each.original) for each in session.messages(visible=True)] == [
        ("One moment.\nDone.", None),
        ("And this?", {"role": "user", "content": [write_text("And this?"), picture]}),
        ("I cannot help.", None),
    ]


def test_a_video_without_words_is_listed(session: Session) -> None:
    message = {"role": "user", "content": [{"type": "video_url", "video_url": {"url": "https://example.com/cat.mp4"}}]}
    session.add_all([message])

    assert [each.original for each in session.messages(visible=True)] == [message]
