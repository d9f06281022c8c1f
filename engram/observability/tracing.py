"""Traces of requests, for OpenTelemetry. Only this module uses its SDK, which is imported only if a collector is set.

A request has a span of its own, within the trace of its sender. The durations of its stages are measured anyway; they become spans
after the answer, so tracing does not delay it. No attribute has a text: no message, query, fact or metadata.

The names of `gen_ai.memory` are OpenTelemetry's for memory, of its semantic conventions 1.46, where they are in development.
"""

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, Final, NamedTuple
from urllib.parse import unquote

from msgspec import Struct

from engram.errors import ConfigError
from engram.util.clock import Clock

QUEUE_SPANS: Final = 8_192
"""Limit of spans that wait for the collector. More are dropped, so that a collector that is away delays no request."""

EXPORT_TIMEOUT_S: Final = 2.0
"""Timeout for sending some hundred spans; a node that stops waits for the last ones."""

PATH: Final = "/v1/traces"

OPERATIONS: Final[Mapping[str, str]] = {
    "POST /sessions/{session_id}/messages": "create_memory",
    "POST /users/{user_id}/messages": "create_memory",
    "PUT /sessions/{session_id}/core-memory": "create_memory",
    "POST /import": "create_memory",
    "GET /sessions/{session_id}/context": "search_memory",
    "POST /sessions/{session_id}/prompt": "search_memory",
    "POST /users/{user_id}/prompt": "search_memory",
    "POST /users/{user_id}/look_up": "search_memory",
    "GET /context": "search_memory",
    "POST /context": "search_memory",
    "POST /sessions/{session_id}/search": "search_memory",
    "POST /search": "search_memory",
    "POST /sessions/{session_id}/context": "search_memory",
    "GET /users/{user_id}/context": "search_memory",
    "POST /users/{user_id}/context": "search_memory",
    "POST /users/{user_id}/search": "search_memory",
    "DELETE /sessions/{session_id}": "delete_memory",
    "DELETE /sessions/{session_id}/messages": "delete_memory",
    "DELETE /sessions/{session_id}/messages/{message_id}": "delete_memory",
    "POST /sessions/{session_id}/rewind": "delete_memory",
    "POST /users/{user_id}/rewind": "delete_memory",
    "DELETE /sessions/{session_id}/core-memory/{fact_id}": "delete_memory",
}
"""Values of `gen_ai.operation.name`, by route."""


class CollectorConfig(Struct, frozen=True):
    """The collector of traces, and which of them it gets."""

    endpoint: str
    headers: Mapping[str, str]
    service: str
    share: float
    """Share of the traces that begin here, 0 to 1."""
    node_id: int
    heeds_sender: bool = True
    """Whether the sampling decision of a request's sender is followed."""


RATIO_SAMPLER: Final = "traceidratio"
SAMPLERS: Final[Mapping[str, float | None]] = {"always_on": 1.0, "always_off": 0.0, RATIO_SAMPLER: None}
"""OpenTelemetry's names, and which share of the traces each takes; None: that of OTEL_TRACES_SAMPLER_ARG."""
PARENT_BASED_PREFIX: Final = "parentbased_"


def parse_collector_config(
    endpoint: str,
    headers: str,
    service: str,
    share: str,
    node_id: int,
    sampler: str = f"{PARENT_BASED_PREFIX}{RATIO_SAMPLER}",
) -> CollectorConfig:
    """Return the collector that OpenTelemetry's variables describe.

    Raises:
        ConfigError: One of them cannot be used.
    """
    if not endpoint.startswith(("http://", "https://")):
        raise ConfigError("OTEL_EXPORTER_OTLP_ENDPOINT takes an address that starts with http:// or https://")
    pairs = [pair.partition("=") for pair in headers.split(",") if pair.strip()]
    if not all(sign for _, sign, _ in pairs):
        raise ConfigError("OTEL_EXPORTER_OTLP_HEADERS takes name=value, with commas between")
    try:
        ratio = float(share)
    except ValueError:
        ratio = -1.0
    if not 0 <= ratio <= 1:
        raise ConfigError("OTEL_TRACES_SAMPLER_ARG takes a number from 0 to 1")
    kind = sampler.removeprefix(PARENT_BASED_PREFIX)
    if kind not in SAMPLERS:
        raise ConfigError(
            f"OTEL_TRACES_SAMPLER is {sampler!r}; it takes {', '.join(SAMPLERS)}, each optionally prefixed with {PARENT_BASED_PREFIX}"
        )
    fixed_ratio = SAMPLERS[kind]
    parsed_headers = {name.strip().lower(): unquote(value.strip()) for name, _, value in pairs}
    return CollectorConfig(
        endpoint, parsed_headers, service, ratio if fixed_ratio is None else fixed_ratio, node_id, kind != sampler
    )


class _Stage(NamedTuple):
    name: str
    began_s: float
    ended_s: float


