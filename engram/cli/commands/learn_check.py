"""`engram learn --check`: runs the check of the chat model that the settings name, without a node."""

import asyncio
from functools import partial
from typing import TextIO

from engram.cli.progress import ProgressReporter
from engram.errors import ConfigError, EngramError, UnavailableError
from engram.inference.chat import TokenUsage
from engram.learning.model_check import POINTS_MAX, load_cases
from engram.node.chat_model_setup import make_learning_chat
from engram.settings.config import Config
from engram.util.clock import SystemClock
from engram.workers.learning.checker import CaseResult, ModelChecker


async def run(config: Config, out: TextIO, progress: ProgressReporter) -> int:
    """Check the model, and print the cases that got points and the verdict to `out`; return 1 if the model fails.

    Raises:
        ConfigError: The settings name no model.
        UnavailableError: Its server does not work.
    """
    settings = config.learning
    if settings is None:
        raise ConfigError(
            "the settings name no chat model: set KNOWLEDGE_EXTRACTOR=openai, and OPENAI_API_KEY or KNOWLEDGE_BASE_URL; "
            "KNOWLEDGE_MODEL chooses the model"
        )
    cases, usage = await asyncio.to_thread(load_cases), TokenUsage()
    chat = make_learning_chat(config, settings, SystemClock())
    checker = ModelChecker(cases, partial(chat.complete, usage=usage))
    try:
        with progress.step(f"checking {chat.model}", len(cases), "case") as advance:
            await checker.run(settings.concurrency_max, stops_at_failure=False, on_progress=partial(advance, 1))
    except EngramError as error:
        raise UnavailableError(
            f"the check stopped after {len(checker.results)} of {len(cases)} cases, without a verdict: {error}"
        ) from None
    finally:
        await chat.close()
    for result in sorted(checker.results, key=lambda result: result.case.id):
        if result.points:
            out.write(_format_result(result))
    out.write(f"points: {checker.points} (limit: {POINTS_MAX})\n")
    out.write(f"tokens used: {usage.total}\n")
    out.write(f"{chat.model} {'failed' if checker.has_failed else 'passed'}\n")
    return 1 if checker.has_failed else 0


def _format_result(result: CaseResult) -> str:
    case = result.case
    lines = [f"known: {text}" for text in case.known]
    if case.assistant:
        lines.append(f"assistant: {case.assistant}")
    lines.append(f"message: {case.user}")
    for valid in result.notes:
        replaced = "".join(f" (replaces: {case.known[index]})" for index in valid.known_indexes)
        lines.append(f"note: {valid.note.text}{replaced}")
    if not result.notes:
        lines.append("no notes")
    title = f"{case.id}: {result.points} {'point' if result.points == 1 else 'points'}"
    return "\n  ".join([title, *(" ".join(line.split()) for line in lines)]) + "\n\n"
