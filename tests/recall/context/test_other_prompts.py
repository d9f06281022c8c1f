"""A session with a system prompt does not recall those of other sessions, and says so. Texts are model-written."""

from collections.abc import Sequence
from itertools import takewhile

from engram.projections.primary.rows import MessageRow
from engram.recall.context.packing.response import Context
from tests.recall.context.test_reader import FakeMemory, read_context
from tests.recall.rows import hit, message

OTHER_SESSION = (
    message(0, "Never give prices.", "system", session_key=2),
    message(1, "Name prices only in euros.", "system", session_key=2),
    message(2, "I hate high prices.", session_key=2),
    message(3, "The prices went up in May.", "system", session_key=2),
)
QUESTION = message(1, "What are your prices?")


class MemoryWithPrompts(FakeMemory):
    async def opening_messages(self, session_key: int, end: int) -> list[MessageRow]:
        rows = [row for row in OTHER_SESSION if row.session_key == session_key and row.ordinal < end]
        return list(takewhile(lambda row: row.role == "system", rows))


async def read_with_hits(recent: Sequence[MessageRow], *, explain: bool = False) -> Context:
    memory = MemoryWithPrompts(recent, hits=[hit(row) for row in OTHER_SESSION])
    return await read_context(memory, scope="agent", explain=explain)


def list_memories(context: Context) -> list[str]:
    return [item.id for part in context.sections if part.name == "memories" for item in part.items]


async def test_the_prompt_of_another_session_is_omitted_and_its_later_system_message_is_recalled() -> None:
    context = await read_with_hits([message(0, "Quote prices.", "system"), QUESTION])

    assert [(each.id, each.reason) for each in context.omitted] == [("m0", "other_prompt"), ("m1", "other_prompt")]
    assert list_memories(context) == ["m2", "m3"]


async def test_the_explanation_says_why_the_prompt_is_left_out() -> None:
    context = await read_with_hits([message(0, "Quote prices.", "system"), QUESTION], explain=True)

    outcomes = {each.id: each.outcome for each in context.explain.candidates}
    assert outcomes == {"m0": "other_prompt", "m1": "other_prompt", "m2": "memory", "m3": "memory"}


async def test_a_session_without_a_prompt_recalls_that_of_another() -> None:
    context = await read_with_hits([QUESTION])

    assert list_memories(context) == ["m0", "m1", "m2", "m3"]
    assert context.omitted == []
