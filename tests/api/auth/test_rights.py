"""Which rights a key has, given those that it lists."""

from engram.api.auth.rights import expand_rights


def test_a_tenants_key_gets_no_right_over_the_node_by_listing_it() -> None:
    assert expand_rights(("backup", "metrics", "tenant")) == {"read", "write", "forget", "tenant"}
