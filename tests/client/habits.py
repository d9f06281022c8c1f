"""What apps do with their chats, and what the model and the session must then have: one table for every adapter that uses `prompt`.

The app keeps its chat, and sends all of it in each turn. tests/client/frameworks and tests/client/typescript run the table.
Texts are model-written.
"""

import json
import re
import socket
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Literal, NamedTuple
from urllib.parse import urlsplit
from uuid import uuid4

from engram_client import Engram, Session
from tests.chat_apis.provider import Provider
from tests.client.frameworks.working_model import WorkingModel, serve_working_model
from tests.deadlines import wait_until

Json = dict[str, object]


class Adapter(NamedTuple):
    """What a framework can tell its adapter."""

    name: str
    takes_context_as: Literal["a message", "part of the question", "a system message"]
    """A framework that does not say which words are the user's can add context only as a system message."""


ADAPTERS = (
    Adapter("LangChain", takes_context_as="part of the question"),
    Adapter("Pydantic AI", takes_context_as="part of the question"),
    Adapter("OpenAI Agents SDK", takes_context_as="a system message"),
)

TYPESCRIPT_ADAPTERS = (
    Adapter("AI SDK with chatRequest", takes_context_as="a message"),
    Adapter("AI SDK with only the last message", takes_context_as="part of the question"),
    Adapter("AI SDK", takes_context_as="a system message"),
    Adapter("LangChain.js", takes_context_as="part of the question"),
    Adapter("OpenAI Agents SDK for JavaScript", takes_context_as="a system message"),
)


class Relay:
    """The way to a node. While it is "down" it drops connections, and while it is "silent" it keeps them waiting."""

    def __init__(self, node_url: str) -> None:
        self.state = "up"
        self._node_address = ("127.0.0.1", urlsplit(node_url).port)
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._sockets: list[socket.socket] = []
        self._threads = [threading.Thread(target=self._accept, daemon=True)]
        self._threads[0].start()
        self.url = f"http://127.0.0.1:{self._listener.getsockname()[1]}"

    def set(self, state: str) -> None:
        self.state = state
        for each in self._sockets:
            with suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self.state = "closed"
        socket.create_connection(self._listener.getsockname()).close()  # wakes `accept`
        self._threads[0].join()
        self.set("closed")
        for thread in self._threads:
            thread.join()
        for each in (self._listener, *self._sockets):
            each.close()

    def _accept(self) -> None:
        while self.state != "closed":
            client, _ = self._listener.accept()
            self._sockets.append(client)
            if self.state == "down":
                with suppress(OSError):
                    client.shutdown(socket.SHUT_RDWR)
            elif self.state == "up":
                self._sockets.append(node := socket.create_connection(self._node_address))
                for ends in (client, node), (node, client):
                    self._threads.append(threading.Thread(target=self._pass_on, args=ends, daemon=True))
                    self._threads[-1].start()

    @staticmethod
    def _pass_on(source: socket.socket, target: socket.socket) -> None:
        with suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(65536):
                target.sendall(data)
            target.shutdown(socket.SHUT_RDWR)


@contextmanager
def lose_node_between_steps(node_url: str, provider: Provider) -> Iterator[str]:
    """Return a way to the node that fails in the middle of each of two runs, after thinking, and is back before that run's end."""
    relay = Relay(node_url)
    states = {3: "down", 5: "up", 8: "down", 9: "up"}
    provider.plan = [[("track", {"order": number})] if number not in {1, 6, 10} else [] for number in range(1, 12)]
    provider.meanwhile = lambda number: number in states and relay.set(states[number])
    try:
        yield relay.url
    finally:
        relay.close()


class RunFailedError(Exception):
    """A framework's run has ended in an error."""


