"""`engram diff --user` and `engram replay --user`."""

import asyncio
import json
from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from engram.events import (
    LEARNED_COLLECTION,
    NOTES_COLLECTION,
    Event,
    FactPinned,
    MessageDeleted,
    RecordDeleted,
    RecordPut,
    SessionCreated,
    SessionDeleted,
    UserForgotten,
    owner_hash,
    user_digest,
)
from engram.files.records import FileContent, build_file_drafts, list_record_names
from engram.session_ids import files_session_id, home_session_id
from tests.cli.conftest import Run
from tests.cli.data_folder import AT_MS, DataFolder, message

pytestmark = pytest.mark.slow

HOME, FILES = home_session_id("ann"), files_session_id("user", "ann")
COMMANDS = [("diff", "--query", "bees"), ("replay", "--to", "7")]
AT = "2023-11-14T22:13:20.000Z"


def created(session_id: str, user_id: str = "ann") -> Event:
    return SessionCreated(session_id=session_id, at_ms=AT_MS, user_id=user_id)


def derived(collection: str, key: str, value: object) -> Event:
    return RecordPut(
        session_id="s1", at_ms=AT_MS, collection=collection, key=key, value=json.dumps(value), message_id="m1",
        source_index=2,
    )  # fmt: skip


def uploaded(name: str, text: str) -> list[Event]:
    content = FileContent(text=text, format="text", size_bytes=len(text), sha256="0" * 64)
    return [
        RecordPut(session_id=FILES, at_ms=AT_MS, collection=draft.collection, key=draft.key, value=draft.value)
        for draft in build_file_drafts(name, content)
    ]


def build_history(text: str = "bees") -> list[list[Event]]:
    """Return the entries 2 to 7, with every kind of Ann's memory; `text` is in each of them."""
    note = {"text": f"Keeps {text}", "kind": "likes", "quote": text}
    statement = json.dumps({"relation": "keeps", "object": text})
    return [
        [created("s1"), *message("s1", "m1", f"I keep {text}")],
        [created("s2", "bob"), *message("s2", "m1", "Bob fears bees")],
        [created(HOME), FactPinned(session_id=HOME, at_ms=AT_MS, fact_id="f1", text=f"Likes {text}", tokens=3)],
        [derived(NOTES_COLLECTION, "n1", note), derived(LEARNED_COLLECTION, "m1", {})],
        [RecordPut(session_id=HOME, at_ms=AT_MS, collection="knowledge", key="k1", value=statement)],
        [created(FILES), *uploaded("hive.txt", f"On {text}")],
    ]


def write(folder: DataFolder, entries: Sequence[Sequence[Event]]) -> None:
    asyncio.run(folder.write(entries))


def test_diff_lists_every_kind_of_a_users_memory_in_log_order(folder: DataFolder, run: Run) -> None:
    write(folder, build_history())

    result = run("diff", "--user", "ann")

    assert result.out.splitlines() == [
        f"user ann, from entry 0 to entry 7 ({AT})",
        "+        2 message m1 user of session s1: I keep bees",
        "+        4 fact f1: Likes bees",
        "+        5 note n1 from message m1 of session s1: Keeps bees",
        "+        6 statement k1: keeps bees",
        "+        7 file hive.txt: text, 7 bytes",
        "new sessions: s1",
    ]


def test_diff_shows_the_texts_that_came_and_went(folder: DataFolder, run: Run) -> None:
    write(folder, [*build_history(), uploaded("hive.txt", "No more bees")])

    result = run("diff", "--user", "ann", "--from", "7", "--query", "bees in hive.txt")

    assert result.out.splitlines()[1:] == [
        "+        8 file hive.txt: text, 12 bytes (entry 7 had: text, 7 bytes)",
        "context for 'bees in hive.txt':",
        "+        8 files: hive.txt: No more bees",
        "-        7 files: hive.txt: On bees",
    ]


def test_diff_says_that_nothing_changed_for_this_user(folder: DataFolder, run: Run) -> None:
    write(folder, build_history())

    result = run("diff", "--user", "bob", "--from", "3", "--query", "bees")

    assert result.out.splitlines()[1:] == ["nothing changed", "context for 'bees':", "nothing came or went"]


def test_replay_prints_every_kind_of_a_users_memory(folder: DataFolder, run: Run) -> None:
    write(folder, [*build_history(), uploaded("hive.txt", "No more bees")])

    result = run("replay", "--to", "7", "--user", "ann")

    assert result.out.replace(f" {AT}", "").splitlines()[1:] == [
        "user ann: 1 session",
        "       4 fact f1: Likes bees",
        "       5 note n1 from message m1 of session s1: Keeps bees",
        "       6 statement k1: keeps bees",
        "       7 file hive.txt: text, 7 bytes: On bees",
        "",
        "session s1: user ann, made",
        "1 message, 0 facts, 9 tokens, 2 other items",
        "       2 user m1: I keep bees",
    ]


