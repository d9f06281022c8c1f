"""An agent that remembers, with Pydantic AI.

engram serve                                                          in one terminal
pip install "pydantic-ai-slim[openai]" "engram-py[pydantic-ai]"       in another, with OPENAI_API_KEY set
python examples/pydantic_ai_agent.py
"""

import asyncio
import os

from pydantic_ai import Agent

from engram_client import AsyncEngram
from engram_client.pydantic_ai import EngramCapability

agent = Agent(f"openai:{os.environ.get('MODEL', 'gpt-5.4-mini')}", instructions="Answer briefly.")


async def answer(client: AsyncEngram, day: str, question: str) -> str:
    """Answer in the conversation of a day, knowing what the user said on any other."""
    session = client.session(f"ann-{day}", user_id="ann")
    result = await agent.run(question, capabilities=[EngramCapability(session, max_tokens=16_000, memory_tool=True)])
    return str(result.output)


async def main() -> None:
    """Say something on Monday, and ask for it on Friday."""
    async with AsyncEngram() as client:
        print(await answer(client, "monday", "My boat is called Otter."))
        print(await answer(client, "friday", "What is my boat called?"))


asyncio.run(main())