@dataclass
class App:
    """A chat app on one adapter. `run` takes a turn as JSON, and returns `answer` or `error`, and how often `on_error` was `told`."""

    adapter: Adapter
    run: Callable[[Json], Json]
    model: WorkingModel
    relay: Relay
    session: Session
    branches: Session
    chat: list[Json] = field(default_factory=list)
    told_count: int = 0
    goes_on: bool = True

    def say(self, text: str, answer: str, *, message_id: object = None, picture: str = "", **turn: object) -> None:
        """Take a turn. The model must give `answer`, and the app must get it."""
        question = {"id": message_id or uuid4().hex, "role": "user", "text": text, "picture": picture}
        self.model.answer = answer
        outcome = self.run(
            {"adapter": self.adapter.name, "node": self.relay.url, "session": self.session.session_id, "model": self.model.url}
            | {"messages": [*self.chat, question], "is_edit": message_id is not None, "goes_on": self.goes_on, **turn}
        )  # fmt: skip
        self.told_count += outcome["told"]
        if "error" in outcome:
            raise RunFailedError(outcome["error"])
        assert outcome["answer"] == answer
        self.chat += [question, {"id": uuid4().hex, "role": "assistant", "text": answer}]

    def find_failure(self, text: str, **turn: object) -> str:
        """Take a turn that must fail before the model is called, and return its error."""
        count = len(self.model.requests)
        try:
            self.say(text, "Unheard.", **turn)
        except RunFailedError as error:
            failure = str(error)
        else:
            failure = ""
        assert len(self.model.requests) == count
        return failure

    @property
    def texts(self) -> list[str]:
        return [message["text"] for message in self.chat]

    @property
    def stored(self) -> list[str]:
        return [message.content for message in self.session.messages(visible=True)]

    @property
    def set_aside(self) -> list[str]:
        return [message.content for message in self.branches.messages()]

    def find_sent(self, *texts: str) -> list[str]:
        """Return those of some texts that the model's last request has, in its order, and as often."""
        return re.findall("|".join(map(re.escape, texts)), self.model.texts[-1])

    def check_in_step(self) -> None:
        """The session has the app's chat, and the model got it from there, once."""
        assert self.stored == self.texts
        assert self.find_sent(*self.texts) == self.texts[:-1]
        assert "Today" in self.model.texts[-1]


@contextmanager
def open_app(adapter: Adapter, run: Callable[[Json], Json], node_url: str) -> Iterator[App]:
    relay = Relay(node_url)
    name = uuid4().hex
    try:
        with serve_working_model() as model, Engram(node_url) as engram:
            yield App(adapter, run, model, relay, engram.user(name).session(name), engram.session(f"{name}.set-aside"))
    finally:
        relay.close()


def an_outage_of_two_turns(app: App) -> None:
    app.say("Book a table for Friday.", "Friday, then.")

    app.relay.set("down")
    app.say("Make it Saturday instead.", "Saturday, then.")
    app.say("We are six.", "Six seats.")
    assert app.find_sent(*app.texts) == app.texts[:-1]
    assert (app.told_count, app.stored) == (2, app.texts[:2])

    app.relay.set("up")
    for question, answer in ("Please confirm.", "Confirmed."), ("Which day was it?", "The weekend."):
        app.say(question, answer)
        app.check_in_step()
    assert app.told_count == 2


def an_outage_among_equal_turns(app: App) -> None:
    for state in "up", "up", "down", "down", "up":
        app.relay.set(state)
        app.say("Go on.", "Very well.")

    app.check_in_step()


def an_outage_during_the_answer(app: App) -> None:
    app.say("Hello there.", "Good morning.")
    app.model.meanwhile = lambda: app.relay.set("down")
    app.say("Which train goes to Ghent?", "Take the 8:14.")
    assert (app.told_count, app.stored) == (1, app.texts[:3])

    app.model.meanwhile = None
    app.relay.set("up")
    app.say("From where?", "Platform 2.")

    app.check_in_step()


def an_outage_between_steps(app: App) -> None:
    app.model.plan = [[("search_memory", {"query": "parcel"})], [("fetch", {})]]
    app.model.meanwhile = lambda: app.relay.set("down")
    app.say("Where is my parcel?", "It is in Porto.", result="At the depot.")
    assert "At the depot." in app.model.texts[-1]
    assert "search_memory" not in json.dumps(app.model.requests[-1]["tools"])

    app.model.meanwhile = None
    app.relay.set("up")
    app.say("Thanks a lot.", "You are welcome.")

    app.check_in_step()


def an_outage_without_the_option(app: App) -> None:
    app.goes_on = False
    app.model.meanwhile = lambda: app.relay.set("down")

    app.say("Which train goes to Ghent?", "Take the 8:14.", timeout_s=2)

    assert "no node took it" in app.find_failure("From where?", timeout_s=0.2)


def an_abort_while_the_node_is_silent(app: App) -> None:
    app.goes_on = False
    app.relay.set("silent")

    assert re.search("abort|timeout", app.find_failure("Are you there?", abort_s=0.2, timeout_s=3600), re.IGNORECASE)


def a_wrong_argument(app: App) -> None:
    assert "time_zone is 'Mars'" in app.find_failure("What day is it?", time_zone="Mars")
    assert app.told_count == 0


def a_chat_of_another_user(app: App) -> None:
    with Engram(app.relay.url) as engram:
        engram.user("bob").session(app.session.session_id).add("My PIN is 1234.")

    assert "ConflictError" in app.find_failure("Hello there.")
    assert app.told_count == 0


