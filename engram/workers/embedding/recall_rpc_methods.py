"""The RPC methods of the recall models' process. They are apart from the worker, whose imports would take 25 MB there."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from engram.events import RecallModelName
from engram.processes.rpc_method import RpcMethod


class ModelStatus(NamedTuple):
    """How far the process has loaded the model."""

    is_done: bool
    downloaded_bytes: int = 0
    error: str = ""
    lacks_room: bool = False
    """The error is that the disk has no room for the download."""


class EmbeddedBatch(NamedTuple):
    """The vectors of some texts, and what they took in the model's process."""

    vectors: list[bytes]
    took_s: float
    processor_s: float


class ModelRequest(NamedTuple):
    """A model, with the texts that it is to embed."""

    model: RecallModelName
    texts: Sequence[str] = ()
    keep_free_bytes: int = 0
    """What a download of the model must leave free on the disk."""


PREPARE: Final = RpcMethod("prepare", ModelRequest, ModelStatus)
EMBED: Final = RpcMethod("embed", ModelRequest, EmbeddedBatch)
