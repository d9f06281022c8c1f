"""Learning in the upgrade drill: the nodes of both versions have a model, and take notes whenever they lead."""

from tests.cluster.cluster_process import Cluster
from tests.cluster.upgrade_clients import send_to_new_leader
from tests.cluster.waiting import wait_until
from tests.fake_note_taker import FakeNoteTaker

LEARNED_S_MAX = 180.0
"""The model first reads what the other clients have written, and a leader may pause for a minute after it was refused."""
USER_PATH = "/users/learner"

DOCTORS = {"before": "Zwolinski", "after": "Quaresma"}
"""By session: a name that only the assistant says, before the upgrade and after it."""


class UpgradeNoteTaker(FakeNoteTaker):
    """Takes a doctor's name from the assistant's question."""

    def answer(self, prompt: str) -> str:
        answer = super().answer(prompt)
        for session_id, name in DOCTORS.items():
            answer = answer.replace(f"Noted: yes, as {session_id}", f"The user's doctor is {name}.")
        return answer


class LearningClient:
    """Writes messages that are worth a note, and watches the model."""

    def __init__(self, model: FakeNoteTaker) -> None:
        self.model = model
        self._expected_texts: list[str] = []

    async def answer_question(self, cluster: Cluster, session_id: str) -> None:
        """Have the leader, of whichever version, take a note with a name from the assistant's question."""
        messages = [
            {"id": "question", "role": "assistant", "content": f"Is {DOCTORS[session_id]} still your doctor?"},
            {"id": "reply", "role": "user", "content": f"[health] yes, as {session_id}"},
        ]
        body, user_path = {"messages": messages, "session": {"user_id": session_id}}, f"/users/{session_id}"

        async def has_note() -> bool:
            leader = await cluster.find_leader()
            await cluster.send(leader, "POST", f"/sessions/{session_id}/messages", body)
            await cluster.send(leader, "POST", f"{user_path}/learn?wait=1")
            return DOCTORS[session_id] in str(await _list_note_texts(cluster, leader, user_path))

        await wait_until(has_note, "a reply has its note", within_s=LEARNED_S_MAX, every_s=0.2)

    async def check_erasure(self, cluster: Cluster) -> None:
        """Check that the notes of both versions go with the assistant's question, on every node."""
        await self.answer_question(cluster, "after")
        for session_id in DOCTORS:

            async def count_notes(user_path: str = f"/users/{session_id}") -> set[int]:
                return {len(await _list_note_texts(cluster, node_id, user_path)) for node_id in cluster.ports}

            async def has_note() -> bool:
                return await count_notes() == {1}

            async def has_none() -> bool:
                return await count_notes() == {0}

            await wait_until(has_note, "every node has the note", within_s=LEARNED_S_MAX, every_s=0.2)
            await send_to_new_leader(cluster, "DELETE", f"/sessions/{session_id}/messages/question")
            await wait_until(has_none, "no node has the note", within_s=LEARNED_S_MAX, every_s=0.2)

    async def check_learning(self, cluster: Cluster) -> None:
        """Check that a new message gets its note unasked, and the earlier ones on request; then turn learning off."""
        await self._write(cluster)

        async def has_newest_note() -> bool:
            return self._expected_texts[-1] in await _list_note_texts(cluster, await cluster.find_leader())

        async def have_all_notes() -> bool:
            await send_to_new_leader(cluster, "POST", f"{USER_PATH}/learn?wait=10")
            texts = [sorted(await _list_note_texts(cluster, node_id)) for node_id in cluster.ports]
            return all(each == sorted(self._expected_texts) for each in texts)

        await wait_until(has_newest_note, "a new message has its note", within_s=LEARNED_S_MAX, every_s=0.2)
        await wait_until(have_all_notes, "every node has each note once", within_s=LEARNED_S_MAX, every_s=0.2)
        await self.check_erasure(cluster)
        # The drill's last checks need a log that has come to rest.
        await send_to_new_leader(cluster, "PATCH", "/learning", {"enabled": False})

    async def _write(self, cluster: Cluster) -> None:
        number = len(self._expected_texts)
        words = f"I like the number {number}"
        body = {"id": f"m{number}", "role": "user", "content": f"[likes] {words}", "session": {"user_id": "learner"}}
        await send_to_new_leader(cluster, "POST", "/sessions/learner/messages", body)
        self._expected_texts.append(f"Noted: {words}")


async def _list_note_texts(cluster: Cluster, node_id: int, user_path: str = USER_PATH) -> list[str]:
    page = await cluster.get_json(node_id, f"{user_path}/notes?history=true&limit=200")
    return [] if page is None else [note["text"] for note in page["notes"]]
