"""The tests in client-ts/test/frameworks, which use the real frameworks under Node."""

import pytest

from tests.client.typescript.runtimes import FRAMEWORKS, NODE, needs_runtimes, run

pytestmark = needs_runtimes


@pytest.mark.parametrize("name", sorted(path.name for path in FRAMEWORKS.glob("*.test.mjs")))
def test_the_tests_of_an_adapter_pass(name, frameworks, node):
    run(NODE, "--test", "--test-timeout=100000", name, cwd=frameworks, environ={"ENGRAM_URL": node.url})
