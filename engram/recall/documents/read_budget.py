"""Limits the work and the response size of the document reads of one request. Pure."""

from typing import Final

from engram.errors import InvalidError
from engram.limits import ResponseSizeLimiter

STEPS_MAX: Final = 2_000_000
"""A step is one look at a document or at a value in it, and takes about a microsecond."""


class ReadBudget:
    """What is left for one request; all reads of a batch share it."""

    __slots__ = ("remaining_steps", "response_size")

    def __init__(self, steps_max: int = STEPS_MAX) -> None:
        self.response_size = ResponseSizeLimiter(
            "read in pages with `limit` and `offset`, or with fewer operations in a batch"
        )
        self.remaining_steps = steps_max

    def spend_steps(self, steps: int) -> None:
        """Count work that is about to be done; raises InvalidError beyond the limit."""
        self.remaining_steps -= steps
        if self.remaining_steps < 0:
            raise InvalidError(
                f"the request looks at more than {STEPS_MAX} documents and values in them, which is the limit: use a longer"
                " prefix, a simpler filter, or fewer operations in a batch"
            )
