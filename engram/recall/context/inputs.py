"""The inputs that all kinds of memory share: the conversation, the question, and the sessions that a context may be made of.

A key's restriction is applied here. The key may read every session in `ContextInputs`, so code that reads from these needs no check of its own.

A prompt recalls twice: from the user's own sources, as if there were no team, and then from the shared ones alone. Only a
look-up searches both together. The ranking hides what stays with a team.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from datetime import UTC, tzinfo
from operator import attrgetter
from typing import NamedTuple, Protocol

from msgspec.structs import replace

from engram.errors import NotFoundError
from engram.events import SessionRestriction
from engram.files.records import FileOwner, list_readable_owners
from engram.projections.primary.cache import ResultCache
from engram.projections.primary.conversation import Conversation
from engram.projections.primary.note_queries import NoteOwner
from engram.projections.primary.private_exchanges import OtherSpeakersFinder
from engram.projections.primary.recall_scope import AskingChat
from engram.projections.primary.rows import FactRow, MessageKey, MessageRow, NoteRow, RecordRow, SessionRow, SummaryRow
from engram.projections.primary.session_selection import SessionSelection, select_sessions
from engram.projections.primary.speaker_role import has_user_text
from engram.projections.primary.turns import is_request
from engram.projections.primary.utc_offsets import StampedTime
from engram.projections.primary.wide_scope import WideScope, narrow_scope
from engram.recall.context.conversation_reader import (
    LOOK_BACK_MESSAGES,
    ConversationMessages,
    MessageReads,
    read_conversation_messages,
)
from engram.recall.context.recent_messages import take_running_conversation, take_since_last_pause
from engram.recall.context.request import ContextOwner, ContextRequest, Scope
from engram.recall.context.selection.query import TURNS_MAX, ContextQuery
from engram.recall.context.short_term import ConversationReads, ShortTermReads
from engram.recall.text.small_talk import is_pleasantry, is_small_talk, resembles_small_talk
from engram.recall.text.times.offsets import choose_unrequested_zone, infer_utc_offset_min, weigh_requested_zone
from engram.session_ids import home_session_id, is_client_session, is_default_session, is_home_session
from engram.util.time_zones import make_fixed_zone

type KnownSessions = Sequence[SessionRow] | None
"""All sessions of a user that the key may see, if they were already read: then looking among them saves a query."""


class ContextReads(MessageReads, ConversationReads, Protocol):
    """The part of the primary store that a context is read from."""

    @property
    def applied_index(self) -> int:
        """Index of the last log entry that reads see."""

    async def latest_messages(self, session: SessionRow, limit: int) -> Sequence[MessageRow]:
        """Return the messages of `conversation`, for a session that was just read."""

    async def latest_utc_offset(self, sessions: SessionSelection, /) -> StampedTime | None:
        """Return the time of the user's latest message that has an offset."""

    async def summaries(self, session_key: int, *, limit: int, descending: bool) -> Sequence[SummaryRow]:
        """Return summaries of a session in the order of the conversation, or from its end."""

    async def find_messages_with(
        self, session_keys: Sequence[int], text: str, /, *, only_users: bool
    ) -> Sequence[MessageKey]:
        """Return the messages that contain a text."""

    def open_result_cache(self) -> ResultCache:
        """Return a cache whose values last until one of their sessions loses something."""

    async def owner_sessions(
        self, tenant: str, *, agent_id: str | None = None, user_id: str | None = None
    ) -> list[SessionRow]:
        """Return every session of an agent or user."""

    async def scope_sessions(self, tenant: str, reach: SessionRestriction) -> Sequence[SessionRow]:
        """Return the sessions within `reach`, or a WideScope if they are many."""

    async def derive_from_records[T](
        self, session: SessionRow, collection: str, derive: Callable[[Sequence[RecordRow]], T]
    ) -> T:
        """Return the result of calling `derive` with a session's records of one collection."""

    async def derive_from_notes[T](self, owner: NoteOwner, derive: Callable[[Sequence[NoteRow]], T]) -> T | None:
        """Return the result of calling `derive` with the notes of an owner; None if there are none."""


