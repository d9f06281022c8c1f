"""Entry point of a parser's process: limits itself, reads a line of JSON and the file, and answers with a line of JSON."""

import importlib
import json
import math
import os
import signal
import sys
import threading
from collections.abc import Callable
from contextlib import suppress

from engram.errors import TooLargeError, UnreadableFileError, UnsupportedFormatError
from engram.file_formats.parsers import ParsedFile
from engram.file_formats.plain_text import clean_text

if sys.platform != "win32":
    import resource


def main(parser: str) -> None:
    """Parse one file with the module `parser`, and end the process."""
    for number in (signal.SIGINT, signal.SIGTERM):  # a node that is told to stop first finishes its requests
        signal.signal(number, signal.SIG_IGN)
    request = json.loads(sys.stdin.buffer.readline())
    data = sys.stdin.buffer.read(request["size_bytes"])
    threading.Thread(target=_exit_with_node, daemon=True).start()
    parse = importlib.import_module(f"engram.file_formats.parsers.{parser}").parse
    _limit_resources(request["memory_bytes"], request["time_s"])
    reply = _build_reply(lambda: parse(data, request["suffix"]), request["text_bytes"])
    sys.stdout.buffer.write(b"\n" + json.dumps(reply, ensure_ascii=False).encode(errors="replace"))
    sys.stdout.buffer.flush()
    os._exit(0)


def _exit_with_node() -> None:
    os.read(sys.stdin.fileno(), 1)  # returns when the node's end of the pipe is closed
    os._exit(2)


def _limit_resources(memory_bytes: int, time_s: float) -> None:
    if sys.platform != "win32":
        for kind, limit in (
            (resource.RLIMIT_AS, memory_bytes),
            (resource.RLIMIT_CPU, math.ceil(time_s) + 5),  # the node enforces the time; this is for when it cannot
            (resource.RLIMIT_FSIZE, 0),
            (resource.RLIMIT_CORE, 0),  # a core dump would leave the file's content on the disk
        ):
            with suppress(ValueError, OSError):  # the limit is lower already, or macOS does not have it
                resource.setrlimit(kind, (limit, limit))


def _build_reply(parse: Callable[[], ParsedFile], text_bytes_max: int) -> list[object]:
    try:
        parsed = parse()
        parts = (part.replace("\xad", "") for part in parsed.parts)  # a soft hyphen would hide its word from a search
        return ["text", clean_text(parts, text_bytes_max, part_end="\f" if parsed.has_pages else ""), parsed.format]
    except TooLargeError as error:
        return ["too_large", error.size_bytes]
    except UnsupportedFormatError as error:
        return ["unsupported", str(error)]
    except UnreadableFileError as error:
        return ["unreadable", str(error)]
    except MemoryError:
        return ["out_of_memory"]
    except BaseException as error:  # noqa: BLE001 - the caller is told; a panic in Rust is not an Exception
        return ["unreadable", f"the file is damaged: the parser failed with {type(error).__name__}"]
