"""Unknown fields in a request for a key or for quotas.

Bodies may have unknown fields, and programs rely on that. But if `"user"` or `"ttl"` is ignored, a key can do more than its maker meant.
"""

import re
from difflib import get_close_matches
from typing import Final

import msgspec

from engram.api.http.bodies import decode_json
from engram.api.http.validation_errors import quote_text
from engram.errors import InvalidError

FIELDS_MAX: Final = 100
NAME_CHARACTERS_MAX: Final = 100

_RESTRICTING_NAME: Final = re.compile(
    r"user|agent|session|prefix|tenant|owner|namespace|right|permission|scope|role|access|read_?only|allow|deny|restrict|limit|quota"
    r"|expir|ttl|until|valid|lifetime|duration|overlap|(?:^|[_-])(?:max|ips?|cidrs?|exp|days|read|write|only)(?:$|[_-])"
)

_fields_decoder = msgspec.json.Decoder(dict[str, object])


def decode_with_unknown_fields[Body: msgspec.Struct](
    data: bytes, decoder: msgspec.json.Decoder[Body], *, key_tenant: str | None = None
) -> tuple[Body, list[str]]:
    """Return `data` decoded, and the names of its unknown fields, which are ignored; null is the same as no field.

    A request for a key may repeat `key_tenant`, the tenant that the key will belong to, in a field `tenant`.

    Raises:
        InvalidError: The name of one sounds like a restriction, or is nearly that of a known field.
    """
    body, fields = decode_json(data, decoder), decode_json(data, _fields_decoder)
    if key_tenant is not None and fields.pop("tenant", None) not in (None, key_tenant):
        raise InvalidError(
            f"the key would belong to the tenant {key_tenant!r}; name another in the header Engram-Tenant, not in the body"
        )
    known = body.__struct_fields__
    unknown = [name[:NAME_CHARACTERS_MAX] for name, value in fields.items() if name not in known and value is not None]
    if len(unknown) > FIELDS_MAX:
        raise InvalidError(f"the body has {len(unknown)} unknown fields; it takes at most {FIELDS_MAX}")
    for name in unknown:
        words = re.sub(r"(?<=[a-z])(?=[A-Z])", "_", name).lower()
        if _RESTRICTING_NAME.search(words) or get_close_matches(words, known, cutoff=0.8):
            raise InvalidError(
                f"{quote_text(name)} is unknown and would restrict nothing, so nothing was changed; it takes {', '.join(known)}"
            )
    return body, unknown
