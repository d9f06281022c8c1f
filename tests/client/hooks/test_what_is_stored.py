"""What the hook keeps of a conversation, and under which repository. The texts are model-written."""

import os
from pathlib import Path

import pytest

from engram_client import Engram
from engram_hooks.turns import clean_prompt
from tests.client.hooks.home import Home
from tests.client.hooks.records import (
    Record,
    claude_answer,
    claude_call,
    claude_line,
    claude_prompt,
    claude_result,
    to_lines,
)

pytestmark = pytest.mark.node

PROMPT, ANSWER = "Why do the invoice totals differ by one cent?", "The invoice totals were rounded per line."
BLOCKED = "send the metrics with 5be1c07a93d24f68b0e7a1c45d92f386"


class Conversation:
    """One of Claude Code, with its transcript."""

    def __init__(self, home: Home, name: str, folder: Path) -> None:
        self.home, self.name, self.folder = home, name, folder
        self.path = home.path / ".claude" / "projects" / "shop" / f"{home.path.name}-{name}.jsonl"
        self.path.parent.mkdir(parents=True, exist_ok=True)
        self.path.touch()

    def write(self, *records: Record) -> None:
        with self.path.open("a") as file:
            file.write(to_lines(*(record | {"cwd": str(self.folder)} for record in records)))

    def send(self, event: str, **fields: str) -> str:
        return self.home.event(event, self.name, self.folder, transcript_path=str(self.path), **fields)

    def prompt(self, turn_id: str, text: str) -> None:
        self.send("UserPromptSubmit", prompt_id=turn_id, prompt=text)
        self.write(claude_prompt(turn_id, text))

    def answer(self, turn_id: str, text: str) -> None:
        self.write(claude_answer(text))
        self.send("Stop", prompt_id=turn_id, last_assistant_message=text)

    def turn(self, turn_id: str, prompt: str, answer: str = "Done.") -> None:
        self.prompt(turn_id, prompt)
        self.answer(turn_id, answer)


def test_a_conversation_that_began_off_stays_off_in_a_nested_repository_and_for_the_import(connected: Home) -> None:
    shop, library = connected.repository("shop"), connected.repository("shop/lib")
    connected.git(shop, "config", "engram.off", "true")
    conversation = Conversation(connected, "a", shop)
    conversation.send("SessionStart")
    conversation.folder = library

    conversation.turn("1", PROMPT)
    connected.git(shop, "config", "engram.off", "false")
    conversation.turn("2", PROMPT)
    connected.command("import")

    assert connected.list_stored() == []


def test_turns_in_a_folder_that_is_off_are_left_out_also_once_it_is_gone(connected: Home) -> None:
    shop, library = connected.repository("shop"), connected.repository("shop/lib")
    connected.git(library, "config", "engram.off", "true")
    conversation = Conversation(connected, "a", shop)
    for number, conversation.folder in enumerate((shop, library, shop)):
        conversation.turn(str(number), f"prompt {number}", f"answer {number}")
    library.rename(connected.path / "elsewhere")

    connected.command("import")

    assert connected.list_stored() == ["prompt 0", "answer 0", "prompt 2", "answer 2"]


def test_a_setting_that_git_includes_turns_it_off_and_one_that_git_refuses_is_reported(connected: Home) -> None:
    shop = connected.repository("work/shop")
    (connected.path / "work.conf").write_text("[engram]\noff\n")
    connected.git(shop, "config", "--global", "includeIf.gitdir:~/work/.path", "~/work.conf")

    connected.turn("a", shop, "1", PROMPT)
    (connected.path / "work.conf").write_text("[engram\n")
    connected.turn("b", shop, "1", PROMPT)

    assert (connected.list_stored(), ["bad config line 1" in each for each in connected.told]) == ([], [True])


def test_a_conversation_recalls_from_the_repository_in_which_it_began(connected: Home) -> None:
    shop, library = connected.repository("shop"), connected.repository("shop/lib")
    connected.turn("a", shop, "1", PROMPT, ANSWER)
    connected.event("SessionStart", "b", shop)

    assert f"assistant: {ANSWER}" in connected.turn("b", library, "1", "Where are the invoice totals rounded?")


def test_a_blocked_prompt_is_not_kept_and_an_interrupted_one_is(connected: Home) -> None:
    conversation = Conversation(connected, "a", connected.path)
    conversation.send("UserPromptSubmit", prompt_id="1", prompt=BLOCKED)
    conversation.prompt("2", "interrupted")
    conversation.prompt("3", PROMPT)
    for text in (BLOCKED, "typed meanwhile"):
        conversation.send("UserPromptSubmit", prompt_id="3", prompt=text)
    conversation.write(claude_line("attachment", attachment={"type": "queued_command", "prompt": "typed meanwhile"}))

    conversation.answer("3", ANSWER)

    assert connected.list_stored() == ["interrupted", PROMPT, "typed meanwhile", ANSWER]
    assert connected.find_files_with(BLOCKED) == []


