"""What Kubernetes does with `deploy/kubernetes/engram.yaml`, on this machine: pods are processes, names are ports of 127.0.0.1.

As the StatefulSet's controller does it, an update replaces one pod after the other, the last first, each when the one before is
ready; the Service leads connections to pods that are ready.
"""

import asyncio
import os
import re
import signal
import sys
from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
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


def manifests() -> Mapping[tuple[str, str], Any]:
    """Return the objects, by kind and name."""
    documents = yaml.safe_load_all(MANIFESTS.read_text())
    return {(one["kind"], one["metadata"]["name"]): one for one in documents}


def _build_image_environ(home: Path) -> Mapping[str, str]:
    bin_folder = Path(sys.executable).parent
    return {"PATH": f"{bin_folder}:{os.environ['PATH']}", "PYTHONPATH": str(PROJECT), "HOME": str(home)}


class Pod:
    """A pod of the StatefulSet."""

    def __init__(self, ordinal: int, spec: Mapping[str, Any], names: Mapping[str, str], folder: Path) -> None:
        [container] = spec["containers"]
        self.name = f"engram-{ordinal}"
        self.is_ready = False
        self.port = int(names[f"{self.name}:3000"].rpartition(":")[2])
        self._command = container["command"]
        self._probe = container["readinessProbe"]["httpGet"]["path"]
        self._grace_s = spec["terminationGracePeriodSeconds"]
        self._folder = folder / self.name
        self._environ = dict(self._settings(container["env"], names))
        self._process: asyncio.subprocess.Process | None = None

    def _settings(self, env: Sequence[Mapping[str, Any]], names: Mapping[str, str]) -> Iterator[tuple[str, str]]:
        for one in env:
            value = str(one.get("value", self.name)).replace("$(POD_NAME)", self.name)
            value = value.replace("0.0.0.0:", f"{self.name}:").replace("/data", str(self._folder))
            for name, address in names.items():
                host, _, port = name.partition(":")
                value = re.sub(rf"\b{host}(?:\.[a-z0-9.-]+)?:{port}\b", address, value)
            yield one["name"], value

    async def start(self) -> None:
        """Start it; return when it is ready."""
        self._folder.mkdir(exist_ok=True)
        passed = _build_image_environ(self._folder)
        with (self._folder / "log").open("ab") as log:
            self._process = await asyncio.create_subprocess_exec(
                *self._command, cwd=self._folder, env={**passed, **self._environ}, stdout=log, stderr=log
            )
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

    def __init__(self, folder: Path) -> None:
        nodes = manifests()["StatefulSet", "engram"]["spec"]
        pods = [f"engram-{ordinal}" for ordinal in range(nodes["replicas"])]
        names = [*(f"{name}:{port}" for name in pods for port in (3000, 9001)), "engram:3000"]
        self._names = {name: f"127.0.0.1:{find_free_port()}" for name in names}
        self.pods = [Pod(ordinal, nodes["template"]["spec"], self._names, folder) for ordinal in range(len(pods))]
        self.address = self._names["engram:3000"]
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
        [pod] = [one["spec"]["template"]["spec"] for (kind, _), one in manifests().items() if kind == "Job"]
        url = f"http://127.0.0.1:{self.pods[0].port}"
        command = [re.sub(r"http://[\w.-]+:3000", url, word) for word in pod["containers"][0]["command"]]
        job = await asyncio.create_subprocess_exec(*command, cwd=self._folder, env=_build_image_environ(self._folder))
        try:
            async with asyncio.timeout(READY_S_MAX):
                assert await job.wait() == 0
        finally:
            with suppress(ProcessLookupError):
                job.kill()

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
