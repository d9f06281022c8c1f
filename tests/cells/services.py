"""The programs around the clusters, all on loopback: an S3 server, nginx, and the commands of the chart's backup job."""

import grp
import json
import os
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final

import helm_python
import httpx2
import yaml

from tests.server_process import PROJECT, find_free_port, log_tail
from tools.manifests import CHART

WAIT_S_MAX: Final = 120.0

BUCKET: Final = "engram"
REGION: Final = "us-east-1"
CREDENTIALS: Final = {"AWS_ACCESS_KEY_ID": "drill", "AWS_SECRET_ACCESS_KEY": "secret-of-the-drill"}


def wait_until(is_so: Callable[[], object], claim: str) -> None:
    end_s = time.perf_counter() + WAIT_S_MAX
    while not is_so():
        assert time.perf_counter() < end_s, f"not within {WAIT_S_MAX:g} s: {claim}"
        threading.Event().wait(0.2)


def get_status(url: str) -> int:
    """Return the status of a GET; 0: nothing answers."""
    with suppress(httpx2.RequestError):
        return httpx2.get(url, trust_env=False, verify=False).status_code
    return 0


def base_environ() -> dict[str, str]:
    """Return an environment with nothing of the caller's settings, proxies or cloud credentials."""
    return {"PATH": os.environ["PATH"], "PYTHONPATH": str(PROJECT), "AWS_EC2_METADATA_DISABLED": "true"}


def run(command: Sequence[str], environ: Mapping[str, str], folder: Path) -> subprocess.CompletedProcess[str]:
    environ = {**base_environ(), "HOME": str(folder), **environ}
    return subprocess.run(command, env=environ, cwd=folder, capture_output=True, text=True, check=False, timeout=300)


def check(completed: subprocess.CompletedProcess[str]) -> str:
    assert completed.returncode == 0, f"{completed.args}: {completed.stderr}"
    return completed.stdout


@contextmanager
def run_server(command: Sequence[str], folder: Path, url: str) -> Iterator[None]:
    """Run a server, from when it answers at `url`."""
    log = folder / "server.log"
    with log.open("wb") as output:
        environ = {**base_environ(), "HOME": str(folder)}
        process = subprocess.Popen(command, cwd=folder, env=environ, stdout=output, stderr=output, process_group=0)
    try:
        wait_until(lambda: process.poll() is not None or get_status(url), f"{command[0]} answers; see {log}")
        assert process.poll() is None, log_tail(log.read_text())
        yield
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


