"""Maintenance of a running node: verify or rebuild its read models, change the embedder. A POST starts a job, a GET reports on it."""

from collections.abc import Sequence
from typing import Annotated, Literal

import msgspec
from msgspec import Meta, Struct

from engram.api.http.responses import Reply, json_reply
from engram.api.http.times import format_time
from engram.api.request_context import RequestContext
from engram.api.route import Route
from engram.api.schemas.resources import Count
from engram.errors import NotReadyError
from engram.inference.factory import EmbedderKind, EmbedderRequest, ReembedProgress
from engram.projections.maintenance.comparison import StoreDifference, describe_session
from engram.projections.maintenance.job import JobKind, MaintenanceJob, RebuildTarget
from engram.projections.maintenance.runner import MaintenanceRunner
from engram.session_ids import is_client_session
from engram.workers.embedding.records import RecordEmbeddingStatus, RecordEmbeddingWorker
from engram.workers.embedding.reembed_requests import ReembedRequestHandler


class RebuildWanted(Struct, kw_only=True):
    """Which read models to drop and rebuild."""

    what: Annotated[
        RebuildTarget,
        Meta(
            description="`projections`: the read models; `all`: one store after the other, Redis only if there is one"
        ),
    ]


class FindingView(Struct, kw_only=True):
    """The first key that differs in a read model."""

    projection: Annotated[Literal["primary", "lancedb", "redis"], Meta(description="the store that differs")]
    model: Annotated[str, Meta(description="the read model")]
    session_id: Annotated[str, Meta(description="null: the key belongs to no session")] | None
    key: Annotated[str, Meta(description="the key within the session; empty: the session itself")]
    index: Annotated[int, Meta(ge=0, description="the log entry that set the expected value; 0: no single one")]
    what: Annotated[str, Meta(description="how it differs")]


class JobView(Struct, kw_only=True):
    """The job that runs on this node, or the last one of this kind."""

    what: Annotated[JobKind, Meta(description="the kind of job")] | None
    state: Annotated[Literal["none", "running", "done", "failed"], Meta(description="`none`: no such job has run yet")]
    step: Annotated[str, Meta(description="the current step")]
    done: Annotated[Count, Meta(description="how much of `total` is done")]
    total: Annotated[int, Meta(ge=0, description="the size of the step, in entries, rows or sessions")]
    started_at: Annotated[str, Meta(description="when the job started")] | None
    ended_at: Annotated[str, Meta(description="null until the job has ended")] | None
    index: Annotated[int, Meta(ge=0, description="the log entry that the comparison reached")]
    findings: Annotated[list[FindingView], Meta(description="the differences; empty with `done`: everything matches")]
    notes: Annotated[list[str], Meta(description="what was not compared, and why; errors of unavailable stores")]
    error: Annotated[str, Meta(description="why it failed")] | None


_rebuild_decoder = msgspec.json.Decoder(RebuildWanted)


async def start_verify(context: RequestContext) -> Reply:
    """Start a verification: replay the log, and compare this node's read models with the result. It changes nothing.

    LanceDB and Redis are compared, too. A node runs one verification or rebuild at a time.
    """
    return json_reply(_view_job(_require_maintenance(context).start_job("verify")), is_accepted=True)


async def get_verify(context: RequestContext) -> Reply:
    """Return the progress of the verification, or the findings of the last one."""
    return json_reply(_view_job(_require_maintenance(context).last_verify))


async def start_rebuild(context: RequestContext) -> Reply:
    """Start to rebuild this node's read models from the log, or LanceDB or Redis from the read models.

    The store is dropped and built again while the node keeps serving. A node runs one verification or rebuild at a
    time.
    """
    maintenance = _require_maintenance(context)
    body = await context.read_body(_rebuild_decoder)
    return json_reply(_view_job(maintenance.start_job(body.what)), is_accepted=True)


async def get_rebuild(context: RequestContext) -> Reply:
    """Return the progress of the rebuild, or the result of the last one."""
    return json_reply(_view_job(_require_maintenance(context).last_rebuild))


def _require_maintenance(context: RequestContext) -> MaintenanceRunner:
    maintenance = context.node.maintenance
    if maintenance is None:
        raise NotReadyError("this node does not support verification or rebuilds")
    return maintenance


def _view_job(job: MaintenanceJob | None) -> JobView:
    if job is None:
        return JobView(
            what=None, state="none", step="", done=0, total=0, started_at=None, ended_at=None, index=0, findings=[],
            notes=[], error=None,
        )  # fmt: skip
    return JobView(
        what=job.what,
        state=job.state,
        step=job.step,
        done=job.done,
        total=job.total,
        started_at=format_time(job.started_at_ms),
        ended_at=None if job.ended_at_ms is None else format_time(job.ended_at_ms),
        index=job.log_index,
        findings=list(map(_view_finding, job.findings)),
        notes=list(job.notes),
        error=job.error,
    )


def _view_finding(finding: StoreDifference) -> FindingView:
    session_id, key = finding.session_id, finding.key
    if session_id is not None and not is_client_session(session_id):  # no route takes the id of a namespace or a home
        key = f"{describe_session(session_id)}, {key}".removesuffix(", ")
        session_id = None
    return FindingView(
        projection=finding.projection,
        model=finding.model,
        session_id=session_id,
        key=key,
        index=finding.log_index,
        what=finding.what,
    )


REEMBED_PATH = "/admin/reembed"
REEMBED_RECORDS_PATH = "/admin/reembed/records"

ModelName = Annotated[str, Meta(min_length=1, max_length=200)]


