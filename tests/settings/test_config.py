"""The settings: defaults, what is refused, and that everything wrong is said at once."""

import os
from itertools import product
from pathlib import Path

import pytest

from engram.errors import ConfigError
from engram.settings.catalog import SETTINGS
from engram.settings.config import Config
from engram.util.addresses import Address

SECRET = "sk-very-secret"


def problems(environ: dict[str, str], dotenv: Path | None = None) -> list[str]:
    with pytest.raises(ConfigError) as raised:
        Config.from_env(environ, dotenv)
    return [line.removeprefix("  - ") for line in str(raised.value).splitlines()[1:]]


def test_nothing_needs_to_be_set() -> None:
    config = Config.from_env({})

    assert (config.bind_host, config.bind_port) == ("127.0.0.1", 3000)
    assert config.log_path == Path("data/raft/engram.db")
    assert config.lance_uri == "data/lancedb"
    assert (config.embedder, config.embedding_dimension) == ("builtin", 256)
    assert (config.short_term_count, config.write_timeout_s) == (20, 5.0)
    assert config.recall_cache_bytes_max == 128 * 1024 * 1024
    assert config.warnings == ()


def test_paths_follow_the_data_directory_unless_they_are_set_themselves() -> None:
    config = Config.from_env({"ENGRAM_DATA_DIR": "/srv/engram", "LANCE_DB_PATH": "s3://bucket/memory"})

    assert config.log_path == Path("/srv/engram/raft/engram.db")
    assert config.projections_path == Path("/srv/engram/projections.db")
    assert config.lance_uri == "s3://bucket/memory"


def test_all_problems_are_reported_in_one_message() -> None:
    reported = problems({"SHORT_TERM_COUNT": "0", "LOG_FORMAT": "xml", "ENGRAM_DATADIR": "x", "REDIS_URL": "nowhere"})

    assert len(reported) == 4
    assert "SHORT_TERM_COUNT is '0': it takes an integer from 1 to 100000" in reported
    assert "LOG_FORMAT is 'xml': it takes pretty, json" in reported
    assert "ENGRAM_DATADIR is not a setting; did you mean ENGRAM_DATA_DIR?" in reported


def test_invalid_value_is_reported_once() -> None:
    assert len(problems({"ENGRAM_ELECTION_MS": "soon", "ENGRAM_AUTH": "no", "EMBEDDER": "openia"})) == 3


def test_unknown_name_with_the_engram_prefix_is_rejected(subtests: pytest.Subtests) -> None:
    for name in ["ENGRAM_X", "ENGRAM_BIND_ADDRESS", "ENGRAM_"]:
        with subtests.test(name=name):
            assert problems({name: "1"})[0].startswith(f"{name} is not a setting")


def test_kubernetes_service_variables_are_ignored(subtests: pytest.Subtests) -> None:
    """As it does in every container of the namespace, for a Service called `engram`, `engram-http`, ..."""
    for service in ["ENGRAM", "ENGRAM_HTTP", "ENGRAM_2"]:
        with subtests.test(service=service):
            variables = {
                f"{service}_SERVICE_HOST": "10.0.3.7",
                f"{service}_SERVICE_PORT": "3000",
                f"{service}_SERVICE_PORT_HTTP": "3000",
                f"{service}_PORT": "tcp://10.0.3.7:3000",
                f"{service}_PORT_3000_TCP": "tcp://10.0.3.7:3000",
                f"{service}_PORT_3000_TCP_PROTO": "tcp",
                f"{service}_PORT_3000_TCP_PORT": "3000",
                f"{service}_PORT_3000_TCP_ADDR": "10.0.3.7",
            }

            assert Config.from_env(variables) == Config.from_env({})


def test_docker_link_variables_are_ignored() -> None:
    variables = {"ENGRAM_NAME": "/app/engram", "ENGRAM_ENV_LANG": "C"}
    a_range = {f"ENGRAM_PORT_3000_TCP_{end}": "x" for end in ("START", "END", "PORT_START", "PORT_END")}

    assert Config.from_env(variables | a_range) == Config.from_env({})


def test_client_library_variables_are_ignored() -> None:
    names = ("ENGRAM_URL", "ENGRAM_KEY", "ENGRAM_CA_FILE", "ENGRAM_USER", "ENGRAM_SESSION", "ENGRAM_HOOKS")

    assert Config.from_env(dict.fromkeys(names, "x")) == Config.from_env({})


def test_common_wrong_name_suggests_the_right_setting(subtests: pytest.Subtests) -> None:
    for name, meant in [
        ("ENGRAM_PORT", "ENGRAM_BIND_ADDR"),
        ("ENGRAM_HOST", "ENGRAM_BIND_ADDR"),
        ("ENGRAM_DATA", "ENGRAM_DATA_DIR"),
        ("ENGRAM_NODE_ID", "NODE_ID"),
        ("ENGRAM_RAFT_ADDR", "RAFT_ADDR"),
        ("ENGRAM_EMBEDDER", "EMBEDDER"),
        ("ENGRAM_DATADIR", "ENGRAM_DATA_DIR"),
    ]:
        with subtests.test(name=name):
            assert problems({name: "3500"}) == [f"{name} is not a setting; did you mean {meant}?"]


def test_shared_prefix_alone_causes_no_suggestion() -> None:
    assert problems({"ENGRAM_TOKEN": "x"}) == ["ENGRAM_TOKEN is not a setting"]


