"""Loads anydoc's compiled module without its package.

All that the package adds is an upload to its maker for OCR, and the imports for that take a third of the time for a usual file.
"""

import sys
from importlib.machinery import PathFinder
from importlib.util import find_spec, module_from_spec
from types import ModuleType
from typing import TYPE_CHECKING, Final

__all__ = ["anydoc"]

_NAME: Final = "anydoc._anydoc"


def _load() -> ModuleType:
    package = find_spec("anydoc")
    spec = package and PathFinder.find_spec(_NAME, package.submodule_search_locations)
    if spec is None or spec.loader is None:
        raise ModuleNotFoundError(f"No module named {_NAME!r}", name=_NAME)
    module = sys.modules[_NAME] = module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


if TYPE_CHECKING:
    from anydoc import _anydoc as anydoc
else:
    anydoc = sys.modules.get(_NAME) or _load()
