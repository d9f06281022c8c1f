"""The index of an owner's files, and the choice of passages for a context."""

from collections.abc import Mapping
from types import SimpleNamespace

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from engram.events import record_name
from engram.files.records import PARTS_MAX, FileContent, build_file_drafts, list_record_names
from engram.inference.builtin_embedder import get_builtin_embedder
from engram.inference.pretrained.sentence_model import MINILM_NAME
from engram.inference.tokens import TokenCounter
from engram.limits import FILE_TEXT_BYTES_MAX
from engram.projections.primary.rows import EmbeddingSpace, RecordChanges, RecordRow
from engram.recall.files.index import BLOCK_PASSAGES, FileIndex, IndexTools, apply_changes, build_model_rows
from engram.recall.files.selection import FileScope, PassageQuery, _score_passages, select_passages
from engram.recall.files.turns import finish_steps

DECEMBER_MS = 1_796_083_200_000
LEASE = "# Rent\nThe rent is due monthly.\n# Pets\nCats are allowed. Dogs need written consent."


def build_content(text: str) -> FileContent:
    return FileContent(text=text, format="markdown", size_bytes=1, sha256="0" * 64)


def load_tools() -> IndexTools:
    return IndexTools(get_builtin_embedder(), TokenCounter(counted_texts_max=16))


def put(index: FileIndex, files: Mapping[str, str]) -> FileIndex:
    rows = [
        RecordRow(1, 1, record_name(draft.collection, draft.key), draft.collection, draft.key, draft.value, (), None, None, DECEMBER_MS, 1, 0, 0, 0)
        for name, text in files.items()
        for draft in build_file_drafts(name, build_content(text))
    ]  # fmt: skip
    return finish_steps(apply_changes(index, RecordChanges(rows, ()), load_tools()))


def select(index: FileIndex, question: str, *, is_filtered: bool = True) -> list[tuple[str, str]]:
    scope = FileScope([(SimpleNamespace(user_id="ann"), block) for block in index.blocks])
    selection = select_passages(scope, PassageQuery(question, DECEMBER_MS, 2000, is_filtered), get_builtin_embedder())
    return [(each.passage.file, each.passage.text) for each in selection.passages]


def select_names(index: FileIndex, question: str) -> set[str]:
    return {name for name, _ in select(index, question)}


def build_sections(sentence: str, count: int) -> str:
    return "".join(f"# Part {number}\n{sentence.format(number)}\n" for number in range(count))