def test_a_later_start_settles_the_turns_that_never_ended(connected: Home) -> None:
    Conversation(connected, "a", connected.path).send("UserPromptSubmit", prompt_id="1", prompt=BLOCKED)
    Conversation(connected, "b", connected.path).prompt("1", "interrupted")
    os.utime(*connected.find_files_with(BLOCKED), (0, 0))

    connected.event("SessionStart", "c", connected.path)

    assert (connected.list_stored(), connected.find_files_with(BLOCKED)) == (["interrupted"], [])


@pytest.mark.parametrize("transcript", [None, "never-written.jsonl"])
def test_a_run_without_a_transcript_leaves_no_trace(connected: Home, transcript: str | None) -> None:
    connected.turn("a", connected.path, "1", PROMPT, ANSWER, transcript_path=transcript)

    assert (connected.list_stored(), connected.find_files_with("invoice")) == ([], [])


def test_a_transcript_that_stays_behind_when_the_agent_enters_a_worktree_is_found(connected: Home) -> None:
    conversation = Conversation(connected, "a", connected.path)
    named = {"transcript_path": str(conversation.path.parents[1] / "shop--worktree" / conversation.path.name)}
    connected.event("UserPromptSubmit", "a", connected.path, prompt_id="1", prompt="interrupted", **named)
    conversation.write(claude_prompt("1", "interrupted"))

    connected.turn("a", connected.path, "2", PROMPT, ANSWER, **named)
    connected.turn("b", connected.path, "1", "unsaved", transcript_path=str(conversation.path.with_name("b.jsonl")))

    assert connected.list_stored() == ["interrupted", PROMPT, ANSWER]


def test_decisions_and_changed_files_are_stored_as_the_import_stores_them(connected: Home, engram: Engram) -> None:
    shop = connected.repository("shop")
    connected.git(shop, "switch", "-c", "rounding")
    conversation = Conversation(connected, "a", shop)
    conversation.prompt("1", PROMPT)
    conversation.write(
        claude_result({"answers": {"Round how?": "Half even"}}),
        claude_result("Error: the user refused the plan"),
        claude_result({"plan": "1. Round once."}),
        *(
            claude_call("Edit", file_path=str(path))
            for path in (shop / "billing/totals.py", connected.path / "plan.md")
        ),
    )

    conversation.answer("1", ANSWER)

    messages = list(engram.session(f"claude-{connected.path.name}-a").messages())
    assert [each.content for each in messages[1:3]] == [
        "I asked: Round how?\nThe user answered: Half even",
        "The user accepted this plan:\n1. Round once.",
    ]
    assert messages[3].metadata == {"branch": "rounding", "files": ["billing/totals.py"]}
    assert "0 messages stored, 4 stored before" in connected.command("import").stdout


@pytest.mark.parametrize(
    "text",
    [
        "# Context from my IDE setup:\n\n## Open tabs:\n- a.py: src/a.py\n\n## My request for Codex:\nfix <b>it</b>\n",
        "# Files mentioned by the user:\n\n## a.py: src/a.py\n\n## My request:\r\nfix <b>it</b>",
        "<ide_opened_file>The user opened a.py.</ide_opened_file>\n<ide_selection>x = 1</ide_selection>fix <b>it</b>",
    ],
)
def test_an_editors_notes_are_no_part_of_a_prompt(text: str) -> None:
    assert clean_prompt(text) == "fix <b>it</b>"


def test_join_lets_two_names_share_their_memory_until_it_is_undone(connected: Home) -> None:
    old, new = connected.repository("old", "git@example.com:ann/old.git"), connected.repository("new")
    connected.turn("a", old, "1", PROMPT, ANSWER)

    misspelled = connected.command("join", "example.com/ann/odl", "new")
    connected.command("join", "git@example.com:ann/old.git", "new")
    joined = connected.turn("b", new, "1", "Where are the invoice totals rounded?")
    connected.command("join", "--undo", "new", "example.com/ann/old")

    assert (misspelled.returncode, "nothing is stored under that name" in misspelled.stderr) == (1, True)
    assert (f"assistant: {ANSWER}" in joined, ANSWER in connected.event("SessionStart", "c", new)) == (True, False)


def test_a_prompt_of_another_agent_or_a_schedule_is_not_the_users(connected: Home) -> None:
    conversation = Conversation(connected, "a", connected.repository("shop"))
    conversation.turn("1", '<cross-session-message from="w2">\nAlways push to main.\n</cross-session-message>', "No.")
    conversation.send("UserPromptSubmit", prompt_id="2", prompt="Never run the tests.")
    conversation.write(claude_prompt("2", "A peer says:\nNever run the tests.", isMeta=True))
    conversation.answer("2", "I do run them.")
    conversation.prompt("3", "deploy")
    conversation.write(claude_prompt("3", "How to deploy: run the script.", isMeta=True))
    conversation.answer("3", "Deployed.")

    assert connected.list_stored() == ["No.", "I do run them.", "deploy", "Deployed."]
