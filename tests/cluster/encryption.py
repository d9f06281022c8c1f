"""Drill: migrate a plain-text cluster to TLS, and then to another certificate authority, while clients write."""

import asyncio
import signal
from pathlib import Path

from engram.tls.nodes import node_host_name
from engram.tls.x509 import CertificateAuthority
from tests.certificates import issue_certificate, new_authority, write_node_certificates
from tests.cluster.context import DrillContext
from tests.cluster.faults import restart_one_by_one
from tests.cluster.waiting import wait_until

RELOAD_LOG_MESSAGE = "a new certificate is in use"
RELOAD_S_MAX = 30.0


async def migrate_to_tls(context: DrillContext) -> None:
    """Do two rolling restarts, then replace the nodes' certificates and their authority without a restart."""
    cluster, first, second = context.cluster, new_authority(), new_authority()
    for node_id in cluster.ports:
        await _install_certificate(context, node_id, first, first.pem.certificate)
    for mode in ("both", "required"):
        for node_id in cluster.ports:
            cluster.settings[node_id] = {"RAFT_TLS": mode, "RAFT_TLS_DIR": str(_tls_folder(context, node_id))}
        await restart_one_by_one(context)
    trusted = first.pem.certificate + second.pem.certificate
    for signing, roots in ((first, trusted), (second, trusted), (second, second.pem.certificate)):
        for node_id in cluster.ports:
            await _renew_certificate(context, node_id, signing, roots)
        await _force_new_connections(context)


async def _force_new_connections(context: DrillContext) -> None:
    """Restart the leader to force new connections, which need the new certificates."""
    leader = await context.find_active_leader()
    fault = context.begin_fault(leader)
    await context.cluster.nodes[leader].kill_now()
    first_write_ms = await context.measure_first_write_ms(fault)
    await context.let_clients_write()
    await context.restart_nodes(leader)
    context.end_fault(fault, first_write_ms)


async def _renew_certificate(
    context: DrillContext, node_id: int, authority: CertificateAuthority, roots: bytes
) -> None:
    node = context.cluster.nodes[node_id]
    before = node.log.count(RELOAD_LOG_MESSAGE)
    await _install_certificate(context, node_id, authority, roots)
    node.signal(signal.SIGHUP)

    async def is_reloaded() -> bool:
        return node.log.count(RELOAD_LOG_MESSAGE) > before

    await wait_until(is_reloaded, f"node {node_id} has taken its new certificate", within_s=RELOAD_S_MAX)


async def _install_certificate(
    context: DrillContext, node_id: int, authority: CertificateAuthority, roots: bytes
) -> None:
    issued = issue_certificate(authority, node_host_name(node_id))
    await asyncio.to_thread(write_node_certificates, _tls_folder(context, node_id), issued, roots)


def _tls_folder(context: DrillContext, node_id: int) -> Path:
    return context.cluster.nodes[node_id].data.parent / "tls"
