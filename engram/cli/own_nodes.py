"""Tells the nodes that a command's settings describe from others, which must never get the operator key of those settings."""

from urllib.parse import urlsplit

from engram.settings.config import Config
from engram.util.addresses import is_loopback, parse_address


def is_own_node(url: str, config: Config) -> bool:
    """Return whether `url` is on this machine, or on a host that the settings name for the node or another member.

    Ports are not compared, since the settings need not have those of the other members.
    """
    host = urlsplit(url).hostname or ""
    addresses = [config.http_address, config.raft_address, *config.http_peers.values(), *config.peers.values()]
    hosts = {config.bind_host, *config.hosts, *(parse_address(address).host for address in addresses if address)}
    if config.tls_bind is not None:
        hosts.add(config.tls_bind.host)
    return is_loopback(host) or host in {each.lower() for each in hosts}
