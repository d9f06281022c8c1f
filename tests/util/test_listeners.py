import errno
import os
import socket

import pytest

from engram.util.listeners import create_listeners
from tests.ipv6 import NO_IPV6, has_ipv6_loopback

needs_ipv6 = pytest.mark.skipif(not has_ipv6_loopback(), reason=NO_IPV6)


def list_addresses(host: str, port: int = 0) -> list[tuple[str, int]]:
    listeners = create_listeners(host, port)
    addresses = sorted(listener.getsockname()[:2] for listener in listeners)
    for listener in listeners:
        listener.close()
    return addresses


@pytest.fixture(params=[errno.EAFNOSUPPORT, errno.EADDRNOTAVAIL])
def without_ipv6(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Answer as a kernel without IPv6 does, or one that has it switched off."""
    create_server = socket.create_server

    def create_only_ipv4(address, *, family, backlog):
        if family == socket.AF_INET6:
            raise OSError(request.param, os.strerror(request.param))
        return create_server(address, family=family, backlog=backlog)

    monkeypatch.setattr(socket, "create_server", create_only_ipv4)


@needs_ipv6
def test_the_wildcard_of_ipv6_takes_one_port_in_both_families() -> None:
    (first_host, first_port), (second_host, second_port) = list_addresses("::")

    assert (first_host, second_host, first_port) == ("0.0.0.0", "::", second_port)


def test_the_wildcard_of_ipv4_does_not_open_ipv6() -> None:
    assert [host for host, _ in list_addresses("0.0.0.0")] == ["0.0.0.0"]


@pytest.mark.usefixtures("without_ipv6")
def test_a_machine_without_ipv6_listens_on_ipv4() -> None:
    assert [host for host, _ in list_addresses("::")] == ["0.0.0.0"]


@pytest.mark.usefixtures("without_ipv6")
def test_an_address_that_the_machine_lacks_is_an_error() -> None:
    with pytest.raises(OSError, match=r"(?i)address"):
        list_addresses("::1")


@needs_ipv6
@pytest.mark.linux("other systems let a wildcard share its port with one address")
def test_a_port_that_is_taken_in_one_family_is_an_error_and_stays_free_in_the_other(free_port: int) -> None:
    with socket.create_server(("::1", free_port), family=socket.AF_INET6):
        with pytest.raises(OSError, match="already in use"):
            list_addresses("::", free_port)

        assert list_addresses("0.0.0.0", free_port) == [("0.0.0.0", free_port)]
