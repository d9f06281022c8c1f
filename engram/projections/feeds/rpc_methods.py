"""The RPC methods between a node and its feeds process. The process handles those up to REOPEN, the node those after it."""

from types import NoneType
from typing import Final, NamedTuple

import msgspec
import numpy as np
import numpy.typing as npt

from engram.processes.rpc_method import RpcMethod, optional_type
from engram.projections.lance.feed import LanceStatus, NearestChunks
from engram.projections.lance.rows import LanceErasure, SearchScope
from engram.projections.lance.sweeper import SweepStatus
from engram.projections.maintenance.job import MaintenanceJob
from engram.projections.maintenance.periodic_digests import Digests
from engram.projections.primary.rows import EmbeddingSpace


class FeedsConfig(NamedTuple):
    """Start parameters of the feeds process."""

    path: str
    """File of the read models."""
    lance_uri: str
    data_dir: str
    log_store: str
    space: EmbeddingSpace
    """Space of the vectors if LanceDB has none yet."""
    target_space: EmbeddingSpace | None = None
    """If set, LanceDB must hold vectors of this space, and is refilled if it has others."""
    refill: int = 0
    """Sequence number of the last refill request."""
    refilled: int = 0
    """Sequence number of the last refill that was completed."""
    log_last_index: int = 0


class FeedsStatus(NamedTuple):
    """State of the feeds."""

    lance: LanceStatus
    space: EmbeddingSpace
    refilled: int
    settled_index: int | None = None
    """The log index up to which the process has nothing left to do; None while it has."""
    sweep: SweepStatus = SweepStatus()


class FeedEntry(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """An entry of the log."""

    index: int
    term: int
    kind: int
    data: bytes


BEGIN: Final = RpcMethod("begin", FeedsConfig, NoneType)
"""Answered when the process has opened the read models."""
FORGET: Final = RpcMethod("forget", LanceErasure, NoneType)
"""Answered when it is done."""
NEAREST: Final = RpcMethod(
    "nearest", tuple[npt.NDArray[np.float32], SearchScope, int, str], optional_type(NearestChunks)
)
"""The arguments and result of `LongTermStore.search_nearest`. Frontend processes send the same request to the main process."""
SWITCH_SPACE: Final = RpcMethod("switch_space", EmbeddingSpace, NoneType)
REFILL: Final = RpcMethod("refill", int, NoneType)
"""Sequence number of the refill; `FeedsStatus.refilled` reports it on completion."""
SWEEP: Final = RpcMethod("sweep", NoneType, NoneType)
"""The members have changed."""
VERIFY: Final = RpcMethod("verify", MaintenanceJob, MaintenanceJob)
"""Answered when the job has ended."""
SET_SCRUBBING: Final = RpcMethod("set_scrubbing", bool, NoneType)
"""Whether the node waits for readers, to scrub or replace the file of the read models: long reads should stop then."""
LOCK_FILE: Final = RpcMethod("lock_file", NoneType, bool)
"""The file is about to be replaced: answered when nothing in the process is opening it, and nothing will until REOPEN."""
REOPEN: Final = RpcMethod("reopen", NoneType, NoneType)
"""The file was replaced."""
STATUS: Final = RpcMethod("status", FeedsStatus, NoneType)
DIGESTS: Final = RpcMethod("digests", Digests, NoneType)
PROGRESS: Final = RpcMethod("progress", MaintenanceJob, NoneType)
"""The job as it is now."""
MEASUREMENT: Final = RpcMethod("measurement", tuple[str, list[float | str]], NoneType)
"""Name of a method of `FeedObserver`, and its arguments."""
SORT_NON_MEMBERS: Final = RpcMethod("sort_non_members", list[str], tuple[list[str], list[str]])
"""The argument and result of `sweeper.SortNonMembers`."""
READ: Final = RpcMethod("read", tuple[int, int], list[FeedEntry])
"""The log index after which to read, and the maximum number of entries."""
