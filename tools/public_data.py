"""`make data`: download the public data that benchmarks and tests read, and cut the subsets that they use.

The data is not part of the project, and has its own licences. It goes to `downloads/`, or to the folder that DATA_DIR names.
What is there already is left alone, and an interrupted download continues where it stopped.
"""

import hashlib
import json
import lzma
import os
import shutil
import sys
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from http import HTTPStatus
from http.client import HTTPException
from pathlib import Path
from typing import Final, NamedTuple
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import msgspec
from rich.console import Console
from rich.progress import BarColumn, DownloadColumn, Progress, TextColumn

from tools.public_agent_runs import CODING_FILES, SERVICE_FILE, read_agent_runs

DATA_DIR: Final = Path(__file__).parents[1] / Path(os.environ.get("DATA_DIR") or "downloads").expanduser()
"""A relative DATA_DIR starts at the project's folder, as it does for make."""

CONVERSATIONS_DIR: Final = DATA_DIR / "data"
RAFT_SCRIPTS_DIR: Final = DATA_DIR / "raft-testdata"

HOW_TO_DOWNLOAD: Final = "`make data` downloads it"

TIMEOUT_S: Final = 60
CHUNK_BYTES: Final = 1 << 16


class DownloadError(Exception):
    """A file could not be downloaded, or is not the expected one."""


class Dataset(NamedTuple):
    """Files at a fixed revision, and what is made of them."""

    target: str
    """The file or folder that is made, relative to the data folder."""
    base_url: str
    files: Sequence[str]
    sha256: str
    """Of the bytes of all files, in their order."""
    build: Callable[[Path, Path], object]
    """Takes the folder with the downloaded files, and the path to write."""


def write_xz_json(value: object, output: Path) -> None:
    """Write `value` as the benchmarks read it."""
    output.write_bytes(lzma.compress(json.dumps(value).encode(), preset=1))


def cut_list(name: str, stop: int | None, folder: Path, output: Path, *, start: int = 0) -> None:
    """Keep a slice of a JSON list."""
    write_xz_json(json.loads((folder / name).read_bytes())[start:stop], output)


def cut_questions(name: str, question_ids: Collection[str], folder: Path, output: Path) -> None:
    """Keep LongMemEval's entries with these ids, ordered by id."""
    # One entry at a time: the whole file would take gigabytes as objects.
    entries = (
        json.loads(bytes(raw)) for raw in msgspec.json.decode((folder / name).read_bytes(), type=list[msgspec.Raw])
    )
    kept = {entry["question_id"]: entry for entry in entries if entry["question_id"] in question_ids}
    if missing := sorted(set(question_ids) - set(kept)):
        raise DownloadError(f"{name} lacks the questions {', '.join(missing)}")
    write_xz_json([kept[question_id] for question_id in sorted(kept)], output)


def join_chats(chats: Mapping[str, tuple[str, str]], folder: Path, output: Path) -> None:
    """Put BEAM's chats, each given as the files of its messages and of its questions, into one file."""
    joined = {
        key: {
            "chat": json.loads((folder / chat).read_bytes()),
            "probing_questions": json.loads((folder / questions).read_bytes()),
        }
        for key, (chat, questions) in chats.items()
    }
    write_xz_json(joined, output)


def _beam_dataset(
    tier: str, key_prefix: str, numbers: Sequence[int], truncated: Collection[int], sha256: str
) -> Dataset:
    chats = {
        f"{key_prefix}{number}": (
            f"{number}/{'chat_trunecated' if number in truncated else 'chat'}.json",  # BEAM's spelling
            f"{number}/probing_questions/probing_questions.json",
        )
        for number in numbers
    }
    return Dataset(
        target=f"data/beam_{tier.lower()}_dev.json.xz",
        base_url=f"{_GITHUB}/mohammadtavakoli78/BEAM/b2a3ee8ba12d68f83143dda191097dc3e028ddd3/chats/{tier}",
        files=[name for names in chats.values() for name in names],
        sha256=sha256,
        build=partial(join_chats, chats),
    )


_GITHUB: Final = "https://raw.githubusercontent.com"

