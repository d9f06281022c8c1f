"""An import on a follower, passed on to the leader in parts: as a whole it can be longer than a message between nodes."""

from collections.abc import Sequence
from contextlib import aclosing
from typing import TYPE_CHECKING, Final
from urllib.parse import parse_qsl, urlencode

import msgspec

from engram import __version__
from engram.api.forwarding import ForwardedRequest, build_forwarded_headers, send_to_leader
from engram.api.handlers.imports import Imported, stream_body, to_import_error
from engram.api.http.responses import RelayedReply
from engram.api.http.router import split_target
from engram.api.request_context import RequestContext
from engram.errors import CorruptionError, ImportStoppedError, TimedOutError, UnavailableError
from engram.import_export.export_format import ExportHeader, ExportReader, ExportWriter
from engram.import_export.export_splitting import ExportPart, ExportSplitter
from engram.import_export.import_online import REFUSALS_MAX

if TYPE_CHECKING:  # a standalone node does not load gRPC
    from engram.log.cluster import Cluster

_OK_STATUS: Final = 200
_FIRST_LINE_PARAMETER: Final = "first_line"

_result_decoder = msgspec.json.Decoder(Imported)


async def forward_import(context: RequestContext, cluster: Cluster, target: str) -> RelayedReply:
    """Return what the leader answers to an import: to all parts together, or to the first that it refuses.

    Raises:
        NoLeaderError: No leader accepts it; nothing was written.
        ImportStoppedError: The leader was lost, or did not answer, during the import. What it imported before stays.
        InvalidError: The body is damaged. What stands before that is imported.
    """
    forwarder = _ImportForwarder(context, cluster, target)
    # An empty part first, so that a query or a key that the leader refuses is reported before megabytes are read.
    if (
        error_response := await forwarder.send_part(ExportPart(forwarder.first_line, 0, _build_empty_export()))
    ) is not None:
        return error_response
    reader = ExportReader(first_line=forwarder.first_line)
    splitter = ExportSplitter(reader, context.node.clock.now_ms(), forwarder.first_line)
    try:
        async with aclosing(stream_body(context.request)) as pieces:
            async for data in pieces:
                for part in splitter.feed(data):
                    if (error_response := await forwarder.send_part(part)) is not None:
                        return error_response
        reader.finish()
    except CorruptionError as error:
        error_response = None if reader.head is None else await forwarder.send_part(splitter.flush())
        if error_response is None:
            raise to_import_error(error, reader) from None
        return error_response
    except (UnavailableError, TimedOutError) as error:
        raise ImportStoppedError(error, forwarder.next_line) from None
    return await forwarder.send_part(splitter.flush()) or forwarder.merged_response()


class _ImportForwarder:
    """Sends the parts of an import to the leader, and adds up their results."""

    def __init__(self, context: RequestContext, cluster: Cluster, target: str) -> None:
        self._cluster = cluster
        self._path, query = split_target(target)
        self._query = dict(parse_qsl(query, keep_blank_values=True))
        self._context = context
        self._results: list[Imported] = []
        self._last_response = RelayedReply(_OK_STATUS, "OK", {}, b"")
        first_line_text = self._query.get(_FIRST_LINE_PARAMETER, "")
        self.first_line = max(2, int(first_line_text)) if first_line_text.isdecimal() else 2
        self.next_line = self.first_line
        """The first line that is not known to be imported."""

    async def send_part(self, part: ExportPart) -> RelayedReply | None:
        """Import a part; return the response if it is an error."""
        query = urlencode({**self._query, _FIRST_LINE_PARAMETER: str(part.first_line)})
        request = ForwardedRequest("POST", f"{self._path}?{query}", build_forwarded_headers(self._context), part.data)
        self._last_response = await send_to_leader(self._cluster, request)
        if self._last_response.status != _OK_STATUS:
            return self._last_response
        self._results.append(_result_decoder.decode(self._last_response.body))
        self.next_line = max(self.next_line, part.last_line + 1)
        return None

    def merged_response(self) -> RelayedReply:
        """Return one response for all parts together."""
        return self._last_response._replace(body=msgspec.json.encode(_merge_results(self._results)))


def _merge_results(results: Sequence[Imported]) -> Imported:
    refusals = [refusal for result in results for refusal in result.refusals]
    return Imported(
        last_line=results[-1].last_line,
        entries=sum(result.entries for result in results),
        recorded=sum(result.recorded for result in results),
        there=sum(result.there for result in results),
        forgotten=sum(result.forgotten for result in results),
        left_out=sum(result.left_out for result in results),
        unwanted=sum(result.unwanted for result in results),
        refused=sum(result.refused for result in results),
        refusals=refusals[:REFUSALS_MAX],
        index=max((result.index or 0 for result in results), default=0) or None,
        not_taken_over=sorted({state for result in results for state in result.not_taken_over}),
    )


def _build_empty_export() -> bytes:
    """Return an export without entries."""
    writer = ExportWriter()
    head = ExportHeader(engram=__version__, created_at_ms=0, store_id="", cluster_id="", after=0, session_id=None)
    return writer.encode_header(head) + writer.encode_trailer(0)
