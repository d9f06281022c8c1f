"""Notes, learning and answers, on a node with a scripted model."""

import threading

import httpx2
import pytest

from engram_client import (
    ConflictError,
    Engram,
    InvalidError,
    NotFoundError,
    OutcomeUnknownError,
    Session,
    UnavailableError,
    User,
)
from engram_client.testing import Faulty
from tests.fake_note_taker import FakeNoteTaker
from tests.server_process import ServerProcess

pytestmark = pytest.mark.node


@pytest.fixture
def chat(learning_engram: Engram, session_id: str) -> Session:
    """Return a session of Ann, who has two notes. Ben has one."""
    for name, text in (("ben", "[home] I live in Rome"), ("ann", "[diet] I am vegan [home] I live in Oslo")):
        session = learning_engram.session(f"{name} {session_id}", user_id=f"{name} {session_id}")
        session.add(text)
        session.learn()
    return session


@pytest.fixture
def ann(learning_engram: Engram, chat: Session) -> User:
    return learning_engram.user(chat.session_id)


def test_notes_are_listed_by_kind_words_page_and_time(ann: User, chat: Session) -> None:
    written = chat.add("[home replaces Oslo] I live in Porto")

    progress = ann.learn(after=written.index)

    assert ([note.quote for note in progress.notes], progress.pending_messages) == (["I live in Porto"], 0)
    assert [note.quote for note in ann.notes.list()] == ["I live in Porto", "I am vegan"]
    assert [note.quote for note in chat.notes.list(kind="home", history=True)] == ["I live in Porto", "I live in Oslo"]
    assert [note.quote for note in ann.notes.list(query="vegan")] == ["I am vegan"]
    assert [note.quote for note in ann.notes.list(kind="home", as_of=written.index)] == ["I live in Oslo"]
    assert ann.notes.list().page(limit=1).next_cursor is not None