_RAFT_SCRIPTS: Final = {
    "confchange/testdata": (
        "joint_autoleave", "joint_idempotency", "joint_learners_next", "joint_safety", "simple_idempotency",
        "simple_promote_demote", "simple_safety", "update", "zero",
    ),
    "quorum/testdata": (
        "joint_commit", "joint_vote", "majority_commit", "majority_vote",
    ),
    "testdata": (
        "async_storage_writes", "async_storage_writes_append_aba_race", "campaign", "campaign_learner_must_vote",
        "checkquorum", "confchange_disable_validation", "confchange_v1_add_single", "confchange_v1_remove_leader",
        "confchange_v1_remove_leader_stepdown", "confchange_v2_add_double_auto", "confchange_v2_add_double_implicit",
        "confchange_v2_add_single_auto", "confchange_v2_add_single_explicit", "confchange_v2_replace_leader",
        "confchange_v2_replace_leader_stepdown", "forget_leader", "forget_leader_prevote_checkquorum",
        "forget_leader_read_only_lease_based", "heartbeat_resp_recovers_from_probing", "lagging_commit", "prevote",
        "prevote_checkquorum", "probe_and_replicate", "replicate_pause", "single_node",
        "slow_follower_after_compaction", "snapshot_succeed_via_app_resp", "snapshot_succeed_via_app_resp_behind",
    ),
}  # fmt: skip

LOCOMO_TUNED_COUNT: Final = 5
"""engram was tuned on the first so many conversations of `locomo10.json`."""

BEAM_UNTUNED_CHATS: Final = range(11, 21)

_LOCOMO: Final = Dataset(
    target="data/locomo_dev.json.xz",
    base_url=f"{_GITHUB}/snap-research/locomo/3eb6f2c585f5e1699204e3c3bdf7adc5c28cb376/data",
    files=["locomo10.json"],
    sha256="79fa87e90f04081343b8c8debecb80a9a6842b76a7aa537dc9fdf651ea698ff4",
    build=partial(cut_list, "locomo10.json", LOCOMO_TUNED_COUNT),
)

_LONGMEMEVAL_TUNED_QUESTIONS: Final = (
    "031748ae_abs", "09d032c9", "0edc2aef", "2788b940", "35a27287", "38146c39", "4d6b87c8", "57f827a0", "6a1eabeb",
    "6d550036", "71017277", "75832dbd", "81507db6", "852ce960", "95228167", "9ee3ecd6", "a89d7624", "c4a1ceb8",
    "d851d5ba", "e47becba", "eace081b", "gpt4_2ba83207", "gpt4_59149c77", "gpt4_59c863d7", "gpt4_7f6b06db",
    "gpt4_93159ced_abs", "gpt4_ab202e7f",
)  # fmt: skip

_LONGMEMEVAL_UNTUNED_QUESTIONS: Final = (
    "00ca467f", "06878be2", "06db6396", "07741c45", "09ba9854", "09ba9854_abs", "0a995998", "0f05491a", "195a1a1b",
    "1a1907b4", "1b9b7252", "1d4da289", "1de5cff2", "1e043500", "2311e44b", "27016adc", "2c63a862", "2e6d26dc",
    "2ebe6c90", "3249768e", "36580ce8", "488d3006", "4f54b7c9", "51a45a95", "54026fce", "58bf7951", "6071bd76",
    "60bf93ed_abs", "61f8c8f8", "6222b6eb", "6456829e", "65240037", "66f24dbb", "6ae235be", "6aeb4375", "6b168ec8",
    "6b7dfb22", "70b3e69b", "720133ac", "7405e8b1", "80ec1f4f_abs", "86f00804", "87f22b4a", "89941a94", "8ebdbe50",
    "95bcc1c8", "a08a253f", "a11281a2", "a2f3aa27", "a3045048", "ac031881", "ad7109d1", "b01defab", "b5ef892d",
    "b6019101", "bc8a6e93_abs", "bcbe585f", "c14c00dd", "c2ac3c61", "c4ea545c", "c4f10528", "c6853660", "c8c3f81d",
    "ceb54acb", "e3038f8c", "e831120c", "e8a79c70", "eac54adc", "eac54add", "eaca4986", "ef66a6e5", "f35224e0",
    "gpt4_15e38248", "gpt4_18c2b244", "gpt4_194be4b3", "gpt4_2f56ae70", "gpt4_372c3eed", "gpt4_385a5000",
    "gpt4_4929293b", "gpt4_4edbafa2", "gpt4_68e94288", "gpt4_6ed717ea", "gpt4_70e84552", "gpt4_70e84552_abs",
    "gpt4_78cf46a3", "gpt4_7de946e7", "gpt4_7fce9456", "gpt4_88806d6e", "gpt4_93f6379c", "gpt4_a56e767c",
    "gpt4_b0863698", "gpt4_b4a80587", "gpt4_cd90e484", "gpt4_d31cdae3", "gpt4_d9af6064", "gpt4_e414231f",
    "gpt4_f49edff3", "gpt4_fa19884c", "gpt4_fa19884d", "gpt4_fe651585",
)  # fmt: skip
"""Drawn at random. None is a tuned question, or its variant with or without `_abs`."""

