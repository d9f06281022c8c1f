"""The servers that a quality benchmark starts for itself; they end with it, also when it is killed."""

import argparse
import ctypes
import os
import signal
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from urllib.parse import urlsplit

from benchmarks.quality.client import MemoryClient, ServerError
from benchmarks.quality.options import LOCAL_DIMENSION, default_embed_command

STOP_S_MAX = 30.0
POLL_S = 0.05
PR_SET_PDEATHSIG = 1

LOG_TAIL_CHARACTERS = 2000
"""Length of the end of a server's output that is shown if it does not start."""


@contextmanager
def connect_to_server(
    options: argparse.Namespace, node_settings: Mapping[str, str] | None = None
) -> Iterator[MemoryClient]:
    """Yield a client of the server, once that is healthy; start and stop the servers that the options name.

    Raises:
        RefusedError: The server cannot be reached or does not start, or its address is in use already.
    """
    for name in ("embedder", "reranker"):
        if getattr(options, name) and not options.start_engram:
            raise ServerError(f"--{name} is for a node that is started: add --start-engram")
    with ExitStack() as stack:
        environ = dict(node_settings or {})
        if options.start_local_embed_server:
            environ |= stack.enter_context(_run_embed_server(options))
        started = stack.enter_context(_run_engram(options, environ)) if options.start_engram else None
        client = MemoryClient(options.engram_url, options.timeout_secs)
        stack.callback(client.close)
        if started is None:
            client.wait_until_healthy(options.health_timeout_secs)
        yield client


@contextmanager
def _run_engram(options: argparse.Namespace, environ: Mapping[str, str]) -> Iterator[subprocess.Popen[bytes]]:
    address = urlsplit(options.engram_url)
    with tempfile.TemporaryDirectory(prefix="engram-quality-") as folder:
        settings = {
            "ENGRAM_BIND_ADDR": f"{address.hostname}:{address.port or 80}",
            # As a temporary folder it gets no recall model, whose progress would change the contexts during a run.
            **dict.fromkeys(("ENGRAM_DATA_DIR", "TEMPORARY_ENGRAM_FOLDER"), str(Path(folder) / "data")),
            **({} if options.embedder is None else {"EMBEDDER": options.embedder}),
            **({"RERANKER": options.reranker} if options.reranker else {}),
            **({} if options.lance_db_path is None else {"LANCE_DB_PATH": options.lance_db_path}),
            **(
                {} if options.embedding_dimension is None else {"EMBEDDING_DIMENSION": str(options.embedding_dimension)}
            ),
            **environ,
        }
        health = f"{options.engram_url}/health"
        with _run_server_process(
            options.engram_command,
            cwd=options.engram_cwd or Path(folder),
            environ=settings,
            health=health,
            timeout_s=options.health_timeout_secs,
            log=options.output_dir / "engram.log",
        ) as process:
            _wait_until_healthy(f"{options.engram_url}/ready", process, options.health_timeout_secs)
            yield process


@contextmanager
def _run_embed_server(options: argparse.Namespace) -> Iterator[Mapping[str, str]]:
    """Run the embedding server; yield the settings with which a node uses it."""
    base_url = options.local_embed_base_url
    dimension = options.embedding_dimension or LOCAL_DIMENSION
    with _run_server_process(
        options.local_embed_command or default_embed_command(base_url, dimension),
        cwd=options.local_embed_cwd or Path.cwd(),
        environ={},
        health=options.local_embed_health_url or f"{base_url}/health",
        timeout_s=options.health_timeout_secs,
        log=options.output_dir / "local-embed-server.log",
    ):
        yield {
            "EMBEDDER": options.embedder or "openai",
            "OPENAI_BASE_URL": base_url,
            "OPENAI_API_KEY": "local",
            "EMBEDDING_MODEL": "local",
            "EMBEDDING_DIMENSION": str(dimension),
        }


@contextmanager
def _run_server_process(
    command: Sequence[str], *, cwd: Path, environ: Mapping[str, str], health: str, timeout_s: float, log: Path
) -> Iterator[subprocess.Popen[bytes]]:
    if _is_responding(health):
        raise ServerError(f"something answers at {health} already: stop it, or do not start another")
    if not cwd.is_dir():
        raise ServerError(f"{command[0]} cannot be started in {cwd}: it is no folder")
    with log.open("wb") as log_file:
        try:
            process = subprocess.Popen(
                command,
                cwd=cwd,
                env={**os.environ, "OPENBLAS_NUM_THREADS": "1", **environ},
                stdin=subprocess.DEVNULL,
                stdout=log_file,
                stderr=subprocess.STDOUT,
                start_new_session=True,  # Ctrl-C must not end a node that waits for a paid call
                preexec_fn=_end_with_parent,  # noqa: PLW1509 - no thread of ours runs yet
            )
        except OSError as error:
            raise ServerError(f"{command[0]} cannot be started: {error.strerror}") from None
        try:
            _wait_until_healthy(health, process, timeout_s)
            yield process
        except ServerError as error:
            if process.poll() is None:
                raise
            log_tail = log.read_text(errors="replace")[-LOG_TAIL_CHARACTERS:]
            raise ServerError(f"{error}\n{log_tail}") from None
        finally:
            _stop_process(process)


def _wait_until_healthy(url: str, process: subprocess.Popen[bytes], timeout_s: float) -> None:
    until_s = time.perf_counter() + timeout_s
    while not _is_responding(url):
        if process.poll() is not None:
            raise ServerError(f"the server for {url} ended with exit code {process.returncode}")
        if time.perf_counter() > until_s:
            raise ServerError(f"{url} is not healthy after {timeout_s:g} s")
        time.sleep(POLL_S)


def _is_responding(url: str) -> bool:
    try:
        with urllib.request.urlopen(url, timeout=5) as response:
            return bool(response.status == 200)  # noqa: PLR2004 - HTTP's OK
    except urllib.error.HTTPError as error:
        return error.code == 404  # noqa: PLR2004 - a server of another kind, which does not know the path
    except OSError:
        return False


def _stop_process(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    try:
        process.wait(STOP_S_MAX)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()


def _end_with_parent() -> None:
    """Ask the kernel to end this process when its parent dies in whatever way."""
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGTERM)
