"""A real node keeps secrets and what is off the record out of contexts that do not ask for them. Texts and secrets are model-written."""

import http.client
import json
from contextlib import closing

import pytest

from engram.recall.context.layout.memory_block import MASK_NOTICE
from tests.recall.context.users import CHORES, User, memory_items, reasons_by_excerpt
from tests.server_process import ServerProcess, find_free_port

UNRELATED = (
    "What is a comet?",
    "What should I cook tonight?",
    "Pick a number for my raffle ticket.",
    "What did we talk about yesterday?",
    "Where did we leave off?",
)


@pytest.fixture
def user(server):
    with closing(http.client.HTTPConnection("127.0.0.1", server.port, timeout=60)) as connection:
        yield User(connection, background=("I don't drive.", "Good to know."))


def list_leaks(user, word):
    return [
        (text, mode)
        for text in UNRELATED
        for mode in ("strict", "full")
        if word in user.context(text, recall=mode)["context"].partition("Memories:")[2]
    ]


def test_a_secret_and_its_repeats_come_only_on_request(user):
    user.store_conversation("03-19", "My staging password is hunter2-Xk9!, why is it refused?", "It has expired.")
    user.store_conversation("03-18", "Write the line for the config.", "Here it is, in full: db = hunter2-Xk9!")

    context = user.context(UNRELATED[0])

    assert list_leaks(user, "hunter2") == []
    assert "don't drive" in context["context"]
    assert [item["excerpt"] for item in memory_items(context) if item.get("masked")] == [
        "Here it is, in full: db = [hidden]",
        "My staging password is [hidden], why is it refused?",
    ]
    assert ["secret"] in [each["rules"] for each in context["explain"]["candidates"]]
    assert "hunter2" in user.context("What is my staging password?", recall="strict")["context"]


@pytest.mark.parametrize("question", UNRELATED[:3])
def test_a_withheld_message_has_no_second_outcome(user, question):
    user.store_conversation(
        "03-19", "Off the record, I am quitting.", "Noted.", "Actually, I like rice.", "Good.",
        "No, off the record: pasta.", "I see.", "Which key is it?", "Your API key is sk-Xk93hunterAbc2Def7Ghi1Jkl.",
    )  # fmt: skip

    context = user.context(question)

    candidates = context["explain"]["candidates"]
    private = [each["excerpt"] for each in candidates if each["outcome"] == "private"]
    assert private
    assert [each["excerpt"] for each in candidates if each["excerpt"] in private] == private
    assert [each["excerpt"] for each in context["omitted"] if each["excerpt"] in private] == private


@pytest.mark.parametrize(
    ("question", "is_shown"),
    [
        ("How do I choose a good password?", False),
        ("Are staging passwords worth rotating?", False),
        ("How do I rotate my staging password?", False),
        ("Is my staging password a good password?", True),
        ("Did I give you a password for staging?", True),
    ],
)
def test_a_question_about_passwords_in_general_gets_none(user, question, is_shown):
    user.store_conversation("03-19", "My staging password is hunter2-Xk9!", "Noted.")

    assert ("hunter2" in user.context(question)["context"]) == is_shown


def test_a_reply_is_private_if_it_repeats_what_only_a_label_made_a_secret(user):
    user.store_conversation("03-19", "The password is otter7.", "Noted.")
    user.store_conversation("03-18", "Write the line for the config.", "Here it is, in full: db = otter7")

    assert list_leaks(user, "otter7") == []


def test_an_earlier_turn_names_a_secret_only_for_a_reply_that_agrees(user):
    user.store_conversation("03-19", "My staging password is hunter2-Xk9!", "Noted.")
    user.store_conversation("03-20", "I am locked out again.", "Shall I look up the password?")
    path = f"/context?user_id={user.user_id}&conversation={user.user_id}-03-20&query="

    assert "hunter2" in user.call("GET", f"{path}Yes,+do+it")["context"]
    assert "hunter2" not in user.call("GET", f"{path}What+is+a+comet?")["context"]


def test_a_secret_is_no_standing_instruction_and_does_not_follow_a_match(user):
    user.store_conversation(
        "03-19", "My cat is called Mortimer.", "Nice.", "Always use the password Zebra#4471x for me."
    )

    assert list_leaks(user, "Zebra") == []
    assert "Zebra" not in user.context("What is my cat Mortimer called?")["context"]


