"""Python, SQL and the index agree on where a turn begins, and on which replies a mark reaches, also after erasures."""

import asyncio
from pathlib import Path

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from msgspec.structs import replace

from engram.events import TENANT_DEFAULT
from engram.projections.primary import private_exchanges, replies, reply_dependencies, turns
from engram.projections.primary.private_exchanges import OtherSpeakersFinder, list_marked, list_private
from engram.projections.primary.queries import NO_LIMIT, messages_between
from engram.projections.primary.recall_rows import recall_page
from engram.projections.primary.replies import ANSWER, NO_ROW, PERSON, SYSTEM, describe_post
from engram.projections.state_machine.erased_places import hash_speaker
from engram.projections.state_machine.fold import RULES
from engram.recall.index.session import OFF_THE_RECORD
from engram.recall.ranking.scope_rows import build_scope_frame
from engram.recall.text.pleas import asks_off_the_record
from tests.client.agent_runs import write_step
from tests.client.memory_tool_calls import call_tool, drop_placeholders
from tests.client.prompts import FORMATS
from tests.projections.histories import appended, created, deleted, open_store, scratch_folder, to_entries
from tests.recall.conversation import build_index
from tests.recall.prompt.chats import PICTURE, say, to_rows

pytestmark = pytest.mark.slow

PRIVATE, PHOTO, REPLY = say("My rash.") | {"private": True}, say([PICTURE]), say("I see.", "assistant")
HELLO, SECRET = say("Hi."), say("Off the record, I will resign.")
STEPS = [message for api in FORMATS for output in ("", "ok") for message in write_step(api, [("read", {}, output)])]
CALL, RESULT = write_step("openai", [("read", {}, "ok")])
MIXED = say([*STEPS[-1]["content"], {"type": "text", "text": "Go on."}])
SPOKEN = [PRIVATE, PHOTO, REPLY, REPLY, HELLO, SECRET, MIXED, say("Be brief.", "system")]


def link(message, ordinal):
    return message if ordinal is None else message | {"reply_to": f"m{ordinal}"}


MESSAGES = st.builds(
    link, st.sampled_from(SPOKEN) | st.sampled_from(SPOKEN + STEPS), st.none() | st.integers(0, 8)
)  # fmt: skip


def query_session(messages, query, erased=(), *, as_stubs=False):
    """With `as_stubs`, the log is folded as it is once the eraser has rewritten it. The messages are one write."""
    events = [
        replace(
            appended(f"m{row.ordinal}", row.text, role=row.role, private="private" in sent),
            original=row.original,
            name=sent.get("name"),
        )
        for sent, row in zip(messages, to_rows(messages), strict=True)
    ]
    deletions = [deleted(f"m{ordinal}") for ordinal in erased if ordinal < len(events)]
    for deletion in deletions if as_stubs else ():
        ordinal = int(deletion.message_id[1:])
        events[ordinal] = RULES[type(deletion)].build_deletion_stub(events[ordinal], deletion.message_id)

    async def run(folder):
        store = await open_store(folder)
        try:
            await store.apply(to_entries([created(), events, *deletions]))
            key = (await store.session("s", TENANT_DEFAULT)).session_key
            return await store.run_query(
                lambda connection: query(connection, key, messages_between(connection, key, 0, len(events), NO_LIMIT))
            )
        finally:
            await store.close()

    with scratch_folder() as folder:
        return asyncio.run(run(Path(folder)))


def list_all_private(connection, key, _rows):
    return list_private(connection, key, range(2**31))


