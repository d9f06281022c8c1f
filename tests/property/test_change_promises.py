"""What edits, projects and merges promise, on real nodes with seeded histories. Texts are model-written."""

import json
import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from random import Random

import pytest
from hypothesis import settings

from engram_client import ConflictError, Engram, User
from tests.client.prompts import DOINGS, THINGS
from tests.server_process import ServerProcess, find_free_port

pytestmark = [
    pytest.mark.slow,
    pytest.mark.parametrize("seed", range(max(settings().max_examples // 10, 4))),
    pytest.mark.long,
]

NOW = datetime(2026, 5, 1, tzinfo=UTC)
TOWNS = ("Narvik", "Graz", "Porto", "Lyon")


def start_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Engram]:
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port()) as node, Engram(node.url) as engram:
        yield engram


@pytest.fixture(scope="module")
def engram(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Engram]:
    yield from start_node(tmp_path_factory)


@pytest.fixture(scope="module")
def copy(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Engram]:
    yield from start_node(tmp_path_factory)


def write_remark(random: Random) -> str:
    if random.random() < 0.15:
        return random.choice([f"I live in {random.choice(TOWNS)}.", f"Always mention the {random.choice(THINGS)}."])
    return f"The {random.choice(THINGS)} {random.choice(DOINGS)}, says note {random.randrange(10**4)}."


def write_chat(random: Random, count: int) -> list[dict]:
    start = NOW - timedelta(days=random.randrange(1, 60))
    return [
        {
            "id": f"m{number}",
            "role": ("user", "assistant")[number % 2],
            "content": write_remark(random),
            "timestamp": (start + timedelta(minutes=number)).isoformat(),
        }
        for number in range(count)
    ]


def list_prompts(user: User, seed: int, project: str | None = None) -> list[str]:
    """Return what the model gets for some questions, each in a new chat that is deleted again."""
    random, prompts = Random(seed), []
    for question in ("Where do I live?", f"What about the {random.choice(THINGS)}?", "Plan a day out."):
        session = user.session(f"{user.user_id} asks", project=project)
        session.add(question, at=NOW)
        prompts.append(json.dumps(session.prompt(max_tokens=random.choice([600, 8_000]), now=NOW)))
        session.delete()
    return prompts


def test_an_edited_chat_reads_like_one_that_had_those_words_from_the_start(engram: Engram, seed: int) -> None:
    random = Random(seed)
    edited, direct = engram.user(f"edited {seed}"), engram.user(f"direct {seed}")
    messages = write_chat(random, 40)
    edited.add_all(messages)
    list_prompts(edited, seed)  # fills the caches

    for message in random.choices(messages, k=20):
        message["content"] = write_remark(random)
        edited.session().update_message(message["id"], message["content"])
    direct.add_all(messages)

    assert list_prompts(edited, seed) == list_prompts(direct, seed)
    assert json.dumps(edited.prompt(now=NOW)) == json.dumps(direct.prompt(now=NOW))
    assert edited.session().view().counts == direct.session().view().counts


def test_of_several_edits_of_one_version_exactly_one_wins(engram: Engram, seed: int) -> None:
    session = engram.session(f"race {seed}")
    written = session.add("The first words.")

    def edit(text: str) -> str | None:
        try:
            session.update_message(written, text, if_version=written.index)
        except ConflictError:
            return None
        return text

    with ThreadPoolExecutor(6) as pool:
        winners = list(filter(None, pool.map(edit, [f"Words {number}." for number in range(2 + seed % 5)])))

    assert winners == [session.message(written.id).content]


def test_a_chat_that_is_not_recalled_or_of_another_project_changes_no_other_prompt(engram: Engram, seed: int) -> None:
    random, user = Random(seed), engram.user(f"projects {seed}")
    project = random.choice([None, "house"])
    user.session(f"own {seed}", project=project).add_all(write_chat(random, random.choice([4, 60])))
    user.pin(write_remark(random))
    before = list_prompts(user, seed, project)

    others = [{"recall": False}, {"project": "trip"}, {"project": None if project else "house"}]
    for number, attributes in enumerate(others):
        is_later = random.random() < 0.5
        session = user.session(f"other {seed} {number}", **{"project": project} | ({} if is_later else attributes))
        session.add_all(write_chat(random, 20))
        session.pin(write_remark(random))
        session.knowledge.state("lives_in", "Bergen")
        if is_later:
            list_prompts(user, seed, project)  # fills the caches
            session.update(**attributes)
    user.pin(write_remark(random), project="trip")
    user.add_file(" ".join(write_remark(random) for _ in range(30)).encode(), name="trip.txt", project="trip")

    assert list_prompts(user, seed, project) == before


def change_at_random(engram: Engram, user: User, random: Random, count: int) -> None:  # noqa: C901 - one case for each change
    """Add to a user, change what that user has, and take over guests. Each text has the user's id."""
    for _ in range(count):
        sessions = sorted(each.session_id for each in user.sessions())
        session = user.session(random.choice(sessions)) if sessions else None
        messages = [] if session is None else session.messages().all()
        text, project = f"{write_remark(random)} Of {user.user_id}.", random.choice([None, "house"])
        new_id = f"{user.user_id} {random.randrange(10**9)}"
        match random.choice(
            [
                "guest",
                "chat",
                "fact",
                "file",
                "owner",
                *["edit", "mark", "update", "add", "forget"] * 2 * bool(messages),
            ]
        ):
            case "guest":
                guest = engram.user(new_id)
                guest.session(new_id, project=project).add_all([("user", text), ("assistant", text)])
                guest.pin(text, project=project)
                user.merge(new_id)
            case "chat":
                user.session(new_id, project=project, metadata={"title": text}).add(text)
            case "owner":
                engram.session(new_id).add(text)
                engram.session(new_id).update(user_id=user.user_id)
            case "fact":
                user.pin(text, project=project)
            case "file":
                user.add_file(text.encode(), name=f"{random.randrange(3)}.txt", project=project)
            case "edit":
                session.update_message(random.choice(messages), text)
            case "mark":
                session.update_message(
                    random.choice(messages), **{random.choice(["private", "recall"]): random.random() < 0.5}
                )
            case "update":
                session.update(title=text, project=project, recall=random.random() < 0.5)
            case "add":
                session.add(text, role=random.choice(["user", "assistant"]))
            case _:
                session.forget(random.choice(messages))


def read_all(engram: Engram, user_id: str) -> dict:
    user = engram.user(user_id)
    chats = {
        each.session_id: (
            (each.metadata, each.project, each.recall),
            [(m.id, m.content, m.timestamp, m.private, m.recall) for m in user.session(each.session_id).messages()],
        )
        for each in user.sessions()
    }
    files = [engram.files(user_id=user_id, project=project) for project in (None, "house")]
    facts = [[each.fact for each in user.facts(project=project)] for project in (None, "house")]
    return {"chats": chats, "facts": facts, "files": [[each.read(file).text for file in each.list()] for each in files]}


def test_merging_and_then_forgetting_leaves_nothing_of_either(engram: Engram, seed: int) -> None:
    random = Random(seed)
    account, guest = engram.user(f"forgotten {seed} account"), engram.user(f"forgotten {seed} guest")
    for user in (account, guest):
        change_at_random(engram, user, random, 10)
    exports = [b"".join(user.export()) for user in (account, guest)]

    account.merge(guest.user_id)
    account.forget()

    whole = b"".join(engram.export())
    assert not re.search(rf"forgotten {seed} \w+\.", whole.decode())
    for export in exports:
        engram.import_events([export])
    for user in (account, guest):
        assert read_all(engram, user.user_id) == read_all(engram, "nobody")


def test_a_second_import_records_nothing_and_an_older_one_undoes_no_change(
    engram: Engram, copy: Engram, seed: int
) -> None:
    random, user = Random(seed), engram.user(f"imported {seed}")
    change_at_random(engram, user, random, 12)
    older = b"".join(user.export())
    if seed % 2:
        copy.import_events([older])
    change_at_random(engram, user, random, 20)
    newer, expected = b"".join(user.export()), read_all(engram, user.user_id)

    copy.import_events([newer])

    assert read_all(copy, user.user_id) == expected
    for node, export in ((copy, newer), (copy, older), (engram, newer), (engram, older)):
        assert node.import_events([export]).recorded == 0
        assert read_all(node, user.user_id) == expected
