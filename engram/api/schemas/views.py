"""Converts rows of the projections, and knowledge, to response structs."""

from collections.abc import Iterable, Mapping
from typing import Final

import msgspec
from msgspec import UNSET, Raw

from engram.api.http.times import format_time
from engram.api.schemas.knowledge import EdgeView, EntityView, Source
from engram.api.schemas.messages import MessageView
from engram.api.schemas.resources import Counts, FactView, FoundFact, GivenUp, LastSaid, SessionView, SummaryView, Work
from engram.api.session_titles import LAST_CHARACTERS_MAX, last_said, shortened, title_of
from engram.chat_formats.render import restore
from engram.knowledge.graph import entities, name_of
from engram.knowledge.statements import SourcedStatement, ValidityPeriod
from engram.projections.primary.recent_activity import Ends, OwnedFact
from engram.projections.primary.rows import FactRow, MessageRow, SessionRow, SummaryRow
from engram.session_ids import is_home, is_of_client


def view_session(row: SessionRow) -> SessionView:
    """Return a session as clients see it."""
    return SessionView(
        session_id=row.session_id,
        agent_id=row.agent_id,
        user_id=row.user_id,
        metadata=row.metadata,
        visibility="Shared" if row.visibility == "shared" else "Private",
        created_at=format_time(row.created_at_ms),
        updated_at=format_time(row.updated_at_ms),
        index=row.updated_index,
        counts=Counts(
            messages=row.message_count,
            facts=row.fact_count,
            tokens=row.token_count,
            summaries=row.summary_count,
            summarized_messages=row.summarized_count,
        ),
        pending=Work(embedding=row.pending_embeddings),
        abandoned=GivenUp(embedding=row.abandoned_embeddings, summary=int(row.summary_given_up)),
    )


def view_previewed(row: SessionRow, ends: Ends) -> SessionView:
    """Return a session with its title and its latest message."""
    view, last = view_session(row), last_said(ends)
    view.title = title_of(row, ends)
    view.last = None
    if last is not None:
        text = shortened(last.text, LAST_CHARACTERS_MAX)
        view.last = LastSaid(role=last.role, name=last.name, text=text, timestamp=format_time(last.when_ms))
    return view


def view_message(row: MessageRow) -> MessageView:
    """Return a message as clients see it."""
    return MessageView(
        id=row.message_id,
        role=row.role,
        content=row.text,
        name=row.name,
        timestamp=format_time(row.when_ms),
        created_at=format_time(row.at_ms),
        tokens=row.tokens,
        index=row.log_index,
        embedding=row.embedding,
        metadata=row.metadata,
        data=UNSET if row.data is None else Raw(row.data),
        original=UNSET if row.original is None else view_original(row.original, row.text),
    )


def view_original(original: str, text: str) -> Raw:
    """Return a message as it was sent."""
    return Raw(msgspec.json.encode(restore(original, text)))


def view_fact(row: FactRow) -> FactView:
    """Return a fact as clients see it."""
    return FactView(
        id=row.fact_id,
        fact=row.text,
        tokens=row.tokens,
        index=row.log_index,
        pinned_at=format_time(row.at_ms),
    )


def view_found_fact(found: OwnedFact) -> FoundFact:
    """Return a fact as clients see it, with its owner."""
    fact = found.fact
    return FoundFact(
        id=fact.fact_id, fact=fact.text, tokens=fact.tokens, index=fact.log_index, pinned_at=format_time(fact.at_ms),
        session_id=found.session_id if is_of_client(found.session_id) else None, user_id=found.user_id, agent_id=found.agent_id,
    )  # fmt: skip


def view_summary(row: SummaryRow, message_ids: list[str]) -> SummaryView:
    """Return a summary as clients see it; `message_ids` are those of the messages that it replaces."""
    return SummaryView(
        id=row.summary_id,
        text=row.text,
        tokens=row.tokens,
        created_at=format_time(row.at_ms),
        created_at_index=row.log_index,
        consumed_message_ids=message_ids,
        consumed_count=row.message_count,
        first_timestamp=format_time(row.first_when_ms),
        last_timestamp=format_time(row.last_when_ms),
        model=row.model,
        prompt_version=row.prompt_version,
    )


QUOTE_CHARACTERS: Final = 300
"""Length of the beginning of a message that a source shows."""


def view_entities(held: Iterable[ValidityPeriod]) -> list[EntityView]:
    """Return the entities that the periods mention."""
    return [EntityView(name=entity.name, entity_type=entity.type) for entity in entities(held)]


def view_edge(held: ValidityPeriod, at_ms: int, messages: Mapping[tuple[str, str], MessageRow]) -> EdgeView:
    """Return a validity period as an edge; `messages` are its source messages that still exist."""
    first = held.sources[0]
    stated = {(said.session_id, said.message_id) for said in held.sources if said.by == "client"}
    return EdgeView(
        from_name=name_of(held.subject),
        relationship_type=held.relation,
        to=held.object,
        id=first.statement_id or None,
        valid_from=format_time(held.from_ms),
        valid_to=None if held.to_ms is None else format_time(held.to_ms),
        current=held.holds_at(at_ms),
        by=first.by,
        sources=[
            _view_source(said, messages.get((said.session_id, said.message_id or "")))
            for said in held.sources
            if said.by == "client" or (said.session_id, said.message_id) not in stated
        ],
    )


def _view_source(said: SourcedStatement, message: MessageRow | None) -> Source:
    is_gone = said.message_id is not None and message is None
    return Source(
        statement_id=said.statement_id or None,
        session_id=None if is_gone or is_home(said.session_id) else said.session_id,
        message_id=None if message is None else message.message_id,
        index=said.log_index,
        timestamp=format_time(said.at_ms if message is None else message.when_ms),
        quote=said.quote or ("" if message is None else message.text[:QUOTE_CHARACTERS]),
    )
