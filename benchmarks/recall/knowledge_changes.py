"""Model-labelled statements for the 18 questions of BEAM (100K) whose old and new value stand in different messages.

A language model wrote them from the messages that BEAM names for each question, and it had seen the questions: they stand for an agent that
notices every change, and uses the same name for it again. They are no text of BEAM's, only a name and the bare values.
"""

from collections.abc import Sequence
from typing import NamedTuple


class Value(NamedTuple):
    """A value, and the message that says it."""

    message_id: str
    text: str


class Change(NamedTuple):
    """What a question of BEAM asks for."""

    conversation: int
    """Its place in the file."""
    relation: str
    old: Value
    new: Value


CHANGES: Sequence[Change] = (
    Change(0, "dashboard API response time", Value("104", "300ms"), Value("114", "250ms")),
    Change(0, "commits in the repository", Value("148", "150"), Value("182", "165")),
    Change(1, "OpenWeather calls a day", Value("32", "1000"), Value("66", "1,200")),
    Change(1, "API integration test coverage", Value("114", "65%"), Value("128", "78%")),
    Change(2, "first sprint deadline", Value("12", "April 1"), Value("52", "April 5")),
    Change(2, "cards in the project gallery", Value("60", "8"), Value("116", "10")),
    Change(3, "accuracy in area problems", Value("82", "90%"), Value("130", "95%")),
    Change(3, "classification problems done", Value("30", "10"), Value("58", "15")),
    Change(4, "time spent on probability basics", Value("44", "3 hours"), Value("62", "4 hours")),
    Change(4, "conditional probability problems done", Value("84", "8"), Value("130", "12")),
    Change(5, "executive producer interviews", Value("62", "3"), Value("92", "5")),
    Change(5, "women mentored", Value("182", "5"), Value("192", "7")),
    Change(6, "sources in Zotero", Value("82", "45"), Value("110", "52")),
    Change(6, "words of the essay draft", Value("116", "4,500"), Value("158", "4,700")),
    Change(7, "call with the creative director", Value("92", "April 21 at 3 PM"), Value("94", "April 22 at 11 AM")),
    Change(8, "time of meeting with Professor Danielle", Value("44", "3 PM"), Value("46", "4:30 PM")),
    Change(9, "weekly word target", Value("22", "1,200"), Value("64", "1,350")),
    Change(9, "deadline of draft for the writing group", Value("86", "April 20"), Value("168", "April 25")),
)
