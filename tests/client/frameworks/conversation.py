"""A model-written conversation of twenty turns, which the tests of the adapters run through their frameworks."""

FACT = "I am allergic to walnuts."
FOREIGN = "I am allergic to shellfish."
"""What another user says."""
REPLY = "All right."

QUESTIONS = [
    "What am I allergic to?",
    "what am i allergic to",
    "Tell me what I am allergic to.",
    "Am I allergic to anything?",
    "Which foods am I allergic to?",
    "What am I allergic to?",
]
TURNS = [FACT, *(f"I packed box number {number}." for number in range(13)), *QUESTIONS]

LAST_PROMPT = [text for turn in TURNS for text in (turn, REPLY)][:-1]
"""What a model with the whole history receives in the last turn."""

LONG_TEXT = "log line\n" * 130_000 + "The reactor overheated."
"""Longer than the text of one message may be."""
