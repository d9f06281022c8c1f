"""The children of this process that should run but do not, for `GET /ready`, and the count of their failures.

The state is global, as children belong to the process and not to the part of it that has started them.
"""

import signal
from collections.abc import Callable, Mapping
from typing import Final

_reasons: Final[dict[str, str]] = {}
_counters: Final[list[Callable[[str], None]]] = []


def set_failure_counter(count: Callable[[str], None]) -> None:
    """Have `count` called for each failure, with the child's name less its number."""
    _counters[:] = [count]


def count_failure(name: str) -> None:
    """Count that a child has died, or could not start."""
    for count in _counters:
        count(name.rstrip("0123456789 "))


def record_failure(name: str, reason: str) -> None:
    """Count a failure, and note that the child does not run. `reason` follows its name, and is for clients: it has no paths."""
    count_failure(name)
    _reasons[name] = reason


def clear_failure(name: str) -> None:
    """Note that a child runs, or is not needed any more."""
    _reasons.pop(name, None)


def list_failures() -> Mapping[str, str]:
    """Return the reasons by the names of the children."""
    return dict(_reasons)


def describe_start_error(error: OSError) -> str:
    """Return the reason for a child that the system has refused to start."""
    return f"cannot start ({error.strerror or type(error).__name__})"


def is_killed(exit_code: int) -> bool:
    """Return whether a child got the signal that Linux sends when memory runs out."""
    return -exit_code == getattr(signal, "SIGKILL", None)


def describe_exit(exit_code: int) -> str:
    """Return the reason for a child that has ended unasked."""
    return "was killed, perhaps for lack of memory" if is_killed(exit_code) else f"has ended with exit code {exit_code}"
