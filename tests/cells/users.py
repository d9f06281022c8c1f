"""A user with every kind of memory, and all that a client can read of one."""

from typing import Any

from engram_client import Engram


def write_user(engram: Engram, user_id: str) -> None:
    """Write sessions, facts, documents, files and statements, and delete one of most kinds again."""
    user = engram.user(user_id)
    user.pin(f"{user_id} is allergic to peanuts.")
    user.unpin(user.pin("A mistake."))
    user.knowledge.state("works at", "Acme")
    trip = engram.session(f"{user_id} trip", user_id=user_id, agent_id="guide", metadata={"topic": "travel"})
    first = trip.add("Forget this.")
    trip.add(f"The boat of {user_id} is called Otter.")
    trip.add("A fine name.", role="assistant")
    trip.forget(first)
    trip.pin("The trip is in May.")
    trip.knowledge.state("travels to", "Porto")
    trip.set_visibility("Shared")
    engram.session(f"{user_id} lunch", user_id=user_id).add("Where shall we eat?")
    documents = engram.documents("notes", user_id, user_id=user_id)
    documents.put("home", {"city": "Oslo"})
    documents.put("home", {"city": "Lisbon"})
    documents.put("draft", {"text": "gone"})
    documents.delete("draft")
    for name, text in (("lease.txt", b"No pets."), ("lease.txt", b"Cats are allowed."), ("draft.txt", b"Gone.")):
        user.add_file(text, name=name)
    user.files.forget("draft.txt")


def read_user(engram: Engram, user_id: str) -> dict[str, Any]:
    """Return the user's memory without log indexes, which belong to one cluster; empty if there is none."""
    sessions = {view.session_id: view for view in engram.sessions(user_id=user_id)}
    if not sessions:
        return {}
    user = engram.user(user_id)
    memory: dict[str, Any] = {
        "counts": user.view().counts,
        "facts": [(fact.id, fact.fact) for fact in user.facts()],
        "statements": sorted((edge.relationship_type, edge.to, edge.current) for edge in user.knowledge.history()),
        "notes": sorted((note.id, note.text) for note in user.notes.list()),
        "documents": [(found.key, found.value) for found in engram.documents("notes", user_id).search().results],
        "files": [(file.name, user.files.read(file).text) for file in user.files.list()],
    }
    for session_id, view in sessions.items():
        session = engram.session(session_id)
        memory[session_id] = (
            (view.agent_id, view.metadata, view.visibility),
            [(message.id, message.role, message.content) for message in session.messages()],
            [(fact.id, fact.fact) for fact in session.facts()],
        )
    return memory
