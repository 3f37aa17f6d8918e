"""Renders the Helm chart, and runs its pods and its hooks as processes, with all options on.

As in containers.py, loopback addresses stand for host names, and directories for volumes.
"""

import base64
import json
import os
import re
import shutil
import ssl
import subprocess
import sys
import tempfile
import urllib.request
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import redis
import yaml

sys.path.append(str(Path(__file__).parent))
from support import DEPLOY, TIMEOUT_S, refusal, run, running, until, version_of

Object = dict[str, Any]
Process = tuple[list[str], dict[str, str]]
KVS, *ADDRESSES = sys.argv[1:]
CHART = DEPLOY / "helm/kvs"
TEMPLATE = ("helm", "template", "scores", str(CHART), "--namespace=games", "--set=image.repository=kvs,trustedNetwork=true")
SERVICE = "scores.games.svc"
HOSTS = {f"scores-{n}.scores-nodes": address for n, address in enumerate(ADDRESSES)} | {SERVICE: ADDRESSES[0]}
# Both Kubernetes and the shell would change this prefix if it weren't escaped.
PREFIX = "it's$$(a):"
VALUES: Object = {
    "zones": {"enabled": True, "requireSpread": True},
    "tls": {"clients": {"secret": "client-tls"}, "nodes": {"secret": "node-tls"}},
    "users": {"game": {"access": "write", "prefixes": [PREFIX], "home": 1, "databases": [1, 2], "rules": ["-del"]}},
    "backup": {"to": "/backups", "claim": "archives", "credentialsSecret": "s3"},
    "metrics": {"podMonitor": True},
    "settings": {"slowlog-log-slower-than": 2_000_000, "redis-cluster": False, "log-level": "warn"},
}


