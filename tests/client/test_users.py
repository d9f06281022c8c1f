import inspect
import re
from datetime import UTC, datetime, timedelta

import msgspec
import pytest

from engram_client import AsyncEngram, ConflictError, Engram, InvalidError, NotFoundError, Session, User
from tests.server_process import ServerProcess


def test_facts_of_a_user_are_in_the_contexts_of_every_session(engram: Engram, session_id: str) -> None:
    ann = engram.user(f"ann {session_id}")
    session = engram.session(session_id, user_id=ann.user_id)
    session.add("hello")

    fact_id = ann.pin("Ann is allergic to peanuts.")

    assert ann.pin("Ann is allergic to peanuts.") == fact_id
    assert [(each.id, each.fact) for each in ann.facts()] == [(fact_id, "Ann is allergic to peanuts.")]
    assert "allergic" in session.context().context
    ann.unpin(fact_id)
    assert "allergic" not in session.context().context


def test_a_user_is_listed_exported_and_forgotten(engram: Engram, session_id: str) -> None:
    ann = engram.user(f"ann {session_id}")
    engram.session(session_id, user_id=ann.user_id).add("hello")
    engram.documents(session_id, user_id=ann.user_id).put("likes", {"tea": True})
    ann.pin("Ann rows")

    counts = ann.view().counts
    lines = b"".join(ann.export()).splitlines()

    assert (counts.sessions, counts.messages, counts.facts, counts.documents) == (1, 1, 1, 1)
    assert ann.user_id in engram.users().all()
    assert len(lines) == 2 + 3
    assert {event["type"] for line in lines[1:-1] for event in msgspec.json.decode(line)["events"]} >= {
        "MessageAppended", "RecordPut", "FactPinned",
    }  # fmt: skip

    erased = ann.forget()

    assert (erased.sessions, erased.namespaces) == ([session_id], [[session_id]])
    assert ann.user_id not in engram.users().all()
    assert ann.facts() == []
    with pytest.raises(NotFoundError, match="user_not_found"):
        ann.view()


def test_a_context_comes_in_turns_and_without_what_the_caller_has(engram: Engram, session_id: str) -> None:
    for name in ("a", "b"):
        session = engram.session(f"{session_id} {name}", user_id=session_id)
        session.add(f"why do the celery workers of {name} hang?")
        last = session.add(f"Celery lacks a heartbeat in {name}.", role="assistant")

    context = engram.context(
        "celery workers hang again", user_id=session_id, turns={"count": 2}, without={"sessions": [f"{session_id} a"]},
        now=datetime(2026, 3, 20, 9, tzinfo=UTC), as_of=last.index,
    )  # fmt: skip

    assert "heartbeat in b" in context.context
    assert "heartbeat in a" not in context.context


def test_a_user_is_remembered_without_naming_a_session(engram: Engram, session_id: str) -> None:
    ann, bob = engram.user(f"ann {session_id}"), engram.user(f"bob {session_id}")
    ann.add("My boat is called Otter.", at=datetime(2026, 3, 2, tzinfo=UTC))
    ann.session(session_id).add("The boat is red.")
    bob.add("My boat is called Heron.")

    context = ann.context("What is my boat called?")

    assert "[2026-03-02] user: My boat is called Otter." in context.text
    assert "The boat is red." in context.text
    assert "Heron" not in context.text
    assert str(context) == f"{context}" == context.text == context.context
    assert [hit.text for hit in bob.search("boat")] == ["My boat is called Heron."]


@pytest.mark.parametrize(("name", "model"), [("add", Session), ("search", Engram), ("context", Engram)])
def test_a_user_takes_the_same_options_with_the_same_defaults(name: str, model: type) -> None:
    expected = inspect.signature(getattr(model, name)).parameters
    actual = dict(inspect.signature(getattr(User, name)).parameters)

    assert actual.pop("agent_id").default is None
    assert actual == {name: parameter for name, parameter in expected.items() if name not in {"user_id", "agent_id"}}


