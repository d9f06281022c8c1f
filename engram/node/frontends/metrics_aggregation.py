"""The metrics of a node with frontends: counters, histograms and resource usage, summed over its processes."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from prometheus_client import CollectorRegistry
from prometheus_client.metrics_core import Metric
from prometheus_client.samples import Exemplar as Noted
from prometheus_client.samples import Sample as Exposed

from engram.node.frontends.rpc_methods import Exemplar, Sample

ADDED: Final = frozenset({"counter", "histogram"})
"""Types of metrics that are summed over all processes. Gauges and infos are those of the main process."""

OF_PROCESSES: Final = frozenset(
    {"engram_http_at_work", "process_resident_memory_bytes", "process_virtual_memory_bytes", "process_open_fds"}
)
"""Gauges that are summed as well."""

Key = tuple[str, tuple[tuple[str, str], ...]]


def samples_of(registry: CollectorRegistry) -> list[Sample]:
    """Return what a frontend adds to the metrics of its node."""
    return [
        Sample(metric.name, sample.name, sample.labels, sample.value, _exemplar(sample.exemplar))
        for metric in registry.collect()
        if metric.type in ADDED or metric.name in OF_PROCESSES
        for sample in metric.samples
    ]


class AggregatedMetrics(CollectorRegistry):
    """The main process's registry with the last samples of its frontends added. The counts of a frontend that has ended are kept."""

    def __init__(self, registry: CollectorRegistry) -> None:
        super().__init__()
        self._registry = registry
        self._ended: Counter[tuple[str, Key]] = Counter()
        self._running: dict[int, Mapping[tuple[str, Key], float]] = {}
        self._exemplars: dict[Key, Exemplar] = {}
        """The latest exemplars of the frontends."""

    def note(self, front: int, samples: Sequence[Sample]) -> None:
        """Store the current samples of a frontend."""
        said: dict[tuple[str, Key], float] = {}
        for each in samples:
            key = _key(each.name, each.labels)
            said[each.family, key] = each.value
            if each.exemplar is not None:
                self._exemplars[key] = _later(each.exemplar, self._exemplars.get(key))
        self._running[front] = said

    def end(self, front: int) -> None:
        """Note that a frontend has ended."""
        for (family, key), value in self._running.pop(front, {}).items():
            if family not in OF_PROCESSES:
                self._ended[family, key] += value  # type: ignore[assignment]  # floats, too

    def collect(self) -> Iterator[Metric]:
        """Yield the metrics of the node."""
        added: dict[str, Counter[Key]] = {}
        for said in (self._ended, *self._running.values()):
            for (family, key), value in said.items():
                added.setdefault(family, Counter())[key] += value  # type: ignore[assignment]
        for metric in self._registry.collect():
            yield self._sum(metric, added[metric.name]) if metric.name in added else metric

    def _sum(self, metric: Metric, added: Mapping[Key, float]) -> Metric:
        left, summed = dict(added), Metric(metric.name, metric.documentation, metric.type, metric.unit)
        for sample in metric.samples:
            key = _key(sample.name, sample.labels)
            summed.samples.append(
                sample._replace(value=sample.value + left.pop(key, 0), exemplar=self._exemplar(key, sample.exemplar))
            )
        for (name, labels), value in left.items():
            exemplar = self._exemplar((name, labels), None)
            summed.samples.append(Exposed(name, dict(labels), value, exemplar=exemplar))
        return summed

    def _exemplar(self, key: Key, of_core: Noted | None) -> Noted | None:
        of_front = self._exemplars.get(key)
        return of_core if of_front is None else Noted(*_later(of_front, _exemplar(of_core)))


def _exemplar(noted: Noted | None) -> Exemplar | None:
    return None if noted is None else Exemplar(noted.labels, noted.value, float(noted.timestamp or 0))


def _later(one: Exemplar, other: Exemplar | None) -> Exemplar:
    return one if other is None or one.timestamp >= other.timestamp else other


def _key(name: str, labels: Mapping[str, str]) -> Key:
    return name, tuple(sorted(labels.items()))
