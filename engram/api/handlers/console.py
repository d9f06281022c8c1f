"""The console: a page that shows what the API says. Its files are served as they are, and need nothing from another host.

A login there exchanges the key for a cookie.
"""

from collections.abc import Sequence
from importlib import resources
from typing import Annotated, Final

import msgspec
from msgspec import Meta, Struct

from engram.api.auth.login import build_cookie_header, client_address, extract_cookie_tokens
from engram.api.http.errors import UnknownPathError
from engram.api.http.responses import Reply
from engram.api.request_context import RequestContext
from engram.api.route import Route

SECURITY_HEADERS: Final = {
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self' data:; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
    "Cache-Control": "no-cache",
    "Referrer-Policy": "no-referrer",
}
"""Memories are untrusted input: anybody who talks to the agent writes them. On the page they can neither run scripts nor load anything."""

CONTENT_TYPES: Final = {"js": "text/javascript; charset=utf-8", "css": "text/css; charset=utf-8"}

_FOLDER = resources.files("engram.api").joinpath("static", "console")
_PAGE = Reply(_FOLDER.joinpath("index.html").read_bytes(), "text/html; charset=utf-8", headers=SECURITY_HEADERS)
ASSETS: Final = {
    file.name: Reply(file.read_bytes(), CONTENT_TYPES[ending], headers=SECURITY_HEADERS)
    for file in _FOLDER.iterdir()
    if (ending := file.name.rpartition(".")[2]) in CONTENT_TYPES
}
"""Read once, at import: no request waits for the disk."""


async def console(context: RequestContext) -> Reply:
    """Return the console: a web page to browse memory, which loads nothing from other hosts."""
    if "Accept" not in context.request.headers:  # no browser, and no tool that shows pages
        raise UnknownPathError("no route has this path")
    return _PAGE


async def console_asset(context: RequestContext) -> Reply:
    """Return a file of the console."""
    [name] = context.path_params
    if name not in ASSETS:
        raise UnknownPathError("no route has this path")
    return ASSETS[name]


class Login(Struct, kw_only=True):
    """The credentials for a console login."""

    key: Annotated[
        str,
        Meta(
            min_length=1,
            description="an API key or a token; after ten wrong ones in a minute the address gets 429 `too_many_tries`",
        ),
    ]


_login_decoder = msgspec.json.Decoder(Login)


async def log_in(context: RequestContext) -> Reply:
    """Exchange a key for a login cookie, valid for 12 hours and only for the node's own pages."""
    body = await context.read_body(_login_decoder)
    authenticator = context.node.authenticator
    token = authenticator.log_in(body.key, client_address(context.request))
    return Reply(headers=build_cookie_header(context.request, token, authenticator.cluster_tag()))


async def log_out(context: RequestContext) -> Reply:
    """Delete the login cookie."""
    headers = build_cookie_header(context.request, "", context.node.authenticator.cluster_tag())
    context.node.streams.end_login(extract_cookie_tokens(context.request.headers, context.request.method))
    return Reply(headers=headers)


ROUTES: Sequence[Route] = (
    Route("GET", "/", console, needs="nothing", tag="service", is_public=True, response_type="text/html"),
    Route("GET", "/console/{asset}", console_asset, needs="nothing", tag="service", is_public=True, response_type="*/*"),
    Route(
        "POST", "/console/login", log_in, needs="nothing", tag="access", is_public=True, on_any_node=True, request=[Login],
        problems=["unauthenticated", "too_many_tries"], example={"key": "egk_..."},
    ),
    Route("POST", "/console/logout", log_out, needs="nothing", tag="access", is_public=True, on_any_node=True),
)  # fmt: skip