class RequestTrace:
    """The trace of one request."""

    def __init__(self, span: Any, began_ms: int, clock: Clock) -> None:
        self.span = span
        self.stages: list[_Stage] = []
        self._clock = clock
        self._began_ms = began_ms
        self._began_s = clock.monotonic_s()

    @property
    def trace_id(self) -> str:
        """Id of the trace that the request belongs to, in OpenTelemetry's form."""
        return f"{self.span.get_span_context().trace_id:032x}"

    def record_stage(self, name: str, seconds: float) -> None:
        """Note a stage that ends now."""
        now_s = self._clock.monotonic_s()
        self.stages.append(_Stage(name, now_s - seconds, now_s))

    @contextmanager
    def time_stage(self, name: str) -> Iterator[None]:
        """Note the work inside this context as a stage, however it ends."""
        began_s = self._clock.monotonic_s()
        try:
            yield
        finally:
            self.record_stage(name, self._clock.monotonic_s() - began_s)

    def to_epoch_ns(self, at_s: float) -> int:
        """Return a time of the monotonic clock as nanoseconds since 1970."""
        return self._began_ms * 1_000_000 + int((at_s - self._began_s) * 1e9)


_current: ContextVar[RequestTrace | None] = ContextVar("trace", default=None)


def record_stage(name: str, seconds: float) -> None:
    """Note a stage of the current request that took `seconds` and ends now."""
    trace = _current.get()
    if trace is not None:
        trace.record_stage(name, seconds)


async def time_stage[T](name: str, work: Awaitable[T]) -> T:
    """Return the result of `work`, and note it as a stage of the current request."""
    trace = _current.get()
    if trace is None:
        return await work
    with trace.time_stage(name):
        return await work


_tracer: ContextVar[Tracer | None] = ContextVar("tracer", default=None)
"""The tracer of the current task, and of those that it starts."""


def current_trace_id() -> str | None:
    """Return the trace id of the current request; None: it has none."""
    trace = _current.get()
    return None if trace is None else trace.trace_id


def current_exemplar() -> dict[str, str] | None:
    """Return the exemplar for a duration in a histogram, which leads to the trace of the request; None: no trace is sent."""
    trace = _current.get()
    return {"trace_id": trace.trace_id} if trace is not None and trace.span.is_recording() else None


def propagation_headers() -> dict[str, str]:
    """Return the headers with which another process continues the trace of the current request; empty if there is none."""
    tracer, trace = _tracer.get(), _current.get()
    return {} if tracer is None or trace is None else tracer.propagation_headers(trace.span)


def continue_trace(headers: Mapping[str, str]) -> None:
    """Continue the trace of another process, which sent its `headers`, with this task's later requests to servers."""
    tracer = _tracer.get()
    if tracer is not None and headers:
        tracer.continue_trace(headers)


@contextmanager
def trace_model_request(operation: str, model: str, texts: int) -> Iterator[Mapping[str, str]]:
    """Trace a request to a model's server; yield the headers with which the server continues the trace."""
    tracer = _tracer.get()
    if tracer is None:
        yield {}
        return
    with tracer.trace_model_request(operation, model, texts) as headers:
        yield headers


