"""A proxy that makes a node answer like one from before files and guesses."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx2


def find_refusal(path: str, body: dict[str, object]) -> tuple[int, str, str] | None:
    if path.startswith("/files") or path.endswith("/look_up"):
        return 404, "not_found", "there is nothing at /files"
    for name in ("recall", "max_matches"):
        if f"{name}=" in path:
            return 400, "unknown_parameter", f"query parameter '{name}' is unknown; it takes query, max_tokens"
        if name in body:
            return 400, "invalid_value", f"{name} is unknown; it takes query, max_tokens"
    if "files" in body:
        return 400, "invalid_value", "files is unknown; it takes query, max_tokens"
    if "files" in (body.get("kinds") or ()):
        return 400, "invalid_value", 'kinds[4] is "files"; it takes "facts", "messages", "notes" or "statements"'
    return None


@contextmanager
def serve_as_older_node(url: str) -> Iterator[str]:
    class Handler(BaseHTTPRequestHandler):
        def forward(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            if refusal := find_refusal(self.path, json.loads(body or "{}")):
                problem = dict(zip(("status", "code", "detail"), refusal, strict=True))
                response = httpx2.Response(refusal[0], json={"type": "", "title": "", "request_id": "", **problem})
            else:
                headers = {"Content-Type": "application/json", "Accept-Encoding": "identity"}
                response = httpx2.request(
                    self.command, url + self.path, content=body, headers=headers, trust_env=False, verify=False
                )
            self.send_response_only(response.status_code)
            for name, value in response.headers.items():
                self.send_header(name, value)
            self.send_header("Connection", "close")
            self.end_headers()
            self.wfile.write(response.content)

        do_GET = do_POST = do_PUT = do_DELETE = forward  # noqa: N815 - the base class's names

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
