"""Settings: their definitions (`catalog`), the environment that they are read from (`environment`), and their values (`config`).

`app_variables` and `comparison` serve nodes that an app starts: which variables they ignore, and whether a running node matches.

A new setting is an entry in `catalog`, from which the reference is generated, and a field of `Config`. Only `engram.cli`,
`engram.node` and `engram.__main__` may import this package. They pass single values to the other parts, which never see a `Config`.
"""
