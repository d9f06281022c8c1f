from collections.abc import Callable
from datetime import UTC, datetime, timedelta, timezone
from typing import Any

import pytest

from engram_client import (
    AsyncEngram,
    ConflictError,
    Engram,
    Filter,
    InvalidError,
    NewMessage,
    NotFoundError,
    Session,
    TooLargeError,
)
from engram_client.message_batches import BATCH_MESSAGES_MAX
from tests.server_process import ServerProcess


def texts(session: Session) -> list[str]:
    return [message.content for message in session.messages()]


class TestUnwrittenSession:
    def test_unwritten_session_reads_as_empty(self, session: Session) -> None:
        assert session.latest(3) == []
        assert session.messages().all() == []
        assert session.facts() == []
        assert session.summaries().all() == []
        assert session.history().all() == []
        assert session.search("Where does Ann live?").results == []
        context = session.context("Where does Ann live?", max_tokens=100)
        assert (context.context, context.tokens, context.max_tokens) == ("", 0, 100)

    def test_view_of_an_unwritten_session_raises(self, session: Session) -> None:
        with pytest.raises(NotFoundError) as caught:
            session.view()

        assert (caught.value.code, caught.value.status) == ("session_not_found", 404)
        assert caught.value.request_id


class TestAdding:
    def test_a_message_is_found_at_once(self, session: Session) -> None:
        written = session.add("Ann lives in Oslo.", name="Ann")

        [hit] = session.search("Where does Ann live?").results
        assert (written.status, written.id, written.index) == ("created", hit.id, hit.index)
        assert "Ann lives in Oslo." in session.context("Oslo").context

    def test_message_is_returned_as_it_was_added(self, session: Session) -> None:
        timestamp = datetime(2026, 5, 1, 9, 30, tzinfo=timezone(timedelta(hours=2)))
        session.add(
            "Hi", role="assistant", id="m/1 ?", at=timestamp, metadata={"tags": ["a", "b"]}, data={"n": [1, None]}
        )

        message = session.message("m/1 ?")
        assert (message.role, message.content, message.timestamp) == (
            "assistant",
            "Hi",
            "2026-05-01T09:30:00.000+02:00",
        )
        assert (message.metadata, message.data) == ({"tags": ["a", "b"]}, {"n": [1, None]})

    def test_the_same_again_is_a_duplicate_and_another_text_a_conflict(self, session: Session) -> None:
        first = session.add("Hi", id="m1")
        duplicate = session.add("Hi", id="m1")

        assert (duplicate.status, duplicate.index) == ("duplicate", first.index)
        with pytest.raises(ConflictError) as caught:
            session.add("Ho", id="m1")
        assert caught.value.code == "message_conflict"
        assert texts(session) == ["Hi"]

    def test_messages_of_each_form_keep_their_order(self, session: Session) -> None:
        call = {"id": "call_1", "type": "function", "function": {"name": "book", "arguments": "{}"}}
        written = session.add_all(
            [
                ("user", "One"),
                NewMessage(role="assistant", content="Two", id="two"),
                {"role": "assistant", "content": None, "tool_calls": [call]},
            ]
        )

        messages = session.messages().all()
        assert [each.id for each in messages] == [each.id for each in written]
        assert [each.content for each in messages] == ["One", "Two", ""]
        assert messages[2].original["tool_calls"] == [call]

    def test_add_all_splits_more_messages_than_one_request_accepts(self, session: Session) -> None:
        expected = [f"message {number}" for number in range(BATCH_MESSAGES_MAX + 1)]
        written = session.add_all(("user", text) for text in expected)

        assert len({each.index for each in written}) == 2
        assert texts(session) == expected
        assert [each.content for each in session.latest(201)] == expected[-201:]
        assert [each.content for each in session.messages(order="desc")] == expected[::-1]

    def test_large_messages_are_cut_into_requests_that_a_node_takes(self, session: Session) -> None:
        written = session.add_all(NewMessage(role="user", content="See data", data="x" * 250_000) for _ in range(14))

        assert len({each.index for each in written}) == 2

    def test_add_all_of_no_messages_writes_nothing(self, session: Session) -> None:
        assert session.add_all([]) == []

    @pytest.mark.parametrize("wrong", ["hello", ("user",), None])
    def test_malformed_message_is_rejected(self, session: Session, wrong: Any) -> None:
        with pytest.raises(InvalidError, match=r"it takes \(role, content\), a mapping, or a NewMessage"):
            session.add_all([wrong])

    def test_a_refusal_says_what_is_wrong(self, session: Session) -> None:
        with pytest.raises(InvalidError, match="content"):
            session.add("")
        with pytest.raises(TooLargeError, match="1048576"):
            session.add("x" * 1_048_577)


