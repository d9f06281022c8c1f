"""The recall model on real nodes. These tests need MiniLM from the hub."""

import json
import os
import re
import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from urllib.parse import urlencode

import pytest

from engram.events import RECALL_VECTOR_BYTES
from engram.inference.builtin_embedder import MODEL as BUILTIN
from engram.inference.pretrained.sentence_model import MINILM_NAME
from tests.cluster import waiting
from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.deadlines import DEADLINE_S, EMBEDDED_S_MAX, wait_until
from tests.fake_note_taker import FakeNoteTaker
from tests.inference.pretrained.hub import minilm
from tests.inference.pretrained.tiny import write_model
from tests.node.frontends.test_frontends import FRONTENDS, Client, client_per_frontend, frontend_pids
from tests.server_process import ServerProcess, find_free_port, local_node_environ

pytestmark = [pytest.mark.node, pytest.mark.timeout(600), pytest.mark.long]

PENDING = "engram_recall_vectors_pending"
AUTO = {"ENGRAM_RECALL_MODEL": "auto", "SUMMARIZER": "off"} | {
    name: value for name, value in os.environ.items() if name.startswith("HF_")
}
NOW = "2027-01-01T00:00:00Z"

FACT = "I sprained my ankle on the stairs and can hardly put weight on it."
QUESTION = "Should I sign up for the marathon?"
THINGS = ["shelf", "kettle", "fence", "printer", "curtain", "invoice", "drawer", "mailbox", "ladder", "carpet"]
DEEDS = ["painted", "measured", "ordered", "returned", "cleaned", "moved", "labelled", "borrowed", "insured", "sold"]
CHORES = [
    f"I {deed} the {thing} from the old office, and wrote down for the neighbours what that cost and where the receipt is kept."
    for thing in THINGS
    for deed in DEEDS
]


@pytest.fixture(scope="module")
def model() -> None:
    minilm()


def call(node: ServerProcess, method: str, path: str, body: object = None):
    with closing(Client(node.port)) as client:
        response = client.request(method, path, body)
    assert response.status < 300, response.body
    return json.loads(response.body) if response.body.startswith(b"{") and "export" not in path else response.body


def build_batch(user: str, texts) -> dict:
    messages = [{"id": f"m{number}", "role": "user", "content": text} for number, text in enumerate(texts)]
    return {"messages": messages, "session": {"user_id": user}}


def write(node: ServerProcess, session: str, texts, user: str = "ann") -> None:
    call(node, "POST", f"/sessions/{session}/messages", build_batch(user, texts))


def count_pending(node: ServerProcess) -> int:
    return int(float(re.search(rf"^{PENDING} (\S+)", call(node, "GET", "/metrics").decode(), re.MULTILINE)[1]))


def settle(node: ServerProcess) -> None:
    wait_until(lambda: not count_pending(node), lambda: node.log, within_s=EMBEDDED_S_MAX)


def build_path(query: str = QUESTION, user: str = "ann", **options) -> str:
    return "/context?" + urlencode(
        {
            "user_id": user,
            "query": query,
            "explain": "true",
            "now": NOW,
            "max_tokens": 300,
            "recall": "broad",
            "today": "true",
        }
        | options
    )


def read(node: ServerProcess, *arguments, **options) -> dict:
    return call(node, "GET", build_path(*arguments, **options))


def get_models(context: dict, kind: str = "messages") -> set[str]:
    return set(context["explain"]["vectors"].get(kind, ()))


def get_scores(context: dict) -> tuple:
    return (
        context["context"],
        [each["search"] for each in context["explain"]["candidates"]],
        context["explain"]["vectors"],
    )


def list_vectors(node: ServerProcess, condition: str = "true") -> list[bytes]:
    with closing(sqlite3.connect(node.data / "projections.db")) as connection:
        return [
            row[0]
            for row in connection.execute(f"SELECT vectors FROM recall_vectors WHERE session_key > 0 AND {condition}")
        ]


def find_on_disk(node: ServerProcess, vectors) -> list[Path]:
    """A piece is enough: a row may be split between pages."""
    return [path for path in node.data.rglob("*.db*") if any(each[100:140] in path.read_bytes() for each in vectors)]


def run_command(node: ServerProcess, *arguments: str, data: Path | None = None, **environ: str) -> None:
    settings = local_node_environ() | {"ENGRAM_RECALL_MODEL": "", "ENGRAM_DATA_DIR": str(data or node.data)} | environ
    subprocess.run([sys.executable, "-m", "engram", *arguments], env=settings, check=True, capture_output=True)


@pytest.fixture
def node(tmp_path: Path, model: None):
    with ServerProcess(tmp_path, find_free_port(), AUTO) as node:
        write(node, "past", [*CHORES[:50], FACT, *CHORES[50:]])
        yield node


