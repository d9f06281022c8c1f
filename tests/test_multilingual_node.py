"""The multilingual recall model on real nodes. These tests need both recall models from the hub."""

import socket
from pathlib import Path

import pytest
from huggingface_hub.constants import HF_HUB_CACHE

from engram.inference.builtin_embedder import MODEL as BUILTIN
from engram.inference.pretrained.sentence_model import MINILM, MINILM_NAME, MULTILINGUAL
from tests.deadlines import EMBEDDED_S_MAX, wait_until
from tests.default_node import prepare_default_environ
from tests.inference.pretrained.hub import require_model
from tests.server_process import ServerProcess, find_free_port
from tests.test_recall_model_node import (
    AUTO,
    CHORES,
    call,
    find_on_disk,
    get_models,
    get_scores,
    list_vectors,
    read,
    run_command,
    settle,
    write,
)

pytestmark = [pytest.mark.node, pytest.mark.timeout(600), pytest.mark.long]

MULTILINGUAL_NAME = "paraphrase-multilingual-MiniLM-L12-v2"

FACT = "Me torcí el tobillo corriendo y apenas puedo caminar."
QUESTION = "¿Debería apuntarme a la maratón?"
TASKS = [
    f"Ayer {deed} {thing} de la antigua oficina, y anoté para los vecinos cuánto costó y dónde se guarda el recibo."
    for thing in (
        "la estantería",
        "la tetera",
        "la valla",
        "la impresora",
        "la cortina",
        "el cajón",
        "el buzón",
        "la alfombra",
    )
    for deed in ("pinté", "medí", "pedí", "devolví", "limpié", "moví", "aseguré", "vendí")
]

NORMAL_PRIORITY = "import os; os.nice = lambda increment: 0\n"
"""At its low priority, this model would take minutes beside other tests."""


@pytest.fixture
def environ(tmp_path: Path) -> dict[str, str]:
    environ = AUTO | prepare_default_environ(tmp_path, frontends=0)
    with (tmp_path / "sitecustomize.py").open("a") as file:
        file.write(NORMAL_PRIORITY)
    return environ


def test_each_owner_of_a_new_folder_gets_the_model_of_their_language(tmp_path: Path, environ) -> None:
    require_model(MULTILINGUAL)
    with ServerProcess(tmp_path, find_free_port(), environ) as node:
        write(node, "past", [*TASKS[:30], FACT, *TASKS[30:]])
        early = read(node, QUESTION)
        call(node, "PUT", "/files/salud.md?user_id=ann", FACT.replace("tobillo", "pie"))
        call(node, "PUT", "/files/tasks.md?agent_id=en", "\n\n".join(CHORES))
        call(node, "PUT", "/files/tareas.md?agent_id=es", "\n\n".join(TASKS + TASKS[:20]))
        settle(node)
        context, in_english = read(node, QUESTION), read(node)

        assert get_models(context) == get_models(context, "files") == get_models(in_english) == {MULTILINGUAL_NAME}
        assert FACT in context["context"]
        assert FACT in in_english["context"]
        assert get_models(early) == {BUILTIN}
        assert get_scores(read(node, QUESTION, as_of=early["index"])) == get_scores(early)
        assert get_models(read(node, agent_id="en"), "files") == {BUILTIN, MINILM_NAME}
        assert get_models(read(node, user="bob", agent_id="es"), "files") == {MULTILINGUAL_NAME}

        run_command(node, "backup", str(tmp_path / "backup"), "--url", node.url)
        vectors = list_vectors(node, "name = ''")
        assert len(vectors) == 1 + len(TASKS)
        call(node, "DELETE", "/users/ann")
        assert find_on_disk(node, vectors) == []

    run_command(node, "restore", str(tmp_path / "backup"), data=tmp_path / "restored" / "data")
    with ServerProcess(tmp_path / "restored", find_free_port(), environ) as restored:
        assert get_scores(read(restored, QUESTION)) == get_scores(context)


def test_english_does_not_wait_for_the_download_and_stands_in_if_that_fails(tmp_path: Path, environ) -> None:
    name = f"models--{MINILM.replace('/', '--')}"
    (tmp_path / "hub").mkdir()
    (tmp_path / "hub" / name).symlink_to(Path(HF_HUB_CACHE) / name)
    with socket.create_server(("127.0.0.1", 0)) as silent_hub:
        environ |= {
            "HF_HUB_CACHE": str(tmp_path / "hub"),
            "HF_ENDPOINT": f"http://127.0.0.1:{silent_hub.getsockname()[1]}",
        }
        with ServerProcess(tmp_path, find_free_port(), environ) as node:
            write(node, "mixed", [*TASKS, "We adopted a puppy."])
            wait_until(lambda: "0 of 480 MB" in str(call(node, "GET", "/ready")), within_s=EMBEDDED_S_MAX)
            write(node, "english", CHORES[:70], user="bob")
            wait_until(lambda: len(list_vectors(node)) >= 70, within_s=EMBEDDED_S_MAX)
            silent_hub.close()
            settle(node)

            assert MINILM_NAME in get_models(read(node, "dog"))
            assert not read(node, QUESTION).get("degraded")
            assert "multilingual: cannot be downloaded" in str(call(node, "GET", "/ready"))
