"""Downloads files of a model into the cache of the hub's client.

That client cannot be interrupted, and some of its requests have no timeout. So it runs in a child process, which is
killed when nothing arrives any more, or when this process stops. It does not resume, so partial files are removed.

`HF_HUB_DOWNLOAD_TIMEOUT` and `HF_HUB_ETAG_TIMEOUT` can lengthen the wait, up to a day. A login that `hf auth login` has saved is not
sent for the default models.
"""

import errno
import os
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Sequence
from contextlib import suppress
from http import HTTPStatus
from pathlib import Path
from typing import Final

from engram.errors import ConfigError
from engram.processes.spawn import start_python
from engram.util import system

STALL_S: Final = 60.0
"""A download fails after so long without progress. There is no limit on the whole: a slow line is no failure."""

TIMEOUT_S_MAX: Final = 86_400
"""Caps the timeouts that the environment gives the hub's client: those of a few weeks overflow in its sockets."""

CHUNK_BYTES: Final = 256 * 1024
"""The least that counts as progress. The client's own 10 MB take a slow line more than STALL_S."""

POLL_S: Final = 0.1
REASON_CHARACTERS: Final = 300

EXIT_REFUSED: Final = 3
"""The child's exit code after a failure that another attempt would meet again."""

_TRANSIENT_CLIENT_STATUSES: Final = frozenset({HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS})
_UNWRITABLE_ERRNOS: Final = frozenset({errno.EACCES, errno.EROFS, errno.ENOTDIR})

STOP_DOWNLOADS: Final = threading.Event()
"""Set it when this process stops: its event loop waits for the threads that download."""


class DownloadError(ConfigError):
    """The hub did not provide the files."""


class HubUnavailableError(DownloadError):
    """The hub is down or out of reach, so the same settings may work later."""


class NoRoomForModelError(DownloadError):
    """The download did not start, because the disk lacks room."""


class DownloadStalledError(HubUnavailableError):
    """The hub is silent."""


class DownloadStoppedError(DownloadError):
    """STOP_DOWNLOADS was set."""


def find_cached_folder(name: str, revision: str, files: Sequence[str]) -> Path:
    """Return a model's folder in the cache, without asking the hub.

    Raises:
        DownloadError: It is not there, or is known to lack some of `files`.
    """
    folder = _locate_model(name) / "snapshots" / revision
    if all(any(path.exists() for path in folder.glob(pattern)) for pattern in files):
        return folder  # by the cache's documented layout: the client would take 14 MB in each process
    return _get_snapshot(name, revision, files, is_local=True)


