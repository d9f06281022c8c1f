"""An agent whose run outgrows its budget, and that looks up what the prompt has shortened.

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

from engram_client import MEMORY_TOOL, Engram, Session

# From GPT-5.6 on, tools need the Responses API, as in look_ups.py.
MODEL = os.environ.get("MODEL", "gpt-5.4-mini")

TOOLS: list[ChatCompletionFunctionToolParam] = [
    {
        "type": "function",
        "function": {
            "name": "read_ledger",
            "description": "Returns a page of the ledger.",
            "parameters": {"type": "object", "properties": {"page": {"type": "integer"}}, "required": ["page"]},
        },
    },
]


def read_ledger(page: int) -> str:
    """Stand for your own tool."""
    return "\n".join(f"Invoice {page}-{row}: {(page * 131 + row * 37) % 991} euros" for row in range(80))


def run_tool(arguments: str) -> str:
    """Return the result of a call, or what was wrong with it."""
    try:
        return read_ledger(**json.loads(arguments))
    except (TypeError, ValueError) as error:
        return f"Error: {error}"


def work(chat: Session, model: OpenAI, task: str) -> str:
    """Run tools until the model answers."""
    chat.add(task)
    while True:
        prompt = chat.prompt(system="You are an auditor.", max_tokens=16_000, memory_tool=True, tools=TOOLS)
        reply = model.chat.completions.create(model=MODEL, **prompt).choices[0].message
        chat.add_all([reply])
        if not reply.tool_calls:
            return reply.content or ""
        for call in reply.tool_calls:
            if call.type == "function" and call.function.name != MEMORY_TOOL:
                chat.add_all([{"role": "tool", "tool_call_id": call.id, "content": run_tool(call.function.arguments)}])


if __name__ == "__main__":
    with Engram() as engram, OpenAI() as model:
        chat = engram.user("ann").session(f"audit-{uuid4()}")
        print(
            work(chat, model, "Read pages 1 to 30 of the ledger, one by one. Then tell me the amount of invoice 2-57.")
        )