def an_edit(app: App) -> None:
    app.say("I have a question on fever.", "Go ahead.")
    app.say("My son weighs 61 kg.", "Understood.")
    app.say("Which dose for him?", "Give him 600 mg.")
    edited_id = app.chat[2]["id"]
    del app.chat[2:]

    for weight in 16, 17:
        app.say(f"My son weighs {weight} kg.", f"{weight} it is.", message_id=edited_id)
        app.check_in_step()
        assert app.find_sent("61 kg", "600 mg") == []
        del app.chat[2:]
    assert ("My son weighs 61 kg." in app.set_aside) != ("chatRequest" in app.adapter.name)


def an_edit_during_an_outage(app: App) -> None:
    app.say("I have a question on fever.", "Go ahead.")
    app.say("My son weighs 61 kg.", "Give him 600 mg.")
    edited_id = app.chat[2]["id"]
    app.relay.set("down")
    for weight in 16, 17:
        del app.chat[2:]
        app.say(f"My son weighs {weight} kg.", f"Give him {weight}0 mg.", message_id=edited_id)
    app.relay.set("up")

    app.say("How often?", "Twice a day.")

    app.check_in_step()


def a_regeneration_during_an_outage(app: App) -> None:
    app.say("Hello there.", "Good morning.")
    app.say("Which day suits?", "Monday suits.")
    question_id = app.chat[2]["id"]
    del app.chat[2:]
    app.relay.set("down")
    app.say("Which day suits?", "Thursday suits.", message_id=question_id)
    app.relay.set("up")

    app.say("Book that one.", "Booked.")

    app.check_in_step()
    assert app.set_aside == ([] if "chatRequest" in app.adapter.name else ["Monday suits."])


def a_question_alone_during_an_outage(app: App) -> None:
    said = []
    for state, day in ("up", "Friday"), ("down", "Saturday"), ("down", "Saturday"), ("up", "Sunday"):
        app.relay.set(state)
        app.chat.clear()
        app.say(f"Make it {day}.", f"{day}, then.")
        said += app.texts

    assert app.stored == said
    assert app.find_sent(*said) == said[:-1]


def a_page_that_numbers_its_messages_anew(app: App) -> None:
    for text, answer in ("I am allergic to peanuts.", "Noted."), ("Is it confirmed?", "It is."):
        app.chat.clear()
        app.say(text, answer, message_id="1", is_edit=False)

    assert app.stored == ["I am allergic to peanuts.", "Noted.", *app.texts]


def an_open_tab_after_a_deletion(app: App) -> None:
    with Engram(app.relay.url) as engram:
        for number, delete in enumerate([engram.user(app.session.session_id).forget, app.session.delete]):
            app.say(f"I have had {number} fevers.", f"Get well after {number}.")
            delete()

            app.say(f"Thanks for {number}.", f"Goodbye to {number}.")
            app.say(f"One more thing on {number}.", f"Go on about {number}.")

            assert app.stored == app.texts[-4:]
            assert app.find_sent(*app.texts) == app.texts[-4:-1]


def let_kept_turns_age() -> None:
    """A node knows the age of a kept turn only up to the time that its request takes."""
    aged_s = time.perf_counter() + 0.5
    wait_until(lambda: time.perf_counter() > aged_s)


def a_deletion_during_an_outage(app: App) -> None:
    app.say("Hello there.", "Good morning.")
    app.relay.set("down")
    app.say("I have lupus.", "Get well.")
    let_kept_turns_age()
    app.session.delete()
    app.relay.set("up")

    app.say("Thanks a lot.", "You are welcome.")

    assert app.stored == app.texts[-2:]


def an_answer_that_is_cut_off(app: App) -> None:
    for reason in "length", "content_filter":
        app.model.finish_reason = reason
        app.say(f"Which dose, with {reason}?", "Take 50")
    app.model.finish_reason = "stop"
    app.say("Go on.", "0 mg.")

    is_reported = app.adapter.name != "OpenAI Agents SDK"  # it drops the reason of Chat Completions
    assert app.stored[1::2] == [*["Take 50" + " [… stopped]" * is_reported] * 2, "0 mg."]


def a_request_that_comes_again(app: App) -> None:
    app.say("Hello there.", "Good morning.")
    app.say("Name my dog.", "Rex.")
    question_id = app.chat[2]["id"]
    del app.chat[2:]

    app.say("Name my dog.", "Fido.", message_id=question_id, is_edit=False)

    assert app.find_sent("Hello there.") == ["Hello there."]
    app.check_in_step()
    assert app.set_aside == ["Rex."]


