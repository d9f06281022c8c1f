"""The example for Open WebUI with a real node. The host is a stand-in, with the payloads of version 0.12.4."""

import runpy
import socket
import sys
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest

from tests.api.handlers.test_users import serving
from tests.api.node import running_node
from tests.server_process import PROJECT, find_free_port

pytestmark = pytest.mark.slow

DOG, QUESTION = "My dog is called Biscuit.", "What is my dog called?"


class Host:
    """Open WebUI's chats and the functions that the example imports, and what calls the example."""

    def __init__(self, folder: Path) -> None:
        self.DATA_DIR, self.Chats = folder, self
        self.owners: dict[str, str] = {}
        self.chats: dict[str, dict[str, Any]] = {}
        self.warnings: list[Any] = []
        self.user_fields: dict[str, Any] = {}

    async def get_owner_ids_by_chat_ids(self, ids: list[str]) -> dict[str, str]:
        return {chat: self.owners[chat] for chat in ids if chat in self.owners}

    async def get_messages_map_by_chat_id(self, chat: str) -> Any:
        return self.chats[chat] if chat in self.owners else None

    def get_message_list(self, messages: Any, last: str | None) -> list[Any]:
        return (
            [*self.get_message_list(messages, messages[last]["parentId"]), messages[last]] if last in messages else []
        )

    def get_output_text(self, output: Any) -> str:
        return "".join(item["content"][0]["text"] for item in output or [] if item["type"] == "message")

    def start(self, url: str, timeout_s: float = 60) -> None:
        """Load the example anew, as after a restart."""
        self.example = runpy.run_path(str(PROJECT / "examples" / "open_webui_memory.py"))["call"].__globals__
        self.example.update(URL=url, TIMEOUT_S=timeout_s)
        self.filter = self.example["Filter"]()

    async def emit(self, event: Any) -> None:
        self.warnings.append(event["data"]["content"])

    async def say(
        self, chat: str, text: Any, reply: str = "Noted.", *, user: str = "ann", after: Any = ..., **more: Any
    ) -> Any:
        """Run a turn, and return what the model got. A message's id is its text; a question that exists is regenerated."""
        if ":" not in chat:
            self.owners.setdefault(chat, user)
        messages, question_id = self.chats.setdefault(chat, {}), str(text)[:40]
        parent = next(reversed(messages), None) if after is ... else after
        question = {
            "id": question_id,
            "parentId": parent,
            "role": "user",
            "user_id": user,
            "content": text,
            "timestamp": 1_700_000_000,
        }
        answer_id = reply if reply not in messages else str(uuid4())
        metadata = {
            "chat_id": chat,
            "user_message": messages.setdefault(question_id, question),
            "user_message_id": question_id,
            "message_id": answer_id,
            **more,
        }
        body = {"messages": [{"role": "system", "content": "Be brief."}, {"role": "user", "content": text}]}
        body = await self.filter.inlet(body, {"id": user, **self.user_fields}, metadata, self.emit)
        assert body["messages"][-1]["content"] == text, "the host searches the web for it"
        for _ in ("the question", "a tool's result"):
            body = await self.filter.request(body, metadata)
        output = [
            {"type": "reasoning", "content": [{"text": "Hmm."}]},
            {"type": "message", "content": [{"text": reply}]},
        ]
        messages[answer_id] = {
            "id": answer_id,
            "parentId": question_id,
            "role": "assistant",
            "content": "",
            "output": output,
        }
        await self.filter.outlet({}, {"id": user, **self.user_fields}, metadata, self.emit)
        return body["messages"]

    async def publish(self, name: str, subject: str, actor: str = "admin", **data: str) -> None:
        await self.example["Event"]().event(
            {"event": name, "actor": {"id": actor}, "subject": {"id": subject}, "data": data}
        )

    async def list_stored(self) -> list[str]:
        list_all = self.example["list_all"]
        paths = [f"/sessions/{each['session_id']}/messages" for each in await list_all("/sessions", "sessions")]
        return [message["content"] for path in paths for message in await list_all(path, "messages")]


@pytest.fixture
async def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Host]:
    host = Host(tmp_path)
    for name in ("env", "models.chats", "utils.misc"):
        monkeypatch.setitem(sys.modules, f"open_webui.{name}", host)
    async with running_node(tmp_path) as node, serving(node) as http, http.get("/health") as response:
        host.start(str(response.url.origin()))
        yield host


async def test_the_first_turn_recalls_for_its_own_question_apart_from_the_users_words(host: Host) -> None:
    await host.say("one", [{"type": "text", "text": DOG}, {"type": "image_url", "image_url": {"url": "data:,"}}])

    system, user = await host.say("two", QUESTION, "Biscuit.")

    block, question = user["content"].split("</recalled_memory>\n\n")
    assert (system["content"], question) == ("Be brief.", QUESTION)
    assert (DOG in block, QUESTION in block) == (True, False)
    assert await host.list_stored() == [DOG, "Noted.", QUESTION, "Biscuit."]