def list_private_plainly(rows):
    """The rules as the manual has them, one message at a time. Only people's messages have a mark here."""
    private, links, calls = {}, {}, {}
    states = {}  # of the chat and of each thread: whether its exchange has a mark, and whether it is answered
    waiting = []  # the private questions that no answer has followed, but for those to other people
    for row in rows:
        post = describe_post(row)
        call = calls.get(min(post.results, default=None))
        parent = links[post.message_id] = post.link if post.link in private else links.get(call)
        for key in {None, parent}:
            has_mark, is_answered = states.get(key, (False, False))
            states[key] = has_mark and not (post.kind == PERSON and is_answered), is_answered
        states[None] = states[None][0] or bool(waiting), states[None][1]
        is_private = row.private or (post.is_reply and (states[parent][0] or private.get(parent) or private.get(call)))
        if post.kind == ANSWER:
            waiting = [each for each in waiting if post.link in set(private) - {each.message_id, each.link}]
        elif post.kind == PERSON and row.private:
            waiting.append(post)
        for key in {None, parent} if post.kind != SYSTEM else ():
            states[key] = states[key][0] or bool(is_private), post.kind == ANSWER
        private[post.message_id] = bool(is_private)
        calls.update(dict.fromkeys(post.calls, post.message_id))
    return [row.ordinal for row in rows if private[row.message_id]]


def compare_pages(connection, key, rows):
    """Return the private ordinals. Each is decided alike by itself, from as little of the session as that needs."""
    private = list_all_private(connection, key, rows)
    assert [
        each for row in rows for each in list_private(connection, key, range(row.ordinal, row.ordinal + 1))
    ] == private
    return private


def compare(connection, key, rows):
    ordinals = range(len(rows))
    assert turns.list_turn_starts(connection, key, ordinals) == turns.find_turn_starts(rows)
    assert compare_pages(connection, key, rows) == list_private_plainly(rows)

    indexed = recall_page(connection, key, 0, len(rows))
    assert indexed == [row for first in ordinals for row in recall_page(connection, key, first, first + 1)]
    frame = build_scope_frame([build_index(indexed)])
    for row, request in zip(indexed, frame.requests, strict=True):
        assert (request != NO_ROW and indexed[request] is row) == turns.is_request(row)
        assert request == NO_ROW or row.role == "system" or row.private or not indexed[request].private
    if len(indexed) == len(rows):  # else the index knows less
        off_the_record = list_marked(connection, key, ordinals, asks_off_the_record, counts_erased=False)
        assert set(off_the_record) <= {
            row.ordinal for row in rows if frame.exchange_flags[row.ordinal] & OFF_THE_RECORD
        }


@given(st.lists(MESSAGES, max_size=14))
@example([PRIVATE, REPLY, PHOTO, REPLY])
@example([SECRET, HELLO, link(CALL, 1), HELLO, REPLY, HELLO, RESULT, REPLY])
def test_all_definitions_agree(messages):
    query_session([REPLY, *messages], compare)


@given(st.lists(MESSAGES, max_size=14), st.sets(st.integers(0, 14), max_size=4))
def test_a_rewritten_log_hides_the_same_replies(messages, erased):
    chat = [REPLY, *messages]

    assert query_session(chat, compare_pages, erased, as_stubs=True) == query_session(chat, compare_pages, erased)


NAMED = [message | {"name": name} for message in (PRIVATE, HELLO) for name in ("Ann", "Bob")]
IN_GROUP = st.builds(
    link,
    st.sampled_from([*NAMED, REPLY, REPLY | {"private": True}, CALL, RESULT]) | st.sampled_from(SPOKEN + STEPS),
    st.none() | st.integers(0, 6),
)


def list_hidden_by_reader(connection, key, rows):
    """Return what is hidden from a member of the team, from Ann, and from Bob. Each is decided alike by itself."""
    finders = [list_private, *(OtherSpeakersFinder(hash_speaker(name)) for name in ("Ann", "Bob"))]
    hidden = [find(connection, key, range(2**31)) for find in finders]
    spans = [range(row.ordinal, row.ordinal + 1) for row in rows]
    assert [[each for span in spans for each in find(connection, key, span)] for find in finders] == hidden
    return hidden


