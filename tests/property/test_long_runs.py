"""An agent works on several tasks in a budget that its run outgrows, with parallel calls, thinking and erasures.

Each prompt is valid, has the user's latest messages and the newest result, and nothing that was erased. Most of them
extend the one before, and then keep their thinking.
"""

import json
from collections.abc import Iterator
from random import Random

import pytest
from hypothesis import settings

from engram_client import Engram, Prompt, Session
from tests.chat_apis import rules
from tests.chat_apis.sdks import count_text_tokens
from tests.client.agent_runs import read_page, write_step
from tests.client.prompts import FORMATS, RULES, add_history, is_extension
from tests.server_process import ServerProcess, find_free_port

pytestmark = pytest.mark.long

STEPS = 110
BUDGETS = (4_000, 8_000, 3_000, 16_000)
SEEDS = range(max(settings().max_examples // 25, 2))


@pytest.fixture(scope="module")
def engram(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Engram]:
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port()) as node, Engram(node.url) as client:
        yield client


def check_validity(api: str, prompt: Prompt) -> None:
    assert count_text_tokens(prompt) <= prompt.context.tokens <= prompt.context.max_tokens
    if api == "anthropic":
        rules.check_anthropic(prompt["messages"])
        rules.check_thinking(prompt["system"], prompt["messages"])
    elif api == "openai":
        rules.check_openai(prompt["messages"])
        rules.check_chat_template(prompt["messages"])
    else:
        rules.check_responses(prompt["input"])


class Agent:
    def __init__(self, chat: Session, api: str, random: Random) -> None:
        self.chat, self.api, self.random = chat, api, random
        self.requests: list[str] = []
        self.result_ids: dict[int, str] = {}
        self.erased_pages: list[int] = []
        self.newest = ""

    def get_request(self, number: int) -> None:
        if self.requests and self.random.random() < 0.8:
            self.chat.add("I have paused. " * self.random.choice([1, 60]), role="assistant")
        self.newest = f"Task {number}: check the invoices of my printer."
        self.requests.append(self.newest)
        self.chat.add(self.newest + " Take care." * self.random.choice([0, 0, 0, 150]))

    def act(self, number: int, prompt: Prompt) -> None:
        random = self.random
        pages = range(10 * number, 10 * number + random.choice([1, 1, 1, 1, 2, 4]))
        calls = [read_page(page, 1_500 if random.random() < 0.01 else random.choice([1, 1, 4, 20])) for page in pages]
        if random.random() < 0.03:
            calls.insert(0, ("write", {"path": "report.txt", "text": "All is paid. " * 3_000}, "ok"))
        words = random.choice(["", "", "The next page. " * random.choice([1, 20])])
        self.result_ids[pages[-1]] = self.chat.add_all(write_step(self.api, calls, words, prompt))[-1].id
        self.newest = f"INV-{pages[-1]}-0"

    def erase(self) -> None:
        self.erased_pages.append(self.random.choice(list(self.result_ids)))
        self.chat.forget(self.result_ids.pop(self.erased_pages[-1]))

    def check(self, prompt: Prompt) -> None:
        sent = json.dumps(dict(prompt))
        assert not [text for text in (self.requests[0], *self.requests[-3:], self.newest) if text not in sent]
        assert not [page for page in self.erased_pages if f"INV-{page}-" in sent]


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("api", FORMATS)
def test_each_prompt_of_a_long_run_is_valid_and_has_its_task(engram: Engram, api: str, seed: int) -> None:
    random = Random(f"{api} {seed}")
    user = engram.user(f"{api} {seed}")
    if seed % 3:
        add_history(user)
    agent = Agent(user.session(f"{api} {seed} run"), api, random)
    options = {"system": RULES, "max_tokens": BUDGETS[seed % len(BUDGETS)]}
    agent.get_request(0)
    prompt = agent.chat.prompt(api, **options)
    extensions: list[Prompt] = []

    for number in range(1, STEPS):
        if agent.result_ids and random.random() < 0.03:
            agent.erase()
        if random.random() < 0.05:
            user.pin(f"Printer {number} is new.")
        if random.random() < 0.04:
            agent.get_request(number)
        else:
            agent.act(number, prompt)
        previous, prompt = prompt, agent.chat.prompt(api, **options)

        check_validity(api, prompt)
        agent.check(prompt)
        extensions += [prompt] if is_extension(previous, prompt) else []
        if number % 20 == 0 and (other := random.choice(FORMATS)) != api:
            check_validity(other, agent.chat.prompt(other, **options))

    assert len(extensions) > STEPS / 3
    if api == "anthropic":
        assert sum("signature" in str(each["messages"][-2]) for each in extensions) > len(extensions) * 0.8
