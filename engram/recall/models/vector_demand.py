"""From which size on a user's messages need the recall model's vectors, as far as the reads of this node tell.

A prompt that shows all of a memory ranks nothing, so vectors made for it would be wasted. Such a prompt reports the
size up to which that will stay so, and any read that ranks reports 0. The lowest report holds, so an app with a small
budget keeps its vectors beside one with a large budget. Nothing is stored: after a restart, all messages get theirs.
"""

from collections.abc import Callable, Sequence
from typing import Final

from engram.events.users import owner_hash
from engram.projections.primary.recall_vectors import LINE_TOKENS, Owner
from engram.projections.primary.rows import SessionRow
from engram.util.lru import LRU

OWNER_TOKENS_MIN: Final = 2_000
"""A smaller memory needs no model: even where it is ranked, the guesses have room for all of it."""

USERS_MAX: Final = 20_000
"""Further users get their vectors at once, until their next prompt."""

type DemandListener = Callable[[Owner, int], None]


class VectorDemand:
    """Only the event loop may use it. `listener` is told when a user's size is first known, or has fallen."""

    def __init__(self, listener: DemandListener | None = None) -> None:
        self.listener = listener
        self._tokens: LRU[Owner, int] = LRU(USERS_MAX)

    def get_rest_tokens(self, owner: Owner) -> int:
        """Return the size of the memory up to which the model may rest; 0 if it may not."""
        return self._tokens.get(owner) or 0

    def report_read(self, sessions: Sequence[SessionRow], rest_tokens: int) -> None:
        """Note a read of these sessions. A small memory is ranked before it can be shown whole, which tells nothing."""
        if self.listener is None:
            return
        users = {(row.tenant, row.user_id) for row in sessions if row.user_id}
        if rest_tokens:
            is_telling = len(users) == 1  # one user's prompt says nothing of another's budget
        else:
            is_telling = sum([row.token_count + LINE_TOKENS * row.message_count for row in sessions]) > OWNER_TOKENS_MIN
        for tenant, user_id in users if is_telling else ():
            self.lower(Owner(tenant, "user_hash", owner_hash(tenant, user_id)), rest_tokens)

    def lower(self, owner: Owner, rest_tokens: int) -> None:
        """Keep a size, unless a lower one is known."""
        known = self._tokens.get(owner)
        if self.listener is not None and (known is None or rest_tokens < known):
            self._tokens.put(owner, rest_tokens)
            self.listener(owner, rest_tokens)