@given(st.lists(IN_GROUP, min_size=4, max_size=14), st.sets(st.integers(0, 9), min_size=1, max_size=3), st.booleans())
@example(messages=[PRIVATE, REPLY, HELLO, link(CALL, 0), RESULT], erased={3}, as_stubs=False)
@example(messages=[HELLO, link(PRIVATE, 0), REPLY, HELLO, link(REPLY, 0)], erased={0}, as_stubs=True)
def test_erasing_a_message_uncovers_no_other(messages, erased, as_stubs):
    before = query_session(messages, list_hidden_by_reader)

    after = query_session(messages, list_hidden_by_reader, erased, as_stubs=as_stubs)

    assert [set(old) - erased - set(new) for old, new in zip(before, after, strict=True)] == [set()] * len(before)


@pytest.mark.parametrize(
    ("messages", "erased", "private"),
    [
        ([PRIVATE, REPLY, PHOTO, REPLY], (), [0, 1]),
        ([PRIVATE, PHOTO, REPLY], (), [0, 2]),
        ([PRIVATE, HELLO, REPLY, HELLO, REPLY], (), [0, 2]),
        ([PRIVATE, HELLO, link(REPLY, 1), HELLO, link(REPLY, 0)], (), [0, 4]),
        ([PRIVATE, CALL, HELLO, REPLY, HELLO, RESULT, REPLY], (), [0, 1, 3, 5, 6]),
        ([HELLO, REPLY, link(PRIVATE, 0), link(REPLY, 0), link(HELLO, 0), link(REPLY, 0)], (), [2, 3]),
        ([PRIVATE, link(HELLO, 0), link(REPLY, 1)], (), [0]),
        ([PRIVATE, HELLO, link(REPLY, 9)], (), [0, 2]),
        ([PRIVATE, HELLO, REPLY | {"reply_to": {"id": "m1"}}], (), [0, 2]),
        ([HELLO, CALL, RESULT | {"private": True}, link(REPLY, 0), HELLO, link(REPLY, 4)], (), [2, 3]),
        ([say("Rules.", "system") | {"private": True}, HELLO, REPLY], (), [0]),
        ([PRIVATE, HELLO, REPLY], [0, 1], [2]),
        ([PRIVATE, HELLO, REPLY, HELLO, REPLY], [0, 2], []),
        ([PRIVATE, HELLO, REPLY, HELLO, link(REPLY, 0)], [0], [2, 4]),
        ([HELLO, link(PRIVATE, 0), link(REPLY, 0)], [1], [2]),
        ([PRIVATE, link(REPLY, 0), HELLO, link(REPLY, 1)], [1], [0, 3]),
        ([PRIVATE, HELLO, link(REPLY, 1), HELLO, REPLY, HELLO, REPLY], (), [0, 4]),
        ([PRIVATE, link(REPLY, 0), HELLO, REPLY], (), [0, 1]),
        ([PRIVATE, link(REPLY, 99), HELLO, REPLY], (), [0, 1]),
        ([PRIVATE, *[HELLO, link(REPLY, 1)] * 31, HELLO, REPLY], (), [0, 64]),
        ([PRIVATE, *[HELLO, link(REPLY, 1)] * 32, HELLO, REPLY], (), [0]),
        ([SECRET, REPLY, HELLO, REPLY], [0], [1]),
        ([PRIVATE, REPLY, HELLO, REPLY], [2], [0, 1]),
        ([PRIVATE, REPLY, *[HELLO] * 260, link(CALL, 0), RESULT], [262], [0, 1, 263]),
    ],
    ids=[
        "a photo after the answer", "a photo before it", "a colleague in between", "links", "a late result",
        "a thread that links to its first message", "a colleague's reply", "a link to nothing", "a link of another form",
        "a private result", "the app's words", "an erased question", "an erased exchange", "a link to an erased question",
        "an erased question in a thread", "a link to an erased answer", "an answer to a colleague first",
        "a linked answer ends the wait", "so does one with a link to nothing", "a long wait", "too long a wait",
        "an erased question off the record", "an erased public question", "an erased call long after its question",
    ],
)  # fmt: skip
@pytest.mark.parametrize("as_stubs", [False, True])
def test_a_mark_reaches_its_replies(messages, erased, private, as_stubs):
    assert query_session(messages, compare_pages, erased, as_stubs=as_stubs) == private


