"""Mutants of learning: what a model may write, who sees it, and what it may cost."""

from tests.mutants.mutant import Mutant

_VALIDATION, _WORKER, _PROFILE, _ROUTES = (
    f"tests/learning/test_{name}.py" for name in ("validation", "worker", "profile", "routes")
)
_READER = "engram/workers/learning/batch_reader.py"

MUTANTS = (
    Mutant(
        "learning-keeps-foreign-names",
        "a name from one message outlives it in a note on another",
        "engram/learning/validation.py",
        "if not _is_supported(text, batch.turns[turn_index]):",
        "if False:",
        (_VALIDATION,),
    ),
    Mutant(
        "learning-records-after-deletion",
        "a note has words of a message that was deleted during the call",
        _READER,
        "if not await self._is_intact(batch):",
        "if False:",
        (_WORKER,),
    ),
    Mutant(
        "learning-shows-other-agents-notes",
        "an agent misses a fact because another agent has noted it",
        _READER,
        "and stored.session.agent_id == session.agent_id",
        "",
        (_WORKER,),
    ),
    Mutant(
        "learning-ignores-budget",
        "a tenant spends without limit",
        "engram/workers/learning/metered_model.py",
        "if used >= self.tokens_per_day:",
        "if False:",
        (_WORKER,),
    ),
    Mutant(
        "learning-trusts-failed-model",
        "a weak model's notes are in every context",
        "engram/recall/context/profile.py",
        ".filter(lambda stored: stored.note.trusted)",
        "",
        (_WORKER,),
    ),
    Mutant(
        "learning-profile-of-hidden-sessions",
        "a key for one agent gets the notes of all",
        "engram/recall/context/profile.py",
        "return profile if is_visible is None else profile.restrict(is_visible)",
        "return profile",
        (_ROUTES,),
    ),
    Mutant(
        "learning-hides-replaced-allergy",
        "a wrong link hides an allergy",
        "engram/learning/notes.py",
        "if stored.note.kind in CRITICAL_KINDS:",
        "if False:",
        (_PROFILE,),
    ),
)
