"""A complete node with a real Redis: requests succeed whatever happens to Redis, and /ready and /metrics report its state."""

import asyncio
import itertools
import json
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.cluster.waiting import wait_until
from tests.node.test_server import request_in_thread
from tests.projections.redis_scene import needs_redis
from tests.redis_server import RedisServer
from tests.server_process import ServerDiedError, ServerProcess, find_free_port

pytestmark = [needs_redis, pytest.mark.node]

PASSWORD = "Sehr%3AGeheim"
WITHIN_S = 60.0


@pytest.fixture
def redis(tmp_path: Path) -> Iterator[RedisServer]:
    with RedisServer(tmp_path / "redis", find_free_port(), appendonly=True, password="Sehr:Geheim") as started:
        yield started


@pytest.fixture
def node(tmp_path: Path, redis: RedisServer) -> Iterator[ServerProcess]:
    environ = {"REDIS_URL": f"redis://:{PASSWORD}@127.0.0.1:{redis.port}/2"}
    with ServerProcess(tmp_path / "node", find_free_port(), environ) as started:
        yield started


async def dependency(node: ServerProcess) -> dict[str, Any]:
    """Return the status of Redis in /ready."""
    ready = json.loads(await request_in_thread(f"{node.url}/ready"))
    (redis_status,) = [each for each in ready["dependencies"] if each["name"] == "redis"]
    return dict(redis_status)


async def wait_for(node: ServerProcess, detail: str, *, ready: bool) -> None:
    async def holds() -> bool:
        status = await dependency(node)
        return status["ready"] is ready and detail in status["detail"]

    await wait_until(holds, f"Redis is ready={ready} and {detail!r}", within_s=WITHIN_S)


async def add_message(node: ServerProcess, content: str) -> None:
    assert (
        await request_in_thread(f"{node.url}/sessions/s1/messages", "POST", {"role": "user", "content": content}) == ""
    )


async def context(node: ServerProcess) -> str:
    return str(json.loads(await request_in_thread(f"{node.url}/sessions/s1/context"))["context"])


async def test_requests_go_on_whatever_becomes_of_redis(node: ServerProcess, redis: RedisServer) -> None:
    await wait_for(node, "current", ready=True)
    await add_message(node, "one")
    await request_in_thread(f"{node.url}/sessions/s1/core-memory", "PUT", {"fact": "a fact"})
    misfortunes = [redis.flush, redis.pause, redis.resume, redis.kill, redis.start, redis.stop, redis.start]
    for number, befall in enumerate(misfortunes):
        befall()
        await add_message(node, f"number {number}")

        context_text = await context(node)
        assert f"number {number}" in context_text
        assert "a fact" in context_text
        assert "a fact" in await request_in_thread(f"{node.url}/sessions/s1/core-memory")
    await wait_for(node, "current", ready=True)
    stored = redis.contents(2)["engram:1:default:s1:messages"]
    assert len(stored) == 1 + len(misfortunes)
    metrics = await request_in_thread(f"{node.url}/metrics")
    assert "engram_memory_short_term_store_errors_total{" in metrics
    assert 'engram_projection_lag_entries{projection="redis"} 0' in metrics


async def test_a_node_without_its_redis_is_ready_and_says_so(node: ServerProcess, redis: RedisServer) -> None:
    redis.kill()
    await add_message(node, "one")
    await wait_for(node, "Connection", ready=False)

    assert json.loads(await request_in_thread(f"{node.url}/ready"))["status"] == "ready"
    assert (await dependency(node))["required"] is False
    assert "one" in await context(node)
    assert node.stop() == 0


async def test_what_is_deleted_leaves_redis_before_it_is_answered_and_its_files_soon(
    node: ServerProcess, redis: RedisServer
) -> None:
    await add_message(node, "MARKED")
    await request_in_thread(f"{node.url}/sessions/s2/core-memory", "PUT", {"fact": "MARKED too", "id": "f1"})

    async def is_in_redis() -> bool:
        return str(redis.contents(2)).count("MARKED") == 2

    await wait_until(is_in_redis, "both are in Redis", within_s=WITHIN_S)
    await request_in_thread(f"{node.url}/sessions/s1", "DELETE")
    await request_in_thread(f"{node.url}/sessions/s2/core-memory/f1", "DELETE")

    assert "MARKED" not in str(redis.contents(2))

    async def is_forgotten() -> bool:
        return not list(redis.files_with("MARKED"))

    await wait_until(is_forgotten, "its files are written anew", within_s=WITHIN_S)


async def test_passwords_are_not_in_responses_or_logs(tmp_path: Path, redis: RedisServer) -> None:
    environ = {"REDIS_URL": f"redis://someone:wrong-{PASSWORD}@127.0.0.1:{redis.port}/2"}
    with ServerProcess(tmp_path / "node", find_free_port(), environ) as node:
        await wait_for(node, "AuthenticationError", ready=False)
        response = await request_in_thread(f"{node.url}/ready")

        assert node.stop() == 0
    assert "Geheim" not in response + node.log


