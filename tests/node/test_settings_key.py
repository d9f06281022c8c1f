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
from engram.settings.config import Config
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


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("# make one with openssl rand -hex 32", "comment"),
        (f"{FIRST} # production", "comment"),
        ("$(cat /run/secrets/engram-operator-key)", "nothing has expanded"),
        ("`cat /run/secrets/engram-operator-key`", "nothing has expanded"),
        ("${ENGRAM_OPERATOR_KEY_OF_PRODUCTION}", "nothing has expanded"),
        ("production-${THE_SECRET:-}-of-the-memory", "nothing has expanded"),
        ("$THE_OPERATOR_KEY_OF_ENGRAM_IN_PRODUCTION", "nothing has expanded"),
        ("%THE_OPERATOR_KEY_OF_ENGRAM_IN_PRODUCTION%", "nothing has expanded"),
        ("${{ secrets.ENGRAM_OPERATOR_KEY }}", "nothing has expanded"),
        ("{{ vault_engram_operator_key_prod }}", "nothing has expanded"),
        ("<a text of at least 32 characters here>", "sample"),
        ("a-text-of-32-characters-or-more-1", "sample"),
        ("a-text-of-32-characters-or-more-2", "sample"),
    ],
)
@pytest.mark.parametrize("name", ["ENGRAM_OPERATOR_KEY", "ENGRAM_METRICS_KEY"])
def test_a_placeholder_is_no_key(name: str, text: str, reason: str, tmp_path: Path) -> None:
    path = tmp_path / "key"
    path.write_text(f"{text}\n")

    with pytest.raises(ConfigError, match=f"{name} is malformed .*{reason}"):
        Config.from_env({name: text})
    with pytest.raises(ConfigError, match=f"{name}_FILE is .*{reason}"):
        ConfiguredKey(KeySetting(name=name, file=path))


@pytest.mark.parametrize(
    "text", ["x#7$kQ(2%v`Lw{9<Zr>4&Tn$b8^Hs1!Ud", "six words are quite long enough here", f"$2b$12${FIRST}"]
)
def test_a_key_may_have_spaces_and_symbols(text: str) -> None:
    assert Config.from_env({"ENGRAM_OPERATOR_KEY": text}).operator_key.value == text


def test_a_file_that_holds_no_key_keeps_a_node_from_starting(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match=r"ENGRAM_OPERATOR_KEY_FILE is .*operator.key: it cannot be read"):
        ConfiguredKey(KeySetting(name="ENGRAM_OPERATOR_KEY", file=tmp_path / "operator.key"))
