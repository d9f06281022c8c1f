"""Whose memory a folder has: the user, and the git repository."""

import os
from pathlib import Path

from engram_hooks.git import OFF, ORIGIN, find_checkout, read_settings
from engram_hooks.ids import to_id
from engram_hooks.names import claim_name


def get_user() -> str:
    """Return the `user_id`."""
    return os.environ.get("ENGRAM_USER") or "me"


def is_turned_off() -> bool:
    """Return whether ENGRAM_HOOKS turns the hook off."""
    return os.environ.get("ENGRAM_HOOKS", "").strip().lower() in {"off", "0", "false", "no"}


def find_repository(folder: str, remote_url: str = "") -> str | None:
    """Return the `agent_id` for `folder`; None if git has `engram.off` set there.

    It is the address of `origin`, else the path of the main checkout, else the folder. `remote_url`: what a transcript says `origin` was.

    Raises:
        GitError: git refuses its configuration.
    """
    path = Path(os.path.realpath(folder))
    checkout = find_checkout(path)
    settings = read_settings(checkout)
    if settings.get(OFF, "false").lower() not in {"false", "no", "off", "0", ""}:
        return None
    url = remote_url or settings.get(ORIGIN)
    remote_name = to_id(normalize_remote(url, checkout.shared_folder.parent if checkout else path)) if url else ""
    if checkout is None or remote_url:
        return remote_name or to_id(str(path))
    return claim_name(checkout, remote_name)


def normalize_remote(url: str, checkout: Path) -> str:
    """Return `host/path` of a remote, the same for SSH and HTTPS, without credentials; of a local one, its absolute path."""
    scheme, has_scheme, rest = url.partition("://")
    if has_scheme and scheme != "file":
        host, _, path = (rest.partition("@")[2] if _has_slash_in_password(rest) else rest).partition("/")
    elif not has_scheme and ":" in url.partition("/")[0] and not Path(url).drive:
        host, _, path = url.partition(":")
    else:
        return os.path.realpath(checkout / (rest or url)).removesuffix("/.git")
    host = host.rpartition("@")[2].lower()
    name, _, port = host.rpartition(":")
    return f"{name if name and port.isdecimal() else host}/{path.partition('?')[0].strip('/').removesuffix('.git')}"


def _has_slash_in_password(address: str) -> bool:
    authority = address.partition("/")[0]
    return "@" in address and "@" not in authority and not authority.partition(":")[2].isdecimal() and ":" in authority