def test_the_options_of_a_user_reach_the_node(engram: Engram, session_id: str) -> None:
    user = engram.user(session_id)
    now = datetime(2026, 3, 3, 12, tzinfo=UTC)
    user.add("The boat is red.", id="m", name="bot", at=now - timedelta(1), metadata={"a": 1}, data=[2])
    user.session(session_id, agent_id="sailor").add("The boat has a sail.")

    message = user.session().message("m")
    context = user.context("What did we talk about yesterday?", now=now, max_tokens=500, format="block")

    assert (message.name, message.metadata, message.data) == ("bot", {"a": 1}, [2])
    assert context.max_tokens == 500
    assert "The boat is red." in context.text.partition("<recalled_memory>")[2]
    assert "sail" not in user.context("boat", without={"sessions": [session_id]}).text
    assert "red" not in user.context("boat", agent_id="sailor").text
    assert [hit.text for hit in user.search("boat", agent_id="sailor")] == ["The boat has a sail."]
    assert len(user.search("boat", top_k=1)) == 1
    assert user.session().message(user.add("Noted.", role="assistant").id).role == "assistant"


def test_an_unknown_user_has_an_empty_context_and_no_hits(engram: Engram, session_id: str) -> None:
    user = engram.user(session_id)

    assert user.context("boat").text == ""
    assert list(user.search("boat")) == []
    assert not user.search("boat")


def test_the_id_of_the_default_session_never_changes(engram: Engram) -> None:
    assert engram.user("ann").session().session_id == "user-64e8fae013937503360b4150683bd304"
    assert engram.user("ann").session(agent_id="shop").session_id.endswith("bd304.default-bf39f063d0f976b3")


def test_a_named_session_belongs_to_its_user(engram: Engram, session_id: str) -> None:
    engram.user(f"ann {session_id}").session(session_id).add("Hi")

    with pytest.raises(ConflictError):
        engram.user(f"bob {session_id}").session(session_id).context()


def test_the_default_session_has_no_metadata(engram: Engram) -> None:
    with pytest.raises(InvalidError, match="pass a session_id"):
        engram.user("ann").session(metadata={"a": 1})


def test_a_hit_of_any_session_is_forgotten_through_the_default_session(engram: Engram, session_id: str) -> None:
    user = engram.user(session_id)
    user.session(session_id).add("My boat is red.")

    assert user.session().forget(user.search("boat")[0])

    assert list(user.search("boat")) == []


def test_forgetting_a_user_with_an_argument_erases_nothing(engram: Engram, session_id: str) -> None:
    user = engram.user(session_id)
    user.add("My boat is red.")

    with pytest.raises(TypeError, match=r"user\.session\(\)\.forget\(message\)"):
        user.forget(user.search("boat")[0])  # type: ignore[arg-type]

    assert len(user.search("boat")) == 1


async def test_a_forgotten_user_starts_anew(node: ServerProcess, session_id: str) -> None:
    async with AsyncEngram(node.url) as engram:
        user = engram.user(session_id)
        await user.add("My boat is red.")
        await user.forget()

        await user.add_all([("user", "My boat is green.")])

        assert [hit.text for hit in await user.search("boat")] == ["My boat is green."]
        assert (await user.view()).counts.sessions == 1


def test_diff_has_what_came_between_two_moments(engram: Engram, session_id: str) -> None:
    user = engram.user(session_id)
    first, second, _ = [user.add(f"My boat is {colour}.") for colour in ("red", "green", "blue")]

    diff = user.diff(first.index, second.index, query="boat")

    assert [message.id for message in diff.sessions[0].added] == [second.id]
    assert diff.context is not None
    assert [item.text for item in diff.context.added] == ["My boat is green."]


def test_adding_to_the_client_names_the_right_call(engram: Engram) -> None:
    with pytest.raises(AttributeError, match=r'call engram\.user\("ann"\)\.add\("'):
        engram.add("Hi", user_id="ann")  # type: ignore[attr-defined]


