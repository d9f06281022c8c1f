"""The event loop of every process: uvloop, or on Windows asyncio's own, with two of its faults corrected."""

import asyncio
import socket
import sys
from typing import Any

if sys.platform == "win32":

    class _Proactor(asyncio.IocpProactor):
        """Keeps listening when a client resets its connection before that is accepted; asyncio would stop for good (cpython#93821)."""

        def accept(self, listener: socket.socket) -> asyncio.Future[Any]:
            return asyncio.ensure_future(self._accept_next(listener))  # noqa: TID251 - the loop takes its result

        async def _accept_next(self, listener: socket.socket) -> Any:
            while True:
                try:
                    return await super().accept(listener)
                except OSError:
                    if listener.fileno() == -1:
                        raise
                await asyncio.sleep(0.001)  # the error may last, as when no socket can be made

    class _WindowsLoop(asyncio.ProactorEventLoop):
        def default_exception_handler(self, context: dict[str, Any]) -> None:
            """Log an error, except that of asyncio's own cleanup of a connection that the client has reset."""
            is_cleanup = "_call_connection_lost" in context["message"] or "accept_coro" in repr(context.get("future"))
            if not (is_cleanup and isinstance(context.get("exception"), OSError)):
                super().default_exception_handler(context)

    def new_event_loop() -> asyncio.AbstractEventLoop:
        """Return a new event loop."""
        return _WindowsLoop(_Proactor())

else:
    from uvloop import new_event_loop as new_event_loop  # noqa: PLC0414 - for export
