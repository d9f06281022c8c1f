# Made from asynchronous/backup_export.py by tools/generate_sync_client.py: change it there.
"""Downloads the log as a backup or an export, and uploads exports."""

from collections.abc import Generator, Iterable, Mapping
from typing import Final

import httpx2
from msgspec.structs import replace

from engram_client.errors import UnavailableError
from engram_client.export_splitting import ExportPart, ExportSplitter
from engram_client.http import routes
from engram_client.http.call import ApiCall, QueryValue, Route, make_json_reader, raw_response
from engram_client.http.responses import describe_network_error
from engram_client.synchronous.transport import Transport
from engram_client.wire import Imported

READ_TIMEOUT_S: Final = 60.0

_COUNT_FIELDS: Final = ("entries", "recorded", "there", "forgotten", "left_out", "unwanted", "refused")

_read_import_result = make_json_reader(Imported)


def stream_download(transport: Transport, route: Route, query: Mapping[str, QueryValue]) -> Generator[bytes]:
    """Yield a backup or an export in chunks, as they arrive.

    Raises:
        UnavailableError: The download broke off, and is incomplete.
    """
    call = ApiCall(route=route, read_response=raw_response, query=query, is_stream=True, read_timeout_s=READ_TIMEOUT_S)
    response = transport.request(call)
    try:
        for chunk in response.iter_bytes():
            yield chunk
    except httpx2.RequestError as error:
        raise UnavailableError(
            f"the download was interrupted, and is incomplete: {describe_network_error(error)}"
        ) from error
    finally:
        response.close()


def upload_export(transport: Transport, lines: Iterable[bytes], query: Mapping[str, QueryValue]) -> Imported:
    """Send an export in parts, each retried until it is acknowledged, and return the sum of their results."""
    splitter, total = ExportSplitter(), None
    for chunk in lines:
        for part in splitter.feed(chunk):
            total = _add_results(total, _upload_part(transport, part, query))
    return _add_results(total, _upload_part(transport, splitter.finish(), query))


def _upload_part(transport: Transport, part: ExportPart, query: Mapping[str, QueryValue]) -> Imported:
    call = ApiCall(
        route=routes.IMPORT_EVENTS,
        read_response=_read_import_result,
        query={**query, "first_line": part.first_line},
        body=part.data,
        headers={"Content-Type": "application/x-ndjson"},
    )
    return transport.request(call)


def _add_results(total: Imported | None, new: Imported) -> Imported:
    if total is None:
        return new
    counts = {name: getattr(total, name) + getattr(new, name) for name in _COUNT_FIELDS}
    index = total.index if new.index is None else new.index
    not_taken_over = sorted({*total.not_taken_over, *new.not_taken_over})
    return replace(new, **counts, refusals=[*total.refusals, *new.refusals], index=index, not_taken_over=not_taken_over)
