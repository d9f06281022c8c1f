"""The metrics of a node with frontends: counters, histograms and resource usage, summed over its processes."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from prometheus_client import CollectorRegistry
from prometheus_client.metrics_core import Metric
from prometheus_client.samples import Exemplar as Noted
from prometheus_client.samples import Sample as Exposed

from engram.node.frontends.rpc_methods import Exemplar, MetricSample

SUMMED_TYPES: Final = frozenset({"counter", "histogram"})
"""Types of metrics that are summed over all processes. Gauges and infos are those of the main process."""

SUMMED_GAUGES: Final = frozenset(
    {"engram_http_at_work", "process_resident_memory_bytes", "process_virtual_memory_bytes", "process_open_fds"}
)
"""Gauges that are summed as well."""

type SampleKey = tuple[str, tuple[tuple[str, str], ...]]


def collect_samples(registry: CollectorRegistry) -> list[MetricSample]:
    """Return what a frontend adds to the metrics of its node."""
    return [
        MetricSample(metric.name, sample.name, sample.labels, sample.value, _convert_exemplar(sample.exemplar))
        for metric in registry.collect()
        if metric.type in SUMMED_TYPES or metric.name in SUMMED_GAUGES
        for sample in metric.samples
    ]


class AggregatedMetrics(CollectorRegistry):
    """The main process's registry with the last samples of its frontends added. The counts of a frontend that has ended are kept."""

    def __init__(self, registry: CollectorRegistry) -> None:
        super().__init__()
        self._registry = registry
        self._exited_totals: Counter[tuple[str, SampleKey]] = Counter()
        self._values_by_frontend: dict[int, Mapping[tuple[str, SampleKey], float]] = {}
        self._exemplars: dict[SampleKey, Exemplar] = {}
        """The latest exemplars of the frontends."""

    def update_frontend(self, frontend: int, samples: Sequence[MetricSample]) -> None:
        """Store the current samples of a frontend."""
        values: dict[tuple[str, SampleKey], float] = {}
        for sample in samples:
            key = _sample_key(sample.name, sample.labels)
            values[sample.family, key] = sample.value
            if sample.exemplar is not None:
                self._exemplars[key] = _newer_exemplar(sample.exemplar, self._exemplars.get(key))
        self._values_by_frontend[frontend] = values

    def retire_frontend(self, frontend: int) -> None:
        """Note that a frontend has ended."""
        for (family, key), value in self._values_by_frontend.pop(frontend, {}).items():
            if family not in SUMMED_GAUGES:
                self._exited_totals[family, key] += value  # type: ignore[assignment]  # floats, too

    def collect(self) -> Iterator[Metric]:
        """Yield the metrics of the node."""
        added: dict[str, Counter[SampleKey]] = {}
        for values in (self._exited_totals, *self._values_by_frontend.values()):
            for (family, key), value in values.items():
                added.setdefault(family, Counter())[key] += value  # type: ignore[assignment]
        for metric in self._registry.collect():
            yield self._add_frontend_values(metric, added[metric.name]) if metric.name in added else metric

    def _add_frontend_values(self, metric: Metric, added: Mapping[SampleKey, float]) -> Metric:
        remaining, summed = dict(added), Metric(metric.name, metric.documentation, metric.type, metric.unit)
        for sample in metric.samples:
            key = _sample_key(sample.name, sample.labels)
            summed.samples.append(
                sample._replace(
                    value=sample.value + remaining.pop(key, 0), exemplar=self._latest_exemplar(key, sample.exemplar)
                )
            )
        for (name, labels), value in remaining.items():
            exemplar = self._latest_exemplar((name, labels), None)
            summed.samples.append(Exposed(name, dict(labels), value, exemplar=exemplar))
        return summed

    def _latest_exemplar(self, key: SampleKey, main_exemplar: Noted | None) -> Noted | None:
        frontend_exemplar = self._exemplars.get(key)
        return (
            main_exemplar
            if frontend_exemplar is None
            else Noted(*_newer_exemplar(frontend_exemplar, _convert_exemplar(main_exemplar)))
        )


def _convert_exemplar(exemplar: Noted | None) -> Exemplar | None:
    return None if exemplar is None else Exemplar(exemplar.labels, exemplar.value, float(exemplar.timestamp or 0))


def _newer_exemplar(one: Exemplar, other: Exemplar | None) -> Exemplar:
    return one if other is None or one.timestamp >= other.timestamp else other


def _sample_key(name: str, labels: Mapping[str, str]) -> SampleKey:
    return name, tuple(sorted(labels.items()))
