"""Which messages are covered by summaries, and where summarizing was given up."""

from typing import NamedTuple

from engram.events import MessagesSummarized


class SummaryCoverage(NamedTuple):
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
        "added",
        "cleared_failure_ordinals",
        "coverages",
        "new_failures",
        "removed",
        "summarized_count",
        "summary_count",
        "unloaded_ordinals",
    )

    def __init__(self, summary_count: int = 0, summarized_count: int = 0) -> None:
        self.summary_count = summary_count
        """Of the whole session; `coverages` has only those that the batch may affect."""
        self.summarized_count = summarized_count
        """Messages that one of them covers."""
        self.coverages: list[SummaryCoverage] = []
        self.unloaded_ordinals: list[int] = []
        """Ordinals of messages that are not loaded: at least one from each non-empty gap between the loaded ones."""
        self.added: dict[SummaryCoverage, MessagesSummarized] = {}
        self.removed: list[SummaryCoverage] = []
        self.new_failures: list[SummaryFailure] = []
        self.cleared_failure_ordinals: list[int] = []
        """Ordinals of deleted messages."""
