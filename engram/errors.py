"""Every error that crosses a package, sorted by what the caller can do about it.

EngramError
    RequestError                  fix the request; nothing was written
        InvalidError              a value is malformed or out of range
        NotFoundError             the session, message or fact is unknown
        ConflictError             the id is taken, or something is in progress or in use already
            DeletedMeanwhileError what the write is about was deleted while it was under way
        ForeignIndexError         a read waits for a log index of another cluster
        TooLargeError             over a limit
        UnreadableFileError       a file is damaged, has a password or no text, or exceeds the parser's limits
        UnsupportedFormatError    a file is in a format that the node does not read
        UnauthenticatedError      the request has no valid key
        ForbiddenError            the key does not permit this
        RateLimitedError          the tenant sends too many requests; retry
        QuotaError                the tenant has reached its quota
        BudgetSpentError          the tenant has used the day's tokens of the chat model
    UnavailableError              retry, here or elsewhere; nothing was written
        NoLeaderError             no leader is known
            HandingOverError      this node is transferring its leadership
        NotLeaderError            another node leads
        OverloadedError           a bounded queue is full
        DiskFullError             the disk has too little free space for writes
        MembersTooOldError        a member of the cluster could not read the write
        NotReadyError             the node has not caught up yet, or a dependency is unavailable
        TransferError             the node that was to lead did not take over
        NotClusteredError         the node runs standalone
    TimedOutError                 the outcome is unknown; retry with the same id
        CatchUpError              a learner has joined, but lacks entries; retry to wait longer
        PendingError              a key is revoked, but not all nodes know it yet; retry to wait longer
    ImportStoppedError            an import stopped, and at which line
    FatalError                    stop the node
        CorruptionError           stored data is damaged
            LostEntriesError      the log lacks entries that it once had
            DivergedLogError      this member has committed other entries than its leader
        StorageError              the disk failed
            NoRoomError           it is full; the write had no effect
            FolderLockedError     another process uses the data folder
        ConfigError               the settings are wrong
            AddressError          an address in them cannot be bound now; it may be later

`code` is stable and part of the published API. HTTP status codes are the business of `engram.api`.
"""


class EngramError(Exception):
    """Base class of all errors; never raised itself."""

    code = "internal"


class RequestError(EngramError):
    """The request cannot be served as it stands; nothing was written."""

    code = "invalid_request"


class InvalidError(RequestError):
    """A value is malformed or out of range. The message names the field, the value and the limit."""

    def __init__(self, detail: str, *, code: str = "invalid_value") -> None:
        super().__init__(detail)
        self.code = code


class ScopeTooWideError(InvalidError):
    """A search for facts, statements or notes covers more than can be read for one request."""

    def __init__(self, excess: str) -> None:
        super().__init__(
            f"{excess}, which is the limit for kinds other than messages: search fewer kinds, or a narrower scope",
            code="scope_too_wide",
        )


class NotFoundError(RequestError):
    """The session, message or fact is unknown: code `session_not_found` and so on."""

    def __init__(self, kind: str, identifier: str, *, as_of: int | None = None) -> None:
        as_of_suffix = "" if as_of is None else f" as of log entry {as_of}: it did not exist yet, or was deleted since"
        super().__init__(f"{kind} {identifier!r} is unknown{as_of_suffix}")
        self.code = f"{kind}_not_found"
        self.kind = kind
        self.identifier = identifier


class ConflictError(RequestError):
    """The id is taken, or something is in progress or in use already: code `message_conflict`, `membership_change_pending`, ..."""

    def __init__(self, detail: str, *, code: str) -> None:
        super().__init__(detail)
        self.code = code


class DeletedMeanwhileError(ConflictError):
    """What a write is about was deleted while it was under way. Nothing was written."""

    def __init__(self, message: str) -> None:
        super().__init__(message, code="deleted_meanwhile")


class ForeignIndexError(RequestError):
    """A read is to wait for a log index of another cluster, or of this one before it was restored. The message names both."""

    code = "foreign_index"


class TooLargeError(RequestError):
    """Over a limit, which the message names."""

    code = "too_large"

    def __init__(self, subject: str, *, size_bytes: int, limit_bytes: int, advice: str = "") -> None:
        cause = f"{subject} has {size_bytes} bytes; the limit is {limit_bytes} bytes"
        super().__init__(f"{cause}. {advice}" if advice else cause)
        self.size_bytes = size_bytes
        self.limit_bytes = limit_bytes


class AnswerTooLargeError(RequestError):
    """The response would exceed its size limit: request less at a time."""

    code = "answer_too_large"


class UnreadableFileError(RequestError):
    """A file is damaged, has a password, has no text, or exceeds the parser's limits. The message gives the cause."""

    code = "unreadable_file"