class SharedMemory(NamedTuple):
    """The sessions of another user that a request reads."""

    sessions: Sequence[SessionRow]
    home: SessionRow | None
    file_sessions: Sequence[SessionRow]
    facts: Mapping[int, Sequence[FactRow]]
    """By the keys of the sessions."""


class WholeMemories(NamedTuple):
    """The memories of which a prompt shows all messages that could be guessed, so that none need be ranked as a guess."""

    has_own: bool = False
    shared: tuple[str, ...] = ()


class ContextSources(NamedTuple):
    """The sessions that a context may be made of."""

    scope: Sequence[SessionRow]
    """Those whose messages are searched."""
    time_zone: tzinfo
    home: SessionRow | None
    """The session with what is about the user, and belongs to no conversation."""
    user_sessions: Sequence[SessionRow]
    """Those besides the conversation whose facts apply: the home, and the user's other sessions if the request covers them."""
    own_session_keys: Collection[int]
    """Of the same user's sessions in the scope: their standing instructions apply here."""
    note_owner: NoteOwner | None
    """None if there can be no notes."""
    session: SessionRow | None = None
    """That of the conversation; None for the context of an owner."""
    facts: Sequence[FactRow] = ()
    """Those of `session`, which are read with its messages."""
    user_facts: Mapping[int, Sequence[FactRow]] = {}
    """Those of `user_sessions`, by their keys."""
    opening: Sequence[MessageRow] = ()
    recent: Sequence[MessageRow] = ()
    task: Sequence[MessageRow] = ()
    latest: Sequence[MessageRow] = ()
    """The session's last messages as they are stored, of which the conversation was chosen."""
    previous_turns: Sequence[MessageRow] = ()
    """For the context of an owner: the last messages of the caller's conversation, which are not shown."""
    thread: Sequence[MessageRow] = ()
    """For a prompt: what its question answers by its link, oldest first. These are then the turns before the question."""
    file_sessions: Sequence[SessionRow] = ()
    """Those with the files of the user and of the agent."""
    shared: Mapping[str, SharedMemory] = {}
    """By their users: those whose sessions are in `scope` and `file_sessions`."""
    others_finder: OtherSpeakersFinder | None = None
    """For the person who has spoken last; None if an app asks outside any conversation."""
    asking: AskingChat = AskingChat()

    def add_shared(self, shared: Mapping[str, SharedMemory]) -> ContextSources:
        """Return the sources with the messages and files of shared memories."""
        if not shared:
            return self
        return self._replace(
            scope=[*self.scope, *(row for memory in shared.values() for row in memory.sessions)],
            file_sessions=[*self.file_sessions, *(row for memory in shared.values() for row in memory.file_sessions)],
            shared=shared,
        )

    def switch_to_shared(self, shared: Mapping[str, SharedMemory]) -> ContextSources:
        """Return the same conversation with shared memories in place of the user's own."""
        empty = self._replace(scope=(), home=None, user_sessions=(), own_session_keys=(), note_owner=None)
        return empty._replace(facts=(), user_facts={}, file_sessions=()).add_shared(shared)

    @property
    def readable_session_keys(self) -> list[int]:
        """Of the sessions whose messages may be guessed and looked up."""
        shared_keys = (row.session_key for memory in self.shared.values() for row in memory.sessions)
        return [*self.own_session_keys, *shared_keys]

    def get_shared_owner(self, session: SessionRow) -> str | None:
        """Return the user of a session, if it belongs to a shared memory."""
        return session.user_id if session.user_id in self.shared else None

    @property
    def has_other_users(self) -> bool:
        """Whether the scope may have sessions of other users; never if the context is for no user or session."""
        if self.shared:
            return True
        own = set(self.own_session_keys)
        is_wide = isinstance(self.scope, WideScope)
        return bool(own) and (is_wide or any(row.user_id and row.session_key not in own for row in self.scope))


