"""Every imported record ends up with the owners that it names, and every skipped one is counted."""

import json
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from engram.events import Event, MessageAppended, SessionCreated
from engram.import_export.export_format import FOREIGN_STORE_ID, ExportHeader, ExportWriter
from engram.import_export.importers import json_stream
from engram.import_export.importers.conversation import id_or_hash
from tests.cli.conftest import Run
from tests.cli.data_folder import DataFolder
from tests.server_process import ServerProcess, find_free_port

pytestmark = pytest.mark.slow

Json = dict[str, Any]


def message(text: str, role: str = "user", **more: object) -> Json:
    return {"role": role, "content": text, **more}


def chatgpt(text: str, **more: object) -> Json:
    node = {"parent": None, "message": {"id": "1", "author": {"role": "user"}, "content": {"parts": [text]}}}
    return {"id": "c", "mapping": {"n": node}, **more}


def claude(text: str, **more: object) -> Json:
    return {"uuid": "c", "chat_messages": [{"uuid": "1", "sender": "human", "text": text}], **more}


RECORDS = {
    "messages": lambda text, **more: message(text, id="1", **more),
    "one session": lambda text, **more: message(text, id="1", session_id="s", **more),
    "conversations": lambda text, **more: {"id": "c", "messages": [message(text)], **more},
    "in a conversation": lambda text, **more: {"id": "c", "messages": [message(text, **more)]},
    "langchain": lambda text, **more: {"type": "human", "data": {"content": text, "additional_kwargs": more}},
    "mem0": lambda text, **more: {"id": "1", "memory": text, **more},
    "zep": lambda text, **more: message(text, uuid="1", thread_id="t", **more),
    "zep facts": lambda text, **more: {"uuid": "1", "fact": text, **more},
    "mcp": lambda text, **more: {"type": "entity", "observations": [text], **more},
    "letta": lambda text, **more: {"agents": [{"id": "a", "messages": [message(text)], **more}], "blocks": []},
    "chatgpt": chatgpt,
    "claude": claude,
}

SPELLINGS: list[tuple[Json, tuple[str | None, str | None]]] = [
    ({"user_id": "ann"}, ("ann", None)),
    ({"userId": "Ann"}, ("Ann", None)),
    ({"UserID": " ann "}, (" ann ", None)),
    ({"user-id": "ann\u00a0lee"}, ("ann\u00a0lee", None)),
    ({"user_id": 0}, ("0", None)),
    ({"user_id": 42.0}, ("42", None)),
    ({"user_id": {"$oid": "65f0"}}, ("65f0", None)),
    ({"user": {"id": 7, "name": "Bo"}}, ("7", None)),
    ({"user": "cy"}, ("cy", None)),
    ({"user_id": None, "metadata": {"userId": "di"}}, ("di", None)),
    ({"metadata": '{"user_id": "ed"}'}, ("ed", None)),
    ({"userId": "flo", "agentId": "cook"}, ("flo", "cook")),
    ({"user_id": "flo", "agent_id": "coach"}, ("flo", "coach")),
]


def texts_by_owners(export: str) -> dict[tuple[str | None, str | None], list[str]]:
    events = [event for line in export.splitlines()[1:-1] for event in json.loads(line)["events"]]
    created = (event for event in events if event["type"] == "SessionCreated")
    owners = {event["session_id"]: (event.get("user_id"), event.get("agent_id")) for event in created}
    texts = defaultdict(list)
    for event in events:
        if event["type"] == "MessageAppended":
            texts[owners[event["session_id"]]].append(event["text"])
    return texts


def imported(run: Run, content: object, *options: str) -> dict[tuple[str | None, str | None], list[str]]:
    Path("a.json").write_text(json.dumps(content))
    result = run("import", "a.json", *options)
    assert result.code == 0, result.err
    return texts_by_owners(run("export", "-").out)


@pytest.mark.slow
@pytest.mark.parametrize("kind", RECORDS)
def test_each_record_goes_to_the_owners_that_it_names(folder: DataFolder, run: Run, kind: str) -> None:
    records = [RECORDS[kind](f"text {n}", **owner) for n, (owner, _) in enumerate(SPELLINGS)]
    options = ["--rename-user", "Ann", "Ann", "--rename-user", " ann ", " ann "] if kind == "one session" else []

    assert imported(run, records, *options) == {owners: [f"text {n}"] for n, (_, owners) in enumerate(SPELLINGS)}


def test_replies_follow_their_user_and_other_messages_without_one_are_nobodys(folder: DataFolder, run: Run) -> None:
    records = [
        message("a", user_id="ann"), message("to a", "assistant"), message("b", user_id="bob"),
        message("to b", "assistant"), message("c"), message("to c", "assistant"),
    ]  # fmt: skip

    assert imported(run, records) == {
        ("ann", None): ["a", "to a"], ("bob", None): ["b", "to b"], (None, None): ["c", "to c"],
    }  # fmt: skip


