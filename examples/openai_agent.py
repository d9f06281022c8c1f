"""An agent that remembers, with the OpenAI Agents SDK.

engram serve                                     in one terminal
pip install "engram-py[openai-agents]"           in another, with OPENAI_API_KEY set
python examples/openai_agent.py
"""

import asyncio
import os

from agents import Agent, Runner

from engram_client import AsyncEngram
from engram_client.openai_agents import EngramSession, with_memory_tool

MODEL = os.environ.get("MODEL", "gpt-6-luna")


async def answer(client: AsyncEngram, day: str, question: str) -> str:
    """Answer in the conversation of a day, knowing what the user said on any other."""
    session = EngramSession(f"ann-{day}", client, user_id="ann")
    agent = Agent(name="Friend", model=MODEL, instructions="Answer briefly.", tools=with_memory_tool())
    result = await Runner.run(agent, question, **session.with_prompt(max_tokens=16_000))
    return str(result.final_output)


async def main() -> None:
    """Say something on Monday, and ask for it on Friday."""
    async with AsyncEngram() as client:
        print(await answer(client, "monday", "My boat is called Otter."))
        print(await answer(client, "friday", "What is my boat called?"))


asyncio.run(main())
