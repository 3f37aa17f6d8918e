"""A TCP proxy that loses responses."""

import select
import socket
import sys
import threading
from contextlib import suppress
from socketserver import BaseRequestHandler, ThreadingTCPServer
from typing import Any


class Proxy(ThreadingTCPServer):
    daemon_threads = True
    limit = sys.maxsize
    """Each connection is cut once the node has sent more bytes than this."""
    cuts = 0
    can_multiplex = True
    """False imitates a proxy that finds every request for several views too large."""

    def __init__(self, node: str) -> None:
        super().__init__(("127.0.0.1", 0), BaseRequestHandler)
        self._node = ("127.0.0.1", int(node.rpartition(":")[2]))
        self.streams: set[socket.socket] = set()
        """The open connections that have requested an event stream."""
        self.url = f"127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()

    def finish_request(self, request: Any, client_address: object) -> None:
        sent = 0
        with socket.create_connection(self._node) as node, suppress(OSError):
            while data := (source := select.select([request, node], [], [])[0][0]).recv(1 << 16):
                if source is request:
                    if not self.can_multiplex and data.startswith(b"POST /v1/events"):
                        request.sendall(b"HTTP/1.1 413 \r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
                        while request.recv(1 << 16):
                            pass
                        return
                    if data.startswith((b"GET /v1/events", b"POST /v1/events")):
                        self.streams.add(request)
                    node.sendall(data)
                    continue
                if data.startswith(b"HTTP/1.1 4"):
                    self.streams.discard(request)
                allowed = max(self.limit - sent, 0)
                request.sendall(data[:allowed])
                sent += len(data)
                if len(data) > allowed:
                    self.cuts += 1
                    return

    def close_request(self, request: Any) -> None:
        self.streams.discard(request)
        super().close_request(request)
