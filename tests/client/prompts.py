"""What the tests of `prompt` share. Texts are model-written."""

from typing import Any

from engram_client import Prompt, User
from tests.chat_apis.rules import drop_cache_markers

FORMATS = ("openai", "responses", "anthropic")
RULES = "You are the shop's assistant. Never give prices."
OPENING, CLOSING = "<recalled_memory>", "</recalled_memory>"
THINGS = [
    "boat",
    "sister",
    "kitchen",
    "garden",
    "bicycle",
    "landlord",
    "dentist",
    "piano",
    "passport",
    "printer",
    "cellar",
    "neighbour",
    "uncle",
    "guitar",
]
DOINGS = (
    "needs a visit before the winter", "cost me more than I had planned", "came up at dinner with my colleagues",
    "is on my list for the holidays", "was mentioned in a letter from the bank", "made me late for the train",
    "appears in an old photograph from Porto", "reminds me of my first job", "kept me awake for two nights",
    "was the subject of a long phone call", "turned up in a dream", "is the reason why I moved here",
)  # fmt: skip


PADDING = [f"Tide table {name}: " + "high low " * 600 for name in ("north", "south", "east", "west")]
"""With these, the history of all `THINGS` is too large to be shown whole."""


def add_history(user: User, things: list[str] = THINGS) -> None:
    """By default, more than a prompt shows."""
    if things is THINGS:
        user.session(f"{user.user_id}-padding").add_all([("assistant", text) for text in PADDING])
    messages = [("user", f"My {thing} {doing}.") for thing in things for doing in DOINGS]
    user.session(f"{user.user_id}-earlier").add_all(messages)


def list_messages(prompt: Prompt) -> list[Any]:
    return drop_cache_markers(prompt.get("input") or prompt["messages"])


def is_extension(earlier: Prompt, later: Prompt) -> bool:
    before = list_messages(earlier)
    return list_messages(later)[: len(before)] == before and earlier.get("system") == later.get("system")
