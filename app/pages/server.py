"""Serve the pages of `roamcheck explore`, in which the user steps through a model in the browser.

The HTTP server listens only on the loopback interface, and every URL has a random prefix.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from secrets import token_urlsafe
from socketserver import ThreadingMixIn
from wsgiref.simple_server import WSGIRequestHandler, WSGIServer, make_server

import bottle

from roamcheck.checker.core.loading.watchdog import CallTimeout
from roamcheck.checker.core.results.rebuilt import path_in
from roamcheck.checker.core.results.replay import Execution
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.counterexamples.traces.trace import Trace
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.masking import masked

from .explorer import Explorer

HEADERS = {
    "Content-Security-Policy": (
        "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src data:;"
        " form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
    ),
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "no-store",
}


class ThreadingServer(ThreadingMixIn, WSGIServer):
    """A WSGI server with a thread per connection, because browsers leave connections idle."""

    daemon_threads = True


class QuietRequestHandler(WSGIRequestHandler):
    """A request handler that writes no access log."""

    def log_message(self, format: str, *args: object) -> None:
        pass


def serve(
    result: Result, port: int, start: Trace | None = None, digests: Mapping[str, str] | None = None
) -> tuple[WSGIServer, str]:
    """Return a server on loopback, and the URL of its first page. Raises OSError.

    `result` is the check whose model is explored. `start` is the execution to show first, by
    default the initial state. `digests` has the hash of each source file, so that pages can warn
    when one is edited.
    """
    token = token_urlsafe(12)
    explorer = Explorer(result, token, digests)
    server = make_server(
        "127.0.0.1", port, build_app(explorer, token), ThreadingServer, QuietRequestHandler
    )
    path = explorer.root
    if start is not None:
        path = explorer.address(path_in(explorer.model, start), start.property or "")
    return server, f"http://127.0.0.1:{server.server_port}{path}"


def parse_query() -> tuple[Execution, str]:
    """Return the execution and the selected property in the request's URL. Raises ValueError."""
    # `run` is the step ids joined by dots, `from` the initial state's index, `of` the property.
    query = bottle.request.query
    steps = tuple(int(step) for step in query.run.split(".") if step)
    return Execution(steps, int(query.get("from") or 0)), query.of


def build_app(explorer: Explorer, token: str) -> bottle.Bottle:
    """Return the WSGI application, with routes to show a state, search, and download a trace."""
    app = bottle.Bottle()

    @app.hook("after_request")  # type: ignore[untyped-decorator]
    def add_security_headers() -> None:
        bottle.response.headers.update(HEADERS)

    def respond(render: Callable[[Execution, str], object]) -> object:
        # Checking the host defeats DNS rebinding, by which a web site could reach this server.
        host, _, _ = bottle.request.get_header("Host", "").partition(":")
        if host not in ("127.0.0.1", "localhost"):
            bottle.abort(403, "Open this page through 127.0.0.1 or localhost.")
        try:
            return explorer.respond(render, *parse_query())
        except (ValueError, RoamcheckError, CallTimeout) as error:
            return bottle.HTTPError(
                404, masked(f"This URL does not describe an execution of the model: {error}")
            )

    @app.get(f"/{token}/")  # type: ignore[untyped-decorator]
    def state() -> object:
        return respond(explorer.page)

    @app.get(f"/{token}/trace")  # type: ignore[untyped-decorator]
    def trace() -> object:
        name = explorer.file_name
        bottle.response.content_type = "application/jsonl"
        bottle.response.set_header("Content-Disposition", f'attachment; filename="{name}"')
        return respond(lambda path, selected: explorer.trace(path, selected).dumps())

    @app.get(f"/{token}/find")  # type: ignore[untyped-decorator]
    def find() -> object:
        where = bottle.request.query.where

        def search(path: Execution, selected: str) -> object:
            found, remark = explorer.find(path, where, bottle.request.query.node)
            if remark:
                return explorer.page(found, selected, where, remark)
            return bottle.HTTPResponse(
                status=303, headers=HEADERS, Location=explorer.address(found, selected)
            )

        return respond(search)

    return app