def test_a_small_team_or_a_small_member_leaves_the_others_model_on(node: ServerProcess) -> None:
    write(node, "team", [f"Task {number} is done." for number in range(80)], user="apollo")
    settle(node)

    for user, team in (("ann", "apollo"), ("apollo", "ann")):
        prompt = read(node, user=user, prompt="openai", shared=team, max_tokens=900)
        assert any("MiniLM" in name for name in get_models(prompt))
        assert FACT in prompt["context"]


def test_a_new_folder_ranks_only_broad_english_contexts_of_long_histories_by_it(node: ServerProcess) -> None:
    assert count_pending(node) > len(CHORES) // 2
    write(node, "short", [FACT], user="bob")
    search = {"query": QUESTION, "user_id": "ann", "now": NOW}
    early, hits = read(node), call(node, "POST", "/search", search)["results"]
    settle(node)
    context = read(node)

    assert (get_models(early), get_models(context)) == ({BUILTIN}, {MINILM_NAME})
    assert FACT in context["context"]
    assert not early.get("degraded")
    assert get_scores(read(node, as_of=early["index"])) == get_scores(early)
    assert call(node, "POST", "/search", search)["results"] == hits
    others = read(node, recall="strict"), read(node, "Soll ich mich für den Marathon anmelden?"), read(node, user="bob")
    assert list(map(get_models, others)) == [{BUILTIN}] * 3
    assert len(list_vectors(node)) == 1 + len(CHORES)
    assert b"RecallVectorsAdded" not in call(node, "GET", "/export")
    assert "RecallVectorsAdded" not in str(call(node, "GET", "/sessions/past/history?include=refused&order=desc"))


