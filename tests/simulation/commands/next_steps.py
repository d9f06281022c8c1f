"""The error codes that operators can receive, and the next steps of which each error message must name one."""

from collections.abc import Mapping, Sequence

_EMPTY_FOLDER_HINTS = (
    "empty its data folder",
    "move its data folder away",
    "move those of the others away",
    "move the data folder here away",
    "empty this node's data folder",
)
_RETRY_HINTS = ("try again", "repeat the request")
_STOPPING_HINTS = ("the node is stopping", "the node has stopped")
"""These need no next step: the operator who sent the request has just stopped the node."""
_COMMAND_HINTS = ("`engram cluster add ", "`engram cluster remove ", "`engram cluster recover`", "POST /cluster/init")

NEXT_STEPS: Mapping[str, Sequence[str]] = {
    "already_clustered": (*_EMPTY_FOLDER_HINTS, *_RETRY_HINTS, *_COMMAND_HINTS, "add it again there"),
    "catch_up_pending": _RETRY_HINTS,
    "config": (
        "start it with NODE_ID=",
        "set NODE_ID and RAFT_ADDR",
        "recover a node with the settings that it ran with",
        "recover a node that has",
        "so it needs none of the others: start it",
        "that is a majority. Start it",
        "To move the node, stop it there first",
        "Recover the node whose log is longest",
    ),
    "has_memories": (*_EMPTY_FOLDER_HINTS, "to form the cluster, and the others get them"),
    "invalid_value": ("correct the address or the id", "add it as a learner first", "add it again"),
    "member_conflict": ("then add it again", "with a NODE_ID that no member has", *_EMPTY_FOLDER_HINTS),
    "membership_change_pending": _RETRY_HINTS,
    "no_leader": (*_RETRY_HINTS, *_COMMAND_HINTS, *_EMPTY_FOLDER_HINTS),
    "not_clustered": ("`engram cluster init`", "NODE_ID and RAFT_ADDR make it part of a cluster"),
    "not_ready": (
        "Start it, or correct its address",
        "Start the others, or remove one of those first",
        *_STOPPING_HINTS,
        *_RETRY_HINTS,
    ),
    "outcome_unknown": _RETRY_HINTS,
    "transfer_failed": ("start one first", *_RETRY_HINTS),
    "trouble": (
        "or move the data folder away, and start it",
        "To move the node, stop it there first",
        *_EMPTY_FOLDER_HINTS,
        *_COMMAND_HINTS,
        *_RETRY_HINTS,
        "to form the cluster, and the others get them",
    ),
}


def mentions_next_step(code: str, text: str) -> bool:
    """Return whether an error message tells the operator what to do next."""
    return any(step in text for step in NEXT_STEPS.get(code, ()))
