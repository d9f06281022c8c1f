# Made from asynchronous/facts.py by tools/client_twin.py: change it there.
"""Unpins a fact of a session or of a user, identified by its id, its text or its view."""

from contextlib import suppress
from dataclasses import replace
from typing import Protocol

from engram_client.call import Call, identifier_of
from engram_client.errors import DeniedError
from engram_client.identifiers import is_new_id
from engram_client.synchronous.transport import Exchange
from engram_client.wire import FactView


class _HasFacts(Protocol):
    def facts(self) -> list[FactView]: ...


def unpin(exchange: Exchange, call: Call[bool], fact: str | FactView, holder: _HasFacts) -> bool:
    """Resolve `fact` (an id, a text or a view) to an id, send `call` for it, and return whether the fact existed."""
    fact_id = fact.id if isinstance(fact, FactView) else identifier_of("fact_id", fact)
    if fact_id is fact and not is_new_id(fact_id):
        with suppress(DeniedError):  # a key that may not read can name a fact by its id only
            facts = holder.facts()
            matches = [each.id for each in facts if each.id == fact] or [each.id for each in facts if each.fact == fact]
            if matches:
                fact_id = matches[0]
            elif len(fact_id.split()) > 1:
                return False  # a text would stay in the log as an id
    return exchange.delete(replace(call, inside=[*call.inside, fact_id]))
