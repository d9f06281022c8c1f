"""Mutants of the Python client's guarantees when a node fails."""

from tests.mutants.mutant import Mutant

_RETRY, _TRANSPORT = "tests/client/http/test_retry.py", "tests/client/http/test_transport.py"
_CLIENT = "tests/client/test_client.py"
_DOCUMENTS, _MEM0 = "tests/client/test_documents.py", "tests/client/mem0/test_mem0.py"
_PACKAGE = "client/engram_client"

MUTANTS = (
    Mutant(
        "client-new-id-for-each-attempt",
        "a message whose answer was lost stands there twice",
        f"{_PACKAGE}/message_batches.py",
        "_set_fields(message, id=message_id)",
        "message",
        (_TRANSPORT,),
    ),
    Mutant(
        "client-forgets-what-it-wrote",
        "a read on another node misses what the same client wrote",
        f"{_PACKAGE}/synchronous/transport.py",
        'headers["Engram-Min-Index"] = str(seen_index)',
        "pass",
        (_TRANSPORT,),
    ),
    Mutant(
        "client-follows-anybody",
        "what is remembered, and the key, go wherever an answer points to",
        f"{_PACKAGE}/synchronous/transport.py",
        "        if leader not in self._nodes:\n            raise ",
        "        if leader not in self._nodes:\n            self._nodes.add_members([leader], leader)\n        if not leader:\n            raise ",
        (_TRANSPORT,),
    ),
    Mutant(
        "client-keeps-its-parents-connections",
        "after a fork two processes read one another's answers",
        f"{_PACKAGE}/synchronous/transport.py",
        "elif self._owns_http and self._http_owner != owner:",
        "elif False:",
        (f"{_TRANSPORT}::test_a_child_does_not_use_its_parents_connection",),
    ),
    Mutant(
        "client-lost-answer-taken-for-nothing-written",
        "a write that counted is called unwritten, and written again under another id",
        f"{_PACKAGE}/http/retry.py",
        "self.may_have_applied |= is_outcome_unknown",
        "self.may_have_applied = is_outcome_unknown",
        (_RETRY,),
    ),
    Mutant(
        "client-asks-the-dead-leader-again",
        "followers send a write to the leader that just died, again and again without a pause",
        f"{_PACKAGE}/http/retry.py",
        "leader in self._tried_nodes or leader == self.node",
        "leader == self.node",
        (_RETRY,),
    ),
    Mutant(
        "client-waits-whole-seconds-for-a-leader",
        "a failover that takes a tenth of a second holds calls up for a whole one",
        f"{_PACKAGE}/http/retry.py",
        "if error.code not in _IGNORE_RETRY_AFTER_CODES:",
        "if error.code:",
        (_RETRY,),
    ),
    Mutant(
        "client-stream-begins-anew",
        "events are told twice after a stream broke off",
        f"{_PACKAGE}/synchronous/events.py",
        "self.last_id = block.event_id",
        "pass",
        (_CLIENT,),
    ),
    Mutant(
        "client-damaged-export-imported",
        "an export that was changed on the way is taken in",
        f"{_PACKAGE}/export_splitting.py",
        "if entry.sha256 != self._export_sha256.hexdigest():",
        "if not entry.sha256:",
        (_CLIENT,),
    ),
    Mutant(
        "client-waits-for-what-was-never-started",
        "who forgot to start a node waits for half a minute",
        f"{_PACKAGE}/http/retry.py",
        "if self.is_unstarted and now_s + wait_s >= self._startup_deadline_s:",
        "if self.is_unstarted and now_s >= self._deadline_s:",
        (_RETRY,),
    ),
    Mutant(
        "client-documents-written-over",
        "two who change a document at the same time lose one of the changes",
        f"{_PACKAGE}/mem0/asynchronous/store.py",
        "index=index, if_index=document.index",
        "index=index",
        (_MEM0,),
    ),
    Mutant(
        "client-writes-before-reads",
        "a long batch reads what it has just written",
        f"{_PACKAGE}/document_batches.py",
        "key=lambda position: not normalized[position].keys() <= READ_OPS",
        "key=lambda position: normalized[position].keys() <= READ_OPS",
        (_DOCUMENTS,),
    ),
    Mutant(
        "client-memories-of-everybody",
        "a filter without an owner finds the memories of all users",
        f"{_PACKAGE}/mem0/filters.py",
        "if not _has_owner(filters, owners):",
        "if not owners:",
        (_MEM0,),
    ),
)
