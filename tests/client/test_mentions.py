"""Forgetting a subject, on a real node. The texts are model-written."""

import json
from typing import Any

import pytest

from engram_client import AsyncEngram, ConflictError, Engram, InvalidError, User
from engram_client.mem0 import Memory
from tests.server_process import ServerProcess

FILLER = "The tenant keeps the garden tidy. " * 100


@pytest.fixture
def ann(engram: Engram, session_id: str) -> User:
    return engram.user(session_id.replace(" ", "-"))


def call_tools(**arguments_by_name: object) -> dict[str, Any]:
    calls = [
        {"id": name, "type": "function", "function": {"name": name, "arguments": json.dumps(arguments)}}
        for name, arguments in arguments_by_name.items()
    ]
    return {"role": "assistant", "content": None, "tool_calls": calls}


@pytest.mark.parametrize(
    ("subject", "chat"),
    [
        ("my salary", "+My salary is 48,000.|+Got it, 48,000.|My rent is 900.|Got it, 900."),
        ("salary", "+My salary is 48,000. What is the capital of Peru?|?Lima is the capital of Peru."),
        (
            "salary",
            "+My salary is 48k.|?Noted.|Can I afford a boat?|+On 48,000 a year, no.|?My car cost 48,000.|?Fine, 48,000.",
        ),
        (
            "salary",
            "+My salary is 48,000, and my rent 1,275.|?Fine.|When is my service due?|?At 48,000 miles.|I paid 1,275.",
        ),
        ("salary", "Plan my budget.|+What is your salary?|+About 3,100.|+With 3,100 you can save.|I have a dog."),
        ("salary", "+I make 48,000 a year.|+I noted your salary of 48,000.|+Sorry, it's 52,000.|+52,000 then."),
        ("door code", "+My door code is 4711.|?Saved.|I have a dog.|Nice.|+I typed 4711 twice."),
        ("password", "+What is my password?|+bluefalcon|Thanks!|You are welcome."),
        (
            "my sister",
            "+My sister Ana likes figs.|+Figs it is.|?She is 30.|?Fine.|My brother likes figs.|Fine.|?Ana called.",
        ),
        ("my sister", "?Tom's sister is a vet.|Nice.|+Where does my sister live?"),
        ("colour", "+My colour is blue.|+Blue it is."),
        ("address", "+My address is 12 Mill Lane.|?Fine.|I need 12 eggs for Monday morning.|+They go to 12 Mill Lane."),
        ("phone", "+My phone is 555-867-5309.|?Fine.|Who should the plumber call?|+555 867 5309"),
        ("my address", "?How was the crisis addressed?|With loans."),
        ("the user's weight", "?Which weight suits squats?|Twelve kilos.|+My weight is 81 kg."),
        ("where I work", "?Does that work?|Yes.|+I work at the mill."),
        ("my ex", "?My ex-boss called.|Fine.|+My ex called."),
        ("safe code", "+My safe code is AB7741K.|?Saved.|I have a dog.|Nice.|+typed ab7741k twice"),
        ("4111111111111111", "+Use 4111 1111 1111 1111 09/28."),
        ("Bill", "+I met Bill today.|?Nice.|?The bill was high."),
        ("工资", "+我的工资是两万。|+好的 两万。|我喜欢猫。|好的。"),
    ],
)
def test_replies_that_repeat_a_subject_are_listed_and_doubtful_ones_are_optional(
    ann: User, subject: str, chat: str
) -> None:
    lines = chat.split("|")
    ann.add_all([{"role": ("user", "assistant")[n % 2], "content": line.lstrip("+?")} for n, line in enumerate(lines)])

    found = ann.mentions.find(subject)

    assert [f"+{each.text}" for each in found] == [line for line in lines if line[0] == "+"]
    assert [f"?{each.text}" for each in found.optional if each.reason != "related"] == [
        line for line in lines if line[0] == "?"
    ]


def test_other_wordings_are_shown_with_their_replies_and_never_erased_by_default(ann: User) -> None:
    ann.add("The printer is jammed.")
    ann.add("I earn 48,000.")
    ann.add("Noted.", role="assistant")

    found = ann.mentions.find("my salary")

    assert [(each.text, each.reason) for each in found.optional] == [
        ("I earn 48,000.", "related"),
        ("Noted.", "related"),
    ]
    assert ann.mentions.forget(found).erased == 0