_LONGMEMEVAL: Final = Dataset(
    target="data/longmemeval_s_dev.json.xz",
    base_url="https://huggingface.co/datasets/xiaowu0162/longmemeval-cleaned/resolve/98d7416c24c778c2fee6e6f3006e7a073259d48f",
    files=["longmemeval_s_cleaned.json"],
    sha256="d6f21ea9d60a0d56f34a05b609c79c88a451d2ae03597821ea3d5a9678c3a442",
    build=partial(cut_questions, "longmemeval_s_cleaned.json", _LONGMEMEVAL_TUNED_QUESTIONS),
)

DATASETS: Final = (
    Dataset(
        target="raft-testdata",
        base_url=f"{_GITHUB}/etcd-io/raft/cdfbeed3149e6dd1c7881853d8ed5993ffcd6be2",
        files=["LICENSE", *(f"{folder}/{name}.txt" for folder, names in _RAFT_SCRIPTS.items() for name in names)],
        sha256="c08fbfdfc5e6b181f12c56c129f8fbb9f9f3033ffec49502890834a886f8f051",
        build=shutil.copytree,
    ),
    _LOCOMO,
    _LOCOMO._replace(
        target="data/locomo_untuned.json.xz", build=partial(cut_list, "locomo10.json", None, start=LOCOMO_TUNED_COUNT)
    ),
    Dataset(
        target="data/locomo_plus.json.xz",
        base_url=f"{_GITHUB}/xjtuleeyf/Locomo-Plus/059f4e3d38f7f1f96765e8e2cb7de3097551bffb/data",
        files=["locomo_plus.json"],
        sha256="af2fc6e5e0e88735e28d8dd1ef474b718861a73beb21779809e3b9e1a4fe3d23",
        build=partial(cut_list, "locomo_plus.json", None),
    ),
    Dataset(
        target="data/locomo_audit_errors.json.xz",
        base_url=f"{_GITHUB}/dial481/locomo-audit/9493fb4b4af4256ed17a18e8fd0b3cfdeec29539",
        files=["errors.json"],
        sha256="f298ef46263fada20688a1d672be37d4f488c6da3b19343eea55ae5c1b5fe55e",
        build=partial(cut_list, "errors.json", None),
    ),
    _beam_dataset(
        tier="100K",
        key_prefix="",
        numbers=range(1, 11),
        truncated=(5, 7, 10),
        sha256="2ed70fd3f44c46b7ffaeae2ba61eeeb4bd0b505dd05dd0abcbe5e86e220b4058",
    ),
    _beam_dataset(
        tier="100K",
        key_prefix="",
        numbers=BEAM_UNTUNED_CHATS,
        truncated=(11, 12, 16, 17, 18, 19, 20),
        sha256="eae1d525608961b267796f8bfa61a7d1ec53933b6f9ec944c3f1d612cbcb7557",
    )._replace(target="data/beam_100k_untuned.json.xz"),
    _beam_dataset(
        tier="500K",
        key_prefix="500K-",
        numbers=(1, 2, 3, 4, 5, 11, 12, 13),
        truncated=(),
        sha256="a2fb90638c3c3ad160e81995c5938f673db0a5f99de5c29dd432f90d34522d54",
    ),
    _beam_dataset(
        tier="1M",
        key_prefix="1M-",
        numbers=(3, 4, 5, 6, 7, 8, 15, 17, 31, 32),
        truncated=(6,),
        sha256="6ee767739c61733bb6a065c4c122985722464b43e8f8d8b65ffe4dc494056345",
    )._replace(target="data/beam_1m_untuned.json.xz"),
    _LONGMEMEVAL,
    _LONGMEMEVAL._replace(
        target="data/longmemeval_s_untuned.json.xz",
        build=partial(cut_questions, "longmemeval_s_cleaned.json", _LONGMEMEVAL_UNTUNED_QUESTIONS),
    ),
    Dataset(
        target="data/agent_runs_dev.json.xz",
        base_url=_GITHUB,
        files=[SERVICE_FILE, *CODING_FILES.values()],
        sha256="3ba7d0242f2ad0e344c0f331069a159ca632d66516aa89590eae96bac02a8ccc",
        build=lambda folder, output: write_xz_json({"runs": list(read_agent_runs(folder))}, output),
    ),
)


