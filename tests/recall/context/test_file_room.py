"""The room that files get from the recall model, on one real node. It needs MiniLM from the hub. The texts are model-written."""

from collections.abc import Iterator

import pytest

from engram.recall.files.relevance import GUESSES_TOKENS_MAX
from tests.inference.pretrained.hub import minilm
from tests.server_process import ServerProcess, find_free_port
from tests.test_recall_model_node import AUTO, CHORES, call, read, settle

pytestmark = [pytest.mark.node, pytest.mark.timeout(600)]

SECRET = "hunter2-Xk9"
FILLER = f"Connect the cable to the rear port, and select the source in the settings. The password is {SECRET}. " * 3
MANUAL = "".join(f"# Port {number}\n{FILLER}\n" for number in range(30))
ANSWER = "Captions display the dialogue of a broadcast as text, for viewers with impaired hearing."
QUESTION = "dad is deaf, can he get subtitles on the telly?"
VAGUE_QUESTION = "dad is deaf, can he get the words along the bottom?"
FOLLOW_UP = "Put that in a poem for children"
UNRELATED = "How long do lentils need to simmer for my soup?"


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    minilm()
    environment = AUTO | {"ENGRAM_RECALL_MODE": "broad"}
    with ServerProcess(tmp_path_factory.mktemp("files"), find_free_port(), environment) as node:
        call(node, "PUT", "/files/tv.md?agent_id=shop", f"{MANUAL}# Captions\n{ANSWER}")
        messages = [{"role": "user", "content": text} for text in CHORES[:50]]
        call(
            node,
            "POST",
            "/sessions/past/messages",
            {"messages": messages, "session": {"user_id": "bob", "agent_id": "shop"}},
        )
        settle(node)
        yield node


def count_tokens(context: dict, name: str = "files") -> int:
    return sum(section["tokens"] for section in context["sections"] if section["name"] == name)


def test_related_files_get_the_room_that_messages_leave(node: ServerProcess) -> None:
    alone, beside = (read(node, QUESTION, user, agent_id="shop", max_tokens=2000) for user in ("ann", "bob"))

    assert ANSWER in alone["context"]
    assert 1800 < count_tokens(alone) <= alone["tokens"] <= 2000
    assert min(count_tokens(beside), count_tokens(beside, "memories")) > 800


def test_unrelated_passages_are_only_reported_and_without_their_secrets(node: ServerProcess) -> None:
    context = read(node, UNRELATED, agent_id="shop", max_tokens=8000)

    assert "Files:" not in context["context"]
    assert [(each["section"], each["reason"]) for each in context["omitted"]] == [("files", "threshold")] * 10
    assert "rear port" in str(context["omitted"])
    assert SECRET not in str(context)


@pytest.mark.parametrize(
    ("user", "question", "text"),
    [("clear", QUESTION, FOLLOW_UP), ("vague", VAGUE_QUESTION, FOLLOW_UP), ("other", QUESTION, UNRELATED)],
)
def test_only_a_follow_up_keeps_the_passages(node: ServerProcess, user: str, question: str, text: str) -> None:
    turns = [("user", question), ("assistant", "Yes."), ("user", text)]
    messages = [{"role": role, "content": content} for role, content in turns]
    call(
        node,
        "POST",
        f"/sessions/{user}/messages",
        {"messages": messages, "session": {"user_id": user, "agent_id": "shop"}},
    )

    prompt = call(node, "POST", f"/sessions/{user}/prompt", {})

    assert (ANSWER in str(prompt["arguments"])) == (text == FOLLOW_UP)
    assert (count_tokens(prompt) > GUESSES_TOKENS_MAX) == (user == "clear")
    assert call(node, "POST", f"/sessions/{user}/prompt?as_of={prompt['index']}", {})["context"] == prompt["context"]
