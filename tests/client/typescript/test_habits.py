"""The table of tests/client/habits.py, with the frameworks for TypeScript."""

import json
import os
from subprocess import PIPE, Popen

import pytest

from tests.client.habits import HABITS, TYPESCRIPT_ADAPTERS, open_app
from tests.client.random_chats import RandomChat
from tests.client.typescript.runtimes import NODE, ONLY_LOOPBACK, needs_runtimes

pytestmark = needs_runtimes


@pytest.fixture(scope="module")
def take_turn(frameworks):
    with Popen(
        [NODE, *ONLY_LOOPBACK, "habits.mjs"], cwd=frameworks, env={}, stdin=PIPE, stdout=PIPE, text=True
    ) as program:

        def take_turn(turn):
            print(json.dumps(turn), file=program.stdin, flush=True)
            return json.loads(program.stdout.readline())

        try:
            yield take_turn
        finally:
            program.kill()


@pytest.mark.parametrize("adapter", TYPESCRIPT_ADAPTERS, ids=lambda adapter: adapter.name)
@pytest.mark.parametrize("habit", HABITS, ids=lambda habit: habit.__name__)
def test_an_adapter_follows_a_habit(habit, adapter, take_turn, node):
    with open_app(adapter, take_turn, node.url) as app:
        habit(app)


@pytest.mark.parametrize("seed", range(int(os.environ.get("CHATS", "1"))))
def test_a_random_chat_loses_nothing_and_revives_nothing(seed, take_turn, node, engram):
    with open_app(TYPESCRIPT_ADAPTERS[0], take_turn, node.url) as app:
        RandomChat(app, engram, seed).play(30)
