"""Changes of what is stored, on a real node: edits, marks, titles, projects and owners."""

import json
from datetime import datetime, timedelta, timezone

import httpx2
import pytest

from engram_client import ConflictError, Engram, InvalidError, NotFoundError, Session, User
from tests.data_folder import find_texts
from tests.fake_note_taker import FakeNoteTaker
from tests.server_process import ServerProcess

pytestmark = pytest.mark.node

PICTURE = {"type": "image_url", "image_url": {"url": "https://example.com/rash.png"}}


def chat(user: User, name: str, **attributes) -> Session:
    return user.session(f"{user.user_id} {name}", **attributes)


def ask(session: Session, question: str, **options) -> str:
    """Return all that the model gets for a question, which is erased again."""
    asked = session.add(question)
    prompt = json.dumps(session.prompt(**options))
    session.forget(asked)
    return prompt


def test_an_edit_keeps_all_but_the_words(session: Session) -> None:
    at = datetime(2026, 5, 1, 23, 30, tzinfo=timezone(timedelta(hours=-3, minutes=-30)))
    first = session.add("Hello.")
    typo = session.add(
        "Can I take ibuprofn?", name="Ann", at=at, reply_to=first, metadata={"a": 1}, data=[1], private=True
    )
    session.add("No, avoid that.", role="assistant")
    before = session.message(typo.id)

    version = session.update_message(typo, "Can I take ibuprofen?")

    after = session.message(typo.id)
    assert [each.content for each in session.messages()] == ["Hello.", "Can I take ibuprofen?", "No, avoid that."]
    assert (before.version, after.version, after.timestamp) == (typo.index, version, "2026-05-01T23:30:00.000-03:30")
    for field in ("id", "role", "name", "created_at", "index", "reply_to", "metadata", "data", "private"):
        assert getattr(after, field) == getattr(before, field), field


def test_the_old_words_leave_the_disk_even_if_they_are_sent_again(node: ServerProcess, user: User) -> None:
    written = user.add("I live in Quorvath.", id="m")
    user.session().update_message(written, "I live in Bergen.")

    again = user.add("I live in Quorvath.", id="m")
    user.session().forget(user.add("This waits for all earlier erasures."))

    assert again.status == "duplicate"
    assert [hit.text for hit in user.search("Where do I live?")] == ["I live in Bergen."]
    assert [each.content for each in user.session().messages(as_of=written.index)] == ["I live in Bergen."]
    assert [edge.to for edge in user.session().knowledge.history()] == ["Bergen"]
    assert [path for path in find_texts(node.data, ["Quorvath"]).get("Quorvath", []) if "lancedb" not in path] == []


def test_an_edit_keeps_pictures_and_tool_calls(session: Session) -> None:
    call = {"id": "c", "type": "function", "function": {"name": "look", "arguments": "{}"}}
    question, answer = session.add_all(
        [
            {"role": "user", "content": [PICTURE, {"type": "text", "text": "Wat is this?"}]},
            {"role": "assistant", "content": "I lok.", "tool_calls": [call], "reasoning_content": "I will say: I lok."},
        ]
    )

    session.update_message(question, "What is this?")
    session.update_message(answer, "I look.")

    assert [each.original for each in session.messages()] == [
        {"role": "user", "content": [PICTURE, {"type": "text", "text": "What is this?"}]},
        {"role": "assistant", "content": "I look.", "tool_calls": [call]},
    ]


def test_labels_are_merged_and_a_change_of_nothing_writes_nothing(session: Session) -> None:
    written = session.add("Hello.", metadata={"a": 1, "b": 2}, data={"x": 1})

    version = session.update_message(written, metadata={"a": None, "c": 3}, data=None)

    assert (session.message(written.id).metadata, session.message(written.id).data) == ({"b": 2, "c": 3}, None)
    assert session.update_message(written, "Hello.", private=False, metadata={"c": 3}) == version
    assert session.update(recall=True) == session.view().version == written.index


def test_a_wrong_version_is_412_and_changes_nothing(session: Session) -> None:
    written = session.add("Hello.")
    session.update_message(written, "Hi.", if_version=written.index)
    version = session.update(title="One", if_version=written.index)
    session.add("A new message does not fail a rename.")

    with pytest.raises(ConflictError, match=f"not {written.index}") as message_error:
        session.update_message(written, "Hey.", if_version=written.index)
    with pytest.raises(ConflictError, match=f"has the version {version}") as session_error:
        session.update(title="Two", if_version=written.index)

    assert (message_error.value.status, session_error.value.status) == (412, 412)
    assert (session.message(written.id).content, session.view().title) == ("Hi.", "One")
    assert session.update(title="Three", if_version=version) > version


def test_a_late_retry_undoes_no_later_change(node: ServerProcess, session: Session) -> None:
    written = session.add("Hello.", id="m")

    def send_both() -> list[str]:
        patches = {"/messages/m": {"content": "First."}, "": {"metadata": {"title": "First"}}}
        responses = [
            httpx2.patch(f"{node.url}/sessions/{session.session_id}{path}", json=body, trust_env=False,
                         headers={"Idempotency-Key": f"{written.index}-{len(path)}", "If-Match": f'"{written.index}"'})
            for path, body in patches.items()
        ]  # fmt: skip
        return [each.raise_for_status().headers["ETag"] for each in responses]

    versions = send_both()
    session.update_message(written, "Second.")
    session.update(title="Second")

    assert send_both() == versions
    assert (session.message("m").content, session.view().title) == ("Second.", "Second")