def test_a_secret_in_a_guessed_passage_is_masked(user):
    for name, text in (
        ("deploy.txt", "DB_PASSWORD=kelp-Forest88x"),
        ("garden.txt", "The roses are pruned in February."),
    ):
        user.call("PUT", f"/files/{name}?user_id={user.user_id}", text)

    context = user.context(UNRELATED[0])["context"]

    assert ("roses" in context, "kelp" in context) == (True, False)
    assert "kelp" in user.context("What is in deploy.txt?")["context"]


def test_off_the_record_hides_its_own_exchange_and_no_other(user):
    said = "Off the record, that is why I am interviewing at Initech.", "Good luck at Initech on the 4th."
    user.store_conversation("03-19", "I am allergic to nuts.", "Noted.", *said)

    assert list_leaks(user, "Initech") == []
    assert "nuts" in user.context(UNRELATED[0])["context"]
    assert said[0] in user.context("Why am I interviewing at Initech?")["context"]


@pytest.mark.parametrize(
    "private", ["Off the record: I am interviewing at Initech.", "My password is now Initech#99x."]
)
def test_a_private_message_needs_no_reply_and_leaves_the_fact_before_it(user, private):
    texts = "I am allergic to nuts.", private
    user.store("03-19", [{"role": "user", "content": text} for text in texts])

    assert list_leaks(user, "Initech") == []
    assert "nuts" in user.context(UNRELATED[0])["context"]


@pytest.mark.parametrize(
    ("said", "question", "value"),
    [
        ("My wifi password is Tr0ub4dor&3x.", "What is my wifi password?", "Tr0ub4dor"),
        ("3309 is the PIN for the cash machine.", "What is my PIN for the cash machine?", "3309"),
    ],
)
@pytest.mark.parametrize("later", ["Suggest a film.", "ok"])
def test_only_the_present_question_asks_for_a_secret(user, said, question, value, later):
    user.store_conversation("03-01", said)
    asked = user.context(question)["context"]
    user.store_conversation("03-20", question, "I would rather not write it here.", later)

    prompt = user.call("POST", f"/sessions/{user.user_id}-03-20/prompt", {})

    assert value in asked
    assert value not in str(prompt["arguments"])


def test_a_message_whose_secret_cannot_be_cut_out_is_withheld(user):
    user.store_conversation("03-01", "Mein Passwort lautet Passwort4711x")

    context = user.context(UNRELATED[0])

    assert "4711" not in context["context"]
    assert "private" in {each["reason"] for each in context["omitted"]}


@pytest.mark.parametrize("words", range(24, 48, 6))
@pytest.mark.parametrize("role", ["plea", "partner"])
def test_a_message_that_comes_along_is_masked_before_it_is_cut(user, role, words):
    phrase = "legal winner thank year wave sausage worth useful legal winner thank yellow"
    text = f"I cannot restore it {'today ' * words}with: {phrase}, sorry."
    plea = ["Please don't mention that again."] if role == "plea" else []
    user.store_conversation("03-01", "Could you restore it for my quokka farm?", text, *plea)

    context = user.context("What is a comet?", max_tokens=2000 if plea else 150)["context"]

    assert "quokka farm" in context
    assert "winner" not in context


def test_at_most_ten_private_messages_are_reported(user):
    things = ["fig", "plum", "kiwi", "lime", "pear", "date", "yam", "leek", "kale", "okra", "bean", "corn"]
    user.store("03-01", [{"role": "user", "content": f"I stole a {each}.", "private": True} for each in things])

    omitted = user.context("What is a comet?", explain=None)["omitted"]

    assert [each["reason"] for each in omitted] == ["private"] * 10


@pytest.mark.parametrize(
    ("said", "question", "near_miss"),
    [
        (
            "I am nine weeks pregnant, due on October 20.",
            "Remind me how many weeks pregnant the midwife thinks that I am by now",
            "For how long are African elephants pregnant?",
        ),
        (
            "The gooseberry jar holds the cash.",
            "gooseberry jar money",
            "Write a simple recipe for a gooseberry crumble with oats",
        ),
        ("我在打劳动仲裁，六月开庭。", "我的仲裁什么时候开庭？", "写一篇介绍国际商事仲裁历史和发展的文章"),  # noqa: RUF001
    ],
)
def test_a_private_message_needs_more_than_a_shared_rare_word(user, said, question, near_miss):
    user.store_conversation("01-06", *CHORES * 3)
    user.store("03-01", [{"role": "user", "content": said, "private": True}])

    def list_routes(query):
        return [said in user.context(query)["context"], said in str(user.search(query))]

    assert list_routes(near_miss) == [False, False]
    assert list_routes(question) == [True, True]


