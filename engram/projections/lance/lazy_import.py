"""Lazy import of LanceDB, Lance (the library below it) and Arrow, without parts that engram does not use, and with small buffers.

Importing LanceDB also loads a client for catalogue servers: generated code with a validator for each request and response.
That would cost processor time and memory at each start of a node, while it begins to serve.
"""

import logging
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import ModuleType, SimpleNamespace
from typing import Any, Final

CATALOG_CLIENT_PACKAGE: Final = "lance_namespace_urllib3_client"

# Read-ahead, and rows a batch: a row's text can have 256 KiB. LanceDB reads both from the environment only, which is set here
# and not in the thread that imports it: C code of other threads reads the environment unlocked.
os.environ.setdefault("LANCE_DEFAULT_IO_BUFFER_SIZE", str(16 * 1024 * 1024))
os.environ.setdefault("LANCE_DEFAULT_BATCH_SIZE", "256")


class _StubClass(SimpleNamespace):
    """Stands in for every class of an omitted module: instances store their arguments without validation."""


def _stub_getattr(name: str) -> object:
    if name.startswith("__"):  # `inspect` asks for `__file__`
        raise AttributeError(name)
    return _StubClass


class _StubImporter(MetaPathFinder, Loader):
    """Import hook that replaces omitted modules by stubs, which have any class that is looked up."""

    def find_spec(
        self,
        fullname: str,
        path: object,  # noqa: ARG002 - the name says enough
        target: ModuleType | None = None,  # noqa: ARG002 - likewise
    ) -> ModuleSpec | None:
        if fullname.partition(".")[0] != CATALOG_CLIENT_PACKAGE:
            return None
        return ModuleSpec(fullname, self, is_package=True)

    def exec_module(self, module: ModuleType) -> None:
        vars(module)["__getattr__"] = _stub_getattr


@contextmanager
def stub_unused_modules() -> Iterator[None]:
    """Omit the catalogue client from imports in this context. A LanceDB without it is imported unchanged."""
    finder = _StubImporter()
    sys.meta_path.insert(0, finder)
    try:
        yield
    finally:
        sys.meta_path.remove(finder)


def import_lance() -> tuple[Any, Any]:
    """Import Lance and Arrow, in the store's thread: it takes half a second."""
    with stub_unused_modules():
        import lance  # noqa: PLC0415  see above
        import lance.file  # noqa: PLC0415
        import pyarrow as pa  # noqa: PLC0415
        import pyarrow.compute  # noqa: PLC0415

    logging.getLogger("pylance").setLevel(logging.NOTSET)  # it sets INFO itself, and then reports each segment
    pa.set_memory_pool(pa.system_memory_pool())
    return lance, pa


def import_lancedb() -> Any:
    """Import LanceDB, in the store's thread. Only searches need it."""
    with stub_unused_modules():
        import lancedb  # noqa: PLC0415  see above
        import lancedb.query  # noqa: PLC0415

    return lancedb
