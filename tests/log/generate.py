"""Generates the Python code for engram/log/wire/raft.proto: `python -m tests.log.generate`. Requires grpcio-tools 1.80.

The generated code needs a protobuf at least as new as the one that generated it. Later versions of grpcio-tools use
protobuf 7, which mem0ai excludes.
"""

import subprocess
import sys
from pathlib import Path

PROJECT = Path(__file__).parents[2]
PROTO = "engram/log/wire/raft.proto"
GENERATED = ("engram/log/wire/raft_pb2.py", "engram/log/wire/raft_pb2.pyi")


def generate(folder: Path) -> None:
    """Write GENERATED below `folder`."""
    outputs = [f"--python_out={folder}", f"--pyi_out={folder}"]
    subprocess.run([sys.executable, "-m", "grpc_tools.protoc", "-I.", *outputs, PROTO], cwd=PROJECT, check=True)


if __name__ == "__main__":
    generate(PROJECT)
