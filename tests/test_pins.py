"""The packages that `make` and the image install are pinned by version and file hashes, not by their source."""

import json
import re
from importlib.metadata import distributions
from pathlib import Path

import pytest

from requirements import gaps

PROJECT = Path(__file__).parents[1]
PINS = sorted((PROJECT / "requirements").glob("*.txt"))
SETS = gaps.read_pins()
METADATA = json.loads(gaps.METADATA_PATH.read_text())

PIN = re.compile(
    r"[\w.-]+==[\w.]+( (;|and) python(_full)?_version (<|>=) '[\d.]+')*( and \(sys_platform .+\))?( \\\n    --hash=sha256:[0-9a-f]{64})+\n"
)


@pytest.mark.parametrize("path", PINS, ids=lambda path: path.stem)
def test_every_pin_has_hashes_and_there_is_nothing_else(path: Path) -> None:
    comment, _, pins = path.read_text().partition("\n")

    assert comment.startswith("# ")
    assert re.sub(PIN, "", pins) == ""


@pytest.mark.parametrize("name", ["Makefile", "Dockerfile"])
def test_pins_are_installed_by_their_hashes_alone(name: str) -> None:
    installing = [line for line in (PROJECT / name).read_text().splitlines() if re.search(r"install.* -r ", line)]

    assert installing
    assert [line for line in installing if "--require-hashes -r" not in line] == []


@pytest.mark.parametrize("name", SETS)
def test_the_pins_hold_on_every_python_and_platform(name: str) -> None:
    assert gaps.find_gaps(name, SETS, METADATA) == {}


def test_the_recorded_metadata_is_that_of_the_pins() -> None:
    assert set(METADATA) == {gaps.remove_marker(pin) for pins in SETS.values() for pin in pins}, (
        "run `make pins ARGS=--keep`"
    )


@pytest.mark.slow
def test_the_installed_packages_need_what_is_recorded() -> None:
    installed = {(gaps.parse_name(each.name), each.version): each for each in distributions()}
    actual = {
        pin: recorded | {"requires": package.requires or []}
        for pin, recorded in METADATA.items()
        if (package := installed.get((gaps.parse_name(pin), pin.partition("==")[2])))
    }

    assert len(actual) > 100
    for name in gaps.MAIN_SETS:
        assert gaps.check_needs(name, SETS, METADATA | actual) == gaps.check_needs(name, SETS, METADATA)


@pytest.mark.parametrize(
    ("package", "marker"),
    [("async-timeout", " ; python_full_version < '3.11.3'"), ("hiredis", "")],
)
def test_a_missing_pin_is_found_with_the_pythons_that_need_it(package: str, marker: str) -> None:
    pins = [pin for pin in SETS["runtime"] if gaps.parse_name(pin) != package]

    [(need, pythons)] = gaps.find_gaps("runtime", {"runtime": pins}, METADATA).items()

    assert gaps.parse_name(need.requirement) == package
    assert gaps.build_marker(pythons, gaps.list_pythons(METADATA)) == marker


@pytest.mark.parametrize(
    ("python", "requirement", "marker"),
    [
        (">=3.11.5", "b", " ; python_full_version < '3.11.5'"),
        ("", "b>=2; python_version >= '3.14'", " ; python_full_version >= '3.14.0'"),
        (
            "",
            "c; python_full_version == '3.12.4'",
            " ; python_full_version >= '3.12.4' and python_full_version < '3.12.5'",
        ),
        ("", "c; sys_platform == 'darwin'", ""),
        ("", "b[more]", ""),
    ],
)
def test_other_kinds_of_gap_are_found(python: str, requirement: str, marker: str) -> None:
    metadata = {
        "a==1": gaps.Metadata(python=python, requires=[requirement]),
        "b==1": gaps.Metadata(python="", requires=["c; extra == 'more'"]),
    }

    [pythons] = gaps.find_gaps("runtime", {"runtime": list(metadata)}, metadata).values()

    assert gaps.build_marker(pythons, gaps.list_pythons(metadata)) == marker


def test_the_pins_are_for_the_pythons_that_make_and_the_packages_name() -> None:
    script = (PROJECT / "scripts" / "find-python.sh").read_text()

    assert tuple(re.findall(r"python(3\.\d+)", script)) == gaps.PYTHONS
    for folder in (PROJECT, PROJECT / "client"):
        assert f'requires-python = ">={gaps.PYTHONS[0]}"' in (folder / "pyproject.toml").read_text()


@pytest.mark.parametrize(
    ("python", "system", "machine", "kernel", "has_wheel"),
    [
        ("3.11", "linux", "x86_64", "#1 SMP Debian 6.1.0", True),
        ("3.14", "linux", "aarch64", "#22-Ubuntu SMP", True),
        ("3.15", "linux", "x86_64", "#1 SMP Debian 6.1.0", False),
        ("3.12", "win32", "AMD64", "10.0.22631", True),
        ("3.12", "darwin", "arm64", "Darwin Kernel Version 23.0.0: Fri Sep 15", True),
        ("3.12", "darwin", "arm64", "Darwin Kernel Version 22.6.0: Wed Jul  5", False),
        ("3.12", "darwin", "arm64", "", False),
        ("3.12", "darwin", "x86_64", "Darwin Kernel Version 23.0.0: Fri Sep 15", False),
    ],
)
def test_onnxruntime_is_required_only_where_it_has_a_wheel(
    python: str, system: str, machine: str, kernel: str, *, has_wheel: bool
) -> None:
    [pin] = [each for each in gaps.read_pins()["runtime"] if gaps.parse_name(each) == "onnxruntime"]
    platform = {"sys_platform": system, "platform_machine": machine, "platform_version": kernel}

    assert gaps.parse_requirement(pin).marker.evaluate({"python_version": python, **platform}) == has_wheel
