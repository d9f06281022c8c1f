"""Mutants of the ranking, which put the wrong message first."""

from tests.mutants.mutant import Mutant

_RANK = "tests/recall/ranking/test_rank.py"

MUTANTS = (
    Mutant(
        "ranking-identifier-not-lifted",
        "a question about one ticket finds a similar one first",
        "engram/recall/ranking/rank.py",
        "        scores += identifier\n",
        "        pass\n",
        ("tests/recall/ranking/test_exact_match.py",),
    ),
    Mutant(
        "ranking-named-time-ignored",
        '"in March" finds messages of any time',
        "engram/recall/ranking/rank.py",
        "TIME_PROXIMITY_LIFT * compute_time_proximity(whens_ms, query.spans)",
        "0.0",
        (_RANK,),
    ),
    Mutant(
        "ranking-unembedded-message-last",
        "a message is not found until it has a vector",
        "engram/recall/ranking/rank.py",
        "dense_scores.sum(dtype=np.float64) / vector_count",
        "-1.0",
        (_RANK,),
    ),
    Mutant(
        "ranking-oldest-repeat",
        "of repeated messages the outdated one is found",
        "engram/recall/ranking/dedup.py",
        "in reversed(same) if",
        "in same if",
        ("tests/recall/ranking/test_dedup.py",),
    ),
)
