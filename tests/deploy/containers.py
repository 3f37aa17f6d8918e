"""Runs the command lines of the Compose file or the Kubernetes manifests as processes.

Only what a container engine provides is substituted: each container gets a loopback address for its host name, for
0.0.0.0 and for 127.0.0.1, and a directory for each mount. A restarted container gets a new address.
"""

import json
import re
import shutil
import subprocess
import sys
import tempfile
import urllib.request
from pathlib import Path

import redis
import yaml

sys.path.append(str(Path(__file__).parent))
from support import DEPLOY, TIMEOUT_S, until

KVS, PLATFORM, *ADDRESSES = sys.argv[1:]
PASSWORD = "the password"


def compose():
    """Yields each container's name, host name, arguments, environment, secrets directory and health check."""
    file = yaml.safe_load((DEPLOY / "compose.yaml").read_text())
    for name, service in file["services"].items():
        assert service["volumes"] == [f"{name}:/data", "archives:/data-archives"]
        assert sorted(service["secrets"]) == ["cluster.key", "password"]
        probe = service["healthcheck"]["test"][2:]
        yield name, name, service["command"], service["environment"], "/run/secrets", probe


def kubernetes():
    """Like `compose`. The health check is a tuple of URLs."""
    spec = yaml.safe_load((DEPLOY / "kubernetes/statefulset.yaml").read_text())["spec"]
    [container] = spec["template"]["spec"]["containers"]
    mounts = {mount["name"]: mount["mountPath"] for mount in container["volumeMounts"]}
    ports = {port["name"]: port["containerPort"] for port in container["ports"]}
    probes = [container[name]["httpGet"] for name in ("startupProbe", "readinessProbe")]
    # Rollouts wait for the first, and clients are routed by the second.
    assert [probe["path"] for probe in probes] == ["/readyz", "/servez"]
    urls = tuple(f"http://127.0.0.1:{ports[probe['port']]}{probe['path']}" for probe in probes)
    assert mounts["data"] == "/data"
    for name in (f"kvs-{ordinal}" for ordinal in range(spec["replicas"])):
        host = f"{name}.{spec['serviceName']}"
        fields = {"metadata.name": name, "status.podIP": host}
        env = {it["name"]: fields[it["valueFrom"]["fieldRef"]["fieldPath"]] for it in container["env"]}
        args = [re.sub(r"\$\((\w+)\)", lambda match: env[match[1]], arg) for arg in container["args"]]
        yield name, host, args, env, mounts["secrets"], urls


class Container:
    addresses = iter(ADDRESSES)

    def __init__(self, name, host, args, env, secrets, probe):
        self.name, self.host, self.args, self.secrets, self.probe = name, host, args, secrets, probe
        image = re.findall(r"^ENV (\w+)=(\S+)$", (DEPLOY / "Dockerfile").read_text(), re.MULTILINE)
        # Few buckets keep joins and repairs quick.
        self.env = dict(image) | env | {"KVS_BUCKETS": "16"}
        self.volume, self.log = root / name, root / f"{name}.log"
        self.address, self.process = next(self.addresses), None

    def substitute(self, text):
        text = re.sub(r"(0\.0\.0\.0|127\.0\.0\.1):", f"{self.address}:", text)
        for container in containers:
            text = text.replace(f"{container.host}:", f"{container.address}:")
        mounts = {"/data": self.volume, self.secrets: root / "secrets"}
        return re.sub("|".join(mounts), lambda match: str(mounts[match[0]]), text)

    def spawn(self, args):
        env = {name: self.substitute(value) for name, value in self.env.items()}
        with self.log.open("a") as log:
            return subprocess.Popen([KVS, *map(self.substitute, args)], env=env, stdout=log, stderr=log)

    def start(self):
        self.volume.mkdir(exist_ok=True)
        self.process = self.spawn(self.args)

    def remove(self, wipe=False):
        self.process.kill()
        self.process.wait()
        self.address = next(self.addresses)
        if wipe:
            shutil.rmtree(self.volume)

    def is_healthy(self):
        if isinstance(self.probe, list):
            return self.spawn(self.probe).wait() == 0
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        return all(opener.open(self.substitute(url), timeout=TIMEOUT_S).status == 200 for url in self.probe)

    def client(self):
        return redis.Redis(self.address, 6380, password=PASSWORD, decode_responses=True)


def cluster_id():
    """Waits until all containers are healthy, in sync and the only members of one cluster, and returns its ID."""

    def ring_of(container):
        ring = json.loads(container.client().execute_command("RING.STATUS"))
        members = sorted((member["name"], member["state"]) for member in ring["members"])
        all_vote = all(member["role"] != "learner" for member in ring["members"])
        is_settled = members == [(it.name, "up") for it in containers] and all_vote and ring["safe_to_stop"]
        return is_settled and container.is_healthy() and ring

    [only] = {until(f"{it.name} is healthy", lambda: ring_of(it))["cluster_id"] for it in containers}
    return only


def start_first_alone(others):
    """Starts the first seed, sees that it waits instead of bootstrapping, and then starts the others."""
    first = containers[0]
    first.log.write_text("")
    first.start()
    until("the first seed waits", lambda: "needs an answer from this seed" in first.log.read_text())
    for container in others:
        container.start()


def main():
    first, *others = containers
    start_first_alone(others)
    original = cluster_id()
    until("a write", lambda: first.client().set("score", "2:1"))
    assert cluster_id() == original

    # Every container is recreated at a new address, and the first seed has also lost its volume.
    for container in containers:
        container.process.terminate()
        assert container.process.wait() == 0
        container.remove(wipe=container is first)
    start_first_alone(others)
    assert cluster_id() == original
    assert until("a read", lambda: first.client().get("score")) == "2:1"

    # With all volumes lost, the same command lines form a new cluster.
    for container in containers:
        container.remove(wipe=True)
    for container in reversed(containers):
        container.start()
    assert cluster_id() != original


with tempfile.TemporaryDirectory() as directory:
    root = Path(directory)
    (root / "secrets").mkdir()
    (root / "secrets/password").write_text(PASSWORD)
    (root / "secrets/cluster.key").write_text("the cluster key of this test")
    containers = [Container(*it) for it in {"compose": compose, "kubernetes": kubernetes}[PLATFORM]()]
    try:
        main()
    except BaseException:
        for container in filter(lambda it: it.process, containers):
            print(f"--- {container.name}", *container.log.read_text().splitlines()[-40:], sep="\n")
        raise
    finally:
        for container in filter(lambda it: it.process, containers):
            container.process.kill()
            container.process.wait()
