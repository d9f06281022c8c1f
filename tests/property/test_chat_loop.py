"""Two conversations of a user mix tool calls, edits and regenerations on a real node.

Each prompt is accepted through the real SDKs, has their types, and lacks nothing of its latest turns if the budget is ample. It
only grows within a turn, whatever the other conversation writes meanwhile. Earlier
writes of every kind arrive again at any time, and change nothing.

The same holds on a node with the recall model, frontends and keys, while vectors arrive.
"""

import json
from collections.abc import Iterator
from contextlib import closing
from itertools import count
from random import Random

import httpx2
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from engram.inference.pretrained.sentence_model import MINILM_NAME
from engram_client import ConflictError, Engram, Prompt, Session, User
from tests.chat_apis.rules import drop_cache_markers, sign_prefix
from tests.chat_apis.sdks import Sdks, count_text_tokens
from tests.chat_apis.server import ModelServer
from tests.deadlines import EMBEDDED_S_MAX, wait_until
from tests.default_node import HISTORY, prepare_default_environ
from tests.node.frontends.test_frontends import FRONTENDS, Client, frontend_pids
from tests.node.frontends.test_keyed_frontends import OPERATOR, Node
from tests.server_process import ServerProcess, find_free_port
from tests.test_recall_model_node import get_models, list_vectors

pytestmark = pytest.mark.long

STEPS = 40
AMPLE_TOKENS = 200_000
FORMATS = ("openai", "responses", "anthropic")
ENGLISH_OPENING = "Could you please tell me where it is now, and when they will bring the "
"""The recall model leaves out a question that is mostly ids."""
_numbers = count()
_sent_writes: list[httpx2.Request] = []


def keep_write(request: httpx2.Request) -> None:
    if request.method != "GET" and not request.url.path.endswith(("prompt", "context")):
        _sent_writes.append(request)


@pytest.fixture(scope="module")
def engram(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Engram]:
    with (
        ServerProcess(tmp_path_factory.mktemp("node"), find_free_port()) as node,
        httpx2.Client(event_hooks={"request": [keep_write]}, trust_env=False) as http,
        Engram(node.url, http=http) as client,
    ):
        yield client


@pytest.fixture(scope="module")
def default_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    folder = tmp_path_factory.mktemp("default")
    environ = prepare_default_environ(folder, frontends=FRONTENDS) | {"ENGRAM_OPERATOR_KEY": OPERATOR}
    with ServerProcess(folder, find_free_port(), environ) as server, closing(Client(server.port)) as client:
        wait_until(lambda: len(frontend_pids(server)) == FRONTENDS)
        yield Node(server, client.request("GET", "/health").process)


@pytest.fixture(scope="module")
def sdks() -> Iterator[Sdks]:
    with ModelServer() as server, Sdks(server.url) as clients:
        yield clients


