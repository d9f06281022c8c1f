"""An agent that remembers, with Pydantic AI.

engram serve                                                          in one terminal
pip install "pydantic-ai-slim[openai]" "engram-py[pydantic-ai]"       in another, with OPENAI_API_KEY set
python examples/pydantic_ai_agent.py
"""

import asyncio
import os

from pydantic_ai import Agent, ModelRequest

from engram_client import AsyncEngram
from engram_client.pydantic_ai import load, save

agent = Agent(f"openai:{os.environ.get('MODEL', 'gpt-5.4-mini')}", instructions="Answer briefly.")


async def answer(client: AsyncEngram, day: str, question: str) -> str:
    """Answer in the conversation of a day, knowing what the user said on any other."""
    session = client.session(f"ann-{day}", user_id="ann")
    # Pydantic AI builds the prompt itself, from the whole history, so it gets only a block of memories.
    recalled = await client.user("ann").context(
        question, conversation=f"ann-{day}", format="block", today=True, max_tokens=2000
    )
    result = await agent.run(f"{recalled}\n\n{question}", message_history=await load(session))
    await save(session, [ModelRequest.user_text_prompt(question), *result.new_messages()[1:]])
    return str(result.output)


async def main() -> None:
    """Say something on Monday, and ask for it on Friday."""
    async with AsyncEngram() as client:
        print(await answer(client, "monday", "My boat is called Otter."))
        print(await answer(client, "friday", "What is my boat called?"))


asyncio.run(main())
