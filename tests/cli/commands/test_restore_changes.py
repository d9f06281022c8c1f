"""A restore after edits and merges: it brings back nothing that was erased, and loses no fact that was only merged."""

from pathlib import Path

import httpx2
import pytest

from engram_client import Engram
from tests.cli.conftest import Run
from tests.cli.data_folder import DataFolder
from tests.data_folder import find_texts
from tests.server_process import ServerProcess, find_free_port

pytestmark = pytest.mark.node

CASES = ("kept", "unpinned", "forgotten")


@pytest.fixture(scope="module")
def copies(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a folder with a backup, and the deletions since: an edit, and a merge for each of CASES."""
    target = tmp_path_factory.mktemp("copies")
    with ServerProcess(target, find_free_port()) as node, Engram(node.url) as engram:
        typo = engram.session("edited").add("I live in Quorvath.")
        for case in CASES:
            engram.user(f"guest {case}").session(case).add(f"The {case}chat.")
            engram.user(f"guest {case}").pin(f"The {case}fact.", id="f", project="house")
        (target / "backup").write_bytes(b"".join(engram.admin.backup()))
        engram.session("edited").update_message(typo, "I live in Oslo.")
        for case in CASES:
            engram.user(case).merge(f"guest {case}")
        engram.user("unpinned").unpin("f", project="house")
        engram.user("forgotten").forget()
        (target / "list").write_bytes(httpx2.get(f"{node.url}/export?only=deletions", trust_env=False).content)
    return target


def test_a_merge_is_left_out_unless_something_of_it_was_erased(copies: Path, folder: DataFolder, run: Run) -> None:
    restored = run("restore", str(copies / "backup"), "--forgotten", str(copies / "list"))

    assert restored.code == 0, restored.err
    assert "1 merge of users" in restored.err
    assert "1 edited message" in restored.err
    texts = ["Quorvath", *(case + kind for case in CASES for kind in ("chat", "fact"))]
    assert sorted(find_texts(folder.path, texts)) == ["keptchat", "keptfact", "unpinnedchat"]
    with ServerProcess(folder.path.parent, find_free_port()) as node, Engram(node.url) as engram:
        assert engram.session("unpinned").view().user_id == "unpinned"
        assert engram.user("kept").merge("guest kept").sessions == 1
        assert [each.fact for each in engram.user("kept").facts(project="house")] == ["The keptfact."]
