"""An agent that remembers, with Google's Agent Development Kit.

engram serve                                     in one terminal
pip install "engram-py[google-adk]"              in another, with GOOGLE_API_KEY set
python examples/google_adk_agent.py
"""

import asyncio

from google.adk.agents import Agent
from google.adk.runners import Runner
from google.adk.sessions import InMemorySessionService
from google.adk.tools import load_memory
from google.genai.types import Content, Part

from engram_client import AsyncEngram
from engram_client.google_adk import EngramMemoryService

agent = Agent(name="friend", model="gemini-3.5-flash", tools=[load_memory])


async def answer(runner: Runner, day: str, question: str) -> str:
    """Answer in the conversation of a day, knowing what the user said on any other."""
    whose = {"user_id": "ann", "session_id": day}
    message = Content(role="user", parts=[Part(text=question)])
    events = [event async for event in runner.run_async(**whose, new_message=message)]
    session = await runner.session_service.get_session(app_name=runner.app_name, **whose)
    await runner.memory_service.add_session_to_memory(session)
    return str(events[-1].content.parts[0].text)


async def main() -> None:
    """Say something on Monday, and ask for it on Friday."""
    async with AsyncEngram() as client:
        sessions, memory = InMemorySessionService(), EngramMemoryService(client)
        runner = Runner(
            app_name="boats", agent=agent, session_service=sessions, memory_service=memory, auto_create_session=True
        )
        print(await answer(runner, "ann-monday", "My boat is called Otter."))
        print(await answer(runner, "ann-friday", "What is my boat called?"))


asyncio.run(main())