class TestAValueOfAnotherType:
    def test_numeric_id_is_rejected(self, engram: Engram, session: Session) -> None:
        with pytest.raises(InvalidError, match="session_id is 5; it takes a text, such as '5'"):
            engram.session(5)  # type: ignore[arg-type]
        with pytest.raises(InvalidError, match="id is 5; it takes a text"):
            session.forget(5)  # type: ignore[arg-type]

    def test_string_as_a_time_is_rejected(self, session: Session) -> None:
        with pytest.raises(InvalidError, match="at is '2026-05-01'; it takes a datetime"):
            session.add("Hi", at="2026-05-01")  # type: ignore[arg-type]
        with pytest.raises(InvalidError, match="now is 'today'; it takes an RFC 3339 time"):
            session.search("Hi", now="today")  # type: ignore[arg-type]


class TestTheFirstWrite:
    def test_first_write_sets_the_owner(self, engram: Engram, session_id: str) -> None:
        session = engram.session(session_id, user_id="ann", agent_id="guide", metadata={"trip": ["Oslo"]})
        session.add("Hi")
        session.pin("Ann rows.")

        view = session.view()
        assert (view.user_id, view.agent_id, view.metadata) == ("ann", "guide", {"trip": ["Oslo"]})

    def test_session_of_another_owner_is_a_conflict(self, engram: Engram, session_id: str) -> None:
        engram.session(session_id, user_id="ann").pin("Ann rows.")

        with pytest.raises(ConflictError) as caught:
            engram.session(session_id, user_id="ben").add("Hi")
        assert caught.value.code == "session_conflict"


class TestForgetting:
    def test_forget_erases_a_message(self, session: Session) -> None:
        session.add_all([NewMessage(role="user", content="One", id="1"), ("user", "Two")])
        session.forget("1")

        assert texts(session) == ["Two"]

    def test_pop_erases_and_returns_the_newest_message(self, session: Session) -> None:
        session.add_all([("user", "One"), ("user", "Two")])

        popped = [session.pop() for _ in range(3)]
        assert [None if each is None else each.content for each in popped] == ["Two", "One", None]

    def test_clear_erases_messages_and_keeps_facts(self, session: Session) -> None:
        session.add_all([("user", "One"), ("user", "Two")])
        session.pin("Ann rows.")
        session.clear()

        assert texts(session) == []
        assert [each.fact for each in session.facts()] == ["Ann rows."]

    def test_delete_erases_the_session(self, session: Session) -> None:
        session.add("Hi")
        session.delete()

        assert texts(session) == []


class TestFacts:
    def test_a_pinned_fact_is_in_every_context_until_it_is_unpinned(self, session: Session) -> None:
        fact_id = session.pin("Ann is allergic to nuts.")
        named = session.pin("She has a boat.", id="ö 1%")

        assert named == "ö 1%"
        assert [each.id for each in session.facts()] == [fact_id, named]
        assert "allergic to nuts" in session.context().context
        session.unpin(fact_id)
        assert [each.fact for each in session.facts()] == ["She has a boat."]

    def test_a_fact_is_unpinned_by_its_id_its_text_or_its_view(self, engram: Engram, session: Session) -> None:
        for holder in (session, engram.user(session.session_id)):
            for verb in ("rows", "swims", "sails"):
                holder.pin(f"Ann {verb}.", id=verb)
            view = holder.facts()[2]

            results = [holder.unpin(fact) for fact in ("Ann dives.", "dives", "Ann rows.", "swims", view, view)]

            assert results == [False, False, True, True, True, False]
            assert holder.facts() == []

    def test_the_same_text_is_the_same_fact(self, session: Session) -> None:
        assert session.pin("Ann rows.") == session.pin("Ann rows.")

    def test_a_question_may_be_longer_than_a_line_of_a_request(self, session: Session) -> None:
        session.add("Die Pumpe steht in Halle B.")

        assert "Halle B" in session.context("Wo steht die Pumpe? " + "Übrigens, " * 10_000).context

    def test_a_fact_is_replaced_in_one_step(self, session: Session) -> None:
        old = session.pin("Ann lives in Oslo.")

        new = session.pin("Ann lives in Bergen.", replaces=old)

        assert [(fact.id, fact.fact) for fact in session.facts()] == [(new, "Ann lives in Bergen.")]
        with pytest.raises(NotFoundError, match="fact_not_found"):
            session.pin("Ann lives in Porto.", replaces=old)


