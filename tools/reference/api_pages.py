"""Render the reference of the HTTP API: `routes.md` from the OpenAPI document, and `errors.md` from the error codes."""

import inspect
import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

import msgspec

from engram import __version__
from engram.api.http.common_schemas import ID_PATTERN, Id
from engram.api.http.responses import JSON_TYPE, PROBLEMS
from engram.api.openapi.document import build_openapi_document
from engram.api.route import READ_PROBLEMS, WRITE_PROBLEMS, Route
from engram.api.routes import ROUTES
from engram.api.schemas.resources import INDEX_MAX
from engram.cli.registry import exit_code
from engram.errors import ConfigError, CorruptionError, DivergedLogError, LostEntriesError, StorageError
from engram.limits import TEXT_BYTES_MAX
from tools.reference.markup import escape_markdown, join_page, render_table

Json = Mapping[str, Any]

_COMMON_PARAMETERS = (
    *("user_id", "agent_id", "as_of", "min_index", "consistency", "limit", "cursor"),
    *("Idempotency-Key", "Prefer"),
)
"""Described once. A route that gives one of these names another meaning describes it in its own table."""

_ID_DESCRIPTION = msgspec.json.schema(Id)["description"]
_HEADER_ALIASES = {"as_of": "Engram-As-Of", "min_index": "Engram-Min-Index", "consistency": "Engram-Consistency"}
_UNIVERSAL_HEADERS = ("Engram-Index", "X-Request-ID")
_COMMON_PROBLEMS = tuple(dict.fromkeys((*READ_PROBLEMS, *WRITE_PROBLEMS)))

_GUIDES = {
    "sessions": "[concepts](concepts.md)",
    "messages": "[conventions](api.md#message-formats)",
    "memory": "[recall](recall.md)",
    "users": "[users](users.md)",
    "documents": "[concepts](concepts.md)",
    "files": "[files](files.md)",
    "core memory": "[concepts](concepts.md)",
    "knowledge": "[statements](users.md#statements)",
    "learning": "[learning](learning.md)",
    "events": "[events](events.md)",
    "cluster": "[cluster](cluster.md)",
    "access": "[security](security.md)",
    "service": "[operations](operations.md), [backups](backups.md)",
}

_ERROR_GUIDES = {
    "[security](security.md)": (
        *("unauthenticated", "forbidden", "foreign_page", "unknown_host", "quota_reached", "tenant_deleted"),
    ),
    "[learning](learning.md)": ("budget_spent", "learning_off", "no_model", "model_failed"),
    "[operations](operations.md)": ("rate_limited", "disk_full"),
    "[conventions](api.md)": ("not_leader", "foreign_index", "session_conflict", "too_large", "answer_too_large"),
}

_FATAL_ERRORS = (ConfigError, CorruptionError, LostEntriesError, DivergedLogError, StorageError)

_ROUTES_INTRODUCTION = f"""\
Every route of the HTTP API, by subject, and then the [schemas](#schemas) of their bodies. Read the
[conventions](api.md) first. A running node serves the same reference at `/swagger-ui/` and `/api-docs/openapi.json`.

Rights matter only on a node that has [API keys](security.md). Each route lists its own [errors](errors.md). Any route can
also refuse a malformed or unauthorized request, or fail with {", ".join(f"`{code}`" for code in _COMMON_PROBLEMS)}."""

_ERRORS_INTRODUCTION = """\
An error response is `application/problem+json` (RFC 9457) with the fields of [Problem](routes.md#problem). Its `code` is
stable. Its `title` and `detail` are for people and may change. The same fault has the same status on every route.

## What to do

| Status | Was anything written? | What to do |
|---|---|---|
| 307 | no | Send the same request to `Location`. Most HTTP clients do so by themselves. |
| 429 | no | The client or its tenant sends too much. Retry after `Retry-After` seconds. |
| other 4xx | no | Fix the request. `detail` names the field, the value and the limit. |
| 500 | unknown | This is a bug. The node's output has the traceback under the `request_id`. |
| 502 | no memory | The chat model failed. Retry, or check the model's settings. |
| 503, 507 | no | The cause is the node. Retry, after `Retry-After` seconds if that header is set. |
| 504 | unknown | Retry with the same ids or `Idempotency-Key`. If the first write succeeded, the retry changes nothing. |

`POST /import` is the exception: the lines before the one that failed stay imported."""


def render_pages() -> dict[str, str]:
    """Return the text of each page, by its file name in `docs/`."""
    document = json.loads(build_openapi_document(ROUTES, version=__version__))
    return {"routes.md": join_page(_render_routes_page(document)), "errors.md": join_page(_render_errors_page())}


