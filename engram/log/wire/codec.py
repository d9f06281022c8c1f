"""Encoding of what nodes send each other: Raft messages, handshakes, and the parts of a snapshot.

Only messages that may cross the network are encoded or accepted: no local message types, and no message whose sender is the
local append or apply thread, which the core would trust.
"""

from collections.abc import Sequence

import google_crc32c
import msgspec
from google.protobuf import message as protobuf
from google.protobuf.internal.containers import RepeatedCompositeFieldContainer

from engram.log.consensus.types import (
    LOCAL_APPLY_THREAD,
    LOCAL_ONLY_TYPES,
    NO_NODE,
    ConfState,
    Entry,
    EntryKind,
    Message,
    MessageType,
    Snapshot,
    SnapshotMeta,
)
from engram.log.wire import raft_pb2 as wire

MESSAGE_OVERHEAD_BYTES = 128
"""No message needs more beside its entries, context and snapshot: eleven numbers of at most ten bytes, and framing."""

ENTRY_OVERHEAD_BYTES = 40


_NETWORK_MESSAGE_TYPES = {int(kind): kind for kind in MessageType if kind not in LOCAL_ONLY_TYPES}
_ENTRY_KINDS = {int(kind): kind for kind in EntryKind}


class MalformedMessageError(Exception):
    """Bytes from the network are not a valid message of this version. None of them were used."""


class Hello(msgspec.Struct, frozen=True, kw_only=True):
    """The first message of a stream: sender, receiver, and their disks."""

    cluster_id: str
    sender: int
    to: int
    boot_epoch: int
    """Higher at each start of the sender."""
    stream: int
    """Higher at each stream of one start."""
    address: str
    """Where the sender can be reached."""
    store_id: str
    """Of the sender's disk."""
    to_store_id: str
    """Of the disk that the sender believes the other node to have; empty: it knows of none."""
    http_address: str
    """Where clients reach the sender."""
    applied_index: int = 0
    """The sender's applied index, if it is a member with this disk as of that index; else 0."""


class Welcome(msgspec.Struct, frozen=True, kw_only=True):
    """The answer to a hello."""

    cluster_id: str
    node_id: int
    boot_epoch: int
    store_id: str
    http_address: str
    stranger_index: int = 0
    """The answering node's applied index, if the sender of the hello is not a member as of that index; else 0."""


class Introduction(msgspec.Struct, frozen=True, kw_only=True):
    """The answer to a request for an introduction."""

    node_id: int
    store_id: str
    cluster_id: str
    """Empty: it is in no cluster yet."""
    address: str
    """host:port where other nodes reach it."""
    http_address: str
    """host:port where clients reach it."""
    settled_index: int = 0
    """Index of the configuration on its disk; 0: there is none yet, or it is a joint one."""
    last_index: int = 0
    """Of its log; 0: that is empty."""
    claimed_by: str = ""
    """The cluster that has lately looked there for a member with another disk; empty: none has."""
    clock_ms: int = 0
    """Its clock, since 1970."""
    level: int = 0
    """The highest payload level that it can read."""
    read_index: int = 0
    """The log index that its readers see."""
    digest_index: int = 0
    """The log index that `digest` was taken at; 0: there is none yet."""
    digest: str = ""
    """Digest of the state that it built from the log up to there: equal on all healthy nodes."""


class MessageBatch(msgspec.Struct, frozen=True):
    """One frame. The first of a stream has a `hello`, no other has."""

    hello: Hello | None
    messages: Sequence[Message]


class SnapshotPart(msgspec.Struct, frozen=True, kw_only=True):
    """Some rows of the log, still encoded."""

    rows: bytes
    """For `decode_rows`."""
    sha256: bytes
    """Of the `rows` of all parts of a stream up to and with this one."""
    is_last: bool


class SnapshotFrame(msgspec.Struct, frozen=True, kw_only=True):
    """One frame of a transfer. The first has a `hello` and an `offer`, every other a `part`."""

    hello: Hello | None = None
    offer: Message | None = None
    """The snapshot message, which the core gets once all rows are there."""
    part: SnapshotPart | None = None


class SnapshotResponse(msgspec.Struct, frozen=True, kw_only=True):
    """An answer of the receiver of a transfer: first `welcome`, then `after`, at the end `is_installed`."""

    welcome: Welcome | None = None
    after: int | None = None
    """The index up to which it has the rows."""
    is_installed: bool = False


def estimate_message_bytes(message: Message) -> int:
    """Return an upper bound of the encoded size of `message`, which is nearly exact for large messages."""
    size = MESSAGE_OVERHEAD_BYTES + len(message.context)
    for entry in message.entries:
        size += ENTRY_OVERHEAD_BYTES + len(entry.data)
    if message.snapshot is not None:
        size += _estimate_snapshot_bytes(message.snapshot)
    return size


