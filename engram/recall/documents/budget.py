"""How much work and how large an answer the document reads of one request may cause. Pure."""

from typing import Final

from engram.errors import InvalidError, RequestError

ANSWER_BYTES_MAX: Final = 16 * 1024 * 1024
"""64 documents of the greatest size. The answers to many clients have to fit the memory at once."""

STEPS_MAX: Final = 2_000_000
"""A step is one look at a document or at a value in it, and takes about a microsecond."""


class AnswerTooLargeError(RequestError):
    """The answer would be over its limit: ask for less at a time."""

    code = "answer_too_large"


class ReadBudget:
    """What is left for one request; all reads of a batch share it."""

    __slots__ = ("remaining_bytes", "remaining_steps")

    def __init__(self) -> None:
        self.remaining_bytes = ANSWER_BYTES_MAX
        self.remaining_steps = STEPS_MAX

    def spend_steps(self, steps: int) -> None:
        """Count work that is about to be done; raises InvalidError beyond the limit."""
        self.remaining_steps -= steps
        if self.remaining_steps < 0:
            raise InvalidError(
                f"the request looks at more than {STEPS_MAX} documents and values in them, which is the limit: use a longer"
                " prefix, a simpler filter, or fewer operations in a batch"
            )

    def spend_bytes(self, size_bytes: int) -> None:
        """Count a part of the answer; raises AnswerTooLargeError beyond the limit."""
        self.remaining_bytes -= size_bytes
        if self.remaining_bytes < 0:
            raise AnswerTooLargeError(
                f"the answer has more than {ANSWER_BYTES_MAX} bytes, which is the limit: read in pages with `limit` and"
                " `offset`, or with fewer operations in a batch"
            )
