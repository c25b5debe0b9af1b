"""Does with podman what Kubernetes does with the manifests: pods, volumes, names and probes. Each
start of a pod gets a new address. Only the commands of kubectl in docs/operate/containers.md
exist."""

import http.client
import itertools
import os
import re
import shlex
import shutil
import socket
import ssl
import struct
import threading
from pathlib import Path

import yaml
from containers import podman, shell, state
from documents import ROOT
from harness import Failure, equal, wait
from networks import CLIENTS

NAMESPACE = "default"
DOMAIN = f"{NAMESPACE}.svc.cluster.local"
MANIFESTS = Path(ROOT, "deploy", "kubernetes")


def read_manifests(directory):
    objects = [yaml.safe_load(path.read_text()) for path in directory.iterdir()]
    return {o["kind"]: o for o in objects}


def serve_names(server, addresses):
    """Answers DNS queries from the dictionary `addresses`, until the process ends."""
    while True:
        query, sender = server.recvfrom(512)
        labels, at = [], 12
        while query[at]:
            labels.append(query[at + 1:at + 1 + query[at]].decode())
            at += 1 + query[at]
        address, record = addresses.get(".".join(labels)), b""
        if address and query[at + 1:at + 3] == b"\0\1":  # type A
            record = struct.pack("!HHHIH", 0xc00c, 1, 1, 0, 4) + socket.inet_aton(address)
        flags = 0x8580 if address else 0x8583  # no error, or no such name
        header = query[:2] + struct.pack("!5H", flags, 1, bool(record), 0, 0)
        server.sendto(header + query[12:at + 5] + record, sender)


