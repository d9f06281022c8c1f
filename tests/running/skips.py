"""A pytest plugin that fails a run in which a test was skipped: in CI a skip means that something is missing, and went unchecked."""

from collections.abc import Iterator
from typing import Final

import pytest

ALLOWED: Final = {
    "tests/api/openapi/test_other_languages.py": "it needs openapi-generator, Go and TypeScript's compiler",
    **{
        f"tests/containers/test_cluster.py::{name}": "it needs a Docker daemon"
        for name in (
            "test_three_nodes_in_containers_pass_every_criterion",
            "test_commands_run_as_a_user_that_can_write_only_to_the_data_folder_and_tmp",
            "test_the_image_reads_a_pdf_without_privileges_or_a_network",
        )
    },
}
"""The modules and tests that may skip in CI, each with the reason."""


def find_unexpected_skips(config: pytest.Config) -> list[str]:
    """Return the ids of the skipped tests and modules that are not allowed to skip."""
    reporter = config.pluginmanager.get_plugin("terminalreporter")
    skipped = {report.nodeid for report in reporter.stats.get("skipped", [])} if reporter else set()
    return sorted(test for test in skipped if test not in ALLOWED and test.partition("::")[0] not in ALLOWED)


def pytest_sessionfinish(session: pytest.Session) -> None:
    """Fail a run that would pass although it has unexpected skips."""
    if session.exitstatus == pytest.ExitCode.OK and find_unexpected_skips(session.config):
        session.exitstatus = pytest.ExitCode.TESTS_FAILED


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> Iterator[None]:
    """Name the unexpected skips below the summary, which has their reasons."""
    yield
    if skipped := find_unexpected_skips(terminalreporter.config):
        terminalreporter.section("FAILED: skipped, but not listed in tests/running/skips.py", red=True)
        for test in skipped:
            terminalreporter.write_line(test)
