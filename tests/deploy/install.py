"""Packages a binary with `cargo xtask dist`, and installs the packages into a scratch directory."""

import gzip
import os
import re
import shlex
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import redis

sys.path.append(str(Path(__file__).parent))
from support import DEPLOY, TIMEOUT_S, refusal, run, running, until, version_of

KVS, PART, ADDRESS = sys.argv[1:]
VERSION = version_of(KVS)
# The tests' binary may link a RocksDB from outside Debian's packages, which a real package must not.
if "librocksdb" in run("ldd", KVS):
    os.environ["KVS_SHLIBDEPS_FLAGS"] = "-l/ --ignore-missing-info"
# pip is beside this Python, and dpkg needs the administrator's commands.
os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}:/usr/sbin:/sbin"


def package(pattern: str) -> Path:
    [found] = out.glob(pattern)
    return found


def dpkg(*args: str | Path) -> None:
    # The scratch root has no shell to run the scripts in, and none of the dependencies.
    run("dpkg", f"--root={root}", f"--log={root}/dpkg.log", "--force-script-chrootless,not-root,depends", *args)


def check_files(prefix: Path) -> None:
    assert run(prefix / "bin/kvs", "--version") == run(KVS, "--version")
    for title in ("kvs", "kvs-serve", "kvs-ring-status", "kvs-feed-remove-after"):
        assert f".TH {title} 1" in gzip.decompress((prefix / f"share/man/man1/{title}.1.gz").read_bytes()).decode()
    run("bash", "-c", '. "$0" && complete -p kvs', prefix / "share/bash-completion/completions/kvs")
    for pattern in ("share/zsh/*/_kvs", "share/fish/*/kvs.fish", "lib/systemd/system/kvs.service"):
        [file] = prefix.glob(pattern)
        assert "serve" in file.read_text()


@contextmanager
def service() -> Iterator[redis.Redis]:
    """Starts a node as the unit does, with each path inside the scratch root. Afterwards, reloads and stops it."""
    unit = dict(re.findall(r"^(Exec\w+)=(.*)", (root / "usr/lib/systemd/system/kvs.service").read_text(), re.MULTILINE))
    start = [f"{root}{word}" if word.startswith("/") else word for word in unit["ExecStart"].split()]
    log = root / "kvs.log"
    with log.open("w") as output, running(start, {}, stderr=output) as node:
        yield redis.Redis(ADDRESS, 6380, password=(root / "etc/kvs/password").read_text().strip(), decode_responses=True)
        # A minimal system has a shell, but no kill binary.
        reload = shlex.split(unit["ExecReload"].replace("${MAINPID}", str(node.pid)))
        assert reload[0] == "/bin/sh"
        run(*reload, env={"PATH": "/nonexistent"})
        until("a reload", lambda: "reload finished" in log.read_text())
        node.terminate()
        assert node.wait(TIMEOUT_S) == 0


def server() -> None:
    assert "nothing was packaged" in refusal(*dist, "--binary", "/bin/true", cwd=DEPLOY)
    assert not out.exists()
    os.environ["KVS_MAINTAINER"] = maintainer = "test <test@kvs.invalid>"
    run(*dist, "--binary", KVS, "--no-clients", cwd=DEPLOY)
    run("helm", "lint", "--strict", "--set", "image.repository=kvs,trustedNetwork=true", package(f"kvs-chart-{VERSION}.tgz"))

    for directory in ("etc", "opt", "var/lib/dpkg"):
        (root / directory).mkdir(parents=True)
    run("tar", "-xf", package(f"kvs-{VERSION}-linux-*.tar.gz"), "-C", root / "opt", "--strip-components=1")
    check_files(root / "opt")

    deb = package(f"kvs_{VERSION}_*.deb")
    assert "libc6 (>= " in run("dpkg-deb", "--field", deb, "Depends")
    assert run("dpkg-deb", "--field", deb, "Maintainer") == maintainer
    for file in ("etc/passwd", "etc/group", "etc/login.defs", "var/lib/dpkg/status"):
        (root / file).touch()
    # Slim images tell dpkg to leave man pages out.
    dpkg("--path-include=*", "--install", deb)
    check_files(root / "usr")
    assert (root / "etc/passwd").read_text().startswith("kvs:")

    config, password = root / "etc/kvs/kvs.toml", root / "etc/kvs/password"
    generated = password.read_text()
    assert len(generated) > 40 and password.stat().st_mode & 0o777 == 0o640
    settings = re.sub(r'#(\w+-addr = ")127\.0\.0\.1', rf"\g<1>{ADDRESS}", config.read_text())
    assert settings.count(ADDRESS) == 3
    settings = settings.replace('"/etc/kvs/password"', f'"{password}"')
    config.write_text(settings)
    with service() as client:
        until("a write", lambda: client.set("score", "2:1"))
        ask = (root / "usr/bin/kvs", "ring", "status", "--connect", f"{ADDRESS}:6380")
        assert "password" in refusal(*ask)
        status = run(*ask, "--password-file", password)
        assert run(KVS, "--version").removeprefix("kvs ") in status, status

    # An upgrade keeps the settings and the data, and a purge keeps the data.
    dpkg("--install", deb)
    assert config.read_text() == settings and password.read_text() == generated
    with service() as client:
        assert until("a read", lambda: client.get("score")) == "2:1"
    dpkg("--purge", "kvs")
    assert not config.exists() and not password.exists() and not (root / "usr/bin/kvs").exists()
    assert any((root / "var/lib/kvs").iterdir())


def clients() -> None:
    run(*dist, "--binary", KVS, cwd=DEPLOY)
    run("npm", "install", "--offline", "--no-audit", "--prefix", root, package(f"kvs-client-{VERSION}.tgz"))
    run("node", "--input-type=module", "--eval", "import 'kvs-client'", cwd=root)
    run("pip", "install", "--no-index", "--no-deps", "--target", root, package(f"kvs_client-{VERSION}-*.whl"))
    run(sys.executable, "-c", "import kvs_client", cwd=root)


with tempfile.TemporaryDirectory() as scratch:
    root, out = Path(scratch, "system"), Path(scratch, "the packages")
    dist = ("xtask", "dist", "--out", str(out))
    {"server": server, "clients": clients}[PART]()
