"""The built-in embedder."""

import hashlib
import logging
import subprocess
import sys
from pathlib import Path

import numpy as np
import numpy.typing as npt
import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.errors import ConfigError
from engram.inference import builtin_embedder
from engram.inference.builtin_embedder import (
    CACHED_WORDS_MAX,
    TOKENIZER_FILE,
    TOKENS_PER_SUM,
    VECTORS_FILE,
    BuiltinEmbedder,
    get_token_matrix,
    read_token_matrix,
)
from engram.inference.lexicon import DETECTION_CHARACTERS, get_lexicon
from engram.inference.subword_tokenizer import create_encoder

EMBEDDER = BuiltinEmbedder()

TOKEN_IDS = create_encoder(TOKENIZER_FILE.read_text("utf-8"))
MATRIX = read_token_matrix(VECTORS_FILE)


def cosine(first: str, second: str) -> float:
    one, other = EMBEDDER.embed([first, second])
    return float(one @ other)


def test_rows_have_length_one_and_the_right_width() -> None:
    vectors = EMBEDDER.embed(["a boat on the lake", "x", "😀"])

    assert vectors.shape == (3, EMBEDDER.dimension)
    assert vectors.dtype == np.float32
    np.testing.assert_allclose(np.linalg.norm(vectors, axis=1), 1.0, rtol=1e-5)


def test_texts_on_the_same_topic_are_nearer() -> None:
    assert cosine("She plays the violin", "He practises the cello") > cosine("She plays the violin", "tax law reform")


def test_empty_batch_gives_no_rows() -> None:
    assert EMBEDDER.embed([]).shape == (0, EMBEDDER.dimension)


def test_a_text_without_tokens_is_a_row_of_zeros() -> None:
    assert not EMBEDDER.embed([""]).any()


@given(st.lists(st.text(max_size=40), max_size=20))
def test_a_text_has_the_same_vector_in_any_batch(texts: list[str]) -> None:
    together = EMBEDDER.embed(texts)

    for text, row in zip(texts, together, strict=True):
        np.testing.assert_array_equal(EMBEDDER.embed([text])[0], row)


PIECES = (
    "boat",
    "Boat,",
    "lake",
    "été",
    "湖",
    "😀",
    "x" * 70,
    "<s>",
    "</s>",
    "<unk>",
    "<",
    "\u2581",
    " ",
    " ",
    " ",
    "  ",
    "\n",
    "\t",
    "",
)


def whole_text(text: str) -> npt.NDArray[np.float32]:
    """Return the vector of a text that the tokenizer sees as a whole."""
    total: npt.NDArray[np.float32] = MATRIX.take(np.asarray(TOKEN_IDS(text), np.int64), axis=0).sum(axis=0)
    return total / np.float32(np.linalg.norm(total) or 1.0)


