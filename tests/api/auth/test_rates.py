"""How many requests a tenant may send."""

import pytest

from engram.api.auth.authenticator import RateLimiter
from engram.errors import RateLimitedError
from engram.events import TenantLimits
from engram.projections.state_machine.key_state import Tenant
from tests.api.auth.keyed import KeyedClient


class SetClock:
    now_s = 1_000.0

    def now_ms(self) -> int:
        return 0

    def monotonic_s(self) -> float:
        return self.now_s


def count_accepted(rates: RateLimiter, tenant: Tenant) -> int:
    """Return how many requests are taken now."""
    for count in range(1_000):
        try:
            rates.count_request(tenant)
        except RateLimitedError:
            return count
    return 1_000


@pytest.mark.parametrize("rate", [1, 3, 7, 50])
def test_a_burst_of_ten_seconds_is_accepted_and_then_refills_over_time(rate: int) -> None:
    clock = SetClock()
    rates, tenant = RateLimiter(clock), Tenant("a", 1, 0, TenantLimits(requests_per_s=rate))

    assert count_accepted(rates, tenant) == 10 * rate
    clock.now_s += 1
    assert count_accepted(rates, tenant) == rate
    clock.now_s += 1_000
    assert count_accepted(rates, tenant) == 10 * rate
    assert count_accepted(rates, tenant._replace(tenant="b")) == 10 * rate


def test_without_a_limit_all_requests_are_accepted() -> None:
    assert count_accepted(RateLimiter(SetClock()), Tenant("a", 1, 0)) == 1_000


@pytest.mark.slow
async def test_only_the_tenant_over_its_rate_limit_must_wait(keyed: KeyedClient) -> None:
    operator, headers = keyed.keys["operator"], {"Engram-Tenant": "acme"}
    await keyed.request("PUT", "/tenants/acme", operator, json={"requests_per_s": 1})

    statuses = [(await keyed.request("GET", "/sessions", operator, headers=headers))[0] for _ in range(10)]
    assert statuses == [200] * 10
    key = {"X-API-Key": operator}
    async with keyed.http.post("/sessions", headers=key | headers) as refused:
        assert (refused.status, refused.headers["Retry-After"]) == (429, "1")
        assert (await refused.json())["code"] == "rate_limited"
    async with keyed.http.get("/metrics", headers=key | headers) as metrics:
        assert 'engram_http_turned_away_total{reason="rate"} 1' in await metrics.text()
    assert await keyed.request("GET", "/sessions", keyed.keys["tenant"]) == (200, {"sessions": [], "next_cursor": None})
