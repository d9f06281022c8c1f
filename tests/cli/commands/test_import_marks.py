"""`engram import` of internal, private and forwarded messages, also after 0.8.0 has stored them. The texts are model-written."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.cli.commands.test_import_owners import texts_by_owners
from tests.cli.conftest import Run
from tests.cli.data_folder import DataFolder
from tests.import_export.importers.test_telegram import CHAT, build_account, build_message
from tests.server_process import ServerProcess, find_free_port

DESK = """ticket_id,user_id,role,text,public,private,forwarded_from
1,eva,customer,Dead router,true,,
1,eva,agent,Fraud,false,,
2,eva,customer,Lupus,true,true,
3,eva,customer,I quit,true,,Ruth
4,eva,customer,Thanks,true,,
"""
OUTDATED = "delete them, and import again with --deletions undo: "


@pytest.fixture
def url(folder: DataFolder, tmp_path: Path) -> Iterator[str]:
    with ServerProcess(tmp_path / "node", find_free_port(), {"SUMMARIZER": "off"}) as node:
        yield node.url


def list_texts(run: Run, url: str) -> list[str]:
    return [text for texts in texts_by_owners(run("export", "--url", url, "-").out).values() for text in texts]


def test_the_report_counts_what_is_marked_and_left_out(folder: DataFolder, run: Run) -> None:
    Path("a.csv").write_text(DESK)

    report = run("import", "--dry-run", "a.csv").err

    assert "marked (1): private messages" in report
    assert "marked (1): forwarded messages" in report
    assert "left out (1): internal messages, which 'public' marks as only for staff" in report


@pytest.mark.node
def test_a_repeated_import_of_marked_rows_adds_nothing_and_warns_of_nothing(run: Run, url: str) -> None:
    Path("a.csv").write_text(DESK)

    results = [run("import", "--url", url, "a.csv") for _ in range(2)]

    assert [(each.code, OUTDATED in each.err) for each in results] == [(0, False)] * 2
    assert list_texts(run, url) == ["Dead router", "Lupus", "Forwarded from Ruth:\n> I quit", "Thanks"]


@pytest.mark.node
@pytest.mark.parametrize("has_ids", [False, True])
def test_sessions_that_were_stored_without_their_marks_are_named(run: Run, url: str, *, has_ids: bool) -> None:
    lines = DESK.splitlines(keepends=True)
    log = "".join(f"{number or 'id'},{line}" for number, line in enumerate(lines)) if has_ids else DESK
    Path("a.csv").write_text(log.replace("public,private,forwarded_from", "a,b,c"))  # 0.8.0 knew none of them
    run("import", "--url", url, "a.csv")
    Path("a.csv").write_text(log)

    result = run("import", "--url", url, "a.csv")

    assert result.code == 0, result.err
    assert f"{OUTDATED}'1', '2', '3'\n" in result.err
    assert list_texts(run, url) == ["Dead router", "Fraud", "Lupus", "I quit", "Thanks"]


@pytest.mark.node
@pytest.mark.parametrize(("column", "value"), [("a", "x"), ("id", "1"), ("user_id", "Michał"), ("ticket_id", "Ł1")])
def test_a_file_that_was_stored_with_wrong_letters_is_not_doubled(run: Run, url: str, column: str, value: str) -> None:
    Path("a.csv").write_text(f"{column},ticket,role,text\n{value},7,user,żółtko\n", "cp1250")
    run("import", "--url", url, "--encoding", "cp1252", "a.csv")  # as 0.8.0 read it

    result = run("import", "--url", url, "--encoding", "cp1250", "a.csv")

    assert result.code == 0, result.err
    assert "left out (1): messages that an earlier import stored differently" in result.err
    assert OUTDATED in result.err
    assert list_texts(run, url) == ["¿ó³tko"]


@pytest.mark.node
@pytest.mark.parametrize("typed", [[], [{"type": "input_text", "text": "Listen:"}]])
def test_a_voice_chat_that_was_stored_without_its_transcripts_is_not_doubled(run: Run, url: str, typed) -> None:
    def import_chat(field: str):
        spoken = {"role": "user", "content": [*typed, {"type": "input_audio", field: "My boiler leaks."}]}
        Path("a.json").write_text(json.dumps([{"role": "user", "content": "Hello"}, spoken]))
        return run("import", "--url", url, "--user", "ann", "a.json")

    import_chat("unread")  # as 0.8.0 read it
    before = list_texts(run, url)

    result = import_chat("transcript")

    assert "left out (1): messages that an earlier import stored differently" in result.err
    assert list_texts(run, url) == before


@pytest.mark.node
def test_an_account_adds_to_the_chats_of_its_user_and_not_to_those_of_another(run: Run, url: str) -> None:
    Path("chat.json").write_text(json.dumps({**CHAT, "messages": [build_message(1, "Bob", "Earlier")]}))
    run("import", "--url", url, "--user", "ann", "chat.json")
    for user, account_id in (("ann", 7), ("cleo", 6)):
        Path(user).mkdir()
        Path(user, "result.json").write_text(json.dumps(build_account(account_id)))

    results = [run("import", "--url", url, "--user", user, user) for user in ("ann", "cleo", "ann", "cleo")]

    assert [each.code for each in results] == [0] * 4, [each.err for each in results]
    texts = ["Hi", "Rain?", "No.", "[poll] Eat what?\n- Soup (votes: 2)"]
    assert texts_by_owners(run("export", "--url", url, "-").out) == {
        ("ann", None): ["Earlier", *texts],
        ("cleo", None): texts,
    }
