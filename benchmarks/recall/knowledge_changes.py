"""Model-labelled statements for the 18 questions of BEAM (100K) whose old and new value stand in different messages.

A language model wrote them from the messages that BEAM names for each question, and it had seen the questions: they stand for an agent that
notices every change, and uses the same name for it again. They are no text of BEAM's, only a name and the bare values.
"""

from collections.abc import Sequence
from typing import NamedTuple


class StatedValue(NamedTuple):
    """A value, and the message that says it."""

    message_id: str
    text: str


class ValueChange(NamedTuple):
    """What a question of BEAM asks for."""

    conversation: int
    """Its place in the file."""
    relation: str
    old: StatedValue
    new: StatedValue


CHANGES: Sequence[ValueChange] = (
    ValueChange(0, "dashboard API response time", StatedValue("104", "300ms"), StatedValue("114", "250ms")),
    ValueChange(0, "commits in the repository", StatedValue("148", "150"), StatedValue("182", "165")),
    ValueChange(1, "OpenWeather calls a day", StatedValue("32", "1000"), StatedValue("66", "1,200")),
    ValueChange(1, "API integration test coverage", StatedValue("114", "65%"), StatedValue("128", "78%")),
    ValueChange(2, "first sprint deadline", StatedValue("12", "April 1"), StatedValue("52", "April 5")),
    ValueChange(2, "cards in the project gallery", StatedValue("60", "8"), StatedValue("116", "10")),
    ValueChange(3, "accuracy in area problems", StatedValue("82", "90%"), StatedValue("130", "95%")),
    ValueChange(3, "classification problems done", StatedValue("30", "10"), StatedValue("58", "15")),
    ValueChange(4, "time spent on probability basics", StatedValue("44", "3 hours"), StatedValue("62", "4 hours")),
    ValueChange(4, "conditional probability problems done", StatedValue("84", "8"), StatedValue("130", "12")),
    ValueChange(5, "executive producer interviews", StatedValue("62", "3"), StatedValue("92", "5")),
    ValueChange(5, "women mentored", StatedValue("182", "5"), StatedValue("192", "7")),
    ValueChange(6, "sources in Zotero", StatedValue("82", "45"), StatedValue("110", "52")),
    ValueChange(6, "words of the essay draft", StatedValue("116", "4,500"), StatedValue("158", "4,700")),
    ValueChange(
        7,
        "call with the creative director",
        StatedValue("92", "April 21 at 3 PM"),
        StatedValue("94", "April 22 at 11 AM"),
    ),
    ValueChange(8, "time of meeting with Professor Danielle", StatedValue("44", "3 PM"), StatedValue("46", "4:30 PM")),
    ValueChange(9, "weekly word target", StatedValue("22", "1,200"), StatedValue("64", "1,350")),
    ValueChange(
        9, "deadline of draft for the writing group", StatedValue("86", "April 20"), StatedValue("168", "April 25")
    ),
)
