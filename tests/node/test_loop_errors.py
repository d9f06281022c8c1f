"""Errors that nobody waits for, as the loop of a node tells them."""

import asyncio
import logging
from typing import cast

import pytest
import uvloop

from engram.node import event_loop

FATAL = "Fatal error on SSL protocol"


async def of_closed() -> RuntimeError:
    """Return what uvloop says of a write to a connection that is closed."""
    server = await asyncio.start_server(lambda _reader, writer: writer.close(), "127.0.0.1", 0)
    _, writer = await asyncio.open_connection(*server.sockets[0].getsockname())
    transport = cast("asyncio.Transport", writer.transport)  # the writer's type is a part of it
    transport.abort()
    await asyncio.sleep(0)
    server.close()
    try:
        transport.pause_reading()
        transport.write(b"farewell")
    except RuntimeError as error:
        return error
    raise AssertionError("it can be written to")


def test_late_tls_shutdown_is_not_logged_as_an_error(caplog: pytest.LogCaptureFixture) -> None:
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        closed = runner.run(of_closed())
        for message, error in ((FATAL, closed), (FATAL, RuntimeError("a bug")), ("a task failed", closed)):
            event_loop.log_loop_error(runner.get_loop(), {"message": message, "exception": error})

    errors = [record.getMessage().splitlines()[0] for record in caplog.records if record.levelno >= logging.ERROR]
    assert errors == [FATAL, "a task failed"]
