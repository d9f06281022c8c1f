"""An import whose temporary files do not fit says so."""

import io
import json
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

pytestmark = [pytest.mark.node, pytest.mark.linux("it limits the size of files")]

LIMITED = (
    "import resource, sys; from engram.cli.dispatch import main; "
    "resource.setrlimit(resource.RLIMIT_FSIZE, (50_000, 50_000)); sys.exit(main(sys.argv[1:]))"
)
CHATS = "".join(
    json.dumps({"session_id": "s", "role": "user", "content": f"note {n} " * 20}) + "\n" for n in range(900)
)


def pack(name: str, content: bytes) -> bytes:
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as archive:
        archive.writestr(name, content)
    return packed.getvalue()


@pytest.mark.parametrize("is_nested", [False, True])
def test_a_full_temporary_folder_is_named(tmp_path: Path, *, is_nested: bool) -> None:
    file = tmp_path / ("export.zip" if is_nested else "chats.jsonl")
    file.write_bytes(pack("inner.zip", pack("chats.jsonl", CHATS.encode())) if is_nested else CHATS.encode())

    arguments = ["import", file, "--user", "ann", "--dry-run"]
    run = subprocess.run(
        [sys.executable, "-B", "-c", LIMITED, *arguments], capture_output=True, text=True, cwd=tmp_path, check=False
    )

    assert run.returncode == 1
    assert run.stderr.endswith("File too large; set TMPDIR to a folder with more free space\n"), run.stderr