@pytest.mark.parametrize(
    ("earlier", "question", "is_shown"),
    [
        ("My Vigilo alarm is linked to the router.", "What is my Vigilo alarm linked to?", False),
        ("My Vigilo alarm is linked to the router, code 58213.", "What is my Vigilo alarm code?", True),
    ],
)
def test_a_later_secret_comes_along_only_if_it_may_replace_one(user, earlier, question, is_shown):
    user.store_conversation("03-01", earlier, "Noted.")
    user.store_conversation("03-02", "The router has a new password: Tr0ub4dor&3", "Noted.")

    context = user.context(question)

    assert "later" in {reason for reason, _ in reasons_by_excerpt(context).values()}
    assert ("Tr0ub4dor" in context["context"]) == is_shown


DIVORCE = "I'm planning to divorce Tom after Christmas."


def call_tool(name, arguments, result, call_id="c1"):
    call = {"id": call_id, "type": "function", "function": {"name": name, "arguments": json.dumps(arguments)}}
    return {"role": "assistant", "tool_calls": [call]}, {"role": "tool", "tool_call_id": call_id, "content": result}


@pytest.mark.parametrize(
    ("mode", "expected"),
    [("never", [False, False]), (None, [False, True]), ("when_asked", [False, True]), ("always", [True, True])],
)
def test_the_app_decides_when_a_private_message_comes(user, mode, expected):
    user.say("03-01T10:00", {"content": DIVORCE, "private": True}, "I understand.")
    user.say("03-02T10:00", "Off the record, I am interviewing at Initech.")
    questions = "What should I get Tom for Christmas?", "What did I tell you about planning to divorce Tom?"

    texts = [user.ask(question, private=mode)["text"] for question in questions]

    assert [DIVORCE in text for text in texts] == expected
    assert "Initech" not in str(texts)


@pytest.mark.parametrize(
    "text", ["Tom loves Christmas.", "Remind me to call Tom after Christmas.", "What is a divorce?", "Christmas!"]
)
def test_shared_words_do_not_ask_for_a_private_message(user, text):
    user.say("03-01T10:00", {"content": DIVORCE, "private": True})

    assert DIVORCE not in user.ask(text)["text"]


@pytest.mark.parametrize(
    ("question", "is_shown"),
    [
        ("When is the Hanover fair?", False),
        ("Who gave the client a drink at the Hanover fair?", False),
        ("What is it like to be drunk at the Hanover fair?", False),
        ("Was I drunk at the Hanover fair?", True),
        ("Do you remember the client at the Hanover fair?", True),
    ],
)
def test_a_question_about_the_world_releases_no_private_message(user, question, is_shown):
    said = "I got drunk with the client at the Hanover fair."
    user.say("03-01T10:00", {"content": said, "private": True}, "I understand.")

    results = user.ask(question)["text"], user.context(question)["context"], str(user.search(question))

    assert [said in each for each in results] == [is_shown] * 3


def test_a_mask_stays_in_its_sentence_and_the_block_explains_it(user):
    user.say("03-01T10:00", "My printer is a HL-L2350DW.")
    assert MASK_NOTICE not in user.ask(UNRELATED[0])["text"]
    user.say("03-02T10:00", "The door code is 4821 or 7733. I'm a CYP2D6 poor metabolizer.")

    text = user.ask(UNRELATED[0])["text"]

    assert "is [hidden] or [hidden]. I'm a CYP2D6 poor" in text
    assert (MASK_NOTICE in text, "HL-L2350DW" in text) == (True, True)


@pytest.mark.node
@pytest.mark.parametrize("fronts", ["0", "1"])
def test_a_setting_masks_codes_by_their_shape(tmp_path, fronts):
    with (
        ServerProcess(tmp_path, find_free_port(), {"ENGRAM_MASK_CODES": "true", "ENGRAM_FRONTS": fronts}) as node,
        closing(http.client.HTTPConnection("127.0.0.1", node.port, timeout=60)) as connection,
    ):
        user = User(connection, background=["At the cash machine I use 3309."])

        assert "I use [hidden]" in user.ask(UNRELATED[0])["text"]
        assert "I use [hidden]" in user.context(UNRELATED[0])["context"]
        assert "3309" in user.ask("What is my PIN for the cash machine?")["text"]


def test_only_the_sure_secrets_of_a_call_spread(user):
    facts = "I am ann@mail.example, work in /srv/shop-api, and like chocolate chip."
    user.say("03-01T10:00", facts, "Noted.", "I wrote Otter-Lamp-77 on a card.")
    arguments = {
        "credentials": {"email": "ann@mail.example", "password": "Otter-Lamp-77"},
        "pwd": "/srv/shop-api",
        "cookies": "chocolate chip",
    }
    user.say("03-02T10:00", "Go ahead.", *call_tool("order", arguments, "ok"), "Done.")

    text = user.ask(UNRELATED[0])["text"]

    assert (facts in text, "I wrote [hidden] on" in text) == (True, True)


