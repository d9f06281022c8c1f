"""A model looks things up, alone and beside the app's tools, in chats and runs that outgrow their budget.

Each prompt is valid, and answers each call. `as_of` and a replay of the log repeat it.
"""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random

import pytest
from hypothesis import settings

from engram_client import Engram, Prompt, Session
from tests.client.agent_runs import Call, read_page, write_step
from tests.client.memory_tool_calls import call_tool, drop_placeholders
from tests.client.prompts import FORMATS, RULES, THINGS, add_history, is_extension
from tests.property.test_long_runs import check_validity
from tests.server_process import ServerProcess, find_free_port, local_node_environ

pytestmark = pytest.mark.long

STEPS = 50
BUDGETS = (8_000, 3_000, 16_000, 1_500)
SEEDS = range(max(settings().max_examples // 50, 2))


def choose_look_up(random: Random) -> Call:
    choices = [
        {"query": random.choice(THINGS), "brief": random.random() < 0.3},
        {"exact": random.choice(["INV-", "Porto", "nothing"])},
        {"read": f"#{random.randrange(40)}"},
        {"offset": random.randrange(100)},
        {"since": "soon"},
    ]
    return call_tool(**random.choice(choices))


def play(chat: Session, api: str, random: Random, options: dict) -> Iterator[Prompt]:
    own_share, answer_share = random.choice([(0, 0.4), (0.3, 0.2), (0.7, 0.03)])
    store = random.choice([drop_placeholders, drop_placeholders, list])
    chat.add("Check the invoices of my printer.")
    yield (prompt := chat.prompt(api, **options))
    for number in range(STEPS):
        calls = []
        if random.random() < answer_share:
            answer = "It is done. " * random.choice([1, 200])
            chat.add_all([("assistant", answer), ("user", f"What about my {random.choice(THINGS)}?")])
        else:
            calls = [
                read_page(number, random.choice([1, 4, 40])) if random.random() < own_share else choose_look_up(random)
                for _ in range(random.choice([1, 1, 1, 2, 3]))
            ]
            chat.add_all(store(write_step(api, calls, random.choice(["", "One moment."]), prompt)))
        yield (prompt := chat.prompt(api, **options))

        check_validity(api, prompt)
        assert "interrupted" not in str(prompt)
        assert not prompt.context.degraded
        if (asked := [arguments for _, arguments, result in calls if not result]) and options["max_tokens"] > 2_000:
            newest = prompt.context.look_ups[-len(asked) :]
            assert [each.arguments for each in newest if "No longer" not in each.result] == asked
        if number % 10 == 0 and (other := random.choice(FORMATS)) != api:
            check_validity(other, chat.prompt(other, **options))


@contextmanager
def replay(node: ServerProcess, log_index: int) -> Iterator[Engram]:
    port = find_free_port()
    options = ["--to", str(log_index), "--serve", "--port", str(port), "--data-dir", node.data]
    command = [sys.executable, "-m", "engram", "replay", *options]
    with subprocess.Popen(command, env=local_node_environ(), stderr=subprocess.PIPE) as process:
        try:
            next(line for line in process.stderr if b"read-only" in line)
            with Engram(f"http://127.0.0.1:{port}") as client:
                yield client
        finally:
            process.terminate()


@pytest.mark.slow
@pytest.mark.parametrize("api", FORMATS)
def test_each_prompt_is_valid_and_a_replay_repeats_it(tmp_path: Path, api: str) -> None:
    samples = []
    extension_count = 0
    with ServerProcess(tmp_path, find_free_port()) as node, Engram(node.url) as engram:
        for seed in SEEDS:
            random = Random(f"{api} {seed}")
            add_history(user := engram.user(f"user {seed}"))
            options = {"system": RULES, "max_tokens": BUDGETS[seed % len(BUDGETS)], "memory_tool": True}
            prompts = list(play(user.session(f"chat {seed}"), api, random, options))
            extension_count += sum(map(is_extension, prompts, prompts[1:], strict=False))
            samples += [(f"chat {seed}", options, prompt) for prompt in random.sample(prompts, 10)]

    with replay(node, prompts[-1].context.index) as engram:
        for session_id, options, prompt in samples:
            assert engram.session(session_id).prompt(api, as_of=prompt.context.index, **options) == prompt
    assert extension_count > len(SEEDS) * STEPS / 4
