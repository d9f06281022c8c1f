"""Make the npm package: `python client-ts/package.py DENO` writes client-ts/dist/engram-js.tgz, and what is in it beside that.

A folder that is named after DENO is filled in place of client-ts/dist.

`deno transpile` checks and compiles the sources, and declares their types. `deno pack` would download a program that nothing pins.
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
    "name": "engram-js",
    "description": "The client of engram, a memory service for LLM agents",
    "license": "MIT",
    "type": "module",
    "sideEffects": False,
    "engines": {"node": ">=26"},
}


def main(deno: str, dist: Path) -> None:
    """Write the package into the folder `dist`."""
    package = dist / "package"
    shutil.rmtree(package, ignore_errors=True)
    sources = sorted(str(path.relative_to(HERE)) for path in HERE.glob("src/**/*.ts"))
    options = ["--quiet", "--no-remote", "--no-npm", "--declaration", "--source-map=none", f"--outdir={package}"]
    environ = {**os.environ, "DENO_NO_UPDATE_CHECK": "1"}
    subprocess.run([deno, "transpile", *options, *sources], cwd=HERE, env=environ, check=True)
    for path in [*package.glob("src/**/*.js"), *package.glob("src/**/*.d.ts")]:
        path.write_text(_relocate(path.read_text(encoding="utf-8")), encoding="utf-8")
    (package / "package.json").write_text(json.dumps(_build_manifest(), indent=2) + "\n")
    for name in ("README.md", "LICENSE"):
        shutil.copy(HERE / name, package)
    with tarfile.open(dist / "engram-js.tgz", "w:gz") as archive:
        archive.add(package, "package", filter=_anonymous)


def _relocate(text: str) -> str:
    """Return a compiled module that imports `./x.js` for `./x.ts`, and does not name the folder in which it was built."""
    text = re.sub(r"^/// <amd-module .*\n", "", text, flags=re.MULTILINE)
    return re.sub(r'((?:from |import\()"\.[^"]*)\.ts"', r'\1.js"', text)


def _build_manifest() -> dict[str, object]:
    """Return the content of package.json, with the version and the entry points of deno.json."""
    config = json.loads((HERE / "deno.json").read_text())
    stems = {name: path.removesuffix(".ts") for name, path in config["exports"].items()}
    exports = {name: {"types": f"{stem}.d.ts", "default": f"{stem}.js"} for name, stem in stems.items()}
    main_module = {"main": exports["."]["default"], "types": exports["."]["types"]}
    return {**ABOUT, "version": config["version"], **main_module, "exports": exports}


def _anonymous(member: tarfile.TarInfo) -> tarfile.TarInfo:
    """Leave out who made the file, and when."""
    member.uid = member.gid = member.mtime = 0
    member.uname = member.gname = ""
    return member


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]).resolve() if sys.argv[2:] else HERE / "dist")
