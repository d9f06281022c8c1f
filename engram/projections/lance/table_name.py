"""The name of a node's table in LanceDB.

LanceDB loses data when two processes write to one table. In the node's data folder no other process writes. Anywhere else
several nodes may use one location, as a cluster does with `s3://...`: there each has a table named after the store id of its log.
LanceDB finds a bucket's credentials by itself, in the environment or from the machine's role.
"""

from pathlib import Path

from engram.projections.lance.rows import TABLE
from engram.projections.lance.store import LanceStore
from engram.projections.primary.rows import EmbeddingSpace


def create_lance_store(
    uri: str, data_dir: Path, store_id: str, space: EmbeddingSpace, *, accepts_other_space: bool = False
) -> LanceStore:
    """Return the long-term store of the node whose log has `store_id`; it is not open yet."""
    return LanceStore(
        uri,
        **space._asdict(),
        accepts_other_space=accepts_other_space,
        table=lambda: TABLE + table_suffix(uri, data_dir, store_id),
        store_id=store_id,
    )


def table_suffix(uri: str, data_dir: Path, store_id: str) -> str:
    """Return what the names of a node's tables end with."""
    return "" if is_inside_folder(uri, data_dir) else f"_{store_id}"


def is_inside_folder(uri: str, folder: Path) -> bool:
    """Return whether a URI is in the data folder, which one process has to itself; follows symbolic links."""
    return "://" not in uri and Path(uri).resolve().is_relative_to(folder.resolve())
