"""An import on a follower, passed on to the leader in parts: as a whole it can be longer than a message between nodes."""

from collections.abc import Sequence
from contextlib import aclosing
from typing import Final
from urllib.parse import parse_qsl, urlencode

import msgspec
from aiohttp import web

from engram import __version__
from engram.api.forwarding import ForwardedRequest, end_to_end, pass_on
from engram.api.handlers.imports import Imported, body_parts, refused
from engram.api.http.responses import Relayed
from engram.api.http.router import split_target
from engram.errors import CorruptionError, ImportStoppedError, NoLeaderError, TimedOutError
from engram.import_export.export_format import ExportHead, ExportReader, ExportWriter
from engram.import_export.export_splitting import ExportPart, ExportSplitter
from engram.import_export.import_online import REFUSALS_MAX
from engram.log.cluster import Cluster

_COMPLETE: Final = 200
_FIRST_LINE: Final = "first_line"

_imported = msgspec.json.Decoder(Imported)


async def forward_import(
    cluster: Cluster, request: web.BaseRequest, target: str, request_id: str, now_ms: int
) -> Relayed:
    """Return what the leader answers to an import: to all parts together, or to the first that it refuses.

    Raises:
        NoLeaderError: No leader accepts it; nothing was written.
        ImportStoppedError: The leader was lost, or did not answer, during the import. What it imported before stays.
        InvalidError: The body is damaged. What stands before that is imported.
    """
    leader = _Leader(cluster, request, target, request_id)
    # An empty part first, so that a query or a key that the leader refuses is reported before megabytes are read.
    if (answer := await leader.take(ExportPart(leader.first_line, 0, _nothing()))) is not None:
        return answer
    reader = ExportReader(first_line=leader.first_line)
    splitter = ExportSplitter(reader, now_ms, leader.first_line)
    try:
        async with aclosing(body_parts(request)) as pieces:
            async for data in pieces:
                for part in splitter.feed(data):
                    if (answer := await leader.take(part)) is not None:
                        return answer
        reader.finish()
    except CorruptionError as error:
        answer = None if reader.head is None else await leader.take(splitter.rest())
        if answer is None:
            raise refused(error, reader) from None
        return answer
    except (NoLeaderError, TimedOutError) as error:
        raise ImportStoppedError(error, leader.line) from None
    return await leader.take(splitter.rest()) or leader.summary()


class _Leader:
    """Sends the parts of an import to the leader, and adds up their results."""

    def __init__(self, cluster: Cluster, request: web.BaseRequest, target: str, request_id: str) -> None:
        self._cluster = cluster
        self._path, query = split_target(target)
        self._query = dict(parse_qsl(query, keep_blank_values=True))
        self._headers = end_to_end(request.headers, request_id)
        self._done: list[Imported] = []
        self._last = Relayed(_COMPLETE, "OK", {}, b"")
        given = self._query.get(_FIRST_LINE, "")
        self.first_line = max(2, int(given)) if given.isdecimal() else 2
        self.line = self.first_line
        """The first line that is not known to be imported."""

    async def take(self, part: ExportPart) -> Relayed | None:
        """Import a part; return the response if it is an error."""
        query = urlencode({**self._query, _FIRST_LINE: str(part.first_line)})
        asked = ForwardedRequest("POST", f"{self._path}?{query}", self._headers, part.data)
        self._last = await pass_on(self._cluster, asked)
        if self._last.status != _COMPLETE:
            return self._last
        self._done.append(_imported.decode(self._last.body))
        self.line = max(self.line, part.last_line + 1)
        return None

    def summary(self) -> Relayed:
        """Return one response for all parts together."""
        return self._last._replace(body=msgspec.json.encode(_together(self._done)))


def _together(done: Sequence[Imported]) -> Imported:
    refusals = [refusal for each in done for refusal in each.refusals]
    return Imported(
        last_line=done[-1].last_line,
        entries=sum(each.entries for each in done),
        recorded=sum(each.recorded for each in done),
        there=sum(each.there for each in done),
        forgotten=sum(each.forgotten for each in done),
        left_out=sum(each.left_out for each in done),
        unwanted=sum(each.unwanted for each in done),
        refused=sum(each.refused for each in done),
        refusals=refusals[:REFUSALS_MAX],
        index=max((each.index or 0 for each in done), default=0) or None,
    )


def _nothing() -> bytes:
    """Return an export without entries."""
    writer = ExportWriter()
    head = ExportHead(engram=__version__, created_at_ms=0, store_id="", cluster_id="", after=0, session_id=None)
    return writer.begin(head) + writer.end(0)