def test_replay_prints_a_user_as_json(folder: DataFolder, run: Run) -> None:
    write(folder, [*build_history(), [created("s3")]])

    state = json.loads(run("replay", "--to", "8", "--user", "ann", "--json").out)

    assert [fact["fact"] for fact in state["facts"]] == ["Likes bees"]
    assert [(each["kind"], each["file_text"]) for each in state["records"]] == [
        ("note", None), ("statement", None), ("file", "On bees"),
    ]  # fmt: skip
    assert [(each["session"]["session_id"], len(each["messages"])) for each in state["sessions"]] == [
        ("s1", 1),
        ("s3", 0),
    ]


@pytest.mark.parametrize("argv", COMMANDS, ids=lambda argv: argv[0])
def test_stored_text_cannot_steer_the_terminal(folder: DataFolder, run: Run, argv: Sequence[str]) -> None:
    write(folder, build_history("bees\x1b[2J\x9b\u202e\x07\nforged"))

    lines = run(*argv, "--user", "ann").out.split("\n")

    assert sum("forged" in line for line in lines) >= 4
    assert [line for line in lines if not line.isprintable() or line.startswith("forged")] == []


@pytest.mark.parametrize("argv", [*COMMANDS, ("diff", "--to", "7", "--query", "bees")], ids=" ".join)
def test_deleted_text_does_not_reappear_before_it_is_erased(folder: DataFolder, run: Run, argv: Sequence[str]) -> None:
    file_deletion = [RecordDeleted(session_id=FILES, at_ms=AT_MS, name=name) for name in list_record_names("hive.txt")]
    deletions = [
        [MessageDeleted(session_id="s1", at_ms=AT_MS, message_id="m1")],
        [SessionDeleted(session_id=HOME, at_ms=AT_MS)],
        file_deletion,
    ]
    write(folder, [*build_history("secret bees"), *deletions])

    result = run(*argv, "--user", "ann", "--json")

    assert (result.code, "secret" in result.out, "hive" in result.out) == (0, False, False)


def test_diff_lists_deletions_without_what_they_deleted(folder: DataFolder, run: Run) -> None:
    file_deletion = [RecordDeleted(session_id=FILES, at_ms=AT_MS, name=name) for name in list_record_names("hive.txt")]
    session_deletion = SessionDeleted(session_id="s1", at_ms=AT_MS, user_digest=user_digest("default", "ann"))
    write(folder, [*build_history(), file_deletion, [session_deletion]])

    result = run("diff", "--user", "ann", "--from", "7")

    assert result.out.splitlines()[1:] == ["-        8 file", "-        9 deletion of a session"]


@pytest.mark.parametrize("argv", COMMANDS, ids=lambda argv: argv[0])
def test_forgotten_user_is_unknown_in_the_past(folder: DataFolder, run: Run, argv: Sequence[str]) -> None:
    forgotten = UserForgotten(
        session_id="", at_ms=AT_MS, user_hash=owner_hash("default", "ann"), user_digest=user_digest("default", "ann")
    )
    write(folder, [*build_history(), [forgotten]])

    result = run(*argv, "--user", "ann")

    assert (result.code, result.out) == (1, "")
    assert "engram: user 'ann' is unknown as of log entry" in result.err


@pytest.mark.parametrize("argv", [("diff",), ("replay", "--to", "8")], ids=lambda argv: argv[0])
def test_tenant_has_its_own_user_of_the_same_name(folder: DataFolder, run: Run, argv: Sequence[str]) -> None:
    other = [replace(event, tenant="acme") for event in (created("s1"), *message("s1", "m1", "I sell anvils"))]
    write(folder, [*build_history(), other])

    result = run(*argv, "--user", "ann", "--tenant", "acme")

    assert ("anvils" in result.out, "bees" in result.out) == (True, False)


@pytest.mark.parametrize(
    ("argv", "complaint"),
    [
        (["diff", "--user", "ann", "--session", "s1"], "--session: not allowed with argument --user"),
        (["replay", "--to", "2", "--user", "ann", "--namespace", "a"], "--namespace: not allowed with argument --user"),
        (["replay", "--to", "2", "--user", "ann", "--serve"], "--serve prints nothing: leave --user"),
        (["diff", "--user", ""], "--user has 0 characters"),
        (["replay", "--to", "2", "--user", ""], "--user has 0 characters"),
        (["replay", "--to", "2", "--user", "bob"], "user 'bob' is unknown as of log entry 2: it did not exist yet"),
    ],
)
def test_wrong_input_is_refused(folder: DataFolder, run: Run, argv: list[str], complaint: str) -> None:
    write(folder, build_history())

    result = run(*argv)

    assert (result.code > 0, result.out, complaint in result.err) == (True, "", True)
