"""`engram import` of exports of other programs, as people have them."""

import gzip
import io
import json
import subprocess
import sys
import tarfile
import zipfile
from collections.abc import Callable
from pathlib import Path

import pytest

from engram.cli import archives
from tests.cli.conftest import Run
from tests.cli.data_folder import DataFolder
from tests.server_process import ServerProcess, find_free_port, local_node_environ

CHATGPT = [
    {
        "id": "c1",
        "title": "Boat",
        "create_time": 1_760_000_000.0,
        "current_node": "n1",
        "mapping": {
            "n1": {
                "parent": None,
                "message": {
                    "id": "m1",
                    "author": {"role": "user"},
                    "create_time": 1_760_000_001.5,
                    "content": {"content_type": "text", "parts": ["How do I tar a boat, Zoë?"]},
                },
            }
        },
    }
]
CONTENT = json.dumps(CHATGPT, ensure_ascii=False).encode()


def packed(**files: bytes) -> bytes:
    """Return an archive; `__` in a name stands for a dot."""
    target = io.BytesIO()
    with zipfile.ZipFile(target, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, data in files.items():
            archive.writestr(name.replace("__", "."), data)
    return target.getvalue()


def bundled(**files: bytes) -> bytes:
    """Return a tar archive; `__` in a name stands for a dot."""
    target = io.BytesIO()
    with tarfile.open(fileobj=target, mode="w") as archive:
        for name, data in files.items():
            member = tarfile.TarInfo(f"export/{name.replace('__', '.')}")
            member.size = len(data)
            archive.addfile(member, io.BytesIO(data))
    return target.getvalue()


SAVED: dict[str, Callable[[], bytes]] = {
    "conversations.json": lambda: CONTENT,
    "chats (1).txt": lambda: b"\xef\xbb\xbf\r\n" + CONTENT,
    "utf16.json": lambda: CONTENT.decode().encode("utf-16"),
    "conversations.json.gz": lambda: gzip.compress(CONTENT),
    "one.json": lambda: CONTENT[1:-1],
    "export.zip": lambda: packed(a__png=b"\x89PNG", conversations__json=CONTENT, user__json=b'{"id": "u"}', empty=b""),
    "again.zip": lambda: packed(export__zip=packed(conversations__json=CONTENT)),
    "packed.zip": lambda: packed(conversations__json__gz=gzip.compress(CONTENT)),
    "export.zip.gz": lambda: gzip.compress(packed(conversations__json=CONTENT)),
    "export.tar": lambda: bundled(a__png=b"\x89PNG", conversations__json=CONTENT, _=b""),
    "export.tgz": lambda: gzip.compress(bundled(conversations__json=CONTENT)),
}


def events(run: Run) -> list[dict[str, object]]:
    return [json.loads(line) for line in run("log", "show", "--text", "--format", "json").out.splitlines()]


@pytest.mark.parametrize("name", SAVED)
def test_an_export_is_imported_however_it_was_saved(folder: DataFolder, run: Run, tmp_path: Path, name: str) -> None:
    (tmp_path / name).write_bytes(SAVED[name]())

    result = run("import", name, "--user", "ann")

    assert result.code == 0, result.err
    assert "1 conversation with 1 message" in result.err
    created, appended = events(run)
    assert (created["session_id"], created["user_id"], created["at_ms"]) == ("c1", "ann", 1_760_000_000_000)
    assert appended["text"] == "How do I tar a boat, Zoë?"
    assert (appended["message_id"], appended["role"], appended["at_ms"]) == ("m1", "user", 1_760_000_001_500)
    assert appended["tokens"] == 10


def test_folder_is_searched_for_exports(folder: DataFolder, run: Run, tmp_path: Path) -> None:
    (tmp_path / "export" / "inner").mkdir(parents=True)
    (tmp_path / "export" / "inner" / "conversations-000.json").write_bytes(CONTENT)
    (tmp_path / "export" / "chat.html").write_text("<html>")

    result = run("import", "--from", "chatgpt", "export")

    assert result.code == 0, result.err
    assert "left out: 1 other file, as export/chat.html" in result.err
    assert [event["type"] for event in events(run)] == ["SessionCreated", "MessageAppended"]


def test_archives_of_one_export_are_imported_together(folder: DataFolder, run: Run, tmp_path: Path) -> None:
    talk = [{"uuid": "c1", "chat_messages": [{"uuid": "m1", "sender": "human", "text": "Hi"}]}]
    (tmp_path / "conversations-000.zip").write_bytes(packed(conversations__json=json.dumps(talk).encode()))
    (tmp_path / "memories-000.zip").write_bytes(packed(memories__json=b'[{"conversations_memory": "Rows."}]'))

    result = run("import", "conversations-000.zip", "memories-000.zip", "--user", "ann")

    assert result.code == 0, result.err
    assert "2 conversations with 1 message and 1 fact" in result.err
    rows = [(event["type"], event["session_id"], event.get("text")) for event in events(run)]
    assert rows[1] == ("MessageAppended", "c1", "Hi")
    assert (rows[3][0], rows[3][2]) == ("FactPinned", "Rows.")
    assert str(rows[3][1]).startswith("claude-memory-")
    assert "ann" not in str(rows[3][1])


@pytest.mark.node
def test_later_export_adds_only_new_messages_to_a_running_node(folder: DataFolder, run: Run, tmp_path: Path) -> None:
    later = json.loads(CONTENT)
    reply = {
        "id": "m2",
        "author": {"role": "assistant"},
        "content": {"content_type": "text", "parts": ["With pine tar"]},
    }
    later[0]["mapping"]["n2"] = {"parent": "n1", "message": reply}
    later[0].update(current_node="n2", title="Renamed since")
    (tmp_path / "a.json").write_bytes(CONTENT)
    (tmp_path / "b.json").write_text(json.dumps(later))
    with ServerProcess(tmp_path / "node", find_free_port(), {"SUMMARIZER": "off"}) as node:
        first, repeated, grown = (run("import", "--url", node.url, name) for name in ("a.json", "a.json", "b.json"))

    assert (first.code, repeated.code, grown.code) == (0, 0, 0), first.err + repeated.err + grown.err
    assert "the export made of a.json: 2 events imported, 0 already here" in first.err
    assert "0 events imported, 2 already here" in repeated.err
    assert "1 event imported, 2 already here" in grown.err


def test_memories_are_read_from_json_lines_and_api_responses(folder: DataFolder, run: Run, tmp_path: Path) -> None:
    memory = {"id": "m1", "memory": "Rows", "user_id": "ben", "created_at": "2026-05-01T09:00:00Z"}
    (tmp_path / "all.json").write_text(json.dumps({"results": [memory, {**memory, "id": "m2"}]}))
    entity = '{"type":"entity","name":"Ann","entityType":"person","observations":["sings"]}'
    (tmp_path / "memory.jsonl").write_text(f"{entity}\n{entity}\n")

    result = run("import", "all.json", "memory.jsonl")

    assert result.code == 0, result.err
    rows = [(str(event["session_id"])[:4], event.get("user_id"), event.get("text")) for event in events(run)]
    assert rows == [
        ("mem0", "ben", None), ("mem0", None, "Rows"), ("mem0", None, "Rows"),
        ("mcp-", None, None), ("mcp-", None, "Ann: sings"), ("mcp-", None, "Ann: sings"),
    ]  # fmt: skip


def test_control_characters_in_archive_names_are_not_printed(folder: DataFolder, run: Run, tmp_path: Path) -> None:
    (tmp_path / "a.zip").write_bytes(packed(**{"\x1b[2J": CONTENT}))

    result = run("import", "--dry-run", "a.zip")

    assert "a.zip: ?[2J is an export of chatgpt" in result.err


def test_dry_run_imports_nothing(folder: DataFolder, run: Run, tmp_path: Path) -> None:
    (tmp_path / "a.json").write_bytes(CONTENT)

    result = run("import", "a.json", "--dry-run")

    assert result.code == 0, result.err
    assert "1 conversation with 1 message" in result.err
    assert not folder.path.exists()


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        (b"", "it is empty"),
        (b"Dear diary", "it begins with 'Dear diary'"),
        (b'[{"text": "Hi"}]', """your own messages can be imported as {"role": "user", "content": "..."}"""),
        (CONTENT[: len(CONTENT) // 2], "it was cut off"),
        (CONTENT.decode().encode("cp1252"), "an older encoding"),
        (packed(conversations__json=CONTENT)[:-30], "is damaged, or was cut off"),
        (bundled(conversations__json=CONTENT)[:700], "is damaged, or was cut off"),
        (packed(notes__txt=b"Dear diary"), "no file in it is an export of chatgpt"),
    ],
)
def test_file_that_is_not_an_export_is_rejected_and_described(
    folder: DataFolder, run: Run, tmp_path: Path, content: bytes, reason: str
) -> None:
    (tmp_path / "mine").write_bytes(content)

    result = run("import", "--from", "chatgpt", "mine")

    assert result.code in {1, 2}
    assert "mine" in result.err.splitlines()[-1]
    assert reason in result.err
    assert not folder.path.exists()


def test_truncated_export_is_detected_without_the_from_option(folder: DataFolder, run: Run, tmp_path: Path) -> None:
    (tmp_path / "a.json").write_bytes(CONTENT[:100])

    result = run("import", "a.json")

    assert result.code == 1
    assert "a.json: it ends too early, after 100 characters: it was cut off" in result.err


@pytest.mark.slow
def test_archives_have_limits(folder: DataFolder, run: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    nested, squeezed = CONTENT, CONTENT
    for _ in range(archives.DEPTH_MAX + 1):
        nested, squeezed = packed(a=nested), gzip.compress(squeezed)
    (tmp_path / "deep.zip").write_bytes(nested)
    (tmp_path / "deep.gz").write_bytes(squeezed)
    (tmp_path / "large.zip").write_bytes(packed(a=b"[" + b" " * 5_000_000 + CONTENT[1:]))

    for name in ("deep.zip", "deep.gz"):
        assert "nested more than" in run("import", "--from", "chatgpt", name).err
    monkeypatch.setattr(archives, "UNPACKED_BYTES_MAX", 4_000_000)
    assert "to unpack, which no export has" in run("import", "--from", "chatgpt", "large.zip").err


def test_options_for_other_programs_are_refused_for_exports_of_engram(
    folder: DataFolder, run: Run, tmp_path: Path
) -> None:
    (tmp_path / "a.jsonl").write_text('{"format":"engram-export"}\n')

    result = run("import", "a.jsonl", "--user", "ann")

    assert result.code == 2
    assert "a.jsonl is none of chatgpt, claude," in result.err


def test_no_temporary_files_are_left(
    folder: DataFolder, run: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "a.json").write_bytes(CONTENT)
    (tmp_path / "scratch").mkdir()
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path / "scratch"))

    assert run("import", "a.json").code == 0
    assert list((tmp_path / "scratch").iterdir()) == []


