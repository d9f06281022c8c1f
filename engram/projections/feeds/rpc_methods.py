"""The RPC methods between a node and its feeds process. The process handles those up to REOPEN, the node those after it."""

from types import NoneType
from typing import Final, NamedTuple

import msgspec
import numpy as np
import numpy.typing as npt

from engram.processes.rpc_method import RpcMethod, optional
from engram.projections.lance.feed import LanceStatus, Nearest
from engram.projections.lance.rows import LanceErasure, Scope
from engram.projections.maintenance.digests import Digests
from engram.projections.maintenance.job import Job
from engram.projections.primary.rows import Space


class FeedsPlan(NamedTuple):
    """Start parameters of the feeds process."""

    path: str
    """File of the read models."""
    lance_uri: str
    data_dir: str
    log_store: str
    space: Space
    """Space of the vectors if LanceDB has none yet."""
    wanted: Space | None = None
    """If set, LanceDB must hold vectors of this space, and is refilled if it has others."""
    refill: int = 0
    """Sequence number of the last refill request."""
    refilled: int = 0
    """Sequence number of the last refill that was completed."""
    log_last_index: int = 0


class FeedsStatus(NamedTuple):
    """State of the feeds."""

    lance: LanceStatus
    space: Space
    refilled: int


class FeedEntry(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """An entry of the log."""

    index: int
    term: int
    kind: int
    data: bytes


BEGIN: Final = RpcMethod("begin", FeedsPlan, NoneType)
"""Answered when the process has opened the read models."""
FORGET: Final = RpcMethod("forget", LanceErasure, NoneType)
"""Answered when it is done."""
NEAREST: Final = RpcMethod("nearest", tuple[npt.NDArray[np.float32], Scope, int], optional(Nearest))
"""The arguments and result of `LongTermStore.search_nearest`. Frontend processes send the same request to the main process."""
BECOME: Final = RpcMethod("become", Space, NoneType)
REFILL: Final = RpcMethod("refill", int, NoneType)
"""Sequence number of the refill; `FeedsStatus.refilled` reports it on completion."""
VERIFY: Final = RpcMethod("verify", Job, Job)
"""Answered when the job has ended."""
MAKE_WAY: Final = RpcMethod("make way", bool, NoneType)
"""Whether the node waits for readers, to scrub or replace the file of the read models: long reads should stop then."""
HOLD: Final = RpcMethod("hold", NoneType, bool)
"""The file is about to be replaced: answered when nothing in the process is opening it, and nothing will until REOPEN."""
REOPEN: Final = RpcMethod("reopen", NoneType, NoneType)
"""The file was replaced."""
STATUS: Final = RpcMethod("status", FeedsStatus, NoneType)
DIGESTS: Final = RpcMethod("digests", Digests, NoneType)
PROGRESS: Final = RpcMethod("progress", Job, NoneType)
"""The job as it is now."""
MEASURED: Final = RpcMethod("measured", tuple[str, list[float | str]], NoneType)
"""Name of a method of `Observer`, and its arguments."""
READ: Final = RpcMethod("read", tuple[int, int], list[FeedEntry])
"""The log index after which to read, and the maximum number of entries."""