def check_templates() -> None:
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == version_of(KVS), "update the versions in Chart.yaml"
    for directory in ("helm", "kubernetes"):
        shutil.copytree(DEPLOY / directory, root / directory)
    run(root / "kubernetes/generate.sh")
    for file in (root / "kubernetes").glob("*.yaml"):
        generated, stored = (list(yaml.safe_load_all(it.read_text())) for it in (file, DEPLOY / "kubernetes" / file.name))
        assert generated == stored, f"{file.name} is out of date: run deploy/kubernetes/generate.sh"
    for setting, message in {
        "image.repository=": "set image.repository",
        "trustedNetwork=false": "clear text",
        "replica=5": "replica",
        r"replicas=2,quorum=3\,2\,2": "needs 3 pods",
        "safeToStop.podSeconds=-1": "podSeconds",
        "backup.to=/backups": "backup.claim",
        "backup.continuous=true": "backup.to",
        "standby.delay=1h": "standby.of",
        "settings.data-dir=/x": "remove settings.data-dir",
        "users.game.access=all": "access",
        "users.default.access=read": "remove users.default",
        "users.game.access=admin,users.game.home=0": "read or write",
    }.items():
        assert message in refusal(*TEMPLATE, "--set", setting), setting
    standby = str(render({"standby": {"of": "s3://a", "delay": "1h"}, "backup": {"to": "s3://b", "continuous": True}}))
    assert "'--backup-continuous', '--standby-delay=1h', '--standby-of=s3://a'" in standby
    encrypted = str(render({"backup": {"to": "s3://b", "keySecret": "key"}}))
    assert "{'name': 'KVS_BACKUP_KEY_FILE', 'value': '/backup-key/backup.key'}" in encrypted
    assert render({})["StatefulSet"]["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] > 365 * 86_400
    assert "Role" not in render({"restartJob": {"image": ""}})
    assert "Role" not in render({"replicas": 1})


def check_restart_job(objects: Object) -> None:
    """The job selects exactly the release's pods of other node protocols, and may delete only the release's pods."""
    [job] = [it for name, it in objects.items() if name.startswith("scores-restart-")]
    pod = job["spec"]["template"]["spec"]
    [selector] = [it.removeprefix("--selector=") for it in pod["containers"][0]["command"] if it.startswith("--selector=")]

    def is_deleted(labels: Object) -> bool:
        terms = re.findall(r"([^,!=]+)(!?=)([^,]+)", selector)
        return all((labels.get(key) == value) == (operator == "=") for key, operator, value in terms)

    labels = objects["StatefulSet"]["spec"]["template"]["metadata"]["labels"]
    source = (DEPLOY.parent / "crates/kvs-core/src/internal/mod.rs").read_text()
    assert f"PROTOCOL: u16 = {labels['kvs/node-protocol']};" in source, "update the node protocol in Chart.yaml"
    assert not is_deleted(labels) and not is_deleted({}) and not is_deleted({"app.kubernetes.io/name": "other"})
    # The pods of 0.1.3 have no protocol label.
    assert is_deleted(objects["StatefulSet"]["spec"]["selector"]["matchLabels"])
    assert is_deleted(labels | {"kvs/node-protocol": "9"})

    [check] = pod["initContainers"]
    assert check["image"] == objects["StatefulSet"]["spec"]["template"]["spec"]["containers"][0]["image"]
    run(*check["command"], env={"PATH": f"{Path(KVS).parent}:{os.environ['PATH']}"})
    older = Path(tempfile.mkdtemp(dir=root), "kvs")
    older.write_text("#!/bin/sh\necho kvs 0.1.3")
    older.chmod(0o755)
    assert subprocess.run(check["command"], env={"PATH": f"{older.parent}:{os.environ['PATH']}"}, check=False).returncode == 1

    [subject], role = objects["RoleBinding"]["subjects"], objects["Role"]
    assert pod["serviceAccountName"] == subject["name"] == objects["ServiceAccount"]["metadata"]["name"]
    assert objects["RoleBinding"]["roleRef"]["name"] == role["metadata"]["name"] and "automountServiceAccountToken" not in pod
    rights = [(rule["verbs"], rule.get("resourceNames")) for rule in role["rules"]]
    assert rights == [(["list"], None), (["delete"], ["scores-0", "scores-1", "scores-2"])]
    # Kubernetes refuses to change a job.
    assert job["metadata"]["name"] not in render(VALUES | {"nodeSelector": {"disk": "ssd"}})


def render(values: Object) -> Object:
    """Returns the objects by kind, and the jobs by name."""
    objects = yaml.safe_load_all(run(*TEMPLATE, "--values=-", input=json.dumps(values)))
    return {it["metadata"]["name"] if it["kind"] == "Job" else it["kind"]: it for it in objects}


def certificate(names: str) -> dict[str, str]:
    """Returns the entries of a TLS secret with its own CA."""
    new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    for arguments in (
        "-subj /CN=ca -keyout ca.key -out ca.crt -addext keyUsage=keyCertSign",
        "-subj /CN=kvs -keyout tls.key -out tls.crt -CA ca.crt -CAkey ca.key"
        f" -addext basicConstraints=CA:FALSE -addext subjectAltName={names}",
    ):
        run(*new.split(), *arguments.split(), cwd=root)
    return {name: (root / name).read_text() for name in ("tls.crt", "tls.key", "ca.crt")}


def provide(volume: Object) -> Path:
    """Returns a directory with the volume's content."""
    if claim := volume.get("persistentVolumeClaim"):
        return root / str(claim["claimName"])
    directory = Path(tempfile.mkdtemp(dir=root))
    if secret := volume.get("secret"):
        entries = secrets[secret["secretName"]]
        for item in secret.get("items", [{"key": key, "path": key} for key in entries]):
            (directory / item["path"]).write_text(entries[item["key"]])
    return directory


def process_of(workload: Object, ordinal: int, pre_stop: bool = False) -> Process:
    """Returns the command line and the environment of a pod, or of its preStop hook."""
    pod = workload["spec"]["template"]["spec"]
    [container] = pod["containers"]
    claims = [claim["metadata"] for claim in workload["spec"].get("volumeClaimTemplates", [])]
    volumes = {volume["name"]: provide(volume) for volume in pod["volumes"] + claims}
    aliases = [name for it in pod.get("hostAliases", []) if it["ip"] == "127.0.0.1" for name in it["hostnames"]]
    local = HOSTS | dict.fromkeys(["0.0.0.0", "127.0.0.1", *aliases], ADDRESSES[ordinal]) | {"$$": "$"}
    local |= {mount["mountPath"]: str(volumes[mount["name"]]) for mount in container["volumeMounts"]}

    def substitute(text: str) -> str:
        return re.sub("|".join(map(re.escape, local)), lambda match: local[match[0]], text)

    fields = {
        "metadata.name": f"{workload['metadata']['name']}-{ordinal}",
        "status.podIP": ADDRESSES[ordinal],
        "metadata.labels['topology.kubernetes.io/zone']": f"zone-{ordinal}",
    }
    env = {"PATH": f"{Path(KVS).parent}:{os.defpath}"}
    for source in container.get("envFrom", []):
        env |= secrets[source["secretRef"]["name"]]
    for it in container["env"]:
        value = substitute(it["value"]) if "value" in it else fields[it["valueFrom"]["fieldRef"]["fieldPath"]]
        env[it["name"]] = local[f"$({it['name']})"] = value
    if pre_stop:
        # No service needs the hook's final delay here.
        command = container["lifecycle"]["preStop"]["exec"]["command"]
        return [substitute(word).replace("sleep 5", ":") for word in command], env
    return container.get("command", [KVS]) + [substitute(arg) for arg in container["args"]], env


def client(user: str = "default") -> redis.Redis:
    password = secrets["scores-users"].get(user, secrets["scores"]["password"])
    ca = secrets["client-tls"]["ca.crt"]
    return redis.Redis(ADDRESSES[0], 6380, username=user, password=password, ssl=True, ssl_ca_data=ca)


def may(user: str, *command: str) -> bool:
    try:
        client(user).execute_command(*command)
    except redis.exceptions.NoPermissionError:
        return False
    return True


def get(address: str, endpoint: Object, ca: str, headers: dict[str, str]) -> str:
    """Requests the endpoint of a probe or a monitor."""
    assert endpoint["port"] == "http"
    https = urllib.request.HTTPSHandler(context=ssl.create_default_context(cadata=ca))
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), https)
    request = urllib.request.Request(f"{endpoint['scheme']}://{address}:8343{endpoint['path']}", headers=headers)
    return str(opener.open(request, timeout=TIMEOUT_S).read().decode())


