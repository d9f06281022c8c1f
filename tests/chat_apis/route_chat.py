"""The chat that each route to a model plays, in either language, and what must hold afterwards. Texts are model-written."""

from collections.abc import Callable
from typing import NamedTuple
from uuid import uuid4

from engram_client import MEMORY_TOOL, Engram, Session
from tests.chat_apis.provider import GPT, Provider
from tests.chat_apis.server import Json

SYSTEM = "You are the shop's assistant." + "".join(f" Never promise a date for product group {n}." for n in range(100))
MEMORIES = ("My sister is allergic to peanuts.", "The taxi was $38.", "My boat is called Otter.")
SCRIPT = {
    "What can I cook for my sister?": [],
    "Add up all amounts, please.": [[(MEMORY_TOOL, {"exact": "$"})]],
    "Where are orders 1 to 3?": [[("track", {"order": order})] for order in (1, 2, 3)],
    "Is my sister allergic to anything?": [],
    "Write a label for order 4.": [[(MEMORY_TOOL, {"exact": "boat"}), ("track", {"order": 4})]],
    "Thanks.": [],
}
CLOSING = " ".join(["We are glad to help you with anything else."] * 15)
BILL_RATIO_MAX = 1.2


class PlayedChat(NamedTuple):
    provider: Provider
    answers: list[str]
    listed: list[str]
    """The chat as it is listed for its user."""


def track(order: int) -> str:
    """Say where an order is."""
    return f"Order {order} is in Porto." + " It has passed another depot." * 20


def play_chat(url: str, model: str, talk: Callable[[Provider, Session, Json], list[str]]) -> PlayedChat:
    """`talk` asks the questions of `SCRIPT` with these options of `prompt`, and returns the answers."""
    # `strict` without a profile leaves something to look up in a memory of this size.
    options = {"memory_tool": True, "recall": "strict", "profile": False, "cache_markers": model == GPT or None}
    with Engram(url) as engram, Provider(SCRIPT, CLOSING) as provider:
        user = engram.user(uuid4().hex)
        for memory in MEMORIES:
            user.session(uuid4().hex).add(memory)
        chat = user.session(user.user_id)
        answers = talk(provider, chat, options)
        return PlayedChat(provider, answers, [message.content for message in chat.messages(visible=True)])


def check_chat(played: PlayedChat, direct: PlayedChat, *, returns_thinking: bool) -> None:
    """`direct` is the same chat with the provider's own client."""
    provider, answers, listed = played
    print(f"bill: {provider.bill / direct.provider.bill:.2f} of the direct one")  # noqa: T201
    assert provider.refusals == []
    assert len(provider.requests) == len(SCRIPT) + sum(map(len, SCRIPT.values()))
    assert MEMORIES[0] in str(provider.requests[0])
    assert MEMORIES[1] in answers[1]
    assert all(track(order) in answers[2] for order in (1, 2, 3))
    assert all(text in answers[4] for text in (MEMORIES[2], track(4)))
    if returns_thinking:
        thoughts = [sum(block.kind == "thinking" for block in request.turn) for request in provider.requests]
        assert thoughts == [count for steps in SCRIPT.values() for count in range(len(steps) + 1)]
    assert provider.bill <= BILL_RATIO_MAX * direct.provider.bill
    assert direct.provider.bill < direct.provider.sent_tokens / 2
    said = [text for turn in zip(SCRIPT, answers, strict=True) for text in turn]
    assert [text for text in listed if text != "Let me check."] == said
