"""Mutants of what several clusters rely on: moving a user, another cluster's index, and an issuer's keys in frontends."""

from tests.mutants.mutant import Mutant

_FORGETTING = ("tests/api/handlers/test_conditional_forgetting.py",)
_MOVE = "tests/cli/commands/test_user.py"

MUTANTS = (
    Mutant(
        "cells-deletion-takes-a-changed-session",
        "a message that arrives between comparison and deletion is in neither cluster",
        "engram/api/memory/users.py",
        "last_index=last_index, user_digest=digest",
        "last_index=2**62, user_digest=digest",
        _FORGETTING,
    ),
    Mutant(
        "cells-deletion-takes-a-new-session",
        "a session that begins at the end of a move is in neither cluster",
        "engram/api/memory/users.py",
        "made_before_ms=bound_ms",
        "made_before_ms=None",
        _FORGETTING,
    ),
    Mutant(
        "cells-move-does-not-compare",
        "what did not arrive in the target is deleted in the source",
        "engram/cli/commands/user.py",
        "missing = original.find_missing_in(copy)",
        "missing = []",
        (f"{_MOVE}::test_nothing_is_deleted_while_the_target_lacks_something",),
    ),
    Mutant(
        "cells-any-other-tag-is-foreign",
        "reads fail on a follower after a standalone node has grown into a cluster",
        "engram/api/middleware.py",
        "last_index = await node.cluster.read_index()",
        "pass",
        (
            "tests/api/test_conventions.py::test_a_follower_that_lags_waits_for_an_index_from_before_the_cluster_was_formed",
        ),
    ),
    Mutant(
        "cells-frontends-miss-a-rotation",
        "frontends accept tokens of a key that the issuer has withdrawn",
        "engram/api/auth/oidc.py",
        "self._version += 1",
        "self._version = 1",
        (
            "tests/node/frontends/test_issuer_frontends.py::test_a_rotation_of_the_issuers_keys_reaches_all_frontends_at_once",
        ),
    ),
)
