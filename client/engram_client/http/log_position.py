"""The position in a cluster's log that a client's reads must see. Pure."""

from typing import NamedTuple, Self


class LogPosition(NamedTuple):
    """A log index, and the cluster that it belongs to."""

    log_index: int = 0
    cluster: str = ""
    """Empty: no node has told."""

    def advance_to(self, reported: Self, *, is_write: bool) -> Self:
        """Return the position after a response that reports `reported`.

        A write in another cluster replaces even a higher index: that one says nothing about this log. A read does not, as it may
        come from a follower that lags, in a cluster that has just grown out of a standalone node.
        """
        is_other_log = is_write and reported.cluster not in {"", self.cluster} and bool(self.cluster)
        if reported.log_index < self.log_index and not is_other_log:
            return self
        return reported._replace(cluster=reported.cluster or self.cluster)