async def test_a_short_reply_is_searched_with_the_turns_before_it(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    requests, call = [], host.example["call"]

    async def explain(method: str, path: str, body: Any = None, **query: str) -> Any:
        response = await call(method, path, body | {"explain": True} if path == "/context" else body, **query)
        requests.append(response.get("explain"))
        return response

    monkeypatch.setitem(host.example, "call", explain)
    await host.say("one", "Which food suits my old dog?", "Shall I list some brands?")
    await host.say("one", "ok")

    assert [*filter(None, requests)][-1]["query"] == "Which food suits my old dog?\nShall I list some brands?\nok"


async def test_nothing_is_recalled_or_stored_while_a_user_has_memory_off_nor_afterwards(host: Host) -> None:
    await host.say("one", DOG)
    host.user_fields = {"valves": host.filter.UserValves(memory=False)}
    got = [await host.say("two", QUESTION, "No idea."), await host.say("one", "I am ill.", "Oh.", after=None)]
    host.user_fields = {}

    await host.say("one", "What is a comet?", "Ice.")

    assert "Biscuit" not in str(got)
    assert await host.list_stored() == ["What is a comet?", "Ice."]


async def test_nobody_else_gets_a_users_memory(host: Host) -> None:
    await host.say("one", DOG)
    await host.say("shared", "Hello, Bob.")

    got = [await host.say("of-bob", QUESTION, user="bob"), await host.say("shared", "Hello, Ann.", user="bob")]
    got.append(await host.say("shared", QUESTION))

    assert "Biscuit" not in str(got)
    assert await host.list_stored() == [DOG, "Noted.", "Hello, Bob.", "Noted.", QUESTION, "Noted."]


@pytest.mark.parametrize(
    ("chat", "metadata"),
    [("temporary:1", {}), ("channel:1", {}), ("a", {"internal": True}), ("a", {"automation_id": "1"})],
)
async def test_temporary_chats_channels_and_programs_have_no_memory(host: Host, chat: str, metadata: Any) -> None:
    await host.say("one", DOG)

    assert "Biscuit" not in str(await host.say(chat, QUESTION, **metadata))
    assert (await host.list_stored(), host.warnings) == ([DOG, "Noted."], [])


async def test_memory_follows_regenerations_edits_and_a_return_to_an_old_branch(host: Host) -> None:
    turns = [text for number in range(60) for text in (f"Question {number}", f"Answer {number}")]
    for question, reply in zip(turns[::2], turns[1::2], strict=True):
        await host.say("one", question, reply)

    await host.say("one", turns[-2], "Again.")
    assert await host.list_stored() == [*turns[:-1], "Again."]
    await host.say("one", "Edited.", "Fine.", after=None)
    assert await host.list_stored() == ["Edited.", "Fine."]
    await host.say("one", "Back.", "Welcome.", after="Answer 7")
    assert await host.list_stored() == [*turns[:16], "Back.", "Welcome."]


async def test_what_was_forgotten_on_the_node_is_not_stored_again(host: Host) -> None:
    await host.say("one", DOG)
    await host.example["call"]("DELETE", "/users/ann")

    await host.say("one", "Go on.", "Gladly.")

    assert await host.list_stored() == ["Go on.", "Gladly."]


@pytest.mark.parametrize(
    ("name", "subject", "actor"),
    [("chat.deleted", "one", "admin"), ("chat.deleted_all", "ann", "ann"), ("folder.deleted", "f", "ann"), ("user.deleted", "ann", "admin")],
)  # fmt: skip
async def test_deleted_chats_are_erased_and_no_others(host: Host, name: str, subject: str, actor: str) -> None:
    await host.say("one", DOG)
    await host.say("kept", "Keep me.", user="ann" if name in {"chat.deleted", "folder.deleted"} else "bob")
    del host.owners["one"]

    await host.publish(name, subject, actor)

    assert await host.list_stored() == ["Keep me.", "Noted."]


async def test_deleted_and_changed_messages_are_erased(host: Host) -> None:
    await host.say("one", DOG, "Nice.")
    await host.say("one", "I live in Oslo.", "Cold.")

    host.chats["one"][DOG]["content"] = "I have no dog."
    await host.publish("chat.updated", "one")
    assert await host.list_stored() == ["Nice.", "I live in Oslo.", "Cold."]
    del host.chats["one"]["I live in Oslo."], host.chats["one"]["Cold."]
    await host.publish("message.deleted", "I live in Oslo.", chat_id="one")
    assert await host.list_stored() == ["Nice."]


async def test_turns_and_deletions_wait_for_a_node_that_is_down_and_the_user_is_told_once(host: Host) -> None:
    await host.say("old", "My dog bit the postman.")
    url = host.example["URL"]
    host.start(f"http://127.0.0.1:{find_free_port()}")
    assert len(await host.say("one", DOG)) == 2
    del host.owners["old"]
    with pytest.raises(OSError, match="Cannot connect"):
        await host.publish("chat.deleted", "old")
    host.start(url)

    _, user = await host.say("two", QUESTION, "Biscuit.")

    assert (DOG in user["content"], "postman" in user["content"]) == (True, False)
    assert await host.list_stored() == [DOG, "Noted.", QUESTION, "Biscuit."]
    assert (host.warnings, list(host.example["OUTBOX"].iterdir())) == ([host.example["WARNING"]], [])


async def test_a_node_that_hangs_does_not_hold_up_the_chat(host: Host) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        host.start(f"http://127.0.0.1:{silent.getsockname()[1]}", timeout_s=0.05)

        assert (len(await host.say("one", DOG)), len(host.warnings)) == (2, 1)


async def test_a_host_that_has_changed_is_reported_and_the_chat_goes_on(host: Host) -> None:
    host.example["Chats"] = object()

    assert (len(await host.say("one", DOG)), len(host.warnings)) == (2, 1)


@pytest.mark.usefixtures("host")
def test_without_its_last_line_the_file_is_the_function_that_erases(tmp_path):
    *lines, _ = (PROJECT / "examples" / "open_webui_memory.py").read_text("utf-8").splitlines()
    (tmp_path / "second.py").write_text("\n".join(lines), "utf-8")

    assert runpy.run_path(str(tmp_path / "second.py")).keys() & {"Filter", "Event"} == {"Event"}