async def test_an_option_that_is_not_known_stops_the_start(tmp_path: Path) -> None:
    environ = {"REDIS_URL": "redis://:Geheim@localhost/0?socket_timeout=9"}
    node = ServerProcess(tmp_path / "node", find_free_port(), environ)

    with pytest.raises(ServerDiedError, match="exit code 2"):
        await asyncio.to_thread(node.start)

    assert "REDIS_URL (its value is not shown) has the option 'socket_timeout'" in node.log
    assert "Geheim" not in node.log


@pytest.fixture
def certificates(tmp_path: Path) -> Path:
    folder = tmp_path / "tls"
    folder.mkdir()
    subprocess.run(
        [
            *("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=localhost"),
            *("-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1"),
            *("-keyout", str(folder / "key.pem"), "-out", str(folder / "cert.pem")),
        ],
        check=True,
        capture_output=True,
    )
    return folder


@pytest.mark.node
async def test_a_server_behind_tls_is_used_and_its_certificate_checked(tmp_path: Path, certificates: Path) -> None:
    tls_port = find_free_port()
    options = (
        *("--tls-port", str(tls_port), "--tls-auth-clients", "no"),
        *("--tls-cert-file", str(certificates / "cert.pem"), "--tls-key-file", str(certificates / "key.pem")),
    )
    with RedisServer(tmp_path / "redis", find_free_port(), options=options) as redis:
        url = f"rediss://localhost:{tls_port}/1"
        trusting = {"REDIS_URL": f"{url}?ssl_ca_certs={certificates / 'cert.pem'}"}
        with ServerProcess(tmp_path / "node", find_free_port(), trusting) as node:
            await wait_for(node, "current", ready=True)
            await add_message(node, "over TLS")
            assert node.stop() == 0
        with ServerProcess(tmp_path / "careful", find_free_port(), {"REDIS_URL": url}) as node:
            await wait_for(node, "certificate", ready=False)
        assert "engram:1:default:s1:messages" in redis.contents(1)


async def test_a_stop_fails_while_redis_has_deleted_text_and_the_next_run_erases_it(
    node: ServerProcess, redis: RedisServer
) -> None:
    await add_message(node, "sarcoidosis")
    await wait_for(node, "current", ready=True)
    redis.stop()
    await request_in_thread(f"{node.url}/sessions/s1", "DELETE")

    assert node.stop() == 1
    assert "Redis may still have deleted data" in node.log
    assert redis.files_with("sarcoidosis")

    redis.start()
    node.start()
    assert node.stop() == 0

    async def is_erased() -> bool:  # the server finishes its rewrite by itself
        return not redis.files_with("sarcoidosis")

    await wait_until(is_erased, "the files of Redis are rewritten", within_s=WITHIN_S)
    redis.kill()
    node.start()
    assert node.stop() == 0, "nothing is pending any more"


def count_reads(metrics: str) -> dict[tuple[str, str], float]:
    lines = re.findall(r'^engram_store_reads_total\{read="(\w+)",store="(\w+)"\} (\S+)', metrics, re.MULTILINE)
    return {(read, store): float(count) for read, store, count in lines}


@pytest.mark.parametrize("frontends", ["0", "1"])
async def test_a_chat_is_served_from_redis_and_alike_without_it(
    tmp_path: Path, redis: RedisServer, frontends: str
) -> None:
    async def read() -> tuple[dict[str, str], Any]:
        response = json.loads(await request_in_thread(f"{node.url}/users/ann/prompt", "POST", {"explain": True}))
        return response.pop("explain")["stores"], response

    async def is_served_after_a_write() -> bool:
        message = {"role": "user", "content": f"Is shelf {next(numbers)} made of oak?"}
        await request_in_thread(f"{node.url}/users/ann/messages", "POST", message)
        return await is_served()

    async def is_served() -> bool:
        return (await read())[0] == {"conversation": "redis", "facts": "redis"}

    async def has_frontend() -> bool:
        return "a frontend is serving" in node.log

    numbers = itertools.count()
    environ = {"REDIS_URL": f"redis://:{PASSWORD}@127.0.0.1:{redis.port}/2", "ENGRAM_FRONTS": frontends}
    with ServerProcess(tmp_path / "node", find_free_port(), environ) as node:
        history = [{"role": ("user", "assistant")[number % 2], "content": f"Line {number}"} for number in range(80)]
        await request_in_thread(f"{node.url}/users/ann/messages", "POST", {"messages": history})
        await request_in_thread(f"{node.url}/users/ann/core-memory", "PUT", {"fact": "Ann is a joiner."})
        if frontends != "0":
            await wait_until(has_frontend, "a frontend serves", within_s=WITHIN_S)
        await wait_until(is_served_after_a_write, "Redis serves a context", within_s=WITHIN_S)
        with redis.client(2) as client:
            client.delete(*client.keys("engram:1:default:*"))
        await wait_until(is_served, "a read brings the evicted chat back", within_s=WITHIN_S)
        _, from_redis = await read()
        redis.kill()

        stores, from_primary = await read()

        assert stores == {"conversation": "primary", "facts": "primary"}
        assert from_primary == from_redis
        assert "joiner" in str(from_redis)
        counts = count_reads(await request_in_thread(f"{node.url}/metrics"))
        assert counts.keys() >= set(itertools.product(("conversation", "facts"), ("redis", "primary")))
