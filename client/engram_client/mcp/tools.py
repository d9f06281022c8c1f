"""The implementation of the MCP tools: each is a method that returns text."""

import asyncio
import re
import warnings
from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from secrets import token_hex
from typing import Final, NamedTuple

from engram_client.asynchronous.knowledge import AsyncKnowledge
from engram_client.asynchronous.session import AsyncSession
from engram_client.errors import ConflictError, InvalidError, NotFoundError, TooLargeError
from engram_client.long_texts import fit_query
from engram_client.mcp.arguments import EVER, Span, given, now, span
from engram_client.mcp.formatting import (
    SECTIONS,
    Place,
    day_of,
    joined,
    label,
    leads,
    line,
    part,
    part_of,
    place_of,
    similar,
    text_in,
    with_ids,
)
from engram_client.mcp.knowledge import (
    OF_USER,
    in_words_of_tool,
    known_as,
    outcome,
    said_of,
    stated_as,
    subject_in,
    when_true,
)
from engram_client.mcp.ranking import ranked
from engram_client.mcp.storage import Home
from engram_client.wire import Context, EdgeView, MessageView

NOTHING_YET: Final = "Nothing is remembered yet."

LIST_HINT: Final = "Without a query, recall lists them."

ID_BYTES: Final = 5
"""Random bytes in a memory's id, written in hexadecimal. Few, because models have to repeat it, and a session has some thousands."""

PINNED: Final = "pinned"

NOTE_TOKENS: Final = 25
"""Tokens of a context that are reserved for the note about what was left out."""

PREFIX_BYTES_A_TOKEN: Final = 1.5
"""Estimate for the id and the date before a memory."""

LOAD_ATTEMPTS: Final = 3

LISTED_MAX: Final = 100

ALL_TOKENS: Final = 1_000_000

EXCERPT_CHARACTERS: Final = 300
"""Longest excerpt of a memory in the sections of a context that was requested with `explain`."""

SAME_TEXTS_MAX: Final = 10

_STATEMENT_ID: Final = re.compile(rf"\[?{OF_USER}/(m[0-9a-f]{{{2 * ID_BYTES}}})\]?")


class Found(NamedTuple):
    """A memory, or a pinned fact."""

    place: Place
    timestamp: str
    who: str
    text: str


