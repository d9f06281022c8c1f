"""The recall model's vectors give the same cosines, however their sessions are grouped, and whenever they came."""

import numpy as np
import pytest

from engram.recall.index.recall_vectors import NO_VECTORS, ORDINAL_BITS, RECALL_SPACES, ScopeMessages
from engram.recall.ranking import scope_vectors
from engram.recall.ranking.rank import compute_dense_similarities
from tests.recall.conversation import build_index, make_message

SPACE = RECALL_SPACES["minilm"]
SESSIONS, MESSAGES = 6, 20


def compute_cosines(rows, groups, horizon, query):
    tables = []
    for group in groups:
        vectors, own = NO_VECTORS, [row for row in rows if row[0] in group]
        for start in range(0, len(own), 7):
            vectors = vectors.extend(sorted(own[start : start + 7]))
        messages = np.array([key << ORDINAL_BITS | each for key in range(SESSIONS) for each in range(MESSAGES)])
        tables.append(vectors.as_of(horizon).locate(ScopeMessages(messages)))
    indexes = [build_index([make_message(each, "tea") for each in range(MESSAGES)])] * SESSIONS
    overlay = scope_vectors.overlay_recall_vectors(indexes, SPACE, tables, np.zeros(SESSIONS * MESSAGES, np.bool_))
    return compute_dense_similarities(overlay, {SPACE: query}, SESSIONS * MESSAGES).cosines


@pytest.mark.parametrize("horizon", [3, 70, 1_000])
def test_each_row_gets_the_best_cosine_of_its_vectors_up_to_the_horizon(monkeypatch, horizon) -> None:
    monkeypatch.setattr(scope_vectors, "SMALL_TABLE_VECTORS", MESSAGES)
    random = np.random.default_rng(1)
    query = random.normal(size=SPACE.dimension).astype(np.float32)
    query /= np.linalg.norm(query)
    rows, expected = [], np.zeros((SESSIONS, MESSAGES))
    for log_index in range(SESSIONS * MESSAGES):
        ordinal, key = divmod(log_index, SESSIONS)
        numbers = random.integers(-127, 128, (random.integers(3), len(query)), np.int8)
        rows.append((key, ordinal, log_index, numbers.tobytes()))
        if len(numbers) and log_index <= horizon:
            expected[key, ordinal] = max(numbers @ query / np.linalg.norm(numbers, axis=1))

    separate = compute_cosines(rows, [[key] for key in range(SESSIONS)], horizon, query)
    grouped = compute_cosines(rows, [[0, 1, 2], [3], [4, 5]], horizon, query)

    assert separate == pytest.approx(expected.ravel(), abs=1e-6)
    assert grouped.tolist() == separate.tolist()