class TestOfOneUser:
    def test_new_session_can_use_the_owners_other_sessions(self, engram: Engram, session_id: str) -> None:
        before = engram.session(f"{session_id}, before", user_id=session_id)
        before.add("My boat is called Otter.")
        before.pin("Ann can not swim.")
        session = engram.session(session_id, user_id=session_id)

        for _ in range(2):
            assert "Otter" in session.search("What is the boat called?", scope="user").results[0].text
            context = session.context("What is the boat called?", scope="user").context
            assert "Otter" in context
            assert "can not swim" in context
            session.add("Hello!")
        assert "Otter" not in engram.session("another", user_id=session_id).context("Which boat?").context

    def test_a_context_states_the_date_of_now_unless_today_is_false(self, session: Session) -> None:
        session.add("Hi")
        now = datetime(2026, 3, 20, 12, tzinfo=UTC)

        assert session.context(now=now).context.startswith("Today:\n- Friday, 2026-03-20\n\n")
        assert "Today:" not in session.context(now=now, today=False).context

    def test_all_sessions_are_searched_without_naming_one(self, engram: Engram, session_id: str) -> None:
        for number in range(2):
            engram.session(f"{session_id}, {number}", user_id=session_id).add(f"Boat number {number} is green.")

        assert len(engram.search("Which boats are green?", user_id=session_id).results) == 2
        assert "Boat number 1" in engram.context("Which boats are green?", user_id=session_id).context
        assert engram.search("Which boats?", user_id=session_id, agent_id="nobody").results == []
        with pytest.raises(InvalidError, match="user_id"):
            engram.search("Which boats?")


class TestAsOf:
    def test_as_of_accepts_a_log_index_or_a_time(self, session: Session) -> None:
        first = session.add("One")
        second = session.add("Two")

        assert [each.content for each in session.messages(as_of=first.index)] == ["One"]
        assert [each.id for each in session.diff(first.index).added] == [second.id]
        assert [each.id for each in session.diff(first.index, second.index).added] == [second.id]
        assert session.view(as_of=datetime.now(UTC) + timedelta(hours=1)).counts.messages == 2  # noqa: TID251

    def test_history_lists_the_sessions_events(self, session: Session) -> None:
        session.add("One")

        assert [each.type for each in session.history()] == ["MessageAppended", "MessageEmbedded"]
        assert session.history(include=["vectors"]).all()[1].chunks


def test_a_filter_is_a_struct_or_a_mapping(session: Session) -> None:
    session.add_all([("user", "I row."), ("assistant", "You row.")])

    for only_users in (Filter(eq={"role": "user"}), Filter(not_=Filter(roles=["assistant"])), {"roles": ["user"]}):
        assert [hit.text for hit in session.search("Who rows?", filter=only_users).results] == ["I row."]


@pytest.mark.parametrize("session_id", [".", "..", "a/b", "50%", "ä?#&", "a.b"])
def test_session_id_may_contain_any_character(engram: Engram, session_id: str) -> None:
    session = engram.session(session_id)
    session.add("Hi")

    assert session.view().session_id == session_id


async def test_the_asynchronous_client_does_the_same(node: ServerProcess, session_id: str) -> None:
    async with AsyncEngram(node.url) as engram:
        session = engram.session(session_id)
        await session.add_all([("user", "One"), ("user", "Two")])

        assert [each.content async for each in session.messages()] == ["One", "Two"]
        assert [each.content for each in await session.latest(1)] == ["Two"]
        page = await session.messages().page(limit=1)
        assert [each.content for each in (await session.messages().page(page.next_cursor)).items] == ["Two"]


def test_forget_takes_a_hit_of_another_session_and_says_what_it_did(engram: Engram, session_id: str) -> None:
    monday, tuesday = (engram.session(f"{session_id} {day}", user_id=session_id) for day in ("monday", "tuesday"))
    monday.add("I have a cat called Tom.")
    written = tuesday.add("Hello.")
    hit = tuesday.search("cat", scope="user").results[0]

    results = [tuesday.forget(each) for each in ("I have a cat called Tom.", hit, hit, written)]

    assert results == [False, True, False, True]
    assert monday.messages().all() == []


def test_no_call_for_another_user_reads_or_erases_a_session(engram: Engram, session_id: str) -> None:
    ann, bob = (engram.session(session_id, user_id=f"{session_id} {name}") for name in ("ann", "bob"))
    written = ann.add("My sister lives in Porto.")
    calls: list[Callable[[], object]] = [
        bob.context, bob.facts, bob.view, bob.pop, bob.clear, bob.delete, bob.summarize, bob.messages().all, bob.history().all,
        bob.summaries().all, bob.knowledge.ask, bob.graph.export, lambda: bob.search("sister"), lambda: bob.message(written.id),
        lambda: bob.forget(written), lambda: bob.unpin("x"), lambda: bob.diff(0), lambda: bob.set_visibility("Shared"),
        lambda: bob.knowledge.forget("x"), lambda: bob.graph.related("x"), lambda: bob.graph.path("x", "y"),
    ]  # fmt: skip

    for call in calls:
        with pytest.raises(ConflictError, match="user_id is"):
            call()

    assert len(ann.messages().all()) == 1
