"""Files through the Python client."""

import gzip
import io
import os
import zipfile
from collections.abc import Iterator
from pathlib import Path

import httpx2
import pytest

from engram.limits import FILE_BYTES_MAX
from engram_client import AsyncEngram, ConflictError, Engram, InvalidError, NotFoundError, TooLargeError, User
from engram_client.testing import Faulty
from engram_client.uploads import UPLOAD_BYTES_MAX
from tests.file_formats.samples import build_docx, build_pdf
from tests.server_process import ServerProcess

CATS = "Cats are allowed in the flat. Dogs need written consent."
LEASE = build_pdf(["The rent is 900 euros a month.", "", CATS])
QUESTION = "Are cats allowed in the flat?"
KEY = "ghp_" + "x7Kq2mPz9RvT4bNw8LcY3hJd"


@pytest.fixture
def wire() -> Faulty:
    return Faulty(httpx2.HTTPTransport(), [])


@pytest.fixture
def http(wire: Faulty) -> Iterator[httpx2.Client]:
    with httpx2.Client(transport=wire) as client:
        yield client


def test_a_file_is_in_the_contexts_of_its_user_only(engram: Engram, user: User, tmp_path: Path) -> None:
    (tmp_path / "lease.pdf").write_bytes(LEASE)

    stored = user.add_file(str(tmp_path / "lease.pdf"))

    assert str(stored) == "lease.pdf (pdf, 3 pages, 1 without text): created"
    assert f"- [lease.pdf, page 3] {CATS}" in user.context(QUESTION).text
    assert engram.user(f"not {user.user_id}").context(QUESTION).text == ""


def test_every_context_takes_the_option_files(engram: Engram, user: User) -> None:
    user.add_file(LEASE, name="lease.pdf")
    user.add(QUESTION)
    contexts = [
        lambda **files: user.context(QUESTION, **files),
        lambda **files: engram.context(QUESTION, user_id=user.user_id, **files),
        lambda **files: user.prompt(**files).context,
        user.session().context,
        lambda **files: user.session(f"new of {user.user_id}").context(QUESTION, scope="user", **files),
    ]

    assert [(CATS in each().text, CATS in each(files="off").text) for each in contexts] == [(True, False)] * 5


def test_files_is_sent_only_if_it_is_given(node: ServerProcess, wire: Faulty, http: httpx2.Client) -> None:
    user = Engram(node.url, http=http).user("nobody")

    user.context(QUESTION)
    user.session().context(scope="user")

    assert [b"files" in request.content + request.url.query for request in wire.sent] == [False] * 3


def test_bytes_open_files_and_pipes_are_the_same_file(user: User, tmp_path: Path) -> None:
    path = tmp_path / "pets.txt"
    path.write_text(CATS)
    reader, writer = os.pipe()
    os.write(writer, CATS.encode())
    os.close(writer)

    with path.open("rb") as file, os.fdopen(reader, "rb") as pipe:
        results = [user.add_file(path), user.add_file(file)]
        sources = (CATS.encode(), memoryview(CATS.encode()), gzip.open(io.BytesIO(gzip.compress(CATS.encode()))), pipe)  # noqa: SIM115
        results += [user.add_file(each, name="pets.txt") for each in sources]

    assert [each.status for each in results] == ["created", *["unchanged"] * 5]


@pytest.fixture
def invoices(tmp_path: Path) -> list[Path]:
    paths = [tmp_path / year / "invoice.txt" for year in ("2025", "2026")]
    for path in paths:
        path.parent.mkdir()
        path.write_text(f"The invoice of {path.parent.name}.")
    return paths


def test_a_file_from_another_path_needs_a_name(user: User, invoices: list[Path]) -> None:
    old, new = invoices
    user.add_file(old)

    with pytest.raises(ConflictError, match=r"'invoice.txt' is stored already.*pass another name"):
        user.add_file(new)

    assert "2025" in user.files.read("invoice.txt").text
    assert [user.add_file(new, name=name).status for name in ("2026.txt", "invoice.txt")] == ["created", "replaced"]
    assert user.add_file(old, replaces=True).status == "replaced"


