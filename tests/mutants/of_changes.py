"""Mutants of edits, projects and merges: each breaks the rule of one property."""

from tests.mutants.mutant import Mutant

_EDITS = "engram/projections/state_machine/edits.py"
_FOLDS = "tests/property/test_edits.py"
_PROMISES = "tests/property/test_change_promises.py"

MUTANTS = (
    Mutant(
        "change-mark-of-a-stored-message-is-lost",
        "a mark counts only if its message is in the same batch",
        _EDITS,
        "        session.changed_messages[event.message_id] = message\n",
        "        pass\n",
        (f"{_FOLDS}::test_any_split_folds_to_the_same_state",),
    ),
    Mutant(
        "change-erased-edit-is-dropped",
        "a rebuilt node counts fewer deletions than the others",
        "engram/projections/state_machine/redaction.py",
        "if isinstance(event, MessageEdited):  # it counts",
        "if False:  # it counts",
        (f"{_FOLDS}::test_an_erased_history_folds_to_the_same_state",),
    ),
    Mutant(
        "change-lagging-member-keeps-the-chat",
        "a member that lags keeps a merged chat after its account is forgotten",
        "engram/projections/state_machine/redaction.py",
        "return [replace(each, new_user_id=placeholder) if isinstance(each, OwnerChanged) else each for each in events]",
        "return []",
        (f"{_FOLDS}::test_a_node_that_lags_gets_the_rest_erased_and_agrees",),
    ),
    Mutant(
        "change-old-words-stay",
        "the words that an edit has replaced stay in the log",
        _EDITS,
        "    batch.request_erasure(event, ErasureKind.CONTENT, event.message_id, session, old.log_index)\n",
        "",
        (f"{_FOLDS}::test_no_earlier_words_are_left_once_all_messages_are_edited",),
    ),
    Mutant(
        "change-edit-loses-its-time",
        "an edited message is dated by the day on which it was added",
        _EDITS,
        "        occurred_at_ms=old.occurred_at_ms,\n",
        "",
        (f"{_PROMISES}::test_an_edited_chat_reads_like_one_that_had_those_words_from_the_start",),
    ),
    Mutant(
        "change-ignores-its-version",
        "an edit overwrites another that its writer has not seen",
        "engram/api/handlers/changes.py",
        "if expected not in {None, version}:",
        "if False:",
        (f"{_PROMISES}::test_of_several_edits_of_one_version_exactly_one_wins",),
    ),
    Mutant(
        "change-unrecalled-chat-is-recalled",
        "a chat that was switched off reaches other chats",
        "engram/projections/primary/recall_scope.py",
        "return other.recall or other.session_key == self.session_key",
        "return True",
        (f"{_PROMISES}::test_a_chat_that_is_not_recalled_or_of_another_project_changes_no_other_prompt",),
    ),
    Mutant(
        "change-merged-chat-outlives-the-account",
        "forgetting an account misses the chats that it took over",
        "engram/projections/state_machine/owners.py",
        "    session.user_hash = event.new_user_hash\n",
        "    session.user_hash = event.user_hash\n",
        (f"{_PROMISES}::test_merging_and_then_forgetting_leaves_nothing_of_either",),
    ),
    Mutant(
        "change-older-export-undoes-an-edit",
        "an older export brings back the words that an edit has erased",
        _EDITS,
        "return Outcome.ACCEPTED if event.at_ms > (message.edited_at_ms or 0) else Outcome.DUPLICATE",
        "return Outcome.ACCEPTED",
        (f"{_PROMISES}::test_a_second_import_records_nothing_and_an_older_one_undoes_no_change",),
    ),
)
