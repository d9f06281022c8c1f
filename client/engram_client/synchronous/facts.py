# Made from asynchronous/facts.py by tools/generate_sync_client.py: change it there.
"""Unpins a fact of a session or of a user, identified by its id, its text or its view."""

from contextlib import suppress
from dataclasses import replace
from typing import Protocol

from engram_client.errors import DeniedError
from engram_client.http.call import ApiCall, check_identifier
from engram_client.identifiers import is_generated_id
from engram_client.synchronous.transport import Transport
from engram_client.wire import FactView


class _FactReader(Protocol):
    def __call__(self) -> list[FactView]: ...


def unpin_fact(transport: Transport, call: ApiCall[bool], fact: str | FactView, read_facts: _FactReader) -> bool:
    """Resolve `fact` (an id, a text or a view) to an id, send `call` for it, and return whether the fact existed."""
    fact_id = fact.id if isinstance(fact, FactView) else check_identifier("fact_id", fact)
    if fact_id is fact and not is_generated_id(fact_id):
        with suppress(DeniedError):  # a key that may not read can name a fact by its id only
            facts = read_facts()
            matches = [each.id for each in facts if each.id == fact] or [each.id for each in facts if each.fact == fact]
            if matches:
                fact_id = matches[0]
            elif len(fact_id.split()) > 1:
                return False  # a text would stay in the log as an id
    return transport.delete(replace(call, path_params=[*call.path_params, fact_id]))
