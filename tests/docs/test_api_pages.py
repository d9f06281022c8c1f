"""The generated reference of the HTTP API is complete, and its links lead somewhere."""

import json
import re
from collections import Counter
from typing import Any

import pytest

from engram import errors
from engram.api.http.responses import PROBLEMS
from engram.api.openapi.document import build_openapi_document
from engram.api.routes import ROUTES
from tools.reference.api_pages import find_description, render_pages
from tools.reference.markup import escape_markdown


@pytest.fixture(scope="module")
def document() -> Any:
    return json.loads(build_openapi_document(ROUTES, version="0"))


@pytest.fixture(scope="module")
def pages() -> dict[str, str]:
    return render_pages()


def section(page: str, heading: str) -> str:
    """Return the text under a heading, up to the next one."""
    return page.split(f"# {heading}\n")[1].split("\n#", maxsplit=1)[0]


@pytest.mark.slow
def test_every_route_and_parameter_has_a_description(document: Any) -> None:
    operations = [operation for methods in document["paths"].values() for operation in methods.values()]
    inline = [parameter for operation in operations for parameter in operation["parameters"] if "name" in parameter]
    parameters = [*inline, *document["components"]["parameters"].values()]

    assert [each["operationId"] for each in operations if not (each["summary"] and each["description"])] == []
    assert [parameter["name"] for parameter in parameters if not parameter.get("description")] == []


def test_every_schema_and_field_has_a_description(document: Any) -> None:
    """If a described field fails: msgspec drops the description in `Annotated[SomeStruct, ...] | None`; move `| None` inside."""
    schemas = document["components"]["schemas"]
    fields = {
        f"{name}.{field}": each for name, schema in schemas.items() for field, each in schema["properties"].items()
    }

    assert [name for name, schema in (schemas | fields).items() if not find_description(schema)] == []


@pytest.mark.slow
def test_every_route_is_listed_with_its_query_parameters(document: Any, pages: dict[str, str]) -> None:
    for route in ROUTES:
        text = section(pages["routes.md"], f"`{route.method} {route.path}`")

        for field in route.query_type.__struct_encode_fields__:
            assert f"`{field}`" in text, (route.path, field)
        assert document["paths"][route.path][route.method.lower()]["description"].splitlines()[-1] in text


def test_every_schema_is_listed_with_its_fields(document: Any, pages: dict[str, str]) -> None:
    for name, schema in document["components"]["schemas"].items():
        listed = re.findall(r"^\| `(\w+)`", section(pages["routes.md"], name), re.MULTILINE)

        assert listed == list(schema["properties"]), name


def test_a_route_shows_details_limits_and_its_own_meaning_of_a_common_name(pages: dict[str, str]) -> None:
    knowledge = section(pages["routes.md"], "`GET /users/{user_id}/knowledge`")

    assert "It includes the edges that a model noted" in knowledge
    assert "| `limit` | integer (1 to 10000); default `10000` |" in knowledge
    assert "200 [UserKnowledgeView](#userknowledgeview)" in knowledge


def test_every_link_within_the_routes_has_exactly_one_target(pages: dict[str, str]) -> None:
    headings = re.findall(r"^#+ (.+)$", pages["routes.md"], re.MULTILINE)
    anchors = Counter(re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings)

    links = set(re.findall(r"\]\(#([^)]+)\)", pages["routes.md"]))

    assert len(links) > len(ROUTES)
    assert [link for link in links if anchors[link] != 1] == []


def test_every_error_code_is_listed_with_its_status_or_exit_code(pages: dict[str, str]) -> None:
    kinds = [kind for kind in vars(errors).values() if isinstance(kind, type) and issubclass(kind, errors.FatalError)]
    fatal = {
        kind.code: 2 if kind.code in {"config", "lost_entries", "diverged_log"} else 1
        for kind in kinds
        if kind is not errors.FatalError
    }

    rows = re.findall(r"^\| `(\w+)` \| (\d+) \|", pages["errors.md"], re.MULTILINE)

    assert {code: int(number) for code, number in rows} == fatal | {
        code: kind.status for code, kind in PROBLEMS.items()
    }


def test_markup_is_escaped_except_in_code_spans() -> None:
    assert escape_markdown("<id> | *x* [a](b) `<id> a[*]`") == r"&lt;id> &#124; \*x\* [a\](b) `<id> a[*]`"