def check_nodes(objects: Object) -> None:
    [container] = objects["StatefulSet"]["spec"]["template"]["spec"]["containers"]
    for address in ADDRESSES:
        for probe in ("livenessProbe", "startupProbe", "readinessProbe"):
            until(probe, lambda: get(address, container[probe]["httpGet"], secrets["client-tls"]["ca.crt"], {}))
    members = json.loads(client().execute_command("RING.STATUS"))["members"]
    assert {it["name"]: it["zone"] for it in members} == {f"scores-{n}": f"zone-{n}" for n in range(3)}
    until("a backup", lambda: list((root / "archives").glob("*.zip")))


def run_job(objects: Object) -> None:
    command, env = process_of(objects["scores-users"], 0)

    def succeeds() -> bool:
        with running(command, env) as job:
            return job.wait(TIMEOUT_S) == 0

    # Kubernetes also retries a job.
    until("the users job", succeeds)


def check_users() -> None:
    assert may("game", "SET", f"{PREFIX}1", "x")
    assert not may("game", "GET", "other") and not may("game", "DEL", f"{PREFIX}1")
    assert not may("prometheus", "GET", "other")

    # An upgrade replaces the password and all rights, including the home database.
    secrets["scores-users"]["game"] = "a new password"
    run_job(render(VALUES | {"users": {"game": {"access": "read"}, "ops": {"access": "admin"}}}))
    assert may("ops", "ACL", "LIST") and may("ops", "SET", "other", "x")
    assert client("game").get("other") == b"x" and not may("game", "SET", f"{PREFIX}1", "x")

    def enabled() -> list[str]:
        return [words[1] for words in map(str.split, client().acl_list()) if words[2] == "on"]

    # Dropped users are disabled, but not those that the chart has never listed.
    client().acl_setuser("own", enabled=True)
    run_job(render(VALUES | {"users": {}, "metrics": {"podMonitor": False}}))
    assert enabled() == ["default", "own"]
    run_job(render(VALUES))
    assert enabled() == ["default", "game", "own", "prometheus"]
    client().acl_setuser("game", enabled=False)
    run_job(render(VALUES))
    assert "game" not in enabled()


