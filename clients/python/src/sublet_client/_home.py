"""Finds a home's node, and verifies it before it gets a token."""

import hmac
import secrets
from collections.abc import AsyncGenerator, Generator
from pathlib import Path

import httpx

from ._exceptions import SubletError


class HomeAuth(httpx.Auth):
    """Sends the hello challenge before each request, because the node may have died or changed its port meanwhile."""

    def __init__(self, home: Path, token: str | None) -> None:
        self._home = home
        self._token = token

    def sync_auth_flow(self, request: httpx.Request) -> Generator[httpx.Request, httpx.Response, None]:
        hello = _Hello(self._home, request)
        answer = yield hello.challenge()
        answer.read()
        yield hello.authorize(answer, self._token)

    async def async_auth_flow(self, request: httpx.Request) -> AsyncGenerator[httpx.Request, httpx.Response]:
        hello = _Hello(self._home, request)
        answer = yield hello.challenge()
        await answer.aread()
        yield hello.authorize(answer, self._token)


class _Hello:
    def __init__(self, home: Path, request: httpx.Request) -> None:
        try:
            self._address = (home / "api.address").read_text().strip()
            self._key = (home / "api.token").read_text().strip()
        except OSError as error:
            remedy = "run `sublet node start`, or pass an address and a token"
            raise SubletError(f"cannot read {error.filename} ({error.strerror}): {remedy}", "not_running") from None
        self._request = request
        self._nonce = secrets.token_bytes(32)

    def challenge(self) -> httpx.Request:
        url = f"http://{self._address}/v1/hello?nonce={self._nonce.hex()}"
        # Without a User-Agent, errors on this connection would lack `detail`, which the generated models need.
        return httpx.Request("GET", url, headers={"user-agent": "sublet-client"}, extensions=self._request.extensions)

    def authorize(self, answer: httpx.Response, token: str | None) -> httpx.Request:
        message = b"\0".join([b"sublet local API hello 1", self._address.encode(), self._nonce])
        expected = hmac.digest(self._key.encode(), message, "sha256").hex()
        try:
            is_node = hmac.compare_digest(answer.json()["proof"], expected)
        except (ValueError, KeyError, TypeError):
            is_node = False
        if not is_node:
            text = f"the program at {self._address} is not this home's node: run `sublet node start`"
            raise SubletError(text, "not_running")
        self._request.url = self._request.url.copy_with(host=answer.url.host, port=answer.url.port)
        self._request.headers.update({"host": self._address, "authorization": f"Bearer {token or self._key}"})
        return self._request
