"""The container files use only existing settings, and only syntax that old and new builders, and Compose from 2.24.4 on, accept."""

import json
import os
import re
import subprocess
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest
import yaml
from pathspec import GitIgnoreSpec

from engram.cli.own_nodes import is_own_node
from engram.settings.catalog import ENGRAM_PREFIX, SETTINGS
from engram.settings.config import Config

PROJECT = Path(__file__).parents[2]
EXAMPLE = PROJECT / ".env.example"
ONE, CLUSTER = PROJECT / "docker-compose.yml", PROJECT / "docker-compose.cluster.yml"
COMPOSE_FILES = [pytest.param(ONE, id="one"), pytest.param(CLUSTER, id="cluster")]


def variables(path: Path) -> dict[str, str]:
    """Return the variables that a compose file interpolates, with their defaults."""
    return dict(re.findall(r"\$\{([A-Z0-9_]+):-([^}]*)\}", path.read_text()))


def read_service(path: Path, name: str) -> dict[str, Any]:
    """Return a service with what it extends. Of its parts only the environment is merged; the others are replaced."""
    own = yaml.safe_load(path.read_text().replace("!override ", "").replace("!override\n", "\n"))["services"][name]
    if "extends" not in own:
        return own
    base = read_service(PROJECT / own["extends"]["file"], own["extends"]["service"])
    return base | own | {"environment": base.get("environment", {}) | own.get("environment", {})}


def environment(path: Path, service: str, overrides: Mapping[str, str]) -> dict[str, str]:
    """Return a node's environment when `overrides` is set on the host."""
    return {
        name: re.sub(r"\$\{(\w+):-([^}]*)\}", lambda match: overrides.get(match[1], match[2]), value)
        for name, value in read_service(path, service)["environment"].items()
    }


def render(*paths: Path, **overrides: str) -> dict[str, Any]:
    """Return the project as Compose itself reads it, which needs no Docker daemon."""
    script = "source scripts/compose.sh; find_compose"
    found = subprocess.run(["bash", "-c", script], cwd=PROJECT, capture_output=True, text=True, check=False)
    if found.returncode != 0:
        pytest.skip(f"NOT CHECKED: {paths[0].name} as Compose reads it; {found.stdout.strip()}")
    command = [
        *found.stdout.split(),
        "--env-file",
        os.devnull,
        *(f"--file={path}" for path in paths),
        "config",
        "--format",
        "json",
    ]
    environ = {name: os.environ[name] for name in ("PATH", "HOME") if name in os.environ} | overrides
    return json.loads(subprocess.run(command, env=environ, capture_output=True, check=True).stdout)


def examples() -> Iterator[tuple[str, str]]:
    """Yield each name in `.env.example` with its value."""
    yield from re.findall(r"^#([A-Z][A-Z0-9_]*)=(.*)$", EXAMPLE.read_text(), re.MULTILINE)


