"""The variables that a node ignores when an app starts it with `Engram.local`, because apps commonly use those names for themselves."""

from pathlib import Path
from typing import Final

from engram.settings import catalog as settings
from engram.settings.catalog import ENGRAM_PREFIX, SETTINGS, Group
from engram.settings.environment import EnvironmentReader

ALWAYS_IGNORED: Final = (
    settings.REDIS_URL.name,
    "RUST_LOG",
    *(each.name for each in SETTINGS if each.name.startswith("OTEL_")),
    *(each.name for each in SETTINGS if each.group is Group.CLUSTER and not each.name.startswith(ENGRAM_PREFIX)),
)
"""LOG_LEVEL and LOG_FORMAT are not among them: the client always sets those, and so overrides the app's."""


def ignore_app_variables(reader: EnvironmentReader, data_dir: Path) -> None:
    """If an app started the node, make `reader` ignore its variables, except those that it passed and those that stored data depends on."""
    if not reader.is_started_by_app:
        return
    reader.ignore(*ALWAYS_IGNORED)
    is_lance_elsewhere = (data_dir / "projections.db").exists() and not (data_dir / "lancedb").exists()
    if not is_lance_elsewhere:
        reader.ignore(settings.LANCE_URI.name, "LANCEDB_PATH")
    has_server = reader.is_set(settings.OPENAI_API_KEY) or reader.is_set(settings.OPENAI_BASE_URL)
    uses_server = has_server and reader.get(settings.EMBEDDER) in {"auto", "openai"}
    if not uses_server and not reader.is_set(settings.EMBEDDER_MODEL):
        reader.ignore(settings.EMBEDDING_MODEL.name, settings.EMBEDDING_DIMENSION.name)