class Kubernetes:
    def __init__(self, t, net):
        self.t, self.net, self.dir = t, net, Path(t.dir)
        self.pods, self.names = {}, {}  # addresses by ordinal, and by DNS name
        self.files, self.deleted_claims = {}, set()  # files: of each secret and config map
        self.set = self.pod = self.container = None
        self.serial = itertools.count(20)
        shutil.copytree(MANIFESTS, self.dir / "kubernetes")
        server = socket.socket(type=socket.SOCK_DGRAM)
        server.bind((f"{net.subnet}.{CLIENTS}", 53))
        threading.Thread(target=serve_names, args=(server, self.names), daemon=True).start()
        (self.dir / "resolv.conf").write_text(
            f"nameserver {net.subnet}.{CLIENTS}\n"
            f"search {DOMAIN} svc.cluster.local cluster.local\noptions ndots:5\n")
        shell(t, "mount --bind resolv.conf /etc/resolv.conf")  # in this test's mount namespace

    # -- volumes

    def project(self, volume):
        """Writes a secret or a config map like the kubelet: one link changes all files at once."""
        source = volume.get("secret") or volume["configMap"]
        top = self.dir / volume["name"]
        version = top / f"..{next(self.serial)}"
        version.mkdir(parents=True)
        files = {source.get("secretName"): {}} if source.get("optional") else {}
        for name, text in (files | self.files)[source.get("secretName") or source["name"]].items():
            (version / name).write_text(text)
            (version / name).chmod(source.get("defaultMode", 0o644))
            os.chown(version / name, 0, self.pod["securityContext"]["fsGroup"])
            if not (top / name).is_symlink():
                (top / name).symlink_to(f"..data/{name}")
        (top / "..new").symlink_to(version.name)
        (top / "..new").rename(top / "..data")

    def volume(self, name, ordinal):
        """Returns the path of a volume. A new claim looks like an empty ext4 with fsGroup."""
        if name not in [c["metadata"]["name"] for c in self.set["spec"]["volumeClaimTemplates"]]:
            return self.dir / name
        path = self.dir / f"{name}-{self.name(ordinal)}"
        if path.name in self.deleted_claims:
            self.deleted_claims.remove(path.name)
            shutil.rmtree(path)
        (path / "lost+found").mkdir(0o700, parents=True, exist_ok=True)
        os.chown(path, 0, self.pod["securityContext"]["fsGroup"])
        path.chmod(0o2775)
        return path

    # -- pods

    def name(self, ordinal):
        return f"{self.set['metadata']['name']}-{ordinal}"

    def dns_name(self, ordinal):
        return f"{self.name(ordinal)}.{self.set['spec']['serviceName']}.{DOMAIN}"

    def arguments(self, ordinal):
        """Translates the pod's template for `podman run`."""
        c, user = self.container, self.pod["securityContext"]
        limits = c["securityContext"]
        fields = {"metadata.namespace": NAMESPACE,
                  "metadata.labels['apps.kubernetes.io/pod-index']": str(ordinal)}
        env = {e["name"]: e.get("value") or fields[e["valueFrom"]["fieldRef"]["fieldPath"]]
               for e in c["env"]}
        return [f"--user={user['runAsUser']}:{user['runAsGroup']}",
                f"--group-add={user['fsGroup']}", f"--read-only={limits['readOnlyRootFilesystem']}",
                *(f"--cap-drop={name}" for name in limits["capabilities"]["drop"]),
                *(f"--env={name}={value}" for name, value in env.items()),
                *(f"--volume={self.volume(m['name'], ordinal)}:{m['mountPath']}:"
                  + ("ro" if m.get("readOnly") else "rw") for m in c["volumeMounts"]),
                c["image"], *(re.sub(r"\$\((\w+)\)", lambda m: env[m[1]], a) for a in c["args"])]

    def start(self, ordinal):
        """Starts a pod. Its name resolves only after the member has started."""
        host, address = self.net.hosts[ordinal], f"{self.net.subnet}.{next(self.serial)}"
        host.run("ip", "address", "flush", "dev", "eth0")
        host.run("ip", "address", "add", f"{address}/24", "dev", "eth0")
        podman(self.t, "run", "-d", "--name", self.name(ordinal), "--no-healthcheck",
               f"--network=ns:/proc/{host.process.pid}/ns/net", *self.arguments(ordinal))
        self.pods[ordinal] = address
        wait(lambda: "opening" not in self.probe(ordinal)[1], 10, f"pod {ordinal} has started")
        equal(self.probe(ordinal, "livenessProbe")[0], 200, f"liveness of pod {ordinal}")
        self.names[self.dns_name(ordinal)] = address

    def stop(self, ordinal):
        name = self.name(ordinal)
        podman(self.t, "stop", "--time", self.pod["terminationGracePeriodSeconds"], name)
        equal(state(self.t, name)["ExitCode"], 0, f"exit status of {name}")
        podman(self.t, "rm", name)
        del self.pods[ordinal], self.names[self.dns_name(ordinal)]

    def probe(self, ordinal, kind="readinessProbe"):
        """Returns status and text. Like the kubelet, it neither has nor checks a certificate."""
        get = self.container[kind]["httpGet"]
        equal(get["scheme"], "HTTPS", "the scheme of the probe")
        port = next(p["containerPort"] for p in self.container["ports"] if p["name"] == get["port"])
        link = http.client.HTTPSConnection(self.pods[ordinal], port, timeout=20,
                                           context=ssl._create_unverified_context())
        link.request("GET", get["path"], headers={"Connection": "close"})
        with link.getresponse() as reply:
            return reply.status, reply.read().decode()

    def wait_ready(self, *ordinals):
        for n in ordinals or self.pods:
            wait(lambda: self.probe(n)[0] == 200, 20, f"pod {n} is ready", interval=0.1)

    def roll(self):
        for ordinal in sorted(self.pods, reverse=True):
            self.stop(ordinal)
            self.start(ordinal)
            self.wait_ready(ordinal)

    # -- commands

    def apply(self, directory):
        objects, before = read_manifests(self.dir / directory), self.pod
        self.files[objects["ConfigMap"]["metadata"]["name"]] = objects["ConfigMap"]["data"]
        self.set = objects["StatefulSet"]
        self.pod = self.set["spec"]["template"]["spec"]
        (self.container,) = self.pod["containers"]
        for volume in self.pod["volumes"]:
            self.project(volume)
        if self.pod != before:
            self.roll()
        first = self.set["spec"]["ordinals"]["start"]
        for ordinal in range(first, first + self.set["spec"]["replicas"]):
            if ordinal not in self.pods:
                self.start(ordinal)

    def set_secret(self, name, options):
        pairs = [o.split("=")[1:] for o in options if o.startswith("--from-file=")]
        self.files[name] = {key: (self.dir / path).read_text() for key, path in pairs}
        for volume in self.pod["volumes"] if self.pod else []:
            self.project(volume)

    def run(self, commands):
        for command in commands:
            match shlex.split(command):
                case ["kubectl", "apply", "-f", directory]:
                    self.apply(directory)
                case ["kubectl", "create", "secret", "generic", name, *options]:
                    self.set_secret(name, options)
                case ["kubectl", "exec", pod, "--", *argv]:
                    podman(self.t, "exec", pod, *argv)
                case ["kubectl", "rollout", "status", "statefulset/replog"]:
                    self.wait_ready()
                case ["kubectl", "delete", "pvc", claim, "--wait=false"]:
                    self.deleted_claims.add(claim)
                case ["kubectl", "delete", "pod", pod]:
                    ordinal = next(n for n in self.pods if self.name(n) == pod)
                    self.stop(ordinal)
                    self.start(ordinal)
                case ["kubectl", *_]:
                    raise Failure(f"the model of Kubernetes lacks this command: {command}")
                case _:
                    shell(self.t, command)
