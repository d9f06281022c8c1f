"""Which messages are covered by summaries, and where summarizing was given up."""

from typing import NamedTuple

from engram.events import MessagesSummarized


class Coverage(NamedTuple):
    """Which messages a summary covers: all from one ordinal to another."""

    slot: int
    first_ordinal: int
    last_ordinal: int
    message_count: int


class SummaryFailure(NamedTuple):
    """An entry in which a worker gave up on summarizing, and the last of the messages that it was to summarize."""

    log_index: int
    ordinal: int
    next_ordinal: int
    """The session's next ordinal at that entry."""


class SummaryState:
    """The summaries of a session that a batch may affect, and its changes to them."""

    __slots__ = (
        "covers",
        "gone",
        "gone_setbacks",
        "new",
        "new_setbacks",
        "summarized_count",
        "summary_count",
        "unnamed_ordinals",
    )

    def __init__(self, summary_count: int = 0, summarized_count: int = 0) -> None:
        self.summary_count = summary_count
        """Of the whole session; `covers` has only those that the batch may affect."""
        self.summarized_count = summarized_count
        """Messages that one of them covers."""
        self.covers: list[Coverage] = []
        self.unnamed_ordinals: list[int] = []
        """Ordinals of messages that are not loaded: at least one from each non-empty gap between the loaded ones."""
        self.new: dict[Coverage, MessagesSummarized] = {}
        self.gone: list[Coverage] = []
        self.new_setbacks: list[SummaryFailure] = []
        self.gone_setbacks: list[int] = []
        """Ordinals of deleted messages."""