def encode_batch(messages: Sequence[Message], hello: Hello | None = None) -> bytes:
    """Return the frame that carries `messages`, in this order.

    Raises:
        ValueError: One of them is not for the network, or a number in it is not from 0 to 2^64 - 1.
    """
    batch = wire.Batch()
    if hello is not None:
        batch.hello.CopyFrom(wire.Hello(**msgspec.structs.asdict(hello)))
    for message in messages:
        _fill_message(
            batch.messages.add(), message
        )  # in place: protobuf copies what is made elsewhere, by way of its bytes
    return batch.SerializeToString()


def decode_batch(data: bytes) -> MessageBatch:
    """Return what `encode_batch` was given.

    Raises:
        MalformedMessageError: `data` is invalid.
    """
    batch = _parse_protobuf(wire.Batch, data)
    hello = _protobuf_to_struct(Hello, batch.hello) if batch.HasField("hello") else None
    return MessageBatch(hello, [_decode_message(message) for message in batch.messages])


def encode_welcome(welcome: Welcome) -> bytes:
    """Return the frame that answers a hello."""
    return wire.Welcome(**msgspec.structs.asdict(welcome)).SerializeToString()


def decode_welcome(data: bytes) -> Welcome:
    """Return what `encode_welcome` was given.

    Raises:
        MalformedMessageError: `data` is invalid.
    """
    return _protobuf_to_struct(Welcome, _parse_protobuf(wire.Welcome, data))


def encode_introduction(introduction: Introduction) -> bytes:
    """Return the encoded answer to a request for an introduction."""
    return wire.Introduction(**msgspec.structs.asdict(introduction)).SerializeToString()


def decode_introduction(data: bytes) -> Introduction:
    """Return what `encode_introduction` was given.

    Raises:
        MalformedMessageError: `data` is invalid.
    """
    return _protobuf_to_struct(Introduction, _parse_protobuf(wire.Introduction, data))


def encode_rows(entries: Sequence[Entry]) -> bytes:
    """Return `entries` as the rows of a part."""
    rows = wire.Rows()
    _fill_entries(rows.entries, entries)
    return rows.SerializeToString()


def decode_rows(data: bytes) -> Sequence[Entry]:
    """Return what `encode_rows` was given.

    Raises:
        MalformedMessageError: `data` is invalid.
    """
    return [_decode_entry(entry) for entry in _parse_protobuf(wire.Rows, data).entries]


def encode_snapshot_frame(frame: SnapshotFrame) -> bytes:
    """Return `frame`, its part with a checksum.

    Raises:
        ValueError: The offer is not for the network.
    """
    encoded = wire.SnapshotFrame()
    if frame.hello is not None:
        encoded.hello.CopyFrom(wire.Hello(**msgspec.structs.asdict(frame.hello)))
    if frame.offer is not None:
        _fill_message(encoded.offer, frame.offer)
    if frame.part is not None:
        part = encoded.part
        part.rows = frame.part.rows
        part.crc32c = google_crc32c.value(frame.part.rows)
        part.sha256 = frame.part.sha256
        part.is_last = frame.part.is_last
    return encoded.SerializeToString()


def decode_snapshot_frame(data: bytes) -> SnapshotFrame:
    """Return what `encode_snapshot_frame` was given.

    Raises:
        MalformedMessageError: `data` is invalid.
    """
    frame = _parse_protobuf(wire.SnapshotFrame, data)
    return SnapshotFrame(
        hello=_protobuf_to_struct(Hello, frame.hello) if frame.HasField("hello") else None,
        offer=_decode_message(frame.offer) if frame.HasField("offer") else None,
        part=_decode_snapshot_part(frame.part) if frame.HasField("part") else None,
    )


def encode_snapshot_response(response: SnapshotResponse) -> bytes:
    """Encode a response of the receiver of a snapshot transfer."""
    welcome = None if response.welcome is None else wire.Welcome(**msgspec.structs.asdict(response.welcome))
    encoded = wire.SnapshotAnswer(welcome=welcome, after=response.after, is_installed=response.is_installed)
    return encoded.SerializeToString()


def decode_snapshot_response(data: bytes) -> SnapshotResponse:
    """Return what `encode_snapshot_response` was given.

    Raises:
        MalformedMessageError: `data` is invalid.
    """
    response = _parse_protobuf(wire.SnapshotAnswer, data)
    return SnapshotResponse(
        welcome=_protobuf_to_struct(Welcome, response.welcome) if response.HasField("welcome") else None,
        after=response.after if response.HasField("after") else None,
        is_installed=response.is_installed,
    )


def _parse_protobuf[ProtoMessage: protobuf.Message](kind: type[ProtoMessage], data: bytes) -> ProtoMessage:
    proto = kind()
    try:
        proto.ParseFromString(data)
    except protobuf.DecodeError as error:
        raise MalformedMessageError(f"undecodable {kind.__name__} of {len(data)} bytes: {error}") from error
    return proto


