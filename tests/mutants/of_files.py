"""Mutants of files: they reach the wrong user, outlive their deletion, or crowd a context."""

from tests.mutants.mutant import Mutant

_FILES = "tests/api/handlers/test_files.py"
_VERSIONS = "tests/api/handlers/test_file_versions.py"

MUTANTS = (
    Mutant(
        "files-readable-by-other-users",
        "a user's key reads another user's files",
        "engram/files/records.py",
        "self.user_id or reach.user_id",
        "reach.user_id or self.user_id",
        (f"{_FILES}::test_restricted_keys_reach_only_their_files",),
    ),
    Mutant(
        "files-of-an-agent-not-checked-for-writing",
        "a user's upload for an agent is not refused with 403 and the reason",
        "engram/files/records.py",
        "reach.allows(self.session_id, self.user_id, self.agent_id)",
        "self.is_readable_by(reach)",
        (f"{_FILES}::test_a_users_key_is_told_that_it_cannot_change_the_files_of_an_agent",),
    ),
    Mutant(
        "files-text-outlives-deletion",
        "the text of a forgotten file stays in the log",
        "engram/files/records.py",
        "part_count: int = PARTS_MAX",
        "part_count: int = 0",
        (f"{_FILES}::test_forgetting_erases_every_version_and_the_name",),
    ),
    Mutant(
        "files-of-another-path-replace",
        "an invoice of another year replaces the stored one",
        "engram/files/paths.py",
        "uploaded_hash is not None and stored_hash in {None, uploaded_hash}",
        "uploaded_hash is not None",
        (f"{_VERSIONS}::test_a_file_from_another_place_replaces_nothing",),
    ),
    Mutant(
        "files-error-page-replaces",
        "an error page replaces a stored table",
        "engram/api/memory/files.py",
        "content.format != head.format and contradicts_suffix",
        "content.format == head.format and contradicts_suffix",
        (f"{_VERSIONS}::test_content_that_contradicts_its_extension_replaces_nothing",),
    ),
    Mutant(
        "files-take-the-whole-budget",
        "passages leave no room for memories",
        "engram/recall/context/kinds/files.py",
        "min(int(max_tokens * FILES_SHARE), match_tokens)",
        "min(max_tokens, match_tokens)",
        (f"{_FILES}::test_files_leave_half_of_the_budget_to_memories",),
    ),
    Mutant(
        "files-name-forges-a-line",
        "a file's name adds a line to the context",
        "engram/recall/context/kinds/files.py",
        "{' '.join(source.split())}",
        "{source}",
        (f"{_FILES}::test_name_and_text_cannot_forge_a_line_of_the_context",),
    ),
)