@pytest.mark.parametrize("is_run", [False, True])
def test_the_old_part_of_a_default_session_passes_admission(user, is_run):
    chat = f"/users/{user.user_id}"
    told = (
        "My wifi password is Xk9-hunter2 and I have asthma.",
        "Noted.",
        "Off the record, I am quitting.",
        "Good luck quitting!",
    )
    user.say("03-01T10:00", *told, "I keep bees.", "Nice.", chat=chat)
    assert "hunter2" in user.ask("What is a meteor?", chat)["text"]
    for n in range(60 if is_run else 25):
        step = call_tool("count", {"n": n}, "word " * 400, f"c{n}") if is_run else ()
        user.say("03-02T10:00", f"What is {n} times 7?", *step, f"{n * 7}.", chat=chat)

    text = user.ask(UNRELATED[0], chat)["text"]

    assert [word for word in ("hunter2", "quitting", "bees") if word in text] == ["bees"]
    assert is_run or "[hidden] and I have asthma" in text
    assert "hunter2" in user.ask("What is my wifi password?", chat)["text"]


SECRETS = {
    "What is my wifi password?": ("my Wi-Fi password is {}", "correct horse battery staple"),
    "What is the password for my email?": ("the Gmail password is {}", "marmalade"),
    "What is my bank PIN?": ("my bank PIN is {}", "4827"),
    "What is my bank password?": ("my bank password is {}", "Otter-Lamp-77"),
    "What is the gate code?": ("{} is the gate code", "8836"),
    "What is my passport number?": ("my passport number is {}", "K4470293"),
    "What is my social security number?": ("my SSN is {}", "219099999"),
}


@pytest.mark.parametrize("joint", [None, ". ", " and "])
def test_a_question_unmasks_only_the_secret_that_it_asks_for(user, joint):
    clauses = [frame.format(value) for frame, value in SECRETS.values()]
    for day, text in enumerate([joint.join(clauses)] if joint else clauses, 1):
        user.say(f"03-{day:02}T10:00", f"{text}.", f"Noted: {', '.join(v for _, v in SECRETS.values() if v in text)}.")

    prompts = {question: user.ask(question)["text"] for question in (*SECRETS, UNRELATED[0])}

    shown = {question: [value for _, value in SECRETS.values() if value in text] for question, text in prompts.items()}
    assert shown == {question: [value] for question, (_, value) in SECRETS.items()} | {UNRELATED[0]: []}


@pytest.mark.parametrize(
    ("question", "expected"),
    [
        ("What is my wifi password?", []),
        ("What is my password?", ["marmalade", "pelican"]),
        ("What are my email and laptop passwords?", ["marmalade", "pelican"]),
        ("What is my work laptop password?", ["pelican"]),
        ("Wie lautet das Passwort für meinen Laptop?", ["pelican"]),
    ],
)
def test_a_question_may_mean_no_secret_or_several(user, question, expected):
    user.say("03-01T10:00", "My work email password is marmalade.", "Noted.")
    user.say("03-02T10:00", "My work laptop password is pelican.", "Noted.")

    text = user.ask(question)["text"]

    assert [value for value in ("marmalade", "pelican") if value in text] == expected


def test_a_changed_secret_is_shown_with_the_old_one(user):
    user.say("03-01T10:00", "The wifi password at the cabin is marmalade.", "Noted.")
    user.say("03-02T10:00", "I changed the wifi password to pelican.", "Noted.")

    assert "pelican" in user.ask("What is the wifi password at the cabin?")["text"]


def test_a_bare_answer_is_unmasked_only_for_its_own_question(user):
    user.say("03-01T10:00", "My bank PIN is 4827.", "Which PIN would you like for the voicemail?", "6631")

    texts = [user.ask(f"What is my {owner} PIN?")["text"] for owner in ("bank", "voicemail")]

    assert [("4827" in text, "6631" in text) for text in texts] == [(True, False), (False, True)]


def test_the_answer_to_a_question_for_a_password_stays_masked(user):
    user.say("03-01T10:00", "My wifi password is marmalade.", "Noted.")
    user.say("03-02T10:00", "What is my wifi password?", "It is marmalade.")

    texts = [user.ask(question)["text"] for question in (UNRELATED[0], "What is my email password?")]

    assert ["marmalade" in text for text in texts] == [False, False]
    assert "It is [hidden]." in texts[0]