class Tracer:
    """Makes spans, and sends them to a collector in a thread of its own.

    Raises:
        ConfigError: The packages for it are not installed.
    """

    def __init__(
        self, collector: CollectorConfig, clock: Clock, on_dropped: Callable[[int], None], exporter: Any = None
    ) -> None:
        """`exporter` takes the spans; None: the collector over HTTP."""
        try:
            from opentelemetry.sdk.resources import OTELResourceDetector, Resource  # noqa: PLC0415
            from opentelemetry.sdk.trace import TracerProvider  # noqa: PLC0415
            from opentelemetry.sdk.trace.sampling import ParentBased, TraceIdRatioBased  # noqa: PLC0415
            from opentelemetry.trace import SpanKind, StatusCode, get_current_span, set_span_in_context  # noqa: PLC0415
            from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator  # noqa: PLC0415

            exporter = exporter or _create_exporter(collector)
        except ImportError:
            raise ConfigError(
                "OTEL_EXPORTER_OTLP_ENDPOINT is set: traces need `pip install 'engram-server[otel]'`"
            ) from None
        self._clock = clock
        self._node_id = collector.node_id
        self._span_kinds, self._error_status = SpanKind, StatusCode.ERROR
        self._set_span_in_context, self._get_current_span = set_span_in_context, get_current_span
        propagator = TraceContextTextMapPropagator()
        self._extract, self._inject = propagator.extract, propagator.inject
        sampler = TraceIdRatioBased(collector.share)
        resource = Resource({"service.name": collector.service, "service.instance.id": str(collector.node_id)})
        self._provider = TracerProvider(
            sampler=ParentBased(sampler) if collector.heeds_sender else sampler,
            resource=OTELResourceDetector()
            .detect()
            .merge(resource),  # `Resource.create` starts threads for that, and waits
        )  # it sends what waits when the process ends
        self._provider.add_span_processor(_create_span_processor(exporter, on_dropped))
        self._tracer = self._provider.get_tracer("engram")

    def start_request(self, headers: Mapping[str, str]) -> RequestTrace:
        """Return the trace of a request that came now; all that is awaited from here on belongs to it."""
        now_ms = self._clock.now_ms()
        context, kind = self._extract(headers), self._span_kinds.SERVER
        span = self._tracer.start_span("request", context, kind, start_time=now_ms * 1_000_000)
        trace = RequestTrace(span, now_ms, self._clock)
        _current.set(trace)
        _tracer.set(self)
        return trace

    def trace_background_tasks(self) -> None:
        """Trace the requests to servers of tasks that are started from now on."""
        _tracer.set(self)

    def propagation_headers(self, span: Any) -> dict[str, str]:
        """Return the headers with which others continue the trace of `span`."""
        headers: dict[str, str] = {}
        self._inject(headers, self._set_span_in_context(span))
        return headers

    def continue_trace(self, headers: Mapping[str, str]) -> None:
        """Continue the trace that `headers` name in the current task."""
        _current.set(RequestTrace(self._get_current_span(self._extract(headers)), self._clock.now_ms(), self._clock))

    @contextmanager
    def trace_model_request(self, operation: str, model: str, texts: int) -> Iterator[Mapping[str, str]]:
        """Trace a request to a model's server: within the current request's trace, or else in a new one."""
        trace = _current.get()
        parent_context = None if trace is None else self._set_span_in_context(trace.span)
        attributes: dict[str, Any] = {
            "gen_ai.operation.name": operation,
            "gen_ai.request.model": model,
            "engram.texts": texts,
        }
        span = self._tracer.start_span(
            f"{operation} {model}", parent_context, self._span_kinds.CLIENT, attributes=attributes
        )
        try:
            yield self.propagation_headers(span)
        except BaseException as error:
            span.set_attribute("error.type", type(error).__name__)
            span.set_status(self._error_status)
            raise
        finally:
            span.end()

    def end_request(
        self, trace: RequestTrace, method: str, route: str, status: int, request_id: str, segments: Sequence[str]
    ) -> None:
        """End the span of a request, which is answered, with its stages."""
        _current.set(None)
        span = trace.span
        end_ns = trace.to_epoch_ns(self._clock.monotonic_s())
        if span.is_recording():
            name = f"{method} {route}"
            span.update_name(name)
            span.set_attributes({
                "http.request.method": method,
                "http.route": route,
                "http.response.status_code": status,
                "engram.request_id": request_id,
                "engram.node_id": self._node_id,
                **({"gen_ai.operation.name": OPERATIONS[name]} if name in OPERATIONS else {}),
                **({"gen_ai.conversation.id": segments[0]} if route.startswith("/sessions/{") and segments else {}),
                **({"error.type": str(status)} if status >= 500 else {}),  # noqa: PLR2004 - of HTTP
            })  # fmt: skip
            if status >= 500:  # noqa: PLR2004 - of HTTP
                span.set_status(self._error_status)
            self._emit_stage_spans(trace)
        span.end(end_ns)

    def _emit_stage_spans(self, trace: RequestTrace) -> None:
        """Emit a span for each stage, as a child of the shortest stage that contains it."""
        spans: list[tuple[_Stage, Any]] = []
        for stage in sorted(trace.stages, key=lambda each: each.began_s - each.ended_s):
            enclosing = [
                span for outer, span in spans if outer.began_s <= stage.began_s and stage.ended_s <= outer.ended_s
            ]
            context = self._set_span_in_context(enclosing[-1] if enclosing else trace.span)
            span = self._tracer.start_span(stage.name, context, start_time=trace.to_epoch_ns(stage.began_s))
            spans.append((stage, span))
        for stage, span in spans:
            span.end(trace.to_epoch_ns(stage.ended_s))

    def close(self) -> None:
        """Send the waiting spans, for some seconds at most. It blocks."""
        self._provider.shutdown()


def _create_exporter(collector: CollectorConfig) -> Any:
    from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter  # noqa: PLC0415

    base = collector.endpoint.rstrip("/")
    return OTLPSpanExporter(
        base if base.endswith(PATH) else base + PATH, headers=dict(collector.headers), timeout=EXPORT_TIMEOUT_S
    )


def _create_span_processor(exporter: Any, on_dropped: Callable[[int], None]) -> Any:
    """Return a processor that queues spans for `exporter`, and counts those that are dropped."""
    from opentelemetry.sdk.trace.export import BatchSpanProcessor, SpanExportResult  # noqa: PLC0415

    class Counting(BatchSpanProcessor):
        waiting = 0

        def on_end(self, span: Any) -> None:
            if self.waiting >= QUEUE_SPANS:
                on_dropped(1)
                return
            if span.context.trace_flags.sampled:
                self.waiting += 1
                super().on_end(span)

    export = exporter.export

    def counted(spans: Sequence[Any]) -> Any:
        result = export(spans)
        processor.waiting -= len(spans)
        if result is not SpanExportResult.SUCCESS:
            on_dropped(len(spans))
        return result

    exporter.export = counted
    processor = Counting(exporter, max_queue_size=2 * QUEUE_SPANS)
    return processor
