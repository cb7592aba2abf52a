"""A sandbox has only a loopback interface. The agent listens there as its HTTP proxy, and dials its ports."""

import asyncio
import contextlib
import ipaddress
import socket
from collections.abc import Awaitable
from urllib.parse import urlsplit

from . import system
from .box import Box
from .exchange import Exchange, Json, Refusal

PROXY_PORT = 49_900
PROXY = f"http://127.0.0.1:{PROXY_PORT}"
LOCAL = "localhost,127.0.0.1,::1"
VARIABLES = {
    **dict.fromkeys(("http_proxy", "https_proxy", "HTTP_PROXY", "HTTPS_PROXY"), PROXY),
    **dict.fromkeys(("no_proxy", "NO_PROXY"), LOCAL),
    "NODE_USE_ENV_PROXY": "1",
}
# Of one sandbox. Further ones wait.
MAX_CONNECTIONS = 64
MAX_HEAD_BYTES = 65536
CONNECT_SECONDS = 20

Address = ipaddress.IPv4Address | ipaddress.IPv6Address


def _names(entries: list[str], host: str) -> bool:
    return any(entry in ("*", host) or (entry.startswith("*.") and host.endswith(entry[1:])) for entry in entries)


def _covers(entries: list[str], address: Address) -> bool:
    for entry in entries:
        with contextlib.suppress(ValueError):
            if address in ipaddress.ip_network(entry, strict=False):
                return True
    return False


def may_resolve(order: Json, host: str) -> bool:
    """Whether a name could be allowed. Others are not looked up, because a lookup can carry data out."""
    is_denied = _covers(order["deny"], ipaddress.IPv4Address(0)) and not _names(order["allow"], host)
    return _names(order["reach"], host) and not is_denied


def may_reach(order: Json, host: str, address: Address) -> bool:
    """The sandbox's own lists only narrow the pool's `reach`. Only an address opens a private one."""
    if isinstance(address, ipaddress.IPv6Address):
        address = address.ipv4_mapped or address
    in_pool = _covers(order["reach"], address) or (address.is_global and _names(order["reach"], host))
    is_allowed = _names(order["allow"], host) or _covers(order["allow"], address)
    # E2B's word for all traffic names only IPv4.
    is_denied = "0.0.0.0/0" in order["deny"] or _covers(order["deny"], address)
    return in_pool and (is_allowed or not is_denied)


def open_proxy(box: Box) -> None:
    listener = box.socket()
    listener.bind(("127.0.0.1", PROXY_PORT))
    listener.listen()
    box.keep(_serve(box, listener)).add_done_callback(lambda _: listener.close())


async def _serve(box: Box, listener: socket.socket) -> None:
    places = asyncio.Semaphore(MAX_CONNECTIONS)
    while await places.acquire():
        client, _ = await asyncio.get_running_loop().sock_accept(listener)
        box.keep(_relay(box.order, client)).add_done_callback(lambda _: places.release())


async def _relay(order: Json, client: socket.socket) -> None:
    with client, contextlib.suppress(OSError, ValueError):
        data = b""
        while b"\r\n\r\n" not in data:
            more = await system.read(client.fileno())
            data += more
            if not more or len(data) > MAX_HEAD_BYTES:
                return
        first, _, rest = data.partition(b"\r\n\r\n")
        line, *headers = first.decode("latin-1").split("\r\n")
        method, target, version = line.split(" ")
        url = urlsplit(f"//{target}" if method == "CONNECT" else target)
        try:
            server = await _dial(order, url.hostname or "", url.port or 80)
        except Refusal as refusal:
            text = f"HTTP/1.1 {refusal.status} {refusal}\r\nconnection: close\r\n\r\n{refusal}\n"
            await system.write(client.fileno(), text.encode())
            return
        with server:
            if method == "CONNECT":
                await system.write(client.fileno(), b"HTTP/1.1 200 OK\r\n\r\n")
            else:
                # The client's next request may be for another host.
                kept = [it for it in headers if not it.lower().startswith(("connection:", "proxy-"))]
                path = url._replace(scheme="", netloc="").geturl() or "/"
                lines = [f"{method} {path} {version}", *kept, "connection: close", "", ""]
                rest = "\r\n".join(lines).encode("latin-1") + rest
            await system.write(server.fileno(), rest)
            await _both_ways(_forward(server, client), _forward(client, server))


async def _dial(order: Json, host: str, port: int) -> socket.socket:
    loop = asyncio.get_running_loop()
    addresses: list[Address] = []
    try:
        addresses.append(ipaddress.ip_address(host))
    except ValueError:
        try:
            found = await loop.getaddrinfo(host, port, type=socket.SOCK_STREAM) if may_resolve(order, host) else []
        except OSError as error:
            raise Refusal(502, f"cannot resolve {host}: {error.strerror}") from error
        addresses.extend(ipaddress.ip_address(it[4][0]) for it in found)
    refusal = Refusal(403, f"this sandbox may not reach {host}")
    for address in (it for it in addresses if may_reach(order, host, it)):
        family = socket.AF_INET if address.version == 4 else socket.AF_INET6
        try:
            return await _connect(socket.socket(family, socket.SOCK_STREAM | socket.SOCK_NONBLOCK), str(address), port)
        except OSError as error:
            refusal = Refusal(502, f"cannot connect to {host}: {error}")
    raise refusal


async def _connect(unconnected: socket.socket, address: str, port: int) -> socket.socket:
    with contextlib.ExitStack() as on_failure:
        on_failure.enter_context(unconnected)
        async with asyncio.timeout(CONNECT_SECONDS):
            await asyncio.get_running_loop().sock_connect(unconnected, (address, port))
        unconnected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        on_failure.pop_all()
    return unconnected


async def _forward(source: socket.socket, sink: socket.socket) -> None:
    while data := await system.read(source.fileno()):
        await system.write(sink.fileno(), data)
    sink.shutdown(socket.SHUT_WR)


async def _both_ways(response: Awaitable[None], request: Awaitable[None]) -> None:
    """Ends with the response."""
    sending = asyncio.ensure_future(request)
    try:
        await response
    finally:
        sending.cancel()
        await asyncio.gather(sending, return_exceptions=True)


async def pump(exchange: Exchange, fd: int) -> None:
    """Joins the rest of the node's stream with a socket, until that ends."""

    async def respond() -> None:
        while data := await system.read(fd):
            await exchange.stream.write(data)

    async def request() -> None:
        while True:
            await system.write(fd, await exchange.stream.read())

    await _both_ways(respond(), request())


async def connect(box: Box, exchange: Exchange) -> None:
    """After the response's head, the stream is a connection to a port."""
    port = exchange.request["port"]
    for family, address in ((socket.AF_INET, "127.0.0.1"), (socket.AF_INET6, "::1")):
        try:
            connection = await _connect(box.socket(family), address, port)
        except OSError:
            continue
        with connection:
            await exchange.begin("")
            return await pump(exchange, connection.fileno())
    raise Refusal(502, f"the sandbox is running but port is not open: nothing listens on {port}")