def test_lower_case_name_causes_a_warning(tmp_path: Path) -> None:
    (tmp_path / ".env").write_text("redis_url=redis://cache\n")

    assert Config.from_env({"engram_data_dir": "/srv"}, tmp_path / ".env").warnings == (
        f"{tmp_path}/.env: redis_url is not a setting; did you mean REDIS_URL?",
        "engram_data_dir is not a setting: it is written ENGRAM_DATA_DIR",
    )


def test_variable_of_another_program_is_ignored() -> None:
    assert Config.from_env({"PATH": "/bin", "SHORT_TERM": "1"}).warnings == ()


def test_host_and_port_of_the_command_line_win_one_by_one() -> None:
    environ = {"ENGRAM_BIND_ADDR": "10.0.0.1:3000"}

    assert Config.from_env(environ, port=3500).bind_port == 3500
    assert Config.from_env(environ, port=3500).bind_host == "10.0.0.1"
    assert (config := Config.from_env(environ, host="[::1]")).bind_host == "::1"
    assert config.bind_port == 3000
    with pytest.raises(ConfigError, match="--host is 'here:80': it takes a name or an address, without a port"):
        Config.from_env(environ, host="here:80")


def test_unsupported_lancedb_uri_is_rejected() -> None:
    [problem] = problems({"LANCE_DB_PATH": "s4://bucket/memories"})

    assert "LANCE_DB_PATH" in problem
    assert "its scheme is 's4'; it takes a folder, or an address with one of file, " in problem
    for address in ("s3://bucket/memories", "gs://b", "az://c/d", "/var/lib/engram", "file:///srv"):
        assert Config.from_env({"LANCE_DB_PATH": address}).lance_uri == address


