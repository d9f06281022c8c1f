"""Each agent has its own default session for a user, and nobody can take another's."""

import re
from collections.abc import Iterator
from contextlib import ExitStack

import httpx2
import pytest

from engram.api.default_sessions import build_owned_id, build_plain_id
from engram_client import ConflictError, Engram
from tests.client.memory_tool_calls import look_up
from tests.server_process import ServerProcess, find_free_port

pytestmark = pytest.mark.node

OPERATOR_KEY = "o" * 40


@pytest.fixture(scope="module")
def keyed_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    with ServerProcess(
        tmp_path_factory.mktemp("keyed"), find_free_port(), {"ENGRAM_OPERATOR_KEY": OPERATOR_KEY}
    ) as node:
        yield node


@pytest.fixture
def connect(keyed_node: ServerProcess):
    """Returns a client with a new key that has the given restrictions."""
    with ExitStack() as stack:

        def connect(**restrictions: str) -> Engram:
            body = {"name": "k", "rights": ["read", "write", "forget"], **restrictions}
            key = httpx2.post(f"{keyed_node.url}/keys", json=body, headers={"X-API-Key": OPERATOR_KEY}).json()["key"]
            return stack.enter_context(Engram(keyed_node.url, key=f"{key}\n"))  # as it is read from a file

        yield connect


def contents(session) -> list[str]:
    return [message.content for message in session.messages()]


@pytest.mark.parametrize("order", [1, -1])
def test_agents_a_prefix_and_the_backend_each_keep_to_their_own(connect, session_id: str, order: int) -> None:
    keys = {
        "shop": {"agent_id": "shop"},
        "clinic": {"agent_id": "clinic"},
        "mail": {"session_prefix": "mail-"},
        "backend": {},
    }
    users = {name: connect(**restrictions).user(session_id) for name, restrictions in list(keys.items())[::order]}

    for name, user in users.items():
        user.add(f"a secret of the {name}")

    for name, user in users.items():
        assert contents(user.session()) == [f"a secret of the {name}"]
        assert user.prompt()["messages"][-1]["content"].endswith(f"a secret of the {name}")
        assert name == "backend" or user.prompt(recall="full").context.text.count("a secret of") == 1
        assert len(user.search("secret")) == (4 if name == "backend" else 1)
    assert users["backend"].session().view().session_id == build_plain_id(session_id)
    assert contents(users["backend"].session(agent_id="shop")) == ["a secret of the shop"]


def test_a_default_session_that_an_agent_made_earlier_stays_its_own(connect, session_id: str) -> None:
    shop, backend, plain_id = connect(agent_id="shop"), connect(), build_plain_id(session_id)
    shop.session(plain_id, user_id=session_id).add("I like red shoes.")  # as earlier clients did
    user = backend.user(session_id)

    shop.user(session_id).add("Size 42.")
    user.add("My biopsy is on Monday.")

    assert (
        contents(backend.session(plain_id))
        == contents(user.session(agent_id="shop"))
        == ["I like red shoes.", "Size 42."]
    )
    assert contents(user.session()) == ["My biopsy is on Monday."]
    assert user.session().forget(user.search("red shoes")[0])
    assert contents(shop.user(session_id).session()) == ["Size 42."]


def test_a_user_still_has_a_default_session_after_another_took_its_id(connect, session_id: str) -> None:
    bob, carl = connect(user_id=f"bob {session_id}"), connect(user_id=session_id).user(session_id)
    taken = bob.session(build_plain_id(session_id))
    taken.add("Mine now.")

    carl.add("Hello.")
    taken.delete()
    carl.add("Still here.")

    assert contents(carl.session()) == ["Hello.", "Still here."]


@pytest.mark.parametrize("restrictions", [{}, {"user_id": "bob"}, {"agent_id": "shop"}])
@pytest.mark.parametrize("write", [lambda engram, name: engram.session(name).add("Mine."), Engram.create_session])
def test_the_id_that_a_user_falls_back_on_is_reserved(connect, session_id: str, restrictions, write) -> None:
    with pytest.raises(ConflictError, match="reserved"):
        write(connect(**restrictions), build_owned_id(build_plain_id(session_id), None))


def test_an_id_that_only_looks_like_a_default_one_is_used_as_it_is(connect, session_id: str) -> None:
    session = connect(agent_id="shop").user(session_id).session(f"user-{'ab' * 16}")

    session.add("Hi")

    assert session.view().session_id == f"user-{'ab' * 16}"


def test_naming_other_agents_does_not_widen_an_agents_key(connect, session_id: str) -> None:
    connect(agent_id="clinic").user(session_id).add("I take warfarin.")

    backend, shop = (
        connect(**restrictions).user(session_id).context("warfarin", agent_id="shop", other_agent_ids=["clinic"]).text
        for restrictions in ({}, {"agent_id": "shop"})
    )

    assert "warfarin" in backend
    assert shop == ""


def test_a_look_up_has_only_what_the_key_may_read_even_after_another_key_got_more(connect, session_id: str) -> None:
    user = connect().user(session_id)
    user.session(f"clinic-{session_id}").add("I have asthma.")
    chat = user.session(f"mail-{session_id}")
    chat.add("Hello!")
    [reference] = re.findall(r"#\d+:0", look_up(chat, exact="I have"))
    limited = connect(session_prefix="mail-").session(f"mail-{session_id}")

    assert "asthma" not in str([limited.prompt(memory_tool=True), look_up(limited, read=reference)])
