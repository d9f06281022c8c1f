"""The environment variables of a node, each with its default and its parser.

Each value is checked by itself here; `engram.settings.config` reads them and checks them together.
`docs/settings.md` says what each name means; a test compares the two lists.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final, Generic, Literal, TypeVar

from engram.settings import parsers
from engram.settings.parsers import LogLevel
from engram.util.addresses import Address

T = TypeVar("T")

EmbedderChoice = Literal["auto", "builtin", "minilm", "multilingual", "openai"]
SummarizerChoice = Literal["extractive", "mock", "openai", "off"]
RaftTls = Literal["off", "both", "required"]
LogFormat = Literal["pretty", "json"]

ENGRAM_PREFIX = "ENGRAM_"
"""A name with this prefix is meant for us, so a typo in it is an error."""

CLIENT_NAMES: Final = frozenset(
    {"ENGRAM_URL", "ENGRAM_KEY", "ENGRAM_CA_FILE", "ENGRAM_USER", "ENGRAM_SESSION"}
    | {"ENGRAM_HOOKS", "ENGRAM_HOOKS_IDLE_EXIT"}
)
"""Names that the client libraries read. A node ignores them."""

COMMON_WRONG_NAMES: Final = {
    "ENGRAM_PORT": "ENGRAM_BIND_ADDR",
    "ENGRAM_HOST": "ENGRAM_BIND_ADDR",
    "ENGRAM_ADDR": "ENGRAM_BIND_ADDR",
    "ENGRAM_LISTEN": "ENGRAM_BIND_ADDR",
    "ENGRAM_DATA": "ENGRAM_DATA_DIR",
    "ENGRAM_DATA_PATH": "ENGRAM_DATA_DIR",
    "ENGRAM_HOME": "ENGRAM_DATA_DIR",
}
"""Wrong names that people try, and the right ones: by spelling alone, another setting would be suggested."""


@dataclass(frozen=True)
class Setting(Generic[T]):
    """One environment variable. `parse` raises ValueError with what is wrong, without the value."""

    name: str
    default: T
    parse: Callable[[str], T]
    old_name: str | None = None
    secret: bool = False
    """Its value appears in no message, no log line and no `repr`."""
    used: bool = True
    """False: nothing uses it yet, but it is checked, so that a file for a later version is correct already."""
    is_path: bool = False
    """Whether `~` and variables in it are replaced before it is parsed, as a shell does."""


EMBEDDERS: Mapping[str, EmbedderChoice] = {
    "auto": "auto",
    "builtin": "builtin",
    "minilm": "minilm",
    "multilingual": "multilingual",
    "openai": "openai",
}
SUMMARIZERS: Mapping[str, SummarizerChoice] = {
    "extractive": "extractive",
    "mock": "mock",
    "openai": "openai",
    "off": "off",
}
RAFT_TLS_MODES: Mapping[str, RaftTls] = {"off": "off", "both": "both", "required": "required"}
LOG_FORMATS: Mapping[str, LogFormat] = {"pretty": "pretty", "json": "json"}
AUTH_MODES: Mapping[str, Literal["auto", "optional", "off"]] = {"auto": "auto", "optional": "optional", "off": "off"}
BOOLEAN_VALUES: Mapping[str, bool] = {"on": True, "off": False, "true": True, "false": False, "1": True, "0": False}

BIND_ADDR = Setting("ENGRAM_BIND_ADDR", Address("127.0.0.1", 3000), parsers.parse_bind_address)
ADVERTISE_ADDR = Setting[Address | None]("ENGRAM_ADVERTISE_ADDR", None, parsers.parse_peer_address)
TLS_ADDR = Setting[Address | None]("ENGRAM_TLS_ADDR", None, parsers.parse_bind_address)
TLS_CERT = Setting[Path | None]("ENGRAM_TLS_CERT", None, parsers.parse_path, is_path=True)
TLS_KEY = Setting[Path | None]("ENGRAM_TLS_KEY", None, parsers.parse_path, is_path=True)
DATA_DIR = Setting("ENGRAM_DATA_DIR", Path("./data"), parsers.parse_path, is_path=True)
LOG_PATH = Setting[Path | None]("RAFT_DB_PATH", None, parsers.parse_path, is_path=True)
LANCE_URI = Setting[str | None]("LANCE_DB_PATH", None, parsers.parse_lance_uri, old_name="LANCEDB_PATH", is_path=True)
REDIS_URL = Setting[str | None]("REDIS_URL", None, parsers.parse_redis_url, secret=True)
OPENAI_API_KEY = Setting[str | None]("OPENAI_API_KEY", None, parsers.parse_header_value, secret=True)
OPENAI_BASE_URL = Setting[str | None]("OPENAI_BASE_URL", None, parsers.url_parser("http", "https"), secret=True)
EMBEDDER = Setting[EmbedderChoice]("EMBEDDER", "auto", parsers.choice_parser(EMBEDDERS))
EMBEDDER_MODEL = Setting[str | None]("ENGRAM_EMBEDDER_MODEL", None, parsers.parse_text, is_path=True)
RERANKER = Setting[str | None]("RERANKER", None, parsers.parse_model_name, is_path=True)
EMBEDDING_MODEL = Setting("EMBEDDING_MODEL", "text-embedding-3-small", parsers.parse_text)
EMBEDDING_QUERY_PREFIX = Setting[str | None]("EMBEDDING_QUERY_PREFIX", None, parsers.parse_text)
EMBEDDING_TEXT_PREFIX = Setting[str | None]("EMBEDDING_TEXT_PREFIX", None, parsers.parse_text)
EMBEDDING_DIMENSION = Setting[int | None]("EMBEDDING_DIMENSION", None, parsers.integer_parser(1, 65536))
EMBEDDING_CHUNK_BYTES = Setting[int | None]("EMBEDDING_CHUNK_BYTES", None, parsers.integer_parser(100, 32_768))
SHORT_TERM_COUNT = Setting("SHORT_TERM_COUNT", 20, parsers.integer_parser(1, 100_000))
EMBEDDING_MAX_CONCURRENCY = Setting("EMBEDDING_MAX_CONCURRENCY", 10, parsers.integer_parser(1, 1000))
MPSC_CHANNEL_SIZE = Setting("MPSC_CHANNEL_SIZE", 1000, parsers.integer_parser(1, 100_000))
OTEL_ENDPOINT = Setting[str | None]("OTEL_EXPORTER_OTLP_ENDPOINT", None, parsers.parse_text)
OTEL_HEADERS = Setting[str | None]("OTEL_EXPORTER_OTLP_HEADERS", None, parsers.parse_text, secret=True)
OTEL_SERVICE = Setting("OTEL_SERVICE_NAME", "engram", parsers.parse_text)
OTEL_EXPORTER = Setting("OTEL_TRACES_EXPORTER", "otlp", parsers.parse_text)
OTEL_PROTOCOL = Setting("OTEL_EXPORTER_OTLP_PROTOCOL", "http/protobuf", parsers.parse_text)
OTEL_SAMPLER = Setting("OTEL_TRACES_SAMPLER", "parentbased_traceidratio", parsers.parse_text)
OTEL_SAMPLE_RATIO = Setting("OTEL_TRACES_SAMPLER_ARG", "1.0", parsers.parse_text)
LOG_LEVEL = Setting[LogLevel]("LOG_LEVEL", "info", parsers.parse_log_level, old_name="RUST_LOG")
LOG_FORMAT = Setting[LogFormat]("LOG_FORMAT", "pretty", parsers.choice_parser(LOG_FORMATS))
NODE_ID = Setting[int | None]("NODE_ID", None, parsers.integer_parser(1, 2**63 - 1))
RAFT_ADDR = Setting[Address | None]("RAFT_ADDR", None, parsers.parse_peer_address)
RAFT_ADVERTISE_ADDR = Setting[Address | None]("RAFT_ADVERTISE_ADDR", None, parsers.parse_peer_address)
RAFT_TLS = Setting[RaftTls | None]("RAFT_TLS", None, parsers.choice_parser(RAFT_TLS_MODES))
RAFT_TLS_DIR = Setting[Path | None]("RAFT_TLS_DIR", None, parsers.parse_path, is_path=True)
CLUSTER_PEERS = Setting[dict[int, Address]]("CLUSTER_PEERS", {}, parsers.parse_peers)
CLUSTER_HTTP_PEERS = Setting[dict[int, Address]]("CLUSTER_HTTP_PEERS", {}, parsers.parse_peers)
SNAPSHOT_LOG_THRESHOLD = Setting("SNAPSHOT_LOG_THRESHOLD", 1000, parsers.integer_parser(1, 2**31 - 1))
FRONTENDS = Setting[int | None]("ENGRAM_FRONTS", None, parsers.parse_frontend_count)
RECALL_CACHE_MB = Setting("ENGRAM_RECALL_CACHE_MB", 128, parsers.integer_parser(1, 1_048_576))
RECALLS = Setting("ENGRAM_RECALLS", 1000, parsers.integer_parser(0, 100_000))
SESSION_DAYS = Setting("ENGRAM_SESSION_DAYS", 0, parsers.integer_parser(0, 36_500))
HISTORY_DAYS = Setting[int | None]("ENGRAM_HISTORY_DAYS", None, parsers.integer_parser(1, 36_500))
RECORD_HISTORY_DAYS = Setting("ENGRAM_RECORD_HISTORY_DAYS", 30, parsers.integer_parser(0, 36_500))
VERIFY_HOUR = Setting[int | None]("ENGRAM_VERIFY_HOUR", 3, parsers.parse_hour)
AUTH = Setting[Literal["auto", "optional", "off"]]("ENGRAM_AUTH", "auto", parsers.choice_parser(AUTH_MODES))
OPERATOR_KEY = Setting[str | None]("ENGRAM_OPERATOR_KEY", None, parsers.parse_api_key, secret=True)
OPERATOR_KEY_FILE = Setting[Path | None]("ENGRAM_OPERATOR_KEY_FILE", None, parsers.parse_path, is_path=True)
METRICS_KEY = Setting[str | None]("ENGRAM_METRICS_KEY", None, parsers.parse_api_key, secret=True)
METRICS_KEY_FILE = Setting[Path | None]("ENGRAM_METRICS_KEY_FILE", None, parsers.parse_path, is_path=True)
AUDIT = Setting("ENGRAM_AUDIT", "off", parsers.one_of_parser("off", "reads"))
JWT_ISSUER = Setting[str | None]("ENGRAM_JWT_ISSUER", None, parsers.parse_text)
JWT_AUDIENCE = Setting[str | None]("ENGRAM_JWT_AUDIENCE", None, parsers.parse_text)
JWT_AUDIENCE_CLAIM = Setting("ENGRAM_JWT_AUDIENCE_CLAIM", "aud", parsers.parse_text)
JWT_USER_CLAIM = Setting("ENGRAM_JWT_USER_CLAIM", "engram_user", parsers.parse_text)
JWT_RIGHTS = Setting[frozenset[str]](
    "ENGRAM_JWT_RIGHTS",
    frozenset(),
    parsers.comma_list_parser(parsers.one_of_parser("read", "write", "forget", "tenant")),
)
JWT_KEYS = Setting[Path | str | None]("ENGRAM_JWT_KEYS", None, parsers.parse_jwks_location, is_path=True)
HOSTS = Setting[frozenset[str]]("ENGRAM_HOSTS", frozenset(), parsers.comma_list_parser(parsers.parse_host))
CORS_ORIGINS = Setting[frozenset[str]](
    "ENGRAM_CORS_ORIGINS", frozenset(), parsers.comma_list_parser(parsers.parse_origin)
)
EMBEDDER_HOSTS = Setting[frozenset[str]](
    "ENGRAM_EMBEDDER_HOSTS", frozenset(), parsers.comma_list_parser(parsers.parse_host_and_port)
)
UMASK = Setting("ENGRAM_UMASK", 0o077, parsers.parse_umask)
DISK_RESERVE_MB = Setting[int | None]("ENGRAM_DISK_RESERVE_MB", None, parsers.integer_parser(0, 1_000_000))
REPLACE_LOST_DISKS = Setting("ENGRAM_REPLACE_LOST_DISKS", True, parsers.choice_parser(BOOLEAN_VALUES))  # noqa: FBT003 - a default
HEARTBEAT_MS = Setting("ENGRAM_HEARTBEAT_MS", 100, parsers.integer_parser(1, 60_000))
ELECTION_MS = Setting("ENGRAM_ELECTION_MS", 300, parsers.integer_parser(2, 600_000))
WRITE_TIMEOUT_MS = Setting("ENGRAM_WRITE_TIMEOUT_MS", 5000, parsers.integer_parser(1, 600_000))
SUMMARIZER = Setting[SummarizerChoice]("SUMMARIZER", "extractive", parsers.choice_parser(SUMMARIZERS))
SUMMARIZER_MODEL = Setting("SUMMARIZER_MODEL", "gpt-4o-mini", parsers.parse_text)
SUMMARIZER_BASE_URL = Setting[str | None]("SUMMARIZER_BASE_URL", None, parsers.url_parser("http", "https"), secret=True)
SUMMARIZER_API_KEY = Setting[str | None]("SUMMARIZER_API_KEY", None, parsers.parse_header_value, secret=True)
CONSOLIDATION_THRESHOLD = Setting("CONSOLIDATION_THRESHOLD", 50, parsers.integer_parser(2, 100_000))
CONSOLIDATION_TARGET_WINDOW = Setting("CONSOLIDATION_TARGET_WINDOW", 20, parsers.integer_parser(1, 100_000))
CONSOLIDATION_MAX_WORKERS = Setting("CONSOLIDATION_MAX_WORKERS", 2, parsers.integer_parser(1, 1000))
CONSOLIDATION_CHANNEL_SIZE = Setting("CONSOLIDATION_CHANNEL_SIZE", 100, parsers.integer_parser(1, 100_000))
KNOWLEDGE_EXTRACTOR = Setting("KNOWLEDGE_EXTRACTOR", "rules", parsers.one_of_parser("rules", "mock", "openai", "off"))
KNOWLEDGE_MAX_WORKERS = Setting("KNOWLEDGE_MAX_WORKERS", 4, parsers.integer_parser(1, 1000))
KNOWLEDGE_MODEL = Setting[str | None]("KNOWLEDGE_MODEL", None, parsers.parse_text)
KNOWLEDGE_BASE_URL = Setting[str | None]("KNOWLEDGE_BASE_URL", None, parsers.url_parser("http", "https"), secret=True)
KNOWLEDGE_API_KEY = Setting[str | None]("KNOWLEDGE_API_KEY", None, parsers.parse_header_value, secret=True)
KNOWLEDGE_TOKENS_PER_DAY = Setting("KNOWLEDGE_TOKENS_PER_DAY", 2_000_000, parsers.integer_parser(1, 10**12))
KNOWLEDGE_DELAY_S = Setting("KNOWLEDGE_DELAY_S", 60, parsers.integer_parser(0, 86_400))
KNOWLEDGE_CHECK = Setting("KNOWLEDGE_CHECK", True, parsers.choice_parser(BOOLEAN_VALUES))  # noqa: FBT003 - a default
KNOWLEDGE_CHANNEL_SIZE = Setting("KNOWLEDGE_CHANNEL_SIZE", 500, parsers.integer_parser(1, 100_000), used=False)

SETTINGS: Sequence[Setting[Any]] = [value for value in list(globals().values()) if isinstance(value, Setting)]
"""All of them, in the order above."""

OLD_NAMES: Mapping[str, str] = {setting.old_name: setting.name for setting in SETTINGS if setting.old_name}
"""Names of earlier versions: accepted for ever, with a warning."""