@pytest.mark.slow
def test_sigterm_leaves_no_temporary_file(tmp_path: Path) -> None:
    messages = (
        {"session_id": f"s{n // 50}", "role": "user", "content": f"Day {n} with sarcoidosis."} for n in range(100_000)
    )
    (tmp_path / "log.jsonl").write_text("\n".join(map(json.dumps, messages)))
    (temporary := tmp_path / "tmp").mkdir()
    command = [sys.executable, "-m", "engram", "import", "log.jsonl", "--user", "ann", "--data-dir", "data"]

    with subprocess.Popen(command, cwd=tmp_path, env=local_node_environ() | {"TMPDIR": str(temporary)}) as process:
        while not any(temporary.rglob("export.jsonl")):
            with pytest.raises(subprocess.TimeoutExpired):
                process.wait(0.02)
        process.terminate()

    assert (process.returncode, list(temporary.iterdir())) == (130, [])


@pytest.mark.parametrize(
    ("top", "encoding", "options", "cause"),
    [
        ("```json", "utf-8", [], "the code fence '```json': remove"),
        ("\n// of May", "utf-8-sig", ["--user", "ann"], "the comment '// of May'"),
        ("# of May", "utf-16", ["--from", "chatgpt"], "the comment '# of May'"),
    ],
)
def test_a_fence_or_comment_above_json_is_named(
    folder: DataFolder, run: Run, tmp_path: Path, top: str, encoding: str, options: list[str], cause: str
) -> None:
    file = tmp_path / "log.json"
    file.write_text(f"{top}\n{CONTENT.decode()}", encoding)

    result = run("import", *options, str(file))

    assert f"log.json: it begins with {cause}" in result.err


def test_json_that_is_nested_too_deeply_is_rejected_with_the_cause(
    folder: DataFolder, run: Run, tmp_path: Path
) -> None:
    nested = "[" * 2000 + "]" * 2000
    (tmp_path / "chat.json").write_text(f'[{{"role": "user", "content": "Hi", "metadata": {{"a": {nested}}}}}]')

    result = run("import", str(tmp_path / "chat.json"))

    assert result.code != 0
    assert "has more than 400 arrays and objects inside one another" in result.err
    assert not folder.path.exists()
