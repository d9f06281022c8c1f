"""Mutants of the Python client: of what it promises when a node fails."""

from tests.mutants.mutant import Mutant

_RETRY, _EXCHANGE, _CLIENT = (f"tests/client/test_{name}.py" for name in ("retry", "exchange", "client"))
_DOCUMENTS, _MEM0 = "tests/client/test_documents.py", "tests/client/test_mem0.py"
_PACKAGE = "client/engram_client"

MUTANTS = (
    Mutant(
        "client-new-id-for-each-attempt",
        "a message whose answer was lost stands there twice",
        f"{_PACKAGE}/drafts.py",
        '{**message, "id": message_id}',
        "message",
        (_EXCHANGE,),
    ),
    Mutant(
        "client-forgets-what-it-wrote",
        "a read on another node misses what the same client wrote",
        f"{_PACKAGE}/synchronous/exchange.py",
        'headers["Engram-Min-Index"] = str(self.seen_index)',
        "pass",
        (_EXCHANGE,),
    ),
    Mutant(
        "client-follows-anybody",
        "what is remembered, and the key, go wherever an answer points to",
        f"{_PACKAGE}/synchronous/exchange.py",
        "        if leader not in self._nodes:\n            raise ",
        "        if leader not in self._nodes:\n            self._nodes.learn([leader])\n        if not leader:\n            raise ",
        (_EXCHANGE,),
    ),
    Mutant(
        "client-keeps-its-parents-connections",
        "after a fork two processes read one another's answers",
        f"{_PACKAGE}/synchronous/exchange.py",
        "elif self._is_ours and self._home != here:",
        "elif False:",
        (_EXCHANGE,),
    ),
    Mutant(
        "client-lost-answer-taken-for-nothing-written",
        "a write that counted is called unwritten, and written again under another id",
        f"{_PACKAGE}/retry.py",
        "self.may_be_done |= is_unsettled",
        "self.may_be_done = is_unsettled",
        (_RETRY,),
    ),
    Mutant(
        "client-asks-the-dead-leader-again",
        "followers send a write to the leader that just died, again and again without a pause",
        f"{_PACKAGE}/retry.py",
        "if leader in self._asked or leader == self.node:",
        "if leader == self.node:",
        (_RETRY,),
    ),
    Mutant(
        "client-waits-whole-seconds-for-a-leader",
        "a failover that takes a tenth of a second holds calls up for a whole one",
        f"{_PACKAGE}/retry.py",
        "if error.code not in _OWN_PACE:",
        "if error.code:",
        (_RETRY,),
    ),
    Mutant(
        "client-stream-begins-anew",
        "events are told twice after a stream broke off",
        f"{_PACKAGE}/synchronous/events.py",
        "self.last_id = sent.event_id",
        "pass",
        (_CLIENT,),
    ),
    Mutant(
        "client-damaged-export-imported",
        "an export that was changed on the way is taken in",
        f"{_PACKAGE}/parts.py",
        "if said.sha256 != self._whole.hexdigest():",
        "if not said.sha256:",
        (_CLIENT,),
    ),
    Mutant(
        "client-waits-for-what-was-never-started",
        "who forgot to start a node waits for half a minute",
        f"{_PACKAGE}/retry.py",
        "if self.is_unstarted and now_s + wait_s >= self._starts_until_s:",
        "if self.is_unstarted and now_s >= self._deadline_s:",
        (_RETRY,),
    ),
    Mutant(
        "client-documents-written-over",
        "two who change a document at the same time lose one of the changes",
        f"{_PACKAGE}/asynchronous/memories.py",
        "index=INDEXED, if_index=document.index)",
        "index=INDEXED)",
        (_MEM0,),
    ),
    Mutant(
        "client-writes-before-reads",
        "a long batch reads what it has just written",
        f"{_PACKAGE}/operations.py",
        "key=lambda place: not said[place].keys() <= READS",
        "key=lambda place: said[place].keys() <= READS",
        (_DOCUMENTS,),
    ),
    Mutant(
        "client-memories-of-everybody",
        "a filter without an owner finds the memories of all users",
        f"{_PACKAGE}/memory_filters.py",
        "if not _names_owner(filters, owners):",
        "if not owners:",
        (_MEM0,),
    ),
)
