"""A minimal BERT-family model with random weights, in the file layout of a model hub."""

import json
from collections.abc import Mapping
from pathlib import Path
from string import ascii_lowercase
from typing import Any

import numpy as np
from numpy.typing import NDArray

WIDTH, INNER, LAYERS, HEADS, POSITIONS = 12, 20, 2, 3, 32

MARKS = ("[PAD]", "[UNK]", "[CLS]", "[SEP]")
PIECES = (
    *MARKS,
    ":",
    "query",
    "passage",
    "lake",
    "boat",
    *ascii_lowercase,
    *(f"##{letter}" for letter in ascii_lowercase),
)

CONFIG: Mapping[str, Any] = {
    "model_type": "bert", "hidden_act": "gelu", "hidden_size": WIDTH, "intermediate_size": INNER,
    "num_hidden_layers": LAYERS, "num_attention_heads": HEADS, "max_position_embeddings": POSITIONS,
    "vocab_size": len(PIECES), "type_vocab_size": 2, "layer_norm_eps": 1e-12, "transformers_version": "4.8.2",
}  # fmt: skip

MODULES = [
    {"idx": place, "name": str(place), "path": path, "type": f"sentence_transformers.models.{kind}"}
    for place, (path, kind) in enumerate([("", "Transformer"), ("1_Pooling", "Pooling"), ("2_Normalize", "Normalize")])
]

TOKENIZER: Mapping[str, Any] = {
    "version": "1.0",
    "truncation": {"max_length": 5, "strategy": "LongestFirst", "stride": 0, "direction": "Right"},
    "padding": {
        "strategy": {"Fixed": 9}, "direction": "Right", "pad_to_multiple_of": None, "pad_id": 0, "pad_type_id": 0,
        "pad_token": "[PAD]",
    },
    "added_tokens": [
        {"id": place, "special": True, "content": mark, "single_word": False, "lstrip": False, "rstrip": False, "normalized": False}
        for place, mark in enumerate(MARKS)
    ],
    "normalizer": {
        "type": "BertNormalizer", "clean_text": True, "handle_chinese_chars": True, "strip_accents": None, "lowercase": True,
    },
    "pre_tokenizer": {"type": "BertPreTokenizer"},
    "post_processor": {"type": "BertProcessing", "sep": ["[SEP]", 3], "cls": ["[CLS]", 2]},
    "decoder": None,
    "model": {
        "type": "WordPiece", "unk_token": "[UNK]", "continuing_subword_prefix": "##", "max_input_chars_per_word": 100,
        "vocab": {piece: place for place, piece in enumerate(PIECES)},
    },
}  # fmt: skip

Weights = dict[str, NDArray[np.float32]]


def weights(seed: int = 1) -> Weights:
    """Return random tensors under BERT's standard names."""
    shapes: dict[str, tuple[int, ...]] = {
        "embeddings.word_embeddings.weight": (len(PIECES), WIDTH),
        "embeddings.position_embeddings.weight": (POSITIONS, WIDTH),
        "embeddings.token_type_embeddings.weight": (2, WIDTH),
        "embeddings.LayerNorm.weight": (WIDTH,),
        "embeddings.LayerNorm.bias": (WIDTH,),
    }
    for layer in range(LAYERS):
        name = f"encoder.layer.{layer}"
        for part, wide, narrow in (
            ("attention.self.query", WIDTH, WIDTH),
            ("attention.self.key", WIDTH, WIDTH),
            ("attention.self.value", WIDTH, WIDTH),
            ("attention.output.dense", WIDTH, WIDTH),
            ("intermediate.dense", INNER, WIDTH),
            ("output.dense", WIDTH, INNER),
        ):
            shapes |= {f"{name}.{part}.weight": (wide, narrow), f"{name}.{part}.bias": (wide,)}
        for part in ("attention.output.LayerNorm", "output.LayerNorm"):
            shapes |= {f"{name}.{part}.weight": (WIDTH,), f"{name}.{part}.bias": (WIDTH,)}
    random = np.random.default_rng(seed)
    return {name: random.normal(*_spread(name), shape).astype(np.float32) for name, shape in shapes.items()}


def _spread(name: str) -> tuple[float, float]:
    """Return a mean and standard deviation at which the input still visibly affects the output."""
    if name.endswith("LayerNorm.weight"):
        return 1.0, 0.2
    return 0.0, 0.1 if name.endswith("bias") else 1.0 if name.startswith("embeddings") else 0.4


def write_tensors(path: Path, tensors: Mapping[str, NDArray[Any]]) -> None:
    """Write a safetensors file."""
    entries, start = {}, 0
    for name, tensor in tensors.items():
        kind = {"float32": "F32", "float16": "F16", "uint16": "BF16", "int64": "I64"}[str(tensor.dtype)]
        entries[name] = {"dtype": kind, "shape": tensor.shape, "data_offsets": [start, start + tensor.nbytes]}
        start += tensor.nbytes
    header = json.dumps({"__metadata__": {"format": "pt"}, **entries}).encode()
    header += b" " * (-len(header) % 8)
    path.write_bytes(len(header).to_bytes(8, "little") + header + b"".join(t.tobytes() for t in tensors.values()))


def write_model(folder: Path, tensors: Mapping[str, NDArray[Any]] | None = None, **files: Any) -> str:
    """Write all files of a model, and return its folder. `files` overrides individual JSON files by name.

    A value of None omits the file. In the names, `__` stands for `/`.
    """
    usual = {
        "config": CONFIG,
        "modules": MODULES,
        "tokenizer": TOKENIZER,
        "1_Pooling__config": {
            "word_embedding_dimension": WIDTH,
            "pooling_mode_mean_tokens": True,
            "pooling_mode_cls_token": False,
        },
        "sentence_bert_config": {"max_seq_length": 16, "do_lower_case": False},
    }
    for name, content in (usual | files).items():
        path = folder / f"{name.replace('__', '/')}.json"
        path.parent.mkdir(parents=True, exist_ok=True)
        if content is not None:
            path.write_text(json.dumps(content))
    write_tensors(folder / "model.safetensors", weights() if tensors is None else tensors)
    return str(folder)