def added_context(app: App) -> None:
    pages = ("Open page: /transfers", "Open page: /cards")
    for page, question, answer in zip(pages, ("Send 900 euros.", "Block it."), ("Sent.", "Blocked."), strict=True):
        app.say(question, answer, context=page, context_as=app.adapter.takes_context_as)

        assert app.find_sent(*pages) == [page]
        app.check_in_step()


def a_renewed_link(app: App) -> None:
    links = [f"https://127.0.0.1/plant.png?signature={day}" for day in ("monday", "wednesday")]
    links += ["https://127.0.0.1/signed-on-friday/plant.png", ""]
    app.say("What plant is this?", "A fern.", picture=links[0])

    for number, link in enumerate(links[1:]):
        app.chat[0]["picture"] = link
        app.say(f"How do I water it in month {number}?", f"Every {number + 2} days.")

        assert app.find_sent(*links[:-1]) == [link] * bool(link)
        app.check_in_step()


def a_refused_result(app: App) -> None:
    too_long = "First line. " + "All is in good order here. " * 45_000 + "Last line."
    # engram replaces half a character, unless the framework has escaped it.
    for number, (result, shown) in enumerate([("Cut at \ud83d", "Cut at \\"), (too_long, "First line.")]):
        app.goes_on = False
        app.model.plan = [[("fetch", {})]]
        app.say(f"Fetch page {number}.", f"Page {number} is here.", result=result)
        assert shown in app.model.texts[-1]

    app.say("Thanks \ud83d", "You are welcome.")

    assert app.stored == [text.replace("\ud83d", "\ufffd") for text in app.texts]
    results = "".join(message.content for message in app.session.messages() if message.role == "tool")
    assert results.endswith("Last line.")
    assert too_long in results or "characters not stored" in results


def an_erased_message_that_is_sent_again(app: App) -> None:
    erasures = {
        "an early question": lambda: app.session.forget(app.session.latest(4)[0]),
        "the last question": lambda: app.session.forget(app.session.latest(2)[0]),
        "the last answer": app.session.pop,
        "the last turn": lambda: (app.session.pop(), app.session.pop()),
        "all": app.session.clear,
    }
    for number, (name, erase) in enumerate(erasures.items()):
        app.say(f"My PIN is {number}234.", f"I will keep {number}234.")
        app.say(f"I have had {number} fevers.", f"Get well after {number}.")
        erase()
        remaining = app.stored

        app.say(f"Thanks for {name}.", f"Goodbye to {name}.")

        assert app.stored == [*remaining, *app.texts[-2:]], name
        assert app.find_sent(*app.texts) == app.stored[:-1], name


def an_outage_after_an_erasure(app: App) -> None:
    app.say("My PIN is 1234.", "I will keep it.")
    app.say("Book a table for Friday.", "Friday, then.")
    app.session.forget(app.session.latest(4)[0])
    app.relay.set("down")
    app.say("Make it Saturday instead.", "Saturday, then.")
    app.relay.set("up")

    app.say("Please confirm.", "Confirmed.")

    assert app.stored == app.texts[1:]
    assert app.find_sent(*app.texts) == app.texts[1:-1]


def an_answer_that_the_node_marks(app: App) -> None:
    with Engram(app.relay.url) as engram:
        engram.user(app.session.session_id).add("My memorable word is marmalade.", private=True)

    app.say("What is my memorable word?", "It is marmalade.")
    app.relay.set("down")
    app.say("Thanks a lot.", "You are welcome.")
    app.relay.set("up")
    app.say("What is a comet?", "Ice and dust.")

    app.check_in_step()
    assert [message.content for message in app.session.messages() if message.private] == ["It is marmalade."]


HABITS = (
    an_outage_of_two_turns,
    an_outage_among_equal_turns,
    an_outage_during_the_answer,
    an_outage_between_steps,
    an_outage_without_the_option,
    an_abort_while_the_node_is_silent,
    a_wrong_argument,
    a_chat_of_another_user,
    an_edit,
    an_answer_that_the_node_marks,
    an_edit_during_an_outage,
    a_regeneration_during_an_outage,
    a_question_alone_during_an_outage,
    a_page_that_numbers_its_messages_anew,
    an_open_tab_after_a_deletion,
    a_deletion_during_an_outage,
    an_answer_that_is_cut_off,
    a_request_that_comes_again,
    added_context,
    a_renewed_link,
    a_refused_result,
    an_erased_message_that_is_sent_again,
    an_outage_after_an_erasure,
)
