"""A conversation that is remembered, with OpenAI's SDK.

    engram serve                                     in one terminal
    pip install openai ./client                      in another, with OPENAI_API_KEY set
    python examples/openai_sdk.py

Any server that speaks OpenAI's protocol will do: OPENAI_BASE_URL names it, and MODEL its model.
"""

import os

from openai import OpenAI

from engram_client import Engram

MODEL = os.environ.get("MODEL", "gpt-5.4-mini")


def answer(memory: Engram, model: OpenAI, day: str, question: str) -> str:
    """Answer in the conversation of a day, knowing what the user said on any other."""
    session = memory.session(f"ann-{day}", user_id="ann")
    session.add(question)
    context = session.context(scope="user", max_tokens=2000, format="openai")
    reply = model.chat.completions.create(model=MODEL, messages=context.messages).choices[0].message
    session.add_all([reply])
    return reply.content or ""


with Engram() as memory, OpenAI() as model:
    print(answer(memory, model, "monday", "My boat is called Otter."))
    print(answer(memory, model, "friday", "What is my boat called?"))
