"""Modules that are left out of what LanceDB imports."""

import importlib
import sys
from types import ModuleType

import pytest

from engram.projections.lance.lazy_import import CLIENT, left_out


@pytest.fixture
def stand_in(monkeypatch: pytest.MonkeyPatch) -> ModuleType:
    for name in [name for name in sys.modules if name.startswith(CLIENT)]:
        monkeypatch.delitem(sys.modules, name)
    with left_out():
        found = importlib.import_module(f"{CLIENT}.some_api")
    for name in [name for name in sys.modules if name.startswith(CLIENT)]:
        monkeypatch.delitem(sys.modules, name)
    return found


def test_a_module_that_is_left_out_has_every_class_that_is_imported_from_it(stand_in: ModuleType) -> None:
    assert isinstance(stand_in.SomeApi, type)


def test_it_does_not_claim_to_have_a_file(stand_in: ModuleType) -> None:
    assert not hasattr(stand_in, "__file__")
