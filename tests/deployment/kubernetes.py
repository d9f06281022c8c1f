"""What Kubernetes does with the chart's objects, on this machine: pods are processes, volumes are folders, names are ports of 127.0.0.1.

As the StatefulSet's controller does it, an update replaces one pod after the other, the last first, each when the one before is
ready; the Service leads connections to pods that are ready.
"""

import asyncio
import base64
import os
import re
import shutil
import signal
import sys
from collections.abc import AsyncIterator, Iterable, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

import aiohttp
import yaml

from tests.cluster.waiting import wait_until
from tests.server_process import PROJECT, find_free_port

MANIFESTS = PROJECT / "deploy" / "kubernetes" / "engram.yaml"
READY_S_MAX = 90.0

BIN_FOLDER = (
    Path(sys.executable).parent if shutil.which("engram", path=Path(sys.executable).parent) else PROJECT / ".venv/bin"
)
"""Where the command `engram` is: the environment of `make charts` has none of its own."""

Objects = Mapping[tuple[str, str], Any]
"""Kubernetes objects, by kind and name."""


def index_objects(documents: Iterable[Any]) -> Objects:
    return {(one["kind"], one["metadata"]["name"]): one for one in documents}


def read_manifests() -> Objects:
    return index_objects(yaml.safe_load_all(MANIFESTS.read_text()))


def build_secret(name: str, data: Mapping[str, bytes]) -> Any:
    encoded = {key: base64.b64encode(value).decode() for key, value in data.items()}
    return {"kind": "Secret", "metadata": {"name": name}, "data": encoded}