class Chat:
    """One conversation, and what it must hold."""

    def __init__(self, session: Session, random: Random, erasures: list[int], *, is_ranked: bool) -> None:
        self.is_ranked = is_ranked
        """Whether the recall model should rank its prompts, which then say so in `explain`."""
        self.session, self.random, self.erasures = session, random, erasures
        self.erasures_at_question = 0
        self.api = random.choice(FORMATS)
        self.prompt_tokens = random.choice([500, 2_000, 8_000, 8_000, AMPLE_TOKENS])
        self.sent: dict[str, Prompt] = {}
        """The prompts of the last step of the turn, by format."""
        self.opening = [self.write_text("system")] if random.random() < 0.5 else []
        self.turns: list[list[dict]] = []
        self.results: list[dict] = []
        """Of the tools that are running."""
        self.is_answered = True
        session.add_all(self.opening)

    def write_text(self, role: str) -> dict:
        """Return a message whose id begins and ends its text."""
        name = f"m{next(_numbers)}x"
        words = self.random.choice([2, 2, 2, 8, 30, 400])
        english = ENGLISH_OPENING if self.is_ranked and role == "user" else ""
        return {"id": name, "role": role, "content": f"{name} {english}{'parcel ' * words}{name}"}

    def step(self) -> bool:
        """Take the next step, and return whether the model is asked after it."""
        choice = self.random.random()
        if self.turns and choice < 0.12:
            self.rewind()
        elif self.results:
            self.add(self.results)
            self.results = []
        elif self.is_answered or choice > 0.95:  # the call of the model has failed
            self.turns.append([])
            self.sent, self.erasures_at_question = {}, len(self.erasures)
            self.add([self.write_text("user")])
            self.is_answered = False
        elif choice < 0.7:
            self.call_tools()
        else:
            answer = self.write_text("assistant")
            self.add([{**answer, "content": [*self.think(), {"type": "text", "text": answer["content"]}]}])
            self.is_answered = True
        return not (self.results or self.is_answered)

    def add(self, messages: list[dict]) -> None:
        self.session.add_all(messages)
        self.turns[-1] += messages

    def think(self) -> list[dict]:
        """Return Claude's thinking after the last prompt, or none."""
        if self.api != "anthropic" or self.random.random() < 0.3:
            return []
        signature = sign_prefix(self.sent["anthropic"].get("system"), self.sent["anthropic"]["messages"])
        return [{"type": "thinking", "thinking": "", "signature": signature}]

    def call_tools(self) -> None:
        results = [self.write_text("tool") for _ in range(self.random.choice([1, 1, 1, 2, 5, 19, 30]))]
        name = f"m{next(_numbers)}x"
        # Some servers number the calls of each answer anew.
        ids = [f"call_{number}" if self.random.random() < 0.2 else f"{name}_{number}" for number in range(len(results))]
        arguments = {"note": f"{name} {'line ' * self.random.choice([1, 1, 1, 600 // len(ids)])}{name}"}
        if self.api == "openai":
            function = {"name": "track", "arguments": json.dumps(arguments), "parsed_arguments": arguments}
            calls = [{"id": each, "index": 0, "type": "function", "function": function} for each in ids]
            self.add([{"id": name, "role": "assistant", "content": None, "tool_calls": calls}])
            self.results = [{**result, "tool_call_id": each} for each, result in zip(ids, results, strict=True)]
        elif self.api == "responses":
            reasoning = {"type": "reasoning", "id": f"rs_r{name}", "summary": [], "encrypted_content": "c2Vh" * 200}
            fields = {"type": "function_call", "name": "track", "arguments": json.dumps(arguments)}
            self.add([reasoning, {**fields, "id": f"fc_r{name}", "call_id": ids[0]}])
            self.results = [
                {
                    "id": results[0]["id"],
                    "type": "function_call_output",
                    "call_id": ids[0],
                    "output": results[0]["content"],
                }
            ]
        else:
            calls = [{"type": "tool_use", "id": each, "name": "track", "input": arguments} for each in ids]
            self.add([{"id": name, "role": "assistant", "content": [*self.think(), *calls]}])
            blocks = [
                {"type": "tool_result", "tool_use_id": each, "content": result["content"]}
                for each, result in zip(ids, results, strict=True)
            ]
            self.results = [{"id": results[-1]["id"], "role": "user", "content": blocks}]

    def rewind(self) -> None:
        """Regenerate or edit a turn, after an attempt that is refused."""
        position = self.random.randrange(max(len(self.turns) - 3, 0), len(self.turns))
        request = self.turns[position][0]
        with pytest.raises(ConflictError):
            self.session.rewind(request["id"], replacement=[{**request, "content": "edited"}])
        replacement = self.random.choice([None, [self.write_text("user")]])

        result = self.session.rewind(request["id"], replacement=replacement)

        assert result.erased == sum(map(len, self.turns[position:])) - (replacement is None)
        self.turns[position:] = [replacement or [request]]
        self.results, self.is_answered, self.sent = [], False, {}
        self.erasures.append(result.erased)
        self.erasures_at_question = len(self.erasures)
        self.check_messages()

    def check_messages(self) -> None:
        expected = [message["id"] for turn in (self.opening, *self.turns) for message in turn]
        assert [message.id for message in self.session.messages()] == expected

    def check_prompt(self, api: str, sdks: Sdks) -> None:
        prompt = self.session.prompt(
            api, max_tokens=self.prompt_tokens, cache_markers=self.random.choice([None, True]), explain=self.is_ranked
        )

        sdks.send(api, prompt)
        assert count_text_tokens(prompt) <= prompt.context.tokens <= self.prompt_tokens
        assert {self.turns[-1][0]["id"], self.turns[-1][-1]["id"]} <= {
            each.id for each in list_conversation(prompt.context)
        }
        if self.prompt_tokens == AMPLE_TOKENS:
            assert not self.list_incomplete(prompt, [each for turn in self.turns[-2:] for each in turn])
        own_ids = {message["id"] for turn in (self.opening, *self.turns) for message in turn}
        assert {item.id for item in list_conversation(prompt.context) if item.index} <= own_ids
        earlier, self.sent[api] = self.sent.get(api), prompt
        if (
            earlier is not None
            and self.prompt_tokens == AMPLE_TOKENS
            and self.erasures_at_question == len(self.erasures)
        ):
            before, now = (drop_cache_markers(each.get("input") or each["messages"]) for each in (earlier, prompt))
            assert now[: len(before)] == before

    def list_incomplete(self, prompt: Prompt, messages: list[dict]) -> list[str]:
        items = {item.id: item for item in list_conversation(prompt.context)}
        sent = json.dumps(prompt)
        return [
            name
            for name in (
                message["id"] for message in messages if message.get("type") not in {"reasoning", "function_call"}
            )
            if name not in items or items[name].left_out_tokens or sent.count(name) < 2
        ]