def test_a_long_answer_gets_one_vector_and_its_end_is_found_by_its_words(node: ServerProcess) -> None:
    text = " ".join(CHORES[:14])
    messages = [
        {"role": "user", "content": text},
        {"role": "assistant", "content": f"{text} The locksmith is called Okonkwo."},
    ]

    call(node, "POST", "/sessions/long/messages", {"messages": messages, "session": {"user_id": "ann"}})
    settle(node)

    vectors = list_vectors(node, "session_key = (SELECT session_key FROM sessions WHERE session_id = 'long')")
    assert [len(each) // RECALL_VECTOR_BYTES for each in vectors] == [3, 1]
    context = read(node, "Who is the locksmith?", max_tokens=2000)
    assert get_models(context) == {MINILM_NAME}
    assert "Okonkwo" in context["context"]


def test_many_short_messages_are_too_large_to_be_shown_whole_although_their_texts_are_not(node: ServerProcess) -> None:
    for number in range(2):
        write(
            node,
            f"brief-{number}",
            [f"I {deed} the {thing} on day {number}." for thing in THINGS for deed in DEEDS],
            user="bob",
        )
    settle(node)

    assert get_models(read(node, user="bob")) == {MINILM_NAME}


def test_a_new_message_and_one_in_another_language_are_found_by_their_built_in_vectors(node: ServerProcess) -> None:
    write(node, "german", ["Meine Katze frisst die Blätter von allen Pflanzen in der Wohnung."])
    settle(node)

    write(node, "new", ["We adopted a puppy."])
    context = read(node, "dog")
    settle(node)

    assert "puppy" in context["context"]
    assert get_scores(read(node, "dog", as_of=context["index"])) == get_scores(context)
    assert get_models(foreign := read(node, "What does my cat eat?")) == {BUILTIN, MINILM_NAME}
    assert "Katze" in foreign["context"]


def test_vectors_are_erased_with_their_text_and_the_rest_survives_backup_and_rebuild(
    node: ServerProcess, tmp_path: Path
) -> None:
    settle(node)
    of_fact, of_all = list_vectors(node, "number = 50"), list_vectors(node)
    assert find_on_disk(node, of_fact)

    call(node, "DELETE", "/sessions/past/messages/m50")
    assert find_on_disk(node, of_fact) == []
    context = read(node)
    run_command(node, "backup", str(tmp_path / "backup"), "--url", node.url)
    run_command(node, "verify", "--url", node.url)
    call(node, "DELETE", "/users/ann")
    assert find_on_disk(node, of_all) == []

    run_command(node, "restore", str(tmp_path / "backup"), data=tmp_path / "restored" / "data")
    with ServerProcess(tmp_path / "restored", find_free_port(), AUTO) as restored:
        assert get_scores(read(restored)) == get_scores(context)
        assert get_models(context) == {MINILM_NAME}


def test_files_and_notes_get_vectors_and_a_replaced_file_keeps_them_for_the_past(tmp_path: Path, model: None) -> None:
    manual = "".join(f"# Task {number}\n{' '.join(CHORES[number::20])}\n" for number in range(20))
    with FakeNoteTaker() as taker, ServerProcess(tmp_path, find_free_port(), AUTO | taker.environment) as node:
        call(node, "PUT", "/files/a.md?user_id=ann", f"{manual}# Health\n{FACT}")
        call(node, "PUT", "/files/small.md?agent_id=bot", "The office is closed on Sundays.")
        write(node, "noted", ["[likes] I like long runs"])
        wait_until(lambda: len(list_vectors(node, "name <> ''")) == 2, within_s=EMBEDDED_S_MAX)
        settle(node)
        context, old = read(node, max_tokens=900), list_vectors(node, "name <> ''")

        call(node, "PUT", "/files/a.md?user_id=ann", manual)
        settle(node)

        assert get_models(context, "files") == get_models(context) == {MINILM_NAME}
        assert get_models(read(node, agent_id="bot"), "files") == {BUILTIN, MINILM_NAME}
        assert get_scores(read(node, max_tokens=900, as_of=context["index"])) == get_scores(context)
        call(node, "DELETE", "/files/a.md?user_id=ann")
        call(node, "DELETE", "/sessions/noted/messages/m0")
        assert find_on_disk(node, old) == []


def test_an_existing_folder_is_off_until_one_start_turns_it_on_and_off_holds(tmp_path: Path, model: None) -> None:
    def serve(choice: str) -> set[str]:
        with ServerProcess(tmp_path, find_free_port(), AUTO | {"ENGRAM_RECALL_MODEL": choice}) as node:
            write(node, "past", CHORES)
            settle(node)
            return get_models(read(node))

    serve("off")
    (tmp_path / "data" / "models.json").unlink()  # as a released version leaves it

    models = list(map(serve, ["auto", "minilm", "auto", "off", "auto"]))

    assert models == [{BUILTIN}, {MINILM_NAME}, {MINILM_NAME}, {BUILTIN}, {BUILTIN}]


def test_a_node_without_the_model_is_degraded_only_where_the_log_has_its_vectors(
    node: ServerProcess, tmp_path: Path
) -> None:
    settle(node)
    node.end()

    with ServerProcess(
        tmp_path, find_free_port(), AUTO | {"HF_HOME": str(tmp_path / "hub"), "HF_HUB_OFFLINE": "1"}
    ) as offline:
        context, strict = read(offline), read(offline, recall="strict")

    assert (context["degraded"], get_models(context), strict.get("degraded", False)) == (True, {BUILTIN}, False)


def test_offline_a_node_works_as_without_it_and_says_so_once(tmp_path: Path) -> None:
    with ServerProcess(
        tmp_path, find_free_port(), AUTO | {"HF_HOME": str(tmp_path / "hub"), "HF_HUB_OFFLINE": "1"}
    ) as node:
        for session in ("first", "second"):
            write(node, session, CHORES)
            settle(node)

        assert not read(node).get("degraded")
        assert node.log.count("ranked by the built-in vectors") == 1
        assert "cannot be downloaded" in str(call(node, "GET", "/ready"))


@pytest.mark.parametrize("is_temporary", [False, True])
def test_only_a_folder_that_lasts_gets_it_unasked(tmp_path: Path, *, is_temporary: bool) -> None:
    environ = AUTO | ({"TEMPORARY_ENGRAM_FOLDER": str(tmp_path / "data")} if is_temporary else {})
    with ServerProcess(tmp_path, find_free_port(), environ) as node:
        assert ("recall_model" in str(call(node, "GET", "/ready"))) != is_temporary


def test_a_folder_remembers_its_embedder_and_a_bare_reembed_returns_to_the_built_in_one(tmp_path: Path) -> None:
    def serve(environ: dict[str, str]) -> str:
        with ServerProcess(tmp_path, find_free_port(), environ) as node:
            write(node, "s", ["I like tea."])
            wait_until(lambda: call(node, "GET", "/sessions/s/messages")["messages"][0]["embedding"] == "done")
            return call(node, "GET", "/admin/reembed")["model"]

    named = serve({"ENGRAM_EMBEDDER_MODEL": write_model(tmp_path / "model")})
    remembered = serve({})
    run_command(ServerProcess(tmp_path, 0), "reembed")

    assert named == remembered != BUILTIN == serve({})


@pytest.mark.linux("frontends run only there")
def test_frontends_and_a_replay_give_the_same_context(node: ServerProcess, tmp_path: Path) -> None:
    settle(node)
    context, port = read(node), find_free_port()
    node.stop()

    command = [sys.executable, "-m", "engram", "replay", "--to", str(context["index"]), "--serve", "--port", str(port)]
    # As bare as a node's environment: OPENBLAS_CORETYPE, for one, changes the last digit of a score.
    environ = {"HOME": str(Path.home()), **local_node_environ(), **AUTO}
    with subprocess.Popen([*command, "--data-dir", node.data], env=environ, stderr=subprocess.PIPE) as replay:
        next(line for line in replay.stderr if b"read-only" in line)
        replayed = read(ServerProcess(tmp_path, port))
        replay.terminate()
    with ServerProcess(tmp_path, find_free_port(), AUTO | {"ENGRAM_FRONTS": str(FRONTENDS)}) as fronted:
        wait_until(lambda: len(frontend_pids(fronted)) == FRONTENDS)
        for pid in frontend_pids(fronted):
            assert "MiniLM" in Path(f"/proc/{pid}/maps").read_text(), "it is loaded before the first request"
        with client_per_frontend(fronted) as clients:
            contexts = [json.loads(client.request("GET", build_path()).body) for client in clients]

    assert list(map(get_scores, [replayed, *contexts])) == [get_scores(context)] * (1 + FRONTENDS)


@pytest.mark.drill
async def test_the_next_leader_goes_on_and_all_members_give_the_same_context(tmp_path: Path, model: None) -> None:
    async with Cluster.running(tmp_path, ClusterOptions(heartbeat_ms=100, election_ms=1000, environ=AUTO)) as cluster:
        await cluster.post_to_leader("/sessions/past/messages", build_batch("ann", [*CHORES[:50], FACT, *CHORES[50:]]))
        leader = await cluster.find_leader()

        async def has_begun() -> bool:
            return bool(list_vectors(cluster.nodes[leader]))

        await waiting.wait_until(has_begun, "the leader has recorded vectors", within_s=EMBEDDED_S_MAX)
        await cluster.nodes[leader].kill_now()
        await cluster.find_leader(others := set(cluster.ports) - {leader})
        await cluster.post_to_leader("/sessions/later/messages", build_batch("ann", ["We adopted a puppy."]))

        async def is_done() -> bool:
            return all(len(list_vectors(cluster.nodes[each])) == len(CHORES) + 2 for each in others)

        await waiting.wait_until(is_done, "every message has vectors", within_s=EMBEDDED_S_MAX)
        await cluster.launch(leader)
        await cluster.wait_ready([leader])
        index = await cluster.wait_settled(cluster.ports)
        contexts = [
            await cluster.send(each, "GET", build_path(as_of=index), timeout_s=DEADLINE_S) for each in cluster.ports
        ]

    first, *rest = (get_scores(json.loads(each.body)) for each in contexts)
    assert rest == [first, first]
    assert first[-1] == {"messages": [MINILM_NAME]}


@pytest.mark.usefixtures("model")
@pytest.mark.parametrize("frontends", ["0", pytest.param("1", marks=pytest.mark.linux("frontends run only there"))])
def test_the_model_rests_while_prompts_are_whole_and_has_caught_up_when_it_is_needed(
    tmp_path: Path, frontends: str
) -> None:
    def play(user: str, session: str, text: str, **options) -> dict:
        body = {"role": "user", "content": text, "session": {"user_id": user}}
        call(node, "POST", f"/sessions/{session}/messages", body)
        prompt = call(node, "POST", f"/sessions/{session}/prompt", {"explain": True, **options})
        call(node, "POST", f"/sessions/{session}/messages", {"role": "assistant", "content": "Noted."})
        settle(node)
        return prompt

    def count_added(action) -> int:
        before = len(list_vectors(node))
        action()
        settle(node)
        return len(list_vectors(node)) - before

    settings = AUTO | {"ENGRAM_RECALL_MODEL": "minilm", "ENGRAM_FRONTS": frontends}
    with ServerProcess(tmp_path, find_free_port(), settings) as node:
        wait_until(lambda: node.log.count("a frontend is serving") == int(frontends))
        for user in ("ann", "bob", "cy"):
            write(node, f"{user}-old", [FACT, *CHORES[:70]], user)
            play(user, f"{user}-0", QUESTION)

        assert count_added(lambda: [play("ann", "ann-0", text) for text in CHORES[70:75]]) == 0
        assert count_added(lambda: play("bob", "bob-1", QUESTION, max_tokens=1000)) >= 2
        assert count_added(lambda: play("bob", "bob-0", CHORES[70])) == 2
        assert count_added(lambda: play("cy", "cy-0", CHORES[70])) == 0
        assert count_added(lambda: call(node, "PUT", "/files/a.md?user_id=cy", FACT)) >= 3

        for number in range(1, 100):
            prompt = play("ann", f"ann-{number}", " ".join(f"On day {number}, {text}" for text in CHORES[75:83]))
            if not any(item.get("in_whole_memory") for part in prompt["sections"] for item in part["items"]):
                break
        assert number > 5
        assert get_models(prompt) == {MINILM_NAME}
