"""Plays a seeded chat with edits, regenerating, reloads, outages and forgetting, through an adapter that has ids."""

import random

from engram_client import Engram
from tests.client.habits import App, let_kept_turns_age


class RandomChat:
    """After each turn with the node, the model has got the app's chat, nothing is lost, and nothing erased is back."""

    def __init__(self, app: App, engram: Engram, seed: int) -> None:
        self._app = app
        self._user = engram.user(app.session.session_id)
        self._rng = random.Random(seed)
        self._names_edits = "chatRequest" in app.adapter.name
        self._said: list[str] = []
        self._erased: set[str] = set()
        self._is_in_step = True

    def play(self, turn_count: int) -> None:
        for number in range(turn_count):
            if self._rng.random() < (0.12 if self._app.relay.state == "up" else 0.35):
                self._app.relay.set("down" if self._app.relay.state == "up" else "up")
            self._rng.choices([lambda: None, self._reload, self._forget, self._delete], [12, 2, 3, 1])[0]()
            self._take_turn(number)
            self._is_in_step = self._app.relay.state == "up"
            if self._is_in_step:
                self._check()

    def _take_turn(self, number: int) -> None:
        """An edit of the first question looks like a page that numbers its messages anew, unless the app names it."""
        chat, text, message_id = self._app.chat, f"Question {number}?", None
        first = 0 if self._names_edits else 1
        questions = [at for at in range(first, len(chat)) if chat[at]["role"] == "user"]
        questions = [at for at in questions if chat[at]["text"] not in self._erased][-3:]
        if questions and (change := self._rng.choice([None, None, None, "edit", "regenerate"])):
            position = self._rng.choice(questions)
            message_id = chat[position]["id"]
            text = chat[position]["text"] if change == "regenerate" else text
            if self._names_edits:
                self._erased |= {each["text"] for each in chat[position:]} - {text}
            del chat[position:]
        self._app.say(text, f"Answer {number}.", message_id=message_id)
        self._said += dict.fromkeys(self._app.texts[-2:]).keys() - self._said

    def _reload(self) -> None:
        if self._is_in_step:
            self._app.chat = [
                {
                    "id": (each.data or {}).get("source_id", each.id),
                    "role": each.role,
                    "text": each.content,
                    "picture": "",
                }
                for each in self._app.session.messages()
            ]

    def _forget(self) -> None:
        if self._is_in_step and (messages := self._app.session.latest(6)):
            message = self._rng.choice(messages)
            self._app.session.forget(message)
            self._erased.add(message.content)

    def _delete(self) -> None:
        let_kept_turns_age()
        self._rng.choice([self._app.session.delete, self._user.forget])()
        self._erased.update(self._said)

    def _check(self) -> None:
        shown = [text for text in self._app.texts if text not in self._erased]
        readable = {message.content for message in self._user.messages()}
        assert self._app.stored == shown
        assert self._app.find_sent(*self._said) == shown[:-1]
        assert readable == set(self._said) - self._erased
