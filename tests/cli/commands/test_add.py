"""`engram add`."""

import itertools
import json
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping
from hashlib import sha256
from pathlib import Path

import httpx2
import pytest

from engram import commands
from engram.api.handlers.files import EXTRACTED_TYPE
from engram.events import SessionCreated
from engram.files.records import FileContent, FileOwner, build_file_drafts
from engram.limits import FILE_BYTES_MAX
from engram_client import Engram, User
from tests.api.handlers.test_imports import THEN_MS, build_export
from tests.cli.conftest import Output, Run
from tests.file_formats.samples import build_pdf
from tests.server_process import ServerProcess, find_free_port, local_node_environ

pytestmark = [pytest.mark.node, pytest.mark.usefixtures("folder")]

PICTURE = b"\x89PNG\r\n\x1a\n" + bytes(64)
DAMAGED = b"%PDF-1.4 and no more"

_numbers = itertools.count()


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port()) as server:
        yield server


@pytest.fixture
def user(node: ServerProcess) -> Iterator[User]:
    with Engram(node.url) as engram:
        yield engram.user(f"user {next(_numbers)}")


@pytest.fixture
def add(run: Run, node: ServerProcess, user: User) -> Run:
    def command(*arguments: str) -> Output:
        return run("add", *arguments, "--user", user.user_id, "--url", node.url)

    return command


def write(files: Mapping[str, bytes]) -> None:
    for name, data in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_bytes(data)


def list_names(user: User) -> list[str]:
    return [file.name for file in user.files.list()]


def test_files_are_named_from_the_folders_parent(add: Run, user: User, monkeypatch: pytest.MonkeyPatch) -> None:
    write({"home/notes/2026/100% Zoë?.md": b"# May", "home/notes/a.txt": b"Milk", "other/lease.txt": b"Cats"})
    monkeypatch.chdir("home/notes")

    output = add(".", "../../other/lease.txt", "../notes/")

    assert (output.code, output.out) == (0, "3 added, 0 replaced, 0 unchanged, 0 skipped, 0 failed\n")
    assert list_names(user) == ["lease.txt", "notes/2026/100% Zoë?.md", "notes/a.txt"]


def test_a_file_may_have_the_name_of_a_route(add: Run, user: User) -> None:
    write({"search": b"Milk"})

    assert (add("search").code, list_names(user)) == (0, ["search"])


def test_a_file_of_an_earlier_reader_is_read_anew_and_what_is_unread_is_listed(
    add: Run, user: User, node: ServerProcess
) -> None:
    text = "![plan](plan.png) The garden."
    write({"notes/a.md": text.encode()})
    content = {"text": text, "format": "markdown", "size_bytes": len(text), "sha256": sha256(text.encode()).hexdigest()}
    url, headers = f"{node.url}/files/notes%2Fa.md", {"Content-Type": EXTRACTED_TYPE}
    httpx2.put(url, params={"user_id": user.user_id}, json=content, headers=headers).raise_for_status()

    first, second = add("notes").out.splitlines(), add("notes").out.splitlines()

    assert first[-2:] == [
        "not read in notes/a.md: pictures (1)",
        "0 added, 1 replaced, 0 unchanged, 0 skipped, 0 failed",
    ]
    assert second[-1] == "0 added, 0 replaced, 1 unchanged, 0 skipped, 0 failed"


def test_only_changed_files_are_sent_again(add: Run, user: User) -> None:
    write({"notes/a.txt": b"Milk", "notes/scan.pdf": build_pdf(["Cats", ""])})
    add("notes")
    write({"notes/a.txt": b"Bread"})

    output = add("notes")

    assert output.err.splitlines() == ["reading: 2 files", "storing: 2 files", "replaced notes/a.txt"]
    assert output.out.splitlines() == [
        "incomplete notes/scan.pdf: no text on 1 of 2 pages",
        "0 added, 1 replaced, 1 unchanged, 0 skipped, 0 failed",
    ]
    assert user.files.read("notes/a.txt").text.strip() == "Bread"