class ContextInputs(NamedTuple):
    """Everything that a kind of memory needs to add its part to one context."""

    request: ContextRequest
    sources: ContextSources
    question: ContextQuery | None
    now_ms: int
    count_tokens: Callable[[str], int]
    guess_tokens: int = 0
    """As in the request; 0 also if the question is one that gets no guesses."""
    recall_horizon: int = 0
    """The log index that the context is of, if the recall model may rank it; else 0."""
    matches_only: bool = False
    """As in `SearchRequest`."""
    rest_tokens: int = 0
    """As in `SearchRequest`."""
    mask_codes: bool = False
    """`ENGRAM_MASK_CODES`."""
    whole: WholeMemories = WholeMemories()

    def switch_to_shared(self, shared: Mapping[str, SharedMemory]) -> ContextInputs:
        """Return the same question for shared memories alone. Their guesses get half as much as the user's own."""
        return self._replace(
            request=self.request._replace(include_summaries=False),
            sources=self.sources.switch_to_shared(shared),
            guess_tokens=self.guess_tokens if self.request.recall == "full" else self.guess_tokens // 2,
            whole=WholeMemories(),
        )

    @property
    def is_shown_whole(self) -> bool:
        """Whether the prompt has all messages of these sources: of each shared memory, or else of the user's own."""
        shared = self.sources.shared
        return len(self.whole.shared) >= len(shared) if shared else self.whole.has_own

    @property
    def question_text(self) -> str:
        """The search query; empty if there is none."""
        return "" if self.question is None else self.question.text

    @property
    def is_greeting(self) -> bool:
        """Whether the user has made only small talk. "Thanks" in the middle of a task is none: the task goes on."""
        if self.question is not None or self.request.query_source != "chat":
            return False
        messages = take_since_last_pause(sorted([*self.sources.task, *self.sources.recent], key=attrgetter("ordinal")))
        said = [message.text for message in messages if has_user_text(message)]
        texts = [*said, *filter(str.strip, [self.request.query or ""])]
        greets = resembles_small_talk if self.request.guess_tokens else is_small_talk
        return bool(texts) and all(greets(text) or is_pleasantry(text) for text in texts)


