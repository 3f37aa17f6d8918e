"""Runs OpenAPI Generator on a node's document, compiles its output, and runs `docs/guide/go-java.md`.

The arguments are the HTTP addresses of three nodes. The caller kills the first when this prints "built Java".
"""
import http.client
import http.server
import itertools
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

HERE = Path(__file__).parent
PAGE = (HERE / "../../../../docs/guide/go-java.md").read_text(encoding="utf-8")
CLASSPATH = f"classes:{os.environ['TEST_GENERATOR_CLASSPATH']}"
CASES = json.loads((HERE / "../../../../clients/cases/cases.json").read_text(encoding="utf-8"))
# As in `clients/cases/README.md`, or "stall", which withholds the last byte. `None` forwards the request unchanged.
Fault = str | dict[str, Any] | None
# Each call of an example is applied, and fails in these ways before it gets its response.
FAULTS: list[Fault] = ["lose", "cut", {"status": 503, "body": "a load balancer has no backend", "forward": True}]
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


def start_proxy(upstream: str, next_fault: Callable[[bytes], Fault]) -> str:
    """Starts a proxy that chooses a fault by each request's body, and returns its address."""

    class Proxy(http.server.BaseHTTPRequestHandler):
        # If a reused connection breaks, Go resends the request without telling the transport.
        protocol_version = "HTTP/1.1"

        def forward(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            fault = next_fault(body)
            if not isinstance(fault, dict) or fault.get("forward"):
                node = http.client.HTTPConnection(upstream)
                node.request(self.command, self.path, body, dict(self.headers))
                response = node.getresponse()
                status, body = response.status, response.read()
            if isinstance(fault, dict):
                status, text = fault["status"], fault["body"]
                body = (text if isinstance(text, str) else json.dumps(text)).encode()
            self.close_connection = isinstance(fault, str)
            if fault == "lose":
                return
            self.send_response_only(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.send_header("Location", "/elsewhere")
            self.end_headers()
            self.wfile.write(body[:-1] if fault in ("stall", "cut") else body)
            if fault == "stall":
                self.rfile.read()

        do_PUT = do_POST = forward

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Proxy)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"127.0.0.1:{server.server_port}"


def write_outcomes() -> dict[str, str]:
    """Maps the faults of a write, as JSON, to its outcome. Most are from the cases that all clients pass."""
    refused_step = {"status": 412, "body": {"error": "no", "code": "condition_failed", "changed": "no", "step": 0}}
    outcomes = {json.dumps(["lose", refused_step]): "not_applied"}
    for case in itertools.chain(*CASES.values()):
        for each, step in itertools.product(case.get("each", [None]), case["steps"]):
            if step["call"] not in ("feed.add", "counter.add") or "faults" not in step:
                continue
            faults = json.dumps(step["faults"]).replace('"$each"', json.dumps(each))
            if "fails" not in step:
                outcomes[faults] = "applied"
            elif isinstance(step["faults"][-1], dict):  # otherwise the error depends on stored data
                outcomes[faults] = step["fails"].get("outcome", "not_applied")
    assert set(outcomes.values()) == {"applied", "not_applied", "unknown"}
    return outcomes


def start_case_proxy(node: str) -> str:
    """Writes `outcomes.tsv`, and starts a proxy that gives a write to the key `…/case/N` the faults of line N."""
    outcomes = write_outcomes()
    Path("outcomes.tsv").write_text("\n".join(f"{outcome}\t{faults}" for faults, outcome in outcomes.items()))
    faults = [iter(json.loads(it)) for it in outcomes]
    return start_proxy(node, lambda body: next(faults[int(re.findall(rb"/case/(\d+)", body)[0])], None))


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
        faults = itertools.chain(["stall"], itertools.cycle([*FAULTS, None]))
        output = run(*program, killed, *(start_proxy(node, lambda _: next(faults)) for node in alive))
        assert expected and output.split() == expected, output
    run("go", "test", "-count=1", ".", "-args", killed, *alive, start_case_proxy(alive[0]))
    run(*java, "Check", killed, *alive, start_case_proxy(alive[0]))


main(*sys.argv[1:])
