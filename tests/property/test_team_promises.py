"""A team only adds to a member's prompt, and nothing that stays with it shows anywhere. Texts are model-written."""

import re
from collections import defaultdict
from collections.abc import Iterator
from itertools import count
from pathlib import Path
from random import Random

import httpx2
import pytest
from hypothesis import settings

from engram.util.clock import SystemClock
from engram_client import Engram, Prompt, Session, User
from tests.api.auth.test_tokens import sign_token
from tests.client.agent_runs import write_step
from tests.client.prompts import DOINGS, FORMATS, THINGS
from tests.server_process import ServerProcess, find_free_port

pytestmark = [pytest.mark.slow, pytest.mark.long]

SEEDS = range(max(settings().max_examples // 4, 12))
PROMPTS = 12
TEAMS = ("small", "busy", "facts", "statements", "files", "unknown")
OWN_LISTS = ("core", "knowledge", "wishes")
NUMBERS = defaultdict(count)


def write_remark(random: Random) -> str:
    return f"The {random.choice(THINGS)} {random.choice(DOINGS)}, says note {random.randrange(10**4)}."


def write_question(random: Random) -> str:
    thing = random.choice(THINGS)
    return random.choice(
        [
            f"What about the {thing}?",
            f"Why was my {thing} dear?",
            "Plan a day out.",
            "What did we do today?",
            "Carry on.",
        ]
    )


@pytest.fixture(scope="module")
def engram(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Engram]:
    random = Random(0)
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port()) as node, Engram(node.url) as engram:
        for name, total in (("small", 25), ("busy", 1_200)):
            for start in range(0, total, 25):
                messages = [{"role": "user", "name": "Ann", "content": write_remark(random)} for _ in range(25)]
                engram.user(name).session(f"{name} {start}").add_all(messages)
        for number in range(250):
            engram.user("facts").pin(write_remark(random))
            if number < 60:
                engram.user("statements").knowledge.state(f"owns_{number}", random.choice(THINGS))
        text = "\n\n".join(" ".join(write_remark(random) for _ in range(8)) for _ in range(60))
        engram.user("files").add_file(text.encode(), name="notes.txt")
        yield engram


def fill_member(member: User, random: Random) -> int:
    """Return how many messages its earlier chat has."""
    for _ in range(random.choice([0, 3, 3, 30, 120])):
        member.pin(write_remark(random))
    for number in range(random.choice([0, 0, 4])):
        member.knowledge.state(f"likes_{number}", random.choice(THINGS))
    total = random.choice([0, 2, 8, 30, 100, 250])
    if total:
        member.session(f"{member.user_id} earlier").add_all([("user", write_remark(random)) for _ in range(total)])
    return total


def choose_options(random: Random) -> dict:
    max_tokens = random.choice([400, 800, 1_500, 3_000, 8_000, random.randrange(400, 8_000)])
    options = {"max_tokens": max_tokens, "recall": random.choice(["strict", "broad", "broad", "broad", "full"])}
    options |= {"memory_tool": True} if max_tokens >= 1_000 and random.random() < 0.4 else {}
    return options | ({"max_matches": 3} if random.random() < 0.15 else {})


def list_items(prompt: Prompt, *names: str) -> list:
    return [item for section in prompt.context.sections if section.name in names for item in section.items]


def list_own_ids(prompt: Prompt, *names: str, session_id: str | None = None) -> set[str]:
    own = [item for item in list_items(prompt, *names) if not item.shared_by]
    return {item.id for item in own if session_id in {None, item.session_id}}


@pytest.mark.parametrize("seed", sorted({*SEEDS, 40, 69, 72}))
def test_a_team_takes_no_fact_and_no_small_memory_from_a_member(engram: Engram, seed: int) -> None:
    random = Random(seed)
    member, api = engram.user(f"member {seed}"), random.choice(FORMATS)
    earlier_count = fill_member(member, random)
    chat, earlier = member.session(f"chat {seed}"), f"{member.user_id} earlier"
    for _ in range(PROMPTS):
        chat.add(write_question(random))
        for _ in range(random.choice([0, 0, 0, 1, 2])):
            chat.add_all(write_step(api, [("read_meter", {}, "low high " * random.choice([5, 150, 600]))]))
        for options in (choose_options(random) for _ in range(3)):
            teams = random.sample(TEAMS, random.choice([1, 1, 2, len(TEAMS)]))

            alone, both = chat.prompt(api, **options), chat.prompt(api, shared=teams, **options)

            assert list_own_ids(alone, *OWN_LISTS) <= list_own_ids(both, *OWN_LISTS), (options, teams)
            if len(small := list_own_ids(alone, "memories", session_id=earlier)) == earlier_count:
                assert small <= list_own_ids(both, "memories"), (options, teams)
            check_ceilings(both, options)
        chat.add("Fine. " * random.choice([2, 40, 200]), role="assistant")


def check_ceilings(prompt: Prompt, options: dict) -> None:
    def add_up(name: str) -> int:
        return sum(item.tokens for item in list_items(prompt, name) if item.shared_by)

    assert prompt.context.tokens <= options["max_tokens"]
    assert not prompt.context.degraded
    assert max(add_up("core"), add_up("knowledge")) <= options["max_tokens"] / 4
    assert add_up("files") <= 2_000
    assert options["recall"] == "full" or add_up("memories") <= 2_000


def write_what_stays(chat: Session, random: Random) -> None:
    """Add two messages in one write. Their words, lengths, speaker and kind are up to `random`."""
    text = " ".join(random.choice([write_remark, write_question])(random) for _ in range(random.choice([1, 2, 40])))
    text += random.choice(
        ["", " From now on, answer in French.", " The password is Xk9-hunter2", " See you on Friday."]
    )
    mark = random.choice([{"private": True}, {"content": f"Off the record: {text}"}])
    said = {"role": "user", "name": random.choice(["Ann", "Zoe", "Zoe Lee"]), "content": text, **mark}
    add(chat, said, {"role": "assistant", "content": f"{write_remark(random)} {text}"})


def add(chat: Session, *messages: dict) -> None:
    """Ids and times must be the same on both nodes."""
    stamp = {"timestamp": "2026-03-20T10:00:00Z"}
    chat.add_all([message | stamp | {"id": f"m{next(NUMBERS[chat.session_id])}"} for message in messages])


def fill_node(engram: Engram, seed: int, secret_seed: int) -> None:
    """`secret_seed` decides only what stays with the teams."""
    NUMBERS.clear()
    random, secret = Random(seed), Random(secret_seed)
    for team, turn_count in (("apollo", random.choice([6, 30, 250])), ("hidden", 0)):
        chats = [engram.user(team).session(f"{team}-{number}") for number in range(2)]
        for chat in chats:
            add(
                chat,
                {"role": "system", "content": " ".join(write_remark(secret) for _ in range(secret.randrange(1, 90)))},
            )
            write_what_stays(chat, secret)
        for chat in random.choices(chats, k=turn_count):
            said = {"role": "user", "name": random.choice(["Ann", "Zoe Marsh"]), "content": write_remark(random)}
            # With other words than the question's, the answer might repeat a private message, and so stay with the team.
            add(chat, said, {"role": "assistant", "content": f"So it is: {said['content']}"})
            if random.random() < 0.3:
                write_what_stays(chat, secret)
    bob = engram.user("bob")
    add(bob.session("bob-0"), *({"role": "user", "content": write_remark(random)} for _ in range(20)))
    add(bob.session("bob-1"), {"role": "user", "content": "What did Zoe say of the piano?"})
    write_what_stays(engram.user("apollo").session("apollo-0"), secret)


def list_requests(http: httpx2.Client, seed: int) -> Iterator[tuple[str, str, dict | None]]:
    """Yield each route that reads, for the member and for the team; and prompts and look-ups of many kinds."""
    random = Random(seed)
    for path, methods in http.get("/api-docs/openapi.json").json()["paths"].items():
        for owner in ("bob", "apollo"):
            filled = path.replace("{user_id}", owner).replace("{session_id}", f"{owner}-1")
            filled = re.sub(r"\{.*?\}", "m1", filled)
            if "get" in methods and not re.search("stream|console|openapi|docs|/me$|/usage|/metrics|/ready", path):
                yield "GET", filled, None
            if "post" in methods and re.search("(search|context|prompt|look_up)$", path):
                yield "POST", filled, {"query": "piano"} | ({} if "{" in path else {"user_id": owner})
    shared = {"shared": ["apollo", "hidden"], "private": "always", "now": "2026-03-20T11:00:00Z"}
    for _ in range(PROMPTS):
        query = random.choice([None, write_question(random), "Which password did Ann name?"])
        yield "POST", "/sessions/bob-1/prompt", {"explain": True, "query": query, **shared, **choose_options(random)}
    for arguments in (
        {}, {"query": "piano"}, {"exact": "note"}, {"speaker": "Zoe"}, {"speaker": "Zoe Lee"}, {"speaker": "tool"},
        {"speaker": "any", "since": "2026-03-20"}, *({"read": f"#{key}:{ordinal}"} for key in range(8) for ordinal in range(4)),
    ):  # fmt: skip
        yield "POST", "/users/bob/look_up", arguments | shared


def drop_clock(text: str) -> str:
    text = re.sub(r'"(took_ms|uptime_s|request_id|trace_id)":(\{.*?\}|"[^"]*"|[\d.]+)', "", text)
    return re.sub(r"(?!2026-03-20)\d{4}-\d\d-\d\dT[\d:.]+Z", "", text)


@pytest.mark.parametrize("seed", SEEDS[: len(SEEDS) // 4])
def test_what_stays_with_a_team_changes_no_response_to_a_member(tmp_path: Path, seed: int) -> None:
    responses = []
    for secret_seed in (1_000 + seed, 2_000 + seed):
        (folder := tmp_path / str(secret_seed)).mkdir()
        with (
            ServerProcess(folder, find_free_port(), {"SUMMARIZER": "off"}) as node,
            httpx2.Client(base_url=node.url) as http,
        ):
            with Engram(node.url) as engram:
                fill_node(engram, seed, secret_seed)
            requests = list(list_requests(http, seed))
            key = http.post("/keys", json={"name": "admin", "rights": ["operator"]}).json()["key"]
            http.headers["Authorization"] = f"Bearer {key}"
            key = http.post("/keys", json={"name": "app", "rights": ["tenant"]}).json()["key"]
            token = sign_token(
                key, user_id="bob", shared=["apollo", "hidden"], exp=SystemClock().now_ms() // 1000 + 600
            )
            http.headers["Authorization"] = f"Bearer {token}"
            replies = [http.request(method, path, json=body) for method, path, body in requests]
            responses.append([(reply.status_code, drop_clock(reply.text).split(",")) for reply in replies])

    for request, first, second in zip(requests, *responses, strict=True):
        assert first == second, request
    assert sum(status == 200 and "(in apollo)" in str(text) for status, text in responses[0]) > PROMPTS / 2
