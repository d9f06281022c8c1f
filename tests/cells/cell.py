"""A cell: a cluster of real processes that takes the tokens of one issuer, with LanceDB on S3."""

import json
import shutil
import sys
import time
from pathlib import Path
from typing import Final

import httpx2
import jwt
from cryptography.hazmat.primitives.asymmetric import ed25519

from tests.cells.services import BUCKET, S3, check, get_status, run, wait_until
from tests.cluster.cluster_process import Node
from tests.server_process import find_free_port, local_node_environ

ENGRAM: Final = (sys.executable, "-m", "engram")


class Issuer:
    """Signs tokens that all cells take."""

    def __init__(self, folder: Path) -> None:
        self._key = ed25519.Ed25519PrivateKey.generate()
        jwk = jwt.get_algorithm_by_name("EdDSA").to_jwk(self._key.public_key(), as_dict=True)
        (folder / "jwks.json").write_text(json.dumps({"keys": [{**jwk, "kid": "drill"}]}))
        self.environ = {
            "ENGRAM_JWT_ISSUER": "https://login.example",
            "ENGRAM_JWT_AUDIENCE": "engram",
            "ENGRAM_JWT_KEYS": str(folder / "jwks.json"),
        }

    def sign_token(self, scope: str) -> str:
        claims = {"iss": "https://login.example", "aud": "engram", "exp": time.time() + 3600, "scope": scope}  # noqa: TID251
        return jwt.encode(claims, jwt.Key.load(self._key, "EdDSA"), algorithm="EdDSA", headers={"kid": "drill"})


class Cell:
    """The nodes of one cell."""

    def __init__(self, folder: Path, name: str, size: int, s3: S3, issuer: Issuer) -> None:
        self.name = name
        self.operator_key = name * 32
        self.lance_prefix = f"lancedb/{name}"
        self._folder = folder
        self.nodes = [
            Node(
                number,
                folder / f"node-{number}",
                port=find_free_port(),
                raft_port=(port := find_free_port()),
                announced_port=port,
            )
            for number in range(1, size + 1)
        ]
        self._environ = {
            **local_node_environ(),
            **s3.environ,
            **issuer.environ,
            "ENGRAM_OPERATOR_KEY": self.operator_key,
            "LANCE_DB_PATH": f"s3://{BUCKET}/{self.lance_prefix}",
            "CLUSTER_PEERS": ",".join(f"{node.node_id}:127.0.0.1:{node.raft_port}" for node in self.nodes),
            "ENGRAM_HEARTBEAT_MS": "200",
            "ENGRAM_ELECTION_MS": "3000",  # all nodes share the cores of one machine
        }

    def start(self) -> None:
        """Start the nodes, and form their cluster."""
        for node in self.nodes:
            node.launch(self._node_environ(node))
        for node in self.nodes:
            wait_until(
                lambda node=node: node.exit_code is not None or get_status(f"{node.url}/health"), f"{node.url} answers"
            )
            assert node.exit_code is None, node.log
        self._run_command("cluster", "init", "--url", self.nodes[0].url)
        for node in self.nodes:
            wait_until(lambda node=node: get_status(f"{node.url}/ready") == 200, f"{node.url} is ready")

    def kill(self) -> None:
        for node in self.nodes:
            node.end()

    def restore(self, backup: Path) -> None:
        """Lose all disks, and start again from a backup."""
        self.kill()
        for node in self.nodes:
            shutil.rmtree(node.data)
        self._run_command("restore", str(backup), "--data-dir", str(self.nodes[0].data))

    def replace_disk(self, node: Node) -> None:
        """Start a member again with an empty data folder, and wait until the leader has replaced it."""
        node.end()
        shutil.rmtree(node.data)
        node.launch(self._node_environ(node))
        wait_until(lambda: get_status(f"{node.url}/ready") == 200, f"{node.url} is ready again")

    def describe_readiness(self) -> str:
        """Return what the first node's `/ready` tells the operator."""
        headers = {"Authorization": f"Bearer {self.operator_key}"}
        return httpx2.get(f"{self.nodes[0].url}/ready", headers=headers, trust_env=False).text

    def verify(self) -> None:
        """Let each node compare its read models and LanceDB with its log."""
        for node in self.nodes:
            self._run_command("verify", "--url", node.url)

    def _node_environ(self, node: Node) -> dict[str, str]:
        return {**self._environ, "NODE_ID": str(node.node_id), "RAFT_ADDR": f"127.0.0.1:{node.raft_port}"}

    def _run_command(self, *arguments: str) -> None:
        check(run([*ENGRAM, *arguments], {"ENGRAM_KEY": self.operator_key}, self._folder))
