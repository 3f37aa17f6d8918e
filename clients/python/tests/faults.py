"""An HTTP proxy that injects the faults of `clients/cases`."""

import json
import threading
from contextlib import closing
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any


class FaultProxy(ThreadingHTTPServer):
    def __init__(self, node: str, faults: list[Any]) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.node, self.faults = node.removeprefix("http://"), iter(faults)
        self.url = f"127.0.0.1:{self.server_port}"
        self.requests: list[dict[str, str]] = []
        """The method and the headers of each request."""
        threading.Thread(target=self.serve_forever, args=[0.005], daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()


class Handler(BaseHTTPRequestHandler):
    server: FaultProxy

    def respond(self) -> None:
        sent = {name.lower(): value for name, value in self.headers.items()}
        content = self.rfile.read(int(sent.get("content-length", 0)))
        self.server.requests.append({"method": self.command, **sent})
        fault = next(self.server.faults, "none")
        if isinstance(fault, str) or fault.get("forward"):
            with closing(HTTPConnection(self.server.node)) as node:
                node.request(self.command, self.path, content, sent)
                response = node.getresponse()
                status, headers, body = response.status, dict(response.getheaders()), response.read()
        if isinstance(fault, dict):
            status, headers, text = fault["status"], {"location": "/elsewhere"}, fault["body"]
            body = (text if isinstance(text, str) else json.dumps(text)).encode()
        headers.pop("transfer-encoding", None)
        headers |= {"content-length": str(len(body)), "connection": "close"}
        head = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        message = f"HTTP/1.1 {status} \r\n{head}\r\n".encode() + body
        if fault != "lose":
            self.wfile.write(message[:-1] if fault == "cut" else message)

    do_GET = do_PUT = do_POST = do_DELETE = respond
