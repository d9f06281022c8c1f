"""Logs that analysing a text has raised, which is a bug of engram or of Python. The work goes on without that text."""

import logging
import traceback
from pathlib import Path
from typing import Final

FRAMES_MAX: Final = 6

_log = logging.getLogger(__name__)


def log_analysis_failure(consequence: str, error: Exception, **ids: object) -> None:
    """Log the ids of the text, and the type and place of the error. Its message is left out: it may quote the text."""
    frames = traceback.extract_tb(error.__traceback__)[-FRAMES_MAX:]
    place = " > ".join(f"{Path(frame.filename).name}:{frame.lineno}" for frame in frames)
    fields = {**ids, "error": type(error).__name__, "place": place}
    _log.error("a text could not be analysed: %s", consequence, extra=fields)