def test_a_relative_path_counts_from_the_current_folder(
    user: User, invoices: list[Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    old, new = invoices
    monkeypatch.chdir(old.parent)
    user.add_file("invoice.txt")
    monkeypatch.chdir(new.parent)
    old.write_text("Corrected.")

    with pytest.raises(ConflictError):
        user.add_file("invoice.txt")

    with Path("../2025/invoice.txt").open("rb") as file:
        assert user.add_file(file).status == "replaced"


def test_a_link_that_leads_to_a_new_version_is_the_same_path(user: User, invoices: list[Path], tmp_path: Path) -> None:
    link, statuses = tmp_path / "current", []
    for path in invoices:
        link.unlink(missing_ok=True)
        link.symlink_to(path.parent)
        statuses.append(user.add_file(link / "invoice.txt").status)

    assert statuses == ["created", "replaced"]


def test_the_name_of_a_stream_is_no_path(user: User) -> None:
    def add_from_archive(text: str) -> None:
        with zipfile.ZipFile(io.BytesIO(), "w") as archive:
            archive.writestr("invoice.txt", text)
            with archive.open("invoice.txt") as member:
                user.add_file(member)

    add_from_archive("120 euros")

    with pytest.raises(ConflictError):
        add_from_archive("450 euros")


def test_a_path_is_not_sent(node: ServerProcess, wire: Faulty, http: httpx2.Client, invoices: list[Path]) -> None:
    Engram(node.url, http=http).user("has a home").add_file(invoices[0])

    [request] = wire.sent
    assert invoices[0].parents[1].name not in f"{request.url} {request.headers}"


def test_files_are_listed_read_and_forgotten(user: User) -> None:
    name = "flat/Zoë's 100% lease?.pdf"
    first = user.files.add(LEASE, name=name)
    user.files.add(b"Buy milk.", name="todo.txt")
    user.files.add(build_pdf(["The lease has ended."]), name=name)

    [listed] = user.files.list(prefix="flat/")

    assert (listed.name, str(user.files.read(listed)).strip()) == (name, "The lease has ended.")
    assert user.files.read(name, page=3, as_of=first.index).text.strip() == CATS
    assert [each.name for each in user.files.list(as_of=first.index)] == [name]
    assert [user.files.forget(listed), user.files.forget(name)] == [True, False]
    with pytest.raises(NotFoundError):
        user.files.read(name)


def test_a_file_may_have_the_name_of_a_route(user: User) -> None:
    user.add_file(CATS.encode(), name="search")

    assert user.files.read("search").text == CATS


def test_a_search_covers_the_agents_files_if_it_is_named(engram: Engram, user: User) -> None:
    agent_id = f"agent of {user.user_id}"
    user.add_file(LEASE, name="lease.pdf")
    engram.files(agent_id=agent_id).add(b"Cats may not use the lift.", name="rules.txt")

    own, both = user.files.search("cats"), user.files.search("cats", agent_id=agent_id)

    assert [{hit.file for hit in hits} for hits in (own, both)] == [{"lease.pdf"}, {"lease.pdf", "rules.txt"}]
    assert str(own[0]) == str(user.search("cats", kinds=["files"])[0]) == f"[lease.pdf, page 3] {CATS}"
    assert "lease.pdf, page 3" in own._repr_html_()


def test_forgetting_a_passage_erases_nothing_and_names_the_call_that_does(engram: Engram, user: User) -> None:
    user.add_file(LEASE, name="lease.pdf")
    shared = engram.files(agent_id=user.user_id)
    shared.add(LEASE, name="lease.pdf")

    with pytest.raises(InvalidError, match=r"user\.files\.forget\('lease.pdf'\) erases the whole file"):
        user.session().forget(user.files.search("cats")[0])
    with pytest.raises(InvalidError, match=r"engram\.files\(agent_id="):
        user.session().forget(shared.search("cats")[0])

    assert len(user.files.list().all()) == 1


@pytest.mark.parametrize(
    ("source", "name", "message"),
    [
        (b"Hi", None, "has no name"),
        (b"Hi", "", "name is empty"),
        (b"Hi", "caf\udce9.txt", "not valid Unicode"),
        (io.StringIO("Hi"), "a.txt", "opened with 'rb'"),
        (None, "a.txt", "NoneType"),
        (b"%PDF-1.4 and no more", "a.pdf", "unreadable_file"),
    ],
)
def test_wrong_input_is_refused_with_the_cause(user: User, source: object, name: str | None, message: str) -> None:
    with pytest.raises(InvalidError, match=message):
        user.add_file(source, name=name)


def test_a_large_file_is_neither_read_nor_sent(
    node: ServerProcess, wire: Faulty, http: httpx2.Client, tmp_path: Path
) -> None:
    with (tmp_path / "large.txt").open("w+b") as file:
        file.truncate(FILE_BYTES_MAX + 1)

        with pytest.raises(TooLargeError, match=f"{FILE_BYTES_MAX + 1} bytes"):
            Engram(node.url, http=http).user("ann").add_file(file)

        assert (file.tell(), wire.sent, UPLOAD_BYTES_MAX) == (0, [], FILE_BYTES_MAX)


def test_an_upload_outlasts_the_clients_timeout_and_is_retried(node: ServerProcess, session_id: str) -> None:
    wire = Faulty(httpx2.HTTPTransport(), ["answer lost"])
    with httpx2.Client(transport=wire) as http:
        stored = Engram(node.url, http=http).user(session_id).add_file(io.BytesIO(CATS.encode()), name="pets.txt")

    timeouts = wire.sent[0].extensions["timeout"]
    assert (stored.status, timeouts["read"] > 120, timeouts["write"] > 120) == ("unchanged", True, True)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-32"])
def test_plain_text_is_redacted_before_it_is_sent(
    node: ServerProcess, wire: Faulty, http: httpx2.Client, session_id: str, encoding: str
) -> None:
    text = f"Zoë pushes the <body> with {KEY}\r\n<private>She is tired.</private>DB_PASSWORD=tunafish\r\n"

    Engram(node.url, http=http, redact=True).user(session_id).add_file(text.encode(encoding), name="notes.md")

    assert [each.content.decode() for each in wire.sent] == [
        "Zoë pushes the <body> with [secret]\nDB_PASSWORD=[secret]\n"
    ]


UNREDACTABLE = {
    "pdf.txt": build_pdf([KEY]),
    "word.docx": build_docx([KEY]),
    "page.txt": b"<!-- saved -->\n<!DOCTYPE html><p>password: <b>tunafish</b>",
    "part.HTML": b"<p>password: <b>tunafish</b>",
    "rich.txt": rb"{\rtf1 password: \b tunafish}",
    "no mark.txt": KEY.encode("utf-16-le"),
    "legacy.txt": f"Zoë: {KEY}".encode("cp1252"),
}


@pytest.mark.parametrize("name", UNREDACTABLE)
def test_what_cannot_be_redacted_is_not_sent(node: ServerProcess, wire: Faulty, http: httpx2.Client, name: str) -> None:
    with pytest.raises(InvalidError, match="secrets cannot be removed"):
        Engram(node.url, http=http, redact=True).user("ann").add_file(UNREDACTABLE[name], name=name)

    assert wire.sent == []


@pytest.mark.node
async def test_a_local_node_takes_files_from_the_asynchronous_client() -> None:
    async with AsyncEngram.local() as engram:
        await engram.user("ann").add_file(LEASE, name="lease.pdf")

        assert CATS in (await engram.user("ann").context(QUESTION)).text