class TestPaths:
    """Values that a shell would have changed, but did not see."""

    def test_paths_are_expanded_as_by_a_shell(self, subtests: pytest.Subtests) -> None:
        for value, name in product(
            [
                "~/memory",
                "$HOME/memory",
                "${HOME}/memory",
                '"~/memory"',
                "'/home/ada/memory' ",
                "\u201c/home/ada/memory\u201d",
                "\u201e~/memory\u201c",
            ],
            ["ENGRAM_DATA_DIR", "RAFT_DB_PATH", "LANCE_DB_PATH"],
        ):
            with subtests.test(value=value, name=name):
                config = Config.from_env({"HOME": "/home/ada", name: value})

                paths = {
                    "ENGRAM_DATA_DIR": config.data_dir,
                    "RAFT_DB_PATH": config.log_path,
                    "LANCE_DB_PATH": config.lance_uri,
                }
                assert str(paths[name]) == "/home/ada/memory"

    def test_invalid_path_is_rejected(self, subtests: pytest.Subtests) -> None:
        for value, problem in [
            ('"/data', "at one end only"),
            ("$NOWHERE/data", "NOWHERE, which it names, is not set"),
            ("~nobody-of-this-name/data", "has no home folder here"),
            ("C:\\Users\\ada", "separated by /"),
            ("C:/Users/ada", "of this system"),
            ("%USERPROFILE%/data", "${HOME}"),
            ("$(pwd)/data", "not expanded by a shell"),
            ("/data # the disk", "comment"),
            ("/da\nta", "control character"),
            ("file:///data", "takes a folder"),
        ]:
            with subtests.test(value=value):
                (message,) = problems({"ENGRAM_DATA_DIR": value})

                assert message.startswith("ENGRAM_DATA_DIR is ")
                assert problem in message

    def test_windows_drive_is_rejected_for_lancedb(self) -> None:
        assert "of this system" in problems({"LANCE_DB_PATH": "C:/engram"})[0]

    def test_a_folder_with_the_literal_name_is_not_passed_over(
        self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.chdir(tmp_path)
        Path("~/memory").mkdir(parents=True)

        (problem,) = problems({"HOME": "/home/ada", "ENGRAM_DATA_DIR": "~/memory"})

        assert f"it means /home/ada/memory, but {tmp_path}/~/memory exists: move that to /home/ada/memory" in problem

    def test_url_is_not_expanded_as_a_path(self) -> None:
        assert Config.from_env({"LANCE_DB_PATH": "az://$web/a%20b%20"}).lance_uri == "az://$web/a%20b%20"


def test_quotation_marks_around_a_value_do_not_count() -> None:
    environ = {"SHORT_TERM_COUNT": '"7"', "LOG_LEVEL": "'debug' ", "OPENAI_API_KEY": f'"{SECRET}"', "NODE_ID": '""'}

    config = Config.from_env(environ)

    assert (config.short_term_count, config.log_level, config.openai_api_key) == (7, "debug", SECRET)
    assert "one end only" in problems({"SUMMARIZER_MODEL": '"model'})[0]


def test_an_empty_value_counts_as_unset() -> None:
    assert Config.from_env({"OPENAI_API_KEY": "", "NODE_ID": " ", "EMBEDDING_DIMENSION": ""}).embedder == "builtin"


FREE_TEXT = {
    "ENGRAM_DATA_DIR",
    "RAFT_DB_PATH",
    "LANCE_DB_PATH",
    "OPENAI_API_KEY",
    "EMBEDDING_MODEL",
    "SUMMARIZER_MODEL",
    "OTEL_EXPORTER_OTLP_ENDPOINT",
    "OTEL_EXPORTER_OTLP_HEADERS",
    "EMBEDDING_QUERY_PREFIX",
    "EMBEDDING_TEXT_PREFIX",
    "KNOWLEDGE_MODEL",
    "OTEL_SERVICE_NAME",
    "ENGRAM_ACCEPT_LOSS",
    "OTEL_TRACES_EXPORTER",
    "OTEL_EXPORTER_OTLP_PROTOCOL",
    "OTEL_TRACES_SAMPLER",
    "OTEL_TRACES_SAMPLER_ARG",
}


@pytest.mark.slow
def test_every_typed_setting_rejects_invalid_values(subtests: pytest.Subtests) -> None:
    for name in [setting.name for setting in SETTINGS if setting.name not in FREE_TEXT]:
        with subtests.test(name=name):
            assert any(name in problem for problem in problems({"EMBEDDER": "openai", name: "\x01"}))


class TestEmbedder:
    @pytest.mark.parametrize(
        ("environ", "kept_dimension", "warnings"),
        [
            ({"OPENAI_API_KEY": SECRET}, 1536, 0),
            ({"OPENAI_BASE_URL": "http://127.0.0.1:8085/v1"}, 1536, 0),
            ({"OPENAI_API_KEY": SECRET, "EMBEDDING_MODEL": "text-embedding-3-large"}, 3072, 1),
            ({"OPENAI_API_KEY": SECRET, "EMBEDDING_MODEL": "nomic", "EMBEDDING_DIMENSION": "768"}, 768, 1),
            ({"OPENAI_API_KEY": SECRET, "EMBEDDING_MODEL": "nomic"}, None, 1),
            ({"EMBEDDING_DIMENSION": "1536"}, None, 1),
            ({"EMBEDDING_DIMENSION": "auto"}, None, 1),
            ({"OPENAI_API_KEY": f"{SECRET} here"}, None, 1),
            ({"OPENAI_API_KEY": SECRET, "OPENAI_BASE_URL": "localhost:11434"}, None, 1),
        ],
    )
    def test_variables_of_other_programs_choose_no_server_and_stop_no_start(
        self, environ: dict[str, str], kept_dimension: int | None, warnings: int
    ) -> None:
        config = Config.from_env(environ)

        assert (config.embedder, config.embedding_dimension) == ("builtin", 256)
        assert (config.summaries.summarizer, config.learning) == ("extractive", None)
        assert (config.kept_server_dimension, len(config.warnings)) == (kept_dimension, warnings)
        assert SECRET not in "".join(config.warnings)

    def test_a_folder_with_a_pretrained_embedder_starts_beside_the_variables_of_a_server(self, tmp_path: Path) -> None:
        folder = {"ENGRAM_DATA_DIR": str(tmp_path)}
        Config.from_env({**folder, "EMBEDDER": "minilm"}).remember_models(is_new_folder=True)

        config = Config.from_env({**folder, "OPENAI_API_KEY": SECRET, "EMBEDDING_DIMENSION": "1536"})

        assert (config.embedder, config.embedding_dimension, config.kept_server_dimension) == ("minilm", 384, None)

    def test_builtin_embedder_can_be_chosen_despite_an_openai_key(self) -> None:
        assert Config.from_env({"OPENAI_API_KEY": SECRET, "EMBEDDER": "builtin"}).embedder == "builtin"

    def test_openai_without_a_key_and_a_server_is_refused(self) -> None:
        assert problems({"EMBEDDER": "openai"}) == ["EMBEDDER is 'openai': it needs OPENAI_API_KEY or OPENAI_BASE_URL"]

    def test_dimension_defaults_to_that_of_the_model(self) -> None:
        large = {"EMBEDDER": "openai", "OPENAI_API_KEY": SECRET, "EMBEDDING_MODEL": "text-embedding-3-large"}

        assert Config.from_env({**large, "EMBEDDING_MODEL": ""}).embedding_dimension == 1536
        assert Config.from_env(large).embedding_dimension == 3072
        assert Config.from_env({**large, "EMBEDDING_DIMENSION": "1024"}).embedding_dimension == 1024

    def test_unknown_model_needs_a_dimension(self) -> None:
        unknown = {"EMBEDDER": "openai", "OPENAI_BASE_URL": "http://localhost:1", "EMBEDDING_MODEL": "all-MiniLM-L6-v2"}

        assert problems(unknown) == ["EMBEDDING_DIMENSION must be set: the dimension of 'all-MiniLM-L6-v2' is unknown"]
        assert Config.from_env({**unknown, "EMBEDDING_DIMENSION": "384"}).embedding_dimension == 384

    def test_builtin_embedder_has_a_fixed_dimension(self) -> None:
        assert "256 dimensions" in problems({"EMBEDDER": "builtin", "EMBEDDING_DIMENSION": "1536"})[0]

    def test_minilm_is_chosen_by_name_and_has_a_fixed_dimension(self) -> None:
        config = Config.from_env({"EMBEDDER": "minilm", "OPENAI_API_KEY": SECRET})

        assert (config.embedder, config.embedding_dimension) == ("minilm", 384)
        assert problems({"EMBEDDER": "minilm", "EMBEDDING_DIMENSION": "256"}) == [
            "EMBEDDING_DIMENSION is 256: vectors of the embedder 'minilm' have 384 dimensions"
        ]

    def test_an_unused_recall_model_warns_only_if_the_user_named_it(self, tmp_path: Path) -> None:
        folder = {"ENGRAM_DATA_DIR": str(tmp_path)}
        Config.from_env(folder).remember_models(is_new_folder=True)

        remembered = Config.from_env({**folder, "EMBEDDER": "minilm"})
        named = Config.from_env({**folder, "EMBEDDER": "minilm", "ENGRAM_RECALL_MODEL": "minilm"})

        assert (remembered.recall_model, remembered.warnings) == ("multilingual", ())
        assert named.warnings == ("ENGRAM_RECALL_MODEL is 'minilm', but EMBEDDER is 'minilm', which ranks alone",)

    def test_a_pretrained_model_is_used_once_it_is_named(self) -> None:
        named = {"ENGRAM_EMBEDDER_MODEL": "intfloat/e5-small-v2", "OPENAI_API_KEY": SECRET}
        config, other = Config.from_env(named), Config.from_env({**named, "EMBEDDER": "builtin"})

        assert (config.embedder, config.embedder_model) == ("minilm", "intfloat/e5-small-v2")
        assert (config.embedding_dimension, config.warnings) == (0, ())
        assert Config.from_env({**named, "EMBEDDING_DIMENSION": "384"}).embedding_dimension == 384
        assert other.embedder == "builtin"
        assert "memory can be moved to that model" in other.warnings[0]

    def test_unused_embedding_model_causes_a_warning(self) -> None:
        assert "EMBEDDING_MODEL" in Config.from_env({"EMBEDDING_MODEL": "text-embedding-3-large"}).warnings[0]
        assert "'minilm'" in Config.from_env({"EMBEDDER": "minilm", "EMBEDDING_MODEL": "x"}).warnings[0]


class TestSecrets:
    def test_repr_contains_no_secret(self) -> None:
        config = Config.from_env({"OPENAI_API_KEY": SECRET, "OPENAI_BASE_URL": f"https://user:{SECRET}@host/v1"})

        assert SECRET not in repr(config)
        assert config.openai_api_key == SECRET

    def test_errors_contain_no_secret(self) -> None:
        reported = problems(
            {
                "SUMMARIZER": "openai",
                "OPENAI_BASE_URL": f"ftp://user:{SECRET}@host",
                "REDIS_URL": f"http://:{SECRET}@host",
            }
        )

        assert len(reported) == 2
        assert SECRET not in "".join(reported)

    def test_key_invalid_in_a_header_is_rejected_without_showing_it(self, subtests: pytest.Subtests) -> None:
        for junk in ["é", "\x7f", " two words", "\ttab"]:
            with subtests.test(junk=junk):
                (message,) = problems({"EMBEDDER": "openai", "OPENAI_API_KEY": f"{SECRET}{junk}end"})

                assert "OPENAI_API_KEY is malformed (its value is not shown)" in message
                assert SECRET not in message

    def test_invalid_base_url_is_rejected_without_showing_it(self, subtests: pytest.Subtests) -> None:
        for address in ["http://[::1", "http://host:99999/v1", f"http://host:{SECRET}/v1", "http://a b"]:
            with subtests.test(address=address):
                (message,) = problems({"OPENAI_BASE_URL": address, "EMBEDDER": "openai"})

                assert "OPENAI_BASE_URL is malformed (its value is not shown)" in message
                assert SECRET not in message


class TestOldNames:
    def test_old_names_are_accepted_with_a_warning(self) -> None:
        config = Config.from_env({"LANCEDB_PATH": "/old", "RUST_LOG": "debug"})

        assert (config.lance_uri, config.log_level) == ("/old", "debug")
        assert config.warnings == (
            "LANCEDB_PATH is an old name; use LANCE_DB_PATH",
            "RUST_LOG is an old name; use LOG_LEVEL",
        )

    def test_new_name_wins_over_the_old_one(self) -> None:
        assert Config.from_env({"LANCEDB_PATH": "/old", "LANCE_DB_PATH": "/new"}).lance_uri == "/new"

    def test_rust_log_directives_are_parsed(self, subtests: pytest.Subtests) -> None:
        for value, level in [
            ("warn", "warning"),
            ("info,engram=trace", "debug"),
            ("hyper=debug,ERROR", "error"),
            ("off", "critical"),
        ]:
            with subtests.test(value=value):
                assert Config.from_env({"RUST_LOG": value}).log_level == level

    def test_log_directives_without_a_level_for_engram_are_rejected(self) -> None:
        assert "RUST_LOG" in problems({"RUST_LOG": "hyper=debug"})[0]


class TestRedis:
    def test_redis_url_is_accepted_and_its_password_is_hidden(self) -> None:
        url = f"rediss://user:{SECRET}@cache:6380/3"

        config = Config.from_env({"REDIS_URL": url})

        assert config.redis_url == url
        assert config.warnings == ()
        assert SECRET not in repr(config)

    def test_redis_is_off_without_a_url(self) -> None:
        assert Config.from_env({}).redis_url is None

    def test_non_numeric_redis_database_is_rejected_without_showing_the_url(self, subtests: pytest.Subtests) -> None:
        for database in ["cache", "1/2", "-1", "٣"]:
            with subtests.test(database=database):
                (message,) = problems({"REDIS_URL": f"redis://:{SECRET}@cache/{database}"})

                assert message.startswith("REDIS_URL is malformed (its value is not shown)")
                assert SECRET not in message

    def test_non_redis_url_is_rejected_without_showing_it(self, subtests: pytest.Subtests) -> None:
        for url in ["cache:6379", "http://cache", "redis://", f"redis://:{SECRET}@cache:65536"]:
            with subtests.test(url=url):
                (message,) = problems({"REDIS_URL": url})

                assert message.startswith("REDIS_URL is malformed (its value is not shown): it takes an address")


class TestWhatThisVersionCannotDo:
    def test_unused_settings_are_validated_and_cause_a_warning(self) -> None:
        assert Config.from_env({"KNOWLEDGE_CHANNEL_SIZE": "4"}).warnings == (
            "KNOWLEDGE_CHANNEL_SIZE is set, but nothing in this version uses it yet",
        )

    def test_knowledge_is_found_by_rules_or_not_at_all(self) -> None:
        assert [
            Config.from_env({"KNOWLEDGE_EXTRACTOR": choice}).finds_knowledge for choice in ("rules", "mock", "off")
        ] == [True, True, False]
        (warning,) = Config.from_env({"KNOWLEDGE_EXTRACTOR": "openai"}).warnings
        assert "nothing is learned" in warning
        assert "did you mean rules?" in problems({"KNOWLEDGE_EXTRACTOR": "rule"})[0]


class TestSummarizer:
    def test_summarizer_needs_no_settings(self) -> None:
        summaries = Config.from_env({}).summaries

        assert (summaries.summarizer, summaries.threshold, summaries.window) == ("extractive", 50, 20)

    def test_openai_summarizer_needs_a_server(self) -> None:
        assert problems({"SUMMARIZER": "openai"}) == [
            "SUMMARIZER is 'openai': it needs OPENAI_API_KEY or OPENAI_BASE_URL, or SUMMARIZER_API_KEY or SUMMARIZER_BASE_URL"
        ]
        assert Config.from_env({"SUMMARIZER": "openai", "OPENAI_API_KEY": "k"}).summaries.model is None

    @pytest.mark.parametrize(
        ("own", "expected"),
        [
            ({}, ("http://shared", "shared-key")),
            ({"SUMMARIZER_BASE_URL": "http://own"}, ("http://own", None)),
            ({"SUMMARIZER_BASE_URL": "http://own", "SUMMARIZER_API_KEY": "own-key"}, ("http://own", "own-key")),
            ({"SUMMARIZER_API_KEY": "own-key"}, ("http://shared", "own-key")),
        ],
    )
    def test_summarizer_server_never_gets_the_shared_key(self, own: dict[str, str], expected: object) -> None:
        shared = {"SUMMARIZER": "openai", "OPENAI_BASE_URL": "http://shared", "OPENAI_API_KEY": "shared-key"}

        summaries = Config.from_env(shared | own).summaries

        assert (summaries.base_url, summaries.api_key) == expected

    def test_summarizer_server_does_not_affect_the_embedder(self) -> None:
        assert Config.from_env({"SUMMARIZER": "openai", "SUMMARIZER_BASE_URL": "http://own"}).embedder == "builtin"

    def test_unused_summarizer_model_causes_a_warning(self) -> None:
        assert Config.from_env({"SUMMARIZER_MODEL": "m"}).warnings == (
            "SUMMARIZER_MODEL is set, but SUMMARIZER is 'extractive', which uses no model",
        )

    def test_misspelled_summarizer_is_rejected(self) -> None:
        assert "did you mean extractive?" in problems({"SUMMARIZER": "extractiv"})[0]


NODE = {"NODE_ID": "1", "RAFT_ADDR": "10.0.0.1:9001", "RAFT_TLS": "off", "ENGRAM_BIND_ADDR": "10.0.0.1:3000"}
"""The least that a member of a cluster on three machines is told."""


class TestCluster:
    def test_a_node_without_an_id_is_in_no_cluster(self) -> None:
        config = Config.from_env({})

        assert (config.node_id, config.raft_bind, config.raft_address, config.http_address) == (None, None, "", "")
        assert (config.peers, config.http_peers) == ({}, {})

    def test_member_advertises_its_bind_address_by_default(self) -> None:
        config = Config.from_env(NODE)

        assert (config.node_id, config.raft_bind) == (1, Address("10.0.0.1", 9001))
        assert (config.raft_address, config.http_address) == ("10.0.0.1:9001", "10.0.0.1:3000")
        assert config.warnings == ()

    def test_advertised_address_can_differ_from_the_bind_address(self) -> None:
        config = Config.from_env(
            {
                "NODE_ID": "1",
                "RAFT_ADDR": "[::]:9001",
                "RAFT_TLS": "off",
                "RAFT_ADVERTISE_ADDR": "[fd00::1]:9001",
                "ENGRAM_BIND_ADDR": "0.0.0.0:3000",
                "ENGRAM_ADVERTISE_ADDR": "memory.example:80",
            }
        )

        assert config.raft_bind == Address("::", 9001)
        assert (config.raft_address, config.http_address) == ("[fd00::1]:9001", "memory.example:80")

    def test_clients_are_sent_to_the_host_of_the_log_when_http_binds_all_interfaces(self) -> None:
        assert Config.from_env({**NODE, "ENGRAM_BIND_ADDR": "0.0.0.0:3000"}).http_address == "10.0.0.1:3000"

    def test_loopback_client_address_causes_a_warning(self) -> None:
        config = Config.from_env({**NODE, "ENGRAM_BIND_ADDR": ""})

        assert config.warnings == (
            "clients are redirected to 127.0.0.1:3000, which only this machine reaches: set ENGRAM_ADVERTISE_ADDR",
        )

    def test_one_list_of_peers_serves_all_nodes(self) -> None:
        config = Config.from_env(
            {
                **NODE,
                "CLUSTER_PEERS": "1:10.0.0.1:9001, 2:10.0.0.2:9001, 3:[fd00::3]:9001",
                "CLUSTER_HTTP_PEERS": "1:10.0.0.1:3000,2:10.0.0.2:3000,3:[fd00::3]:3000",
            }
        )

        assert config.peers == {2: "10.0.0.2:9001", 3: "[fd00::3]:9001"}
        assert config.http_peers == {2: "10.0.0.2:3000", 3: "[fd00::3]:3000"}
        assert config.http_address == "10.0.0.1:3000"

    def test_own_entry_in_http_peers_sets_the_client_address(self) -> None:
        config = Config.from_env({**NODE, "ENGRAM_BIND_ADDR": "0.0.0.0:3000", "CLUSTER_HTTP_PEERS": "1:web:81"})

        assert config.http_address == "web:81"

    def test_addresses_that_cannot_work_are_refused(self, subtests: pytest.Subtests) -> None:
        for changed, problem in [
            ({"RAFT_ADDR": ""}, "NODE_ID is set: it needs RAFT_ADDR"),
            (
                {"RAFT_ADDR": "0.0.0.0:9001"},
                "0.0.0.0:9001 is a wildcard address: RAFT_ADVERTISE_ADDR must name an address that other nodes can reach",
            ),
            (
                {"RAFT_ADVERTISE_ADDR": "[::]:9001"},
                "[::]:9001 is a wildcard address: RAFT_ADVERTISE_ADDR must name an address that other nodes can reach",
            ),
            (
                {"ENGRAM_ADVERTISE_ADDR": "0.0.0.0:3000"},
                "0.0.0.0:3000 is a wildcard address: ENGRAM_ADVERTISE_ADDR must name an address that clients can reach",
            ),
            (
                {"ENGRAM_BIND_ADDR": "10.0.0.1:0"},
                "ENGRAM_BIND_ADDR has port 0: ENGRAM_ADVERTISE_ADDR must say where clients reach it",
            ),
            (
                {"CLUSTER_PEERS": "1:10.0.0.9:9001"},
                "CLUSTER_PEERS has this node at 10.0.0.9:9001, but it announces 10.0.0.1:9001",
            ),
            (
                {"CLUSTER_HTTP_PEERS": "1:web:80", "ENGRAM_ADVERTISE_ADDR": "web:81"},
                "CLUSTER_HTTP_PEERS has this node at web:80, but it announces web:81",
            ),
            (
                {"CLUSTER_PEERS": "2:10.0.0.1:9001"},
                "CLUSTER_PEERS has node 2 at 10.0.0.1:9001, which is this node's own",
            ),
            (
                {"CLUSTER_PEERS": "2:0.0.0.0:9001"},
                "CLUSTER_PEERS has node 2 at 0.0.0.0:9001: no node can be reached there",
            ),
            (
                {"CLUSTER_PEERS": "2:b:1,3:b:1"},
                "CLUSTER_PEERS is '2:b:1,3:b:1': it names one address for two nodes",
            ),
        ]:
            with subtests.test(changed=changed):
                assert problems({**NODE, **changed}) == [problem]

    def test_certificates_make_raft_tls_required_by_default(self, subtests: pytest.Subtests) -> None:
        for environ, mode in [
            ({"RAFT_ADDR": "127.0.0.1:9001"}, "off"),
            ({"RAFT_ADDR": "[::1]:9001"}, "off"),
            ({"RAFT_TLS_DIR": "certs"}, "required"),
            ({"RAFT_TLS_DIR": "certs", "RAFT_TLS": "both"}, "both"),
            ({"RAFT_TLS": "off"}, "off"),
        ]:
            with subtests.test(given=environ):
                assert Config.from_env({**NODE, "RAFT_TLS": "", **environ}).raft_tls == mode

    @pytest.mark.parametrize("address", ["10.0.0.1:9001", "0.0.0.0:9001", "[::]:9001", "engram-1.peers:9001"])
    def test_a_member_does_not_offer_its_log_to_a_network_unasked(self, address: str) -> None:
        [problem] = problems({**NODE, "RAFT_TLS": "", "RAFT_ADDR": address, "RAFT_ADVERTISE_ADDR": "127.0.0.1:9001"})

        assert problem.startswith(
            f"RAFT_ADDR is {address}, where anyone who reaches it would get all memory: set RAFT_TLS_DIR"
        )

    def test_certificates_are_not_ignored(self) -> None:
        [problem] = problems({**NODE, "RAFT_TLS_DIR": "certs"})

        assert problem.startswith("RAFT_TLS is 'off', but RAFT_TLS_DIR is set: set RAFT_TLS=required")

    def test_tls_without_certificates_is_refused(self) -> None:
        assert problems({**NODE, "RAFT_TLS": "both"}) == ["RAFT_TLS is 'both': it needs RAFT_TLS_DIR"]

    def test_all_cluster_problems_are_reported_at_once(self) -> None:
        reported = problems({"NODE_ID": "0", "CLUSTER_PEERS": "1:a:1,1:b:2", "RAFT_ADDR": "0.0.0.0:5000"})

        assert [problem.split(" ")[0] for problem in reported] == [
            "CLUSTER_PEERS",
            "NODE_ID",
            "0.0.0.0:5000",
            "RAFT_ADDR",
        ]

    def test_lost_disks_are_replaced_unless_that_is_turned_off(self) -> None:
        assert Config.from_env({}).replaces_lost_disks
        assert not Config.from_env({"ENGRAM_REPLACE_LOST_DISKS": "Off"}).replaces_lost_disks

    def test_cluster_settings_without_a_node_id_are_validated_and_cause_a_warning(self) -> None:
        config = Config.from_env({"RAFT_ADDR": "0.0.0.0:9001", "CLUSTER_PEERS": "2:b:9001"})

        assert config.node_id is None
        assert config.warnings == (
            "RAFT_ADDR is set, but NODE_ID is not: the node runs alone and does not use it",
            "CLUSTER_PEERS is set, but NODE_ID is not: the node runs alone and does not use it",
        )
        assert "id:host:port" in problems({"CLUSTER_PEERS": "b:9001"})[0]


def test_incomplete_group_of_settings_is_rejected(subtests: pytest.Subtests) -> None:
    for names, problem in [
        (
            ["ENGRAM_TLS_ADDR"],
            "ENGRAM_TLS_CERT and ENGRAM_TLS_KEY must be set with ENGRAM_TLS_ADDR: TLS needs all three",
        ),
        (
            ["ENGRAM_JWT_ISSUER", "ENGRAM_JWT_AUDIENCE"],
            "ENGRAM_JWT_KEYS must be set with ENGRAM_JWT_ISSUER and ENGRAM_JWT_AUDIENCE: tokens of an issuer need all three",
        ),
        (
            ["ENGRAM_TLS_CERT", "ENGRAM_TLS_KEY"],
            "ENGRAM_TLS_ADDR must be set with ENGRAM_TLS_CERT and ENGRAM_TLS_KEY: TLS needs all three",
        ),
    ]:
        with subtests.test(given=names):
            assert problems(dict.fromkeys(names, "here:1")) == [problem]


def test_settings_that_bound_each_other_are_checked_together(subtests: pytest.Subtests) -> None:
    for environ, name in [
        ({"ENGRAM_HEARTBEAT_MS": "151"}, "ENGRAM_ELECTION_MS"),
        ({"CONSOLIDATION_THRESHOLD": "20"}, "CONSOLIDATION_TARGET_WINDOW"),
    ]:
        with subtests.test(environ=environ):
            assert problems(environ)[0].startswith(name)


def test_election_timeout_of_two_heartbeats_is_accepted() -> None:
    assert Config.from_env({"ENGRAM_HEARTBEAT_MS": "150", "ENGRAM_ELECTION_MS": "300"}).election_ms == 300


class TestHosts:
    def test_hosts_are_normalized_like_a_host_header(self) -> None:
        config = Config.from_env({"ENGRAM_HOSTS": "Memory.Example., 10.0.0.5,[FD00::1],fd00::2,, bücher.example"})

        assert config.hosts == {"memory.example", "10.0.0.5", "fd00::1", "fd00::2", "xn--bcher-kva.example"}

    def test_invalid_host_is_rejected(self, subtests: pytest.Subtests) -> None:
        for value in ["memory.example:80", "https://memory.example", "*", "a b", "a/b", "fd00::x"]:
            with subtests.test(value=value):
                assert f"{value!r} is not one" in problems({"ENGRAM_HOSTS": f"fine,{value}"})[0]

    def test_origins_are_kept_as_browsers_send_them(self) -> None:
        config = Config.from_env(
            {"ENGRAM_CORS_ORIGINS": "https://App.example.com/,http://localhost:5173,https://a:443,http://[::1]:80"}
        )

        assert config.cors_origins == {
            "https://app.example.com", "http://localhost:5173", "https://a", "http://[::1]"
        }  # fmt: skip

    def test_invalid_origin_is_rejected(self, subtests: pytest.Subtests) -> None:
        for value in ["*", "null", "app.example.com", "https://a/page", "ftp://a", "https://a:x", "https://u@a"]:
            with subtests.test(value=value):
                assert f"{value!r} is not one" in problems({"ENGRAM_CORS_ORIGINS": value})[0]

    def test_embedder_hosts_may_have_a_port(self) -> None:
        config = Config.from_env({"ENGRAM_EMBEDDER_HOSTS": "Ollama:11434,tei.example,[::1]:8080,::1"})

        assert config.embedder_hosts == {"ollama:11434", "tei.example", "[::1]:8080", "::1"}
        assert "ENGRAM_EMBEDDER_HOSTS" in problems({"ENGRAM_EMBEDDER_HOSTS": "http://ollama:11434"})[0]


class TestDisk:
    def test_the_umask_is_octal(self, subtests: pytest.Subtests) -> None:
        for value, umask in [("", 0o077), ("022", 0o022), ("0027", 0o027), ("7", 0o007)]:
            with subtests.test(value=value):
                assert Config.from_env({"ENGRAM_UMASK": value}).umask == umask

    def test_a_umask_that_would_lock_out_the_node_is_refused(self, subtests: pytest.Subtests) -> None:
        for value in ["8", "700", "-1", "rw", "0o77"]:
            with subtests.test(value=value):
                assert "000 to 077" in problems({"ENGRAM_UMASK": value})[0]

    def test_disk_reserve_is_converted_to_bytes(self) -> None:
        assert Config.from_env({}).disk_reserve_bytes is None
        assert Config.from_env({"ENGRAM_DISK_RESERVE_MB": "0"}).disk_reserve_bytes == 0


class TestDotenv:
    def test_the_environment_wins_over_the_file(self, tmp_path: Path) -> None:
        file = tmp_path / ".env"
        file.write_text("# a comment\nexport SHORT_TERM_COUNT=5 # here too\nLOG_LEVEL='debug'\n\nLOG_FORMAT=\"json\"\n")

        config = Config.from_env({"SHORT_TERM_COUNT": "7"}, file)

        assert (config.short_term_count, config.log_level, config.log_format) == (7, "debug", "json")

    def test_missing_dotenv_is_not_an_error(self, tmp_path: Path) -> None:
        assert Config.from_env({}, tmp_path / ".env") == Config.from_env({})

    def test_malformed_dotenv_line_is_reported_by_number(self, tmp_path: Path) -> None:
        file = tmp_path / ".env"
        file.write_text(f"SHORT_TERM_COUNT=5\nOPENAI_API_KEY='{SECRET}\n")

        assert problems({}, file) == [f"{file} line 2 is not NAME=value"]

    def test_binary_dotenv_is_rejected(self, tmp_path: Path) -> None:
        file = tmp_path / ".env"
        file.write_bytes(b"\xff\xfe")

        assert "cannot be read" in problems({}, file)[0]

    def test_dotenv_is_read_as_editors_and_shells_save_it(self, subtests: pytest.Subtests, tmp_path: Path) -> None:
        for encoding, line_end in product(["utf-8", "utf-8-sig", "utf-16"], ["\n", "\r\n", "\r"]):
            with subtests.test(encoding=encoding, line_end=line_end):
                file = tmp_path / ".env"
                lines = ["SHORT_TERM_COUNT=5 ", "# Größe", 'ENGRAM_DATA_DIR="/srv/größe"', "LOG_LEVEL=debug", ""]
                file.write_bytes(line_end.join(lines).encode(encoding))

                config = Config.from_env({}, file)

                assert (config.short_term_count, config.data_dir, config.log_level) == (5, Path("/srv/größe"), "debug")

    def test_folder_named_dotenv_is_ignored(self, tmp_path: Path) -> None:
        (tmp_path / ".env").mkdir()

        assert Config.from_env({}, tmp_path / ".env") == Config.from_env({})

    def test_dotenv_in_a_legacy_encoding_is_rejected_with_its_line(self, tmp_path: Path) -> None:
        file = tmp_path / ".env"
        file.write_bytes("SHORT_TERM_COUNT=5\r\n# Größe\r\n".encode("cp1252"))

        assert problems({}, file) == [f"{file} cannot be read: line 2 is not in UTF-8; save the file in that encoding"]

    def test_likely_typo_in_dotenv_causes_a_warning(self, tmp_path: Path) -> None:
        file = tmp_path / ".env"
        file.write_text("SHORT_TERM_COUNTS=5\nPOSTGRES_PASSWORD=x\n")

        assert Config.from_env({}, file).warnings == (
            f"{file}: SHORT_TERM_COUNTS is not a setting; did you mean SHORT_TERM_COUNT?",
        )


def test_a_query_in_a_servers_address_is_an_error_where_it_is_used() -> None:
    url = f"https://mine.openai.azure.com/openai/deployments/x?api-version=2024-10-21&key={SECRET}"

    [embedder] = problems({"EMBEDDER": "openai", "OPENAI_BASE_URL": url})
    [summarizer] = problems({"SUMMARIZER": "openai", "SUMMARIZER_BASE_URL": url})

    assert embedder.startswith("OPENAI_BASE_URL has a query")
    assert summarizer.startswith("SUMMARIZER_BASE_URL has a query")
    assert SECRET not in embedder
    assert Config.from_env({"OPENAI_BASE_URL": url, "EMBEDDER": "builtin"}).warnings == (embedder,)


def test_variables_of_libraries_are_exported_from_the_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    process = {"HF_TOKEN": "of-process", "HF_ENDPOINT": "", "AWS_REGION": "", "OTHER": ""}
    monkeypatch.setattr(os, "environ", process)
    (tmp_path / ".env").write_text("HF_HOME=/models\nHF_TOKEN=of-file\nAWS_REGION=eu-west-1\nDATABASE_URL=theirs\n")

    Config.from_env(process, tmp_path / ".env")

    assert process == {"HF_HOME": "/models", "HF_TOKEN": "of-process", "AWS_REGION": "eu-west-1", "OTHER": ""}


def test_own_server_for_learning_gets_no_other_key_and_leaves_the_embedder() -> None:
    settings = {"KNOWLEDGE_EXTRACTOR": "openai", "KNOWLEDGE_BASE_URL": "http://localhost:11434/v1"}

    alone, beside = Config.from_env(settings), Config.from_env({**settings, "OPENAI_API_KEY": "sk-1"})

    assert (alone.embedder, alone.learning.model, alone.warnings) == ("builtin", None, ())
    assert beside.learning.api_key is None
    assert Config.from_env({"KNOWLEDGE_EXTRACTOR": "openai", "OPENAI_API_KEY": "sk-1"}).learning.api_key == "sk-1"
    assert Config.from_env({"OPENAI_API_KEY": "sk-1"}).learning is None