class ReembedWanted(Struct, kw_only=True, forbid_unknown_fields=True):
    """The embedder to switch to. The API key of its server belongs in the settings of the nodes, never here."""

    embedder: Annotated[EmbedderKind, Meta(description="the kind of embedder")]
    model: Annotated[ModelName, Meta(description="for `openai`: a model of the server")] | None = None
    dimension: (
        Annotated[
            int,
            Meta(
                ge=1,
                le=65_536,
                description="length of a vector; needed for models whose vector size engram does not know",
            ),
        ]
        | None
    ) = None
    base_url: (
        Annotated[
            str,
            Meta(
                max_length=2000,
                description="for `openai`: another server than `OPENAI_BASE_URL`, on the node's machine or in "
                "`ENGRAM_EMBEDDER_HOSTS`; it is sent no key",
            ),
        ]
        | None
    ) = None


class MoveView(Struct, kw_only=True):
    """The progress of a re-embedding, as this node sees it."""

    state: Annotated[
        Literal["none", "running", "done"], Meta(description="none: no re-embedding since the node started")
    ]
    model: Annotated[str, Meta(description="the model for new and re-embedded messages")]
    dimension: Annotated[int, Meta(ge=1, description="length of the model's vectors")]
    others: Annotated[list[str], Meta(description="models whose vectors are still stored and searched")]
    done: Annotated[int, Meta(ge=0, description="messages with vectors of the model")]
    total: Annotated[int, Meta(ge=0, description="messages with vectors")]
    refused: Annotated[int, Meta(ge=0, description="messages that the model refuses: they keep their old vectors")]
    error: Annotated[str, Meta(description="why it is paused; it resumes by itself")] | None


_reembed_decoder = msgspec.json.Decoder(ReembedWanted)


async def start_reembed(context: RequestContext) -> Reply:
    """Start to re-embed all messages with another embedder. Searches use both embedders until it is done.

    The leader tests the embedder and records the first vectors before it responds; the rest follows in the background.
    An embedder that refuses, or sends vectors of another size, is 400. No error changes anything.
    """
    reembed_requests = _require_reembed_requests(context)
    body = await context.read_body(_reembed_decoder)
    if body.base_url is not None:
        context.node.origin_guard.check_embedder(body.base_url)
    return json_reply(
        _view_reembed_status(
            await reembed_requests.begin(EmbedderRequest(body.embedder, body.model, body.dimension, body.base_url))
        ),
        is_accepted=True,
    )


async def get_reembed(context: RequestContext) -> Reply:
    """Return the progress of the re-embedding on this node; only the leader knows which messages the embedder refused."""
    return json_reply(_view_reembed_status(await _require_reembed_requests(context).status()))


async def get_record_embedding(context: RequestContext) -> Reply:
    """Return how many files and notes lack vectors of the embedder in use, on this node."""
    return json_reply(await _require_record_embedding(context).read_status())


async def send_older_records(context: RequestContext) -> Reply:
    """Let this node send its embedding server the files and notes that are older than `ENGRAM_EMBEDDER_SENDS`.

    Only the kinds that the setting names are sent; if it names neither, the response is 400. `GET` says how much that is.
    """
    worker = _require_record_embedding(context)
    await worker.send_older()
    return json_reply(await worker.read_status(), is_accepted=True)


async def confirm_clock(context: RequestContext) -> Reply:
    """Confirm that this node's clock is right. After a jump of more than 90 days, nothing expires by it until then."""
    if context.node.expiry_clock is not None:
        await context.node.expiry_clock.confirm()
    return Reply()


def _require_record_embedding(context: RequestContext) -> RecordEmbeddingWorker:
    if context.node.record_embedding is None:
        raise NotReadyError("this node does not embed files and notes")
    return context.node.record_embedding


def _require_reembed_requests(context: RequestContext) -> ReembedRequestHandler:
    reembed_requests = context.node.reembed_requests
    if reembed_requests is None:
        raise NotReadyError("this node does not support re-embedding")
    return reembed_requests


def _view_reembed_status(status: ReembedProgress) -> MoveView:
    return MoveView(
        state=status.state,
        model=status.model,
        dimension=status.dimension,
        others=list(status.others),
        done=status.done,
        total=status.total,
        refused=status.refused,
        error=status.error,
    )


ROUTES: Sequence[Route] = (
    Route("POST", "/admin/clock", confirm_clock, needs="operator", tag="service", on_any_node=True),
    Route(
        "POST", "/admin/verify", start_verify, needs="operator", tag="service", on_any_node=True, response=JobView, runs_in_background=True,
        problems=["job_running", "not_ready"],
    ),
    Route("GET", "/admin/verify", get_verify, needs="operator", tag="service", response=JobView, problems=["not_ready"]),
    Route(
        "POST", "/admin/rebuild", start_rebuild, needs="operator", tag="service", on_any_node=True, request=[RebuildWanted], response=JobView,
        runs_in_background=True, problems=["job_running", "not_ready"],
    ),
    Route("GET", "/admin/rebuild", get_rebuild, needs="operator", tag="service", response=JobView, problems=["not_ready"]),
    Route(
        "POST", REEMBED_PATH, start_reembed, needs="operator", tag="service", request=[ReembedWanted], response=MoveView, runs_in_background=True,
        problems=["reembedding_running", "embedder_in_use", "embedder_unavailable", "not_ready"],
    ),
    Route("GET", REEMBED_PATH, get_reembed, needs="operator", tag="service", response=MoveView, problems=["not_ready"]),
    Route(
        "POST", REEMBED_RECORDS_PATH, send_older_records, needs="operator", tag="service", on_any_node=True,
        response=RecordEmbeddingStatus, runs_in_background=True, problems=["invalid_value", "disk_full", "not_ready"],
    ),
    Route(
        "GET", REEMBED_RECORDS_PATH, get_record_embedding, needs="operator", tag="service", response=RecordEmbeddingStatus,
        problems=["not_ready"],
    ),
)  # fmt: skip
