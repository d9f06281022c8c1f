"""The `sitecustomize` of the environment under Wine.

If two threads send on one non-blocking socket at once, Wine 8 can refuse one of them. asyncio then misses a wake-up, and a command without
timers waits for ever. So the wake-ups take turns. asyncio is not imported here, as that would delay each hook.
"""

import _socket
import _thread
import socket

_lock = _thread.RLock()


def _send(self, data, *flags):
    if data != b"\0":
        return _socket.socket.send(self, data, *flags)
    with _lock:
        return _socket.socket.send(self, data, *flags)


socket.socket.send = _send
