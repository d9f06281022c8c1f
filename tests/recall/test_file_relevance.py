"""A model's judgement of whether a question is about the files. The cosines are given, so no model is loaded."""

from types import SimpleNamespace

import numpy as np
import pytest

from engram.inference.builtin_embedder import get_builtin_embedder
from engram.inference.pretrained.sentence_model import MINILM_NAME
from engram.projections.primary.rows import EmbeddingSpace
from engram.recall.files.index import FileIndex, build_model_rows
from engram.recall.files.selection import FileScope, PassageQuery, PassageSelection, select_passages
from tests.recall.test_files import DECEMBER_MS, LEASE, build_sections, put

SENTENCE = "Tray {} of the printer takes plain paper, labels and envelopes, and has a guide that slides to their width."
MANUAL = {"manual.md": build_sections(SENTENCE, 30)}


def select(
    files, cosine, question="Who won the election?", model=MINILM_NAME, unread=(), **options
) -> PassageSelection:
    [block] = put(FileIndex(), files).blocks
    space = EmbeddingSpace(model, 2)
    vector = np.array([cosine, np.sqrt(1 - cosine**2)], np.float32)
    matrices = [np.tile(vector * (name not in unread), (len(span), 1)) for name, span in block.file_spans.items()]
    block = block._replace(model_rows=build_model_rows(block, space, matrices, 1))
    scope = FileScope([(SimpleNamespace(user_id="ann"), block)], space=space)
    query = PassageQuery(question, DECEMBER_MS, 8000, is_broad=True, **options)
    return select_passages(scope, query, get_builtin_embedder(), lambda _: {space: np.array([1, 0], np.float32)})


def list_names(selection: PassageSelection) -> list[str]:
    return [each.passage.file for each in selection.passages]


@pytest.mark.parametrize(
    ("cosine", "relevance", "count"), [(0.05, "unrelated", 0), (0.15, "uncertain", 30), (0.2, "related", 30)]
)
def test_the_nearest_passage_decides(cosine: float, relevance: str, count: int) -> None:
    selection = select(MANUAL, cosine)

    assert (selection.relevance, len(selection.passages), len(selection.unrelated)) == (relevance, count, 30 - count)


def test_among_more_passages_one_must_be_nearer() -> None:
    assert select({"manual.md": build_sections(SENTENCE, 150)}, 0.2).relevance == "uncertain"


@pytest.mark.parametrize("options", [{"model": "other"}, {"unread": MANUAL}, {"question": "Кто победил на выборах?"}])
def test_a_model_does_not_judge_without_calibration_vectors_or_the_language(options: dict) -> None:
    selection = select(MANUAL, 0.0, **options)

    assert (selection.relevance, len(selection.passages)) == (None, 30)


@pytest.mark.parametrize(
    "options",
    [
        {"is_filtered": False},
        {"question": "Summarize manual.md"},
        {"question": "My cousin in Lisbon phoned about the wedding and mumbled something like XK-4711"},
        {"earlier_requests": ["Summarize manual.md"]},
    ],
)
def test_the_model_does_not_overrule_the_caller_a_name_or_an_identifier(options: dict) -> None:
    assert select({"manual.md": MANUAL["manual.md"] + "The toner is XK-4711."}, 0.0, **options).passages


def test_a_file_that_the_model_has_not_read_is_still_guessed() -> None:
    selection = select(MANUAL | {"other.md": MANUAL["manual.md"]}, 0.0, unread={"other.md"})

    assert set(list_names(selection)) == {"other.md"}


def test_a_small_file_stays_whole_unless_there_are_many() -> None:
    many = {f"{number}.md": build_sections(SENTENCE, 10) for number in range(3)}

    assert list_names(select(MANUAL | {"lease.md": LEASE}, 0.0)) == ["lease.md"] * 2
    assert list_names(select(many, 0.0)) == []
