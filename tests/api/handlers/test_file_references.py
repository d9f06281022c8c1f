"""A request gets the file that it means without its full name."""

import pytest
from aiohttp import ClientSession

from engram.recall.files.references import NOUN_AGE_MS_MAX, PRONOUN_AGE_MS_MAX, FileEntry, find_referenced_files
from tests.api.handlers.test_files import LEASE, file_items, get_json, put

NOW_MS = 10 * NOUN_AGE_MS_MAX
FILES = [
    FileEntry("home/Lease_Agreement-v2.pdf", range(1), 0, 1, is_own=True),
    FileEntry("myResume.docx", range(1), 0, 2, is_own=True),
    FileEntry("refunds.md", range(1), NOW_MS, 9, is_own=False),
    FileEntry("one.txt", range(1), NOW_MS - 1_000, 3, is_own=True),
    FileEntry("scan.pdf", range(1), NOW_MS, 4, is_own=True),
]


def find(request: str, later_ms: int = 0) -> list[str]:
    return [file.name for file in find_referenced_files(FILES, request, NOW_MS + later_ms, 0)[0]]


@pytest.mark.parametrize(
    ("request_text", "names"),
    [
        ("Summarize this.", ["scan.pdf"]),
        ("tl;dr please", ["scan.pdf"]),
        ("What's this about?", ["scan.pdf"]),
        ("Can you give me the key points of it?", ["scan.pdf"]),
        ("What is the deposit in the attached PDF?", ["scan.pdf", "one.txt"]),
        ("What is the deposit according to the document?", []),
        ("Compare these documents", ["scan.pdf", "one.txt"]),
        (
            "Which files do you have?",
            ["refunds.md", "scan.pdf", "one.txt", "myResume.docx", "home/Lease_Agreement-v2.pdf"],
        ),
        ("Summarize my lease", ["home/Lease_Agreement-v2.pdf"]),
        ("What does my lease say?", ["home/Lease_Agreement-v2.pdf"]),
        ("Review my resume", ["myResume.docx"]),
        ("Summarize refunds", ["refunds.md"]),
        ("Summarize Hamlet", []),
        ("Can I end my lease early?", []),
        ("Which file has the settings of nginx?", []),
        ("Summarize our conversation", []),
        ("Thanks, that is it.", []),
    ],
)
def test_a_request_means_the_newest_file_or_one_by_a_part_of_its_name(request_text: str, names: list[str]) -> None:
    assert find(request_text) == names


def test_the_vaguer_the_words_the_sooner_they_no_longer_mean_the_newest_file() -> None:
    requests = ["Summarize this", "Summarize the document", "Summarize the file I uploaded"]

    found = [[bool(find(each, age_ms + 1)) for each in requests] for age_ms in (PRONOUN_AGE_MS_MAX, NOUN_AGE_MS_MAX)]

    assert found == [[False, True, True], [False, False, True]]


@pytest.mark.parametrize(
    ("texts", "passage_count"),
    [([], 3), (["Here you are."], 3), (["One", "Two", "Three"], 0), (["A pasted article. " * 100], 0)],
    ids=["at once", "after a remark", "after other turns", "after a long text"],
)
async def test_this_is_the_new_file_until_the_conversation_moves_on(
    http: ClientSession, texts: list[str], passage_count: int
) -> None:
    await http.post("/sessions", json={"session_id": "chat", "user_id": "ann"})
    await put(http, "lease.md", LEASE)
    for text in [*texts, "Summarize this."]:
        await http.post("/sessions/chat/messages", json={"role": "user", "content": text})

    context = await get_json(http, "/sessions/chat/context", recall="strict")

    assert len(file_items(context)) == passage_count
