"""Runs OpenAPI Generator on a node's document, compiles its output, and runs `docs/guide/go-java.md`.

The arguments are the HTTP addresses of three nodes. The caller kills the first when this prints "built Java".
"""
import http.client
import http.server
import itertools
import os
import re
import shutil
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

HERE = Path(__file__).parent
PAGE = (HERE / "../../../../docs/guide/go-java.md").read_text(encoding="utf-8")
CLASSPATH = f"classes:{os.environ['TEST_GENERATOR_CLASSPATH']}"
# Each call of an example fails in these ways before it gets its response.
FAULTS = ["lose", "truncate", "unavailable", "in_progress"]
os.environ |= {"GOPROXY": "off", "GOTOOLCHAIN": "local", "DOTNET_SYSTEM_GLOBALIZATION_INVARIANT": "1"}


def run(*command: str | Path, cwd: str = ".") -> str:
    """Runs a command, and returns its output."""
    print(" ".join(map(str, command))[:200], flush=True)
    done = subprocess.run(command, cwd=cwd, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert done.returncode == 0, done.stdout[-10_000:]
    return done.stdout


def blocks(language: str) -> list[str]:
    """Returns the page's code in one language."""
    return re.findall(rf"^```{language}\n(.*?)^```", PAGE, re.M | re.S)


def run_page_commands(node: str) -> None:
    """Runs the page's shell commands, and saves its files, each of which starts with its name."""
    for commands in blocks("sh"):
        run("bash", "-ec", commands.replace("127.0.0.1:8343", node))
    for code in blocks("go") + blocks("java"):
        Path(code.split()[1]).write_text(code, encoding="utf-8")


def generate(language: str) -> None:
    """Generates a client with the default options."""
    options = ["-g", language, "-o", f"default-{language}", "--global-property", "apiTests=false"]
    run("openapi-generator-cli", "generate", "-i", "openapi.json", *options)


def build_default_go() -> None:
    generate("go")
    run("go", "vet", ".", cwd="default-go")


def build_default_csharp() -> None:
    generate("csharp")
    dotnet = Path(shutil.which("dotnet") or "dotnet").resolve().parent
    references = [f"-reference:{it}" for it in dotnet.glob("packs/Microsoft.*.App.Ref/*/ref/*/*.dll")]
    regexes = next(dotnet.glob("packs/*/*/analyzers/dotnet/cs/System.Text.RegularExpressions.Generator.dll"))
    # This file needs Polly from NuGet, and doesn't depend on the document.
    sources = Path("default-csharp/src/Org.OpenAPITools").rglob("*.cs")
    sources = (it for it in sources if it.name != "IHttpClientBuilderExtensions.cs")
    compiler = next(dotnet.glob("sdk/*/Roslyn/bincore/csc.dll"))
    run("dotnet", compiler, "-target:library", "-warn:0", f"-analyzer:{regexes}", *references, *sources)


def build_go() -> None:
    shutil.copy(HERE / "check_test.go", ".")
    assert run("gofmt", "-d", *Path().glob("*.go")) == ""
    run("go", "vet", ".")
    run("go", "build", "-o", "shop", ".")


def build_java() -> None:
    sources = [*Path("java/src/main").rglob("*.java"), *Path().glob("*.java"), HERE / "Check.java"]
    run("javac", "-proc:none", "-encoding", "UTF-8", "-d", "classes", "-cp", CLASSPATH, *sources)


def start_proxies(nodes: list[str]) -> list[str]:
    """Starts a proxy for each node. The node applies every request, but the client may not learn that."""
    faults = itertools.chain(["stall"], itertools.cycle([*FAULTS, None]))

    class Proxy(http.server.BaseHTTPRequestHandler):
        def forward(self) -> None:
            node = http.client.HTTPConnection(upstream[self.server])
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            node.request(self.command, self.path, body, dict(self.headers))
            response = node.getresponse()
            status, body, fault = response.status, response.read(), next(faults)
            if fault == "lose":
                return
            if fault == "unavailable":
                status, body = 503, b"a load balancer has no backend"
            if fault == "in_progress":
                status, body = 409, b'{"error":"running","code":"in_progress","changed":"unknown","retry":true}'
            self.send_response_only(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body[:1] if fault in ("stall", "truncate") else body)
            if fault == "stall":
                self.rfile.read()

        do_PUT = do_POST = forward

    upstream = {http.server.ThreadingHTTPServer(("127.0.0.1", 0), Proxy): node for node in nodes}
    for server in upstream:
        threading.Thread(target=server.serve_forever, daemon=True).start()
    return [f"127.0.0.1:{server.server_port}" for server in upstream]


def wait_until_dead(node: str) -> None:
    host, port = node.split(":")
    while True:
        try:
            socket.create_connection((host, int(port))).close()
        except ConnectionError:
            return
        time.sleep(0.01)


def main(killed: str, *alive: str) -> None:
    for stage, build in {
        "the page's clients": lambda: run_page_commands(killed),
        "default Go": build_default_go,
        "default C#": build_default_csharp,
        "Go": build_go,
        "Java": build_java,
    }.items():
        build()
        print(f"built {stage}", flush=True)
    wait_until_dead(killed)

    java = ["java", "-enableassertions", "-Dfile.encoding=UTF-8", "-cp", CLASSPATH]
    for language, program in [("go", ["./shop"]), ("java", [*java, "Shop"])]:
        # These are sums, so they show whether a write has counted twice.
        expected = re.findall(r"// (\d+)$", "".join(blocks(language)), re.M)
        output = run(*program, killed, *start_proxies(list(alive)))
        assert expected and output.split() == expected, output
    run("go", "test", "-count=1", ".", "-args", killed, *alive)
    run(*java, "Check", killed, *alive)


main(*sys.argv[1:])