class Memory:
    """The memory of one user: written to one session, read from all of them."""

    def __init__(self, home: Home) -> None:
        self._home = home
        self._remembering = asyncio.Lock()
        """Models call tools in parallel, also twice with the same text."""

    async def load(self, about: str | None, max_tokens: int) -> str:
        """Return the facts, the summary and the memories for a subject that fit into a token budget, and ids of others."""
        context = await self._context(about, max_tokens - max_tokens // 20 - NOTE_TOKENS)
        left_out = sum(each.reason == "budget" for each in context.omitted)
        cut = [*await self._lacking_facts(context), *_cut(context)]
        note = leads(
            left_out, ((self._label(place), text) for place, text in cut), bytes_max=NOTE_TOKENS + max_tokens // 10
        )  # an id has about two bytes per token
        text = with_ids(context.context, self._prefixes(context))
        if not any(section.items for section in context.sections if section.name != "today"):
            nothing = await self._nothing(f"fits into {max_tokens} tokens" if left_out else "fits")
            text = f"{text}\n\n{nothing}".lstrip()
        return f"{text}\n{note}" if note else text

    async def recall(self, query: str | None, within: Span, limit: int, before: str | None) -> str:
        """Return up to `limit` memories and facts that match a query, best first; without one, all facts and the newest memories."""
        if query is None:
            return await self._newest(within, limit, before)
        if before is not None:
            raise InvalidError("before continues a list of the newest memories: leave out query, or before")
        facts = [*await self._pinned(within), *await self._true(within, or_about=query)]
        hits = await self._searched(query, limit, within, relevant_only=True)
        candidates = [*hits, *facts]
        order = ranked(query, [hit.text for hit in hits], [fact.text for fact in facts])
        matches = [candidates[index] for index in order[:limit]]
        others: list[Found] = []
        if within != EVER and len(matches) < limit:  # "what happened?" matches nothing, and asks for all of that time
            nearest = [*await self._searched(query, limit, within), *reversed(facts)]
            others = [each for each in nearest if each not in matches][: limit - len(matches)]
        included = [*matches, *others]
        if not included:
            return await self._nothing("fits", hint=LIST_HINT)
        note = _recall_note(len(others), sum(fact not in included for fact in facts))
        return joined([*map(self._line, included)], note)

    async def read(self, told: str) -> str:
        """Return a memory or a fact whole; of a long one a part, and the id that continues it."""
        told, start = part_of(told)
        found = await self._find(told)
        return part(self._line(found._replace(text="")), self._label(found.place), found.text, start)

    async def remember(self, text: str, replaces: str | None, at: datetime | None) -> str:
        """Store a text. What it replaces is erased afterwards, so that a failure loses nothing; in place of a fact it is pinned."""
        if given(text) is None:
            raise InvalidError("text is blank; it takes what to remember")
        old = None if replaces is None else await self._find(replaces)
        if old is not None and old.who == PINNED:
            return await self._repin(text, old.place)
        session = await self._session()
        async with self._remembering:
            if same := await self._same_that_day(text, at or now()):
                return f"Already remembered as [{same.place.memory_id}]{await self._without(None if old == same else old)}."
            written = await session.add(text, id=_new_id(), at=at)
        return f"Remembered as [{written.id}]{await self._without(old)}."

    async def pin(self, fact: str, replaces: str | None) -> str:
        """Put a fact into every context, in place of another one or of a memory."""
        if given(fact) is None:
            raise InvalidError("fact is blank; it takes what every conversation needs")
        old = None if replaces is None else await self._find(replaces)
        if old is not None and old.who == PINNED:
            return await self._repin(fact, old.place)
        session = await self._session()
        return f"Pinned as [{await session.pin(fact, id=_new_id())}]{await self._without(old)}."

    async def know(
        self,
        what: str,
        value: str,
        about: str | None,
        since: datetime | None,
        until: datetime | None,
        *,
        replaces: bool | None,
    ) -> str:
        """State what is true of the user or of something else, and say what that ended. `replaces`: as for the client."""
        for name, text in (("what", what), ("value", value)):
            if given(text) is None:
                raise InvalidError(f"{name} is blank; it takes what is true, as in what='lives in', value='Porto'")
        knowledge, subject = await self._knowledge(), subject_in(about)
        try:
            with warnings.catch_warnings():  # the answer tells the model when several values are true
                warnings.filterwarnings("ignore", category=UserWarning, module=__name__)
                done = await knowledge.state(
                    what, value, subject=subject, since=since, until=until, replaces=replaces, id=_new_id()
                )
        except InvalidError as error:
            raise InvalidError(in_words_of_tool(error.detail)) from error
        told = known_as(self._label(Place(OF_USER, done.id)), subject, what, value)
        return outcome(told, what, done, await knowledge.history(subject=subject), now(), replaces=replaces)

    async def forget(self, told: str) -> str:
        """Erase a memory, a pinned fact or a statement."""
        try:
            found = await self._find(told)
        except NotFoundError:
            stated = _STATEMENT_ID.fullmatch(told.strip())
            if stated is None:
                raise
            is_erased = await (await self._knowledge()).forget(stated[1])  # one with an empty period is in no list
        else:
            is_erased = await self._erase(found)
        return "Erased for good." if is_erased else "Nothing was erased: there is no memory with this id."

    async def facts(self) -> str:
        """Return the pinned facts with their ids."""
        return "\n".join(map(self._line, await self._pinned())) or "Nothing is pinned yet."

    async def message(self, session_id: str, message_id: str) -> str:
        """Return one memory, however long it is."""
        return (await self._at(Place(session_id, message_id))).text

    async def _session(self, session_id: str | None = None) -> AsyncSession:
        """Return the session that is written to, or another one of this user.

        Raises:
            NotFoundError: There is none with this id, or it is another user's, which no id from a model may open.
        """
        client = await self._home.client()
        session = client.session(session_id or self._home.session_id, user_id=self._home.user_id)
        with suppress(ConflictError):
            if session.session_id == self._home.session_id or (await session.view()).user_id == self._home.user_id:
                return session
        raise NotFoundError(f"there is no session {session_id!r} of this user", code="session_not_found")

    async def _context(self, about: str | None, max_tokens: int) -> Context:
        """Return a context that fits into a budget together with the ids and dates of its memories, which the node does not count."""
        session = await self._session()
        budget = max_tokens - max_tokens // 10
        context = await session.context(about, max_tokens=budget, scope="user", now=now(), explain=True)
        for _ in range(LOAD_ATTEMPTS - 1):
            prefix_bytes = sum(len(prefix) for prefixes in self._prefixes(context).values() for prefix in prefixes)
            tokens = context.tokens + prefix_bytes / PREFIX_BYTES_A_TOKEN
            if tokens <= max_tokens:
                break
            budget = max(int(0.95 * context.tokens * max_tokens / tokens), max_tokens // 5)
            context = await session.context(about, max_tokens=budget, scope="user", now=now(), explain=True)
        return context

    def _prefixes(self, context: Context) -> Mapping[str, Sequence[str]]:
        """Return the id and the date of each fact and message that has a line in a context, by section."""
        return {
            section.name: [
                f"[{self._label(Place(item.session_id, item.id))}] {day_of(item.timestamp)} "
                + (f"{PINNED}: " if section.name == "core" else "")
                for item in section.items
                if item.excerpt
            ]
            for section in context.sections
            if section.name in SECTIONS.values()
        }

    async def _same_that_day(self, text: str, at: datetime) -> Found | None:
        """Return the memory of this session and day that has this text. On another day the same words may be another event."""
        day = day_of(at.isoformat())
        for each in await self._searched(text, SAME_TEXTS_MAX, span(day, day)):
            if each.place.session_id == self._home.session_id and each.text.strip() == text.strip():
                return each
        return None

    async def _newest(self, within: Span, limit: int, before: str | None) -> str:
        facts = [] if before else [*await self._pinned(within), *await self._true(within)]
        lines = [*map(self._line, facts[-LISTED_MAX:])]
        if len(facts) > LISTED_MAX:
            lines.insert(0, f"({len(facts) - LISTED_MAX} older facts are pinned: a query finds them.)")
        kept, note, oldest = 0, "", ""
        async for message in self._older_than(before):
            if not within.has(message.timestamp):
                continue
            if kept == limit:
                note = f'(There are older ones: before="{oldest}" continues.)'
                break
            kept += 1
            found = _found(self._home.session_id, message)
            oldest = self._label(found.place)
            lines.append(self._line(found))
        return joined(lines, note) if lines else await self._nothing("older" if before else "fits")

    async def _older_than(self, told: str | None) -> AsyncIterator[MessageView]:
        """Yield the memories of the session, newest first; with `reference`, only those older than that memory."""
        session = await self._session()
        last_seen = None if told is None else (await self._find(told)).place.memory_id
        async for message in session.messages(order="desc"):
            if last_seen is None:
                yield message
            elif message.id == last_seen:
                last_seen = None

    async def _pinned(self, within: Span = EVER) -> list[Found]:
        """Return the facts that are pinned in any session of the user, in order of pinning."""
        client = await self._home.client()
        context = await client.context(
            user_id=self._home.user_id, max_tokens=ALL_TOKENS, long_term_top_k=0, explain=True
        )
        items = [item for section in context.sections if section.name == "core" for item in section.items]
        whole: dict[tuple[str, str], str] = {}
        for session_id in {item.session_id for item in items if len(item.excerpt or "") == EXCERPT_CHARACTERS}:
            whole |= {(session_id, each.id): each.fact for each in await client.session(session_id).facts()}
        return [
            Found(place, item.timestamp, PINNED, whole.get(place, item.excerpt or ""))
            for item in items
            if within.has(item.timestamp) and (place := Place(item.session_id, item.id))
        ]

    async def _knowledge(self) -> AsyncKnowledge:
        client = await self._home.client()
        return client.user(self._home.user_id).knowledge

    async def _true(self, within: Span = EVER, *, or_about: str = "") -> list[Found]:
        """Return the user's current statements, and past or future ones that share a word with `related_to`."""
        knowledge = await self._knowledge()
        return [
            _stated(edge)
            for edge in await (knowledge.history() if or_about else knowledge.ask())
            if within.has(edge.valid_from) and (edge.current or similar(or_about, said_of(edge)))
        ]

    async def _lacking_facts(self, context: Context) -> list[tuple[Place, str]]:
        """Return the pinned facts that did not fit into a context. It has only their ids, so sessions and texts are looked up."""
        ids = {each.id for each in context.omitted if each.section == "core" and each.reason == "budget"}
        facts = await self._pinned() if ids else []
        return [(fact.place, fact.text) for fact in facts if fact.place.memory_id in ids]

    async def _nothing(self, what: str, *, hint: str = "") -> str:
        """Explain an empty result: either nothing is stored, or nothing matches. `hint` is appended only in the second case."""
        client = await self._home.client()
        total = sum([each.counts.messages async for each in client.sessions(user_id=self._home.user_id)])
        total += len(await self._pinned()) + len(await self._true())
        return f"Nothing {what}, of {total} memories. {hint}".rstrip() if total else NOTHING_YET

    async def _at(self, place: Place) -> Found:
        """Return the memory, pinned fact or statement at a location.

        Raises:
            NotFoundError: There is none.
        """
        if place.session_id == OF_USER:
            if edge := stated_as(place.memory_id, await (await self._knowledge()).history()):
                return _stated(edge)
            raise NotFoundError(f"nothing is known as {place.memory_id!r}", code="statement_not_found")
        session = await self._session(place.session_id)
        for fact in await session.facts():
            if fact.id == place.memory_id:
                return Found(place, fact.pinned_at, PINNED, fact.fact)
        return _found(session.session_id, await session.message(place.memory_id))

    async def _find(self, told: str) -> Found:
        """Return the memory that a model names by its id, or by its text.

        Raises:
            NotFoundError: There is no such memory.
            InvalidError: Several have this text.
        """
        try:
            return await self._at(place_of(told, self._home.session_id))
        except (InvalidError, NotFoundError, TooLargeError):
            same = await self._saying(text_in(told))
        if not same:
            raise NotFoundError(f"there is no memory [{told[:100]}]: take the id in brackets from recall")
        if len(same) > 1:
            ids = ", ".join(f"[{self._label(each.place)}]" for each in same)
            raise InvalidError(f"several memories say this: {ids}; name one of them by its id")
        return same[0]

    async def _saying(self, text: str) -> list[Found]:
        """Return the facts and memories with exactly this text."""
        if not text:
            return []
        found = [*await self._pinned(), *await self._true(or_about=text), *await self._searched(text, SAME_TEXTS_MAX)]
        return [each for each in found if each.text.strip() == text]

    async def _searched(
        self, query: str, count: int, within: Span = EVER, *, relevant_only: bool = False
    ) -> list[Found]:
        """Return the memories that fit a question best."""
        session = await self._session()
        hits = await session.search(
            fit_query(query), top_k=count, scope="user", filter=within.filter, relevant_only=relevant_only, now=now()
        )
        return [Found(Place(hit.session_id, hit.id), hit.timestamp, hit.role, hit.text) for hit in hits.results]

    async def _repin(self, fact: str, old: Place) -> str:
        """Replace a pinned fact atomically."""
        session = await self._session(old.session_id)
        place = Place(old.session_id, await session.pin(fact, id=_new_id(), replaces=old.memory_id))
        return f"Pinned as [{self._label(place)}]{'' if place == old else '; the old one is erased'}."

    async def _without(self, old: Found | None) -> str:
        """Erase the replaced memory, and return the clause that reports it."""
        if old is None:
            return ""
        return "; the old one is erased" if await self._erase(old) else "; the old one was gone already"

    async def _erase(self, found: Found) -> bool:
        """Erase a memory, a fact or a statement, and return whether it was still there."""
        if found.place.session_id == OF_USER:
            knowledge = await self._knowledge()
            edge = stated_as(found.place.memory_id, await knowledge.history())
            return edge is not None and await knowledge.forget(edge)
        session = await self._session(found.place.session_id)
        return await (session.unpin if found.who == PINNED else session.forget)(found.place.memory_id)

    def _label(self, place: Place) -> str:
        return label(place, self._home.session_id)

    def _line(self, found: Found) -> str:
        return line(self._label(found.place), day_of(found.timestamp), found.who, found.text)


def _found(session_id: str, message: MessageView) -> Found:
    return Found(Place(session_id, message.id), message.timestamp, message.role, message.content)


def _stated(edge: EdgeView) -> Found:
    return Found(Place(OF_USER, edge.id or ""), edge.valid_from, when_true(edge, now()), said_of(edge))


def _recall_note(by_time_count: int, omitted_facts_count: int) -> str:
    """Return the last line of `recall`. Facts are matched by words alone, so the model must learn that there are others."""
    notes: list[str] = []
    if by_time_count:
        notes.append(f"Of that time, but no match for the query: the last {by_time_count}.")
    if omitted_facts_count:
        notes.append(f"Pinned or known facts not shown: {omitted_facts_count}. {LIST_HINT}")
    return f"({' '.join(notes)})" if notes else ""


def _cut(context: Context) -> Iterator[tuple[Place, str]]:
    """Yield the location and excerpt of each memory that a context truncated, or omitted because of its token budget."""
    for section in context.sections:
        for item in section.items:
            if item.left_out_tokens:
                yield Place(item.session_id, item.id), item.excerpt or ""
    for each in context.explain.candidates if context.explain else ():
        if each.outcome == "budget":
            yield Place(each.session_id, each.id), each.excerpt


def _new_id() -> str:
    """Return an id that no model takes for a number."""
    return f"m{token_hex(ID_BYTES)}"
