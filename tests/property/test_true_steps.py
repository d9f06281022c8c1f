"""Whatever a prompt shortens, it misquotes nothing.

Each number and id stands whole in a stored message, each real call is the stored one, and the model's turns have only
its own words.
"""

import json
import re
from random import Random

import pytest
from hypothesis import settings

from tests.client.agent_runs import list_sent_calls, write_step
from tests.client.prompts import FORMATS
from tests.property.test_long_runs import check_validity, engram  # noqa: F401

SEEDS = range(max(settings().max_examples // 25, 2))
BUDGETS = (600, 2_000, 4_000, 8_000, 16_000)

TEMPLATES = (
    "$#,###.##",
    "-## ###,##",
    "#'###.#",
    "ORD-#####",
    "ann+###@shop.example",
    "##:##:##.######",
    "src/m###/a_#.py",
    "Ж-#####",
)
WORDS = ("the", "invoice", "is", "open", "доставка", "sent", "twice")
OWN_NUMBERS = re.compile(r"#\d+|[\d ]+ tokens left out")
NUMBER = re.compile(r"[-$\w+@/]*\d(?:[\w/@]|[.,:'](?=\w)| (?=\d))*")


class Writer:
    def __init__(self, random):
        self.random = random
        self.values = set()

    def write_value(self):
        value = re.sub("#", lambda _: str(self.random.randrange(10)), self.random.choice(TEMPLATES))
        self.values.add(value)
        return value

    def write_text(self, *sizes):
        lines = (
            f"{' '.join(self.random.choices(WORDS, k=3))} {self.write_value()} due"
            for _ in range(self.random.choice(sizes))
        )
        return self.random.choice([" ", "\n"]).join(lines)

    def write_result(self):
        text = self.write_text(1, 6, 40, 40, 40, 600)
        dense = [self.write_value() for _ in range(len(text) // 30)]
        return self.random.choice(
            [
                text,
                json.dumps({"out": text}, ensure_ascii=False),
                json.dumps(dense, ensure_ascii=False, separators=(",", ":")),
            ]
        )

    def write_call(self):
        arguments = {"text": self.write_text(1, 1, 1, 10, 150), "id": self.write_value()}
        return self.random.choice(["read", "write", "pay"]), arguments, self.write_result()


def iter_texts(value):
    if isinstance(value, str):
        yield value
    elif isinstance(value, list):
        yield from (text for each in value for text in iter_texts(each))
    elif isinstance(value, dict):
        yield from iter_texts([value.get(field) for field in ("content", "text", "output")])


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("api", FORMATS)
def test_what_is_shortened_is_true(engram, api, seed):  # noqa: F811
    writer = Writer(Random(f"{api} {seed}"))
    chat = engram.user(f"{api} {seed}").session(f"{api} {seed} run")
    chat.add("Settle the accounts.")
    made, words, shown = [], [], ""
    for _ in range(30):
        calls = [writer.write_call() for _ in range(writer.random.choice([1, 1, 1, 3]))]
        made += [call[:2] for call in calls]
        words.append(writer.write_text(0, 1, 20))
        chat.add_all(write_step(api, calls, words[-1]))

        prompt = chat.prompt(api, system="Be exact.", today=False, max_tokens=writer.random.choice(BUDGETS))

        check_validity(api, prompt)
        messages = prompt.get("input") or prompt["messages"]
        text = "\n".join(iter_texts(messages))
        replies = iter_texts([each for each in messages if each.get("role") == "assistant"])
        assert set(NUMBER.findall(OWN_NUMBERS.sub("", text))) - writer.values == set()
        assert [call for call in list_sent_calls(messages) if call not in made] == []
        assert [reply for reply in replies if not any(each.startswith(reply) for each in words)] == []
        shown += text

    assert all(mark in shown for mark in ("rest in #", "tokens left out", " has "))
