"""Tracing of a node, if the settings name a collector."""

import logging
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from engram.api.services import EventRecorder, NodeServices
from engram.errors import ConfigError
from engram.events import Event
from engram.import_export.dump import ErasureWaiter
from engram.observability.tracing import CollectorConfig, Tracer, parse_collector_config, time_stage
from engram.settings.config import Config
from engram.writes.recorder import Receipt

PROTOCOL: Final = "http/protobuf"

_log = logging.getLogger(__name__)


class _TracedRecorder:
    """A recorder that times each commit as a stage of the request's trace."""

    def __init__(self, recorder: EventRecorder) -> None:
        self._recorder = recorder
        self.next_timestamp_ms = recorder.next_timestamp_ms

    async def record(self, events: Sequence[Event], began_ms: int | None = None) -> Receipt:
        return await time_stage("commit", self._recorder.record(events, began_ms))


class _TracedErasureWaiter:
    """An eraser that times each wait for it as a stage of the request's trace."""

    def __init__(self, erased: ErasureWaiter) -> None:
        self._erased = erased

    async def wait_erased(self, index: int) -> None:
        await time_stage("erase", self._erased.wait_erased(index))


def configured_collector(config: Config) -> CollectorConfig | None:
    """Return the collector for traces; None: no traces. Unusable settings only cause a warning: they may be meant for other programs."""
    settings = config.traces
    if settings.endpoint is None or settings.exporter == "none":
        return None
    if settings.protocol != PROTOCOL:
        _log.warning(
            "tracing is disabled: OTEL_EXPORTER_OTLP_PROTOCOL is %r, but only %s is supported",
            settings.protocol,
            PROTOCOL,
        )
        return None
    try:
        return parse_collector_config(
            settings.endpoint,
            settings.headers,
            settings.service,
            settings.sample_ratio,
            config.node_id or 1,
            settings.sampler,
        )
    except ConfigError as error:
        _log.warning("tracing is disabled: %s", error)
        return None


def add_tracing(services: NodeServices, collector: CollectorConfig | None) -> NodeServices:
    """Return services whose requests are traced, if there is a collector and the packages for it are installed."""
    if collector is None:
        return services
    try:
        tracer = Tracer(collector, services.clock, services.metrics.spans_dropped_total.inc)
    except ConfigError as error:
        _log.warning("tracing is disabled: %s", error)
        return services
    tracer.trace_background_tasks()
    return replace(
        services,
        tracer=tracer,
        recorder=_TracedRecorder(services.recorder),
        erased=_TracedErasureWaiter(services.erased),
    )