class TestExample:
    def test_env_example_changes_no_setting(self) -> None:
        assert Config.from_env({}, EXAMPLE) == Config.from_env({})

    def test_env_example_is_valid_with_every_line_enabled(
        self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(os, "environ", {})  # some of the lines are exported
        file = tmp_path / ".env"
        file.write_text("\n".join(f"{name}={value}" for name, value in examples()))

        config = Config.from_env({}, file)

        assert config.peers == {2: "127.0.0.1:9002", 3: "127.0.0.1:9003"}
        assert config.warnings == ()

    def test_env_example_has_no_key_that_works(self) -> None:
        config = Config.from_env(
            {name: value for name, value in examples() if name.endswith("_KEY") and "TLS" not in name}
        )

        assert (config.operator_key.value, config.metrics_key.value) == (None, None)

    def test_env_example_lists_each_name_once(self) -> None:
        names = [name for name, _ in examples()]

        assert len(set(names)) == len(names)

    def test_other_env_example_names_are_compose_variables(self) -> None:
        setting_names = {setting.name for setting in SETTINGS}

        compose_names = {*variables(ONE), *variables(CLUSTER), *read_service(ONE, "engram")["build"]["args"]}

        assert {name for name, _ in examples()} - setting_names == compose_names - setting_names

    @pytest.mark.parametrize("path", COMPOSE_FILES)
    def test_env_example_has_the_compose_defaults(self, path: Path) -> None:
        example_values = dict(examples()) | {"RAFT_TLS": "off"}  # the example has it beside certificates

        assert {name: example_values[name] for name, default in variables(path).items() if default} == {
            name: default for name, default in variables(path).items() if default
        }


OF_THE_FILES = {
    "ENGRAM_BIND_ADDR", "ENGRAM_DATA_DIR", "RAFT_DB_PATH", "REDIS_URL", "NODE_ID", "RAFT_ADDR", "RAFT_ADVERTISE_ADDR",
    "ENGRAM_ADVERTISE_ADDR", "CLUSTER_PEERS", "CLUSTER_HTTP_PEERS", "ENGRAM_PUBLISHED_HOST",
}  # fmt: skip
"""Settings that follow from the compose files' ports, volumes and services."""

OF_A_CLUSTER = {"RAFT_TLS", "RAFT_TLS_DIR", "ENGRAM_HEARTBEAT_MS", "ENGRAM_ELECTION_MS", "ENGRAM_REPLACE_LOST_DISKS"}


class TestCompose:
    @pytest.mark.parametrize(("path", "service", "others"), [(ONE, "engram", OF_A_CLUSTER), (CLUSTER, "node-1", set())])
    def test_every_setting_reaches_the_node(self, path: Path, service: str, others: set[str]) -> None:
        """Of the shell's variables, a container gets only those that are listed in its environment."""
        setting_names = (
            {setting.name for setting in SETTINGS if setting.used} - OF_THE_FILES - others - {"ENGRAM_HOSTS"}
        )
        overrides = {name: f"said of {name}" for name in setting_names}

        reached = environment(path, service, overrides)

        assert {name: reached.get(name) for name in setting_names} == overrides

    @pytest.mark.parametrize(("path", "service"), [(ONE, "engram"), (CLUSTER, "node-1")])
    @pytest.mark.parametrize("hosts", ["", "memory.example"])
    def test_a_command_in_a_container_sends_the_operator_key_to_the_node(
        self, path: Path, service: str, hosts: str
    ) -> None:
        config = Config.from_env(environment(path, service, {"ENGRAM_HOSTS": hosts}))

        assert is_own_node(f"http://{service}:3000", config)
        assert is_own_node("https://memory.example", config) == bool(hosts)

    @pytest.mark.parametrize(("path", "service"), [(ONE, "engram"), (CLUSTER, "node-1")])
    def test_credentials_of_buckets_and_the_hub_reach_the_node(self, path: Path, service: str) -> None:
        overrides = dict.fromkeys(["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "HF_TOKEN", "HF_ENDPOINT"], "given")

        assert overrides.items() <= environment(path, service, overrides).items()

    @pytest.mark.parametrize(("path", "service"), [(ONE, "engram"), (CLUSTER, "node-1")])
    def test_no_setting_for_a_node_on_the_host_reaches_the_container(self, path: Path, service: str) -> None:
        """All of `.env` passes, unless the file sets the name. With another path for its log, a node would start empty."""
        assert read_service(path, service)["env_file"] == [{"path": ".env", "required": False}]
        assert OF_THE_FILES | {"HF_HOME", "HF_HUB_CACHE"} <= environment(path, service, {}).keys()

    @pytest.mark.parametrize("path", COMPOSE_FILES)
    def test_compose_variables_are_not_mistaken_for_settings(self, path: Path) -> None:
        """A server that is started in the same folder reads the same `.env`."""
        own = variables(path).keys() - {setting.name for setting in SETTINGS}

        assert not any(name.startswith(ENGRAM_PREFIX) for name in own)

    def test_redis_evicts_before_its_container_is_out_of_memory(self) -> None:
        pattern = r"--maxmemory, (\d+)mb, --maxmemory-policy, volatile-lru.*?mem_limit: (\d+)m"

        [(redis_mb, container_mb)] = re.findall(pattern, ONE.read_text(), re.DOTALL)

        assert 2 * int(redis_mb) <= int(container_mb)

    def test_one_node_runs_alone(self) -> None:
        config = Config.from_env(environment(ONE, "engram", {}))

        assert config.node_id is None
        assert config.warnings == ()

    def test_the_nodes_know_one_another_by_what_each_announces(self) -> None:
        nodes = {number: Config.from_env(environment(CLUSTER, f"node-{number}", {})) for number in (1, 2, 3)}
        announced = {number: node.raft_address for number, node in nodes.items()}

        for number, node in nodes.items():
            assert node.node_id == number
            assert {**node.peers, number: node.raft_address} == announced
            assert node.warnings == ()

    @pytest.mark.parametrize("number", [1, 2, 3])
    def test_the_log_is_offered_only_on_the_network_of_the_nodes(self, number: int) -> None:
        bind = Config.from_env(environment(CLUSTER, f"node-{number}", {})).raft_bind

        assert [bind.host] == read_service(CLUSTER, f"node-{number}")["networks"]["peers"]["aliases"]

    def test_redirects_lead_to_the_ports_that_are_published(self) -> None:
        overrides = {"HTTP_PORT_2": "8081", "ADVERTISE_HOST": "memory.example"}
        nodes = [Config.from_env(environment(CLUSTER, f"node-{number}", overrides)) for number in (1, 2, 3)]

        assert [node.http_address for node in nodes] == [
            "memory.example:3000",
            "memory.example:8081",
            "memory.example:3002",
        ]
        for number in (1, 2, 3):
            assert f"${{HTTP_PORT_{number}:-{2999 + number}}}:3000" in CLUSTER.read_text()

    def test_an_election_timeout_outlasts_the_stalls_of_a_shared_disk(self) -> None:
        assert Config.from_env(environment(CLUSTER, "node-1", {})).election_ms >= 1000

    @pytest.mark.parametrize("path", COMPOSE_FILES)
    @pytest.mark.parametrize(
        "newer",
        [r"^version:", r"^name:", r"^include:", "start_interval", "host_ip", r"\$\{[^}]*\$\{", r"^ +develop:"],
    )
    def test_compose_files_avoid_syntax_that_old_engines_refuse(self, path: Path, newer: str) -> None:
        assert re.search(newer, path.read_text(), re.MULTILINE) is None


@pytest.mark.node
@pytest.mark.parametrize("path", COMPOSE_FILES)
@pytest.mark.long  # only the long checks have Compose
class TestAsComposeReadsThem:
    @pytest.mark.parametrize("overrides", [{}, {"PUBLISH_HOST": "10.0.0.5"}])
    def test_a_node_publishes_only_http_and_is_told_where(self, path: Path, overrides: dict[str, str]) -> None:
        nodes = [service for service in render(path, **overrides)["services"].values() if "build" in service]
        host = overrides.get("PUBLISH_HOST", "127.0.0.1")

        assert [[(port["host_ip"], port["target"]) for port in node["ports"]] for node in nodes] == [[(host, 3000)]] * (
            1 if path == ONE else 3
        )
        assert {node["environment"]["ENGRAM_PUBLISHED_HOST"] for node in nodes} == {host}

    def test_each_node_has_a_volume_and_a_redis_of_its_own(self, path: Path) -> None:
        project = render(path)
        nodes = [service for service in project["services"].values() if "build" in service]

        assert [volume["source"] for node in nodes for volume in node["volumes"]] == list(project["volumes"])
        for node in nodes:
            [redis] = node["depends_on"]
            assert node["environment"]["REDIS_URL"] == f"redis://{redis}:6379/0"

    def test_redis_writes_no_files(self, path: Path) -> None:
        servers = [service for name, service in render(path)["services"].items() if name.startswith("redis")]

        assert servers
        for server in servers:
            assert server["command"][1:5] == ["--save", "", "--appendonly", "no"]
            assert (server.get("volumes"), server["tmpfs"]) == (
                None,
                ["/data"],
            )  # or the image would get a volume there


@pytest.mark.node
@pytest.mark.long
def test_with_certificates_each_node_mounts_only_its_own_and_keeps_its_data() -> None:
    services = render(CLUSTER, PROJECT / "docker-compose.tls.yml", RAFT_TLS="required")["services"]

    for name in ("node-1", "node-2", "node-3"):
        mounts = {volume["target"]: volume["source"] for volume in services[name]["volumes"]}
        environ = services[name]["environment"]
        assert mounts == {"/data": name.replace("node", "data"), environ["RAFT_TLS_DIR"]: str(PROJECT / "certs" / name)}
        assert environ["RAFT_TLS"] == "required"


@pytest.mark.parametrize("path", ["certs/ca.key", "certs/node-1/node.key", "admin.key", "new/ca.key", "ann.token"])
def test_git_ignores_the_secrets_that_the_manual_makes(path: str) -> None:
    patterns = GitIgnoreSpec.from_lines((PROJECT / ".gitignore").read_text().splitlines())

    assert patterns.match_file(path)


class TestDockerfile:
    @pytest.mark.parametrize("newer", ["# syntax", "--mount", "--chmod", "--link", "<<", "--start-interval"])
    def test_dockerfile_works_with_all_builders(self, newer: str) -> None:
        assert newer not in (PROJECT / "Dockerfile").read_text()

    def test_the_node_is_not_root_and_owns_its_data(self) -> None:
        lines = (PROJECT / "Dockerfile").read_text().splitlines()

        assert lines[-1] == "USER engram"
        assert next(number for number, line in enumerate(lines) if "chown engram:engram /data" in line) < lines.index(
            "VOLUME /data"
        )