def _render_routes_page(document: Json) -> Iterator[str]:
    common = _find_common_parameters(document)
    yield "# Routes"
    yield _ROUTES_INTRODUCTION
    yield render_table(
        ("Subject", "About"),
        ((_link(tag["name"].capitalize()), tag["description"].partition("\n")[0]) for tag in document["tags"]),
    )
    yield "## Common parameters"
    yield _render_parameters(common)
    yield "These headers can replace a query parameter, which wins if both are sent: " + (
        ", ".join(f"`{header}` for `{name}`" for name, header in _HEADER_ALIASES.items()) + "."
    )
    yield "## Response headers"
    yield "Every response has `Engram-Index`, `X-Request-ID` and [`Engram-Cluster`](api.md#consistency)."
    headers = document["components"]["headers"]
    yield render_table(
        ("Header", "Meaning"), ((f"`{name}`", _describe(header)) for name, header in sorted(headers.items()))
    )
    for tag in document["tags"]:
        yield from _render_subject(document, tag, common)
    yield "## Schemas"
    yield "An *optional* field may be absent, from a request or from a response."
    for name, schema in sorted(document["components"]["schemas"].items()):
        yield from _render_schema(name, schema)


def _render_subject(document: Json, tag: Json, common: Sequence[Json]) -> Iterator[str]:
    routes = [route for route in ROUTES if route.tag == tag["name"]]
    yield f"## {tag['name'].capitalize()}"
    yield escape_markdown(tag["description"])
    yield f"See also: {_GUIDES[tag['name']]}."
    yield render_table(
        ("Route", "Purpose"),
        ((_link(_heading(route)), escape_markdown(_operation(document, route)["summary"])) for route in routes),
    )
    for route in routes:
        yield from _render_route(document, route, common)


def _render_route(document: Json, route: Route, common: Sequence[Json]) -> Iterator[str]:
    operation = _operation(document, route)
    parameters = _parameters(document, route)
    shared = [f"`{parameter['name']}`" for parameter in parameters if parameter in common]
    codes = sorted(set(route.problems) - set(_COMMON_PROBLEMS), key=lambda code: (PROBLEMS[code].status, code))
    facts = {
        "Body": _describe_body(operation.get("requestBody")),
        "Response": "; ".join(_describe_successes(route, operation["responses"])),
        "[Common parameters](#common-parameters)": ", ".join(shared),
        "[Errors](errors.md)": ", ".join(f"{PROBLEMS[code].status} `{code}`" for code in codes),
    }
    yield f"### {_heading(route)}"
    yield escape_markdown(operation["summary"])
    yield escape_markdown(operation["description"])
    yield "\n".join(f"* {label}: {text}" for label, text in facts.items() if text)
    yield _render_parameters([parameter for parameter in parameters if parameter not in common])
    if route.example:
        yield f"Example body:\n\n```json\n{json.dumps(route.example, ensure_ascii=False)}\n```"


def _heading(route: Route) -> str:
    return f"`{route.method} {route.path}`"


def _operation(document: Json, route: Route) -> Any:
    return document["paths"][route.path][route.method.lower()]


def _parameters(document: Json, route: Route) -> list[Json]:
    """Return the parameters of a route, without those that the page explains for all routes or that the path shows."""
    shared = document["components"]["parameters"]
    resolved = [
        shared[_referenced_name(parameter)] if "$ref" in parameter else parameter
        for parameter in _operation(document, route)["parameters"]
    ]
    return [
        parameter
        for parameter in resolved
        if parameter["name"] not in {*_UNIVERSAL_HEADERS, *_HEADER_ALIASES.values()}
        and not (parameter["in"] == "path" and parameter["name"].endswith("_id"))
    ]


def _find_common_parameters(document: Json) -> list[Json]:
    """Return the most frequent definition of each common parameter."""
    counts = Counter(json.dumps(parameter) for route in ROUTES for parameter in _parameters(document, route))
    by_frequency = [json.loads(text) for text, _ in counts.most_common()]
    return [next(each for each in by_frequency if each["name"] == name) for name in _COMMON_PARAMETERS]


def _render_parameters(parameters: Iterable[Json]) -> str:
    rows = []
    for parameter in parameters:
        remarks = [] if parameter["in"] == "query" else [parameter["in"]]
        if parameter["in"] == "query" and parameter.get("required"):
            remarks.append("required")
        schema = {"type": "string"} if parameter["name"] == "asset" else parameter["schema"]  # not every file's name
        if "If omitted:" in parameter["description"]:  # its schema's default is not what happens without it
            schema = {**schema, "default": None}
        rows.append((_render_name(parameter["name"], remarks), _render_type(schema), _describe(parameter)))
    return render_table(("Parameter", "Type", "Meaning"), rows)


def _describe_body(body: Json | None) -> str:
    if body is None:
        return ""
    return _describe_content(body["content"]) + ("" if body["required"] else ", optional")


def _describe_successes(route: Route, responses: Json) -> Iterator[str]:
    if route.representation is None:
        for status in filter(lambda status: status.startswith("2"), responses):
            yield f"{status} {_describe_content(responses[status].get('content', {}))}".strip()
    else:
        if route.may_have_no_body:
            yield "204"
        if route.response is not None:
            yield f"200 {_link(route.response.__name__)}"
        yield f"with `Prefer: return=representation` 200 {_link(route.representation.__name__)}"
    if route.response_headers:
        yield "header " + ", ".join(f"`{name}`" for name in route.response_headers)


