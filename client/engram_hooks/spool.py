"""Messages that the node has not acknowledged yet, each in a file of its own.

Concurrent hooks need no lock: a file appears atomically, each hook sends them in order, and a node ignores what it gets twice.
"""

import json
import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from engram_hooks.clock import monotonic_s, unix_ns
from engram_hooks.files import HookError, ensure_folder, record_error, remove_file, write_atomically
from engram_hooks.ids import checksum
from engram_hooks.node import Node, RefusedError, get_configured_urls
from engram_hooks.turns import Json

FILES_MAX: Final = 1_000
"""With the limit of a text, this bounds the spool's size."""


def list_spooled() -> list[Path]:
    """Return the files of the waiting messages, oldest first."""
    folder = ensure_node_folder("spool")
    return [folder / name for name in sorted(os.listdir(folder)) if not name.startswith(".")]  # noqa: PTH208 - sorts faster


def spool(session_id: str, owner: Json, message: Json) -> None:
    """Add a message; if the spool is full, record that as an error instead."""
    if len(waiting := list_spooled()) >= FILES_MAX:
        record_error(
            f"{FILES_MAX} messages wait for the node, which is the limit; `engram-hooks import` stores later ones"
        )
        return
    data = json.dumps([session_id, owner, [message]], ensure_ascii=False).encode()
    # The count keeps the order of one hook's messages where the clock is coarse, as on Windows.
    write_atomically(ensure_node_folder("spool") / f"{unix_ns()}-{os.getpid()}-{len(waiting):04}.json", data)


def send_spooled(node: Node, until_s: float) -> None:
    """Send waiting messages until none is left or the monotonic clock reaches `until_s`.

    Raises:
        HookError: The node is away; the message stays.
    """
    for path in list_spooled():
        with suppress(FileNotFoundError):  # another hook has sent it
            _send(node, path)
            remove_file(path)
        if monotonic_s() > until_s:
            return


def _send(node: Node, path: Path) -> None:
    """Send a message. One that can never be stored is dropped, because it would hold up all later ones."""
    try:
        session_id, owner, messages = json.loads(path.read_bytes())
        node.store(session_id, owner, messages, (unix_ns() - int(path.name.partition("-")[0])) // 1_000_000)
    except ValueError:
        record_error("a damaged file in the spool was dropped; `engram-hooks import` stores its message")
    except RefusedError as error:
        if not error.is_permanent:
            raise HookError(str(error)) from error
        record_error(f"a message was dropped: {error}")


def ensure_node_folder(name: str) -> Path:
    """Return the subfolder of `name` for the current ENGRAM_URL: what was said for one node must not reach another."""
    urls = ",".join(sorted(get_configured_urls()))
    return ensure_folder(name, checksum(urls) if urls else "local")
