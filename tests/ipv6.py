"""Whether tests can use IPv6 on this machine."""

import socket
from contextlib import suppress

NO_IPV6 = "NOT CHECKED: this machine has no ::1; try: sysctl net.ipv6.conf.lo.disable_ipv6=0"


def has_ipv6_loopback() -> bool:
    with suppress(OSError), socket.create_server(("::1", 0), family=socket.AF_INET6):
        return True
    return False
