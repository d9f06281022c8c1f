"""An agent whose run outgrows its budget, with a tool that reads again what the prompt has shortened.

    engram serve                                     in one terminal
    pip install openai engram-py                     in another, with OPENAI_API_KEY set
    python examples/long_run.py

Any server that speaks OpenAI's protocol will do: OPENAI_BASE_URL names it, and MODEL its model.
"""

import json
import os
from uuid import uuid4

from openai import OpenAI
from openai.types.chat import ChatCompletionFunctionToolParam

from engram_client import Engram, InvalidError, Session

MODEL = os.environ.get("MODEL", "gpt-5.4-mini")
PART_CHARACTERS = 6_000

TOOLS: list[ChatCompletionFunctionToolParam] = [
    {
        "type": "function",
        "function": {
            "name": "read_ledger",
            "description": "Returns a page of the ledger.",
            "parameters": {"type": "object", "properties": {"page": {"type": "integer"}}, "required": ["page"]},
        },
    },
    {
        "type": "function",
        "function": {
            "name": "read_message",
            "description": "Returns an earlier message or result that is shortened or left out. For #12, pass 12.",
            "parameters": {
                "type": "object",
                "properties": {"number": {"type": "integer"}, "offset": {"type": "integer"}},
                "required": ["number"],
            },
        },
    },
]


def read_ledger(page: int) -> str:
    """Stand for your own tool."""
    return "\n".join(f"Invoice {page}-{row}: {(page * 131 + row * 37) % 991} euros" for row in range(80))


def read_message(chat: Session, number: int, offset: int = 0) -> str:
    """Return a message in parts that fit the budget. Its `original` has the arguments of its calls."""
    for message in chat.messages(number=int(number)):
        text = json.dumps(message.original) if message.role == "assistant" and message.original else message.content
        end = offset + PART_CHARACTERS
        return text[offset:end] + (f"\n[continues at offset {end}]" if end < len(text) else "")
    return f"There is no message #{number}."


def run_tool(chat: Session, name: str, arguments: str) -> str:
    """Return the result of a call, or what was wrong with it."""
    try:
        values = json.loads(arguments)
        return read_message(chat, **values) if name == "read_message" else read_ledger(**values)
    except (InvalidError, TypeError, ValueError) as error:
        return f"Error: {error}"


def work(chat: Session, model: OpenAI, task: str) -> str:
    """Run tools until the model answers."""
    chat.add(task)
    while True:
        prompt = chat.prompt(system="You are an auditor.", max_tokens=16_000)
        reply = model.chat.completions.create(model=MODEL, tools=TOOLS, **prompt).choices[0].message
        chat.add_all([reply])
        if not reply.tool_calls:
            return reply.content or ""
        for call in reply.tool_calls:
            result = (
                run_tool(chat, call.function.name, call.function.arguments)
                if call.type == "function"
                else "Unknown tool."
            )
            chat.add_all([{"role": "tool", "tool_call_id": call.id, "content": result}])


if __name__ == "__main__":
    with Engram() as engram, OpenAI() as model:
        chat = engram.user("ann").session(f"audit-{uuid4()}")
        print(
            work(chat, model, "Read pages 1 to 30 of the ledger, one by one. Then tell me the amount of invoice 2-57.")
        )
