"""After a clean stop no file of a real data folder has erased text, and all other text can be read, whatever the runs before it did.

A run takes seconds, so there are few histories. They are drawn with weights, and not by hypothesis, whose first examples are nearly empty.
"""

import os
import random
from collections.abc import Callable
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path
from string import ascii_lowercase

import pytest

from engram_client import Engram
from tests.data_folder import find_texts, wait_for_lance
from tests.fake_note_taker import FakeNoteTaker
from tests.server_process import ServerProcess

pytestmark = [pytest.mark.node, pytest.mark.timeout(600), pytest.mark.long]

SEEDS = range(30 if os.environ.get("HYPOTHESIS_PROFILE") == "deep" else 2)
RUNS = 7
USERS = ("ann", "bob", "cy")


@dataclass
class Item:
    """Something stored. Each of its versions has a word of its own."""

    user_id: str
    session_id: str | None
    read: Callable[[], object]
    delete: Callable[[], object]
    replace: Callable[[str], object] | None = None
    words: list[str] = field(default_factory=list)


class Model:
    """Writes and deletes at random, and knows what must be there and what must be gone."""

    def __init__(self, engram: Engram, rng: random.Random) -> None:
        self.items: list[Item] = []
        self.erased: list[str] = []
        self._engram, self._rng, self._numbers = engram, rng, count()

    def step(self) -> None:
        steps = {self.write: 10, self.replace: 3, self.delete_item: 4, self.delete_session: 1, self.forget_user: 1}
        self._rng.choices(list(steps), list(steps.values()))[0]()

    def write(self, kind: str | None = None) -> str:
        user_id, key, word = self._rng.choice(USERS), f"k{next(self._numbers)}", self._draw_word()
        user, session_id = self._engram.user(user_id), f"{user_id}-{self._rng.randrange(2)}"
        session, documents = user.session(session_id), self._engram.documents("notes", user_id, user_id=user_id)
        match kind or self._rng.choice(["message", "note", "fact", "user fact", "statement", "document", "file"]):
            case "message" | "note" as kind:
                session.add(f"[likes] I like {word}" if kind == "note" else f"We met in {word}.", id=key)
                item = Item(user_id, session_id, lambda: session.message(key), lambda: session.forget(key))
            case "fact":
                session.pin(word, id=key)
                item = Item(user_id, session_id, session.facts, lambda: session.unpin(key))
            case "user fact":
                user.pin(word, id=key)
                item = Item(user_id, None, user.facts, lambda: user.unpin(key))
            case "statement":
                stated = user.knowledge.state(key, word)
                item = Item(user_id, None, lambda: user.knowledge.history(key), lambda: user.knowledge.forget(stated))
            case "document":
                item = Item(user_id, None, lambda: documents.get(key), lambda: documents.delete(key))
                item.replace = lambda text: documents.put(key, {"text": text})
            case _:
                name = f"{key}.md"
                item = Item(user_id, None, lambda: user.files.read(name).text, lambda: user.files.forget(name))
                item.replace = lambda text: user.files.add(text.encode(), name=name)
        if item.replace is not None:
            item.replace(word)
        item.words.append(word)
        self.items.append(item)
        return word

    def replace(self) -> None:
        if items := [item for item in self.items if item.replace is not None]:
            item = self._rng.choice(items)
            item.words.append(self._draw_word())
            item.replace(item.words[-1])

    def delete_item(self) -> None:
        if self.items:
            chosen = self._rng.choice(self.items)
            assert chosen.delete()
            self._erase(lambda item: item is chosen)

    def delete_session(self) -> None:
        session_id = f"{self._rng.choice(USERS)}-{self._rng.randrange(2)}"
        self._engram.session(session_id).delete()
        self._erase(lambda item: item.session_id == session_id)

    def forget_user(self) -> None:
        user_id = self._rng.choice(USERS)
        self._engram.user(user_id).forget()
        self._erase(lambda item: item.user_id == user_id)

    def check_readable(self) -> None:
        assert [item.words for item in self.items if item.words[-1] not in repr(item.read())] == []

    def _erase(self, matches: Callable[[Item], bool]) -> None:
        self.erased += [word for item in self.items if matches(item) for word in item.words]
        self.items = [item for item in self.items if not matches(item)]

    def _draw_word(self) -> str:
        return "".join(self._rng.choices(ascii_lowercase, k=14))


def run_node(node: ServerProcess, model: Model, length: str, end: str) -> None:
    node.start()
    if length == "long":
        words = [model.write("message") for _ in range(8)]
        wait_for_lance(node, words[0])
    if length != "empty":
        model.check_readable()
        for _ in range(15):
            model.step()
    if end == "stop":
        assert node.stop() == 0, node.log
        assert find_texts(node.data, model.erased) == {}
        return
    node.end()
    if end == "lost read models":
        for path in node.data.glob("projections.db*"):
            path.unlink()


@pytest.mark.parametrize("seed", SEEDS)
def test_a_clean_stop_leaves_no_erased_text_and_all_other_text(tmp_path: Path, free_port: int, seed: int) -> None:
    rng = random.Random(seed)
    lengths = ["long", *rng.choices(["long", "short", "empty"], [1, 4, 2], k=RUNS - 2), "empty"]
    ends = [*rng.choices(["stop", "kill", "lost read models"], [3, 2, 1], k=RUNS - 1), "stop"]
    with FakeNoteTaker() as note_taker:
        summaries = {"CONSOLIDATION_THRESHOLD": "3", "CONSOLIDATION_TARGET_WINDOW": "1"}
        node = ServerProcess(tmp_path, free_port, note_taker.environment | summaries)
        try:
            with Engram(node.url) as engram:
                model = Model(engram, rng)
                for length, end in zip(lengths, ends, strict=True):
                    run_node(node, model, length, end)
                node.start()

                model.check_readable()
                assert model.erased
        finally:
            node.end()