class Container:
    """The one container of a pod. Its volumes are in `folder`, and `names` has the address of each `host:port` in the cluster."""

    def __init__(
        self, name: str, spec: Mapping[str, Any], objects: Objects, names: Mapping[str, str], folder: Path
    ) -> None:
        [container] = spec["containers"]
        self._name = name
        self._objects = objects
        self._names = names
        self._folder = folder
        self._mounts = {mount["mountPath"]: folder / mount["name"] for mount in container.get("volumeMounts", ())}
        for path in (folder, *self._mounts.values()):
            path.mkdir(parents=True, exist_ok=True)
        for volume in spec.get("volumes", ()):
            if "secret" in volume:
                self._mount_secret(volume["secret"], folder / volume["name"])
        self.command = [self._localize(word) for word in container["command"]]
        image = {"PATH": f"{BIN_FOLDER}:{os.environ['PATH']}", "PYTHONPATH": str(PROJECT), "HOME": str(folder)}
        self._environ = image | dict(self._list_variables(container))

    async def spawn(self, command: Sequence[str], **streams: Any) -> asyncio.subprocess.Process:
        return await asyncio.create_subprocess_exec(*command, cwd=self._folder, env=self._environ, **streams)

    async def run(self, *command: str) -> str:
        """Run a command that must succeed, as `kubectl exec` does; return its output."""
        process = await self.spawn(command, stdout=asyncio.subprocess.PIPE)
        try:
            async with asyncio.timeout(READY_S_MAX):
                output, _ = await process.communicate()
        finally:
            with suppress(ProcessLookupError):
                process.kill()
        assert process.returncode == 0, command
        return output.decode()

    def _read_secret(self, name: str) -> Mapping[str, str]:
        return {key: base64.b64decode(value).decode() for key, value in self._objects["Secret", name]["data"].items()}

    def _mount_secret(self, source: Mapping[str, Any], folder: Path) -> None:
        secret = self._read_secret(source["secretName"])
        for item in source["items"]:
            path = folder / item["path"]
            path.parent.mkdir(exist_ok=True)
            path.write_text(secret[item["key"]])

    def _list_variables(self, container: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
        """Yield names and values; the last value of a name holds."""
        for source in container.get("envFrom", ()):
            yield from self._read_secret(source["secretRef"]["name"]).items()
        for variable in container.get("env", ()):
            match variable:
                case {"value": value}:
                    yield variable["name"], self._localize(value)
                case {"valueFrom": {"secretKeyRef": reference}}:
                    secret = self._read_secret(reference["name"])
                    if reference["key"] in secret or not reference.get("optional"):
                        yield variable["name"], secret[reference["key"]]
                case _:
                    assert variable["valueFrom"] == {"fieldRef": {"fieldPath": "metadata.name"}}
                    yield variable["name"], self._name

    def _localize(self, text: str) -> str:
        text = text.replace("$(POD_NAME)", self._name).replace("[::]:", f"{self._name}:")
        for name, address in self._names.items():
            host, _, port = name.partition(":")
            text = re.sub(rf"\b{host}(?:\.[a-z0-9.-]+)?:{port}\b", address, text)
        if not self._mounts:
            return text
        return re.sub(rf"(?<![\w/])({'|'.join(self._mounts)})\b", lambda match: str(self._mounts[match[0]]), text)


class Pod:
    """A pod of the StatefulSet."""

    def __init__(
        self, name: str, spec: Mapping[str, Any], objects: Objects, names: Mapping[str, str], folder: Path
    ) -> None:
        self.name = name
        self.is_ready = False
        self.port = int(names[f"{name}:3000"].rpartition(":")[2])
        self.container = Container(name, spec, objects, names, folder / name)
        self._probe = spec["containers"][0]["readinessProbe"]["httpGet"]["path"]
        self._grace_s = spec["terminationGracePeriodSeconds"]
        self._log_path = folder / name / "log"
        self._process: asyncio.subprocess.Process | None = None

    async def start(self) -> None:
        """Start it; return when it is ready."""
        with self._log_path.open("ab") as log:
            self._process = await self.container.spawn(self.container.command, stdout=log, stderr=log)
        async with aiohttp.ClientSession() as http:
            await wait_until(partial(self._probe_succeeds, http), f"{self.name} is ready", within_s=READY_S_MAX)
        self.is_ready = True

    async def stop(self) -> None:
        """End it as the kubelet does."""
        if self._process is not None and self._process.returncode is None:
            self.is_ready = False
            self._process.send_signal(signal.SIGTERM)
            async with asyncio.timeout(self._grace_s):
                await self._process.wait()

    async def _probe_succeeds(self, http: aiohttp.ClientSession) -> bool:
        with suppress(aiohttp.ClientError):
            async with http.get(f"http://127.0.0.1:{self.port}{self._probe}") as response:
                return response.status == 200
        return False


class Cluster:
    """The pods, and the Service in front of them."""

    def __init__(self, objects: Objects, folder: Path) -> None:
        nodes = objects["StatefulSet", "engram"]["spec"]
        pods = [f"engram-{ordinal}" for ordinal in range(nodes["replicas"])]
        names = [*(f"{name}:{port}" for name in pods for port in (3000, 9001)), "engram:3000"]
        self._names = {name: f"127.0.0.1:{find_free_port()}" for name in names}
        self.pods = [Pod(name, nodes["template"]["spec"], objects, self._names, folder) for name in pods]
        self.address = self._names["engram:3000"]
        self._objects = objects
        self._folder = folder
        self._turn = 0

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Run all pods, the Job and the Service. As `helm install --wait` does, wait until the pods are ready."""
        host, _, port = self.address.rpartition(":")
        async with AsyncExitStack() as stack:
            for pod in self.pods:
                stack.push_async_callback(pod.stop)
            await asyncio.gather(self.form(), *(pod.start() for pod in self.pods))
            service = await asyncio.start_server(self._lead, host, int(port))
            stack.callback(service.close)
            yield

    async def form(self) -> None:
        """Run the Job."""
        [job] = [one for (kind, _), one in self._objects.items() if kind == "Job"]
        await self._run_job(job, self._folder / "init")

    async def back_up(self) -> Path:
        """Run the CronJob once; return its volume."""
        await self._run_job(self._objects["CronJob", "engram-backup"]["spec"]["jobTemplate"], self._folder / "backup")
        return self._folder / "backup" / "backups"

    async def make_app_key(self) -> str:
        """Make a key as the chart's notes say."""
        command = ("engram", "key", "make", "my-app", "--rights", "read,write,forget")
        return (await self.pods[0].container.run(*command)).strip()

    async def _run_job(self, job: Mapping[str, Any], folder: Path) -> None:
        container = Container(folder.name, job["spec"]["template"]["spec"], self._objects, self._names, folder)
        await container.run(*container.command)

    async def update(self) -> None:
        """Replace every pod, as after a change of the image."""
        for pod in reversed(self.pods):
            await pod.stop()
            await pod.start()

    async def _lead(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        ready = [pod for pod in self.pods if pod.is_ready]
        self._turn += 1
        with suppress(OSError):
            theirs, ours = await asyncio.open_connection("127.0.0.1", ready[self._turn % len(ready)].port)
            async with asyncio.TaskGroup() as group:
                group.create_task(_pass_on(reader, ours))
                group.create_task(_pass_on(theirs, writer))
        writer.close()


async def _pass_on(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError):
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()
    writer.close()
