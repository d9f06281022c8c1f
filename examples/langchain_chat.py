"""A conversation that is remembered, with LangChain.

engram serve                                              in one terminal
pip install langchain-openai "engram-py[langchain]"       in another, with OPENAI_API_KEY set
python examples/langchain_chat.py
"""

import os

from langchain_core.messages import HumanMessage, SystemMessage
from langchain_openai import ChatOpenAI

from engram_client import Engram
from engram_client.langchain import EngramChatMessageHistory

model = ChatOpenAI(model=os.environ.get("MODEL", "gpt-5.4-mini"))


def answer(memory: Engram, day: str, question: str) -> str:
    """Answer in the conversation of a day, knowing what the user said on any other."""
    history = EngramChatMessageHistory(memory.session(f"ann-{day}", user_id="ann"))
    recalled = memory.user("ann").context(
        question, conversation=f"ann-{day}", format="block", today=True, max_tokens=2000
    )
    reply = model.invoke(
        [SystemMessage("Answer briefly."), *history.messages, HumanMessage(f"{recalled}\n\n{question}")]
    )
    history.add_messages([HumanMessage(question), reply])
    return str(reply.text)


with Engram() as memory:
    print(answer(memory, "monday", "My boat is called Otter."))
    print(answer(memory, "friday", "What is my boat called?"))
