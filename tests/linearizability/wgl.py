"""The Wing and Gong linearizability checker with Lowe's cache: decides whether operations have a valid sequential order.

As in Porcupine, calls and returns are kept in one list, sorted by time. Any operation whose call precedes the first
return may have happened next. The search tries it by removing it from the list, and puts it back at a dead end. Each
attempt is cached as the set of applied operations (the bits of one integer) together with the resulting state.

An operation with an unknown outcome has no return: it may have happened at any time after its call, or never.
"""

from collections.abc import Hashable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import NamedTuple, Protocol

STEPS_MAX = 2_000_000
"""The step limit, which takes a few seconds to reach. A longer search ends as UNDECIDED."""


class Specification[State: Hashable, CallT: Hashable, AnswerT](Protocol):
    """The behavior of an object when calls are made one at a time. Every call is allowed in every state."""

    @property
    def initial(self) -> State:
        """The state before the first call."""

    def apply(self, state: State, call: CallT) -> tuple[State, AnswerT]:
        """Apply `call` to `state`; return the new state and the call's result."""


@dataclass(frozen=True, slots=True)
class OperationSpan[Call: Hashable, Answer]:
    """One operation from its call to its return. All times come from the same clock."""

    called_ns: int
    returned_ns: int | None
    """None if the outcome is unknown; `answer` is then meaningless."""
    call: Call
    answer: Answer | None
    name: str = ""
    """A label for reports."""

    def __str__(self) -> str:
        if self.returned_ns is None:
            return f"{self.name} [{self.called_ns / 1e9:.6f} s, ...] {self.call} -> unknown"
        return (
            f"{self.name} [{self.called_ns / 1e9:.6f} s, {self.returned_ns / 1e9:.6f} s] {self.call} -> {self.answer}"
        )


class Verdict(StrEnum):
    """The checker's conclusion about a history."""

    LINEARIZABLE = "linearizable"
    VIOLATION = "violation"
    UNDECIDED = "undecided"
    """The search reached its step limit."""


class SearchReport(NamedTuple):
    """A verdict with its evidence."""

    verdict: Verdict
    order: Sequence[int]
    """Span positions in a valid order: all spans that returned, plus those of unknown outcome that must have happened.
    If there is no such order, the longest valid prefix that was found.
    """
    stuck: int | None
    """For a violation, the position of the span that must come next but cannot."""
    steps: int


class _Node:
    """A call or return in the event list. `match` is a call's return; it is None for returns and for calls without one."""

    __slots__ = ("is_call", "match", "next", "prev", "span")

    def __init__(self, span: int, *, is_call: bool) -> None:
        self.span = span
        self.is_call = is_call
        self.match: _Node | None = None
        self.prev: _Node | None = None
        self.next: _Node | None = None

    def unlink(self) -> None:
        assert self.prev is not None
        self.prev.next = self.next
        if self.next is not None:
            self.next.prev = self.prev

    def relink(self) -> None:
        """Undo `unlink`. The neighbors must be unchanged, so nodes must be relinked in reverse order of removal."""
        assert self.prev is not None
        self.prev.next = self
        if self.next is not None:
            self.next.prev = self

    def lift(self) -> None:
        """Remove an operation's call and return from the list."""
        self.unlink()
        if self.match is not None:
            self.match.unlink()

    def unlift(self) -> None:
        """Undo `lift`."""
        if self.match is not None:
            self.match.relink()
        self.relink()


def check_linearizable[State: Hashable, Call: Hashable, Answer](
    specification: Specification[State, Call, Answer],
    spans: Sequence[OperationSpan[Call, Answer]],
    *,
    steps_max: int = STEPS_MAX,
) -> SearchReport:
    """Check whether `spans`, given in any order, are linearizable; the verdict is UNDECIDED after `steps_max` steps."""
    return _Search(specification, spans).run(steps_max)


