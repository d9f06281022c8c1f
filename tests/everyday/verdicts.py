"""The outcomes of situations: a verdict for each, and the list of expected failures."""

import itertools
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from tests.everyday.judging import find_faults
from tests.everyday.playing import NodeClient, ReceivedContext, SituationRun
from tests.everyday.reading import load_situations
from tests.everyday.situation import Situation
from tests.server_process import ServerProcess, find_free_port

OPEN: Final = Path(__file__).parent / "open.txt"


@dataclass(frozen=True, slots=True)
class Verdict:
    """The faults found in the contexts of one situation."""

    situation: Situation
    contexts: Sequence[tuple[ReceivedContext, Sequence[str]]]
    """Each context with its faults."""

    @property
    def failed(self) -> Sequence[tuple[ReceivedContext, Sequence[str]]]:
        """The contexts that have faults."""
        return [(context, context_faults) for context, context_faults in self.contexts if context_faults]

    @property
    def reason(self) -> str:
        """The first fault, with the mode and budget at which it occurs."""
        context, context_faults = self.failed[0]
        return f"{context_faults[0]} ({context.recall}, {context.budget} tokens)"

    def report(self) -> str:
        """Return each distinct fault with where it occurs, followed by the first failing context as the agent received it."""
        locations_by_fault: dict[str, list[str]] = {}
        for context, context_faults in self.failed:
            for fault in context_faults:
                locations_by_fault.setdefault(fault, []).append(f"{context.recall} {context.budget}")
        lines = [f"  {fault}\n      in: {', '.join(where)}" for fault, where in locations_by_fault.items()]
        return "\n".join(
            [
                format_heading(self.situation),
                *lines,
                "",
                *(format_with_margin(context) for context, _ in self.failed[:1]),
            ]
        )


def format_heading(situation: Situation) -> str:
    """Return the title, file location and rationale of a situation."""
    return f"{situation.title}  ({situation.path.name}:{situation.line})\n  {situation.why}"


def format_with_margin(context: ReceivedContext) -> str:
    """Return a context with a left margin that shows where it ends."""
    text = "\n".join(f"  | {line}" for line in context.text.split("\n"))
    return f"  the {context.recall} context, {context.budget} tokens:\n{text}"


class Stage:
    """A node on which situations are played."""

    def __init__(self, node: NodeClient, chosen: Sequence[Situation]) -> None:
        self._node = node
        self._begun = {one.title: SituationRun(node, one) for one in chosen if one.summarized is not None}

    def judge(self, situation: Situation) -> Verdict:
        """Play a situation and judge its contexts."""
        played = self._begun.pop(situation.title, None) or SituationRun(self._node, situation)
        strict = [(context, find_faults(situation.expectations, context)) for context in played.contexts()]
        needs = [each for each in situation.expectations if each.kind == "shows"]
        return Verdict(situation, strict + [(each, find_faults(needs, each)) for each in played.broad_contexts()])


def load_expected_failures() -> frozenset[str]:
    """Return the titles of situations that are known to fail."""
    lines = map(str.strip, OPEN.read_text().splitlines())
    return frozenset(line for line in lines if line and not line.startswith("#"))


def save_expected_failures(verdicts: Sequence[Verdict]) -> None:
    """Update open.txt from `verdicts`, leaving all other situations as they are listed."""
    failed = (
        load_expected_failures()
        .difference(verdict.situation.title for verdict in verdicts if not verdict.failed)
        .union(verdict.situation.title for verdict in verdicts if verdict.failed)
    )
    lines = ["# Situations that do not get a good context yet, by theme. Take out what you mend."]
    for theme, group in itertools.groupby(load_situations(), lambda situation: situation.theme):
        lines += ["", f"# {theme}", *(situation.title for situation in group if situation.title in failed)]
    OPEN.write_text("\n".join(lines) + "\n")


@contextmanager
def start_stage(chosen: Sequence[Situation]) -> Iterator[Stage]:
    """Run a node that does not guess, and delete its data on exit."""
    with (
        TemporaryDirectory() as folder,
        ServerProcess(Path(folder), find_free_port(), {"ENGRAM_RECALL_MODE": "strict"}) as server,
        closing(NodeClient(server)) as node,
    ):
        yield Stage(node, chosen)
