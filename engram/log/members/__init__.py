"""Membership: forming a cluster, joining it, leaving it, and recovering it.

`bootstrap` forms a cluster, `changes` adds and removes members, and `disk_replacement` and `disaster_recovery` repair a cluster
after disks or nodes were lost. `join_checks` refuses a node before anything is changed. The package may use the rest of `engram.log`
and the certificates of nodes. Like all of the log, it knows nothing of events.
"""
