"""A cache is bounded, and drops the least recently used value first."""

from hypothesis import given
from hypothesis import strategies as st

from engram.util.lru import LRU


def test_the_least_recently_used_goes_first() -> None:
    cache: LRU[int, str] = LRU(size_max=30)
    for key in (1, 2, 3):
        cache.put(key, "value", 10)
    cache.get(1)

    cache.put(4, "value", 10)

    assert [key for key in (1, 2, 3, 4) if cache.get(key) is not None] == [1, 3, 4]


def test_putting_again_counts_once() -> None:
    cache: LRU[int, str] = LRU(size_max=100)
    cache.put(1, "value", 10)

    cache.put(1, "value", 40)

    assert (len(cache), cache.size) == (1, 40)


def test_oversized_value_stays_until_the_next_put() -> None:
    cache: LRU[int, str] = LRU(size_max=10)
    cache.put(1, "value", 99)
    assert cache.get(1) is not None

    cache.put(2, "value", 5)

    assert (cache.get(1), cache.size) == (None, 5)


@given(st.lists(st.tuples(st.integers(0, 5), st.integers(0, 50))))
def test_size_limit_holds_for_any_puts(puts: list[tuple[int, int]]) -> None:
    cache: LRU[int, str] = LRU(size_max=60)
    sizes: dict[int, int] = {}
    for key, size in puts:
        cache.put(key, "value", size)
        sizes[key] = size

    assert cache.size == sum(sizes[key] for key in sizes if cache.get(key) is not None)
    assert cache.size <= 60
    assert not puts or cache.get(puts[-1][0]) is not None


def test_owner_with_more_than_half_is_evicted_first() -> None:
    cache: LRU[int, str] = LRU(size_max=100)
    cache.put(0, "value", 20, owner="modest")
    for key in range(1, 9):
        cache.put(key, "value", 20, owner="greedy")
    assert [key for key in range(9) if cache.get(key) is not None] == [0, 5, 6, 7, 8]

    for key in range(10, 13):
        cache.put(key, "value", 20, owner="modest")
    assert [key for key in range(13) if cache.get(key) is not None] == [7, 8, 10, 11, 12]


def test_single_owner_can_use_the_whole_cache() -> None:
    cache: LRU[int, str] = LRU(size_max=100)
    for key in range(9):
        cache.put(key, "value", 20, owner="greedy")

    assert (len(cache), cache.size) == (5, 100)


def test_a_value_of_more_than_half_stays_until_somebody_needs_the_room() -> None:
    cache: LRU[int, str] = LRU(size_max=100)
    cache.put(1, "value", 30, owner="modest")
    cache.put(2, "value", 80, owner="greedy")
    assert cache.get(2) is not None

    cache.put(1, "value", 30, owner="modest")
    assert (cache.get(1), cache.get(2)) == ("value", None)
