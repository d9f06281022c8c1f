"""Frontends of a node that takes an issuer's tokens: they serve them, with the verdicts of the main process."""

import json
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from tests.api.auth.test_oidc import AUDIENCE, NAME, build_public_jwk, sign_token
from tests.node.frontends.test_frontends import FRONTENDS, Client, Response, start, wait_until
from tests.node.frontends.test_keyed_frontends import OPERATOR, as_operator, request_each
from tests.server_process import ServerProcess, find_free_port

pytestmark = [pytest.mark.node, pytest.mark.linux("frontends run only there")]


class Node(NamedTuple):
    server: ServerProcess
    jwks: Path
    main_process: str


def publish(jwks: Path, *algorithms: str) -> None:
    jwks.write_text(json.dumps({"keys": [build_public_jwk(algorithm, algorithm) for algorithm in algorithms]}))


def bearer(algorithm: str = "EdDSA", **claims: Any) -> dict[str, str]:
    claims = {"exp": time.time() + 600, "scope": "engram:read engram:write", **claims}  # noqa: TID251
    return {"Authorization": f"Bearer {sign_token(algorithm, **claims)}"}


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    folder = tmp_path_factory.mktemp("node")
    publish(folder / "jwks.json", "EdDSA", "ES256")
    settings = {
        "ENGRAM_FRONTS": str(FRONTENDS),
        "ENGRAM_OPERATOR_KEY": OPERATOR,
        "ENGRAM_AUDIT": "reads",
        "ENGRAM_JWT_ISSUER": NAME,
        "ENGRAM_JWT_AUDIENCE": AUDIENCE,
        "ENGRAM_JWT_KEYS": str(folder / "jwks.json"),
    }
    server = ServerProcess(folder, find_free_port(), settings)
    try:
        start(server)
        with closing(Client(server.port)) as client:
            yield Node(server, folder / "jwks.json", client.request("GET", "/me", **as_operator()).process)
    finally:
        server.end()


@pytest.fixture
def clients(node: Node) -> Iterator[Sequence[Client]]:
    """Two clients, each of another frontend."""
    with ExitStack() as stack:
        yield [stack.enter_context(closing(Client(node.server.port))) for _ in range(FRONTENDS)]


def verdicts(node: Node, responses: Sequence[Response]) -> set[tuple[int, str]]:
    return {(each.status, "main" if each.process == node.main_process else "frontend") for each in responses}


def list_sessions(node: Node, clients: Sequence[Client], **headers: str) -> set[tuple[int, str]]:
    return verdicts(node, request_each(clients, "GET", "/sessions", **headers))


def test_frontends_serve_a_token_within_its_reach(node: Node, clients: Sequence[Client]) -> None:
    ann, ben, message = bearer(engram_user="ann"), bearer(engram_user="ben"), {"role": "user", "content": "hello"}

    def add_message(headers: dict[str, str]) -> set[tuple[int, str]]:
        return verdicts(node, request_each(clients, "POST", "/sessions/anns/messages", message, **headers))

    assert add_message(ann) == {(204, "frontend")}
    assert add_message(ben) == {(404, "frontend")}
    assert add_message(bearer(scope="engram:read")) == {(403, "frontend")}
    assert verdicts(node, request_each(clients, "GET", "/sessions/anns/context", **ann)) == {(200, "frontend")}
    assert verdicts(node, request_each(clients, "GET", "/sessions/anns/context", **ben)) == {(404, "frontend")}


@pytest.mark.parametrize(
    "claims", [{"exp": 1}, {"aud": "other"}, {"iss": "other"}, {"engram_tenant": "none"}, {"kid": "ES256"}], ids=str
)
def test_an_invalid_token_is_refused_by_the_main_process(
    node: Node, clients: Sequence[Client], claims: dict[str, Any]
) -> None:
    assert list_sessions(node, clients, **bearer(**claims)) == {(401, "main")}


def test_a_token_that_frontends_have_cached_expires(node: Node, clients: Sequence[Client]) -> None:
    token = bearer(exp=time.time() + 3)  # noqa: TID251
    list_sessions(node, clients, **token)

    wait_until(lambda: list_sessions(node, clients, **token) == {(401, "main")}, "the token expires")


def test_a_tenants_limit_and_deletion_apply_at_once(node: Node, clients: Sequence[Client]) -> None:
    token = bearer(engram_tenant="acme")
    seen = []

    for method, body in (
        ("PUT", None),
        ("PUT", {"requests_per_s": 1000}),
        ("PUT", {"requests_per_s": None}),
        ("DELETE", None),
    ):
        assert clients[0].request(method, "/tenants/acme", body, **as_operator()).status < 300
        seen.append(list_sessions(node, clients, **token))

    assert seen == [{(200, "frontend")}, {(200, "main")}, {(200, "frontend")}, {(401, "main")}]


def test_a_read_with_a_token_is_audited(node: Node, clients: Sequence[Client]) -> None:
    responses = request_each(clients, "GET", "/sessions", **bearer())

    def is_audited() -> bool:
        text = "".join(path.read_text() for path in (node.server.data / "audit").iterdir())
        return all(f'"{response.headers["X-Request-ID"]}"' in text for response in responses)

    assert verdicts(node, responses) == {(200, "frontend")}
    wait_until(is_audited, "both reads are in the audit log")


def test_reads_that_may_need_the_leader_go_to_the_main_process(node: Node, clients: Sequence[Client]) -> None:
    [tag] = {
        each.headers["Engram-Cluster"]
        for each in (clients[0].request("GET", path, **bearer()) for path in ("/sessions", "/me"))
    }

    assert list_sessions(node, clients, Engram_Min_Index="1", Engram_Min_Index_Cluster=tag, **bearer()) == {
        (200, "frontend")
    }
    assert list_sessions(node, clients, Engram_Min_Index="99999", Engram_Min_Index_Cluster="other", **bearer()) == {
        (409, "main")
    }
    assert list_sessions(node, clients, Engram_Consistency="linearizable", **bearer()) == {(200, "main")}


def test_a_rotation_of_the_issuers_keys_reaches_all_frontends_at_once(node: Node, clients: Sequence[Client]) -> None:
    old, new = bearer("ES256"), bearer("RS256")
    assert list_sessions(node, clients, **old) == {(200, "frontend")}
    publish(node.jwks, "EdDSA", "RS256")

    assert list_sessions(node, clients[:1], **new) == {(200, "main")}  # it reads the key set again

    assert list_sessions(node, clients, **old) == {(401, "main")}
    assert list_sessions(node, clients, **new) == {(200, "frontend")}
