"""Certificates: loaded from files and validated, reloaded while the node runs, and issued for the nodes of a cluster.

Only `x509` needs the library `cryptography`, which is slow to import. Most nodes have no certificates, and never import it.
"""