def list_conversation(context):
    return next(section.items for section in context.sections if section.name == "conversation")


def start_anew(user: User) -> list[Session]:
    """Return two sessions of a user, after deletions that can arrive again."""
    _sent_writes.clear()
    sessions = [user.session(), user.session(f"tab {next(_numbers)}")]
    sessions[0].clear()
    sessions[1].delete()
    user.forget()
    user.unpin("status")
    user.pin("No parcel is late.", id="status")
    return sessions


def deliver_again(requests: list[httpx2.Request], user: User, chats: list[Chat]) -> None:
    facts = user.facts()

    with httpx2.Client(trust_env=False, verify=False) as http:
        assert {http.send(request).status_code for request in requests} <= {200, 204, 404, 409}

    assert user.facts() == facts
    for chat in chats:
        chat.check_messages()


def play_chats(user: User, sessions: list[Session], random: Random, sdks: Sdks, *, is_ranked: bool = False) -> None:
    erasures: list[int] = []
    chats = [Chat(session, random, erasures, is_ranked=is_ranked) for session in sessions]

    for _ in range(STEPS):
        chat = random.choice(chats)
        if random.random() < 0.1:
            user.pin(f"Parcel {next(_numbers)} is late.")
        if random.random() < 0.03:
            user.pin(f"Parcel {next(_numbers)} is the last.", id="status", replaces="status")
            erasures.append(1)
        if random.random() < 0.3:
            deliver_again(random.sample(_sent_writes, 3), user, chats)
        if chat.step():
            for api in FORMATS:
                chat.check_prompt(api, sdks)


@pytest.mark.slow
@settings(max_examples=max(settings().max_examples // 4, 1))
@given(seed=st.integers(0, 2**32))
def test_each_context_is_valid_and_has_its_own_turn(engram: Engram, sdks: Sdks, seed: int) -> None:
    user = engram.user(f"user {next(_numbers)}")

    play_chats(user, start_anew(user), Random(seed), sdks)


@pytest.mark.node
@pytest.mark.linux("frontends run only there")
@settings(max_examples=max(settings().max_examples // 25, 1))
@given(seed=st.integers(0, 2**32))
def test_the_same_holds_with_the_recall_model_frontends_and_a_key(default_node: Node, sdks: Sdks, seed: int) -> None:
    prompts: list[httpx2.Response] = []

    def keep_prompt(response: httpx2.Response) -> None:
        if response.url.path.endswith("prompt") and response.is_success:
            prompts.append(response)

    server = default_node.server
    user_id = f"user {next(_numbers)}"
    _, key = default_node.make_key(["read", "write", "forget"])
    with (
        httpx2.Client(event_hooks={"request": [keep_write], "response": [keep_prompt]}, trust_env=False) as http,
        Engram(server.url, key=key, http=http) as engram,
    ):
        user = engram.user(user_id)
        sessions = start_anew(user)
        user.session(f"past of {user_id}").add_all(HISTORY)
        of_history = f"session_key IN (SELECT session_key FROM sessions WHERE session_id = 'past of {user_id}')"
        wait_until(lambda: len(list_vectors(server, of_history)) == len(HISTORY), within_s=EMBEDDED_S_MAX)

        play_chats(user, sessions, Random(seed), sdks, is_ranked=True)
        user.forget()  # or the next example would wait for these vectors

    # Later, a busy machine may have left too many of the new messages without vectors.
    assert MINILM_NAME in get_models(prompts[0].json()) or "in_whole_memory" in prompts[0].text
    assert not any(each.json().get("degraded") for each in prompts)
    assert not any(each.headers["X-Request-ID"].startswith(default_node.main_process) for each in prompts)
