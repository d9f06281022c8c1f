"""The limits of control groups are found where containers and systemd put them."""

import pytest

from engram.util.cgroup import find_core_limit, find_memory_limit

NO_LIMIT_V1 = "9223372036854771712"


def build_root(root, groups, files):
    for name, text in {
        "proc/self/cgroup": groups,
        **{f"sys/fs/cgroup/{name}": text for name, text in files.items()},
    }.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(f"{text}\n")
    return root


@pytest.mark.parametrize(
    ("groups", "files"),
    [
        pytest.param("0::/", {"memory.max": 500}, id="container"),
        pytest.param("4:memory:/docker/abc\n0::/", {"memory/memory.limit_in_bytes": 500}, id="container of version 1"),
        pytest.param(
            "0::/a.slice/b.service", {"a.slice/memory.max": "max", "a.slice/b.service/memory.max": 500}, id="unit"
        ),
        pytest.param(
            "0::/a.slice/b.service", {"a.slice/memory.max": 500, "a.slice/b.service/memory.max": 900}, id="slice"
        ),
        pytest.param(
            "4:memory:/a/b\n3:pids:/c",
            {
                "memory/memory.limit_in_bytes": NO_LIMIT_V1,
                "memory/a/b/memory.limit_in_bytes": 500,
                "memory/c/memory.limit_in_bytes": 1,
            },
            id="unit of version 1",
        ),
        pytest.param(
            "4:memory:/ecs/task/abc",
            {"memory/memory.limit_in_bytes": NO_LIMIT_V1, "memory/memory.stat": "rss 1\nhierarchical_memory_limit 500"},
            id="hidden parent of version 1",
        ),
        pytest.param("0::/a", {"a/memory.max": 900, "a/memory.high": 500}, id="throttled unit"),
        pytest.param("0::/a", {"a/memory.max": 500, "a/memory.high": "max"}, id="unit that is not throttled"),
    ],
)
def test_the_lowest_memory_limit_on_the_way_to_the_root_counts(tmp_path, groups, files):
    assert find_memory_limit(build_root(tmp_path, groups, files)).size_bytes == 500


def test_an_inherited_limit_goes_with_the_use_of_the_group_that_has_it(tmp_path):
    files = {
        "memory/a/memory.limit_in_bytes": 500,
        "memory/a/memory.stat": "hierarchical_memory_limit 500\ntotal_rss 300",
        "memory/a/b/memory.stat": "hierarchical_memory_limit 500\ntotal_rss 30",
    }

    assert find_memory_limit(build_root(tmp_path, "4:memory:/a/b", files)).read_used_bytes() == 300


@pytest.mark.parametrize(
    "files",
    [
        {"memory.max": 500, "memory.stat": "anon 30\nfile 400\nshmem 7\nanon_thp 2"},
        {
            "memory/memory.limit_in_bytes": 500,
            "memory/memory.stat": "rss 1\nshmem 1\ntotal_cache 400\ntotal_rss 30\ntotal_shmem 7",
        },
    ],
)
def test_cached_files_do_not_count_as_used(tmp_path, files):
    assert find_memory_limit(build_root(tmp_path, "0::/", files)).read_used_bytes() == 37


@pytest.mark.parametrize(
    ("groups", "files", "cores"),
    [
        ("0::/a", {"cpu.max": "max 100000", "a/cpu.max": "150000 100000"}, 2),
        ("2:cpu,cpuacct:/a", {"cpu/a/cpu.cfs_quota_us": 50000, "cpu/a/cpu.cfs_period_us": 100000}, 1),
        ("2:cpu,cpuacct:/a", {"cpu/a/cpu.cfs_quota_us": -1, "cpu/a/cpu.cfs_period_us": 100000}, None),
    ],
)
def test_a_quota_of_processor_time_is_rounded_up_to_cores(tmp_path, groups, files, cores):
    assert find_core_limit(build_root(tmp_path, groups, files)) == cores


def test_a_system_without_control_groups_has_no_limits(tmp_path):
    assert (find_memory_limit(tmp_path), find_core_limit(tmp_path)) == (None, None)