def download_files(name: str, revision: str, files: Sequence[str], *, uses_login: bool) -> Path:
    """Download those of `files`, which are patterns, that a model has; return its folder. It blocks.

    The hub gets `HF_TOKEN` if that is set. Only with `uses_login` does it get a token that `hf auth login` has saved.

    Raises:
        DownloadError: It failed, and left no partial file.
    """
    from huggingface_hub import constants  # noqa: PLC0415 - takes half a second, and most nodes never need it

    if constants.HF_HUB_OFFLINE:
        return _get_snapshot(name, revision, files, is_local=False)  # for the client's explanation
    # Users raise these two for a mirror that fetches a whole file before it answers.
    download_timeout_s = min(constants.HF_HUB_DOWNLOAD_TIMEOUT, TIMEOUT_S_MAX)
    etag_timeout_s = min(constants.HF_HUB_ETAG_TIMEOUT, TIMEOUT_S_MAX)
    environ = {
        **os.environ,
        "HF_HUB_DOWNLOAD_TIMEOUT": str(download_timeout_s),
        "HF_HUB_ETAG_TIMEOUT": str(etag_timeout_s),
        "PYTHONPATH": os.pathsep.join(sys.path),
        "HF_HUB_CACHE": constants.HF_HUB_CACHE,
        "HF_ENDPOINT": constants.ENDPOINT,
        "HF_HUB_DISABLE_XET": "1",  # only with plain HTTP does a file grow by CHUNK_BYTES
    }
    if not uses_login and not os.environ.get("HF_TOKEN", "").strip():
        environ["HF_HUB_DISABLE_IMPLICIT_TOKEN"] = "1"  # noqa: S105 - a switch
    stall_s = max(STALL_S, download_timeout_s, etag_timeout_s)
    arguments = ["-P", "-m", __name__, name, revision, *files]
    try:
        with start_python(arguments, environ, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
            try:
                return _wait_for_folder(process, name, stall_s)
            finally:
                process.kill()
    except OSError as error:
        raise DownloadError(f"the download cannot start: {error}") from error
    finally:
        remove_partial_files(name)


def check_free_space(name: str, needed_bytes: int) -> None:
    """Check that the cache's disk has `needed_bytes` free, before a model is downloaded.

    Raises:
        NoRoomForModelError: It has less. The message names no path, since GET /ready shows it.
    """
    folder = _locate_model(name).absolute()
    for path in (folder, *folder.parents):  # the cache may not exist yet
        with suppress(OSError):
            if (free_bytes := shutil.disk_usage(path).free) < needed_bytes:
                raise NoRoomForModelError(
                    f"the disk of HF_HOME has {free_bytes // 10**6} MB free, but {needed_bytes // 10**6} MB are needed "
                    "for the download and for later writes"
                )
            return


def count_downloaded_bytes(name: str) -> int:
    """Return how much of a model the cache has, complete or not."""
    with suppress(OSError):  # a file is renamed when it is complete
        return sum(path.stat().st_size for path in (_locate_model(name) / "blobs").iterdir())
    return 0


def remove_partial_files(name: str) -> None:
    """Remove what interrupted downloads of a model have left, but no file that another process is downloading."""
    folder = _locate_model(name)
    # A file that is locked, or in a cache that cannot be written, is another program's to remove.
    with suppress(OSError):
        for path in list(folder.glob("blobs/*.incomplete")):
            from huggingface_hub.utils import WeakFileLock  # type: ignore[attr-defined]  # noqa: PLC0415 - as above

            etag = path.name.partition(".")[0]
            lock_path = folder.parent / ".locks" / folder.name / f"{etag}.lock"
            with suppress(OSError), WeakFileLock(lock_path, timeout=2 * POLL_S):
                path.unlink()


def _locate_model(name: str) -> Path:
    from huggingface_hub import constants  # noqa: PLC0415 - as above

    return Path(constants.HF_HUB_CACHE, f"models--{name.replace('/', '--')}")


def _wait_for_folder(process: subprocess.Popen[bytes], name: str, stall_s: float) -> Path:
    """Another node's progress with the same model counts, too: this one then waits for its lock."""
    size_bytes = count_downloaded_bytes(name)
    progressed_s = time.perf_counter()
    while process.poll() is None:
        if STOP_DOWNLOADS.wait(POLL_S):
            raise DownloadStoppedError("the download was stopped")
        if (current_bytes := count_downloaded_bytes(name)) != size_bytes:
            size_bytes = current_bytes
            progressed_s = time.perf_counter()
        elif time.perf_counter() - progressed_s > stall_s:
            raise DownloadStalledError(f"the download made no progress for {stall_s:g} s")
    output = os.fsdecode(process.communicate()[0])
    if process.returncode:
        kind = DownloadError if process.returncode == EXIT_REFUSED else HubUnavailableError
        raise kind(output or f"the download ended with exit code {process.returncode}")
    return Path(output)


def _get_snapshot(name: str, revision: str, files: Sequence[str], *, is_local: bool) -> Path:
    from huggingface_hub import snapshot_download  # noqa: PLC0415 - as above

    try:
        return Path(snapshot_download(name, revision=revision, allow_patterns=[*files], local_files_only=is_local))
    except Exception as error:  # it passes on the errors of its HTTP client and of the file system
        reason = " ".join(str(error).split())[:REASON_CHARACTERS].rstrip(".")
        raise DownloadError(reason or type(error).__name__) from error


def _is_refusal(error: BaseException) -> bool:
    """Return whether a download failed for a wrong name, token or cache folder. The client wraps the error that tells."""
    from huggingface_hub.errors import HFValidationError  # noqa: PLC0415 - as above

    status = getattr(getattr(error, "response", None), "status_code", 0)
    if HTTPStatus.BAD_REQUEST <= status < HTTPStatus.INTERNAL_SERVER_ERROR:
        return status not in _TRANSIENT_CLIENT_STATUSES
    if isinstance(error, HFValidationError):
        return True
    if isinstance(error, OSError) and error.filename and error.errno in _UNWRITABLE_ERRNOS:
        return True
    return error.__cause__ is not None and _is_refusal(error.__cause__)


def _run_child(name: str, revision: str, *files: str) -> None:
    """Download, and print the folder, or the reason of a failure."""
    system.ignore_stop_signals()
    threading.Thread(target=_exit_with_parent, daemon=True).start()
    from huggingface_hub import constants  # noqa: PLC0415 - as above

    constants.DOWNLOAD_CHUNK_SIZE = CHUNK_BYTES
    try:
        folder = _get_snapshot(name, revision, files, is_local=False)
    except DownloadError as error:
        sys.stdout.buffer.write(os.fsencode(str(error)))
        sys.exit(EXIT_REFUSED if _is_refusal(error) else 1)
    sys.stdout.buffer.write(os.fsencode(folder))


def _exit_with_parent() -> None:
    system.wait_for_eof(sys.stdin.fileno())
    os._exit(1)


if __name__ == "__main__":
    _run_child(*sys.argv[1:])
