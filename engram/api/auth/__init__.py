"""Which requests are allowed: by host name, origin, and key or token.

`authenticator` finds the caller of a request from its API key (`key_format`), a token signed with such a key (`tokens`), the console's
cookie (`login`), or a token of an external issuer (`oidc`). `rights` says what that caller may do. `origin_guard` keeps web pages away
from a node that needs no key. The package reads keys from the read models, but no memory: `engram.api.memory` restricts what a caller sees.
"""
