"""A chat in which the model can search the memory.

engram serve                                     in one terminal
pip install openai engram-py                     in another, with OPENAI_API_KEY set
python examples/look_ups.py
"""

import os
from uuid import uuid4

from openai import OpenAI

from engram_client import Engram, Session

MODEL = os.environ.get("MODEL", "gpt-6-luna")


def answer(chat: Session, model: OpenAI, question: str) -> str:
    """Answer, after any look-ups that the model makes."""
    chat.add(question)
    while True:
        response = model.responses.create(model=MODEL, **chat.prompt("responses", memory_tool=True))
        chat.add_all(response.output)
        if not any(item.type == "function_call" for item in response.output):
            return str(response.output_text)


if __name__ == "__main__":
    with Engram() as engram, OpenAI() as model:
        ann = engram.user("ann")
        ann.add("The taxi to the airport was $38.")
        print(answer(ann.session(f"ann-{uuid4()}"), model, "What have I spent in total?"))
