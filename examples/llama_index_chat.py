"""A conversation that is remembered, with LlamaIndex.

engram serve                                                          in one terminal
pip install llama-index-llms-openai "engram-py[llama-index]"          in another, with OPENAI_API_KEY set
python examples/llama_index_chat.py
"""

import os

from llama_index.core.llms import ChatMessage
from llama_index.llms.openai import OpenAI

from engram_client import Engram
from engram_client.llama_index import EngramMemory

model = OpenAI(model=os.environ.get("MODEL", "gpt-5.4-mini"))


def answer(memory: Engram, day: str, question: str) -> str:
    """Answer in the conversation of a day, knowing what the user said on any other."""
    session = memory.session(f"ann-{day}", user_id="ann")
    history = EngramMemory(session=session)
    history.put(ChatMessage(question))
    reply = model.chat([ChatMessage(**turn) for turn in session.prompt(system="Answer briefly.")["messages"]]).message
    history.put(reply)
    return str(reply.content)


with Engram() as memory:
    print(answer(memory, "monday", "My boat is called Otter."))
    print(answer(memory, "friday", "What is my boat called?"))
