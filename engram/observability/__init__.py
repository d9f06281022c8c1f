"""Logs, metrics and traces of a node, and each tenant's use of it over time.

The package owns the format of log lines, the names and help texts of all metrics, and the spans of requests. Only `tracing` imports
OpenTelemetry. The package imports none of the parts that it reports on: they count on the instruments of `Metrics`, and a scrape
reads gauges from a `NodeState`. Metrics and spans never contain the text of a message.
"""
