"""Has the node take notes on a benchmark's conversations. The node keeps its data, so a resumed run reads no message twice."""

import argparse
import os
import sys
import time
from collections.abc import Callable

from benchmarks.quality.client import MemoryClient, ServerError
from benchmarks.quality.interruption import Interruption
from benchmarks.quality.ledger import Ledger
from benchmarks.quality.models import Endpoint, Usage
from engram.cli.commands.learn import CHECK_REASON_PREFIX, StallDetector
from engram.inference.remote.chat import DEADLINE_S

WAIT_S = 1
"""Of one request to learn: short, so that progress shows and Ctrl-C is noticed."""
POLL_S = 0.2

USAGE_COUNTERS = (
    'engram_learning_calls_total{outcome="answered"}',
    'engram_learning_tokens_total{direction="input"}',
    'engram_learning_tokens_total{direction="output"}',
)

TOKENS_PER_DAY = str(10**12)
"""No daily budget unless the user sets one: they have agreed to the cost."""


def build_node_settings(endpoint: Endpoint) -> dict[str, str]:
    """Return the settings with which a node learns from a model."""
    return {
        "KNOWLEDGE_EXTRACTOR": "openai",
        "KNOWLEDGE_MODEL": endpoint.model,
        "KNOWLEDGE_BASE_URL": endpoint.exact_url,
        "KNOWLEDGE_API_KEY": endpoint.key,
        "KNOWLEDGE_TOKENS_PER_DAY": os.environ.get("KNOWLEDGE_TOKENS_PER_DAY", TOKENS_PER_DAY),
    }


class Learner:
    """Drives the learning of a node that this process has started."""

    def __init__(
        self, options: argparse.Namespace, memory: MemoryClient, ledger: Ledger, interruption: Interruption
    ) -> None:
        self._patience_s = options.llm_patience_secs
        self._memory = memory
        self._ledger = ledger
        self._interruption = interruption
        self._shown_reason: str | None = None

    def wait_for_check(self, show: Callable[[str], None]) -> None:
        """Wait until the node has checked the model, also after Ctrl-C: the node does not keep half a check.

        Raises:
            ServerError: The model fails the check, or its server does not work.
        """
        stalls = StallDetector(time.perf_counter(), self._patience_s)
        try:
            while (status := self._memory.learning_status())["check"]["status"] == "pending":
                reason = status["waiting_for"]
                if reason is not None and reason.startswith(CHECK_REASON_PREFIX):
                    show(reason)
                self._handle_waiting(stalls, reason, has_progress=False)
        finally:
            self._save()
        if status["check"]["status"] == "failed":
            raise ServerError(
                f"{status['model']} has failed the node's check, so its notes would be in no context: take another "
                "--notes-model, or set KNOWLEDGE_CHECK=off to measure it all the same"
            )

    def has_conversation(self, name: str) -> bool:
        """Return whether the node has all messages of a conversation from an earlier run."""
        return name in self._ledger.state.unread_messages

    def pause(self) -> None:
        """Turn learning off until `learn`. What is written meanwhile is read only on request, so a run can stop between calls."""
        self._interruption.check()
        self._memory.set_learning(is_enabled=False)

    def learn(self, name: str, session_id: str, show: Callable[[str], None]) -> None:
        """Return when the model has read all messages of a conversation.

        Raises:
            ServerError: The model's server does not work.
        """
        self._memory.set_learning(is_enabled=True)
        stalls = StallDetector(time.perf_counter(), self._patience_s)
        unread, _ = self._request_reading(name, session_id, 0)
        self._interruption.check()
        while unread:
            show(f"taking notes on {name}: {unread} messages left")
            before = unread
            unread, reason = self._request_reading(name, session_id, WAIT_S)
            if unread:
                self._handle_waiting(stalls, reason, has_progress=unread < before)
            if self._interruption.is_requested:
                self._wait_for_batch(name, session_id, unread, reason)
                raise KeyboardInterrupt
        self._ledger.state.note_counts[name] = self._memory.count_notes(session_id)
        self._save()
        sys.stderr.write(f"{name}: {self._ledger.state.note_counts[name]} notes\n")

    def _wait_for_batch(self, name: str, session_id: str, unread: int, reason: str | None) -> None:
        """Wait for the batch that the last request has left under way."""
        sys.stderr.write(f"saving the last notes on {name}\n")
        before, until_s = unread, time.perf_counter() + DEADLINE_S
        while unread and unread == before and reason is None and time.perf_counter() < until_s:
            time.sleep(POLL_S)
            unread, reason = self._request_reading(name, session_id, 0)

    def _request_reading(self, name: str, session_id: str, wait_s: int) -> tuple[int, str | None]:
        """Return how many messages are left, and why the node cannot read them, if it says."""
        progress = self._memory.learn(session_id, wait_s)
        self._ledger.state.unread_messages[name] = progress["pending_messages"]
        self._save()
        return progress["pending_messages"], progress["waiting_for"]

    def _handle_waiting(self, stalls: StallDetector, reason: str | None, *, has_progress: bool) -> None:
        if problem := stalls.record(time.perf_counter(), has_progress=has_progress, waiting_for=reason):
            raise ServerError(f"no notes can be taken: {problem}; continue with --resume")
        if reason is not None and not reason.startswith(CHECK_REASON_PREFIX):
            if reason != self._shown_reason:
                sys.stderr.write(f"waiting to take notes: {reason}\n")
            self._interruption.check()
        self._shown_reason = reason
        if not has_progress:
            time.sleep(POLL_S)

    def _save(self) -> None:
        state, status = self._ledger.state, self._memory.learning_status()
        state.check = status["check"]["status"]
        state.dropped_notes, state.skipped_messages = (
            status["dropped_notes"],
            status["skipped_messages"],
        )
        self._ledger.save("notes", Usage(*self._memory.read_counters(USAGE_COUNTERS)))
