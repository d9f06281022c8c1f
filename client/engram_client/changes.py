"""The calls that change a stored session or message. Pure."""

from collections.abc import Mapping

import httpx2
from msgspec import UNSET

from engram_client.errors import InvalidError
from engram_client.http.call import encode_json


def build_patch(changes: Mapping[str, object], if_version: int | None) -> dict[str, object]:
    """Return the body and the headers of a call that sets those of `changes` that are not `UNSET`.

    Raises:
        InvalidError: All are.
    """
    patch = {name: value for name, value in changes.items() if value is not UNSET}
    if not patch:
        raise InvalidError(f"nothing is given to change; pass one of {', '.join(changes)}")
    return {"body": encode_json(patch), "headers": {} if if_version is None else {"If-Match": f'"{if_version}"'}}


def read_version(response: httpx2.Response) -> int:
    """Return the version that a change has resulted in. A proxy may have made its `ETag` weak."""
    return int(response.headers["ETag"].removeprefix("W/").strip('"'))
