"""Converts the state of a LangChain agent to the chat that its session is to have. `EngramMiddleware` is its entry."""

from collections.abc import Collection, Sequence
from itertools import takewhile

from langchain_core.messages import BaseMessage

from engram_client import run_system
from engram_client.app_chat import AppChat, Json
from engram_client.langchain_messages import encode_for_prompt, encode_run_system, encode_withheld, mark_if_stopped
from engram_client.synchronous.session import Session
from engram_client.wire import MessageView


def build_chat(
    messages: Sequence[BaseMessage], rejected_ids: Collection[str], remarks: Sequence[BaseMessage] = ()
) -> AppChat:
    """Return the chat of a state. Its opening and its run's system messages replace earlier ones, unless they are `remarks`."""
    openings = [*_list_opening(messages), *_list_run_system(messages)]

    def encode(message: BaseMessage) -> list[Json]:
        if message.id in rejected_ids:
            return encode_withheld(message)
        if not any(message is each for each in openings):
            return encode_for_prompt(mark_if_stopped(message))
        pieces = encode_for_prompt(message) if any(message is each for each in remarks) else encode_run_system(message)
        return [{**piece, "id": None} for piece in pieces]  # an app may use one id for those of all its runs

    return AppChat.of(messages, encode)


def list_remarks(session: Session, messages: Sequence[BaseMessage], stored_until: object) -> Sequence[BaseMessage]:
    """Return the system messages before a run's question, if they are to leave the earlier ones in force."""
    of_run = _list_run_system(messages)
    if not of_run or messages[-1].type == "tool":
        return ()
    if any(each is not of_run[0] for each in list_sent_opening(messages, stored_until)[:1]):
        return of_run  # within a chat that was sent whole
    stored = read_both_ends(session, needs_current=True)
    return () if run_system.can_replace_system(stored, has_question=messages[-1].type != "system") else of_run


def _list_run_system(messages: Sequence[BaseMessage]) -> list[BaseMessage]:
    earlier = messages[: find_end_of_last("human", messages) or len(messages)]
    return _list_opening(earlier[max(find_end_of_last(kind, earlier) for kind in ("ai", "tool")) :])


def _list_opening(messages: Sequence[BaseMessage]) -> list[BaseMessage]:
    return list(takewhile(lambda message: message.type == "system", messages))


def list_sent_opening(messages: Sequence[BaseMessage], stored_until: object) -> list[BaseMessage]:
    """Return the system messages that the state begins with, unless they are an earlier run's, from a checkpoint."""
    if stored_until and any(message.id == stored_until for message in messages):
        return []
    return _list_opening(messages)


def read_both_ends(session: Session, *, needs_current: bool) -> list[MessageView]:
    """Return a session's first and latest messages; with `needs_current`, also those with the current system messages."""
    latest = session.latest(run_system.LATEST_MESSAGES)
    if len(latest) < run_system.LATEST_MESSAGES:
        return latest
    opening = session.messages().page(None, limit=run_system.OPENING_MESSAGES).items
    if needs_current and run_system.needs_whole_chat(opening, latest):
        return session.messages().all()
    return [*opening, *latest]


def find_end_of_last(kind: str, messages: Sequence[BaseMessage]) -> int:
    """Return the position after the last message of a type, or 0."""
    return next((end for end in range(len(messages), 0, -1) if messages[end - 1].type == kind), 0)
