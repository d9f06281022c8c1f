"""A conversation that is remembered, with Anthropic's SDK.

engram serve                                     in one terminal
pip install anthropic ./client                   in another, with ANTHROPIC_API_KEY set
python examples/anthropic_sdk.py
"""

import os

from anthropic import Anthropic

from engram_client import Engram

MODEL = os.environ.get("MODEL", "claude-haiku-5-5")


def answer(memory: Engram, model: Anthropic, day: str, question: str) -> str:
    """Answer in the conversation of a day, knowing what the user said on any other."""
    session = memory.session(f"ann-{day}", user_id="ann")
    session.add(question)
    context = session.context(scope="user", max_tokens=2000, format="anthropic")
    system = f"Answer briefly. What you know of the user:\n\n{context.system}"
    reply = model.messages.create(model=MODEL, max_tokens=500, system=system, messages=context.messages)
    session.add_all([reply])
    return "".join(block.text for block in reply.content if block.type == "text")


with Engram() as memory, Anthropic() as model:
    print(answer(memory, model, "monday", "My boat is called Otter."))
    print(answer(memory, model, "friday", "What is my boat called?"))
