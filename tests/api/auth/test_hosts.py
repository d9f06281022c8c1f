import string
from ipaddress import IPv4Address, IPv6Address

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.api.auth.hosts import PRIVATE_SUFFIXES, HostAllowlist, derive_host_names, local_host_names, split_authority

KUBERNETES = "search memory.svc.cluster.local svc.cluster.local cluster.local corp.example\noptions ndots:5\n"

OWN = [
    "",
    "localhost:3000",
    "LOCALHOST.",
    "127.0.0.1:3000",
    "127.1",
    "8.8.8.8",
    "[::1]:3000",
    "[fe80::1%25eth0]",
    "engram",
    "engram_upstream",
    "engram.project_default:3000",
    "app.localhost",
    "box.local:80",
    "host.docker.internal:3000",
    "engram.memory.svc.cluster.local",
    "engram.memory.svc",
    "nas.lan",
    "nas.home.arpa",
]
FOREIGN = [
    "rebound.example",
    "Rebound.Example.:3000",
    "127.0.0.1.nip.io",
    "localhost.example.com:3000",
    "notlocal.example",
    "evil.example:80:80",
    "evil.example\\localhost",
    "localhost@evil.example",
    "[evil.example]",
    "evilhome.arpa",
    "::1.example",
]

labels = st.text(string.ascii_lowercase + string.digits + "-", min_size=1, max_size=12)
names = st.lists(labels, min_size=1, max_size=3).map(".".join)


@pytest.mark.parametrize("authority", OWN)
def test_a_host_name_that_no_foreign_page_can_have_is_allowed(authority: str) -> None:
    assert HostAllowlist().allows(authority)


@pytest.mark.parametrize("authority", FOREIGN)
def test_a_publicly_registrable_host_name_is_not_allowed(authority: str) -> None:
    assert not HostAllowlist(["memory.example.org", ".example.net"]).allows(authority)


@pytest.mark.slow
@given(name=names, top=st.sampled_from(["com", "dev", "io", "xn--p1ai", "example"]), port=st.integers(0, 65535))
def test_a_public_host_name_is_allowed_once_configured(name: str, top: str, port: int) -> None:
    host = f"{name}.{top}"

    assert not HostAllowlist().allows(f"{host}:{port}")
    assert not HostAllowlist([f"x{host}", f"{host}.org", f".{host}"]).allows(host)
    assert HostAllowlist([host]).allows(f"{host.upper()}.:{port}")
    assert HostAllowlist([f".{top}"]).allows(host)
    assert HostAllowlist(members=lambda: [f"{host}:3000"]).allows(host)


@given(name=names, ending=st.sampled_from(PRIVATE_SUFFIXES))
def test_a_private_suffix_matches_only_the_end_of_a_host_name(name: str, ending: str) -> None:
    assert HostAllowlist().allows(f"{name}.{ending}")
    assert not HostAllowlist().allows(f"{name}.{ending}.com")
    assert not HostAllowlist().allows(f"{name}.x-{ending.replace('.', '-')}")


@given(st.ip_addresses(), st.integers(0, 65535))
def test_every_ip_address_is_allowed(address: IPv4Address | IPv6Address, port: int) -> None:
    host = f"[{address}]" if address.version == 6 else str(address)

    assert HostAllowlist().allows(host)
    assert HostAllowlist().allows(f"{host}:{port}")
    assert split_authority(f"{host}:{port}") == (str(address), str(port))


@pytest.mark.slow
@given(st.text())
def test_the_host_check_handles_any_text(text: str) -> None:
    HostAllowlist().allows(text)


def test_the_host_check_uses_the_current_cluster_members() -> None:
    members: list[str] = []
    hosts = HostAllowlist(members=lambda: members)

    assert not hosts.allows("node-4.example:3000")
    members.append("node-4.example:3000")
    assert hosts.allows("node-4.example:3000")


def test_a_machine_has_names_in_its_own_network() -> None:
    hosts = HostAllowlist(derive_host_names("engram-0", KUBERNETES) | derive_host_names("Box.example", ""))

    service = ["engram.memory", "engram-0.engram.memory:3000"]
    assert all(map(hosts.allows, [*service, "wiki.corp.example", "box.example"]))
    assert not any(map(hosts.allows, ["evil.memory", "corp.example.com", "evil.example"]))


def test_the_last_dns_search_list_wins() -> None:
    assert derive_host_names("box", "domain a.example\n  search b.example.  lan\n#search c.example\n") == {
        "box",
        ".b.example",
    }


def test_this_machine_has_a_name() -> None:
    assert local_host_names()
