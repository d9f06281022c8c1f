"""Tracing of a node, if the settings name a collector."""

import logging
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from engram.api.services import Recording, Services
from engram.errors import ConfigError
from engram.events import Event
from engram.import_export.dump import Erased
from engram.observability.tracing import Collector, Tracer, collector_of, timed
from engram.recorder import Receipt
from engram.settings.config import Config

PROTOCOL: Final = "http/protobuf"

_log = logging.getLogger(__name__)


class _TracedRecorder:
    """A recorder that times each commit as a stage of the request's trace."""

    def __init__(self, recorder: Recording) -> None:
        self._recorder = recorder
        self.stamp_ms = recorder.stamp_ms

    async def record(self, events: Sequence[Event]) -> Receipt:
        return await timed("commit", self._recorder.record(events))


class _TracedErased:
    """An eraser that times each wait for it as a stage of the request's trace."""

    def __init__(self, erased: Erased) -> None:
        self._erased = erased

    async def wait_erased(self, index: int) -> None:
        await timed("erase", self._erased.wait_erased(index))


def collector(config: Config) -> Collector | None:
    """Return the collector for traces; None: no traces. Unusable settings only cause a warning: they may be meant for other programs."""
    told = config.traces
    if told.endpoint is None or told.exporter == "none":
        return None
    if told.protocol != PROTOCOL:
        _log.warning(
            "tracing is disabled: OTEL_EXPORTER_OTLP_PROTOCOL is %r, but only %s is supported", told.protocol, PROTOCOL
        )
        return None
    try:
        return collector_of(told.endpoint, told.headers, told.service, told.share, config.node_id or 1, told.sampler)
    except ConfigError as error:
        _log.warning("tracing is disabled: %s", error)
        return None


def traced(services: Services, collector: Collector | None) -> Services:
    """Return services whose requests are traced, if there is a collector and the packages for it are installed."""
    if collector is None:
        return services
    try:
        tracer = Tracer(collector, services.clock, services.metrics.spans_dropped_total.inc)
    except ConfigError as error:
        _log.warning("tracing is disabled: %s", error)
        return services
    tracer.trace_work()
    return replace(
        services, tracer=tracer, recorder=_TracedRecorder(services.recorder), erased=_TracedErased(services.erased)
    )
