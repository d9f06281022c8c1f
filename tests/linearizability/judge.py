"""Checks a whole history: each message and each core memory separately, and the lists and the log order as a whole."""

from collections.abc import Hashable, Mapping, Sequence
from typing import NamedTuple

from tests.linearizability import lists, wgl
from tests.linearizability.history import Operation, Outcome
from tests.linearizability.partition import split_facts, split_messages
from tests.linearizability.specifications import FactsSpecification, MessageSpecification
from tests.linearizability.wgl import OperationSpan, Specification, Verdict

EXAMPLES_MAX = 3
"""The most faults of one kind that are reported."""


class CheckResult(NamedTuple):
    """The result of checking a history."""

    verdict: Verdict
    faults: Sequence[str]
    """Why the history is not linearizable: one description per fault, each of one or more lines."""
    undocumented_responses: Sequence[str]
    """Responses that the API does not document. Their meaning is unknown, so they are not violations in themselves."""
    objects: int
    """The number of objects (messages and core memories) that were checked separately."""
    largest: int
    """The number of operations on the busiest object."""
    steps: int
    """The total number of steps in all searches."""


def check_history(operations: Sequence[Operation], *, steps_max: int = wgl.STEPS_MAX) -> CheckResult:
    """Run every check on a history; each search is abandoned after `steps_max` steps."""
    partial_results = [
        _check_objects("message", MessageSpecification(), split_messages(operations), steps_max),
        _check_objects("facts of", FactsSpecification(), split_facts(operations), steps_max),
    ]
    faults = [
        *lists.find_faults(operations)[:EXAMPLES_MAX],
        *(fault for part in partial_results for fault in part.faults[:EXAMPLES_MAX]),
    ]
    verdict = Verdict.LINEARIZABLE
    if faults:
        verdict = Verdict.VIOLATION
    elif any(part.verdict is Verdict.UNDECIDED for part in partial_results):
        verdict = Verdict.UNDECIDED
    return CheckResult(
        verdict,
        faults,
        [
            f"answered what must not be answered: {operation}"
            for operation in operations
            if _has_undocumented_status(operation)
        ],
        objects=sum(part.objects for part in partial_results),
        largest=max(part.largest for part in partial_results),
        steps=sum(part.steps for part in partial_results),
    )


def _check_objects[State: Hashable, Call: Hashable, Answer](
    kind: str,
    specification: Specification[State, Call, Answer],
    objects: Mapping[str, Sequence[OperationSpan[Call, Answer]]],
    steps_max: int,
) -> CheckResult:
    reports = {
        name: wgl.check_linearizable(specification, spans, steps_max=steps_max)
        for name, spans in sorted(objects.items())
    }
    verdicts = {report.verdict for report in reports.values()}
    return CheckResult(
        Verdict.UNDECIDED if Verdict.UNDECIDED in verdicts else Verdict.LINEARIZABLE,
        [
            f"{kind} {name}: {wgl.format_report(specification, objects[name], report)}"
            for name, report in reports.items()
            if report.verdict is Verdict.VIOLATION
        ],
        [],
        objects=len(reports),
        largest=max(map(len, objects.values()), default=0),
        steps=sum(report.steps for report in reports.values()),
    )


def _has_undocumented_status(operation: Operation) -> bool:
    """Return whether the response has a status that the API does not document for the request."""
    if operation.status is None or operation.outcome is Outcome.ANSWERED:
        return False
    return operation.outcome is not Outcome.FAILED and operation.status != 504