def _fill_message(proto: wire.Message, message: Message) -> None:
    if problem := _explain_not_sendable(message.type, message.sender, message.to) or (
        message.responses and "responses"
    ):
        raise ValueError(f"{message.type.name} is not for the network: {problem}")
    proto.type = message.type
    proto.to = message.to
    proto.sender = message.sender
    proto.term = message.term
    proto.log_term = message.log_term
    proto.index = message.index
    proto.commit = message.commit
    proto.session = message.session
    if message.vote or message.reject or message.reject_hint or message.context:  # few messages have any of these
        proto.vote = message.vote
        proto.reject = message.reject
        proto.reject_hint = message.reject_hint
        proto.context = message.context
    _fill_entries(proto.entries, message.entries)
    if message.snapshot is not None:
        _fill_snapshot(proto.snapshot, message.snapshot)


def _fill_entries(proto_entries: RepeatedCompositeFieldContainer[wire.Entry], entries: Sequence[Entry]) -> None:
    for entry in entries:
        proto_entry = proto_entries.add()
        proto_entry.term = entry.term
        proto_entry.index = entry.index
        proto_entry.kind = entry.kind
        proto_entry.data = entry.data


def _fill_snapshot(proto: wire.Snapshot, snapshot: Snapshot) -> None:
    members = proto.conf_state
    members.SetInParent()
    for name, value in msgspec.structs.asdict(snapshot.meta.conf_state).items():
        if isinstance(value, bool):
            setattr(members, name, value)
        else:
            getattr(members, name).extend(value)
    proto.index = snapshot.meta.index
    proto.term = snapshot.meta.term
    proto.data = snapshot.data
    proto.SetInParent()


def _decode_message(message: wire.Message) -> Message:
    kind = _NETWORK_MESSAGE_TYPES.get(message.type)
    if kind is None:
        raise MalformedMessageError(f"message type {message.type} does not exist, or must not come from a network")
    if problem := _explain_not_sendable(kind, message.sender, message.to):
        raise MalformedMessageError(f"{kind.name}: {problem}")
    return Message(
        type=kind,
        to=message.to,
        sender=message.sender,
        term=message.term,
        log_term=message.log_term,
        index=message.index,
        entries=tuple([_decode_entry(entry) for entry in message.entries]),
        commit=message.commit,
        vote=message.vote,
        snapshot=_decode_snapshot(message.snapshot) if message.HasField("snapshot") else None,
        reject=message.reject,
        reject_hint=message.reject_hint,
        context=message.context,
        session=message.session,
    )


def _decode_entry(entry: wire.Entry) -> Entry:
    kind = _ENTRY_KINDS.get(entry.kind)
    if kind is None:
        raise MalformedMessageError(f"entry {entry.index}: kind {entry.kind} does not exist")
    return Entry(entry.term, entry.index, kind, entry.data)


def _decode_snapshot(snapshot: wire.Snapshot) -> Snapshot:
    members = snapshot.conf_state
    conf_state = ConfState(
        voters=tuple(members.voters),
        learners=tuple(members.learners),
        voters_outgoing=tuple(members.voters_outgoing),
        learners_next=tuple(members.learners_next),
        auto_leave=members.auto_leave,
    )
    return Snapshot(SnapshotMeta(snapshot.index, snapshot.term, conf_state), snapshot.data)


def _estimate_snapshot_bytes(snapshot: Snapshot) -> int:
    members = snapshot.meta.conf_state
    id_lists = (members.voters, members.learners, members.voters_outgoing, members.learners_next)
    return MESSAGE_OVERHEAD_BYTES + len(snapshot.data) + 10 * sum(map(len, id_lists))


def _protobuf_to_struct[FlatStruct: msgspec.Struct](
    struct_type: type[FlatStruct], message: protobuf.Message
) -> FlatStruct:
    """Return the struct `struct_type` with the fields of `message`, none of them nested."""
    return struct_type(**{name: getattr(message, name) for name in struct_type.__struct_fields__})


def _decode_snapshot_part(part: wire.SnapshotPart) -> SnapshotPart:
    if google_crc32c.value(part.rows) != part.crc32c:
        raise MalformedMessageError(f"a part of {len(part.rows)} bytes fails its checksum")
    return SnapshotPart(rows=part.rows, sha256=part.sha256, is_last=part.is_last)


def _explain_not_sendable(kind: MessageType, sender: int, to: int) -> str:
    """Return why such a message is not for the network; empty if it is."""
    if kind in LOCAL_ONLY_TYPES:
        return "it never leaves a node"
    if not NO_NODE < sender < LOCAL_APPLY_THREAD:
        return f"sender {sender} is no node"
    if not NO_NODE < to < LOCAL_APPLY_THREAD:
        return f"addressee {to} is no node"
    return ""
