"""Forgetting a subject: list what mentions it, then erase that list."""

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from engram_client.asynchronous.transport import AsyncTransport
from engram_client.errors import InvalidError
from engram_client.http import routes
from engram_client.http.call import ApiCall, Route, encode_json, make_json_reader, refuse_bytes
from engram_client.wire import MentionList, MentionsGone, MentionView

WORK_TIMEOUT_S: Final = 120.0
"""The node reads all of the owner's memory, or erases thousands of items."""

_read_list = make_json_reader(MentionList)
_read_gone = make_json_reader(MentionsGone)


class MentionRoutes(NamedTuple):
    """The routes of a user's or a session's mentions."""

    find: Route
    forget: Route


USER_MENTION_ROUTES: Final = MentionRoutes(routes.FIND_USER_MENTIONS, routes.FORGET_USER_MENTIONS)
SESSION_MENTION_ROUTES: Final = MentionRoutes(routes.FIND_SESSION_MENTIONS, routes.FORGET_SESSION_MENTIONS)


class AsyncMentions:
    """What mentions a subject in the memory of a user or of a session. Both calls may take two minutes, whatever the client's timeout."""

    def __init__(
        self, transport: AsyncTransport, mention_routes: MentionRoutes, path_id: str, owner: Mapping[str, str]
    ) -> None:
        """`path_id`: of the user or the session. `owner`: the ids that the session must have."""
        self._transport = transport
        self._routes = mention_routes
        self._path_id = path_id
        self._owner = owner

    async def find(self, subject: str | None = None, *, speaker: str | None = None) -> MentionList:
        """Return everything that names a subject, such as "door code", with the replies that repeat it. This erases nothing.

        Iterate over the result for what `forget` would erase. Its `optional` has what may be about something else.
        With `speaker` instead, it has the messages with that `name` and the replies to them: a member's turns in a team.

        Raises:
            InvalidError: The subject is empty, or has only words like "that".
        """
        refuse_bytes("subject", subject)
        refuse_bytes("speaker", speaker)
        query = {name: value for name, value in (("subject", subject), ("speaker", speaker)) if value is not None}
        call = ApiCall(
            route=self._routes.find, read_response=_read_list, path_params=[self._path_id], owner=self._owner,
            body=encode_json(query), read_timeout_s=WORK_TIMEOUT_S,
        )  # fmt: skip
        return await self._transport.request(call)

    async def forget(self, mentions: Iterable[MentionView | str]) -> MentionsGone:
        """Erase the result of `find`, or a list of its items or their `ref`, from the disk; return the counts.

        What was written or changed after `find` stays. The call is safe to repeat.

        Raises:
            InvalidError: An item is not from this owner's list, or has no `ref`. Nothing is erased.
        """
        if isinstance(mentions, str) or not isinstance(mentions, Iterable):
            raise InvalidError(
                f"mentions is {mentions!r:.200}; it takes the result of mentions.find(subject), or a list of its items"
            )
        call = ApiCall(
            route=self._routes.forget, read_response=_read_gone, path_params=[self._path_id], owner=self._owner,
            body=encode_json({"refs": list(map(_get_ref, mentions))}), read_timeout_s=WORK_TIMEOUT_S,
        )  # fmt: skip
        return await self._transport.request(call)


def _get_ref(mention: object) -> str:
    if isinstance(mention, str):
        return mention
    if not isinstance(mention, MentionView):
        raise InvalidError(f"mentions has a {type(mention).__name__}; it takes items of mentions.find(subject)")
    if mention.ref is None:
        raise InvalidError(f"nothing was erased, because {mention.kind} {mention.id!r} has no ref. {mention.why}")
    return mention.ref
