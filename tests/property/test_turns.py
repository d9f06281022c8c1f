"""Python, SQL and the index agree on where a turn begins, and on how far a private mark reaches."""

import asyncio
from pathlib import Path

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from msgspec.structs import replace

from engram.events import TENANT_DEFAULT
from engram.projections.primary import turns
from engram.projections.primary.private_exchanges import is_in_private_exchange
from engram.projections.primary.queries import NO_LIMIT, messages_between
from engram.projections.primary.recall_rows import recall_page
from engram.recall.prompt.chat.hidden_turns import HiddenTurns
from engram.recall.ranking.scope_rows import NO_ROW, build_scope_frame
from tests.client.agent_runs import write_step
from tests.client.prompts import FORMATS
from tests.projections.histories import appended, created, open_store, scratch_folder, to_entries
from tests.recall.conversation import build_index
from tests.recall.prompt.chats import PICTURE, say, to_rows

PRIVATE, PHOTO, ANSWER = say("My rash.") | {"private": True}, say([PICTURE]), say("I see.", "assistant")
STEPS = [message for api in FORMATS for output in ("", "ok") for message in write_step(api, [("read", {}, output)])]
MIXED = say([*STEPS[-1]["content"], {"type": "text", "text": "Go on."}])
MESSAGES = st.sampled_from([PRIVATE, PHOTO, ANSWER, MIXED, say("Hi."), say("Be brief.", "system")]) | st.sampled_from(
    STEPS
)


def query_session(messages, query):
    events = [
        replace(appended(f"m{row.ordinal}", row.text, role=row.role, private=sent is PRIVATE), original=row.original)
        for sent, row in zip(messages, to_rows(messages), strict=True)
    ]

    async def run(folder):
        store = await open_store(folder)
        try:
            await store.apply(to_entries([created(), *events]))
            key = (await store.session("s", TENANT_DEFAULT)).session_key
            return await store.run_query(
                lambda connection: query(connection, key, messages_between(connection, key, 0, len(events), NO_LIMIT))
            )
        finally:
            await store.close()

    with scratch_folder() as folder:
        return asyncio.run(run(Path(folder)))


def list_private(connection, _key, rows):
    return [row.ordinal for row in rows if is_in_private_exchange(connection, row)]


def compare(connection, key, rows):
    ordinals = range(len(rows))
    assert turns.list_turn_starts(connection, key, ordinals) == turns.find_turn_starts(rows)

    hidden = HiddenTurns(
        [row.ordinal for row in rows if row.private], turns.list_exchange_starts(connection, key, ordinals)
    )
    assert [row.ordinal for row in rows if row.ordinal in hidden and row.role != "system"] == list_private(
        connection, key, rows
    )

    indexed = recall_page(connection, key, 0, len(rows))
    for row, request in zip(indexed, build_scope_frame([build_index(indexed)]).requests, strict=True):
        assert (request != NO_ROW and indexed[request] is row) == turns.is_request(row)
        assert row.role != "assistant" or (request != NO_ROW and indexed[request].private) == row.private


@pytest.mark.slow
@given(st.lists(MESSAGES, max_size=12))
@example([PRIVATE, ANSWER, PHOTO, ANSWER])
def test_all_definitions_agree(messages):
    query_session([ANSWER, *messages], compare)


@pytest.mark.slow
@pytest.mark.parametrize(("between", "count"), [([ANSWER], 2), ([], 3), (STEPS[:2], 5)], ids=["answer", "none", "step"])
def test_a_photo_ends_a_private_exchange_only_after_the_answer(between, count):
    assert query_session([PRIVATE, *between, PHOTO, ANSWER], list_private) == list(range(count))
