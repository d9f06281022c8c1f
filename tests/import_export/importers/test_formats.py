import random
import re
from pathlib import Path
from typing import Any

import pytest

from engram.errors import CorruptionError
from engram.import_export.export_format import ExportReader
from engram.import_export.import_choices import CSV_FORMAT, FORMAT_NAMES
from engram.import_export.importers import formats
from engram.import_export.importers.conversion import ConversionOptions, ExportConverter
from engram.import_export.importers.formats import FORMATS

WORDS = sorted(
    {
        word
        for module in Path(formats.__file__).parent.glob("*.py")
        for word in re.findall(r'"([a-zA-Z_]{2,30})"', module.read_text())
    }
)
"""All names of fields, and many values, that the formats look for."""

PLAIN = [
    None,
    True,
    0,
    -1,
    2**70,
    1e300,
    float("nan"),
    "",
    " ",
    "01/02/2026",
    "\ud83d",
    "\ue200cite\ue202",
    "<antArtifact >",
]
SHAPES: dict[str, dict[str, Any]] = {
    "chatgpt": {
        "mapping": {"a": {"parent": "b", "message": {"author": {"role": "user"}, "content": {"parts": ["Hi"]}}}}
    },
    "claude": {"chat_messages": [{"content": [{}]}]},
    "mem0": {"memory": "Rows", "id": 1},
    "zep": {"uuid": "u", "role": "user", "content": "Hi"},
    "letta": {"agents": [{"messages": [{"role": "user", "content": "Hi"}]}], "blocks": [{}]},
    "mcp-memory": {"type": "entity", "observations": ["rows"]},
    "messages": {"messages": [{"role": "user", "content": "Hi"}]},
}


def value(rng: random.Random, depth: int) -> Any:
    """Return any value, with names that the formats know."""
    choice = rng.random()
    if depth and choice < 0.3:
        return {rng.choice(WORDS): value(rng, depth - 1) for _ in range(rng.randrange(5))}
    if depth and choice < 0.5:
        return [value(rng, depth - 1) for _ in range(rng.randrange(3))]
    return rng.choice(PLAIN) if choice < 0.7 else rng.choice(WORDS)


def mixed(rng: random.Random, shape: Any) -> Any:
    """Return `shape` with other fields in its objects, some of them in place of its own."""
    if isinstance(shape, list):
        return [mixed(rng, each) for each in shape * rng.randrange(1, 4)]
    if not isinstance(shape, dict):
        return shape
    own = {key: mixed(rng, each) for key, each in shape.items()}
    others = {rng.choice(WORDS): value(rng, 3) for _ in range(8)}
    return {**own, **others} if rng.random() < 0.2 else {**others, **own}


@pytest.mark.slow
@pytest.mark.parametrize("seed", [7])
@pytest.mark.parametrize("kind", FORMATS)
def test_only_an_unusable_owner_role_or_mark_stops_an_import_of_unexpected_shapes(kind: str, seed: int) -> None:
    rng = random.Random(seed)
    samples = [mixed(rng, SHAPES[kind]) for _ in range(300)]
    conversion = ExportConverter(ConversionOptions(1_800_000_000_000, None, len))
    lines, refusals = conversion.encode_header(), []

    for record in samples:
        try:
            for line in conversion.convert_records(kind, [record], 1, "a.json"):
                lines += line
        except CorruptionError as error:
            refusals.append(str(error))
    lines += conversion.finish()

    assert all(entry.events for entry in ExportReader().feed(lines))
    refusals = [
        refusal for refusal in refusals if not re.search("is not a known role|does not tell who may see", refusal)
    ]
    assert all(refusal.lower().startswith(("user", "agent", "a record names")) for refusal in refusals), refusals
    assert conversion.messages + conversion.facts


def test_the_command_offers_every_format() -> None:
    assert (*FORMATS, CSV_FORMAT) == FORMAT_NAMES
