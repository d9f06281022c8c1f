"""Reports a tenant's writes, recalls and model tokens over time."""

from collections.abc import Sequence
from typing import Annotated

from msgspec import Meta, Struct

from engram.api.http.responses import Reply, json_reply
from engram.api.http.times import format_time
from engram.api.request_context import QueryContext
from engram.api.route import Route
from engram.observability.usage import PERIODS, PeriodName


class UsageStepView(Struct, kw_only=True):
    """What a node did for a tenant in one minute, hour or day."""

    start: Annotated[str, Meta(description="when the step begins")]
    writes: Annotated[
        int,
        Meta(
            ge=0, description="the messages, facts, statements and documents that were stored, including imported ones"
        ),
    ]
    recalls: Annotated[
        int,
        Meta(ge=0, description="the contexts and searches that programs requested; those of a browser do not count"),
    ]
    input_tokens: Annotated[
        int,
        Meta(
            ge=0,
            description="the tokens that chat models read for notes, answers and summaries; estimated if their server reports none",
        ),
    ]
    output_tokens: Annotated[int, Meta(ge=0, description="the tokens that they wrote")]


class UsageView(Struct, kw_only=True):
    """A tenant's use of one node over time."""

    node_id: Annotated[int, Meta(ge=1, description="the node that has counted; null: it is in no cluster")] | None
    counted_since: Annotated[str, Meta(description="when the node started; the steps before that are all 0")]
    step_s: Annotated[int, Meta(ge=1, description="the length of a step, in seconds")]
    steps: Annotated[list[UsageStepView], Meta(description="oldest first; the last one is under way")]


class UsageQuery(Struct, frozen=True, kw_only=True):
    """Which period to report."""

    period: Annotated[PeriodName, Meta(description="The last 60 minutes, 24 hours, or 30 days in UTC.")] = "day"


async def get_usage(context: QueryContext[UsageQuery]) -> Reply:
    """Return the writes, recalls and model tokens of the caller's tenant on this node, over time.

    A node keeps these counts in memory, so they begin at its start. In a cluster, writes and tokens count on the node
    that led at the time, and a recall on the node that answered it: the sum over all nodes is the cluster's.
    """
    period, cluster = PERIODS[context.query.period], context.node.cluster
    usage = context.memory.read_usage(period)
    return json_reply(
        UsageView(
            node_id=None if cluster is None else cluster.status().node_id,
            counted_since=format_time(usage.counted_since_ms),
            step_s=period.step_ms // 1000,
            steps=[UsageStepView(start=format_time(start_ms), **counts) for start_ms, counts in usage.steps],
        )
    )


ROUTES: Sequence[Route] = (Route("GET", "/usage", get_usage, needs="tenant", tag="service", response=UsageView),)
