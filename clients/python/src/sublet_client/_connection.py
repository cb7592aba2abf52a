"""Requests through the generated client, with failures as exceptions."""

import ipaddress
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx

from ._exceptions import SubletError, error_of
from ._home import HomeAuth
from .client import AuthenticatedClient

# Requests that send a transaction return once it is mined, for which the command line also waits ten minutes.
TIMEOUT = httpx.Timeout(600, connect=10)
POLL_SECONDS = 0.5


class Connection:
    """A node, by its home or its URL, and the token to use. Threads may share it."""

    def __init__(self, place: Path | httpx.URL, token: str | None) -> None:
        self._place = place
        self._token = token
        self.api = self.new_client()
        self._http = self.api.get_httpx_client()

    def new_client(self) -> AuthenticatedClient:
        if isinstance(self._place, Path):
            # HomeAuth fills in the address and the token. A proxy from the environment must not see them.
            options = {"auth": HomeAuth(self._place, self._token), "trust_env": False}
            return AuthenticatedClient("http://127.0.0.1", "unset", timeout=TIMEOUT, httpx_args=options)
        if not self._token:
            raise ValueError("an address needs a token: create one with `sublet token create`")
        has_tls = self._place.scheme == "https"
        if not has_tls and not _is_loopback(self._place.host):
            raise ValueError(f"the token would travel to {self._place.host} unencrypted: use an https:// address")
        return AuthenticatedClient(str(self._place), self._token, timeout=TIMEOUT, httpx_args={"trust_env": has_tls})

    def with_token(self, token: str) -> "Connection":
        return Connection(self._place, token)

    @contextmanager
    def stream(self, method: str, path: str, **options: Any) -> Iterator[httpx.Response]:
        """Yields a successful response whose body is still to be read."""
        try:
            with self._http.stream(method, path, **options) as response:
                if not response.is_success:
                    response.read()
                    raise error_of(response)
                yield response
        except httpx.ConnectError as error:
            raise SubletError(f"cannot reach the node ({error}): see `sublet node status`", "not_running") from error
        except httpx.TransportError as error:
            raise SubletError(f"{method} {path} was cut off ({error!r}): see `sublet status`", "waiting") from error

    def call(self, method: str, path: str, **options: Any) -> Any:
        """Returns the JSON of a successful response."""
        with self.stream(method, path, **options) as response:
            response.read()
            return response.json()

    def close(self) -> None:
        self._http.close()


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
