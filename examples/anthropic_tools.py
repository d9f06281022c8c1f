"""A chat in which Claude calls a tool, with Anthropic's SDK.

engram serve                                     in one terminal
pip install anthropic engram-py                  in another, with ANTHROPIC_API_KEY set
python examples/anthropic_tools.py
"""

import os

from anthropic import Anthropic
from anthropic.types import ToolParam, ToolUseBlock

from engram_client import Engram, Session

MODEL = os.environ.get("MODEL", "claude-haiku-5-5")


def track_order(call: ToolUseBlock) -> str:
    """Stand in for a query of your shop's database."""
    return f"Order {call.input['order']} is in Porto."


TOOLS: list[ToolParam] = [
    {
        "name": "track_order",
        "description": "Says where an order is.",
        "input_schema": {"type": "object", "properties": {"order": {"type": "integer"}}, "required": ["order"]},
    }
]


def answer(chat: Session, model: Anthropic, question: str) -> str:
    """Answer, and run the tools that the model calls."""
    chat.add(question)
    while True:
        prompt = chat.prompt("anthropic", system="You are the shop's assistant.")
        reply = model.messages.create(model=MODEL, max_tokens=1000, tools=TOOLS, **prompt)
        chat.add_all([reply])
        calls = [block for block in reply.content if block.type == "tool_use"]
        if not calls:
            return "".join(block.text for block in reply.content if block.type == "text")
        results = [{"type": "tool_result", "tool_use_id": call.id, "content": track_order(call)} for call in calls]
        chat.add_all([{"role": "user", "content": results}])


if __name__ == "__main__":
    with Engram() as engram, Anthropic() as model:
        print(answer(engram.user("ann").session("ann-orders"), model, "Where is order 101?"))
