"""TLS between nodes, over real sockets: who is let in, with which certificate, by which method."""

import asyncio
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import grpc
import grpc.aio
import pytest

from engram.errors import ConfigError
from engram.log.consensus.types import ConfState, Message, MessageType, Snapshot, SnapshotMeta
from engram.log.wire import transport
from engram.log.wire.codec import SnapshotFrame, encode_batch, encode_snapshot_frame
from engram.log.wire.grpc_io import GrpcServer, StreamError, StreamHandler, UnaryHandler
from engram.log.wire.handshake import RefusalReason
from engram.log.wire.peer_connection import PeerOptions
from engram.log.wire.transport import Transport
from engram.tls.nodes import CERTIFICATE_FILE, KEY_FILE, NodeTls, node_host_name
from engram.tls.x509 import CertificateAuthority, PemKeyPair
from tests.certificates import issue_certificate, new_authority, write_node_certificates
from tests.log.nodes import (
    HOST,
    Mailbox,
    append,
    connect_peers,
    get_address,
    make_hello,
    make_transport,
    running,
    until,
    vote,
)

pytestmark = pytest.mark.usefixtures("channels_end_here")

OURS, OTHER = new_authority(), new_authority()


class CertificateFolders:
    """Folders of nodes 1 to 3, each with a certificate of the same authority."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.required: dict[int, NodeTls] = {}
        self.both: dict[int, NodeTls] = {}
        for node_id in (1, 2, 3):
            write_node_certificates(
                self[node_id], issue_certificate(OURS, node_host_name(node_id)), OURS.pem.certificate
            )
            self.required[node_id] = NodeTls(self[node_id], node_id, accepts_plaintext=False)
            self.both[node_id] = NodeTls(self[node_id], node_id, accepts_plaintext=True)

    def __getitem__(self, node_id: int) -> Path:
        return self.folder / f"node-{node_id}"


@pytest.fixture
def certificate_folders(tmp_path: Path) -> CertificateFolders:
    return CertificateFolders(tmp_path)


async def exchange(first: Transport, second: Transport, inbox: Mailbox, number: int) -> None:
    """Send a message from node 1 to node 2, and wait until it is there."""
    await until(lambda: first.status()[2].is_connected and second.status()[1].is_connected)
    first.send([vote(2, number)])
    await inbox.until(lambda mailbox: any(message.index == number for message in mailbox.messages))


async def test_nodes_of_one_authority_talk(certificate_folders: CertificateFolders) -> None:
    inbox = Mailbox()
    first = make_transport(1, Mailbox(), tls=certificate_folders.required[1])
    second = make_transport(2, inbox, tls=certificate_folders.required[2])
    async with running(first, second):
        connect_peers(first, 1, second, 2)

        await exchange(first, second, inbox, 7)

        assert (await first.request_introduction(2, get_address(second), 5)).node_id == 2
        assert second.plaintext_peers == set()


# Who is let in.

OFFER = Message(
    type=MessageType.SNAPSHOT,
    to=2,
    sender=1,
    term=1,
    snapshot=Snapshot(SnapshotMeta(conf_state=ConfState(voters=(1, 2)), index=1, term=1)),
)
REQUESTS: Mapping[str, bytes] = {
    "Messages": encode_batch((), make_hello()),
    "Snapshot": encode_snapshot_frame(SnapshotFrame(hello=make_hello(), offer=OFFER)),
    "Introduce": b"",
    "PassOn": b"",
    "Forward": b"\x90",  # an empty list
}
"""What node 1 says first, by the name of the method."""
GREETINGS = ("Messages", "Snapshot")
"""Those that say who sends them."""

CALLERS: Mapping[str, PemKeyPair | None] = {
    "node 1": issue_certificate(OURS, node_host_name(1)),
    "node 3": issue_certificate(OURS, node_host_name(3)),
    "a client": issue_certificate(OURS, "console.engram"),
    "another authority": issue_certificate(OTHER, node_host_name(1)),
    "expired": issue_certificate(OURS, node_host_name(1), has_expired=True),
    "no certificate": None,
}


async def call(address: str, method: str, credentials: grpc.ChannelCredentials | None) -> str:
    """Call a method of node 2; return the reason of a refusal, or nothing."""
    options = [("grpc.ssl_target_name_override", node_host_name(2)), ("grpc.enable_retries", 0)]
    channel = (
        grpc.aio.insecure_channel(address, options=options)
        if credentials is None
        else grpc.aio.secure_channel(address, credentials, options=options)
    )
    async with channel:
        path = f"/engram.log.RaftTransport/{method}"
        try:
            if method in {*GREETINGS, "Forward"}:
                # The frame goes with the call: if a separate write loses the race against a refusal,
                # gRPC reports INTERNAL in place of the server's status.
                await channel.unary_stream(path)(REQUESTS[method], timeout=10).read()
            else:
                rpc: grpc.aio.UnaryUnaryMultiCallable[bytes, bytes] = channel.unary_unary(path)
                await rpc(REQUESTS[method], timeout=10)
        except grpc.aio.AioRpcError as error:
            return f"{error.code().name}: {error.details()}"
    return ""


def expected(caller: str, method: str) -> str:
    """Return how the answer to a call begins."""
    if caller == "node 1" or (caller == "node 3" and method not in GREETINGS):
        return ""
    if caller in {"node 3", "a client"}:
        return "FAILED_PRECONDITION: "
    return "UNAVAILABLE: "


@pytest.mark.slow
@pytest.mark.parametrize("method", REQUESTS)
async def test_a_node_is_who_its_certificate_says(method: str, certificate_folders: CertificateFolders) -> None:
    inbox = Mailbox()
    inbox.admits_strangers = True
    one = make_transport(2, inbox, tls=certificate_folders.required[2])
    one.set_forwarded_request_handler(answer_nothing)
    outcomes: dict[str, str] = {}
    async with running(one):
        for caller, issued in CALLERS.items():
            key, certificate = (None, None) if issued is None else (issued.key, issued.certificate)
            credentials = grpc.ssl_channel_credentials(OURS.pem.certificate, key, certificate)
            outcomes[caller] = await call(get_address(one), method, credentials)
        outcomes["plain text"] = await call(get_address(one), method, None)

    assert {caller: outcome[: len(expected(caller, method))] for caller, outcome in outcomes.items()} == {
        caller: expected(caller, method) for caller in outcomes
    }
    assert [caller for caller, outcome in outcomes.items() if not outcome] == [
        caller for caller in outcomes if not expected(caller, method)
    ]


async def test_every_method_has_a_case(monkeypatch: pytest.MonkeyPatch) -> None:
    served: set[str] = set()

    class Noted(GrpcServer):
        def __init__(
            self, streams: Mapping[str, StreamHandler], unary_handlers: Mapping[str, UnaryHandler], tls: NodeTls | None
        ) -> None:
            served.update(streams, unary_handlers)
            super().__init__(streams, unary_handlers, tls)

    monkeypatch.setattr(transport, "GrpcServer", Noted)
    async with running(make_transport(1, Mailbox())):
        assert served == set(REQUESTS)


async def answer_nothing(_: bytes) -> bytes:
    return b""


async def test_the_reason_names_both_nodes(certificate_folders: CertificateFolders) -> None:
    one = make_transport(2, Mailbox(), tls=certificate_folders.required[2])
    issued = CALLERS["node 3"]
    assert issued is not None
    async with running(one):
        credentials = grpc.ssl_channel_credentials(OURS.pem.certificate, issued.key, issued.certificate)
        error_text = await call(get_address(one), "Messages", credentials)

    assert error_text.endswith("node 2 refuses: node 1 shows a certificate for node 3")
    assert one.refusal_counts == {RefusalReason.WRONG_CERTIFICATE: 1}


async def test_dialer_accepts_only_the_certificate_of_the_expected_node(
    certificate_folders: CertificateFolders,
) -> None:
    mailbox = Mailbox()
    first, third = (
        make_transport(1, Mailbox(), tls=certificate_folders.required[1]),
        make_transport(3, mailbox, tls=certificate_folders.required[3]),
    )
    async with running(first, third):
        first.add_peer(2, get_address(third))
        await until(lambda: bool(first.status()[2].last_error))

        with pytest.raises(StreamError, match="Hostname Verification"):
            await first.request_introduction(2, get_address(third), 5)
    assert "Hostname Verification" in first.status()[2].last_error
    assert mailbox.greetings == []


# Changing over.


@pytest.mark.slow
@pytest.mark.parametrize(("first_has", "is_plain"), [("nothing", True), ("both", False), ("required", False)])
async def test_node_migrating_to_tls_talks_to_plaintext_and_tls_nodes(
    first_has: str, certificate_folders: CertificateFolders, *, is_plain: bool
) -> None:
    inboxes = Mailbox(), Mailbox()
    first_tls = {"nothing": None, "both": certificate_folders.both[1], "required": certificate_folders.required[1]}[
        first_has
    ]
    first = make_transport(1, inboxes[0], tls=first_tls)
    second = make_transport(2, inboxes[1], tls=certificate_folders.both[2])
    async with running(first, second):
        connect_peers(first, 1, second, 2)

        await exchange(first, second, inboxes[1], 7)
        second.send([vote(1, 8, sender=2)])
        await inboxes[0].until_received(1)

        assert second.plaintext_peers == ({1} if is_plain else set())
        assert (await first.request_introduction(2, get_address(second), 5)).node_id == 2


async def test_four_mebibyte_entry_passes_during_the_tls_migration(certificate_folders: CertificateFolders) -> None:
    inbox = Mailbox()
    first, second = make_transport(1, Mailbox()), make_transport(2, inbox, tls=certificate_folders.both[2])
    async with running(first, second):
        connect_peers(first, 1, second, 2)
        await exchange(first, second, inbox, 1)
        big = append(2, 1, 4 * 1024 * 1024)

        first.send([big])

        await inbox.until_received(2)
    assert inbox.messages[1] == big


async def test_port_in_use_is_an_error_during_the_tls_migration(certificate_folders: CertificateFolders) -> None:
    first = make_transport(1, Mailbox(), tls=certificate_folders.both[1])
    async with running(first):
        second = make_transport(2, Mailbox(), tls=certificate_folders.both[2], port=first.port)

        with pytest.raises(ConfigError, match=f"cannot listen at {HOST}:{first.port}: .*in use"):
            await second.run()


# Renewing.


@pytest.mark.slow
async def test_another_authority_takes_over_without_a_restart(certificate_folders: CertificateFolders) -> None:
    """First all trust both, then all get certificates of the new one, then nobody trusts the old one."""
    inbox = Mailbox()
    first = make_transport(1, Mailbox(), tls=certificate_folders.required[1], options=PeerOptions(backoff_max_s=0.01))
    second = make_transport(2, inbox, tls=certificate_folders.required[2])
    both = OURS.pem.certificate + OTHER.pem.certificate
    old = {node_id: issue_certificate(OURS, node_host_name(node_id)) for node_id in (1, 2)}
    new = {node_id: issue_certificate(OTHER, node_host_name(node_id)) for node_id in (1, 2)}
    steps = [
        *((node_id, old[node_id], both) for node_id in (1, 2)),
        *((node_id, new[node_id], both) for node_id in (1, 2)),
        *((node_id, new[node_id], OTHER.pem.certificate) for node_id in (1, 2)),
    ]
    async with running(first, second):
        connect_peers(first, 1, second, 2)
        await exchange(first, second, inbox, 0)
        for number, (node_id, issued, trusted) in enumerate(steps, start=1):
            await asyncio.to_thread(write_node_certificates, certificate_folders[node_id], issued, trusted)
            await asyncio.to_thread(certificate_folders.required[node_id].certificate.reload_if_changed)
            streams = first.status()[2].streams, second.status()[1].streams
            first.reconnect_peers()
            second.reconnect_peers()
            await until(lambda: first.status()[2].streams > streams[0] and second.status()[1].streams > streams[1])  # noqa: B023

            await exchange(first, second, inbox, number)

        credentials = grpc.ssl_channel_credentials(OTHER.pem.certificate, old[1].key, old[1].certificate)
        assert (await call(get_address(second), "Introduce", credentials)).startswith("UNAVAILABLE: ")


async def test_a_certificate_is_handed_to_grpc_once(
    certificate_folders: CertificateFolders, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each time, gRPC frees the one before, which other connections may be reading: now and then that ended the process."""
    handed: list[object] = []
    configuration = grpc.ssl_server_certificate_configuration

    def noted(pairs: Any, roots: bytes) -> grpc.ServerCertificateConfiguration:
        handed.append(pairs)
        return configuration(pairs, roots)

    monkeypatch.setattr(grpc, "ssl_server_certificate_configuration", noted)
    first, second = (
        make_transport(node_id, Mailbox(), tls=certificate_folders.required[node_id]) for node_id in (1, 2)
    )
    async with running(first, second):
        handed.clear()
        for _ in range(3):
            await first.request_introduction(2, get_address(second), 30)
        assert handed == []

        renewed = issue_certificate(OURS, node_host_name(2))
        await asyncio.to_thread(write_node_certificates, certificate_folders[2], renewed, OURS.pem.certificate)
        await asyncio.to_thread(certificate_folders.required[2].certificate.reload_if_changed)
        for _ in range(3):
            await first.request_introduction(2, get_address(second), 30)
        assert handed == [[(renewed.key, renewed.certificate)]]


