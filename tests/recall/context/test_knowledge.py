"""What is true now as lines of a context."""

import msgspec

from engram.knowledge.statements import COLLECTION, Statement
from engram.projections.primary.rows import RecordRow, SessionRow
from engram.recall.context.knowledge import NOTHING, OTHERS_MAX, known_in
from engram.recall.context.reader import ContextReader, ContextRequest, Owner
from engram.session_ids import home_id
from tests.recall.context.test_reader import Memory, read
from tests.recall.rows import DAY_MS, NOON_MS, TOKENS, message, session

TODAY_MS = NOON_MS - NOON_MS % DAY_MS


def stated(
    slot: int, relation: str, thing: str, since: int = 0, *, replaces: bool = False, subject: str = ""
) -> RecordRow:
    """Return a statement that is true since so many days."""
    value = Statement(
        subject=subject, relation=relation, object=thing, replaces=replaces, valid_from_ms=TODAY_MS - since * DAY_MS
    )
    return RecordRow(
        1, slot, f"n{slot}", COLLECTION, f"st-{slot}", msgspec.json.encode(value).decode(), None, None, None, 0, slot, 0,
        slot, 0,
    )  # fmt: skip


def with_records(row: SessionRow, count: int = 1) -> SessionRow:
    return row._replace(record_count=count, user_id="ann")


def of_ann(*rows: RecordRow, here: tuple[RecordRow, ...] = ()) -> Memory:
    """Return memory in which Ann's home has statements, and her session `s1` those in `here`."""
    memory = Memory([message(9, "Where do I live?")])
    memory.sessions[0] = with_records(memory.sessions[0], len(here))
    memory.home = with_records(session(7, session_id=home_id("ann")), len(rows))
    memory.records = {7: list(rows), 1: list(here)}
    return memory


async def text_of(memory: Memory, max_tokens: int = 8000, now_ms: int = NOON_MS) -> str:
    asked = ContextRequest("s1", max_tokens, now_ms=now_ms)
    return (await ContextReader(memory, memory, TOKENS, short_term_count=20).read(asked, "default")).context


async def test_what_is_true_of_a_user_is_in_every_context_with_its_day() -> None:
    memory = of_ann(stated(2, "lives_in", "Porto", 30, replaces=True), stated(3, "lives_in", "Oslo", 1, replaces=True))

    text = await text_of(memory)

    assert text.startswith("True now:\n- lives in: Oslo (since 2026-04-30)\n\n")
    assert "Porto" not in text
    assert "Porto" in await text_of(memory, now_ms=NOON_MS - 5 * DAY_MS)


async def test_a_new_conversation_knows_it_too() -> None:
    memory = of_ann(stated(2, "lives_in", "Porto"))
    reader = ContextReader(memory, memory, TOKENS, short_term_count=20)

    context = await reader.read(ContextRequest(Owner(user_id="ann"), 800, now_ms=NOON_MS), "default")
    hidden = await reader.read(
        ContextRequest("s1", 800, now_ms=NOON_MS), "default", sees=lambda row: row.session_key == 1
    )

    assert context.context == "True now:\n- lives in: Porto (since 2026-05-01)"
    assert "Porto" not in hidden.context


async def test_a_conversation_can_know_better() -> None:
    here = stated(5, "lives_in", "Oslo", 1, replaces=True)
    memory = of_ann(stated(2, "lives_in", "Porto", 30, replaces=True), stated(3, "likes", "tea", 30), here=(here,))

    assert (await text_of(memory)).startswith(
        "True now:\n- lives in: Oslo (since 2026-04-30)\n- likes: tea (since 2026-04-01)\n\n"
    )


async def test_each_line_is_counted_and_says_where_it_comes_from() -> None:
    memory = of_ann(stated(2, "lives_in", "Porto", subject="Ana"), here=(stated(5, "likes", "tea", 1),))

    context = await ContextReader(memory, memory, TOKENS, short_term_count=20).read(
        ContextRequest("s1", 8000, now_ms=NOON_MS), "default"
    )

    assert context.tokens == TOKENS.count(context.context) == sum(part.tokens for part in context.sections)
    [known] = [part for part in context.sections if part.name == "knowledge"]
    assert [(item.id, item.session_id, item.index) for item in known.items] == [("st-2", "", 2), ("st-5", "s1", 5)]
    assert "- Ana lives in: Porto (since 2026-05-01)" in context.context


async def test_what_the_question_is_about_gets_room_first() -> None:
    others = [stated(place, "likes", f"thing number {place}") for place in range(3, 300)]
    memory = of_ann(stated(2, "lives_in", "Porto", 90), *others)

    context = await ContextReader(memory, memory, TOKENS, short_term_count=20).read(
        ContextRequest("s1", 300, now_ms=NOON_MS), "default"
    )

    [known] = [part for part in context.sections if part.name == "knowledge"]
    assert "lives in: Porto" in context.context
    assert known.tokens <= 62
    assert sum(each.section == "knowledge" for each in context.omitted) >= OTHERS_MAX


async def test_without_statements_nothing_is_added() -> None:
    context = await read(Memory([message(9, "Hello")]))

    assert context.context == "Conversation:\nuser: Hello"
    assert [part.name for part in context.sections] == ["core", "memories", "conversation"]


def test_lines_are_worked_out_again_when_time_ends_one() -> None:
    ends = Statement(relation="plan", object="Pro", valid_from_ms=100, valid_to_ms=200)
    row = stated(1, "plan", "Pro")._replace(value=msgspec.json.encode(ends).decode())
    known = known_in([row])

    lines = [known.lines(now_ms, 0) for now_ms in (50, 99, 100, 199, 200)]

    assert [len(each.rows) for each in lines] == [0, 0, 1, 1, 0]
    assert lines[0] is lines[1]
    assert lines[2] is lines[3]
    assert "until 1970-01-01" in lines[2].rows[0].text
    assert NOTHING.lines(0, 0).rows == []


def test_a_statement_too_long_for_its_room_keeps_no_others_out() -> None:
    short = [stated(place, "likes", f"thing {place}", 9) for place in range(2, 22)]
    lines = known_in([stated(1, "motto", "word " * 190), *short]).lines(NOON_MS, 0)

    assert len(lines.by_worth("", 150, lambda text: len(text.split()))) == 21


def test_a_message_does_not_make_a_users_statements_be_worked_out_again() -> None:
    of_user, here = known_in([stated(1, "likes", "tea")]), [stated(2, "plan", "Pro")]
    first = of_user.joined(known_in(here), 1)
    of_user.joined(known_in([stated(3, "plan", "Free")]), 2)

    assert of_user.joined(known_in(here), 1) is first
    assert len(of_user.joined(known_in([*here, stated(4, "seat", "12A")]), 1).lines(NOON_MS, 0).rows) == 3


def test_a_statement_about_the_question_comes_before_one_that_mentions_it() -> None:
    rows = [stated(1, "budget", "5000 EUR", 9), stated(2, "plan", "ask Ben about venue, music, budget and guests")]

    first, _ = known_in(rows).lines(NOON_MS, 0).by_worth("What is my budget?", 60, TOKENS.count)

    assert first.statement_id == "st-1"


async def test_a_value_that_has_changed_has_room_before_others_that_fit_the_question() -> None:
    changed = [
        stated(2, "where I live", "Porto", 60, replaces=True),
        stated(3, "where I live", "the old town of Oslo", 30, replaces=True),
    ]
    others = [stated(slot, f"live {slot}", "music", 1) for slot in range(4, 20)]

    text = await text_of(of_ann(*changed, *others), max_tokens=200)

    assert "Oslo" in text