def test_the_longest_text_fits_the_parts_that_a_deletion_names() -> None:
    drafts = build_file_drafts("a", build_content("a" + "😀" * (FILE_TEXT_BYTES_MAX // 4 - 1)))

    assert [record_name(draft.collection, draft.key) for draft in drafts] == list_record_names("a")
    assert len(drafts) == 1 + PARTS_MAX


TEXTS = {
    "lease": LEASE,
    "line": "A zebra lives in the garden.",
    "block": build_sections("Box {} has cat food.", BLOCK_PASSAGES),
}


def list_scores(index: FileIndex, question: str) -> dict[str, float]:
    ranks = _score_passages(index.blocks, question, DECEMBER_MS, get_builtin_embedder()).ranks
    passages = [passage for block in index.blocks for passage in block.passages]
    return {f"{each.line_id} {each.text}": rank for each, rank in zip(passages, ranks.tolist(), strict=True)}


@pytest.mark.slow
@settings(deadline=None, max_examples=15)
@given(st.lists(st.tuples(st.sampled_from("abc"), st.sampled_from([None, *TEXTS])), max_size=6))
def test_updates_give_what_a_new_index_has_and_leave_earlier_ones_alone(steps: list[tuple[str, str | None]]) -> None:
    files = {"a": LEASE, "first": "Cats sleep a lot."}
    first = index = put(FileIndex(), files)
    before = list_scores(first, "cats")

    for name, kind in steps:
        files.pop(name, None)
        if kind is None:
            index = finish_steps(apply_changes(index, RecordChanges((), list_record_names(name)), load_tools()))
        else:
            index, files[name] = put(index, {name: TEXTS[kind]}), TEXTS[kind]

    rebuilt = put(FileIndex(), files)
    for question in ("Are cats allowed?", "zebra", "What is in box 7?"):
        # The last digits of a matrix product depend on the position of a row in its block.
        assert list_scores(index, question) == pytest.approx(list_scores(rebuilt, question), abs=1e-3)
    assert list_scores(first, "cats") == before


def test_small_files_share_blocks() -> None:
    index = FileIndex()
    for number in range(20):
        index = put(index, {f"{number}.md": LEASE})

    assert [len(block.file_spans) for block in index.blocks] == [20]


def test_the_day_of_the_upload_matches_no_question() -> None:
    index = put(FileIndex(), {"lease.md": LEASE})

    assert select(index, "tuesday december") == []


def test_of_equal_passages_that_of_the_small_file_is_first() -> None:
    sentence = "The deposit is returned within a month."
    large = build_sections("The printer has tray {}.", 300) + f"# Money\n{sentence}"

    index = put(FileIndex(), {"a.md": f"# Money\n{sentence}", "b.md": large})

    assert select(index, "When is the deposit returned?")[0] == ("a.md", sentence)


def test_an_identifier_finds_its_passage_among_similar_ones() -> None:
    index = put(FileIndex(), {"errors.md": build_sections("The error E-10{} means that the pump is blocked.", 100)})

    assert "E-1042 " in select(index, "What does the error E-1042 mean?")[0][1]


@pytest.mark.parametrize(
    ("question", "names"),
    [
        ("Summarize a.md", {"a.md", "2025/a.md"}),
        ("Summarize 2025/a.md, please", {"2025/a.md"}),
        ('Translate "A.MD" and README.', {"a.md", "2025/a.md", "README"}),
        ("请总结a.md的内容", {"a.md", "2025/a.md"}),
        ("Summarize beta.md and a.mdx", set()),
        ("Sing the first notes of a song", set()),
    ],
)
def test_a_question_names_files_by_their_whole_names(question: str, names: set[str]) -> None:
    index = put(FileIndex(), dict.fromkeys(["a.md", "2025/a.md", "README", "first"], LEASE))

    assert select_names(index, question) == names


def test_a_named_file_begins_with_what_the_question_asks_for() -> None:
    index = put(FileIndex(), {"house.md": build_sections("The printer has tray {}.", 300) + LEASE})

    assert select(index, "What does house.md say about cats?")[0][1].startswith("Cats are allowed.")
    assert select(index, "Summarize house.md")[0][1] == "The printer has tray 0."


def test_in_a_broad_context_a_chance_word_does_not_outrank_the_meaning() -> None:
    text = build_sections("The printer has tray {}.", 100) + LEASE + "\n# Ink\nThe cartridge has a little tab."
    scope = FileScope([(None, block) for block in put(FileIndex(), {"house.md": text}).blocks])
    query = PassageQuery("May I adopt a little kitten or puppy?", DECEMBER_MS, 2000, is_filtered=False)

    strict, broad = (
        select_passages(scope, query._replace(is_broad=is_broad), get_builtin_embedder()).passages[0].passage.heading
        for is_broad in (False, True)
    )

    assert (strict, broad) == ("Ink", "Pets")


@pytest.mark.parametrize(("model", "takes_turns"), [(MINILM_NAME, True), ("multilingual", False)])
def test_a_model_ranks_alone_only_in_a_language_that_it_knows(model: str, *, takes_turns: bool) -> None:
    text = build_sections("Drucker, Fach {}.", 100) + "# Tiere\nKatzen sind in der Wohnung erlaubt."
    [block], space = put(FileIndex(), {"haus.md": text}).blocks, EmbeddingSpace(model, 1)
    vectors = np.array([[1]] * 100 + [[-1]], np.float32)
    block = block._replace(model_rows=build_model_rows(block, space, [vectors], 0))
    query = PassageQuery("Sind Katzen in der Wohnung erlaubt?", DECEMBER_MS, 2000, is_broad=True)

    selection = select_passages(
        FileScope([(None, block)]), query, get_builtin_embedder(), lambda _: {space: np.ones(1, np.float32)}
    )

    assert (selection.passages[1].passage.heading == "Tiere") == takes_turns
