"""`engram user move` between two real nodes with keys, behind a proxy that routes by a header."""

import itertools
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

import httpx2
import pytest

from engram.cli.move_client import MoveClient
from engram.cli.node_client import RemoteError
from engram_client import DeniedError, Engram
from tests.cells.relay import CutOffError, Hook, Relay
from tests.cells.users import read_user, write_user
from tests.cli.conftest import Output, Run
from tests.fake_note_taker import FakeNoteTaker
from tests.server_process import ServerProcess, find_free_port

pytestmark = [pytest.mark.node, pytest.mark.usefixtures("folder")]

_numbers = itertools.count()

Move = Callable[..., Output]


class Cell(NamedTuple):
    server: ServerProcess
    key_file: Path
    engram: Engram

    def request(self, method: str, path: str, body: object = None) -> httpx2.Response:
        headers = {"X-API-Key": self.key_file.read_text(), "Engram-Tenant": "default"}
        return httpx2.request(method, self.server.url + path, json=body, headers=headers, timeout=60)


def start_cell(folder: Path, name: str) -> Iterator[Cell]:
    key = name * 32
    (folder / "key").write_text(key)
    with (
        FakeNoteTaker() as model,
        ServerProcess(folder, find_free_port(), {**model.environment, "ENGRAM_OPERATOR_KEY": key}) as server,
        Engram(server.url, key=key, tenant="default") as engram,
    ):
        yield Cell(server, folder / "key", engram)


@pytest.fixture(scope="module")
def a(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cell]:
    yield from start_cell(tmp_path_factory.mktemp("a"), "a")


@pytest.fixture(scope="module")
def b(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cell]:
    yield from start_cell(tmp_path_factory.mktemp("b"), "b")


@pytest.fixture
def relay(a: Cell, b: Cell) -> Iterator[Relay]:
    with Relay({"a": a.server.port, "b": b.server.port}) as relay:
        yield relay


@pytest.fixture
def move(run: Run, relay: Relay, a: Cell, b: Cell) -> Move:
    def command(user_id: str, *options: str, source: str = "a", target: str = "b") -> Output:
        for option, name in (("--from", source), ("--to", target)):
            key_file = str({"a": a, "b": b}[name].key_file)
            options = (
                option,
                relay.url,
                f"{option}-header",
                f"X-Cell: {name}",
                f"{option}-key-file",
                key_file,
                *options,
            )
        return run("user", "move", user_id, "--tenant", "default", *options)

    return command


@pytest.fixture
def ann(a: Cell) -> str:
    user_id = f"ann {next(_numbers)}"
    write_user(a.engram, user_id)
    return user_id


def once_at(prefix: str, action: Callable[[], object]) -> Hook:
    pending = [action]

    def hook(step: str) -> None:
        if step.startswith(prefix) and pending:
            pending.pop()()

    return hook


def texts(cell: Cell, session_id: str) -> list[str]:
    return [message.content for message in cell.engram.session(session_id).messages()]


def test_everything_of_the_user_moves_and_nothing_of_another(move: Move, a: Cell, b: Cell, ann: str) -> None:
    write_user(a.engram, "ben")
    chat = a.engram.session(f"{ann} lunch")
    chat.add("[diet] I am vegan")
    chat.learn()
    before, ben = read_user(a.engram, ann), read_user(a.engram, "ben")

    output = move(ann)

    assert output.code == 0, output.err
    assert all(before.values())
    assert (read_user(a.engram, ann), read_user(b.engram, ann)) == ({}, before)
    assert (read_user(a.engram, "ben"), read_user(b.engram, "ben")) == (ben, {})
    assert "is moved: the target has 4 messages, 2 facts" in output.err


def test_the_source_keeps_no_id_of_the_user(move: Move, a: Cell, ann: str) -> None:
    assert f"{ann} trip".encode() in a.request("GET", "/backup").content

    assert move(ann).code == 0

    assert f"{ann} ".encode() not in a.request("GET", "/backup").content


def test_a_user_moves_back_and_forth(move: Move, a: Cell, b: Cell, ann: str) -> None:
    before = read_user(a.engram, ann)

    codes = [move(ann).code, move(ann, source="b", target="a").code, move(ann).code]

    assert (codes, read_user(a.engram, ann), read_user(b.engram, ann)) == ([0, 0, 0], {}, before)


@pytest.mark.parametrize("request_number", range(1, 8))
def test_a_move_that_ends_after_any_request_can_be_repeated(
    move: Move, relay: Relay, a: Cell, b: Cell, ann: str, request_number: int
) -> None:
    before, counter = read_user(a.engram, ann), itertools.count(1)

    def cut_off(_: str) -> None:
        if next(counter) == request_number:
            raise CutOffError

    relay.after = cut_off

    codes = [move(ann).code for _ in range(3)]

    assert (codes, read_user(a.engram, ann), read_user(b.engram, ann)) == ([1, 0, 0], {}, before)


CHANGES: dict[str, Callable[[Engram, str], object]] = {
    "message": lambda engram, ann: engram.session(f"{ann} trip").add("One more thing."),
    "session": lambda engram, ann: engram.session(f"{ann} new", user_id=ann).add("Hello again."),
    "fact": lambda engram, ann: engram.user(ann).pin("Late."),
    "document": lambda engram, ann: engram.documents("notes", ann).put("home", {"city": "Faro"}),
    "deleted document": lambda engram, ann: engram.documents("notes", ann).delete("home"),
    "deleted message": lambda engram, ann: engram.session(f"{ann} trip").pop(),
    "deleted session": lambda engram, ann: engram.session(f"{ann} trip").delete(),
    "session begun anew": lambda engram, ann: (
        engram.session(f"{ann} trip").delete(),
        engram.session(f"{ann} trip", user_id=ann).add("From scratch."),
    ),
}


