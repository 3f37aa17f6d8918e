#!/usr/bin/env bash
# Builds the npm package, the wheel and the NuGet package of the clients. `cargo xtask dist` runs this.
#
# Usage: clients.sh OUTPUT_DIRECTORY, as an absolute path
set -euo pipefail
out=$1
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

if ! command -v npm > /dev/null || ! python3 -c 'import ensurepip' 2> /dev/null; then
  echo "error: the clients were not packaged: install Node.js 26, npm and python3-venv, or pass --no-clients" >&2
  exit 1
fi

# Building a copy leaves no files in the checkout.
stage=$(mktemp --directory)
trap 'rm -rf "$stage"' EXIT
tar --create --dereference --exclude={node_modules,dist,build,.venv,__pycache__,bin,obj} LICENSE clients | tar --extract --directory "$stage"
mkdir -p "$out"

cd "$stage/clients/typescript"
npm ci --ignore-scripts --no-audit --no-fund
npm pack --loglevel warn --pack-destination "$out"

python3 -m venv "$stage/venv"
"$stage/venv/bin/pip" wheel --quiet --disable-pip-version-check --no-deps --wheel-dir "$out" "$stage/clients/python"

CARGO_TARGET_DIR=$stage/target "$stage/clients/csharp/check" pack "$out"