def test_skipped_messages_are_counted_and_read_again(
    learning_engram: Engram, ann: User, chat: Session, note_taker: FakeNoteTaker, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(note_taker, "override", lambda prompt: 400 if "poison" in prompt else None)
        written = chat.add("[likes] poison")
        chat.learn()
    status, earlier = learning_engram.learning.status(), chat.learn(skipped=True, until=written.index)

    progress = ann.learn(skipped=True)

    assert (status.skipped_by_reason, earlier.notes, earlier.until) == ({"refused": 1}, [], written.index)
    assert [note.quote for note in progress.notes] == ["poison"]


def test_a_correction_changes_only_what_it_names(ann: User, chat: Session) -> None:
    [note] = chat.learn(after=chat.add("[home replaces Oslo] I live in Porto").index).notes

    corrected = ann.notes.correct(note.id, text="Ann lives in Faro.")
    unlinked = chat.notes.correct(note, replaces=None)

    assert (corrected.kind, corrected.by, len(corrected.replaces)) == ("home", "client", 1)
    assert (unlinked.text, unlinked.replaces) == ("Ann lives in Faro.", [])


def test_only_its_user_changes_a_note(learning_engram: Engram, ann: User, chat: Session, session_id: str) -> None:
    [note] = ann.notes.list(kind="diet")
    ben = learning_engram.user(f"ben {session_id}")
    borrowed = learning_engram.session(chat.session_id, user_id=ben.user_id)

    assert not ben.notes.forget(note)
    with pytest.raises(NotFoundError):
        ben.notes.correct(note, text="no")
    for act in (
        borrowed.notes.list().all,
        borrowed.learn,
        lambda: borrowed.notes.forget(note),
        lambda: borrowed.answer("vegan?"),
    ):
        with pytest.raises(ConflictError):
            act()
    assert [chat.notes.forget(note), ann.notes.forget(note.id)] == [True, False]


def test_wrong_values_are_invalid(learning_engram: Engram, ann: User) -> None:
    [note] = ann.notes.list(kind="diet")

    for act in (
        lambda: ann.notes.correct(note),
        lambda: ann.notes.correct(note, kind="mood"),
        lambda: ann.notes.list(kind="mood").all(),
        lambda: ann.learn(wait=-20),
        lambda: ann.learn(wait=51),
        lambda: ann.answer(""),
        lambda: learning_engram.learning.configure(excluded_kinds="health"),
    ):
        with pytest.raises(InvalidError):
            act()


def test_the_profile_can_be_left_out(learning_engram: Engram, ann: User, chat: Session) -> None:
    assert "Noted: I am vegan" in chat.context().context
    assert "Noted: I am vegan" in learning_engram.context(user_id=ann.user_id).context
    assert "Noted:" not in chat.context(profile=False).context
    assert "Noted:" not in learning_engram.context(user_id=ann.user_id, profile=False).context


def test_profile_is_sent_only_when_false(node: ServerProcess) -> None:
    transport = Faulty(httpx2.HTTPTransport(), [])
    with httpx2.Client(transport=transport) as http:
        Engram(node.url, http=http).session("unwritten", user_id="nobody").context(scope="user")

    assert not any("profile" in request.url.params for request in transport.sent)


def test_answers_come_from_the_memory_of_the_user(learning_engram: Engram, ann: User, chat: Session) -> None:
    unwritten = learning_engram.session("unwritten", user_id=ann.user_id)

    replies = [
        ann.answer("Who is vegan?"),
        chat.answer("Who is vegan?"),
        unwritten.answer("Who is vegan?", scope="user"),
    ]

    assert all(reply.supported and "vegan" in reply.answer for reply in replies)
    assert not ann.answer("Who lives in Rome?").supported


def test_learn_and_answer_outlast_the_timeout(
    learning_node: ServerProcess, note_taker: FakeNoteTaker, ann: User, chat: Session
) -> None:
    note_taker.override = lambda _: threading.Event().wait(1.5) or None
    written = chat.add("[work] I am a nurse")

    with Engram(learning_node.url, timeout_s=0.5) as impatient:
        assert len(impatient.user(ann.user_id).learn(after=written.index).notes) == 1
        assert impatient.user(ann.user_id).answer("Who is a nurse?").supported


@pytest.mark.parametrize(("faults", "error"), [([], UnavailableError), (["answer lost"], OutcomeUnknownError)])
def test_an_answer_is_asked_for_once(
    learning_node: ServerProcess, note_taker: FakeNoteTaker, ann: User, faults, error
) -> None:
    note_taker.override = lambda _: "no JSON"
    transport = Faulty(httpx2.HTTPTransport(), faults)

    with httpx2.Client(transport=transport) as http, pytest.raises(error):
        Engram(learning_node.url, http=http, timeout_s=2).user(ann.user_id).answer("Who is vegan?")

    assert len(transport.sent) == 1


def test_settings_that_are_not_given_stay(learning_engram: Engram) -> None:
    learning_engram.learning.configure(instructions="Be brief.", excluded_kinds={"health"})

    disabled = learning_engram.learning.configure(enabled=False)
    restored = learning_engram.learning.configure(enabled=True, instructions="", excluded_kinds=[])

    assert (disabled.enabled, disabled.instructions, disabled.excluded_kinds) == (False, "Be brief.", ["health"])
    assert (restored.enabled, restored.instructions, restored.excluded_kinds) == (True, "", [])


def test_a_node_without_a_model_says_so(engram: Engram, session: Session) -> None:
    session.add("hello")

    assert (engram.learning.status().model, session.notes.list().all()) == (None, [])
    with pytest.raises(ConflictError, match="no_model"):
        session.learn()


ALL_KINDS = ["messages", "facts", "statements", "notes"]


def test_a_hit_of_any_kind_is_erased_and_nothing_else_with_its_id(ann: User, chat: Session) -> None:
    chat.add("We sailed to Bergen", id="same")
    for holder, thing in ((ann, "boat"), (chat, "tent")):
        holder.pin(f"Owns a {thing}", id="same")
        holder.knowledge.state("needs", thing, id="same")
        holder.knowledge.state("needs", thing)
    hits = ann.search("anything", kinds=ALL_KINDS[1:])

    erased = [chat.forget(hit) for hit in hits]

    assert erased == [True] * 6 == [not chat.forget(hit) for hit in set(hits)]
    assert [hit.kind for hit in ann.search("anything", kinds=ALL_KINDS)] == ["messages", "messages"]
    assert "fact: Owns a boat" in str(hits)


def test_a_fact_about_another_user_is_not_erased(learning_engram: Engram, chat: Session, session_id: str) -> None:
    ben = learning_engram.user(f"ben {session_id}")
    ben.pin("Owns a boat")
    [hit] = ben.search("boat", kinds=["facts"])

    with pytest.raises(ConflictError):
        chat.forget(hit)

    assert len(ben.facts()) == 1