class _Search[State: Hashable, Call: Hashable, Answer]:
    def __init__(
        self, specification: Specification[State, Call, Answer], spans: Sequence[OperationSpan[Call, Answer]]
    ) -> None:
        self._specification = specification
        self._spans = spans
        self._twins = _find_unknown_twins(spans)
        self._head = _build_event_list(spans)
        self._remaining = sum(span.returned_ns is not None for span in spans)
        """The number of operations with a return that are still in the list."""
        self._state = specification.initial
        self._done = 0
        """A bit set of the operations that were removed from the list."""
        self._stack: list[tuple[_Node, State]] = []
        """The applied operations, each with the state before it."""
        self._tried: set[tuple[int, State]] = set()

    def run(self, steps_max: int) -> SearchReport:
        fewest_left = self._remaining + 1
        best: list[int] = []
        stuck = steps = 0
        node = self._head.next
        while self._remaining:
            steps += 1
            if steps > steps_max:
                return SearchReport(Verdict.UNDECIDED, self._order(), None, steps)
            assert node is not None, "a return stands in the list as long as one is left"
            if node.is_call:
                node = self._head.next if self._try_operation(node) else node.next
                continue
            if self._remaining < fewest_left:
                fewest_left, best, stuck = self._remaining, self._order(), node.span
            if not self._stack:
                return SearchReport(Verdict.VIOLATION, best, stuck, steps)
            node = self._backtrack().next
        return SearchReport(Verdict.LINEARIZABLE, self._order(), None, steps)

    def _order(self) -> list[int]:
        return [node.span for node, _ in self._stack]

    def _try_operation(self, node: _Node) -> bool:
        """Apply an operation next if that is valid and worth trying; return whether it was applied."""
        span = self._spans[node.span]
        is_unknown = span.returned_ns is None
        # Of two unknown operations that ask the same, the one that was called first can stand for the other.
        if is_unknown and self._twins[node.span] & ~self._done:
            return False
        state, answer = self._specification.apply(self._state, span.call)
        # An unknown operation that changes nothing can as well have happened at the end.
        if state == self._state if is_unknown else answer != span.answer:
            return False
        done = self._done | 1 << node.span
        if (done, state) in self._tried:
            return False
        self._tried.add((done, state))
        self._stack.append((node, self._state))
        self._state, self._done = state, done
        self._remaining -= not is_unknown
        node.lift()
        return True

    def _backtrack(self) -> _Node:
        """Undo the last step and return the operation that it had applied."""
        node, self._state = self._stack.pop()
        self._done &= ~(1 << node.span)
        self._remaining += self._spans[node.span].returned_ns is not None
        node.unlift()
        return node


def _build_event_list[Call: Hashable, Answer](spans: Sequence[OperationSpan[Call, Answer]]) -> _Node:
    """Build the event list and return its head. At equal times calls come first, so a possible overlap counts as one."""
    events: list[tuple[int, bool, int, _Node]] = []
    for position, span in enumerate(spans):
        call = _Node(position, is_call=True)
        events.append((span.called_ns, False, position, call))
        if span.returned_ns is not None:
            assert span.called_ns <= span.returned_ns, f"{span} returned before it was called"
            call.match = _Node(position, is_call=False)
            events.append((span.returned_ns, True, position, call.match))
    head = last = _Node(-1, is_call=False)
    for *_, node in sorted(events, key=lambda event: event[:3]):
        last.next, node.prev = node, last
        last = node
    return head


def _find_unknown_twins[Call: Hashable, Answer](spans: Sequence[OperationSpan[Call, Answer]]) -> list[int]:
    """Return, for each span of unknown outcome, the bit of the previous such span with an equal call; 0 in all other cases."""
    twins = [0] * len(spans)
    latest: dict[Call, int] = {}
    for position in sorted(range(len(spans)), key=lambda position: spans[position].called_ns):
        span = spans[position]
        if span.returned_ns is None:
            twins[position] = 1 << latest[span.call] if span.call in latest else 0
            latest[span.call] = position
    return twins


def format_report[State: Hashable, Call: Hashable, Answer](
    specification: Specification[State, Call, Answer],
    spans: Sequence[OperationSpan[Call, Answer]],
    report: SearchReport,
    last: int = 12,
) -> str:
    """Format a report. For a violation, show the `last` steps of the order found, each with its resulting state."""
    lines = [f"{report.verdict}: {len(spans)} operations, {report.steps} steps of the search"]
    if report.verdict is not Verdict.VIOLATION or report.stuck is None:
        return lines[0]
    state = specification.initial
    for number, position in enumerate(report.order):
        state, _ = specification.apply(state, spans[position].call)
        if number >= len(report.order) - last:
            lines.append(f"  {number + 1:4}. {spans[position]}   then: {state}")
    stuck = spans[report.stuck]
    _, answer = specification.apply(state, stuck.call)
    lines.append(f"  cannot come next: {stuck}   would be answered: {answer}")
    placed = {*report.order, report.stuck}
    assert stuck.returned_ns is not None
    lines += [
        f"  could have come between: {span}"
        for position, span in enumerate(spans)
        if position not in placed and span.called_ns <= stuck.returned_ns
    ]
    return "\n".join(lines)
