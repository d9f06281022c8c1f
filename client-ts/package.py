"""Make the npm package: `python client-ts/package.py DENO` writes client-ts/dist/engram-js.tgz, and what is in it beside that.

A folder that is named after DENO is filled in place of client-ts/dist.

`deno pack` compiles the sources and declares their types, without npm. What it leaves to do is done here.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

HERE = Path(__file__).parent

ABOUT = {
    "name": "engram-js",  # Deno takes only names with a scope
    "description": "The client of engram, a memory service for LLM agents",
    "license": "MIT",
    "sideEffects": False,
    "engines": {"node": ">=18"},
}


def main(deno: str, dist: Path) -> None:
    """Write the package into the folder `dist`."""
    package = dist / "package"
    shutil.rmtree(package, ignore_errors=True)
    dist.mkdir(exist_ok=True)
    packed = dist / "packed.tgz"
    ignored = [f"--ignore={name}" for name in ("test", "dist", "package.py")]
    environ = {**os.environ, "DENO_NO_UPDATE_CHECK": "1"}
    command = [deno, "pack", "--quiet", "--allow-dirty", "--no-source-maps", *ignored, "--output", str(packed)]
    subprocess.run(command, cwd=HERE, env=environ, check=True)
    with tarfile.open(packed) as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)  # new in Python 3.11.4
        archive.extractall(dist)  # noqa: S202 - Deno has just packed it
    packed.unlink()
    for path in package.glob("src/**/*.d.ts"):
        path.write_text(_declared(path.read_text()))
    about = package / "package.json"
    about.write_text(json.dumps({**json.loads(about.read_text()), **ABOUT}, indent=2) + "\n")
    for name in ("README.md", "LICENSE"):
        shutil.copy(HERE / name, package)
    with tarfile.open(dist / "engram-js.tgz", "w:gz") as archive:
        archive.add(package, "package", filter=_anonymous)


def _declared(text: str) -> str:
    """Return declarations that import `./x.js`, as the scripts do: only new compilers take `./x.ts`."""
    return re.sub(r'((?:from |import\()"\.[^"]*)\.ts"', r'\1.js"', text)


def _anonymous(member: tarfile.TarInfo) -> tarfile.TarInfo:
    """Leave out who made the file, and when."""
    member.uid = member.gid = member.mtime = 0
    member.uname = member.gname = ""
    return member


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]).resolve() if sys.argv[2:] else HERE / "dist")