class SourceLoader(NamedTuple):
    """Looks up the sessions of one context. Sessions outside `reach` are treated as nonexistent."""

    reads: ContextReads
    short_term: ShortTermReads
    tenant: str
    reach: SessionRestriction
    short_term_count: int
    machine_zone: tzinfo | None = None
    """Where an app has started the node, that of their machine."""

    async def load(self, request: ContextRequest) -> ContextSources:
        """Return the sources of a context, without shared memories.

        Raises:
            NotFoundError: The session is unknown.
        """
        if isinstance(request.target, ContextOwner):
            sources = await self._load_for_owner(request.target, request)
        else:
            sources = await self._load_for_session(request.target, request)
        user_facts = await self.short_term.facts(sources.user_sessions)
        return sources._replace(user_facts=user_facts) if user_facts else sources

    async def load_shared(self, request: ContextRequest, own: ContextSources) -> Mapping[str, SharedMemory]:
        """Return the shared memories by their users. An unknown one is empty, like one of which all is private."""
        if request.recall == "off":
            return {}
        asker = request.target if isinstance(request.target, ContextOwner) else own.session
        others = [user_id for user_id in request.shared if asker is None or user_id != asker.user_id]
        return {user_id: await self._load_memory(user_id, request) for user_id in others}

    async def load_conversation(
        self, session_id: str, request: ContextRequest
    ) -> tuple[Conversation, ConversationMessages]:
        """Return a session, and the messages that its context may show; raises like `load`."""
        conversation = await self.short_term.conversation(
            session_id, self.tenant, self.short_term_count + LOOK_BACK_MESSAGES
        )
        if conversation is None or not conversation.session.is_within(self.reach):
            raise NotFoundError("session", session_id)
        return conversation, await read_conversation_messages(self.reads, conversation, self.short_term_count, request)

    async def infer_time_zone(
        self, session: SessionRow, latest: Sequence[MessageRow], requested: tzinfo | None = None
    ) -> tzinfo:
        """Return the `requested` zone, or else the offset of the user's last message in a chat; without one, their latest in any chat."""
        question = next(filter(has_user_text, reversed(latest)), None)
        if question is not None and question.utc_offset_min is not None:
            stamp: StampedTime | None = StampedTime(question.when_ms, question.utc_offset_min)
        else:
            stamp = await self._read_latest_stamp(session.user_id)
        if requested is not None:
            return weigh_requested_zone(requested, stamp)
        if stamp is not None:
            return choose_unrequested_zone(self.machine_zone, stamp)
        return self.machine_zone or make_fixed_zone(infer_utc_offset_min(latest))

    async def infer_owner_time_zone(
        self, user_id: str | None, sessions: Sequence[SessionRow], requested: tzinfo | None = None
    ) -> tzinfo:
        """Return the `requested` zone, or else the user's latest offset; without one, that of the session which changed last."""
        stamp = await self._read_latest_stamp(user_id)
        if requested is not None:
            return weigh_requested_zone(requested, stamp)
        if stamp is not None:
            return choose_unrequested_zone(self.machine_zone, stamp)
        if self.machine_zone is not None:
            return self.machine_zone
        conversations = (row for row in sessions if is_client_session(row.session_id))
        latest = max(conversations, key=attrgetter("updated_index"), default=None)
        if latest is None:
            return UTC
        return make_fixed_zone(infer_utc_offset_min(await self.reads.latest_messages(latest, self.short_term_count)))

    async def _read_latest_stamp(self, user_id: str | None) -> StampedTime | None:
        visible = self.reach.intersect(SessionRestriction(user_id=user_id))
        if user_id is None or visible is None:
            return None
        return await self.reads.latest_utc_offset(select_sessions(self.tenant, visible))

    async def _load_for_session(self, session_id: str, request: ContextRequest) -> ContextSources:
        conversation, messages = await self.load_conversation(session_id, request)
        session = conversation.session
        others_finder = _build_others_finder([*conversation.earlier_question, *conversation.recent])
        if request.prompt is None:  # a prompt reads its window by itself
            messages = await self._drop_other_speakers(messages, session, others_finder)
        alone = ContextSources(
            scope=[session],
            time_zone=await self.infer_time_zone(session, conversation.messages, request.time_zone),
            home=None,
            user_sessions=(),
            own_session_keys=[session.session_key],
            note_owner=None,
            session=session,
            facts=conversation.facts,
            opening=messages.opening,
            recent=messages.recent,
            task=messages.task,
            latest=conversation.recent,
            others_finder=others_finder,
            asking=AskingChat.of_session(session),
        )
        if request.recall != "off":
            return await self._add_memory(alone, session, request)
        if is_default_session(session.session_id):  # its earlier conversations are the memory
            return alone._replace(scope=(), own_session_keys=(), recent=take_running_conversation(alone.recent))
        return alone

    async def _add_memory(self, alone: ContextSources, session: SessionRow, request: ContextRequest) -> ContextSources:
        agent_id = session.agent_id if request.same_agent else None
        scope = narrow_scope(await self._read_scope(session, request.scope, agent_id), alone.asking.may_recall)
        known = scope if request.scope == "user" and agent_id is None else None
        homes = await self._read_homes(session.user_id, session.project, known)
        user_sessions = homes if known is None else []
        if request.scope == "user":
            user_sessions = [*user_sessions, *(row for row in scope if row.session_key != session.session_key)]
        return alone._replace(
            scope=scope,
            home=_find_general_home(homes),
            user_sessions=user_sessions,
            own_session_keys=[
                row.session_key
                for row in scope
                if row.session_key == session.session_key or (session.user_id and row.user_id == session.user_id)
            ],
            note_owner=find_note_owner(self.tenant, session.user_id, session, known),
            file_sessions=await self._read_file_sessions(
                request, session.user_id, session.project, [session.agent_id], known
            ),
        )

    async def _drop_other_speakers(
        self, messages: ConversationMessages, session: SessionRow, finder: OtherSpeakersFinder
    ) -> ConversationMessages:
        hidden = set(await self.reads.find_ordinals(session, session.next_ordinal, finder))
        if not hidden:
            return messages
        return ConversationMessages._make([each for each in part if each.ordinal not in hidden] for part in messages)

    async def _load_for_owner(self, owner: ContextOwner, request: ContextRequest) -> ContextSources:
        conversation = await self._read_own_conversation(owner, request.conversation)
        asking = AskingChat(request.project) if conversation is None else AskingChat.of_session(conversation.session)
        if request.recall == "off":
            time_zone = await self.infer_owner_time_zone(owner.user_id, (), request.time_zone)
            return ContextSources((), time_zone, home=None, user_sessions=(), own_session_keys=(), note_owner=None)
        sessions = narrow_scope(await self._read_owner_sessions(owner), asking.may_recall)
        agent_ids = [owner.agent_id, *owner.other_agent_ids]
        known = sessions if agent_ids == [None] else None
        homes = await self._read_homes(owner.user_id, asking.project, known)
        # An agent's sessions have the facts and instructions of many users, and none of those apply.
        own = () if owner.user_id is None else sessions
        previous_turns = (
            [] if conversation is None else [each for each in conversation.messages if each.role != "system"]
        )
        return ContextSources(
            scope=request.without.narrow_scope(sessions),
            time_zone=await self.infer_owner_time_zone(owner.user_id, sessions, request.time_zone),
            home=_find_general_home(homes),
            user_sessions=[*homes, *(row for row in own if not is_home_session(row.session_id))],
            own_session_keys=[row.session_key for row in own],
            note_owner=find_note_owner(self.tenant, owner.user_id, None, known),
            previous_turns=previous_turns,
            others_finder=_build_others_finder(previous_turns) if previous_turns else None,
            file_sessions=await self._read_file_sessions(request, owner.user_id, asking.project, agent_ids, known),
            asking=asking,
        )

    async def _load_memory(self, user_id: str, request: ContextRequest) -> SharedMemory:
        """Of the key's restriction, only that to a user is lifted. A project is one user's, so none of the other's is read."""
        reach = replace(self.reach, user_id=user_id)
        sessions = AskingChat().select(await read_sessions_within(self.reads, self.tenant, reach))
        file_owners = () if request.files == "off" else list_readable_owners(user_id, [], reach)
        return SharedMemory(
            sessions,
            home=await _read_session(self.reads, self.tenant, home_session_id(user_id), sessions),
            file_sessions=await read_file_sessions(self.reads, self.tenant, file_owners, sessions),
            facts=await self.short_term.facts([row for row in sessions if row.fact_count]),
        )

    async def _read_own_conversation(self, owner: ContextOwner, session_id: str | None) -> Conversation | None:
        """Return None for a session that has not begun, or is another user's."""
        found = session_id and await self.short_term.conversation(session_id, self.tenant, TURNS_MAX + 1)
        if not found or not found.session.is_within(self.reach) or owner.user_id not in {None, found.session.user_id}:
            return None
        return found

    async def _read_file_sessions(
        self,
        request: ContextRequest,
        user_id: str | None,
        project: str | None,
        agent_ids: Sequence[str | None],
        known: KnownSessions,
    ) -> Sequence[SessionRow]:
        owners = () if request.files == "off" else list_readable_owners(user_id, agent_ids, self.reach, project)
        return await read_file_sessions(self.reads, self.tenant, owners, known)

    async def _read_homes(self, user_id: str | None, project: str | None, known: KnownSessions) -> list[SessionRow]:
        return [
            home
            for home in await read_homes(self.reads, self.tenant, user_id, project, known)
            if home.is_within(self.reach)
        ]

    async def _read_scope(self, session: SessionRow, scope: Scope, agent_id: str | None) -> Sequence[SessionRow]:
        """Return the sessions to search; for a session without agent or user it is the only one. `agent_id` narrows a user's."""
        if scope == "user" and session.user_id is not None:
            return await self._read_owner_sessions(ContextOwner(session.user_id, agent_id))
        if scope != "agent" or session.agent_id is None:
            return [session]
        sessions = await self._read_owner_sessions(ContextOwner(agent_id=session.agent_id))
        if not isinstance(sessions, WideScope):
            return sessions
        # The user's standing instructions apply, however old their sessions are.
        own = (
            await self._read_owner_sessions(ContextOwner(session.user_id, session.agent_id)) if session.user_id else ()
        )
        return sessions.including([session, *own])

    async def _read_owner_sessions(self, owner: ContextOwner) -> Sequence[SessionRow]:
        if owner.other_agent_ids:
            owners = [
                ContextOwner(owner.user_id, each) for each in dict.fromkeys([owner.agent_id, *owner.other_agent_ids])
            ]
            rows = [row for each in owners for row in await self._read_owner_sessions(each)]
            return sorted(rows, key=attrgetter("session_key"))
        visible = self.reach.intersect(SessionRestriction(user_id=owner.user_id, agent_id=owner.agent_id))
        return await read_sessions_within(self.reads, self.tenant, visible)


