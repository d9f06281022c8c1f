"""Maintenance of the read models: verification, rebuilds and digests.

* `runner.py` runs one `MaintenanceJob` (`job.py`) at a time on a running node, with pauses so that requests are still served.
* Both kinds of job replay the log into a new store (`replay.py`) in a temporary folder (`scratch_folders.py`). A rebuild then swaps that
  store in for `projections.db`.
* A verification (`verify.py`) changes nothing. It checks the SQLite file (`integrity_check.py`), and compares it with the replayed store
  (`comparison.py`). Then it compares LanceDB (`lance_comparison.py`) and Redis (`redis_comparison.py`) with it.
* The node keeps writing meanwhile, so stores are compared in slices, and a difference is reported only if it persists over several
  reads. Findings never quote the text of a message, fact or document.
* `periodic_digests.py` periodically hashes each read model, so that nodes can be compared at the same log index.
"""
