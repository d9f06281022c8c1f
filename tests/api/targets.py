"""Paths of routes with ids in them, for tests that go through all routes."""

IDS = {
    "session_id": "s1",
    "message_id": "m1",
    "fact_id": "f1",
    "key_id": "k1",
    "user_id": "ann",
    "namespace": "notes",
    "key": "k",
    "file_name": "lease.txt",
    "statement_id": "st1",
    "note_id": "n1",
    "name": "acme",
    "asset": "engram.js",
}


def target(path: str, **ids: str) -> str:
    """Return the path of a route with an id in place of each placeholder."""
    return path.format_map(IDS | ids)