def test_adding_a_list_of_messages_names_the_right_call(engram: Engram) -> None:
    with pytest.raises(InvalidError, match="add_all"):
        engram.user("ann").add([{"role": "user", "content": "Hi"}])  # type: ignore[arg-type]


def test_forgetting_all_hits_at_once_names_the_right_call(engram: Engram, session_id: str) -> None:
    user = engram.user(session_id)

    with pytest.raises(InvalidError, match="for a subject, call mentions"):
        user.session().forget(user.search("boat"))  # type: ignore[arg-type]


@pytest.mark.parametrize("content", [b"%PDF", bytearray(b"%PDF"), memoryview(b"%PDF")])
def test_bytes_are_refused_and_not_stored_as_base64(engram: Engram, session_id: str, content) -> None:
    ann = engram.user(f"ann {session_id}")

    for write in (ann.add, ann.pin, ann.session().pin, lambda value: ann.add_all([{"role": "user", "content": value}])):
        with pytest.raises(InvalidError, match="is 4 bytes; it takes a text"):
            write(content)

    with pytest.raises(NotFoundError):
        ann.view()


@pytest.mark.parametrize("name", ["get_all", "delete", "delete_all", "update"])
def test_a_method_of_mem0_gets_a_hint_to_methods_that_exist(name: str) -> None:
    with Engram("http://127.0.0.1:3000") as engram:
        user = engram.user("ann")
        with pytest.raises(AttributeError, match=f"no attribute '{name}'; call user") as raised:
            getattr(user, name)

        for path in re.findall(r"user\.([\w.]+)", str(raised.value).replace("session().", "session.")):
            target = user
            for part in path.split("."):
                target = user.session() if part == "session" else getattr(target, part)
            assert callable(target)


@pytest.fixture
def chatty_user(engram: Engram, session_id: str) -> User:
    """A user with three sessions, the first of which has the latest message, and a fact."""
    ann = engram.user(f"ann {session_id}")
    ann.session(f"{session_id}.trip").add("Book Oslo.")
    ann.session(f"{session_id}.work", agent_id="desk").add("Write a memo.")
    ann.add("Hello.")
    ann.session(f"{session_id}.trip").add("And Bergen.")
    ann.pin("Ann is vegan.")
    engram.user(f"bob {session_id}").add("Book Lima.")
    return ann


def test_a_users_sessions_have_titles_and_the_latest_comes_first(chatty_user: User) -> None:
    titles = [session.title for session in chatty_user.sessions()]

    assert titles == ["Book Oslo", "Hello", "Write a memo"]
    assert [chatty_user.session(each.session_id).view().title for each in chatty_user.sessions()] == titles
    assert [session.title for session in chatty_user.sessions(agent_id="desk")] == ["Write a memo"]


def test_a_users_messages_are_those_of_all_sessions(chatty_user: User) -> None:
    contents = [message.content for message in chatty_user.messages()]

    assert contents == ["Book Oslo.", "And Bergen.", "Write a memo.", "Hello."]
    assert [message.content for message in chatty_user.messages(agent_id="desk")] == ["Write a memo."]


@pytest.mark.parametrize(("is_deleted", "second_page"), [(False, ["And Bergen."]), (True, [])])
def test_a_cursor_continues_in_its_session_and_after_it(
    chatty_user: User, session_id: str, second_page: list[str], *, is_deleted: bool
) -> None:
    first = chatty_user.messages().page(limit=1)
    if is_deleted:
        chatty_user.session(f"{session_id}.trip").delete()

    second = chatty_user.messages().page(first.next_cursor)
    third = chatty_user.messages().page(second.next_cursor)

    contents = [[message.content for message in page.items] for page in (first, second, third)]
    assert contents == [["Book Oslo."], second_page, ["Write a memo."]]


def test_an_unknown_user_has_no_sessions_and_no_messages(engram: Engram, session_id: str) -> None:
    nobody = engram.user(f"nobody {session_id}")

    assert (nobody.sessions().all(), nobody.messages().all()) == ([], [])
