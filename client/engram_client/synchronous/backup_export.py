# Made from asynchronous/backup_export.py by tools/client_twin.py: change it there.
"""Downloads the log as a backup or an export, and uploads exports."""

from collections.abc import Generator, Iterable, Mapping
from typing import Final

import httpx2
from msgspec.structs import replace

from engram_client import routes
from engram_client.call import Call, Route, Value, as_it_is, reader
from engram_client.errors import UnavailableError
from engram_client.export_splitting import Cutter, Part
from engram_client.responses import reason_of
from engram_client.synchronous.transport import Exchange
from engram_client.wire import Imported

SILENCE_S: Final = 60.0

_SUMMED: Final = ("entries", "recorded", "there", "forgotten", "left_out", "unwanted", "refused")

_imported = reader(Imported)


def read_copy(exchange: Exchange, route: Route, query: Mapping[str, Value]) -> Generator[bytes]:
    """Yield a backup or an export in chunks, as they arrive.

    Raises:
        UnavailableError: The download broke off, and is incomplete.
    """
    call = Call(route=route, read=as_it_is, query=query, is_stream=True, silence_s=SILENCE_S)
    response = exchange.ask(call)
    try:
        for data in response.iter_bytes():
            yield data
    except httpx2.RequestError as error:
        raise UnavailableError(f"the download was interrupted, and is incomplete: {reason_of(error)}") from error
    finally:
        response.close()


def take_in(exchange: Exchange, lines: Iterable[bytes], query: Mapping[str, Value]) -> Imported:
    """Send an export in parts, each retried until it is acknowledged, and return the sum of their results."""
    cutter, done = Cutter(), None
    for data in lines:
        for part in cutter.feed(data):
            done = _sum(done, _send(exchange, part, query))
    return _sum(done, _send(exchange, cutter.finish(), query))


def _send(exchange: Exchange, part: Part, query: Mapping[str, Value]) -> Imported:
    call = Call(
        route=routes.IMPORT_EVENTS,
        read=_imported,
        query={**query, "first_line": part.first_line},
        body=part.data,
        headers={"Content-Type": "application/x-ndjson"},
    )
    return exchange.ask(call)


def _sum(done: Imported | None, new: Imported) -> Imported:
    if done is None:
        return new
    counts = {name: getattr(done, name) + getattr(new, name) for name in _SUMMED}
    index = done.index if new.index is None else new.index
    return replace(new, **counts, refusals=[*done.refusals, *new.refusals], index=index)
