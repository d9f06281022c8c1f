"""Mutants of the hooks for coding agents: they store what is private, lose a turn, or tell the model the wrong things."""

from tests.mutants.mutant import Mutant

_HOOK = "tests/client/hooks/test_hook.py"

MUTANTS = (
    Mutant(
        "hooks-secret-stored",
        "a key in a prompt is stored",
        "client/engram_hooks/turns.py",
        "return redact(text).strip()",
        "return text.strip()",
        (f"{_HOOK}::test_secrets_and_private_parts_reach_no_file_and_no_query",),
    ),
    Mutant(
        "hooks-private-answer-stored",
        "an answer that repeats a private part is stored",
        "client/engram_hooks/turns.py",
        '    turn["is_private"] |= has_private_part(text)\n',
        "",
        (f"{_HOOK}::test_secrets_and_private_parts_reach_no_file_and_no_query",),
    ),
    Mutant(
        "hooks-off-ignored",
        "a repository with engram.off is recorded",
        "client/engram_hooks/scope.py",
        'settings.get(OFF, "false").lower()',
        '"false"',
        ("tests/client/hooks/test_scope.py::test_git_config_turns_a_repository_off",),
    ),
    Mutant(
        "hooks-recall-from-all-repositories",
        "a prompt gets another repository's turns",
        "client/engram_hooks/recall.py",
        '{"user_id": user_id, "agent_id": conversation.repository}',
        '{"user_id": user_id}',
        (f"{_HOOK}::test_a_turn_is_recalled_once_in_its_repository_and_in_no_other",),
    ),
    Mutant(
        "hooks-spool-dropped-in-an-outage",
        "turns are lost while the node answers 503",
        "client/engram_hooks/spool.py",
        "if not error.is_permanent:",
        "if False:",
        (f"{_HOOK}::test_turns_wait_for_a_broken_node_and_arrive_once",),
    ),
    Mutant(
        "hooks-memory-closes-its-tag",
        "a stored text ends the block of memory, and reads as a request",
        "client/engram_hooks/recall.py",
        '_TAG_START.sub("&lt;", text)',
        "text",
        ("tests/client/hooks/test_redaction.py::test_no_text_closes_the_block_of_memories",),
    ),
    Mutant(
        "hooks-old-node-kept",
        "after an upgrade the old version goes on serving",
        "client/engram_hooks/local_node.py",
        "elif not is_current and setup:",
        "elif False:",
        (f"{_HOOK}::test_a_node_of_another_version_or_with_other_settings_is_restarted",),
    ),
)