def test_a_long_reply_with_an_everyday_word_is_optional_unless_it_is_about_the_user(ann: User) -> None:
    for question, reply in [
        ("Plan a trip.", "Try dog sledding."),
        ("Plan a day.", "Walk your dog."),
        ("My dog bites.", "Dogs do."),
    ]:
        ann.add(question)
        ann.add(f"{reply} {FILLER[:500]}", role="assistant")

    found = ann.mentions.find("dog")

    assert [each.text.strip("… ") for each in found] == ["Walk your dog.", "My dog bites.", "Dogs do."]
    assert [each.reason for each in found.optional if each.reason != "related"] == ["passing"]


def test_fields_that_an_app_puts_on_every_message_list_nothing(ann: User) -> None:
    for text, role in [("My name is Ann.", "user"), ("Noted.", "assistant"), ("I have a dog.", "user")]:
        ann.add(text, role=role, metadata={"build": 48123, "model_name": "small"})

    assert [each.text for each in ann.mentions.find("my name")] == ["My name is Ann."]


def test_every_kind_is_erased_from_disk_and_other_users_keep_theirs(
    engram: Engram, node: ServerProcess, ann: User
) -> None:
    bob = engram.user(f"not {ann.user_id}")
    bob.add("My zither is new.")
    ann.add_all([{"role": "user", "content": f"My zither is quokka{number}."} for number in range(300)])
    ann.add("A quokka", metadata={"topics": ["zither"]})
    ann.add("A quokka", data={"zitherName": 1})
    ann.add("I have a dog.")
    ann.pin("Her zither is a quokka.")
    ann.pin("Her other zither is a quokka.")
    ann.knowledge.state("plays_zither", "quokka")
    ann.add_file(b"quokka", name="zither.txt")
    engram.documents(ann.user_id, user_id=ann.user_id).put("k", {"zither": "quokka"})
    found = ann.mentions.find("zither")

    gone, again = ann.mentions.forget(found), ann.mentions.forget(found)

    assert {each.kind for each in found} >= {"message", "fact", "statement", "file", "document"}
    assert (gone.erased, gone.already_gone) == (len(found), 0)
    assert (again.erased, again.already_gone) == (0, len(found))
    assert [message.content for message in ann.session().messages()] == ["I have a dog."]
    assert {b"quokka" in path.read_bytes() for path in node.data.rglob("*.db*")} == {False}
    assert len(bob.mentions.find("zither")) == 1


@pytest.mark.parametrize(
    ("following", "is_erased"),
    [
        ("Sorry, correction: it's cashews.", True),
        ("I meant walnuts", True),
        ("*hazelnuts", True),
        ("Almonds, not peanuts.", True),
        ("Sorry, I have to go now.", False),
        ("I meant to ask you about trains.", False),
        ("Wait, is tomorrow a holiday?", False),
        ("No thanks", False),
        ("No, thank you!", False),
        ("I keep bees.", False),
    ],
)
def test_a_correction_goes_with_what_it_corrects(ann: User, following: str, *, is_erased: bool) -> None:
    ann.add_all([("user", "My sister is allergic to peanuts."), ("assistant", "Noted."), ("user", following)])

    assert (following in [each.text for each in ann.mentions.find("my sister's allergy")]) == is_erased


@pytest.mark.parametrize(
    "following",
    [
        "Sorry, he is allergic to penicillin.",
        "Sorry, he is 12.",
        "no, fifty",
        "Actually it was more, I always mix those up.",
        "I mean, I really love my bees.",
    ],
)
def test_a_doubtful_correction_is_optional(ann: User, following: str) -> None:
    ann.add_all([("user", "My salary is 48,000."), ("user", following)])

    found = ann.mentions.find("my salary")
    ann.mentions.forget(found)

    assert [(each.text, each.reason) for each in found.optional] == [(following, "nearby")]
    assert [each.content for each in ann.messages()] == [following]


def test_a_subject_can_name_its_owner(ann: User) -> None:
    ann.add_all([("user", "My brother's wedding is in June."), ("user", "Tom's brother's wedding is in May.")])

    assert [each.text for each in ann.mentions.find("my brother's wedding")] == ["My brother's wedding is in June."]


def test_what_was_written_or_changed_after_the_listing_stays(engram: Engram, ann: User) -> None:
    documents, session = engram.documents(ann.user_id, user_id=ann.user_id), ann.session(ann.user_id)

    def write(text: str, replaces: str | None) -> None:
        session.delete()
        session.add(text, id="m")
        ann.pin(text, id="f", replaces=replaces)
        ann.add_file(text.encode(), name="salary.txt")
        documents.put("k", {"text": text})

    write("Old salary", None)
    found = ann.mentions.find("salary")
    write("New salary", "f")

    gone = ann.mentions.forget(found)

    assert (gone.erased, gone.already_gone, gone.changed) == (0, 1, 3)
    assert len(ann.mentions.find("new salary")) == 4