@pytest.mark.parametrize("change", CHANGES)
def test_a_change_just_before_the_deletion_reaches_the_target(
    move: Move, relay: Relay, a: Cell, b: Cell, ann: str, change: str
) -> None:
    states = [read_user(a.engram, ann)]
    relay.before = once_at(
        "a DELETE", lambda: (CHANGES[change](a.engram, ann), states.append(read_user(a.engram, ann)))
    )

    output = move(ann)

    assert output.code == 0, output.err
    assert states[0] != states[1]
    assert (read_user(a.engram, ann), read_user(b.engram, ann)) == ({}, states[1])


def test_a_write_after_the_deletion_joins_its_session_in_the_target(
    move: Move, relay: Relay, a: Cell, b: Cell, ann: str
) -> None:
    before = texts(a, f"{ann} trip")
    relay.after = once_at("a DELETE", lambda: a.engram.session(f"{ann} trip", user_id=ann).add("Too late?"))

    output = move(ann)

    assert output.code == 0, output.err
    assert (read_user(a.engram, ann), texts(b, f"{ann} trip")) == ({}, [*before, "Too late?"])


def test_deleting_a_stray_session_in_the_source_spares_the_moved_one(move: Move, a: Cell, b: Cell, ann: str) -> None:
    before = texts(a, f"{ann} trip")
    move(ann)
    for name in ("trip", "other"):
        a.engram.session(f"{ann} {name}", user_id=ann).add("Sent to the old cell.")
    a.engram.session(f"{ann} trip").delete()

    assert (move(ann).code, texts(b, f"{ann} trip")) == (0, before)


def test_a_user_who_keeps_changing_stays_in_the_source(move: Move, relay: Relay, a: Cell, ann: str) -> None:
    session = a.engram.session(f"{ann} lunch")
    relay.before = lambda step: step.startswith("a DELETE") and session.add("Again.")  # type: ignore[assignment,return-value]

    output = move(ann)

    assert (output.code, texts(a, session.session_id).count("Again.")) == (1, 5)
    assert "stop what writes for this user" in output.err


def test_nothing_is_deleted_while_the_target_lacks_something(
    move: Move, relay: Relay, a: Cell, b: Cell, ann: str
) -> None:
    before = read_user(a.engram, ann)
    relay.after = lambda step: step == "b POST /import" and b.engram.session(f"{ann} lunch").delete()  # type: ignore[assignment,return-value]

    output = move(ann)

    assert (output.code, read_user(a.engram, ann)) == (1, before)
    assert f"the session '{ann} lunch'" in output.err


def test_a_session_id_that_another_user_has_stops_the_move(move: Move, a: Cell, b: Cell, ann: str) -> None:
    before = read_user(a.engram, ann)
    b.engram.session(f"{ann} lunch", user_id="carl").add("Mine.")

    output = move(ann)

    assert (output.code, read_user(a.engram, ann), texts(b, f"{ann} lunch")) == (1, before, ["Mine."])
    assert "the target: " in output.err
    assert "session_conflict" in output.err


def test_one_cluster_under_two_addresses_is_refused(move: Move, a: Cell, ann: str) -> None:
    before = read_user(a.engram, ann)

    output = move(ann, "--to", a.server.url, target="a")

    assert (output.code, read_user(a.engram, ann)) == (2, before)
    assert "lead to the same cluster" in output.err


def test_an_unknown_user_is_an_error(move: Move) -> None:
    output = move("nobody")

    assert output.code == 1
    assert "user 'nobody' is unknown in both clusters" in output.err


def test_keep_source_copies_and_deletes_nothing(move: Move, a: Cell, b: Cell, ann: str) -> None:
    before = read_user(a.engram, ann)

    assert (move(ann, "--keep-source").code, read_user(a.engram, ann), read_user(b.engram, ann)) == (0, before, before)


def test_keys_for_the_user_alone_are_revoked_and_named(move: Move, a: Cell, ann: str) -> None:
    key = a.request("POST", "/keys", {"name": "phone", "rights": ["read"], "user_id": ann}).json()

    output = move(ann)

    assert f"are revoked: {key['id']}" in output.err
    with Engram(a.server.url, key=key["key"]) as engram, pytest.raises(DeniedError):
        list(engram.sessions())


@pytest.mark.parametrize("user_id", ["..", "a/b?c#d%20 é"])
def test_any_id_can_be_moved(move: Move, a: Cell, b: Cell, user_id: str) -> None:
    a.engram.session(f"odd {user_id}", user_id=user_id).add("Odd.")

    assert (move(user_id).code, read_user(a.engram, user_id), texts(b, f"odd {user_id}")) == (0, {}, ["Odd."])


def test_a_wrong_key_names_its_side(move: Move, ann: str) -> None:
    output = move(ann, "--to-header", "X-API-Key: wrong")

    assert (output.code, "the target: " in output.err, "(unauthenticated)" in output.err) == (1, True, True)


def test_a_malformed_header_is_refused_without_being_shown(move: Move) -> None:
    output = move("ann", "--to-header", "secret without a name")

    assert (output.code, "a name, a colon and a value" in output.err, "secret" in output.err) == (2, True, False)


@pytest.mark.parametrize(("side", "option"), [("source", "--from"), ("target", "--to")])
async def test_an_unreachable_side_is_reported_with_its_own_option(side: str, option: str) -> None:
    client = MoveClient(side, f"http://127.0.0.1:{find_free_port()}", {})

    with pytest.raises(RemoteError, match=f"^the {side}: no node answers .* name another with {option}$"):
        await client.read_user("ann")