def test_bad_changes_are_refused(session: Session, user: User) -> None:
    written = session.add("Hello.")

    with pytest.raises(InvalidError, match="content"):
        session.update_message(written, "")
    with pytest.raises(InvalidError, match="nothing is given"):
        session.update()
    with pytest.raises(InvalidError, match="a request of its own"):
        session.update(user_id="ann", title="Mine")
    with pytest.raises(InvalidError, match="takes another"):
        user.merge(user.user_id)
    with pytest.raises(NotFoundError):
        session.update_message("unknown", "Hi.")
    with pytest.raises(NotFoundError):
        chat(user, "unknown").update(title="Hi")


def test_a_message_that_is_not_recalled_stays_in_its_chat_and_no_question_unlocks_it(user: User) -> None:
    old, new = chat(user, "old"), chat(user, "new")
    wrong, _, _ = old.add_all([("user", "I live in Narvik."), ("assistant", "Narvik is lovely."), ("user", "I row.")])

    old.update_message(wrong, recall=False)

    assert [each.recall for each in old.messages(visible=True)] == [False, False, True]
    for options in ({}, {"private": "always", "recall": "full"}):
        assert "Narvik" not in ask(new, "What did I tell you about where I live?", **options)
    assert "lovely" not in user.look_up(exact="Narvik", private="always").text
    assert list(old.knowledge.history()) == []
    old.update_message(wrong, recall=True)
    assert "Narvik is lovely" in ask(new, "What did I tell you about where I live?")


def test_only_its_own_chat_can_repeat_a_message_that_is_not_recalled(user: User) -> None:
    old, other = chat(user, "old"), chat(user, "other")
    muted, _ = old.add_all([("user", "I use clindamycin."), ("assistant", "Noted.")])
    old.update_message(muted, recall=False)

    for session in (other, old):
        session.add_all([("user", "What helps against acne?"), ("assistant", "Often clindamycin.")])

    assert [session.latest(1)[0].private for session in (other, old)] == [False, True]


def test_a_message_can_become_private_with_its_reply(user: User) -> None:
    old = chat(user, "old")
    secret, _ = old.add_all([("user", "I take lithium."), ("assistant", "Lithium needs blood tests.")])
    assert "ithium" in ask(chat(user, "new"), "Plan a day out.")

    old.update_message(secret, private=True)

    assert "ithium" not in ask(chat(user, "new"), "Plan a day out.")


def test_notes_go_with_the_words_or_the_recall_of_their_message(
    learning_engram: Engram, note_taker: FakeNoteTaker, session_id: str
) -> None:
    user = learning_engram.user(session_id)
    home, diet = user.add_all([("user", "[home] I live in Narvik"), ("user", "[diet] No fish")])
    chat(user, "temporary", recall=False).add("[likes] I like Zanzibar")
    user.learn()

    user.session().update_message(home, "[home] I live in Graz")
    user.session().update_message(diet, recall=False)
    user.learn()

    assert [(note.kind, "Graz" in note.text) for note in user.notes.list(history=True)] == [("home", True)]
    assert "Zanzibar" not in "".join(note_taker.prompts)


def test_a_prompt_without_recall_has_the_conversation_alone(user: User) -> None:
    user.pin("Ann has a cat named Tofu.")
    user.add("I live in Narvik.")
    user.add_file(b"The lease of the flat where I live ends in Maytember.", name="lease.txt")
    session = chat(user, "new")
    session.pin("This chat is about Oslo.")
    session.add("I like trains.")

    with_memory, without = (
        ask(session, "Where do I live, and when does the lease end?", recall=each) for each in (None, "off")
    )

    words = ["Tofu", "Narvik", "Maytember", "Oslo", "trains"]
    assert [word for word in words if word in with_memory] == words
    assert [word for word in words if word in without] == ["Oslo", "trains"]


def test_a_chat_that_is_not_recalled_is_listed_and_found_and_reads_the_memory(user: User) -> None:
    user.add("I live in Narvik.")
    session = chat(user, "gift")
    session.add("I work at Kvarts.")

    session.update(title="A gift", recall=False)

    assert "Kvarts" not in ask(chat(user, "new"), "Where do I work?")
    assert "Narvik" in ask(session, "Where do I live?")
    assert "A gift" in [each.title for each in user.sessions()]
    assert user.search("Kvarts")[0].text == "I work at Kvarts."
    assert "I work at Kvarts." not in [hit.text for hit in user.session().search("Kvarts", scope="user")]


