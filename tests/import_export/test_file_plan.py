"""A file is imported as a whole: no part of one version stays beside another."""

import pytest

from engram.commands import put_records
from engram.files.records import PART_BYTES, FileContent, FileOwner, build_file_drafts
from engram.import_export.import_online import ImportCounts, ImportLine
from tests.api.node import NOW_MS, running_node

SESSION_ID = FileOwner("agent", "desk").session_id


def build_version(text: str, at_ms: int) -> ImportLine:
    drafts = build_file_drafts("a.md", FileContent(text=text, format="text", size_bytes=len(text), sha256="0" * 64))
    return ImportLine(2, put_records(tenant="default", session_id=SESSION_ID, drafts=drafts, at_ms=at_ms))


@pytest.mark.parametrize("order", [1, -1])
async def test_a_long_old_version_leaves_nothing_beside_a_short_new_one(tmp_path, order: int) -> None:
    versions = [build_version("old " * PART_BYTES, NOW_MS - 2), build_version("new", NOW_MS - 1)][::order]
    async with running_node(tmp_path) as node:
        importer, sizes = node.services().importer, []
        for line in 2 * versions:
            await importer.import_lines(
                [line], ImportCounts(NOW_MS), tenant="default", by=None, deletions="apply", skips_conflicts=False
            )
            sizes.append(len(node.entries))
        session = await node.store.session(SESSION_ID, "default")
        values = "".join(row.value for row in await node.store.record_rows(session.session_key, limit=99))

    assert ("new" in values, "old" in values) == (True, False)
    assert sizes[1] == sizes[-1], "importing them again records nothing"