def test_a_conversation_with_one_user_and_agent_stays_whole(folder: DataFolder, run: Run) -> None:
    messages = [message("a"), message("b", "assistant", agentId="cook"), message("c", userId="ann")]

    assert imported(run, {"messages": messages}) == {("ann", "cook"): ["a", "b", "c"]}


def test_the_user_option_is_for_records_that_name_none(folder: DataFolder, run: Run) -> None:
    records = [message("a", user_id="ann"), message("b", user_id="default"), message("c")]

    assert imported(run, records, "--user", "cy", "--rename-user", "default", "bob") == {
        ("ann", None): ["a"], ("bob", None): ["b"], ("cy", None): ["c"],
    }  # fmt: skip


def test_spellings_of_one_user_are_joined_in_their_order(folder: DataFolder, run: Run) -> None:
    messages = [message("a", user_id="ANN"), message("b", "assistant", user_id="ann"), message("c", user_id="ANN")]

    assert imported(run, {"messages": messages}, "--rename-user", "ANN", "ann") == {("ann", None): ["a", "b", "c"]}


def test_an_owner_may_follow_the_list(folder: DataFolder, run: Run) -> None:
    assert imported(run, {"results": [{"id": "1", "memory": "a"}], "userId": "ann"}) == {("ann", None): ["a"]}


def test_relations_belong_to_the_user_of_the_memories(folder: DataFolder, run: Run) -> None:
    relations = [{"source": "ann", "relationship": "keeps", "target": "bees"}]
    content = {"results": [{"id": "1", "memory": "a", "user_id": "ann"}], "relations": relations}

    assert imported(run, content) == {("ann", None): ["a", "ann keeps bees"]}


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        ([message("a", user_id="x" * 201)], "has 201 characters; it takes 1 to 200"),
        ([message("a", userId="ann\n")], "has the control character U+000A"),
        ([message("a", user_id=["ann", "bob"])], "an id is a string or a whole number"),
        ({"user_id": True, "results": [{"id": "1", "memory": "a"}]}, "user_id is True"),
        ([message("a", user_id="ann", userId="bob")], "names more than one user: 'ann' and 'bob'"),
        ([claude("a", account={"uuid": "u1"}), claude("b", account={"uuid": "u2"})], "--user would give both"),
        ({"results": [{"id": "1", "memory": "a" * 200}], "user_id": "ann"}, "move that before the list"),
    ],
)
def test_a_file_with_unclear_owners_is_refused(
    folder: DataFolder, run: Run, monkeypatch: pytest.MonkeyPatch, content: object, reason: str
) -> None:
    monkeypatch.setattr(json_stream, "LOOKAHEAD_CHARACTERS", 100)
    Path("a.json").write_text(json.dumps(content))

    result = run("import", "a.json", "--user", "cy")

    assert result.code != 0
    assert reason in result.err
    assert not folder.path.exists()


def test_newest_first_list_is_reversed_for_each_user(folder: DataFolder, run: Run) -> None:
    records = [message(f"{user}{n}", userId=user, createdAt=1_700_000_000 + n) for user in "ab" for n in (2, 1)]

    assert imported(run, records) == {("a", None): ["a1", "a2"], ("b", None): ["b1", "b2"]}


def test_an_id_that_is_used_again_loses_no_message(folder: DataFolder, run: Run) -> None:
    assert imported(run, [message("a", id=1), message("b", id=1)]) == {(None, None): ["a", "b"]}


@pytest.mark.parametrize(
    ("content", "summary"),
    [
        ([{"type": "event", "content": "a"}, message("b", " user ")], "1 message\nleft out (1): records"),
        ([None, 3, {}, "text", message("a"), [], {"next": 1, "note": "x"}], "1 message\nleft out (6): records"),
        ([{"messages": [{"type": "event", "content": "a"}, message("b")]}], "1 message\nleft out (1): messages"),
        ({"results": [{"id": "1", "memory": "a"}], "more": [{"b": 1}, {"c": 1}]}, "1 message\nleft out (2): records"),
        ({"results": [{"id": "1", "memory": "a"}], "relations": [{}]}, "1 message\nleft out (1): without text"),
        ({"entities": [{"observations": ["a", 3]}], "relations": []}, "1 message\nleft out (1): observations"),
        ({"entities": [{"observations": ["a"]}, {"name": "b"}], "relations": []}, "1 message\nleft out (1): entities"),
        ({"agents": [{"messages": [message("a")]}], "blocks": [{"id": "b"}]}, "1 message\nleft out (1): blocks"),
        (
            [{"uuid": "1", "fact": "a"}, {"uuid": "2", "fact": "b", "invalidAt": "2026"}],
            "1 message\nleft out (1): facts",
        ),
        (json.dumps([message("a"), message("b")], indent=1), "2 messages\nnothing"),
        (json.dumps(json.dumps({"agents": [{"messages": [message("a")]}], "blocks": []})), "1 message\nnothing"),
        ([json.dumps(message("a")), json.dumps(message("b"))], "2 messages\nnothing"),
    ],
)
def test_each_record_is_imported_or_counted(folder: DataFolder, run: Run, content: object, summary: str) -> None:
    Path("a.json").write_text(json.dumps(content))

    assert f"1 conversation with {summary}" in run("import", "--dry-run", "a.json").err


