"""`engram import` of the chats of groups: their speakers, their links, and the exports of chat services."""

import json
from pathlib import Path

import pytest

from engram.chat_formats.links import read_link
from tests.cli.commands.test_import_foreign import CONTENT, packed
from tests.cli.conftest import Run
from tests.cli.data_folder import DataFolder
from tests.import_export.importers.test_telegram import CHAT
from tests.server_process import ServerProcess, find_free_port

GROUP = "chat_id,id,sender,text,reply_to\ng,1,Ann,I am vegan.,\ng,2,Bob,I love steak.,1\n"


def list_messages(export: str) -> list[tuple[str | None, str | None]]:
    """Return the name and the link of each message in an export."""
    events = [event for line in export.splitlines()[1:-1] for event in json.loads(line)["events"]]
    return [(event.get("name"), read_link(event.get("original"))) for event in events if "role" in event]


def test_the_folder_of_a_telegram_export_is_imported_and_reported(folder: DataFolder, run: Run, tmp_path: Path) -> None:
    (tmp_path / "ChatExport").mkdir()
    (tmp_path / "ChatExport" / "result.json").write_text(json.dumps(CHAT))

    result = run("import", "ChatExport")

    assert "senders that became names: 'Ann' as user (1), 'Bob' as user (1), 'user7' as user (1);" in result.err
    assert "with reply_to: 2 messages; kept, but leading to no earlier message of the same session: 1" in result.err
    assert list_messages(run("export", "-").out) == [("Ann", None), ("Bob", "2"), ("user7", "channel9/2")]


def test_the_report_counts_the_senders_that_it_does_not_list(folder: DataFolder, run: Run, tmp_path: Path) -> None:
    (tmp_path / "a.csv").write_text("sender,text\n" + "".join(f"Ann {number},Hi\n" for number in range(23)))

    assert "'Ann 19' as user (1), and 3 more;" in run("import", "--dry-run", "a.csv").err


@pytest.mark.parametrize("field", ["author", "speaker"])
@pytest.mark.parametrize("is_nested", [False, True])
def test_an_author_is_the_sender_in_a_file_without_another(
    folder: DataFolder, run: Run, tmp_path: Path, field: str, *, is_nested: bool
) -> None:
    log = [{field: "Ann", "text": "Hi"}, {field: "assistant", "text": "Hello"}]
    (tmp_path / "a.json").write_text(json.dumps({"messages": log} if is_nested else log))

    result = run("import", "a.json")

    assert result.code == 0, result.err
    assert list_messages(run("export", "-").out) == [("Ann", None), (None, None)]


@pytest.mark.parametrize(("save", "load"), [("export", "import"), ("backup", "restore")])
def test_names_and_links_survive_a_copy(
    folder: DataFolder, run: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, save: str, load: str
) -> None:
    (tmp_path / "a.csv").write_text(GROUP)
    run("import", "a.csv")
    run(save, "saved")
    monkeypatch.setenv("ENGRAM_DATA_DIR", str(tmp_path / "copy"))

    result = run(load, "saved")

    assert result.code == 0, result.err
    assert list_messages(run("export", "-").out) == [("Ann", None), ("Bob", "1")]


@pytest.mark.node
def test_a_later_import_adds_only_what_is_new_and_may_answer_an_earlier_one(
    folder: DataFolder, run: Run, tmp_path: Path
) -> None:
    (tmp_path / "a.csv").write_text(GROUP)
    (tmp_path / "b.csv").write_text("chat_id,id,sender,text,reply_to\ng,3,Cleo,Me too.,2\ng,4,Cleo,What?,a\tb\n")
    with ServerProcess(tmp_path / "node", find_free_port(), {"SUMMARIZER": "off"}) as node:
        run("import", "--url", node.url, "a.csv", "--role", "*", "user")
        result = run("import", "--url", node.url, "b.csv", "a.csv")
        export = run("export", "--url", node.url, "-").out

    assert "with reply_to: 3 messages; kept, but leading to no earlier message of the same session: 1" in result.err
    assert list_messages(export) == [("Ann", None), ("Bob", "1"), ("Cleo", "2"), ("Cleo", "a\tb")]


