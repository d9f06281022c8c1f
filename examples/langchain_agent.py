"""An agent that remembers, and keeps a budget however long it works, with LangChain.

engram serve                                                     in one terminal
pip install langchain-openai "engram-py[langchain-agents]"       in another, with OPENAI_API_KEY set
python examples/langchain_agent.py
"""

import os

from langchain.agents import create_agent
from langchain_openai import ChatOpenAI

from engram_client import Engram
from engram_client.langchain_agents import EngramMiddleware

model = ChatOpenAI(model=os.environ.get("MODEL", "gpt-6-luna"), use_responses_api=True)

with Engram() as client:
    memory = EngramMiddleware(lambda runtime: client.session(**runtime.context), max_tokens=16_000, memory_tool=True)
    agent = create_agent(model, system_prompt="Answer briefly.", middleware=memory.around(), context_schema=dict)
    for day, question in (("monday", "My boat is called Otter."), ("friday", "What is my boat called?")):
        chat = {"session_id": f"ann-{day}", "user_id": "ann"}
        result = agent.invoke({"messages": [{"role": "user", "content": question}]}, context=chat)
        print(result["messages"][-1].text)
