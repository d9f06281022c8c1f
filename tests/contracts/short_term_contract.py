"""Contract tests for short-term and core memory: the same events must give the same reads in every store."""

import asyncio
from typing import Protocol

from engram.events import TENANT_DEFAULT, Event, VisibilityChanged, WorkAbandoned
from engram.projections.primary.conversation import Conversation
from tests.projections.histories import appended, created, deleted, embedded, pinned, session_deleted, unpinned


class ShortTerm(Protocol):
    """A store together with the log that feeds it."""

    async def write(self, *events: Event) -> None:
        """Apply `events` as one entry. Reads see it when this returns."""

    async def conversation(self, session_id: str, tenant: str, limit: int) -> Conversation | None:
        """Return a session with its last `limit` messages and its facts; None when it is unknown."""


class ShortTermContract:
    """Tests of a `ShortTerm`. Subclasses provide the implementation as the fixture `memory`."""

    async def ids(self, memory: ShortTerm, session_id: str = "s", limit: int = 20) -> list[str]:
        conversation = await memory.conversation(session_id, TENANT_DEFAULT, limit)
        return [] if conversation is None else [message.message_id for message in conversation.recent]

    async def facts(self, memory: ShortTerm, session_id: str = "s") -> list[str]:
        conversation = await memory.conversation(session_id, TENANT_DEFAULT, 0)
        return [] if conversation is None else [fact.fact_id for fact in conversation.facts]

    async def test_unwritten_session_is_unknown(self, memory: ShortTerm) -> None:
        assert await memory.conversation("s", TENANT_DEFAULT, 5) is None
        assert await memory.conversation("s", TENANT_DEFAULT, 0) is None

    async def test_a_session_can_be_empty(self, memory: ShortTerm) -> None:
        await memory.write(created(agent_id="a", user_id="u"))
        conversation = await memory.conversation("s", TENANT_DEFAULT, 5)

        assert conversation is not None
        assert (conversation.session.agent_id, conversation.session.user_id, conversation.session.session_key) == (
            "a",
            "u",
            1,
        )
        assert (list(conversation.recent), list(conversation.facts)) == ([], [])
        assert (await memory.conversation("s", TENANT_DEFAULT, 0)).facts == []

    async def test_messages_come_oldest_first_and_the_latest_of_them(self, memory: ShortTerm) -> None:
        for number in range(7):
            await memory.write(appended(f"m{number}", f"text {number}"))

        assert await self.ids(memory, limit=3) == ["m4", "m5", "m6"]
        assert await self.ids(memory, limit=7) == [f"m{number}" for number in range(7)]
        assert await self.ids(memory, limit=0) == []

    async def test_last_user_message_is_returned_however_old(self, memory: ShortTerm) -> None:
        for number in range(9):
            await memory.write(appended(f"m{number}", role="user" if number in {0, 2, 3} else "tool"))
        conversations = [await memory.conversation("s", TENANT_DEFAULT, limit) for limit in (0, 2, 5, 6)]

        question_ids = [
            [] if each is None else [message.message_id for message in each.earlier_question] for each in conversations
        ]
        assert question_ids == [[], ["m0", "m1", "m2", "m3"], ["m0", "m1", "m2", "m3"], []]

    async def test_every_message_field_is_returned(self, memory: ShortTerm) -> None:
        await memory.write(appended("m1", "Grüße\n\x7f\N{GRINNING FACE}", role="assistant", at_ms=9), embedded("m1"))
        conversation = await memory.conversation("s", TENANT_DEFAULT, 5)

        assert conversation is not None
        (message,) = conversation.recent
        assert (message.text, message.role, message.at_ms, message.log_index, message.embedding) == (
            "Grüße\n\x7f\N{GRINNING FACE}",
            "assistant",
            9,
            1,
            "done",
        )

    async def test_embedding_status_is_returned(self, memory: ShortTerm) -> None:
        await memory.write(appended("m1"))
        await memory.write(appended("m2"))
        await memory.write(embedded("m1", 1))
        await memory.write(
            WorkAbandoned(session_id="s", at_ms=2, work="embedding", message_id="m2", error="no", attempts=1)
        )
        conversation = await memory.conversation("s", TENANT_DEFAULT, 5)

        assert conversation is not None
        assert [message.embedding for message in conversation.recent] == ["done", "abandoned"]
        assert (conversation.session.pending_embeddings, conversation.session.abandoned_embeddings) == (0, 1)

    async def test_facts_come_in_the_order_of_pinning(self, memory: ShortTerm) -> None:
        for fact_id in ("f3", "f1", "f2"):
            await memory.write(pinned(fact_id, f"text of {fact_id}"))
        await memory.write(unpinned("f1"))
        await memory.write(pinned("f1", "text of f1"))

        assert await self.facts(memory) == ["f3", "f2", "f1"]

    async def test_the_same_fact_again_changes_nothing(self, memory: ShortTerm) -> None:
        await memory.write(pinned("f1", "the same"))
        await memory.write(pinned("f2", "the same"))

        assert await self.facts(memory) == ["f1"]

    async def test_the_same_message_again_changes_nothing(self, memory: ShortTerm) -> None:
        await memory.write(appended("m1", "one"))
        before = await memory.conversation("s", TENANT_DEFAULT, 5)
        await memory.write(appended("m1", "one"))
        await memory.write(appended("m1", "another"))

        assert await memory.conversation("s", TENANT_DEFAULT, 5) == before

    async def test_a_deleted_message_is_gone(self, memory: ShortTerm) -> None:
        for number in range(4):
            await memory.write(appended(f"m{number}"))
        await memory.write(deleted("m1"))

        assert await self.ids(memory) == ["m0", "m2", "m3"]
        assert await self.ids(memory, limit=2) == ["m2", "m3"]

    async def test_visibility_is_returned(self, memory: ShortTerm) -> None:
        await memory.write(appended("m1"))
        await memory.write(VisibilityChanged(session_id="s", at_ms=2, visibility="shared"))
        conversation = await memory.conversation("s", TENANT_DEFAULT, 5)

        assert conversation is not None
        assert conversation.session.visibility == "shared"

    async def test_older_timestamp_does_not_move_updated_at_back(self, memory: ShortTerm) -> None:
        await memory.write(appended("m1", at_ms=50))
        await memory.write(appended("m2", at_ms=9))
        conversation = await memory.conversation("s", TENANT_DEFAULT, 5)

        assert conversation is not None
        assert (conversation.session.updated_at_ms, conversation.session.updated_index) == (50, 2)
        assert [message.at_ms for message in conversation.recent] == [50, 9]

    async def test_a_session_that_ended_is_unknown(self, memory: ShortTerm) -> None:
        await memory.write(appended("m1"), pinned("f1"))
        await memory.write(session_deleted())

        assert await memory.conversation("s", TENANT_DEFAULT, 5) is None
        assert await memory.conversation("s", TENANT_DEFAULT, 0) is None

    async def test_recreated_session_starts_empty(self, memory: ShortTerm) -> None:
        await memory.write(appended("m1"), pinned("f1"))
        await memory.write(session_deleted())
        await memory.write(appended("m2"))
        conversation = await memory.conversation("s", TENANT_DEFAULT, 5)

        assert conversation is not None
        assert conversation.session.session_key == 3
        assert [message.message_id for message in conversation.recent] == ["m2"]
        assert list(conversation.facts) == []

    async def test_sessions_are_isolated_whatever_their_ids(self, memory: ShortTerm) -> None:
        names = ["a", "a:b", "a%3Ab", "a:messages", "%", ":", "*", "a b", "é", "{a}"]
        for name in names:
            await memory.write(appended(f"of {name}", session_id=name))

        assert [await self.ids(memory, name) for name in names] == [[f"of {name}"] for name in names]

    async def test_concurrent_readers_get_the_same_result(self, memory: ShortTerm) -> None:
        for number in range(5):
            await memory.write(appended(f"m{number}"))

        results = await asyncio.gather(*(self.ids(memory) for _ in range(50)))

        assert results == [[f"m{number}" for number in range(5)]] * 50
