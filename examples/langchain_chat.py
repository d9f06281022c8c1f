"""A conversation that is remembered, with LangChain.

engram serve                                              in one terminal
pip install langchain-openai "engram-py[langchain]"       in another, with OPENAI_API_KEY set
python examples/langchain_chat.py
"""

import os

from langchain_openai import ChatOpenAI

from engram_client import Engram
from engram_client.langchain import EngramChatMessageHistory

model = ChatOpenAI(model=os.environ.get("MODEL", "gpt-5.4-mini"))


def answer(memory: Engram, day: str, question: str) -> str:
    """Answer in the conversation of a day, knowing what the user said on any other."""
    session = memory.session(f"ann-{day}", user_id="ann")
    history = EngramChatMessageHistory(session)
    history.add_user_message(question)
    reply = model.invoke(session.prompt(system="Answer briefly.")["messages"])
    history.add_message(reply)
    return str(reply.text)


with Engram() as memory:
    print(answer(memory, "monday", "My boat is called Otter."))
    print(answer(memory, "friday", "What is my boat called?"))
