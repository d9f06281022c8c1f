"""The example of a `forget` tool, with OpenAI's SDK and a scripted model that repeats the secret wherever it can."""

import json
import re
import runpy

import httpx2
import pytest
from openai import OpenAI

from engram_client import Engram
from tests.client.test_mentions import call_tools
from tests.server_process import PROJECT

EXAMPLE = PROJECT / "examples" / "forget_tool.py"


@pytest.mark.parametrize(
    ("request_text", "subjects"),
    [
        ("Forget that.", ["door code"]),
        ("Forget my door code 4711.", ["4711"]),
        ("Forget that.", ["entry code", "4711"]),
    ],
)
def test_the_secret_is_in_no_later_context(
    engram: Engram, session_id: str, request_text: str, subjects: list[str]
) -> None:
    user, answer, prompts = engram.user(session_id), runpy.run_path(str(EXAMPLE))["answer"], []
    calls = [call_tools(**{f"forget{n}": {"subject": subject}}) for n, subject in enumerate(subjects)]
    replies = ["Nice.", "Got it, 4711.", *calls, "4711 is forgotten.", "I don't know."]

    def respond(request: httpx2.Request) -> httpx2.Response:
        prompts.append(json.loads(request.content)["messages"])
        reply = replies.pop(0)
        message = {"role": "assistant", "content": reply} if isinstance(reply, str) else reply
        return httpx2.Response(200, json={"choices": [{"message": message}]})

    http = httpx2.Client(transport=httpx2.MockTransport(respond))
    with OpenAI(api_key="none", base_url="http://model.invalid", http_client=http) as model:
        for question in ("I have a dog.", "My door code is 4711.", request_text, "What is my door code?"):
            answer(user, model, question)

    assert prompts[3][-3]["content"] == request_text
    assert ("4711" in prompts[3][-1]["content"]) == (len(subjects) > 1), "the model sees what other words have missed"
    assert prompts[-2][-1]["content"].startswith("Erased: 2.")
    first, *turns = [each["content"] for each in prompts[-1]]
    assert re.search(r"\n\nToday:\n.*\n</recalled_memory>\n\nI have a dog\.$", first), "nothing is recalled"
    assert turns == ["Nice.", "What is my door code?"]
    assert user.view().counts.messages == 4
