"""Generates the types from a node's OpenAPI document, and the synchronous client from the asynchronous."""

import argparse
import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

import httpx

from tests.nodes import Node

PACKAGE = Path(__file__).parent / "src/kvs_client"
ROUTES = re.compile(r"/v1/(boards|feeds|timelines|tables|indexes|files|import|names$|memberships|\w+-many)")
TO_SYNC = {
    r"\b(async|await) ": "",
    r"\bAsync(?=[A-Z])": "",
    r"\ba(close|closing|read|iter_bytes)\b": r"\1",
    r"__a(enter|exit|iter)__": r"__\1__",
}
MODEL_GENERATOR = """datamodel-codegen --input-file-type openapi --output-model-type typing.TypedDict
    --target-python-version 3.11 --use-schema-description --use-field-description --no-use-closed-typed-dict
    --enum-field-as-literal all --disable-future-imports --formatters builtin --custom-file-header"""


def pipe(text: str, *command: str) -> str:
    """Filters `text` through a command."""
    return subprocess.run(command, input=text, stdout=subprocess.PIPE, text=True, check=True).stdout


def formatted(path: Path, text: str) -> str:
    """Sorts the imports of a module and formats it."""
    text = pipe(text, "ruff", "check", "--quiet", "--fix-only", "--stdin-filename", str(path))
    return pipe(text, "ruff", "format", "--stdin-filename", str(path))


def sync() -> dict[Path, str]:
    """Returns the modules of the synchronous client."""
    modules = {}
    for source in (PACKAGE / "_async").glob("*.py"):
        text = source.read_text()
        for pattern, replacement in TO_SYNC.items():
            text = re.sub(pattern, replacement, text)
        header = f"# Generated from _async/{source.name} by `./check generate`. Do not edit.\n"
        modules[PACKAGE / "_sync" / source.name] = header + text
    return modules


def types() -> dict[Path, str]:
    """Returns the module with the schemas of the routes that the client covers."""
    with tempfile.TemporaryDirectory() as directory, Node(Path(directory)) as node:
        document = httpx.get(f"{node.url}/v1/openapi.json", trust_env=False, timeout=60).json()
    schemas = document["components"]["schemas"]
    # The document spells a union with an array as a condition, which suits Go and Java.
    for schema in schemas.values():
        if schema.pop("if", None):
            schema["anyOf"] = [*schema.pop("else")["anyOf"], schema.pop("then")]
    # The client never asks for quoted scores, because Python reads JSON integers exactly.
    schemas["ScoreColumn"] = {"oneOf": [{"type": "integer"}, {"type": "number"}]}
    # The client decodes the names of boards, and the document lists the statuses only in prose.
    for name, field in [("BoardInfo", "closings"), ("BoardOutcome", "board"), ("Membership", "board")]:
        schemas[name]["properties"][field]["type"] = "string"
        del schemas[name]["properties"][field]["$ref"]
    schemas["Memberships"]["properties"]["denied"]["items"] = {"type": "string"}
    schemas["BoardOutcome"]["properties"]["status"]["enum"] = ["applied", "refused", "failed", "unknown"]
    used: dict[str, Any] = {"ErrorCode": schemas["ErrorCode"]}
    pending = [route for path, route in document["paths"].items() if ROUTES.match(path)]
    while pending:
        for name in set(re.findall(r"#/components/schemas/(\w+)", json.dumps(pending.pop()))) - set(used):
            used[name] = schemas[name]
            pending.append(used[name])
    document |= {"paths": {}, "components": {"schemas": used}}
    header = "# Generated from /v1/openapi.json by `./check generate`. Do not edit."
    text = pipe(json.dumps(document, sort_keys=True), *MODEL_GENERATOR.split(), header)
    # The generator's type for any object allows no keys.
    text = re.sub(
        r'class JsonObject\(.*?""".*?"""', "JsonObject: TypeAlias = dict[str, Any]", text, flags=re.S
    )
    return {PACKAGE / "types.py": text}


def main() -> None:
    """Writes or checks the generated files."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("what", choices=["sync", "types"])
    parser.add_argument("--check", action="store_true", help="fail if a file is out of date")
    arguments = parser.parse_args()
    for path, source in (sync() if arguments.what == "sync" else types()).items():
        text = formatted(path, source)
        if not arguments.check:
            path.parent.mkdir(exist_ok=True)
            path.write_text(text)
        elif not path.exists() or path.read_text() != text:
            sys.exit(f"{path} is out of date: run `clients/python/check generate`")


if __name__ == "__main__":
    main()
