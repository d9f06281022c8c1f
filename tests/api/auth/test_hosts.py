import string
from ipaddress import IPv4Address, IPv6Address

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.api.auth.hosts import PRIVATE_ENDINGS, Hosts, names_of_machine, own_names, split_authority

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
def test_a_name_that_no_foreign_page_can_have_is_known(authority: str) -> None:
    assert Hosts().know(authority)


@pytest.mark.parametrize("authority", FOREIGN)
def test_a_name_that_anybody_can_register_is_not(authority: str) -> None:
    assert not Hosts(["memory.example.org", ".example.net"]).know(authority)


@given(name=names, top=st.sampled_from(["com", "dev", "io", "xn--p1ai", "example"]), port=st.integers(0, 65535))
def test_a_public_name_counts_once_it_is_named(name: str, top: str, port: int) -> None:
    host = f"{name}.{top}"

    assert not Hosts().know(f"{host}:{port}")
    assert not Hosts([f"x{host}", f"{host}.org", f".{host}"]).know(host)
    assert Hosts([host]).know(f"{host.upper()}.:{port}")
    assert Hosts([f".{top}"]).know(host)
    assert Hosts(members=lambda: [f"{host}:3000"]).know(host)


@given(name=names, ending=st.sampled_from(PRIVATE_ENDINGS))
def test_private_endings_end_a_name_and_no_part_of_it(name: str, ending: str) -> None:
    assert Hosts().know(f"{name}.{ending}")
    assert not Hosts().know(f"{name}.{ending}.com")
    assert not Hosts().know(f"{name}.x-{ending.replace('.', '-')}")


@given(st.ip_addresses(), st.integers(0, 65535))
def test_every_address_is_known(address: IPv4Address | IPv6Address, port: int) -> None:
    host = f"[{address}]" if address.version == 6 else str(address)

    assert Hosts().know(host)
    assert Hosts().know(f"{host}:{port}")
    assert split_authority(f"{host}:{port}") == (str(address), str(port))


@given(st.text())
def test_no_text_is_too_odd(text: str) -> None:
    Hosts().know(text)


def test_the_members_of_a_cluster_are_asked_for_as_they_are_now() -> None:
    members: list[str] = []
    hosts = Hosts(members=lambda: members)

    assert not hosts.know("node-4.example:3000")
    members.append("node-4.example:3000")
    assert hosts.know("node-4.example:3000")


def test_a_machine_has_names_in_its_own_network() -> None:
    hosts = Hosts(names_of_machine("engram-0", KUBERNETES) | names_of_machine("Box.example", ""))

    service = ["engram.memory", "engram-0.engram.memory:3000"]
    assert all(map(hosts.know, [*service, "wiki.corp.example", "box.example"]))
    assert not any(map(hosts.know, ["evil.memory", "corp.example.com", "evil.example"]))


def test_of_several_search_lists_the_last_counts() -> None:
    assert names_of_machine("box", "domain a.example\n  search b.example.  lan\n#search c.example\n") == {
        "box",
        ".b.example",
    }


def test_this_machine_has_a_name() -> None:
    assert own_names()