class BlankFileError(UnreadableFileError):
    """A file is empty, or only pictures. Its problem has this `reason` beside the released `code`."""

    reason = "blank"


class UnsupportedFormatError(RequestError):
    """A file is in a format that the node does not read. The message names it, and the formats that are read."""

    code = "unsupported_format"


class UnauthenticatedError(RequestError):
    """The request has no key, or one that is unknown, revoked or expired."""

    code = "unauthenticated"


class ForbiddenError(RequestError):
    """The key is valid, but lacks a right. The message names the right."""

    code = "forbidden"


class RateLimitedError(RequestError):
    """The tenant has sent more requests per second than its limit. Retry after a second."""

    code = "rate_limited"


class QuotaError(RequestError):
    """The tenant has reached a quota. The message names what it limits, how much there is, and the limit."""

    code = "quota_reached"


class BudgetSpentError(RequestError):
    """The tenant has used the day's tokens of the chat model. The message names them, and the limit."""

    code = "budget_spent"


class UnavailableError(EngramError):
    """This node cannot serve the request now. Nothing was written; retrying is safe."""

    code = "unavailable"


class NoLeaderError(UnavailableError):
    """No leader is known: an election is under way, or the cluster has lost its majority."""

    code = "no_leader"


class HandingOverError(NoLeaderError):
    """This node is transferring its leadership: in a moment another one leads."""


class NotLeaderError(UnavailableError):
    """Another node leads."""

    code = "not_leader"

    def __init__(self, leader_id: int) -> None:
        super().__init__(f"node {leader_id} leads")
        self.leader_id = leader_id


class OverloadedError(UnavailableError):
    """A bounded queue is full."""

    code = "overloaded"
    retry_after_s = 1


class DiskFullError(UnavailableError):
    """The disk has too little free space for writes; reads and deletions still work. The message names folder and free space."""

    code = "disk_full"


class MembersTooOldError(UnavailableError):
    """A member of the cluster could not read the write. It is accepted once that member is upgraded or removed."""

    code = "nodes_too_old"


class NotReadyError(UnavailableError):
    """This node has not caught up yet, or a dependency is unavailable."""

    code = "not_ready"


class TransferError(UnavailableError):
    """The node that was to lead did not take over in time; the previous leader may still lead."""

    code = "transfer_failed"


class NotClusteredError(UnavailableError):
    """The node runs standalone."""

    code = "not_clustered"


class TimedOutError(EngramError):
    """The outcome of a write is unknown. Retrying with the same id is safe."""

    code = "outcome_unknown"


class CatchUpError(TimedOutError):
    """A node is a learner now, but does not have the whole log yet. The message gives its progress."""

    code = "catch_up_pending"


class PendingError(TimedOutError):
    """A key is revoked, but some nodes have not confirmed that yet. The message names them."""

    code = "revocation_pending"


class ImportStoppedError(EngramError):
    """An import stopped with `error`: the lines before `line` are imported; sending the whole export again continues there."""

    def __init__(self, error: EngramError, line: int) -> None:
        super().__init__(
            f"line {line}: {error}; the lines before it are imported: send the same export again to continue"
        )
        self.code = error.code


class FatalError(EngramError):
    """The node must stop."""

    code = "fatal"


class CorruptionError(FatalError):
    """Stored data is damaged. The message names the location."""

    code = "corruption"


class LostEntriesError(CorruptionError):
    """The log lacks entries that it once had: a file is missing, cut short or older than the others. The message says how to go on."""

    code = "lost_entries"


class DivergedLogError(CorruptionError):
    """This member has committed entries that its leader lacks, so its data folder may hold the only copy of acknowledged writes."""

    code = "diverged_log"


class StorageError(FatalError):
    """The disk failed; what it holds now is unknown until the file is opened again."""

    code = "storage"


class NoRoomError(StorageError):
    """The disk is full. The write had no effect; it can be retried once space is freed."""


class FlushError(StorageError):
    """A flush failed. The system may have dropped pages that reads still return, and that no later flush writes."""


class FolderLockedError(StorageError):
    """Another process uses the data folder."""

    LOG_FIELD = "folder_locked"
    """True in the last log line of a node that ends for this reason."""

    def __init__(self, path: object) -> None:
        # With LOG_FORMAT=pretty, the client looks for these words.
        super().__init__(f"{path} is locked: another engram uses this data folder")


class ConfigError(FatalError):
    """The settings are wrong. The message lists every problem."""

    code = "config"


class AddressError(ConfigError):
    """A configured address cannot be bound: it is in use, or not yet assigned to this machine."""


def unwrap_exception_group(errors: BaseException) -> BaseException:
    """Return the first leaf exception of arbitrarily nested exception groups."""
    while isinstance(errors, BaseExceptionGroup):
        errors = errors.exceptions[0]
    return errors