def test_speaker_name_is_kept_if_the_api_accepts_it(folder: DataFolder, run: Run) -> None:
    imported(run, [message("a", name="Ann\u00a0Lee 👩\u200d🔬")])

    assert "Ann\u00a0Lee 👩\u200d🔬" in run("export", "-").out


@pytest.fixture
def url(folder: DataFolder, tmp_path: Path) -> Iterator[str]:
    with ServerProcess(tmp_path / "node", find_free_port(), {"SUMMARIZER": "off"}) as node:
        yield node.url


def import_into(run: Run, url: str, name: str, content: object, *options: str) -> tuple[int, str]:
    Path(name).write_text(json.dumps(content))
    result = run("import", "--url", url, name, *options)
    return result.code, result.err


@pytest.mark.node
def test_a_session_of_another_user_in_the_node_gets_nothing(run: Run, url: str) -> None:
    for user in ("ann", "bob", "ann", "bob"):
        assert import_into(run, url, "a.json", [message(user, id="1", session_id="s/1", user_id=user)])[0] == 0
    skipping = ("--user", "cy", "--on-conflict", "skip")

    assert import_into(run, url, "a.json", [message("cy", session_id="s/1")], *skipping)[0] == 1
    assert texts_by_owners(run("export", "--url", url, "-").out) == {("ann", None): ["ann"], ("bob", None): ["bob"]}


@pytest.mark.node
def test_messages_imported_by_an_earlier_version_are_not_duplicated(run: Run, url: str) -> None:
    times = {"createdAt": "2026-03-04T09:30:00Z", "updatedAt": "2026-03-05T09:30:00Z"}
    newest_first = [message(text, timestamp=1_700_000_000 - n) for n, text in enumerate(("late", "early"))]
    files = {
        "camel.json": [{"id": "1", "memory": "camel", "userId": "ann", **times}],
        "agent.json": [{"id": "2", "memory": "agent", "user_id": "bob", "agent_id": "cook"}],
        "plain.json": [message("plain", id="3", userId="cy", sessionId="s")],
        "turned.json": newest_first,
        "changed.json": [{"id": "4", "memory": "changed", "user_id": "bob", **times}],
    }
    earlier = [  # as commit 8d94084 stored these files
        ("mem0", None, "mem0", {"1": "camel"}),
        (f"mem0-{id_or_hash('', 'mem0', '', 'bob')}", "bob", "mem0", {"2": "agent", "4": "changed"}),
        (f"messages-{id_or_hash('', 'plain.json')}", None, "messages", {"3": "plain"}),
        (f"messages-{id_or_hash('', 'turned.json')}", None, "messages",
         {id_or_hash("", n, "user", text): text for n, text in enumerate(("late", "early"))}),
    ]  # fmt: skip
    writer = ExportWriter()
    lines = [
        writer.encode_header(
            ExportHeader(
                engram="0", created_at_ms=1, store_id=FOREIGN_STORE_ID, cluster_id="", after=0, session_id=None
            )
        )
    ]
    for index, (session_id, user_id, source, texts) in enumerate(earlier, 1):
        events: list[Event] = [
            SessionCreated(session_id=session_id, at_ms=1, user_id=user_id, metadata={"source": source})
        ]
        events += [
            MessageAppended(session_id=session_id, at_ms=1, message_id=key, role="user", text=text, tokens=1)
            for key, text in texts.items()
        ]
        lines.append(writer.encode_entry(index, events))
    Path("earlier.jsonl").write_bytes(b"".join(lines) + writer.encode_trailer(len(earlier)))
    assert run("import", "--url", url, "earlier.jsonl").code == 0

    results = [import_into(run, url, name, content) for name, content in files.items()]

    assert [code for code, _ in results] == [0] * len(files), results
    assert "to give the messages in session 'mem0' their owners, delete it" in results[0][1]
    assert texts_by_owners(run("export", "--url", url, "-").out) == {
        (None, None): ["camel", "plain", "late", "early"], ("bob", None): ["agent", "changed"],
    }  # fmt: skip


def test_a_reply_to_a_skipped_record_goes_to_its_user(folder: DataFolder, run: Run) -> None:
    records = [
        message("a", user_id="ann"),
        {"type": "event", "text": "b", "user_id": "bob"},
        message("to b", "assistant"),
    ]

    assert imported(run, records, "--replies-in-order") == {("ann", None): ["a"], ("bob", None): ["to b"]}
