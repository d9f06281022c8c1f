"""Tenants: created, given quotas, and deleted with all their data."""

import re
from collections.abc import Sequence
from typing import Annotated, Final

import msgspec
from msgspec import Meta, Struct
from msgspec.structs import asdict

from engram.api.http.cursors import read_cursor, write_cursor
from engram.api.http.responses import Reply, json_reply
from engram.api.http.times import format_time
from engram.api.http.validation_errors import shown
from engram.api.memory.tenants import TenantWithUsage
from engram.api.query_params import PageQuery
from engram.api.request_context import QueryContext, RequestContext
from engram.api.route import READ_PROBLEMS, WRITE_PROBLEMS, Route
from engram.api.schemas.resources import INDEX_MAX, Count
from engram.errors import InvalidError
from engram.events import TENANT_DEFAULT, TenantLimits

_tenant: Final = re.compile("^[a-z0-9][a-z0-9-]{0,62}$")
_NAME: Final = {"name": {"pattern": _tenant.pattern}}

Limit = Annotated[int, Meta(ge=0, le=INDEX_MAX)]


class Quotas(Struct, kw_only=True):
    """The quotas of a tenant; null: no limit."""

    requests_per_s: Annotated[int, Meta(ge=1, le=INDEX_MAX, description="of each node")] | None = None
    messages: Limit | None = None
    bytes: Annotated[Limit, Meta(description="of the text of its messages, in UTF-8")] | None = None
    sessions: Limit | None = None
    keys: Annotated[Limit, Meta(description="valid keys")] | None = 1_000


class TenantView(Struct, kw_only=True):
    """A tenant, with its usage and its quotas."""

    name: str
    made_at: Annotated[str, Meta(description="null for the default tenant")] | None
    sessions: Count
    messages: Count
    bytes: Annotated[Count, Meta(description="of the text of its messages, in UTF-8")]
    keys: Annotated[Count, Meta(description="valid keys")]
    limits: Quotas
    deleted: Annotated[bool, Meta(description="it is closed, and its remaining data is being deleted")]


class TenantList(Struct, kw_only=True):
    """A page of tenants, in order of creation."""

    tenants: list[TenantView]
    next_cursor: str | None


_quotas = msgspec.json.Decoder(Quotas)


async def put_tenant(call: RequestContext) -> Reply:
    """Create a tenant, or change its limits. Without a body, an existing tenant keeps its limits."""
    [name] = call.segments
    if _tenant.fullmatch(name) is None:
        raise InvalidError(
            f"the tenant is {shown(name)}; it takes 1 to 63 of a-z, 0-9 and '-', and cannot begin with '-'"
        )
    wanted = await call.body_if_any(_quotas)
    if wanted is not None or name != TENANT_DEFAULT:
        await call.tenants.set(name, None if wanted is None else TenantLimits(**asdict(wanted)))
    return await get_tenant(call)


async def get_tenant(call: RequestContext) -> Reply:
    """Return a tenant: its creation time, its usage and its limits."""
    return json_reply(_view(await call.tenants.find(call.segments[0])))


async def list_tenants(call: QueryContext[PageQuery]) -> Reply:
    """List the tenants by creation time, the default one first."""
    limit, cursor = call.query.limit, call.query.cursor
    found = await call.tenants.page(None if cursor is None else read_cursor(cursor, ["tenants"]), limit + 1)
    more = write_cursor(found[limit - 1].tenant.made_index, ["tenants"]) if len(found) > limit else None
    return json_reply(TenantList(tenants=list(map(_view, found[:limit])), next_cursor=more))


async def delete_tenant(call: RequestContext) -> Reply:
    """Delete a tenant: its keys are revoked at once, and its data is deleted in the background."""
    return json_reply(_view(await call.tenants.delete(call.segments[0])), is_begun=True)


def _view(holder: TenantWithUsage) -> TenantView:
    tenant = holder.tenant
    return TenantView(
        name=tenant.tenant,
        made_at=None if tenant.tenant == TENANT_DEFAULT else format_time(tenant.made_at_ms),
        **holder.held._asdict(),
        keys=holder.keys,
        limits=Quotas(**asdict(tenant.limits)),
        deleted=bool(tenant.deleted_index),
    )


ROUTES: Sequence[Route] = (
    Route(
        "GET", "/tenants", list_tenants, needs="operator", tag="access", answer=TenantList,
        problems=["invalid_cursor", *READ_PROBLEMS],
    ),
    Route(
        "PUT", "/tenants/{name}", put_tenant, needs="operator", tag="access", request=[Quotas], body_required=False,
        answer=TenantView, problems=["nodes_too_old", "tenant_deleted", *WRITE_PROBLEMS], example={"messages": 100_000},
        in_path=_NAME,
    ),
    Route(
        "GET", "/tenants/{name}", get_tenant, needs="operator", tag="access", answer=TenantView,
        problems=["tenant_not_found"], in_path=_NAME,
    ),
    Route(
        "DELETE", "/tenants/{name}", delete_tenant, needs="operator", tag="access", begins=True, answer=TenantView,
        problems=["tenant_not_found", "nodes_too_old", *WRITE_PROBLEMS], in_path=_NAME,
    ),
)  # fmt: skip
