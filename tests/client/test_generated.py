"""What the client's tools write is what stands in the client."""

import re

import pytest

from tools import client_types, client_wire, generate_sync_client

pytestmark = pytest.mark.slow

SOURCES = "".join(path.read_text() for path in generate_sync_client.PACKAGE.rglob("*.py"))

UNUSED = {
    *("CONSOLE", "CONSOLE_ASSET", "FIND_FACTS", "GET_OUTLINE", "LIST_RECALLS", "SWAGGER_PAGE", "SWAGGER_ASSET"),
    *("HEALTH", "METRICS", "OPENAPI", "GET_USAGE"),
    *("CREATE_KEY", "LIST_KEYS", "GET_KEY", "REVOKE_KEY", "ROTATE_KEY", "GET_ME"),
    *("LIST_TENANTS", "PUT_TENANT", "GET_TENANT", "DELETE_TENANT", "LOG_IN", "LOG_OUT"),
    *("GET_RECORD_EMBEDDING", "SEND_OLDER_RECORDS", "CONFIRM_CLOCK"),
    *(
        "ADD_USER_MESSAGES",
        "LIST_USER_MESSAGES",
        "REWIND_USER",
        "GET_USER_CONTEXT",
        "BUILD_USER_CONTEXT",
        "SEARCH_OF_USER",
        "BUILD_USER_PROMPT",
    ),
}
"""Routes for pages, for orchestrators and Prometheus, and for operators, who hand out keys, confirm a clock or let a node send older files.
The client has the chat loop through the routes of sessions."""

NOT_YET: set[str] = set()
"""Routes that the client gets methods for next."""


def test_generated_python_types_match_the_openapi_document() -> None:
    for path, text in client_wire.generate_modules().items():
        assert path.read_text() == text, f"{path.name} is not of this node: python -m tools.client_wire"


def test_generated_typescript_types_match_the_openapi_document() -> None:
    for path, text in client_types.generate_modules().items():
        assert path.read_text() == text, f"{path.name} is not of this node: python -m tools.client_types"


@pytest.mark.slow
def test_generated_synchronous_client_is_up_to_date() -> None:
    twins = generate_sync_client.generate_sync_modules()

    assert sorted(generate_sync_client.PACKAGE.glob("**/synchronous/*.py")) == sorted(twins)
    for path, text in twins.items():
        assert path.read_text() == text, f"{path.name} is not its source's twin: python -m tools.generate_sync_client"


def test_the_client_has_a_method_for_each_route() -> None:
    routes = set(re.findall(r"^([A-Z_]+) = Route\(", client_wire.ROUTES_PATH.read_text(), re.MULTILINE))

    assert routes - set(re.findall(r"\broutes\.([A-Z_]+)", SOURCES)) == UNUSED | NOT_YET
