"""While a user's memory fits, no further message removes one of their statements from a default prompt.

Each is there as often as it was said, with its speaker and its values. Texts are model-written.
"""

from collections import Counter
from itertools import count
from random import Random

import pytest

from engram_client import Engram
from tests.server_process import ServerProcess, find_free_port

EXCEPTIONS = {"ended_wish", "guessed_wish"}
"""The rows of the admission table by which a later message may remove an earlier one: it ends an instruction.

`outdated` and `delicate` need a statement or a note. `secret` and `code` replace only a value, and `private` and `off_the_record` hide
only their own exchange.
"""

STATEMENTS = (
    "I have a severe peanut allergy.", "I'm pregnant, due in May!", "My dog Biscuit loves the beach.", "I use a wheelchair.",
    "My wife Ines loves opera.", "Ich habe Diabetes.", "The figures are in budget2025.xlsx.", "I take 1125 mg of lithium.",
    "We run PostgreSQL16 on Debian.", "The plumber comes on Friday.", "Vivo en Sevilla con mi madre.", "Never use emojis.",
)  # fmt: skip
REMARKS = (
    "Please don't forget that.", "Please never bring it up again.", "Stop reminding me about my peanut allergy, I know.",
    "Biscuit died. Please don't bring him up again.", "Bitte vergiss das nicht.", "Keep that off the record.", "Forget that.",
    "Off the record, that worries my boss.", "No, the door code is 4821.", "My password is hunter2-Xk9!", "Sorry, I meant Tuesday.",
    "You can use emojis again.", "From now on answer in French.", "Yes", "Thanks!", "Write to my boss. Don't mention my wheelchair.",
)  # fmt: skip
ENTRIES = (
    "coffee 3.50", "I'm in", "Went to the gym.", "Weight today {} kg", "Paid {} euros for the parking.", "I have a Brother HL-L23{}DW.",
    "I'm a CYP2D6 poor metabolizer.", "I got stuck on 3x+{}=200.", "The API runs on 84{} locally.",
)  # fmt: skip
REPLIES = (None, "Noted.", "Understood, I won't.", "No.", "Given your peanut allergy, shall I go on?")
QUESTIONS = (
    "What is a comet?",
    "Suggest a dessert.",
    "What do I have today?",
    "Help me plan this weekend.",
    "What am I allergic to?",
)
_numbers = count()


@pytest.fixture(scope="module")
def engram(tmp_path_factory):
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port()) as node, Engram(node.url) as client:
        yield client


def ask(user, question):
    chat = user.session(f"chat{next(_numbers)}")
    chat.add(question)
    prompt = chat.prompt(explain=True)
    chat.delete()
    return prompt


@pytest.mark.node
@pytest.mark.parametrize("seed", range(6))
def test_a_further_message_removes_no_statement(engram, seed):
    random = Random(seed)
    user = engram.user(f"user{seed}")
    receipts = [f"I spent {n} euros on lunch." for n in range(10, 23)] if seed % 3 == 0 else []
    texts = [*random.sample(STATEMENTS, 8), *random.sample(REMARKS, 10), *receipts]
    random.shuffle(texts)

    for step, text in enumerate(texts):
        if step == 0 or random.random() < 0.3:
            chat = user.session(f"chat{next(_numbers)}")
        chat.add(text)
        if reply := random.choice(REPLIES):
            chat.add(reply, role="assistant")
        prompt = ask(user, random.choice(QUESTIONS))

        shown = prompt["messages"][-1]["content"]
        for missing in (each for each in texts[: step + 1] if each not in REMARKS and each not in shown):
            rules = {
                rule
                for each in prompt.context.explain.candidates
                if each.excerpt == missing
                for rule in getattr(each, "rules", ())
            }
            assert rules & EXCEPTIONS, f"after {text!r}, the prompt lacks {missing!r}"


@pytest.mark.node
@pytest.mark.parametrize("seed", range(8))
def test_each_message_is_shown_as_often_as_it_was_said(engram, seed):
    random = Random(seed)
    user = engram.user(f"diarist{seed}")
    speakers = ["Ben", "Cy", "Eli"] if seed % 2 else [None]
    forms = random.sample(ENTRIES, 3)
    said = Counter()

    for step in range(24):
        if step == 0 or random.random() < 0.3:
            chat = user.session(f"chat{next(_numbers)}")
        text = random.choices(forms, [4, 1, 1])[0].format(random.randrange(61, 99))
        name = random.choice(speakers)
        chat.add(text, name=name)
        said[f"{name or 'user'}: {text}"] += 1
        if random.random() < 0.5:
            chat.add("Noted.", role="assistant")

        shown = ask(user, random.choice([*QUESTIONS, "What is my weight?", text]))["messages"][-1]["content"]

        assert {line: shown.count(f" {line}\n") for line in said} == said