def test_what_is_skipped_is_listed_and_no_failure(add: Run, user: User) -> None:
    write({"n/.git/config": b"x", "n/.env": b"x", "n/cat.png": PICTURE, "n/empty": b"", "n/z.txt": b"Milk"})
    Path("n/link.txt").symlink_to("z.txt")
    Path("n/up").symlink_to("..")
    os.mkfifo("n/pipe")
    write({"n/~$a.docx": b"\3Ann" + bytes(99), "n/new.md": "\r\n".encode("utf-16"), "n/new.html": b"<html></html>"})
    for name, start in (("n/film.mp4", b"\0\0\0 ftypisom"), ("n/all.zip", b"PK\3\4")):
        write({name: start})
        os.truncate(name, FILE_BYTES_MAX + 1)

    output = add("n")

    causes = {".env": "hidden", ".git": "hidden", "link.txt": "a link", "up": "a link", "pipe": "not a regular file"}
    causes |= {"~$a.docx": "a lock file", "new.md": "empty", "new.html": "the file has no text"}
    causes |= {"film.mp4": "the file looks like an MP4", "all.zip": "the file looks like an archive"}
    for name, cause in {**causes, "empty": "empty", "cat.png": "the file looks like a PNG"}.items():
        assert f"skipped n/{name}: {cause}" in output.out
    assert (output.code, list_names(user), add("n/cat.png").code) == (0, ["n/z.txt"], 1)


@pytest.mark.linux("macOS refuses a file name that is not UTF-8")
def test_failures_are_listed_and_the_other_files_are_stored(add: Run, user: User) -> None:
    write(
        {"n/a.pdf": DAMAGED, "n/caf\udce9.txt": b"x", "n/a\x1b[2J\nb": b"x", f"n/{'x' * 199}": b"x", "n/z.txt": b"Milk"}
    )
    write({"one/a.txt": b"One", "two/a.txt": b"Two", "n/large.txt": b"Milk " * 2000})
    os.truncate("n/large.txt", FILE_BYTES_MAX + 1)

    output = add("missing", "n", "one/a.txt", "two/a.txt")

    for text in (
        "failed missing: No such file",
        "failed n/a.pdf: ",
        r"failed n/caf\udce9.txt: its name is not UTF-8",
        r"failed n/a\x1b[2J\nb: its name has the control character",
        "its name has 201 characters",
        f"failed n/large.txt: it has {FILE_BYTES_MAX + 1} bytes",
        "failed one/a.txt: 2 files would get the name 'a.txt'",
        "1 added, 0 replaced, 0 unchanged, 0 skipped, 8 failed",
    ):
        assert text in output.out
    assert (output.code, list_names(user)) == (1, ["n/z.txt"])


def test_prune_erases_only_what_has_left_the_folder(add: Run, user: User) -> None:
    kept = ["n", "n-old/a.txt", "n/.hidden/a.txt", "n/damaged.pdf", "n/here.txt", "n/linked/a.txt"]
    for name in (*kept, "n/gone.txt", "n/sub/gone.txt"):
        user.add_file(build_pdf(["Milk"]) if name.endswith(".pdf") else b"Milk", name=name)
    write({"n/.hidden/b.txt": b"x", "n/damaged.pdf": DAMAGED, "n/here.txt": b"Milk"})
    Path("n/linked").symlink_to("nowhere")
    add("n")
    count_without_prune = len(list_names(user))

    output = add("n", "--prune", "--force")

    assert (count_without_prune, list_names(user)) == (8, kept)
    assert ("erased n/sub/gone.txt" in output.out, "; the stored version stays" in output.out) == (True, True)