def check_metrics(objects: Object) -> None:
    def read(reference: Object) -> str:
        return secrets[reference["name"]][reference["key"]]

    secrets[objects["Secret"]["metadata"]["name"]] = objects["Secret"]["stringData"]
    monitor = objects["PodMonitor"]["spec"]
    assert monitor["selector"] == objects["StatefulSet"]["spec"]["selector"]
    [endpoint] = monitor["podMetricsEndpoints"]
    assert endpoint["tlsConfig"]["serverName"] == SERVICE
    login = ":".join(read(endpoint["basicAuth"][part]) for part in ("username", "password"))
    headers = {"Authorization": f"Basic {base64.b64encode(login.encode()).decode()}"}
    ca = read(endpoint["tlsConfig"]["ca"]["secret"])
    for address in ADDRESSES:
        assert "kvs_build_info" in until("a scrape", lambda: get(address, endpoint, ca, headers))


def check_rollout(last_node: "subprocess.Popen[bytes]", last_pod: Process) -> None:
    """The preStop hook waits while the last pod is down, but not past its deadline."""

    def hook(seconds: int, ordinal: int) -> Process:
        workload = render(VALUES | {"safeToStop": {"podSeconds": seconds}})["StatefulSet"]
        assert workload["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] >= seconds + 80
        return process_of(workload, ordinal, pre_stop=True)

    last_node.terminate()
    last_node.wait(TIMEOUT_S)
    with running(*hook(10 * TIMEOUT_S, 1)) as healthy:
        command, env = hook(1, 1)
        done = subprocess.run(command, env=env, text=True, capture_output=True, timeout=TIMEOUT_S)
        assert done.returncode == 1 and "scores-2 does not answer" in done.stdout, done
        with running(*hook(10 * TIMEOUT_S, 2)) as broken:
            assert broken.wait(TIMEOUT_S) == 0
        assert healthy.poll() is None
        pods.enter_context(running(*last_pod))
        assert healthy.wait(TIMEOUT_S) == 0


with tempfile.TemporaryDirectory() as scratch, ExitStack() as pods:
    root = Path(scratch)
    check_templates()
    secrets: dict[str, dict[str, str]] = {
        "scores": {"cluster.key": "the cluster key of this test", "password": "the password"},
        "scores-users": {user: f"the password of {user}" for user in ("game", "ops", "prometheus")},
        "client-tls": certificate(",".join(f"IP:{address}" for address in ADDRESSES)),
        "node-tls": certificate("DNS:kvs"),
        "s3": {"AWS_ACCESS_KEY_ID": "unused", "AWS_SECRET_ACCESS_KEY": "unused"},
    }
    release = render(VALUES)
    check_restart_job(release)
    processes = [process_of(release["StatefulSet"], n) for n in range(release["StatefulSet"]["spec"]["replicas"])]
    nodes = [pods.enter_context(running(*process)) for process in processes]
    # Helm starts the job before the pods are ready.
    run_job(release)
    check_nodes(release)
    check_users()
    check_metrics(release)
    check_rollout(nodes[-1], processes[-1])