SLACK_DAY = json.dumps([{"type": "message", "user": "U1", "text": "Hi", "ts": "1772355600.000100"}]).encode()
DISCORD_CHANNEL = {"guild": {"id": "1"}, "channel": {"id": "2"}, "messages": [{"content": "Hi", "author": {"id": "3"}}]}
DISCORD_CSV = b'AuthorID,Author,Date,Content,Attachments,Reactions\n"3","ann","2026-03-01T10:00:00+01:00","Hi","",""\n'
DISCORD_PACKAGE = b'[{"ID": 1, "Timestamp": "2026-03-01 10:00:00", "Contents": "Hi", "Attachments": ""}]'
WHATSAPP_IOS = "\u200e[01.03.26, 10:00:00] Ann: Hi\r\n".encode()

SERVICES = [
    ("Slack", "2026-03-01.json", SLACK_DAY),
    ("Slack", "history.json", b'{"ok": true, "messages": ' + SLACK_DAY + b"}"),
    ("Slack", "export.zip", packed(channels__json=b'[{"id": "C1"}]', day__json=SLACK_DAY)),
    ("Discord", "general.json", json.dumps(DISCORD_CHANNEL).encode()),
    ("Discord", "general.csv", DISCORD_CSV),
    ("Discord", "general.txt", b"=" * 62 + b"\nGuild: Club\nChannel: general\n"),
    ("Discord", "package.zip", packed(index__json=b'{"2": "general"}', messages__json=DISCORD_PACKAGE)),
    ("Discord", "messages.csv", b"ID,Timestamp,Contents,Attachments\r\n1,2026-03-01 10:00:00,Hi,\r\n"),
    ("WhatsApp", "_chat.txt", WHATSAPP_IOS),
    ("WhatsApp", "chat.zip", packed(_chat__txt=WHATSAPP_IOS, a__jpg=b"\xff\xd8")),
    ("WhatsApp", "us.txt", "3/1/26, 10:00\u202fAM - Ann: Hi\n".encode("utf-8-sig")),
    ("WhatsApp", "es.txt", b"1/3/2026, 10:00 a. m. - Ann: Hola\n"),
    ("WhatsApp", "br.txt", b"01/03/2026 10:00 - Ann: Oi\n"),
    ("WhatsApp", "fi.txt", b"1.3.2026 klo 10.00 - Ann: Hei\n"),
]


@pytest.mark.parametrize(("service", "name", "content"), SERVICES, ids=[name for _, name, _ in SERVICES])
def test_an_export_of_a_chat_service_is_refused_with_what_to_do(
    folder: DataFolder, run: Run, tmp_path: Path, service: str, name: str, content: bytes
) -> None:
    (tmp_path / name).write_bytes(content)

    result = run("import", name)

    assert result.code != 0
    assert f"an export of {service}, which engram does not read: convert it to JSON lines or CSV" in result.err
    assert not folder.path.exists()


@pytest.mark.parametrize(
    ("name", "content", "options"),
    [
        ("discord.csv", DISCORD_CSV, ("--role", "*", "user")),
        ("slack.json", SLACK_DAY.replace(b'"user"', b'"role": "user", "user"'), ()),
        ("titled.csv", b"01/03/2026, 10:00 - Tickets\nrole,text\nuser,Hi\n", ()),
    ],
    ids=["with a role for its authors", "with added roles", "with a date for a title"],
)
def test_a_chat_log_that_resembles_one_is_imported(
    folder: DataFolder, run: Run, tmp_path: Path, name: str, content: bytes, options: tuple[str, ...]
) -> None:
    (tmp_path / name).write_bytes(content)

    assert "1 conversation with 1 message" in run("import", "--dry-run", name, *options).err


@pytest.mark.parametrize(
    "log", [{"conversations__json": CONTENT}, {"log__csv": b"role,text\nuser,Hi"}], ids=["json", "csv"]
)
def test_beside_another_export_it_is_left_out_with_the_advice(
    folder: DataFolder, run: Run, tmp_path: Path, log: dict[str, bytes]
) -> None:
    (tmp_path / "a.zip").write_bytes(packed(_chat__txt=WHATSAPP_IOS, day__json=SLACK_DAY, **log))

    result = run("import", "--dry-run", "a.zip")

    assert "1 conversation with 1 message" in result.err
    assert "left out: 2 other files" in result.err
    assert "left out: a.zip: _chat.txt: this looks like an export of WhatsApp" in result.err
