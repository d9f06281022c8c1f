"""The OpenAPI document is valid, and a client that is generated from it has every endpoint and works."""

import importlib
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import jsonschema_rs
import pytest

from engram.api.openapi.document import build_openapi_document
from engram.api.openapi.unions import rewrite_unions
from engram.api.routes import ROUTES
from engram.api.server import HttpServer

pytestmark = pytest.mark.node

PACKAGE = "generated_engram"

ANY = {"not": {"type": ["boolean", "null", "array", "object"]}}
"""A text or a number."""


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return where the document lies."""
    folder = tmp_path_factory.mktemp("generated")
    (folder / "openapi.json").write_bytes(build_openapi_document(ROUTES, version="0"))
    (folder / "config.json").write_text('{"post_hooks": []}')
    return folder


def run(folder: Path, *command: str) -> str:
    """Run a module of Python's, and return what it said."""
    outcome = subprocess.run([sys.executable, "-m", *command], cwd=folder, check=False, capture_output=True, text=True)
    assert outcome.returncode == 0, outcome.stdout + outcome.stderr
    return outcome.stdout + outcome.stderr


@pytest.fixture(scope="module")
def generator_output(folder: Path) -> Iterator[str]:
    """Generate a client that can be imported, and return what the generator said."""
    options = ["--meta", "none", "--config", "config.json", "--path", "openapi.json", "--output-path", PACKAGE]
    output = run(folder, "openapi_python_client", "generate", *options)
    sys.path.insert(0, str(folder))
    yield output
    sys.path.remove(str(folder))


def test_the_document_is_valid(folder: Path) -> None:
    assert run(folder, "openapi_spec_validator", "openapi.json").strip() == "openapi.json: OK"


LABEL: Any = {
    "anyOf": [
        {"type": "string"},
        {"type": "integer"},
        {"type": "array", "items": {"anyOf": [{"type": "string"}, {"type": "number"}]}},
        {"type": "null"},
    ]
}
VALUES: Any = ("a", 1, None, ["a", 1], [], [None], [["a"]], [{}], {}, 1.5, True)


@pytest.mark.parametrize(
    ("schema", "written"),
    [
        ({"anyOf": LABEL["anyOf"][:2] + LABEL["anyOf"][3:]}, {"type": ["string", "integer", "null"]}),
        ({"anyOf": LABEL["anyOf"][1:3]}, {"anyOf": [{"type": "integer"}, {"type": "array", "items": ANY}]}),
        (LABEL, {"anyOf": [{"anyOf": [*LABEL["anyOf"][:2], {"type": "array", "items": ANY}]}, {"type": "null"}]}),
        ({"anyOf": LABEL["anyOf"][2:]}, {"anyOf": [{"type": "array", "items": ANY}, {"type": "null"}]}),
    ],
)
def test_unions_are_written_as_openapi_generator_can_read_them(schema: Any, written: Any) -> None:
    """It has no class for null, and cannot read an array of several types."""
    assert rewrite_unions(schema) == written
    before, after = (jsonschema_rs.validator_for(each) for each in (schema, written))
    assert [after.is_valid(value) for value in VALUES] == [before.is_valid(value) for value in VALUES]


def test_every_endpoint_is_generated(generator_output: str) -> None:
    package = Path(str(importlib.import_module(PACKAGE).__file__)).parent

    assert "will not be generated" not in generator_output
    assert {path.stem for path in package.glob("api/*/*.py")} - {"__init__"} == {route.operation_id for route in ROUTES}


class TestTheGeneratedClient:
    """It talks to a node."""

    @pytest.fixture
    async def client(self, generator_output: str, server: HttpServer) -> AsyncIterator[Any]:
        async with importlib.import_module(PACKAGE).Client(base_url=server.url) as client:
            yield client

    async def call_operation(self, client: Any, operation: str, *arguments: Any, **fields: Any) -> Any:
        response = await importlib.import_module(f"{PACKAGE}.api.{operation}").asyncio_detailed(
            *arguments, client=client, **fields
        )
        assert response.status_code < 300, response.content
        return response.parsed

    async def test_the_client_writes_searches_and_reads_the_past(self, client: Any) -> None:
        models = importlib.import_module(f"{PACKAGE}.models")
        owner = models.SessionIfNew.from_dict(
            {"user_id": "ann", "metadata": {"plan": "pro", "tags": ["a", 1], "none": None}}
        )
        message = models.NewMessage(role=models.NewMessageRole.USER, content="my cat is Tom", id="m1", session=owner)

        await self.call_operation(client, "messages.add_messages", "s/1", body=message)
        await self.call_operation(client, "core_memory.pin_fact", "s/1", body=models.NewFact(fact="likes cats"))
        results = await self.call_operation(
            client, "memory.search", "s/1", body=models.SearchQuery(query="cat"), min_index=2
        )
        context = await self.call_operation(client, "memory.get_context", "s/1", query="cat")
        before = await self.call_operation(client, "core_memory.list_facts", "s/1", engram_as_of="1")
        session = await self.call_operation(client, "sessions.get_session", "s/1", as_of="2026-05-01T00:00:00Z")

        assert [hit.id for hit in results.results] == ["m1"]
        assert context.context == "Core memories:\n- likes cats\n\nConversation:\nuser: my cat is Tom"
        assert before.facts == []
        assert session.metadata.to_dict() == {"plan": "pro", "tags": ["a", 1], "none": None}

    async def test_the_client_exports_and_imports(self, client: Any) -> None:
        models = importlib.import_module(f"{PACKAGE}.models")
        File = importlib.import_module(f"{PACKAGE}.types").File  # noqa: N806 - a class
        await self.call_operation(client, "core_memory.pin_fact", "s1", body=models.NewFact(fact="likes cats"))
        export = await importlib.import_module(f"{PACKAGE}.api.service.get_export").asyncio_detailed(client=client)

        imported = await self.call_operation(client, "service.import_events", body=File(payload=export.content))

        assert (imported.there, imported.recorded) == (1, 0)
