"""An address is `host:port`, and comes back as it was written."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.util.addresses import Address, parse_address


@pytest.mark.parametrize(
    ("value", "host", "port"),
    [("localhost:80", "localhost", 80), ("[::1]:0", "::1", 0), ("10.0.0.1:65535", "10.0.0.1", 65535)],
)
def test_host_names_ipv4_and_ipv6_are_parsed(value: str, host: str, port: int) -> None:
    assert parse_address(value) == Address(host, port)
    assert str(parse_address(value)) == value


@pytest.mark.parametrize(
    "value", ["", "3000", ":3000", "host", "host:", "host:65536", "host:-1", "::1:80", "a b:1", "[]:1", "h:٣"]
)
def test_invalid_addresses_are_refused(value: str) -> None:
    with pytest.raises(ValueError, match="it"):
        parse_address(value)


@pytest.mark.slow
@given(st.text())
def test_no_text_breaks_the_parser(value: str) -> None:
    try:
        address = parse_address(value)
    except ValueError:
        return

    assert parse_address(str(address)) == address
