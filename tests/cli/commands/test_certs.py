"""Certificates for nodes, made on the command line."""

from pathlib import Path

import pytest

from engram.tls.nodes import NodeTls
from tests.cli.conftest import Run

pytestmark = pytest.mark.usefixtures("folder")


def test_each_node_gets_its_certificate_files_with_owner_only_modes(run: Run, tmp_path: Path) -> None:
    done = run("cluster", "certs", "--nodes", "1,3", "certs")

    certs = tmp_path / "certs"
    files = sorted(path for path in certs.rglob("*") if path.is_file())
    assert done.code == 0, done.err
    assert [path.relative_to(certs).as_posix() for path in files] == [
        "ca.crt", "ca.key",
        "node-1/ca.crt", "node-1/node.crt", "node-1/node.key",
        "node-3/ca.crt", "node-3/node.crt", "node-3/node.key",
    ]  # fmt: skip
    assert {path.stat().st_mode & 0o077 for path in (certs, *certs.rglob("*"))} == {0}
    for node_id in (1, 3):
        NodeTls(certs / f"node-{node_id}", node_id, accepts_plaintext=False)


def test_additional_node_is_signed_by_the_same_authority(run: Run, tmp_path: Path) -> None:
    run("cluster", "certs", "--nodes", "1", "certs")
    roots = (tmp_path / "certs" / "ca.crt").read_bytes()

    done = run("cluster", "certs", "--nodes", "2", "--days", "30", "certs")

    assert done.code == 0, done.err
    assert (tmp_path / "certs" / "node-2" / "ca.crt").read_bytes() == roots
    assert (tmp_path / "certs" / "node-1" / "ca.crt").read_bytes() == roots


def test_nothing_is_signed_without_the_key_of_the_authority(run: Run, tmp_path: Path) -> None:
    run("cluster", "certs", "--nodes", "1", "certs")
    (tmp_path / "certs" / "ca.key").unlink()

    done = run("cluster", "certs", "--nodes", "2", "certs")

    assert done.code == 2
    assert "certs/ca.key is missing: it is needed to add certificates" in done.err
    assert not (tmp_path / "certs" / "node-2").exists()


@pytest.mark.parametrize(
    "argv",
    [["certs"], ["--nodes", "0", "certs"], ["--nodes", "1,x", "certs"], ["--nodes", "1", "--days", "3651", "certs"]],
)
def test_invalid_arguments_create_no_files(argv: list[str], run: Run, tmp_path: Path) -> None:
    assert run("cluster", "certs", *argv).code == 2
    assert not (tmp_path / "certs").exists()
