"""What a node says when its folder has the vectors of another embedder."""

from pathlib import Path

import msgspec
import pytest

from engram.events import Chunk, MessageEmbedded
from engram.inference.factory import IN_PROCESS_MODELS
from tests.cli.data_folder import DataFolder, message
from tests.server_process import ServerDiedError, ServerProcess, find_free_port


@pytest.mark.node
@pytest.mark.parametrize("embedder", ["minilm", "multilingual"])
async def test_a_refused_start_names_the_setting_that_keeps_the_vectors(tmp_path: Path, embedder: str) -> None:
    model, dimension = IN_PROCESS_MODELS[embedder]
    appended, embedded = message("s", "m", "hello", model)
    assert isinstance(embedded, MessageEmbedded)
    chunks = (Chunk(start=0, end=5, vector=b"\x00\x3c" + bytes(2 * dimension - 2)),)
    await DataFolder(tmp_path).write(
        [[appended, msgspec.structs.replace(embedded, dimension=dimension, chunks=chunks)]]
    )

    with pytest.raises(ServerDiedError, match=f'To keep the stored vectors, set EMBEDDER="{embedder}"\\.'):
        ServerProcess(tmp_path, find_free_port(), {"ENGRAM_DATA_DIR": str(tmp_path)}).start()
