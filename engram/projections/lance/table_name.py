"""The name of a node's table in LanceDB.

LanceDB loses data when two processes write to one table. In the node's data folder no other process writes. Anywhere else
several nodes may use one location, as a cluster does with `s3://...`: there each has a table named after the store id of its log.
LanceDB finds a bucket's credentials by itself, in the environment or from the machine's role.
"""

from pathlib import Path

from engram.projections.lance.rows import TABLE
from engram.projections.lance.store import LanceStore
from engram.projections.lance.table_places import TablePlaces, table_suffix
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
        places=TablePlaces(uri, data_dir, store_id),
    )
