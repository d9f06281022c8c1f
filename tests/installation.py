"""Install engram as its users do, and run the manual's programs against it: `make package`.

Each wheel of `make dist` is installed into its own fresh environment with the newest versions of its dependencies. The other tests
use the pinned versions, so only this check notices when a new version of a library breaks engram.
"""

import json
import subprocess
import sys
import tempfile
import time
import urllib.request
import venv
import zipfile
from email import message_from_bytes
from pathlib import Path

from tests.cli.test_demo import context_of, start_demo
from tests.client.test_pages import PAGES as CLIENT_PAGES
from tests.client.test_pages import run as run_program
from tests.docs.pages import PAGES as FIRST_PAGES
from tests.docs.pages import check_page
from tests.docs.test_http_walk import walk
from tests.file_formats.samples import build_docx, build_pdf
from tests.server_process import PROJECT, ServerProcess, find_free_port

PINS = PROJECT / "requirements" / "runtime.txt"

LICENCES = {
    "MIT": "Permission is hereby granted, free of charge",
    "Apache-2.0": "Grant of Patent License",
    "BSD-3-Clause": "Neither the name of the copyright holder",
    "CC-BY-SA-4.0": "Section 3 -- License Conditions.",
    "LicenseRef-Llama-2-Community": "LLAMA 2 COMMUNITY LICENSE AGREEMENT",
}
"""Each licence, with a phrase that occurs only in its full text."""

BUNDLED = ("cl100k_base.tiktoken", "lexicon.npy", "swagger-ui.css", "wordllama_l2_supercat_256.safetensors")
"""Bundled third-party files, which a licence notice must name."""


def main() -> None:
    """Run and print each step; exit with an error if one fails."""
    with tempfile.TemporaryDirectory(prefix="engram-package-") as name:
        folder = Path(name)
        server_wheel, client_wheel = (find_wheel(name) for name in ("engram_server", "engram_py"))
        check_licences(server_wheel)
        python = install(folder / "engram", server_wheel)
        with start_demo(folder, python=python) as demo:  # it must not need the client
            assert "cashews" in context_of(demo.links[0])
        print_step("the demo runs")
        client = install(folder / "client", client_wheel)
        pip(python, "install", "--no-compile", str(client_wheel))  # beside the node, as the README has it
        for page in FIRST_PAGES:
            check_page(page, folder, python)
        print_step("the README and the tutorial print what they show")
        with ServerProcess(folder / "node", find_free_port(), python=python) as node:
            print_step(f"all {walk(node.port)} steps with curl print what the manual shows")
            for page in CLIENT_PAGES:
                run_program(page, node.url, folder, client)
            print_step("the client's pages do what they say")
            check_parsers(node.url)
            assert node.stop() == 0, node.log


def find_wheel(name: str) -> Path:
    """Return the wheel that `make dist` built of a distribution."""
    [wheel] = (PROJECT / "dist").glob(f"{name}-*.whl")
    print_step(f"{wheel.name} has {wheel.stat().st_size / 1e6:.2f} MB")
    return wheel


def check_licences(wheel: Path) -> None:
    """Check that the wheel declares the licence of each file that it bundles, and has its text."""
    with zipfile.ZipFile(wheel) as archive:
        [path] = [name for name in archive.namelist() if name.endswith(".dist-info/METADATA")]
        metadata = message_from_bytes(archive.read(path))
        folder = path.replace("METADATA", "licenses")
        texts = b"".join(archive.read(f"{folder}/{name}") for name in metadata.get_all("License-File", [])).decode()
    assert set(metadata["License-Expression"].split(" AND ")) == set(LICENCES), metadata["License-Expression"]
    assert [name for name, words in LICENCES.items() if words not in texts] == []
    assert [name for name in BUNDLED if name not in texts] == []
    print_step("its licences are declared, and their texts are in it")


def check_parsers(url: str) -> None:
    """Check that the installed node reads a file with each of its parser libraries."""
    sentence = "Cats are allowed."
    files = {"lease.pdf": build_pdf([sentence]), "lease.docx": build_docx([sentence]), "lease.html": sentence.encode()}
    for name, data in files.items():
        address = f"{url}/files/{name}?user_id=ann"
        upload = urllib.request.Request(address, data, {"Content-Type": "application/octet-stream"}, method="PUT")
        urllib.request.urlopen(upload).close()
        with urllib.request.urlopen(address) as response:
            assert json.load(response)["text"].strip() == sentence, name
    print_step("it reads a PDF, a Word document and a web page")


def install(folder: Path, wheel: Path) -> Path:
    """Install a wheel and its dependencies into a new environment, and return that environment's interpreter."""
    started_s = time.perf_counter()
    venv.create(folder / "venv")  # without a pip of its own, which would take five seconds: this one installs there
    python = folder / "venv" / "bin" / "python"
    pip(python, "install", "--no-compile", str(wheel))
    pip(python, "check")
    print_step(f"installed in {time.perf_counter() - started_s:.0f} s")
    pinned, installed = parse_pins(PINS.read_text()), parse_pins(pip(python, "freeze"))
    newer = [f"{name} {version}" for name, version in sorted(installed - pinned)]
    print_step(f"not as pinned: {', '.join(newer) or 'nothing'}")
    return python


def parse_pins(text: str) -> set[tuple[str, str]]:
    """Return the normalized name and the version of each `name==version` in a text."""
    pins = (word.partition("==") for word in text.split())
    return {(name.lower().replace("_", "-"), version) for name, mark, version in pins if mark}


def pip(python: Path, *arguments: str) -> str:
    """Run pip for `python` and return its standard output; its errors go to standard error."""
    command = [
        sys.executable,
        "-m",
        "pip",
        "--python",
        str(python),
        "--disable-pip-version-check",
        "--quiet",
        *arguments,
    ]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def print_step(text: str) -> None:
    """Print a progress line and flush it."""
    print(f"package: {text}", flush=True)  # noqa: T201 - what the command is for


if __name__ == "__main__":
    main()