@given(st.lists(st.sampled_from(PIECES), max_size=20).map("".join))
def test_cached_tokenization_matches_that_of_the_whole_text(text: str) -> None:
    text = (
        "the " * (DETECTION_CHARACTERS // 4) + text if get_lexicon().foreign_language_score(text) > 0 else text
    )  # now it is English

    np.testing.assert_allclose(EMBEDDER.embed([text])[0], whole_text(text), atol=1e-6)


@pytest.mark.node
def test_word_cache_is_bounded_and_does_not_change_vectors() -> None:
    many = [
        " ".join(f"w{number}" for number in range(start, start + 1000))
        for start in range(0, 2 * CACHED_WORDS_MAX, 1000)
    ]
    before = EMBEDDER.embed(["a boat on the lake"])

    EMBEDDER.embed(many)

    np.testing.assert_array_equal(EMBEDDER.embed(["a boat on the lake"]), before)


def test_a_long_text_does_not_pad_a_short_one() -> None:
    texts = ["violin " * number for number in range(1, 50)]

    np.testing.assert_array_equal(EMBEDDER.embed(texts)[0], EMBEDDER.embed(texts[:1])[0])


@pytest.mark.node
@pytest.mark.parametrize("text", ["lake " * 200_000, "a" * 2**20, "x-" * 2**19, "\n" * 2**20, "😀" * 2**18])
def test_the_longest_message_has_a_vector(text: str) -> None:
    (vector,) = EMBEDDER.embed([text])

    assert np.linalg.norm(vector) == pytest.approx(1.0, abs=1e-4)


def test_a_long_text_is_the_sum_of_its_parts() -> None:
    text = "violin garden lake " * TOKENS_PER_SUM

    assert cosine(text, "violin garden lake") == pytest.approx(1.0, abs=1e-3)


def test_a_query_is_the_weighted_sum_of_its_words() -> None:
    violin, lake = EMBEDDER.embed(["violin", "lake"])

    heavy = EMBEDDER.embed_query({"violin": 9.0, "lake": 1.0})

    assert heavy @ violin > heavy @ lake
    assert np.linalg.norm(heavy) == pytest.approx(1.0, abs=1e-5)
    np.testing.assert_allclose(EMBEDDER.embed_query({"violin": 3.0}), violin, atol=1e-6)


def test_a_query_without_words_or_weight_is_zeros() -> None:
    assert not EMBEDDER.embed_query({}).any()
    assert not EMBEDDER.embed_query({"violin": 0.0}).any()


@pytest.mark.node
@pytest.mark.parametrize("matrix", ["SharedTokenMatrix(int(sys.argv[1])).matrix", "map_token_matrix().numbers"])
def test_another_process_gets_the_same_vectors_without_a_copy_of_the_matrix(matrix: str) -> None:
    texts = ["boat", "a boat on the lake", "a boat on the lake " * 100, "Das Boot liegt auf dem See"]
    program = f"""
import sys
import numpy as np
from engram.inference import builtin_embedder
builtin_embedder.use_token_matrix(builtin_embedder.{matrix})
embedder = builtin_embedder.get_builtin_embedder()
sys.stdout.buffer.write(embedder.embed({texts}).tobytes())
assert not builtin_embedder.get_token_matrix.cache_info().currsize
"""
    number = get_token_matrix().fd

    done = subprocess.run(
        [sys.executable, "-c", program, str(number)], capture_output=True, check=True, pass_fds=[number]
    )

    assert done.stdout == EMBEDDER.embed(texts).tobytes()


@pytest.mark.node
def test_loading_leaves_the_root_logger_alone() -> None:
    program = "import logging; from engram.inference.builtin_embedder import BuiltinEmbedder; BuiltinEmbedder(); "
    program += "print(logging.getLogger().handlers, logging.getLogger('engram').level)"

    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)

    assert done.stdout.strip() == f"[] {logging.NOTSET}"


def test_vectors_of_one_name_are_of_one_model() -> None:
    """Stored vectors are compared with new ones: files that give others need another name than `MODEL`."""
    digests = {hashlib.sha256(path.read_bytes()).hexdigest()[:16] for path in (VECTORS_FILE, TOKENIZER_FILE)}

    assert (BuiltinEmbedder.model, digests) == ("wordllama-l2-supercat-256", {"64b47a2dc493cb8e", "93248f2a9ec36c7b"})


def safetensors(path: Path, header: bytes) -> Path:
    path.write_bytes(len(header).to_bytes(8, "little") + header + bytes(1024))
    return path


@pytest.mark.parametrize(
    "header",
    [
        b'{"embedding.weight":{"dtype":"I32","shape":[1,256],"data_offsets":[0,1024]}}',
        b'{"embedding.weight":{"dtype":"F16","shape":[1,64],"data_offsets":[0,128]}}',
        b'{"other":{}}',
        b"not json",
    ],
)
def test_wrong_vectors_file_is_a_configuration_error(tmp_path: Path, header: bytes) -> None:
    with pytest.raises(ConfigError, match="vectors"):
        builtin_embedder.read_token_matrix(safetensors(tmp_path / "x.safetensors", header), 1)


def test_a_missing_file_is_a_configuration_error(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="cannot read"):
        builtin_embedder.read_token_matrix(tmp_path / "absent")


def test_the_matrix_is_read_row_by_row(tmp_path: Path) -> None:
    header = b'{"embedding.weight":{"dtype":"F16","shape":[2,256],"data_offsets":[0,1024]}}'
    path = tmp_path / "x.safetensors"
    rows = np.arange(512, dtype=np.float16).reshape(2, 256)
    path.write_bytes(len(header).to_bytes(8, "little") + header + rows.tobytes())

    np.testing.assert_array_equal(builtin_embedder.read_token_matrix(path, 2), rows.astype(np.float32))
