"""Keys of the settings, in files that change while the node runs."""

import asyncio
import logging
from pathlib import Path

import pytest

from engram.api.auth.authenticator import Authenticator
from engram.errors import ConfigError
from engram.node import auth_setup
from engram.node.auth_setup import ConfiguredKey
from engram.settings.auth import ConfiguredKey as KeySetting
from tests.log.nodes import until

FIRST, SECOND = "1" * 32, "2" * 40


async def test_new_key_in_the_file_replaces_the_old_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(auth_setup, "RELOAD_INTERVAL_S", 0.001)
    path = tmp_path / "operator.key"
    path.write_text(FIRST)
    configured_key = await asyncio.to_thread(ConfiguredKey, KeySetting(name="ENGRAM_OPERATOR_KEY", file=path))
    authenticator = Authenticator(operator_key=lambda: configured_key.digest)

    def opens(key: str) -> bool:
        return authenticator.authenticate_cached({"X-API-Key": key}).is_authenticated

    assert (opens(FIRST), opens(SECOND)) == (True, False)
    running = asyncio.get_running_loop().create_task(configured_key.run())
    path.write_text(f"{SECOND}\n")
    await until(lambda: opens(SECOND))
    assert not opens(FIRST)

    path.write_text("short")
    await until(lambda: bool(caplog.records))
    path.unlink()
    await until(lambda: len(caplog.records) > 1)
    assert opens(SECOND)
    assert [record.levelno for record in caplog.records] == [logging.ERROR] * 2
    assert "it holds 5 characters; a key has 32 or more" in caplog.text
    assert SECOND not in caplog.text

    path.write_text(FIRST)
    await until(lambda: opens(FIRST))
    running.cancel()


def test_a_file_that_holds_no_key_keeps_a_node_from_starting(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match=r"ENGRAM_OPERATOR_KEY_FILE is .*operator.key: it cannot be read"):
        ConfiguredKey(KeySetting(name="ENGRAM_OPERATOR_KEY", file=tmp_path / "operator.key"))
