"""A cluster changes over from plain text to TLS, node by node, and goes on deciding."""

import asyncio
from pathlib import Path

import pytest

from engram.tls.nodes import NodeTls, node_host_name
from tests.certificates import issue_certificate, new_authority, write_node_certificates
from tests.log.clusters import Node, Nodes, formed


async def restart(cluster: Nodes, node: Node, tls: NodeTls) -> None:
    """Restart a node with other settings; the rest has to take entries meanwhile."""
    await node.stop()
    leader = await cluster.until_led()
    await leader.commit(b"without node %d" % node.id)
    node.tls = tls
    await node.start()
    await cluster.until_led()
    await cluster.until_equal()


@pytest.mark.slow
async def test_running_cluster_migrates_to_tls_in_two_rounds_of_restarts(tmp_path: Path) -> None:
    authority = new_authority()

    def certified(node: Node, *, takes_plain: bool) -> NodeTls:
        write_node_certificates(
            tmp_path / str(node.id), issue_certificate(authority, node_host_name(node.id)), authority.pem.certificate
        )
        return NodeTls(tmp_path / str(node.id), node.id, accepts_plaintext=takes_plain)

    async with formed(tmp_path) as cluster:
        all_nodes = cluster.running
        for takes_plain in (True, False):
            for node in all_nodes:
                tls = await asyncio.to_thread(certified, node, takes_plain=takes_plain)
                await restart(cluster, node, tls)

            assert [node.cluster.plaintext_peers for node in all_nodes] == [set(), set(), set()]
        for node in all_nodes:
            assert await node.payloads() == [b"without node %d" % number for number in (1, 2, 3)] * 2