class S3:
    """SeaweedFS with one bucket."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._port = find_free_port()
        self.url = f"http://127.0.0.1:{self._port}"
        self.environ = {**CREDENTIALS, "AWS_REGION": REGION, "AWS_ENDPOINT": self.url, "AWS_ALLOW_HTTP": "true"}
        """For LanceDB."""

    @contextmanager
    def running(self) -> Iterator[None]:
        self._folder.mkdir()
        key = {"accessKey": CREDENTIALS["AWS_ACCESS_KEY_ID"], "secretKey": CREDENTIALS["AWS_SECRET_ACCESS_KEY"]}
        identity = {"name": "drill", "credentials": [key], "actions": ["Admin", "Read", "Write", "List"]}
        (self._folder / "s3.json").write_text(json.dumps({"identities": [identity]}))
        ports = [f"{part}.port{kind}" for part in ("master", "volume", "filer") for kind in ("", ".grpc")]
        command = [
            "weed", "server", f"-dir={self._folder}", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
            "-master.volumeSizeLimitMB=256", "-volume.max=32", "-s3", "-s3.config=s3.json", f"-s3.port={self._port}",
            "-s3.port.iceberg=0", *(f"-{name}={find_free_port()}" for name in (*ports, "s3.port.grpc")),
        ]  # fmt: skip
        with run_server(command, self._folder, self.url):
            self.rclone("mkdir", f":s3:{BUCKET}")
            yield

    def rclone(self, *arguments: str) -> str:
        environ = {
            "RCLONE_CONFIG": os.devnull,
            "RCLONE_S3_PROVIDER": "SeaweedFS",
            "RCLONE_S3_ENDPOINT": self.url,
            "RCLONE_S3_REGION": REGION,
            **{name.replace("AWS_", "RCLONE_S3_"): value for name, value in CREDENTIALS.items()},
        }
        return check(run(["rclone", *arguments], environ, self._folder))

    def find_files_with(self, prefix: str, text: str) -> list[str]:
        """Return the objects below a prefix that have a text."""
        with tempfile.TemporaryDirectory(dir=self._folder.parent) as copy:
            self.rclone("copy", f":s3:{BUCKET}/{prefix}", copy)
            files = (path for path in Path(copy).rglob("*") if path.is_file())
            return [str(path.relative_to(copy)) for path in files if text.encode() in path.read_bytes()]

    def list_folders_with_files(self, prefix: str) -> list[str]:
        """SeaweedFS goes on listing a folder whose objects were deleted."""
        paths = self.rclone("lsf", "--recursive", "--files-only", f":s3:{BUCKET}/{prefix}").split()
        return sorted({path.partition("/")[0] for path in paths})

    def list_names(self, prefix: str) -> list[str]:
        return sorted(self.rclone("lsf", f":s3:{BUCKET}/{prefix}").split())


@contextmanager
def run_nginx(folder: Path, ports_by_cell: Mapping[str, Sequence[int]]) -> Iterator[str]:
    """Run nginx with deploy/nginx/cells.conf, but for its addresses; yield its URL."""
    folder.mkdir()
    address = f"127.0.0.1:{find_free_port()}"
    cells = (PROJECT / "deploy/nginx/cells.conf").read_text().replace("listen 8080;", f"listen {address};")
    for name, ports in ports_by_cell.items():
        servers = " ".join(f"server 127.0.0.1:{port} max_fails=0;" for port in ports)
        cells = cells.replace(f"server cell-{name}-engram:3000;", servers)
    temporary = " ".join(
        f"{kind}_temp_path {folder / kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    )
    user = f"user root {grp.getgrgid(0).gr_name};" if os.geteuid() == 0 else ""  # its default may not exist
    main = f"{user} daemon off; master_process off; pid {folder}/pid; error_log stderr; events {{}}"
    (folder / "nginx.conf").write_text(f"{main}\nhttp {{ access_log {folder}/access.log; {temporary}\n{cells}}}\n")
    with run_server(["nginx", "-e", "stderr", "-c", str(folder / "nginx.conf")], folder, f"http://{address}"):
        yield f"http://{address}"
    assert (folder / "access.log").read_text() == "", "nginx has logged URLs, which can have users' questions"


class BackupJob:
    """The pod of the chart's CronJob: its commands and variables, with a folder for its volume and a port for the Service."""

    def __init__(self, folder: Path, cell: str, s3: S3) -> None:
        self.volume = folder
        self.prefix = f"backups/{cell}"
        folder.mkdir()
        upload = {"path": f"{BUCKET}/{self.prefix}", "secret": "s3", "endpoint": s3.url, "region": REGION}
        with helm_python.Chart.load(str(CHART)) as chart:
            texts = chart.render({"backup": {"keySecret": "backup", "upload": upload}}, name="engram", namespace=cell)
        [text] = [text for path, text in texts.items() if path.endswith("backup.yaml")]
        pod = next(yaml.safe_load_all(text))["spec"]["jobTemplate"]["spec"]["template"]["spec"]
        self._containers: list[Any] = [*pod["initContainers"], *pod["containers"]]

    def run(self, url: str, key: str) -> subprocess.CompletedProcess[str]:
        """Run the containers in order, up to the first that fails, as Kubernetes does; return the last."""
        secrets = {"s3": CREDENTIALS, "backup": {"ENGRAM_KEY": key}}
        for container in self._containers:
            environ = {"PATH": os.pathsep.join([str(PROJECT / ".venv/bin"), os.environ["PATH"]])}
            for variable in container["env"]:
                reference = variable.get("valueFrom", {}).get("secretKeyRef")
                environ[variable["name"]] = (
                    secrets[reference["name"]][reference["key"]] if reference else variable["value"]
                )
            *shell, script = container["command"]
            script = script.replace(" /backups", f" {self.volume}").replace("http://engram:3000", url)
            completed = run([*shell, script], environ, self.volume.parent)
            if completed.returncode:
                break
        return completed
