"""Three people write in a channel while the assistant is still at work for the others.

With links, no word of a private exchange reaches another member, and forgetting a speaker leaves no reply to them.
Without links, that holds for the replies up to the first answer after each question.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from random import Random

import msgspec
import pytest
from hypothesis import settings

from engram_client import Engram, User
from tests.chat_apis.rules import check_anthropic, check_openai, check_responses
from tests.client.agent_runs import write_step
from tests.client.prompts import FORMATS, THINGS, add_history, list_messages
from tests.server_process import ServerProcess, find_free_port

pytestmark = pytest.mark.slow

NAMES = ("Ann", "Bob", "Cleo")
QUESTIONS = 14
SEEDS = range(max(settings().max_examples // 8, 6))
CODE = re.compile(r"Q\d+x\d+")
CHECKS = {"openai": check_openai, "responses": check_responses, "anthropic": check_anthropic}


@dataclass
class Channel:
    """Each message has a code of its own."""

    writes: list[list[dict]] = field(default_factory=list)
    codes_by_name: dict[str, set[str]] = field(default_factory=lambda: {name: set() for name in NAMES})
    """Of each person's messages, and of the replies to them that are promised to be known as such."""
    hidden: set[str] = field(default_factory=set)
    public: set[str] = field(default_factory=set)
    """Those that must stay visible."""


@dataclass
class Question:
    number: int
    name: str
    is_hidden: bool
    writes: list[list[dict]]
    """What the assistant and its tool have yet to say."""
    is_overtaken: bool = False
    """Whether another question has got its answer since."""


def write_channel(random: Random, *, has_links: bool) -> Channel:
    channel, waiting, api = Channel(), [], random.choice(FORMATS)
    numbers = list(range(QUESTIONS))
    while numbers or waiting:
        if numbers and (not waiting or random.random() < 0.4):
            waiting.append(ask(channel, random, numbers.pop(), api, has_links=has_links))
            continue
        question = random.choice(waiting)
        write = question.writes.pop(0)
        channel.writes.append(write)
        if has_links or not question.is_overtaken:
            record(channel, question, list_codes(write), is_exact=has_links)
        if not question.writes:
            waiting.remove(question)
            for other in waiting:
                other.is_overtaken = True
    return channel


def ask(channel: Channel, random: Random, number: int, api: str, *, has_links: bool) -> Question:
    name, thing = random.choice(NAMES), random.choice(THINGS)
    mark = random.choice([None, None, None, "private", "off the record"])
    text = f"{'Off the record, my' if mark == 'off the record' else 'My'} {thing} has ticket Q{number}x0. Is it ready?"
    asked = {"role": "user", "content": text, "name": name, "id": f"q{number}", "private": mark == "private"}
    channel.writes.append([asked])
    link = {"reply_to": f"q{number}"} if has_links else {}
    writes = [[{"role": "assistant", "content": f"Your {thing} is ready, see ticket Q{number}x3."} | link]]
    if random.random() < 0.5:
        *response, result = write_step(
            api, [("find_ticket", {"ticket": f"Q{number}x1"}, f"ticket Q{number}x2 is ready")]
        )
        writes[:0] = [each | link for each in response], [result]  # a result needs no link
    question = Question(number, name, mark is not None, writes)
    record(channel, question, {f"Q{number}x0"}, is_exact=True)
    return question


def record(channel: Channel, question: Question, codes: set[str], *, is_exact: bool) -> None:
    channel.codes_by_name[question.name] |= codes
    if question.is_hidden:
        channel.hidden |= codes
    elif is_exact:
        channel.public |= codes


def list_codes(value: object) -> set[str]:
    return set(CODE.findall(str(value)))


def read_as_member(member: User, team: User, random: Random) -> set[str]:
    """Return the codes in a member's prompt, its explanation, and all pages of a look-up."""
    chat = member.session(f"{member.user_id} {random.random()}")
    chat.add(f"Which ticket is about the {random.choice(THINGS)}?")
    prompt = chat.prompt(shared=[team.user_id], explain=True, recall=random.choice(["broad", "strict", "full"]))
    found = member.look_up(exact="ticket", shared=[team.user_id], max_tokens=8_000, limit=100)
    return list_codes([prompt, msgspec.to_builtins(prompt.context), found.text])


@pytest.fixture(scope="module")
def engram(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Engram]:
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port()) as node, Engram(node.url) as client:
        yield client


@pytest.mark.parametrize("has_links", [True, False], ids=["links", "no links"])
@pytest.mark.parametrize("seed", SEEDS)
def test_a_reply_is_hidden_and_forgotten_with_its_question(engram: Engram, seed: int, has_links) -> None:
    random = Random(seed)
    channel = write_channel(random, has_links=has_links)
    member, team = engram.user(f"member {seed} {has_links}"), engram.user(f"team {seed} {has_links}")
    add_history(team, random.choice([THINGS, THINGS[:1]]))
    chat = team.session(f"{team.user_id} channel")
    for write in channel.writes:
        chat.add_all(write)
        if random.random() < 0.15:
            assert read_as_member(member, team, random) & channel.hidden == set()
    seen = read_as_member(member, team, random)
    assert (seen & channel.hidden, channel.public - seen) == (set(), set())

    name = random.choice(NAMES)
    team.mentions.forget(team.mentions.find(speaker=name))

    assert list_codes(msgspec.to_builtins(chat.messages().all())) & channel.codes_by_name[name] == set()
    seen = read_as_member(member, team, random)
    assert (seen & channel.hidden, channel.public - channel.codes_by_name[name] - seen) == (set(), set())


@pytest.mark.parametrize("has_links", [True, False], ids=["links", "no links"])
@pytest.mark.parametrize("seed", SEEDS)
def test_each_prompt_of_a_busy_channel_is_valid_and_ends_with_its_own_turn(
    engram: Engram, seed: int, has_links
) -> None:
    random = Random(seed)
    chat = engram.user(f"bot {seed} {has_links}").session(f"busy {seed} {has_links}")
    writes = write_channel(random, has_links=has_links).writes
    for write, written in [(write, chat.add_all(write)[0]) for write in writes]:
        api, max_tokens = random.choice(FORMATS), random.choice([400, 1_000, 8_000])

        prompt = chat.prompt(api, as_of=written.index, max_tokens=max_tokens)

        CHECKS[api](prompt.get("input") or prompt["messages"])
        assert prompt.context.tokens <= max_tokens
        for call, result in re.findall(r"find_ticket\(Q(\d+)x1\);? → \W+ticket Q(\d+)x2", str(prompt)):
            assert call == result or not has_links
        if has_links and (own := {code for code in list_codes(write) if code.endswith(("x0", "x2"))}):
            assert own <= list_codes(list_messages(prompt)[-1])
            assert {code[:-1] + "0" for code in own} <= list_codes(prompt)
