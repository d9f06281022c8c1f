"""A server on a real socket that does with each request what a test says, also what no HTTP server would."""

import socket
import struct
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple, Self

WAIT_S = 30
WRITTEN = b'{"messages": [{"id": "m", "index": 1, "status": "created"}]}'


def build_response(status: str = "200 OK", body: bytes = WRITTEN, *headers: str) -> bytes:
    lines = [f"HTTP/1.1 {status}", "Engram-Index: 1", f"Content-Length: {len(body)}", *headers, "", ""]
    return "\r\n".join(lines).encode() + body


class Received(NamedTuple):
    connection_number: int
    line: str
    headers: list[tuple[str, str]]
    body: bytes


Step = bytes | Callable[[socket.socket], object]
"""A response, after which the connection stays open, or what to do with the connection."""


def send_and_close(data: bytes) -> Step:
    def step(connection: socket.socket) -> None:
        connection.sendall(data)
        connection.close()

    return step


def reset(connection: socket.socket) -> None:
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    connection.close()


class ScriptedServer:
    """Takes one step for each request; after the last it responds as a node does to a write."""

    def __init__(self, *steps: Step, host: str = "127.0.0.1", reads_bodies: bool = True) -> None:
        self.requests: list[Received] = []
        self.connections: list[socket.socket] = []
        self.ended = threading.Semaphore(0)
        """Released whenever a connection has ended."""
        self._steps = list(steps)
        self._reads_bodies = reads_bodies
        self._listener = socket.create_server((host, 0), family=socket.AF_INET6 if ":" in host else socket.AF_INET)
        self._address = self._listener.getsockname()[:2]
        self.url = f"http://{f'[{host}]' if ':' in host else host}:{self._address[1]}"
        self._is_stopping = False
        self._threads = [threading.Thread(target=self._accept, daemon=True)]

    def __enter__(self) -> Self:
        self._threads[0].start()
        return self

    def __exit__(self, *_: object) -> None:
        self._is_stopping = True
        with socket.create_connection(self._address):  # wakes `accept`
            self._threads[0].join(WAIT_S)
        self._listener.close()
        self.drop_connections()
        for thread in self._threads:
            thread.join(WAIT_S)

    @property
    def connection_numbers(self) -> list[int]:
        return [each.connection_number for each in self.requests]

    def drop_connections(self) -> None:
        for connection in self.connections:
            with suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def _accept(self) -> None:
        while not self._is_stopping:
            connection, _ = self._listener.accept()
            self._threads.append(
                threading.Thread(target=self._serve, args=(connection, len(self.connections)), daemon=True)
            )
            self.connections.append(connection)
            self._threads[-1].start()

    def _serve(self, connection: socket.socket, number: int) -> None:
        with connection, suppress(OSError):
            while self._receive(connection, number):
                step = self._steps.pop(0) if self._steps else build_response()
                if isinstance(step, bytes):
                    connection.sendall(step)
                else:
                    step(connection)
        self.ended.release()

    def _receive(self, connection: socket.socket, number: int) -> bool:
        with connection.makefile("rb") as reader:
            lines = list(iter(lambda: reader.readline().decode("latin-1").rstrip(), ""))
            if lines:
                headers = [(name, value) for name, _, value in (line.partition(": ") for line in lines[1:])]
                body = reader.read(int(dict(headers).get("Content-Length", 0))) if self._reads_bodies else b""
                self.requests.append(Received(number, lines[0], headers, body))
        return bool(lines)