def test_a_chat_in_a_project_reads_that_and_the_general_facts_and_files(engram: Engram, user: User) -> None:
    for project, word in ((None, "general"), ("house", "housey"), ("trip", "trippy")):
        chat(user, word, project=project).add(f"The budget is in the {word}chat.")
        user.pin(f"The budget is in the {word}fact.", id="budget", project=project)
        user.add_file(f"The budget is in the {word}file.".encode(), name="budget.txt", project=project)

    def list_words(text: str) -> set[str]:
        return {a + b for a in ("general", "housey", "trippy") for b in ("chat", "fact", "file") if a + b in text}

    of_house = {"houseychat", "houseyfact", "houseyfile", "generalfact", "generalfile"}
    assert list_words(ask(chat(user, "a", project="house"), "Where is the budget?")) == of_house
    assert list_words(chat(user, "b", project="house").context("Where is the budget?", scope="user").text) == of_house
    assert list_words(user.look_up("budget", project="house").text) >= {"houseychat"}
    assert list_words(ask(chat(user, "c"), "Where is the budget?")) == {"generalchat", "generalfact", "generalfile"}
    assert [each.project for each in user.sessions(project="trip")] == ["trip"]
    assert len(list_words(b"".join(user.export()).decode())) == 9
    [hit] = [each for each in user.search("budget", kinds=["facts"], project="trip") if "trippy" in each.text]
    assert user.session().forget(hit)
    assert [len(user.facts(project=each)) for each in (None, "house", "trip")] == [1, 1, 0]
    user.forget()
    assert (user.facts(project="house"), engram.files(user_id=user.user_id, project="house").list().all()) == ([], [])


def test_a_chat_moves_between_projects(engram: Engram, user: User) -> None:
    session = chat(user, "moved", project="house")
    session.add("I live in Narvik.")

    session.update(project="trip")
    session.add("The same object goes on.")

    assert "Narvik" in ask(chat(user, "a", project="trip"), "Where do I live?")
    assert "Narvik" not in ask(chat(user, "b", project="house"), "Where do I live?")
    with pytest.raises(ConflictError, match="update the session"):
        engram.session(session.session_id, project="house").add("This would be in the wrong project.")


def test_a_user_takes_over_a_guest(node: ServerProcess, engram: Engram, user: User) -> None:
    guest = engram.user(f"guest of {user.user_id}")
    written = chat(guest, "first").add("I live in Ulvenik.")
    guest.pin("Ann has a cat.", id="pet")
    guest.pin("Pack light.", project="trip")
    guest.knowledge.state("plays", "chess")
    engram.documents(guest.user_id, user_id=guest.user_id).put("settings", {"theme": "dark"})
    for owner, text in ((guest, b"Of the guest."), (user, b"Of the account.")):
        owner.add_file(text, name="notes.txt")
        owner.add_file(b"The same.", name="same.txt")
    user.pin("Ann has a dog.", id="pet")

    done = user.merge(guest.user_id)

    assert (done.sessions, [(each.old_name, each.name) for each in done.renamed_files]) == (
        1,
        [("notes.txt", "notes (2).txt")],
    )
    assert [(hit.id, hit.session_id) for hit in user.search("Ulvenik")] == [(written.id, f"{guest.user_id} first")]
    assert [each.fact for each in user.facts() + user.facts(project="trip")] == [
        "Ann has a dog.",
        "Ann has a cat.",
        "Pack light.",
    ]
    assert {each.name: user.files.read(each).text for each in user.files.list()} == {
        "notes.txt": "Of the account.", "notes (2).txt": "Of the guest.", "same.txt": "The same.",
    }  # fmt: skip
    assert [edge.to for edge in user.knowledge.history()] == ["chess"]
    assert list(guest.search("Ulvenik", as_of=written.index)) == guest.facts() == []
    with pytest.raises(ConflictError):
        chat(guest, "first").add("A write as the guest.")
    assert user.merge(guest.user_id).sessions == 0
    guest.forget()
    assert engram.documents(guest.user_id, user_id=user.user_id).get("settings").value == {"theme": "dark"}
    user.forget()
    assert [path for path in find_texts(node.data, ["Ulvenik"]).get("Ulvenik", []) if "lancedb" not in path] == []


def test_a_session_without_an_owner_gets_one(session: Session, user: User) -> None:
    session.add("I live in Narvik.")

    session.update(user_id=user.user_id)

    assert "Narvik" in ask(chat(user, "new"), "Where do I live?")
    assert [each.session_id for each in user.sessions()][-1] == session.session_id


def test_changes_are_in_the_stream_and_in_a_diff(engram: Engram, session: Session, user: User) -> None:
    written = session.add("Helo.")
    session.update_message(written, "Hello.")
    session.update(title="Greeting", recall=False)
    last = session.update(user_id=user.user_id)

    events = []
    for event in engram.events(after=written.index):
        events.append(event)
        if event.index >= last:
            break
    diff = session.diff(written.index)

    edit, change, owner = (each for each in events if each.type != "MessageEmbedded")
    assert (edit.type, edit.text, change.type, change.recall) == ("MessageEdited", "Hello.", "SessionChanged", False)
    assert (owner.type, owner.session_id, owner.user_id) == ("OwnerChanged", session.session_id, user.user_id)
    assert ([each.content for each in diff.edited], diff.updated.metadata) == (["Hello."], {"title": "Greeting"})
