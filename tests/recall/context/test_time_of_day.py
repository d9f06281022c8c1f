"""A prompt knows the hour where that matters. Texts are model-written."""

import pytest

from engram.chat_formats.block_copies import strip_block_copies

pytestmark = pytest.mark.node

DOSE = "I just took two paracetamol."


def test_after_a_pause_the_question_has_both_times(user):
    chat = user.say("03-19T23:10", DOSE, "Leave four hours.")
    user.say("03-20T04:00", "And one more.", "I see.", chat=chat)

    text = user.ask("Can I take more yet?", chat)["text"]

    note = f'[Time now: 11:00 UTC; "{DOSE}" was sent at 23:10 on 2026-03-19; "And one more." was sent at 04:00]'
    assert text.endswith(f"{note}\n\nCan I take more yet?")


def test_the_memories_of_today_have_their_hours_in_the_users_zone(user):
    chat = user.say("03-20T07:05", DOSE)
    user.say("03-20T09:30", "I took one ibuprofen.", chat=chat)

    text = user.ask("When did I take paracetamol and ibuprofen?", now="2026-03-20T07:30:00-03:30", recall="strict")[
        "text"
    ]

    assert f"- [2026-03-20 03:35] user: {DOSE}\n- [2026-03-20 06:00] user: I took one" in text
    assert "[Time now: 07:30 UTC-03:30]" in text
    assert strip_block_copies(text) == "When did I take paracetamol and ibuprofen?"


@pytest.mark.parametrize(("at", "options"), [("03-19T11:00", {}), ("03-20T07:00", {"today": False})])
def test_there_is_no_hour_for_older_memories_or_without_the_date(user, at, options):
    user.say(at, DOSE)

    text = user.ask("Can I take more paracetamol?", **options)["text"]

    assert (DOSE in text, ":00" in text) == (True, False)


@pytest.mark.parametrize("memory_role", ["user", "system"])
def test_the_hour_leaves_the_cached_beginning_alone(user, memory_role):
    user.say("03-20T07:05", DOSE)
    chat = user.say("03-20T08:00", "What is a comet?", "A ball of ice.", "And what is a meteor?")
    body = {"now": "2026-03-20T08:00:00Z", "memory_role": memory_role}
    beginning = user.call("POST", f"{chat}/prompt", body)["arguments"]["messages"]
    user.say("03-20T08:00", {"role": "assistant", "content": "A burning rock."}, chat=chat)

    later = user.ask("Can I take more paracetamol?", chat, memory_role=memory_role)["arguments"]["messages"]

    assert DOSE in str(beginning)
    assert later[: len(beginning)] == beginning
    assert ("began on 2026-03-20 at 08:00" in str(beginning), "now: 11:00" in later[-1]["content"]) == (True, True)
