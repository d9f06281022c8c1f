"""`engram import` of chat logs as CSV."""

import gzip
import json
from pathlib import Path

import pytest

from tests.cli.commands.test_import_foreign import CONTENT, events, packed
from tests.cli.conftest import Run
from tests.cli.data_folder import DataFolder
from tests.server_process import ServerProcess, find_free_port

HEADER = "Ticket ID;Requester ID;Author type;Body;Created at;Status\n"
LOG = f"Tickets\n{HEADER}7;ann;end-user;Grüß dich;03/04/2026 11:00;open\n".encode("cp1252")
SAVED = {
    "b.csv": b"[Export] " + LOG,
    "a.csv": LOG,
    "a.txt": LOG,
    "a.csv.gz": gzip.compress(LOG),
    "a.zip": packed(a__csv=LOG, b__png=b"\x89PNG"),
}


@pytest.mark.parametrize("name", SAVED)
def test_chat_log_is_detected_and_imported(folder: DataFolder, run: Run, tmp_path: Path, name: str) -> None:
    (tmp_path / name).write_bytes(SAVED[name])
    refused = run("import", name)

    result = run("import", name, "--date-order", "dmy", "--time-zone", "Europe/Berlin")

    assert refused.code != 0
    assert "pass --date-order dmy" in refused.err
    assert result.code == 0, result.err
    assert "is a chat log with text in 'Body', role in 'Author type', session in 'Ticket ID'" in result.err
    assert "its encoding seems to be cp1252" in result.err
    assert "left out (1): lines above the header" in result.err
    created, appended = events(run)
    assert (created["session_id"], created["user_id"], created["metadata"]) == ("7", "ann", {"source": "csv"})
    assert (appended["role"], appended["text"], appended["at_ms"]) == ("user", "Grüß dich", 1_775_206_800_000)


@pytest.mark.node
def test_overlapping_logs_add_only_new_messages(folder: DataFolder, run: Run, tmp_path: Path) -> None:
    (tmp_path / "a.csv").write_text(f"{HEADER}7;ann;user;Old;2026-01-01;open\n8;ben;user;Hi;2026-01-02;open\n")
    (tmp_path / "b.csv").write_text(
        f"{HEADER}7;ann;agent;New;2026-01-03;open\n7;ann;user;Old;2026-01-01;solved\n8;ben;user;Hi;2026-01-02;solved\n"
    )
    with ServerProcess(tmp_path / "node", find_free_port(), {"SUMMARIZER": "off"}) as node:
        results = [run("import", "--url", node.url, name) for name in ("a.csv", "a.csv", "b.csv")]
        export = run("export", "--url", node.url, "-").out

    assert [result.code for result in results] == [0, 0, 0], [result.err for result in results]
    stored = [event for line in export.splitlines()[1:-1] for event in json.loads(line)["events"]]
    assert [event["text"] for event in stored if event["type"] == "MessageAppended"] == ["Old", "Hi", "New"]


NUMBERED = {
    "jan.csv": "1,Hi,2026-01-01 10:00\n2,Rent,2026-01-01 10:01\n",
    "feb.csv": "1,Hi,2026-02-01 10:00\n2,Pets,2026-02-01 10:01\n",
}


def write_numbered_logs(folder: Path) -> None:
    for name, rows in {**NUMBERED, "both.csv": "".join(NUMBERED.values())}.items():
        lines = [f"7,ann,user,{row}\n" for row in rows.splitlines()]
        (folder / name).write_text("ticket_id,user_id,role,id,text,created_at\n" + "".join(lines))


@pytest.mark.node
@pytest.mark.parametrize("names", ["jan feb feb jan both", "feb both jan", "both feb jan"])
def test_logs_whose_ids_start_again_add_each_message_once(
    folder: DataFolder, run: Run, tmp_path: Path, names: str
) -> None:
    write_numbered_logs(tmp_path)
    with ServerProcess(tmp_path / "node", find_free_port(), {"SUMMARIZER": "off"}) as node:
        results = [run("import", "--url", node.url, f"{name}.csv") for name in names.split()]
        export = run("export", "--url", node.url, "-").out

    assert not any(result.code for result in results), [result.err for result in results]
    stored = [event for line in export.splitlines()[1:-1] for event in json.loads(line)["events"]]
    assert sorted(event["text"] for event in stored if "role" in event) == ["Hi", "Hi", "Pets", "Rent"]


def test_logs_whose_ids_start_again_give_each_message_one_id_in_one_import(
    folder: DataFolder, run: Run, tmp_path: Path
) -> None:
    write_numbered_logs(tmp_path)

    run("import", "feb.csv", "jan.csv", "both.csv")

    messages = {(event["text"], event["message_id"]) for event in events(run) if "role" in event}
    assert sorted(text for text, _ in messages) == ["Hi", "Hi", "Pets", "Rent"]


def test_csv_beside_a_json_export_is_read_only_on_request(folder: DataFolder, run: Run, tmp_path: Path) -> None:
    (tmp_path / "a.zip").write_bytes(packed(attached__csv=b"question,answer\nA,B", conversations__json=CONTENT))

    detected, requested = (run("import", "--dry-run", "a.zip", *more) for more in ((), ("--from", "csv")))

    assert "1 conversation with 1 message" in detected.err
    assert "left out: 1 other file, as attached.csv" in detected.err
    assert "1 conversation with 2 messages" in requested.err


@pytest.mark.parametrize(
    ("options", "cause"),
    [
        ((), "a.csv: none of its first 50 lines is the header of a chat log (line 1 has 'a', 'b')"),
        (("--role", "Sam", "boss"), "--role 'Sam' is 'boss'; it takes"),
        (("--time-zone", "Berlin"), "'Berlin' is not a known time zone"),
        (("--encoding", "base64"), "'base64' is not a known encoding"),
    ],
)
def test_wrong_file_or_option_is_explained(
    folder: DataFolder, run: Run, tmp_path: Path, options: tuple[str, ...], cause: str
) -> None:
    (tmp_path / "a.csv").write_text("a,b\n1,2\n")

    result = run("import", "a.csv", *options)

    assert result.code != 0
    assert cause in result.err


def test_log_with_a_doubtful_owner_stores_nothing_until_options_settle_it(
    folder: DataFolder, run: Run, tmp_path: Path
) -> None:
    (tmp_path / "a.csv").write_text("ticket,user,role,text\n1,,customer,A\n2,ann,customer,B\n,sam,agent,C\n")
    refused = run("import", "a.csv", "--fill-down")
    is_stored = folder.path.exists()

    result = run("import", "a.csv", "--fill-down", "--column", "sender", "user")

    assert "pass --column sender user" in refused.err
    assert not is_stored
    assert "without a user: 1 message" in result.err
    assert [event.get("text") or event.get("user_id") for event in events(run)] == [None, "A", "ann", "B", "C"]


@pytest.mark.parametrize("name", ["desk.jsonl", "desk.csv"])
def test_speakers_are_named_alike_for_json_and_csv(folder: DataFolder, run: Run, tmp_path: Path, name: str) -> None:
    lines = [json.dumps({"sender": speaker, "text": "Hi"}) for speaker in ("Ann", "User")]
    (tmp_path / name).write_text("\n".join(lines) if "json" in name else "sender,text\nAnn,Hi\nUser,Hi")
    refused = run("import", name)

    result = run("import", name, "--role", "Ann", "user", "--role", "User", "assistant")

    assert (refused.code != 0, "pass --role 'ann'" in refused.err.lower()) == (True, True)
    assert "left out" not in result.err
    assert [event["role"] for event in events(run)[1:]] == ["user", "assistant"]
