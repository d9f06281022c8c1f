"""A chat in which the model can search the memory.

    engram serve                                     in one terminal
    pip install openai engram-py                     in another, with OPENAI_API_KEY set
    python examples/look_ups.py

Any server that speaks OpenAI's protocol will do: OPENAI_BASE_URL names it, and MODEL its model.
"""

import os
from uuid import uuid4

from openai import OpenAI

from engram_client import Engram, Session

MODEL = os.environ.get("MODEL", "gpt-5.4-mini")


def answer(chat: Session, model: OpenAI, question: str) -> str:
    """Answer, after any look-ups that the model makes."""
    chat.add(question)
    while True:
        reply = model.chat.completions.create(model=MODEL, **chat.prompt(memory_tool=True)).choices[0].message
        chat.add_all([reply])
        if not reply.tool_calls:
            return reply.content or ""


if __name__ == "__main__":
    with Engram() as engram, OpenAI() as model:
        ann = engram.user("ann")
        ann.add("The taxi to the airport was $38.")
        print(answer(ann.session(f"ann-{uuid4()}"), model, "What have I spent in total?"))
