"""Members chat beside a team whose messages come and go.

A private remark changes nothing that a member gets, whatever it says. An erased message is in no later prompt, and
neither in one of the past. `as_of` and a replay of the log repeat each prompt.
"""

import re
from pathlib import Path
from random import Random

import msgspec
import pytest
from hypothesis import settings

from engram_client import Engram, Prompt, User
from tests.client.agent_runs import write_step
from tests.client.memory_tool_calls import call_tool, drop_placeholders
from tests.client.prompts import DOINGS, THINGS, add_history
from tests.property.test_look_ups import replay
from tests.server_process import ServerProcess, find_free_port

pytestmark = [pytest.mark.slow, pytest.mark.long]

STEPS = 30
SEEDS = range(max(settings().max_examples // 25, 4))
NAMES = ("Ann", "Cleo", "Dan")
CODE = re.compile(r"ticket Q\d+x")


def choose_options(random: Random) -> dict:
    return {
        "max_tokens": random.choice([1_500, 3_000, 8_000]),
        "recall": random.choice(["strict", "broad", "broad", "full"]),
        "private": random.choice(["when_asked", "always"]),
        "memory_tool": True,
    }


def add_turn(team: User, random: Random, number: int, **fields) -> None:
    chat = team.session(f"{team.user_id} {random.randrange(12)}")
    thing = random.choice(THINGS)
    chat.add(f"The {thing} {random.choice(DOINGS)}, see ticket Q{number}x.", name=random.choice(NAMES), **fields)
    chat.add(f"I filed the {thing} under ticket Q{number}x.", role="assistant")


def list_codes(value: object) -> set[str]:
    return set(CODE.findall(str(value)))


def dump(prompt: Prompt) -> str:
    return f"{prompt} {msgspec.to_builtins(prompt.context)}"


@pytest.mark.timeout(400)  # it builds 400 prompts on a real node
def test_what_is_erased_or_private_never_comes_and_a_replay_repeats_the_rest(tmp_path: Path) -> None:
    samples = []
    with ServerProcess(tmp_path, find_free_port()) as node, Engram(node.url) as engram:
        for seed in SEEDS:
            random = Random(seed)
            member, team = engram.user(f"member {seed}"), engram.user(f"team {seed}")
            for user in (member, team):
                add_history(user, random.choice([THINGS, THINGS[:2]]))
            chat, options = member.session(f"chat {seed}"), choose_options(random) | {"shared": [team.user_id]}
            hidden, indexes, seen = set(), [], set()
            for number in range(STEPS):
                is_private = random.random() < 0.2
                add_turn(team, random, number, private=is_private)
                hidden |= {f"ticket Q{number}x"} if is_private else set()
                chat.add(f"Which ticket is about the {random.choice(THINGS)}?")
                arguments = random.choice([{"exact": "ticket"}, {"query": random.choice(THINGS)}, {"speaker": "Ann"}])
                chat.add_all(drop_placeholders(write_step("openai", [call_tool(**arguments)])))
                indexes.append(chat.prompt(**options).context.index)
                if random.random() < 0.2:
                    turns = team.mentions.find(speaker=random.choice(NAMES))
                    hidden |= list_codes([each.text for each in turns])
                    team.mentions.forget(turns)

                for as_of in (None, random.choice(indexes)):
                    prompt = chat.prompt(as_of=as_of, explain=True, **options)
                    assert list_codes(dump(prompt)) & hidden == set()
                    assert prompt.context.tokens <= options["max_tokens"]
                    assert not prompt.context.degraded
                    seen |= list_codes(prompt)
                chat.add("Found it.", role="assistant")
            assert len(seen) > STEPS / 3
            samples += [
                (chat.session_id, options, chat.prompt(as_of=at, **options)) for at in random.sample(indexes, 8)
            ]
        last_index = chat.prompt().context.index

    with replay(node, last_index) as engram:
        for session_id, options, prompt in samples:
            assert engram.session(session_id).prompt(as_of=prompt.context.index, **options) == prompt


def test_the_words_of_a_private_remark_change_no_score_and_no_count(tmp_path: Path) -> None:
    """Two nodes differ only in these words, of which the questions have some."""
    answers = []
    for words in (("piano", "61000"), ("tiger", "48000")):
        (tmp_path / words[0]).mkdir()
        with ServerProcess(tmp_path / words[0], find_free_port()) as node, Engram(node.url) as engram:
            random = Random(0)
            member, team = engram.user("bob"), engram.user("apollo")
            add_history(team)
            for number in range(STEPS):
                add_turn(team, random, number)
                chat = team.session(f"apollo {random.randrange(14)}")
                is_marked = random.random() < 0.5
                remark = "My {} cost {}." if is_marked else "Off the record, my {} cost {}."
                chat.add(remark.format(*words), name="Ann", private=is_marked)
                chat.add("That {} for {} is dear.".format(*words), role="assistant")
            answers.append([])
            for seed in range(2 * len(SEEDS)):
                chat, options = member.session(f"chat {seed}"), choose_options(random)
                chat.add(f"Did Ann's {random.choice(['piano', 'boat'])} cost 61000?")
                context = chat.prompt(shared=["apollo"], explain=True, today=False, **options).context
                scores = [(each.excerpt, each.score, each.fit, each.search) for each in context.explain.candidates]
                found = member.look_up("piano 61000", shared=["apollo"], private="always")
                answers[-1].append((scores, context.tokens, context.explain.search.messages, found.message_count))

    assert answers[0] == answers[1]
    assert answers[0][0][2] == len(THINGS) * len(DOINGS) + 4 + 2 * STEPS + 1
