"""An agent with a tool that remembers across days.

    engram serve                  in one terminal
    python examples/agent.py      in another

Its model is a rule, so that it needs no key: `openai_sdk.py` beside it asks a real one.
"""

import json
from datetime import UTC, datetime
from typing import Any

from engram_client import Engram, User

TOOLS = {"book_table": lambda place, seats: f"A table for {seats} is booked at {place}."}


def ask_model(turns: Any) -> Any:
    """Answer as a chat API does, from the given messages alone: any model can take its place."""
    if turns[-1]["role"] == "tool":
        return {"role": "assistant", "content": f"Done. {turns[-1]['content']}"}
    if "Book" not in turns[-1]["content"]:
        return {"role": "assistant", "content": "I will remember that."}
    place = "Zum Anker" if "Zum Anker" in turns[0]["content"] else "the first place that I find"
    call = {"name": "book_table", "arguments": json.dumps({"place": place, "seats": 4})}
    return {"role": "assistant", "tool_calls": [{"id": "call_1", "type": "function", "function": call}]}


def answer(user: User, day: datetime, question: str) -> str:
    """Answer in the conversation of a day, knowing what the user said on any other."""
    session = user.session(f"{user.user_id}-{day:%Y-%m-%d}")
    session.add(question, at=day)
    while True:
        reply = ask_model(session.prompt(now=day)["messages"])
        session.add_all([reply])
        if "tool_calls" not in reply:
            return str(reply["content"])
        for call in reply["tool_calls"]:
            result = TOOLS[call["function"]["name"]](**json.loads(call["function"]["arguments"]))
            session.add_all([{"role": "tool", "tool_call_id": call["id"], "content": result}])


with Engram() as engram:
    ann = engram.user("ann")
    print(answer(ann, datetime(2026, 5, 4, 19, tzinfo=UTC), "My favourite restaurant is Zum Anker."))
    print(answer(ann, datetime(2026, 5, 8, 9, tzinfo=UTC), "Book a table at my favourite restaurant, please."))