def _find_general_home(homes: Sequence[SessionRow]) -> SessionRow | None:
    return next((home for home in homes if home.project is None), None)


def _build_others_finder(messages: Sequence[MessageRow]) -> OtherSpeakersFinder:
    return OtherSpeakersFinder.for_speaker_of(next(filter(is_request, reversed(messages)), None))


async def read_sessions_within(
    reads: ContextReads, tenant: str, visible: SessionRestriction | None
) -> Sequence[SessionRow]:
    """Return the sessions to search, in order of creation: a WideScope if they are many, and not of one user. None has no sessions."""
    if visible is None:
        return ()
    if visible.user_id is None:
        return await reads.scope_sessions(tenant, visible)
    sessions = await reads.owner_sessions(tenant, agent_id=visible.agent_id, user_id=visible.user_id)
    if visible.session_prefix is None:
        return sessions
    return [row for row in sessions if row.is_within(visible)]


async def read_homes(
    reads: ContextReads, tenant: str, user_id: str | None, project: str | None, known: KnownSessions = None
) -> list[SessionRow]:
    """Return a user's general home and that of a project, as far as they exist."""
    if user_id is None:
        return []
    session_ids = [home_session_id(user_id, each) for each in dict.fromkeys([None, project])]
    return [home for session_id in session_ids if (home := await _read_session(reads, tenant, session_id, known))]


async def read_file_sessions(
    reads: ContextReads, tenant: str, owners: Iterable[FileOwner], known: KnownSessions = None
) -> Sequence[SessionRow]:
    """Return the sessions of those owners who have files."""
    rows = [
        await _read_session(reads, tenant, owner.session_id, known if owner.kind == "user" else None)
        for owner in owners
    ]
    return [row for row in rows if row is not None and row.record_count]


async def _read_session(reads: ContextReads, tenant: str, session_id: str, known: KnownSessions) -> SessionRow | None:
    if known is None:
        return await reads.session(session_id, tenant)
    return next((row for row in known if row.session_id == session_id), None)


def find_note_owner(
    tenant: str, user_id: str | None, conversation: SessionRow | None, known: KnownSessions
) -> NoteOwner | None:
    """Return whose notes apply: the user's, else the conversation's. None if the sessions show that there can be none."""
    if user_id is None:
        return NoteOwner.of_session(conversation) if conversation is not None and conversation.may_have_notes else None
    return NoteOwner(tenant, user_id) if known is None or any(row.may_have_notes for row in known) else None
