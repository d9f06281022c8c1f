"""A chat in which the model can forget a subject when the user asks for it.

    engram serve                                     in one terminal
    pip install openai engram-py                     in another, with OPENAI_API_KEY set
    python examples/forget_tool.py

Any server that speaks OpenAI's protocol will do: OPENAI_BASE_URL names it, and MODEL its model.
"""

import json
import os

from openai import OpenAI
from openai.types.chat import ChatCompletionFunctionToolParam

from engram_client import Engram, InvalidError, User

# From GPT-5.6 on, tools need the Responses API, as in look_ups.py.
MODEL = os.environ.get("MODEL", "gpt-5.4-mini")

FORGET_TOOL: ChatCompletionFunctionToolParam = {
    "type": "function",
    "function": {
        "name": "forget",
        "description": "Erases a subject from memory when the user asks for it. Pass the user's one or two words for it.",
        "parameters": {"type": "object", "properties": {"subject": {"type": "string"}}, "required": ["subject"]},
    },
}


def forget(user: User, arguments: str) -> str:
    """Erase a subject, and show the model what may say the same in other words."""
    try:
        found = user.mentions.find(json.loads(arguments)["subject"])
    except (InvalidError, ValueError, KeyError, TypeError) as error:
        return f"Nothing was erased: {error}"
    gone = user.mentions.forget(found)
    left = [each.text for each in found.optional if each.reason != "current_turn"]
    return (
        f"Erased: {gone.erased}. Possibly related, and not erased: {gone.changed + len(left)}. If one of these texts is about the "
        f"subject, call again with the words or the number that it uses: {json.dumps(left[:20], ensure_ascii=False)}"
    )


def answer(user: User, model: OpenAI, question: str) -> str:
    """Answer, and forget what the user asks to forget."""
    turn, has_forgotten = [user.add(question)], False
    try:
        while True:
            reply = model.chat.completions.create(model=MODEL, tools=[FORGET_TOOL], **user.prompt()).choices[0].message
            turn += user.add_all([reply])
            if not reply.tool_calls:
                return reply.content or ""
            for call in reply.tool_calls:
                has_forgotten = True
                result = forget(user, call.function.arguments) if call.type == "function" else "Unknown tool."
                turn += user.add_all([{"role": "tool", "tool_call_id": call.id, "content": result}])
    finally:
        if has_forgotten:  # the request, the call and the reply may repeat the secret
            for message in turn:
                user.session().forget(message)


if __name__ == "__main__":
    with Engram() as engram, OpenAI() as model:
        for question in ("My door code is 4711.", "Forget that.", "What is my door code?"):
            print(answer(engram.user("ann"), model, question))