def test_what_has_much_else_in_it_is_erased_only_on_request(engram: Engram, ann: User) -> None:
    session = ann.session(ann.user_id, agent_id=ann.user_id, metadata={"title": "Salary talk"})
    session.add("Never guess a salary.", role="system")
    session.add(f"{FILLER} Proof of salary is required.")
    ann.add_file(f"{FILLER} Proof of salary is required.".encode(), name="lease.txt")
    engram.files(agent_id=ann.user_id).add(b"Salary bands", name="salary.txt")
    for text in ("Salary: 5", "Nothing"):
        ann.add_file(text.encode(), name="plan.txt")
        engram.documents(ann.user_id, user_id=ann.user_id).put("k", {"text": text})
    found = ann.mentions.find("salary")

    with pytest.raises(InvalidError, match="delete the session"):
        ann.mentions.forget(found.optional)
    gone = ann.mentions.forget(each for each in found.optional if each.reason == "old_version")

    assert (len(found), gone.erased) == (0, 2)
    assert all("salary" in each.text.lower() for each in found.optional)
    assert [each.reason for each in ann.mentions.find("salary").optional] == [
        "session_metadata", "system_prompt", "passing", "passing", "agent_file",
    ]  # fmt: skip


def test_a_tool_call_goes_with_its_results_and_the_current_turn_stays(ann: User) -> None:
    ann.add("Check the calendar.")
    results = [{"role": "tool", "tool_call_id": name, "content": "ok"} for name in ("find", "clock")]
    ann.add_all([call_tools(find={"who": "Zoë"}, clock={}), *results])
    ann.add("Forget Zoë.")
    ann.add_all([call_tools(forget={"subject": "Zoë"})])

    found = ann.mentions.find("Zoë")

    assert [each.reason for each in found] == ["names", "tool_call", "tool_call"]
    assert [each.reason for each in found.optional if each.reason != "related"] == ["current_turn"] * 2
    assert not ann.mentions.find("function")


@pytest.mark.node
def test_notes_are_shown_with_their_message_and_can_be_erased_alone(learning_engram: Engram, session_id: str) -> None:
    ann = learning_engram.user(session_id)
    ann.add("[diet] I am vegan [home] I live in Oslo")
    ann.learn()
    message, *notes = found = ann.mentions.find("vegan")

    ann.mentions.forget(note for note in notes if note.reason == "names")

    assert {note.reason: note.erased_with for note in notes} == {"names": [message.ref], "derived": [message.ref]}
    assert [note.quote for note in ann.notes.list()] == ["I live in Oslo"]
    assert ann.mentions.forget(found).erased == 2


def test_memories_of_mem0_are_listed_with_their_replies(engram: Engram, ann: User) -> None:
    memory = Memory(client=engram)
    chat = [("user", "My rent is 900."), ("assistant", "Got it, 900."), ("user", "I have a dog.")]
    memory.add([{"role": role, "content": text} for role, text in chat], user_id=ann.user_id)

    ann.mentions.forget(ann.mentions.find("rent"))

    assert [each["memory"] for each in memory.get_all(user_id=ann.user_id)["results"]] == ["I have a dog."]
    assert not ann.mentions.find("data")


def test_a_wrong_list_erases_nothing(engram: Engram, ann: User) -> None:
    ann.session(ann.user_id).add("My salary is low.")
    found = ann.mentions.find("salary")

    for wrong in ("salary", [*found, "salary"], ann.search("salary"), None):
        with pytest.raises(InvalidError):
            ann.mentions.forget(wrong)
    with pytest.raises(InvalidError, match="listed for user 'bob'"):
        engram.user("bob").mentions.forget(found)
    with pytest.raises(ConflictError):
        engram.user("bob").session(ann.user_id).mentions.find("salary")

    assert ann.mentions.find("salary") == found


async def test_a_session_forgets_only_its_own_also_with_redaction(node: ServerProcess, ann: User) -> None:
    ann.session().pin("Her salary is low.")
    ann.session(ann.user_id).add("My salary is high.")

    async with AsyncEngram(node.url, redact=True) as engram:
        mentions = engram.user(ann.user_id).session().mentions
        await mentions.forget(await mentions.find("salary"))
        with pytest.raises(InvalidError, match="redaction"):
            await mentions.find("<private>salary</private>")

    assert [each.text for each in ann.mentions.find("salary")] == ["My salary is high."]
