"""Mutants that leave deleted text in a file or a cache, or bring it back."""

from tests.mutants.mutant import Mutant

_STOP, _UNDER_WAY = "tests/node/test_final_erasure.py", "tests/node/test_writes_under_way.py"
_FILES, _CACHES = "tests/import_export/test_file_plan.py", "tests/contracts/test_recall_caches.py"

MUTANTS = (
    Mutant(
        "erasure-rebuild-loses-user",
        "LanceDB keeps a forgotten user after a rebuild",
        "engram/projections/state_machine/users.py",
        "len(event.graves) > len(sessions)",
        "False",
        (_STOP,),
    ),
    Mutant(
        "erasure-rebuild-loses-statement",
        "LanceDB keeps a deleted statement after a rebuild",
        "engram/projections/state_machine/records.py",
        "not is_files_session(event.session_id)",
        "False",
        (_STOP,),
    ),
    Mutant(
        "erasure-keeps-tables",
        "tables that did not erase in time count as erased",
        "engram/node/final_erasure.py",
        "        await asyncio.to_thread(files.delete)\n",
        "",
        (_STOP,),
    ),
    Mutant(
        "erasure-keeps-old-statement",
        "LanceDB keeps an expired version",
        "engram/projections/primary/old_versions.py",
        "not is_files_session(each.session_id)",
        "False",
        (_STOP,),
    ),
    Mutant(
        "erasure-keeps-documents-table",
        "the table of documents that a released version wrote keeps deleted ones",
        "engram/projections/lance/feed.py",
        "await self._store.drop_obsolete_table()",
        "pass",
        ("tests/projections/lance/test_table_name.py",),
    ),
    Mutant(
        "erasure-keeps-tenant",
        "a stop leaves a deleted tenant's sessions",
        "engram/node/server.py",
        "await self._delete_remaining_tenants()",
        "pass",
        (_STOP,),
    ),
    Mutant(
        "erasure-forwarded-write-is-new",
        "a follower does not pass on a write's age",
        "engram/api/forwarding.py",
        "context.node.clock.now_ms() - context.began_ms",
        "0",
        (_UNDER_WAY,),
    ),
    Mutant(
        "erasure-command-write-is-new",
        "a command's later requests bring a user back",
        "engram/cli/dispatch.py",
        "    node_client.mark_command_start()\n",
        "",
        (_UNDER_WAY,),
    ),
    Mutant(
        "erasure-import-mixes-parts",
        "an older version's surplus parts are imported",
        "engram/import_export/file_plan.py",
        "heads.get(event.key, event)",
        "event",
        (_FILES,),
    ),
    Mutant(
        "erasure-import-keeps-parts",
        "an import leaves a longer version's parts",
        "engram/import_export/file_plan.py",
        "stored.size_bytes > len(EMPTY_PART)",
        "False",
        (_FILES,),
    ),
    Mutant(
        "erasure-cache-keeps-build",
        "a value that was built across a deletion is cached",
        "engram/recall/index/recall_cache.py",
        "self._builds.get(key) is build",
        "True",
        (_CACHES,),
    ),
)