@pytest.mark.parametrize(
    ("messages", "erased"),
    [
        ([SECRET, REPLY, HELLO, link(CALL, 0), RESULT], 3),
        ([SECRET, link(REPLY, 0), HELLO, REPLY, HELLO, link(REPLY, 1)], 1),
    ],
    ids=["a call", "an answer"],
)
def test_a_reply_stays_off_the_record_without_the_message_that_links_it(messages, erased):
    def read_last_flags(connection, key, _rows):
        rows = recall_page(connection, key, 0, len(messages))
        return build_scope_frame([build_index(rows)]).exchange_flags[-1]

    assert query_session(messages, read_last_flags, [erased]) & OFF_THE_RECORD


@pytest.mark.parametrize("api", FORMATS)
def test_words_before_a_look_up_are_no_answer(api):
    step = drop_placeholders(write_step(api, [call_tool(query="notice")], "Let me look."))

    def read_last_flags(connection, key, rows):
        return build_scope_frame([build_index(recall_page(connection, key, 0, len(rows)))]).exchange_flags[-1]

    assert query_session([SECRET, *step, HELLO, REPLY], read_last_flags) & OFF_THE_RECORD


OFTEN_LINKED = st.builds(
    link,
    st.sampled_from([HELLO, HELLO, REPLY, REPLY, CALL, RESULT, say("Be brief.", "system")]).flatmap(
        lambda message: st.sampled_from([message] * 7 + [message | {"private": True}])
    ),
    st.none() | st.integers(0, 2) | st.integers(0, 30),
)


@given(st.lists(OFTEN_LINKED, min_size=20, max_size=40), st.sets(st.integers(0, 39), max_size=6))
def test_what_is_skipped_on_the_way_to_a_far_parent_decides_nothing(messages, erased):
    with pytest.MonkeyPatch.context() as patch:
        for module in replies, reply_dependencies, private_exchanges:
            patch.setattr(module, "DISTANCE_MAX", 5)
        for module in replies, reply_dependencies:
            patch.setattr(module, "WAIT_DISTANCE_MAX", 6)

        query_session(messages, compare_pages, erased)


FILLER = [HELLO, REPLY] * 8
PRIVATE_CALL, PRIVATE_RESULT, PRIVATE_RULES = (each | {"private": True} for each in (CALL, RESULT, SPOKEN[-1]))


@pytest.mark.parametrize(
    ("messages", "erased", "is_private"),
    [
        ([PRIVATE, REPLY, *FILLER, HELLO], (), True),
        ([HELLO, *FILLER, PRIVATE, *FILLER, HELLO], (), False),
        ([HELLO, *FILLER, link(PRIVATE, 0), *FILLER, HELLO], (), True),
        ([HELLO, *FILLER, link(PRIVATE, 0), *FILLER, HELLO], [17], True),
        ([HELLO, *FILLER, link(CALL, 0), *FILLER, PRIVATE_RESULT, REPLY, *FILLER, HELLO], (), True),
        ([HELLO, *FILLER, PRIVATE_CALL, *[HELLO] * 20], (), True),
        ([HELLO, *FILLER, PRIVATE_CALL, *[HELLO] * 20], [17], True),
        ([HELLO, *FILLER, PRIVATE_CALL, REPLY, *[HELLO] * 20], (), False),
        ([HELLO, *FILLER, PRIVATE_CALL, link(REPLY, 0), link(HELLO, 0), *FILLER, HELLO], (), False),
        ([HELLO, *FILLER, HELLO, REPLY, *FILLER, HELLO, link(PRIVATE_RULES, 9)], (), False),
    ],
    ids=[
        "a private parent", "a private message elsewhere", "a private question in the thread", "an erased one",
        "a private result of the thread's call", "a private step before many people", "an erased one before them",
        "an answer after that step", "a private step in an earlier stretch", "the app's words in another thread",
    ],
)  # fmt: skip
def test_a_reply_to_an_old_message_is_private_as_in_the_whole_session(messages, erased, is_private):
    private = query_session([*messages, link(REPLY, 0)], compare_pages, erased)

    assert (len(messages) in private) == is_private
