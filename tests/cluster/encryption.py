"""A cluster that talks in plain text changes over to TLS, and then to another authority, while clients write."""

import asyncio
import signal
from pathlib import Path

from engram.tls.nodes import node_host_name
from engram.tls.x509 import CertificateAuthority
from tests.certificates import issue, new_authority, write_node
from tests.cluster.faults import restart_one_by_one
from tests.cluster.scene import Scene
from tests.cluster.waiting import wait_until

TAKEN = "a new certificate is in use"
NOTICE_S_MAX = 30.0


async def change_over(scene: Scene) -> None:
    """Restart all nodes one by one, twice; then exchange their certificates and their authority without a restart."""
    cluster, first, second = scene.cluster, new_authority(), new_authority()
    for node_id in cluster.ports:
        await _give(scene, node_id, first, first.pem.certificate)
    for mode in ("both", "required"):
        for node_id in cluster.ports:
            cluster.settings[node_id] = {"RAFT_TLS": mode, "RAFT_TLS_DIR": str(_place(scene, node_id))}
        await restart_one_by_one(scene)
    trusted = first.pem.certificate + second.pem.certificate
    for signing, roots in ((first, trusted), (second, trusted), (second, second.pem.certificate)):
        for node_id in cluster.ports:
            await _renew(scene, node_id, signing, roots)
        await _connect_anew(scene)


async def _connect_anew(scene: Scene) -> None:
    """Restart the leader, so that there are connections which the new certificates were needed for."""
    leader = await scene.leader_amid_writes()
    fault = scene.begin(leader)
    await scene.cluster.nodes[leader].kill_now()
    first_write_ms = await scene.first_write(fault)
    await scene.write_on()
    await scene.bring_back(leader)
    scene.end(fault, first_write_ms)


async def _renew(scene: Scene, node_id: int, authority: CertificateAuthority, roots: bytes) -> None:
    node = scene.cluster.nodes[node_id]
    before = node.log.count(TAKEN)
    await _give(scene, node_id, authority, roots)
    node.signal(signal.SIGHUP)

    async def is_taken() -> bool:
        return node.log.count(TAKEN) > before

    await wait_until(is_taken, f"node {node_id} has taken its new certificate", within_s=NOTICE_S_MAX)


async def _give(scene: Scene, node_id: int, authority: CertificateAuthority, roots: bytes) -> None:
    issued = issue(authority, node_host_name(node_id))
    await asyncio.to_thread(write_node, _place(scene, node_id), issued, roots)


def _place(scene: Scene, node_id: int) -> Path:
    return scene.cluster.nodes[node_id].data.parent / "tls"
