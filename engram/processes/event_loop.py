"""The event loop of every process: uvloop, or on Windows asyncio's own, with two of its faults corrected."""

import asyncio
import socket
import sys
from typing import Any, Final

if sys.platform == "win32":
    ACCEPT_RETRY_S: Final = 0.001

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
                await asyncio.sleep(ACCEPT_RETRY_S)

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
    import uvloop

    def new_event_loop() -> asyncio.AbstractEventLoop:
        """Return a new event loop."""
        return uvloop.new_event_loop()
