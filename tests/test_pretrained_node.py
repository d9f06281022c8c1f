"""A node switches to a pretrained model while serving requests, keeps it, and refuses a different model in its place."""

import asyncio
from pathlib import Path

import pytest

from tests.cluster.waiting import wait_until
from tests.inference.pretrained.tiny import WIDTH, weights, write_model
from tests.server_process import ServerDiedError, ServerProcess, find_free_port
from tests.test_reembed_node import TopHit, get_reembed_status, request_json, search, wait_until_embedded, write

pytestmark = [pytest.mark.node, pytest.mark.long]


async def test_a_node_uses_the_model_in_a_folder(tmp_path: Path) -> None:
    port = find_free_port()
    model_folder = await asyncio.to_thread(write_model, tmp_path / "model")
    other = await asyncio.to_thread(write_model, tmp_path / "other", weights(2))
    named = {"ENGRAM_EMBEDDER_MODEL": model_folder}

    with ServerProcess(tmp_path, port, {**named, "EMBEDDER": "builtin"}):
        await write(port, range(3))
        begun = await request_json(port, "POST", "/admin/reembed", {"embedder": "minilm"})

        async def is_done() -> bool:
            return bool((await get_reembed_status(port))["state"] == "done")

        await wait_until(is_done, "the move is done", within_s=60)
    with ServerProcess(tmp_path, port, named) as server:
        hit = await search(port, 1)
        assert "memory was moved" not in server.log

    assert begun["dimension"] == WIDTH
    assert hit == TopHit("m1", hit.similarity, degraded=False)
    assert hit.similarity is not None
    with pytest.raises(
        ServerDiedError, match=f"the stored vectors are of model {begun['model']} with {WIDTH} .*ENGRAM_EMBEDDER_MODEL"
    ):
        ServerProcess(tmp_path, port, {"ENGRAM_EMBEDDER_MODEL": other}).start()


async def test_vectors_keep_their_prefixes_when_the_model_gets_others(tmp_path: Path) -> None:
    port = find_free_port()
    plain = {"ENGRAM_EMBEDDER_MODEL": await asyncio.to_thread(write_model, tmp_path / "model")}
    with ServerProcess(tmp_path, port, plain):
        await write(port, [0])
        await wait_until_embedded(port, 0)
        before, name = await search(port, 0), (await get_reembed_status(port))["model"]

    with ServerProcess(tmp_path, port, {**plain, "EMBEDDING_QUERY_PREFIX": "query:"}) as server:
        after = await search(port, 0)
        await write(port, [1])
        await wait_until_embedded(port, 1)
        status = await get_reembed_status(port)
        begun = await request_json(port, "POST", "/admin/reembed", {"embedder": "minilm"})
        assert "made with other prefixes" in server.log

    assert after == before
    assert (status["model"], status["others"]) == (name, [])
    assert begun["model"] != name
