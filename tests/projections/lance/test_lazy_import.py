"""Modules that are left out of what LanceDB imports."""

import importlib
import sys
from types import ModuleType

import pytest

from engram.projections.lance.lazy_import import CATALOG_CLIENT_PACKAGE, stub_unused_modules


@pytest.fixture
def import_stub(monkeypatch: pytest.MonkeyPatch) -> ModuleType:
    for name in [name for name in sys.modules if name.startswith(CATALOG_CLIENT_PACKAGE)]:
        monkeypatch.delitem(sys.modules, name)
    with stub_unused_modules():
        module = importlib.import_module(f"{CATALOG_CLIENT_PACKAGE}.some_api")
    for name in [name for name in sys.modules if name.startswith(CATALOG_CLIENT_PACKAGE)]:
        monkeypatch.delitem(sys.modules, name)
    return module


def test_stub_module_has_every_imported_class(import_stub: ModuleType) -> None:
    assert isinstance(import_stub.SomeApi, type)


def test_stub_module_has_no_file_attribute(import_stub: ModuleType) -> None:
    assert not hasattr(import_stub, "__file__")
