"""The packages that `make` and the image install are pinned by version and file hashes, not by their source."""

import re
import tomllib
from itertools import chain
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

PROJECT = Path(__file__).parents[1]
PIN_FILES = sorted((PROJECT / "requirements").glob("*.txt"))

PIN = re.compile(r"^([\w.-]+==[\w.]+(?: ; [^\\]+)?)(?: \\\n    --hash=sha256:[0-9a-f]{64})+\n", re.MULTILINE)


def read_versions(set_name: str, **environment: str) -> dict[str, str]:
    """Return the version of each package that a set installs, with these values for its markers."""
    pins = map(Requirement, PIN.findall((PROJECT / "requirements" / f"{set_name}.txt").read_text()))
    return {
        pin.name: str(pin.specifier).removeprefix("==")
        for pin in pins
        if pin.marker is None or pin.marker.evaluate(environment)
    }


@pytest.mark.parametrize("path", PIN_FILES, ids=lambda path: path.stem)
def test_every_pin_has_hashes_and_there_is_nothing_else(path: Path) -> None:
    other_lines = PIN.sub("", path.read_text()).splitlines()

    assert [line for line in other_lines if not line.startswith("#")] == []


@pytest.mark.parametrize("name", ["Makefile", "Dockerfile"])
def test_pins_are_installed_by_their_hashes_alone(name: str) -> None:
    installing = [line for line in (PROJECT / name).read_text().splitlines() if re.search(r"install.* -r ", line)]

    assert installing
    assert [line for line in installing if "--require-hashes -r" not in line] == []


def test_the_image_has_what_make_serve_installs_and_opentelemetry() -> None:
    image = read_versions("image")

    assert "-r /tmp/image.txt" in (PROJECT / "Dockerfile").read_text()
    assert read_versions("runtime").items() <= image.items() <= read_versions("dev").items()
    assert {"opentelemetry-sdk", "opentelemetry-exporter-otlp-proto-http"} <= image.keys()


@pytest.mark.parametrize("folder", [PROJECT, PROJECT / "client"], ids=["server", "client"])
def test_make_serve_installs_every_dependency_within_its_bounds(folder: Path) -> None:
    dependencies = map(Requirement, tomllib.loads((folder / "pyproject.toml").read_text())["project"]["dependencies"])
    needed = {canonicalize_name(each.name): each for each in dependencies if not each.marker or each.marker.evaluate()}
    versions = read_versions("runtime")

    unmet = [name for name, each in needed.items() if name not in versions or versions[name] not in each.specifier]

    assert unmet == [], "run `make pins ARGS=--keep`"


@pytest.mark.parametrize("folder", [PROJECT, PROJECT / "client"], ids=["server", "client"])
def test_each_lower_bound_is_a_release_that_the_tests_run_with(folder: Path) -> None:
    project = tomllib.loads((folder / "pyproject.toml").read_text())["project"]
    requirements = map(Requirement, chain(project["dependencies"], *project["optional-dependencies"].values()))
    bounds = {(each.name, bound.version) for each in requirements for bound in each.specifier if bound.operator == ">="}
    pins = "".join((PROJECT / "requirements" / f"{name}.txt").read_text() for name in ("dev", "frameworks", "peers"))

    untested = [
        f"{name}>={version}"
        for name, version in sorted(bounds)
        if not re.search(rf"^{canonicalize_name(name)}=={re.escape(version)}\b", pins, re.MULTILINE)
    ]

    assert bounds
    assert untested == [], "raise these bounds to the pinned versions"


@pytest.mark.parametrize(
    ("python", "system", "machine", "kernel", "has_wheel"),
    [
        ("3.14.0", "linux", "x86_64", "#1 SMP Debian 6.1.0", True),
        ("3.14.0", "linux", "aarch64", "#22-Ubuntu SMP", True),
        ("3.15.0", "linux", "x86_64", "#1 SMP Debian 6.1.0", False),
        ("3.14.0", "win32", "AMD64", "10.0.22631", True),
        ("3.14.0", "darwin", "arm64", "Darwin Kernel Version 23.0.0: Fri Sep 15", True),
        ("3.14.0", "darwin", "arm64", "Darwin Kernel Version 22.6.0: Wed Jul  5", False),
        ("3.14.0", "darwin", "arm64", "", False),
        ("3.14.0", "darwin", "x86_64", "Darwin Kernel Version 23.0.0: Fri Sep 15", False),
    ],
)
def test_onnxruntime_is_required_only_where_it_has_a_wheel(
    python: str, system: str, machine: str, kernel: str, *, has_wheel: bool
) -> None:
    platform = {"sys_platform": system, "platform_machine": machine, "platform_version": kernel}

    assert ("onnxruntime" in read_versions("runtime", python_full_version=python, **platform)) == has_wheel