async def test_no_connection_fails_while_files_are_exchanged(certificate_folders: CertificateFolders) -> None:
    first, second = (
        make_transport(node_id, Mailbox(), tls=certificate_folders.required[node_id]) for node_id in (1, 2)
    )
    others = {node_id: [issue_certificate(OURS, node_host_name(node_id)) for _ in range(2)] for node_id in (1, 2)}

    def exchange_files() -> None:
        """Leave the files as a copy that is under way does, and look at them each time."""
        for turn in range(6):
            for node_id in (1, 2):
                issued, folder, certificate = (
                    others[node_id][turn % 2],
                    certificate_folders[node_id],
                    certificate_folders.required[node_id].certificate,
                )
                for name, data in ((CERTIFICATE_FILE, issued.certificate), (KEY_FILE, issued.key)):
                    for part in (data[:100], data):
                        (folder / name).write_bytes(part)
                        certificate.reload_if_changed()
                assert certificate.reload_error == ""

    async with running(first, second):
        exchanged = asyncio.get_running_loop().create_task(asyncio.to_thread(exchange_files))
        count = 0
        while not exchanged.done() or count < 2:
            assert (await first.request_introduction(2, get_address(second), 30)).node_id == 2
            count += 1
        await exchanged


@pytest.mark.parametrize(
    ("authority", "issued", "problem"),
    [
        (
            OURS,
            issue_certificate(OURS, node_host_name(3)),
            "is for node-3.engram, and this node needs one for node-1.engram",
        ),
        (OTHER, issue_certificate(OURS, node_host_name(1)), "was issued by another authority"),
    ],
)
def test_files_of_another_node_or_authority_are_refused_at_the_start(
    authority: CertificateAuthority, issued: PemKeyPair, problem: str, tmp_path: Path
) -> None:
    write_node_certificates(tmp_path, issued, authority.pem.certificate)

    with pytest.raises(ConfigError, match=problem):
        NodeTls(tmp_path, 1, accepts_plaintext=False)