def _describe_content(content: Json) -> str:
    return " or ".join(
        _render_type(media["schema"]) if media_type == JSON_TYPE and media["schema"] else f"`{media_type}`"
        for media_type, media in content.items()
    )


def _render_schema(name: str, schema: Json) -> Iterator[str]:
    yield f"### {name}"
    yield escape_markdown(inspect.cleandoc(schema["description"]))
    required = schema.get("required", ())
    yield render_table(
        ("Field", "Type", "Meaning"),
        (
            (
                _render_name(field, [] if field in required else ["optional"]),
                _render_type(inner),
                _describe_field(field, inner),
            )
            for field, inner in schema.get("properties", {}).items()
        ),
    )


def _render_name(name: str, remarks: Sequence[str]) -> str:
    return " ".join([f"`{name}`", *(f"*{remark}*" for remark in remarks)])


def _render_type(schema: Json) -> str:
    """Return the type of a value with its limits and its default."""
    default = schema.get("default")
    has_default = default not in (None, "", [], {})
    suffix = f"; default `{default if isinstance(default, str) else json.dumps(default)}`" if has_default else ""
    return " or ".join(dict.fromkeys(_list_types(schema))) + suffix


def _list_types(schema: Json) -> Iterator[str]:
    if "$ref" in schema:
        yield _link(_referenced_name(schema))
    elif "enum" in schema:
        yield ", ".join(f"`{word if isinstance(word, str) else json.dumps(word)}`" for word in schema["enum"])
    elif options := schema.get("anyOf") or schema.get("oneOf"):
        for option in options:
            yield from _list_types(option)
    else:
        names = schema.get("type", "any")
        for name in [names] if isinstance(names, str) else names:
            yield _render_plain_type(name, schema)


def _render_plain_type(name: str, schema: Json) -> str:
    if name == "array":
        items = " or ".join(dict.fromkeys(_list_types(schema.get("items", {}))))
        count = _render_range(schema.get("minItems"), schema.get("maxItems"), "items")
        return ("list" if items == "any" else f"list of {items}") + count
    if name == "string":
        if schema.get("format") == "date-time":
            return "time"
        if schema.get("pattern") == ID_PATTERN:
            return "[id](api.md#ids)"
        length_max = schema.get("maxLength", 0)
        # The limits of long texts are in bytes, and stand in their descriptions.
        return name + (_render_range(None, length_max, "characters") if 0 < length_max < TEXT_BYTES_MAX else "")
    if name in {"integer", "number"}:
        return name + _render_range(schema.get("minimum"), schema.get("maximum"))
    return name


def _render_range(low: float | None, high: float | None, unit: str = "") -> str:
    """Return limits in parentheses; nothing without a maximum that a caller could reach."""
    if high is None or high >= INDEX_MAX - 1:
        return ""
    limits = f"at most {high}" if low is None else f"{low} to {high}"
    return f" ({limits} {unit})" if unit else f" ({limits})"


def find_description(schema: Json) -> str:
    """Return the description of a field or parameter, or else of the type that it has besides null."""
    nested = map(find_description, schema.get("anyOf", ()))
    return schema.get("description") or next(filter(None, nested), "")


def _describe(schema: Json) -> str:
    text = find_description(schema)
    return escape_markdown(text[:1].upper() + text[1:] + ("" if text.endswith(".") else "."))


def _describe_field(name: str, schema: Json) -> str:
    if find_description(schema) != _ID_DESCRIPTION:
        return _describe(schema)
    # The type column links to what an id may be.
    return f"The id of the {name.removesuffix('_id')}." if name.endswith("_id") else f"Its {name}."


def _render_errors_page() -> Iterator[str]:
    guides = {code: f" See {link}." for link, codes in _ERROR_GUIDES.items() for code in codes}
    problems = sorted(PROBLEMS.items(), key=lambda item: (item[1].status, item[0]))
    yield "# Errors"
    yield _ERRORS_INTRODUCTION
    yield "## Error codes"
    yield render_table(
        ("Code", "Status", "Meaning"),
        ((f"`{code}`", str(kind.status), f"{kind.title}.{guides.get(code, '')}") for code, kind in problems),
    )
    yield "## Fatal errors"
    yield "These end the process instead of a request. They appear in the node's output and set the exit code."
    yield render_table(
        ("Code", "Exit code", "Meaning"),
        ((f"`{kind.code}`", str(exit_code(kind())), kind.__doc__ or "") for kind in _FATAL_ERRORS),
    )


def _referenced_name(reference: Json) -> str:
    return str(reference["$ref"]).rpartition("/")[2]


def _link(heading: str) -> str:
    anchor = re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")
    return f"[{heading}](#{anchor})"