def test_nothing_counts_as_gone_below_a_folder_that_cannot_be_read(add: Run, user: User) -> None:
    """A path beyond the system's limit cannot be read even by root, unlike a folder without permissions."""
    write({"n/a.txt": b"Milk", f"n/{'s' * 150}/a.txt": b"Milk"})
    long_way = "n/../" * ((os.pathconf(".", "PC_PATH_MAX") - 100) // 5) + "n"

    add("n")

    output = add(long_way, "--prune", "--force")

    assert (output.code, len(list_names(user))) == (1, 2)


def test_ignored_files_that_are_stored_stay_until_they_are_pruned_by_name(add: Run, user: User) -> None:
    write({"n/.gitignore": b"lib/", "n/a.txt": b"Milk", "n/b.log": b"Up", "n/lib/1.js": b"1", "n/lib/2.js": b"2"})
    add("n", "--no-ignore")

    kept, erased = [add("n", "--exclude", "*.log", option) for option in ("--prune", "--prune-excluded")]

    assert kept.out.splitlines()[1:] == [
        "skipped n/b.log: matches --exclude *.log; the stored version stays (erase with --prune-excluded)",
        "skipped n/lib: matches lib/ in n/.gitignore; 2 stored from it stay (erase with --prune-excluded)",
        "0 added, 0 replaced, 1 unchanged, 3 skipped, 0 failed, 3 skipped but still stored",
    ]
    assert (kept.code, erased.code, list_names(user)) == (0, 0, ["n/a.txt"])


def replace_folder(name: str, files: Mapping[str, bytes]) -> None:
    shutil.rmtree(name, ignore_errors=True)
    write({f"{name}/{path}": data for path, data in files.items()})


NOTES = {"a.md": b"Milk", "b.md": b"Bread", "sub/c.md": b"Tea"}


def test_a_dry_run_changes_nothing_and_counts_like_a_real_one(add: Run, user: User) -> None:
    replace_folder("n", NOTES)
    add("n")
    before = user.files.list().all()
    replace_folder("n", {"a.md": b"Oat milk", "c.md": b"Tea"})

    *lines, totals = add("n", "--prune", "--dry-run").out.splitlines()

    assert user.files.list().all() == before
    assert lines == [
        "would replace n/a.md",
        "would add n/c.md",
        "would erase n/sub/c.md: renamed to n/c.md",
        "would erase n/b.md",
    ]
    assert totals == add("n", "--prune").out.splitlines()[-1] + " (dry run: nothing was changed)"


@pytest.mark.parametrize("blank", [b"", b"\n" * 10_000], ids=["seen here", "seen by the node"])
def test_an_emptied_note_is_reported_or_pruned(add: Run, user: User, blank: bytes) -> None:
    replace_folder("n", NOTES)
    add("n")
    write({"n/sub/c.md": blank})

    kept, pruned = add("n"), add("n", "--prune")

    assert "the stored version stays (erase with --prune)" in kept.out
    assert (kept.code, pruned.code, list_names(user)) == (0, 0, ["n/a.md", "n/b.md"])


@pytest.mark.parametrize(
    ("files", "cause", "left"),
    [
        ({".DS_Store": b"x", "cat.png": PICTURE}, "n has no files", []),
        (NOTES | {"a.md": b"", "b.md": b""}, "have become empty", ["n/sub/c.md"]),
        (dict.fromkeys(NOTES, b""), "n has no files", []),
        ({"a.md": b"Milk", "sub/.keep": b""}, "n/sub has no files", ["n/a.md"]),
        ({"a.md": b"Milk", "b.pdf": b""}, "n/b.pdf is empty", ["n/a.md"]),
        ({"a2.md": b"Milk", "z.pdf": DAMAGED}, "has failed", ["n/a2.md"]),
    ],
)
def test_after_a_mishap_only_force_prunes(
    add: Run, user: User, files: dict[str, bytes], cause: str, left: list[str]
) -> None:
    replace_folder("n", NOTES)
    add("n")
    replace_folder("n", files)

    refused, names = add("n", "--prune"), list_names(user)
    add("n", "--prune", "--force")

    assert (refused.code, cause in refused.out, names) == (1, True, [f"n/{name}" for name in NOTES])
    assert list_names(user) == left


@pytest.mark.parametrize("options", [[], ["--prune"]])
@pytest.mark.parametrize("has_origin", [True, False])
def test_another_folder_of_the_same_name_changes_nothing(
    add: Run, user: User, options: list[str], *, has_origin: bool
) -> None:
    if has_origin:
        replace_folder("billing/n", NOTES)
        add("billing/n")
    else:
        store_without_origin(user, NOTES)
    before = user.files.list().all()
    replace_folder("shipping/n", {"a.md": b"Parcels", "new.md": b"Stamps"})

    output = add("shipping/n", *options)

    assert (output.code, "another folder" in output.out, user.files.list().all()) == (1, True, before)
    assert not any("billing" in (file.origin or "") for file in before)
    assert add("shipping/n", "--name", "shipping", *options).out.startswith("2 added")
    assert "1 added, 1 replaced" in add("shipping/n", "--force", *options).out


def store_without_origin(user: User, files: Mapping[str, bytes]) -> None:
    for name, data in files.items():
        user.add_file(data, name=f"n/{name}")


def test_folders_that_share_a_name_are_pruned_only_together(add: Run, user: User) -> None:
    write({"one/n/a.md": b"Milk", "one/n/b.md": b"Bread", "two/n/c.md": b"Tea"})
    codes = [add("one/n").code, add("two/n").code]
    Path("one/n/b.md").unlink()

    codes += [add("two/n", "--prune").code, add("one/n", "two/n", "two/../two/n", "--prune").code]

    assert (codes, list_names(user)) == ([0, 0, 1, 0], ["n/a.md", "n/c.md"])


@pytest.mark.parametrize("options", [["--name", "n"], ["--force"]])
def test_a_moved_folder_keeps_syncing_once_it_was_confirmed(add: Run, user: User, options: list[str]) -> None:
    replace_folder("old/n", NOTES)
    add("old/n")

    for files, confirmation in ((NOTES | {"a.md": b"Oat milk"}, options), ({"b.md": b"Rolls"}, [])):
        replace_folder("new/n", files)
        assert add("new/n", "--prune", *confirmation).code == 0

    assert list_names(user) == ["n/b.md"]


def test_a_link_that_leads_to_a_new_release_is_the_same_folder(add: Run, user: User) -> None:
    for release in ("1", "2"):
        replace_folder(f"{release}/n", {"a.md": release.encode()})
        Path("current").unlink(missing_ok=True)
        Path("current").symlink_to(release)
        assert add("current/n").code == 0

    assert user.files.read("n/a.md").text == "2"


def test_a_folder_from_the_same_template_replaces_nothing(add: Run, user: User) -> None:
    for year in ("2025", "2026"):
        replace_folder(f"{year}/n", NOTES | {"invoice.txt": year.encode()})

    codes = [add("2025/n").code, add("2026/n").code]

    assert (codes, user.files.read("n/invoice.txt").text) == ([0, 1], "2025")


@pytest.mark.parametrize("options", [["--name", "invoice.txt"], ["--force"]])
def test_a_file_from_another_path_replaces_only_when_told(add: Run, user: User, options: list[str]) -> None:
    write({"2025/invoice.txt": b"120 euros", "2026/invoice.txt": b"450 euros", "a.txt": b"Milk"})
    add("2025/invoice.txt")

    dry_run, refused = [add("2026/invoice.txt", "a.txt", *each) for each in (["--dry-run"], [])]

    for output in (dry_run, refused):
        assert (output.code, "failed 2026/invoice.txt: its name is taken" in output.out) == (1, True)
    assert (list_names(user), user.files.read("invoice.txt").text) == (["a.txt", "invoice.txt"], "120 euros")
    assert "1 replaced" in add("2026/invoice.txt", *options).out


def test_the_command_and_the_client_update_each_others_files(add: Run, user: User) -> None:
    write({"Bu\u0308ro/a.txt": b"One"})
    user.add_file("Bu\u0308ro/a.txt")
    write({"Bu\u0308ro/a.txt": b"Two"})

    output = add("Bu\u0308ro/../Bu\u0308ro/a.txt")
    write({"Bu\u0308ro/a.txt": b"Three"})

    assert ("1 replaced" in output.out, user.add_file("Bu\u0308ro/a.txt").status) == (True, "replaced")


def test_a_folder_does_not_replace_what_a_client_has_stored_from_another(add: Run, user: User) -> None:
    write({"one/n/a.md": b"Milk", "two/n/a.md": b"Bread"})
    user.add_file("one/n/a.md", name="n/a.md")

    assert (add("two/n").code, user.files.read("n/a.md").text) == (1, "Milk")


def test_an_unchanged_file_of_an_earlier_release_gets_its_path(add: Run, user: User, node: ServerProcess) -> None:
    write({"2025/invoice.txt": b"120 euros", "2026/invoice.txt": b"450 euros"})
    content = FileContent(
        text="120 euros", format="text", size_bytes=9, sha256=sha256(b"120 euros").hexdigest(), reader_version=3
    )
    session_id, drafts = FileOwner("user", user.user_id).session_id, build_file_drafts("invoice.txt", content)
    export = build_export(
        [
            SessionCreated(session_id=session_id, at_ms=THEN_MS, user_id=user.user_id),
            *commands.put_records(tenant="default", session_id=session_id, drafts=drafts, at_ms=THEN_MS),
        ]
    )
    httpx2.post(
        f"{node.url}/import", content=export, headers={"Content-Type": "application/x-ndjson"}
    ).raise_for_status()

    assert ("1 unchanged" in add("2025/invoice.txt").out, add("2026/invoice.txt").code) == (True, 1)


def test_an_error_page_fails_and_the_stored_versions_stay(add: Run, user: User) -> None:
    replace_folder("n", {"contract.pdf": build_pdf(["Cats"]), "fees.csv": b"Cats,20"})
    add("n")
    replace_folder("n", dict.fromkeys(("contract.pdf", "fees.csv"), b"<html><h1>404 Not Found</h1></html>"))

    output = add("n", "--prune")

    assert (output.code, output.out.count("; the stored version stays")) == (1, 2)
    assert ["Cats" in user.files.read(file).text for file in user.files.list()] == [True, True]


@pytest.mark.parametrize(
    "files", [{"a.md": b"Milk"}, {"a.md": b"Milk", "b.md": b"Rolls"}, dict.fromkeys(NOTES, b"New")]
)
def test_files_without_an_origin_keep_syncing(add: Run, user: User, files: dict[str, bytes]) -> None:
    store_without_origin(user, NOTES | {f"lib/{number}.js": b"1" for number in range(4)})
    replace_folder("n", files | {".gitignore": b"lib", "lib/0.js": b"1"})

    output = add("n", "--prune-excluded")

    assert (output.code, list_names(user)) == (0, [f"n/{name}" for name in files])
    assert ("is taken for the stored folder" in output.out) == (b"Milk" not in files.values())


def test_a_clone_is_the_same_folder_whatever_has_changed(add: Run) -> None:
    urls = ("git@example.com:shop/docs.git", "https://ci:token@example.com/shop/docs", "https://example.com/shop/other")
    for number, url in enumerate(urls):
        write({f"{number}/n/a.md": f"Version {number}".encode()})
        subprocess.run(["git", "init", "-q", str(number)], check=True)
        subprocess.run(["git", "-C", str(number), "remote", "add", "origin", url], check=True)

    assert [add(f"{number}/n", "--prune").code for number in range(3)] == [0, 0, 1]


def test_a_name_in_another_normal_form_has_not_left(add: Run, user: User) -> None:
    user.add_file(b"Milk", name="B\xfcro/Ku\u0308che.md")
    write({"Bu\u0308ro/K\xfcche.md": b"Milk"})

    assert add("Bu\u0308ro", "--prune").out == "0 added, 0 replaced, 1 unchanged, 0 skipped, 0 failed\n"


def test_renames_fit_a_full_quota(run: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ENGRAM_KEY", "o" * 40)
    replace_folder("n", NOTES)
    with ServerProcess(tmp_path / "node", find_free_port(), {"ENGRAM_OPERATOR_KEY": "o" * 40}) as node:
        command = ("add", "n", "--prune", "--user", "ann", "--tenant", "default", "--url", node.url)
        run(*command)
        assert run("tenant", "set", "default", "--bytes", "1", "--url", node.url).code == 0
        replace_folder("n", {"renamed.md": b"Milk", "moved/b.md": b"Rolls", "edited.md": b"Ale"})

        output = run(*command)

    assert output.out.endswith("3 added, 0 replaced, 0 unchanged, 0 skipped, 0 failed, 3 erased\n")


def test_an_agents_files_are_not_the_users(run: Run, node: ServerProcess, user: User) -> None:
    write({"rules.txt": b"No cats."})

    output = run("add", "rules.txt", "--agent", user.user_id, "--url", node.url)

    with Engram(node.url) as engram:
        assert [file.name for file in engram.files(agent_id=user.user_id).list()] == ["rules.txt"]
    assert (output.code, list_names(user)) == (0, [])


@pytest.mark.parametrize(
    ("arguments", "code", "message"),
    [
        (["a.txt"], 2, "--user --agent is required"),
        (["a.txt", "--user", ""], 2, "--user: it is empty"),
        (["", "--user", "ann"], 2, "PATH: it is empty"),
        (["a.txt", "--user", "ann", "--prune"], 2, "none of the paths is a folder"),
        (["a.txt", "--user", "ann", "--data-dir", "typo"], 2, "is no folder"),
        (["a.txt", "--user", "ann", "--exclude", "[a"], 2, "--exclude is '[a'"),
        (["a.txt", "--user", "ann", "--name", "a/b"], 2, "--name is 'a/b'"),
        (["a.txt", "--user", "ann"], 1, "no node answers"),
    ],
)
def test_it_stops_before_the_first_file(
    run: Run, monkeypatch: pytest.MonkeyPatch, arguments: list[str], code: int, message: str
) -> None:
    monkeypatch.setenv("ENGRAM_BIND_ADDR", f"127.0.0.1:{find_free_port()}")
    write({"a.txt": b"Milk"})

    output = run("add", *arguments)

    assert (output.code, message in output.err, output.out) == (code, True, "")


def test_a_key_that_may_not_write_stops_it_at_the_first_file(
    run: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write({"n/a.txt": b"Milk", "n/b.txt": b"Bread"})
    operator = "the operator's key of the settings"
    with ServerProcess(tmp_path / "node", find_free_port(), {"ENGRAM_OPERATOR_KEY": operator}) as node:
        body, headers = {"name": "reader", "rights": ["read"]}, {"Authorization": f"Bearer {operator}"}
        monkeypatch.setenv("ENGRAM_KEY", httpx2.post(f"{node.url}/keys", json=body, headers=headers).json()["key"])

        output = run("add", "n", "--user", "ann", "--url", node.url)

    assert (output.code, output.out) == (1, "0 added, 0 replaced, 0 unchanged, 0 skipped, 0 failed, 2 not done\n")


def test_ctrl_c_says_what_was_done_and_prunes_nothing(add: Run, node: ServerProcess, user: User) -> None:
    write({"n/gone.txt": b"Bread"})
    add("n")
    Path("n/gone.txt").unlink()
    write({"n/a.txt": b"Milk", **{f"n/b{number}.pdf": build_pdf(["Cats"]) for number in range(500)}})
    command = [sys.executable, "-m", "engram", "add", "n", "--prune", "--user", user.user_id, "--url", node.url]

    with subprocess.Popen(
        command, env=local_node_environ(), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    ) as process:
        next(line for line in process.stderr if line.startswith("added"))
        process.send_signal(signal.SIGINT)
        out, err = process.communicate()

    assert (process.returncode, out.endswith("not done\n"), "Traceback" in err) == (130, True, False)
    assert {"n/a.txt", "n/gone.txt"} <= set(list_names(user))


def test_a_folder_whose_node_cannot_start_is_not_taken_for_locked(run: Run) -> None:
    log = Path("door is locked", "raft", "engram.db")
    log.parent.mkdir(parents=True)
    log.write_bytes(b"this is no database" * 1000)

    result = run("add", "docs", "--user", "ann", "--data-dir", "door is locked")

    assert (result.code, "did not start" in result.err, "not a database" in result.err) == (1, True, True)
    assert "stop the node" not in result.err


def test_a_node_that_fails_to_start_is_shown_with_its_fields_and_exception(
    run: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    line = {"port": 7, "time": "now", "level": "critical", "message": "it stops", "exception": "Traceback\nKeyError"}
    (tmp_path / "sitecustomize.py").write_text(f"import os\nos.write(2, {json.dumps(line).encode()!r})\nos._exit(1)")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))

    result = run("add", "docs", "--user", "ann", "--data-dir", ".")

    assert result.err.endswith("did not start:\nit stops port=7 exception=Traceback\nKeyError\n")


def test_a_data_folder_is_used_with_and_without_a_running_node(run: Run) -> None:
    write({"a.txt": b"Milk", "b.txt": b"Bread", "memory/address": b"http://127.0.0.1:1\n"})

    stopped = run("add", "a.txt", "--user", "ann", "--data-dir", "memory")
    has_left_a_node = Path("memory/address").exists()
    with Engram.local("memory") as engram:
        engram.ready()
        running = run("add", "b.txt", "--user", "ann", "--data-dir", "memory")

        assert list_names(engram.user("ann")) == ["a.txt", "b.txt"]
    assert (stopped.code, running.code, has_left_a_node) == (0, 0, False)