def download_file(url: str, path: Path, progress: Progress) -> None:
    """Download `url` to `path`, or only the rest if `path` has its beginning and the server can send a part."""
    path.parent.mkdir(parents=True, exist_ok=True)
    offset = path.stat().st_size if path.exists() else 0
    request = Request(url, headers={"Range": f"bytes={offset}-"} if offset else {})  # noqa: S310 - the URLs are constants
    try:
        response = urlopen(request, timeout=TIMEOUT_S)  # noqa: S310
    except HTTPError as error:
        error.close()
        if error.code == HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE:  # the file is complete
            return
        raise
    if response.status != HTTPStatus.PARTIAL_CONTENT:
        offset = 0
    total = None if response.length is None else offset + response.length
    task = progress.add_task(path.name, total=total, completed=offset)
    with response, path.open("ab" if offset else "wb") as file:
        while chunk := response.read1(CHUNK_BYTES):
            file.write(chunk)
            progress.advance(task, len(chunk))
        if total is not None and file.tell() < total:
            raise ConnectionError(f"the connection closed after {file.tell()} of {total} bytes")
    progress.remove_task(task)


def fetch_dataset(dataset: Dataset, folder: Path, progress: Progress, *, keeps_downloads: bool) -> None:
    """Download, check and build `dataset`. Its target appears whole or not at all.

    With `keeps_downloads`, the files stay for another subset of them.

    Raises:
        DownloadError: A download failed, and is kept for the next run; or the checksum differs, and the files are deleted.
    """
    target = folder / dataset.target
    work = target.with_name(f".{dataset.sha256[:16]}.partial")
    sources, output = work / "sources", work / "output"
    digest = hashlib.sha256()
    for name in dataset.files:
        url = f"{dataset.base_url}/{name}"
        try:
            download_file(url, sources / name, progress)
        except (OSError, HTTPException) as error:
            raise DownloadError(f"{url}: {error}; run `make data` again to continue") from error
        digest.update((sources / name).read_bytes())
    if digest.hexdigest() != dataset.sha256:
        shutil.rmtree(work)
        raise DownloadError(
            f"the files of {dataset.base_url} have the SHA-256 {digest.hexdigest()}, not {dataset.sha256}"
        )
    if output.is_dir():  # left by a run that was interrupted here
        shutil.rmtree(output)
    dataset.build(sources, output)
    output.rename(target)
    if not keeps_downloads:
        shutil.rmtree(work)


def fetch_missing(datasets: Sequence[Dataset], folder: Path) -> int:
    """Fetch the data sets that `folder` lacks, and return the exit code: 1 if one of them failed."""
    console = Console(stderr=True, markup=False, highlight=False, soft_wrap=True)
    failures = 0
    for position, dataset in enumerate(datasets):
        if (folder / dataset.target).exists():
            console.print(f"{dataset.target}: already there")
            continue
        console.print(f"{dataset.target}: downloading from {dataset.base_url}")
        later = [each for each in datasets[position + 1 :] if not (folder / each.target).exists()]
        is_needed_again = any(each.sha256 == dataset.sha256 for each in later)
        columns = (TextColumn("  {task.description}"), BarColumn(), DownloadColumn())
        try:
            with Progress(*columns, console=console, transient=True, disable=not console.is_terminal) as progress:
                fetch_dataset(dataset, folder, progress, keeps_downloads=is_needed_again)
        except (DownloadError, OSError) as error:
            console.print(f"{dataset.target}: FAILED: {error}", style="bold red")
            failures += 1
    console.print(f"{len(datasets) - failures} of {len(datasets)} data sets are in {folder}")
    return int(failures > 0)


if __name__ == "__main__":
    try:
        sys.exit(fetch_missing(DATASETS, DATA_DIR))
    except KeyboardInterrupt:
        sys.exit("interrupted: run `make data` again to continue")
