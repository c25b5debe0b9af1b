"""Runs the commands of docs/operate/kubernetes.md on real Kubernetes, while clients go on."""

import contextlib
import http.client
import json
import ssl
import threading
from pathlib import Path

import pytest
import s3_mock
from documents import ROOT, commands_of
from harness import Cluster, Node, check, equal
from isolation import isolated
from kube_cluster import CONTROL, Kubernetes
from kube_load import INSIDE, OUTSIDE, KafkaFlow, load
from kube_programs import NEW_IMAGE, OLD_IMAGE
from log_events import lines_of

ROLLOUT = "kubectl rollout status statefulset/replog"


def manual(heading):
    return commands_of("docs/operate/kubernetes.md", heading)


def host(n):
    return f"replog-{n}.replog.default.svc"


def probe(n, path="/ready"):
    link = http.client.HTTPSConnection(host(n), 7450, timeout=20,
                                       context=ssl.create_default_context(cafile="certs/ca.crt"))
    with contextlib.closing(link):
        link.request("GET", path)
        reply = link.getresponse()
        return reply.status, reply.read().decode()


def await_unready(k, ids, why):
    for n in ids:
        k.wait(lambda: "opening" not in probe(n)[1], f"pod {n} has started")
        equal((probe(n, "/live")[0], probe(n)[0]), (200, 503), f"the probes of pod {n} {why}")


def node_of(k, n):
    return k.shell(f"kubectl get pod replog-{n} -o jsonpath={{.spec.nodeName}}")


def apply_command(manifests, image):
    return f"""cp -rT {manifests} kubernetes
        sed -i 's|image: .*|image: {image}|; s/# kafka_listen/kafka_listen/' kubernetes/*
        {manual("Without Helm")[0]}"""


def create(k, in_place_of_helm=None):
    """Returns the Cluster for a client."""
    values, install, init, certify = manual("Create the cluster")
    Path("deploy").symlink_to(f"{ROOT}/deploy")
    Path("values.yaml").write_text(values)
    k.shell(install.split("helm ")[0] + in_place_of_helm if in_place_of_helm else install)
    await_unready(k, (1, 2, 3), "before init")
    k.shell(init + certify)
    c = Cluster(k.t, [Node(k.t, n, host(n), 7400) for n in (1, 2, 3)])
    for node in c.nodes:
        node.host = host(node.id)
    c.cli_options = ["--tls-ca=certs/ca.crt", "--tls-cert=certs/client.crt",
                     "--tls-key=certs/client.key", "--timeout=100000"]
    c.append("key", "kept")
    return c


def evict_the_leader(k, c):
    leader = k.wait(lambda: c.status()["leader"], "a leader")
    node, other = node_of(k, leader), f"replog-{leader % 3 + 1}"
    k.shell(f"kubectl drain {node}")
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": other}}
    k.t.run("kubectl", "create", "--raw", f"/api/v1/namespaces/default/pods/{other}/eviction",
            "-f", "-", stdin=json.dumps(eviction).encode()).fails("disruption budget")
    k.shell(f"kubectl uncordon {node}; {ROLLOUT}")


def add_the_archive_and_settings(k, c):
    server = s3_mock.Server((CONTROL, 80), s3_mock.Request)
    server.mock = s3_mock.MockS3()
    threading.Thread(target=server.serve_forever, daemon=True).start()
    Path("s3").write_text(f"[default]\naws_access_key_id = {s3_mock.KEY_ID}\n"
                          f"aws_secret_access_key = {s3_mock.SECRET}\nregion = {s3_mock.REGION}\n")
    with open("values.yaml", "a") as values:
        values.write(f"archive: {{location: 'http://{CONTROL}/acme/replog', secret: replog-s3}}\n"
                     "settings: {http_log_names: on, tail_bytes: 16000000}\n"
                     "monitoring: {dashboard: true}\n")
    store, enable = manual("The archive")
    k.shell(store + manual("Upgrade, or change values")[0] + enable)
    k.wait(lambda: c.cli("archive", "status").rc == 0 and server.mock.keys(), "the archive works")
    k.wait(lambda: any("shop-inside" in probe(n, "/metrics")[1] for n in (1, 2, 3)),
           "http_log_names has an effect")


def renew_and_grant(k, c):
    def read_as_shop(node):
        return c.cli("--tls-cert=certs/shop.crt", "--tls-key=certs/shop.key", "get", "key", at=node)

    certificate = Path("certs/replog.crt")
    old, pods = certificate.read_text(), k.uids("pods")
    k.shell(manual("Renew the certificate")[0])
    check(certificate.read_text() != old, "the certificate was renewed")
    read_as_shop(c[1]).fails("PERMISSION_DENIED")
    k.shell("sed -i 's/^access:/&\\n  certificates: {shop: read}/' values.yaml\n"
            + manual("Upgrade, or change values")[0])
    for node in c.nodes:
        k.wait(lambda: ssl.get_server_certificate((node.host, 7450)) == certificate.read_text(),
               "the new certificate is in use")
        k.wait(lambda: read_as_shop(node).rc == 0, "the new rule applies")
    equal(k.uids("pods"), pods, "the pods")


def take_in(k, c, heading, ids):
    prepare, admit = manual(heading)
    k.shell(prepare)
    k.wait(lambda: {w["id"] for w in c.members()["waiting"]} == ids, f"{ids} wait")
    await_unready(k, ids, "with an empty volume")
    k.shell(admit + ROLLOUT)


def lose_a_volume(k, c):
    take_in(k, c, "Replace a lost volume", {3})


def grow(k, c):
    pods = k.uids("pods")
    take_in(k, c, "Grow to five members", {4, 5})
    check(pods < k.uids("pods"), "the first three pods still run")
    equal([m["role"] for m in c.members()["members"]], ["voter"] * 5, "the members")
    equal(len({pod["spec"]["nodeName"] for pod in k.get("pods")}), 5, "nodes with a member")
    equal(k.shell("kubectl exec replog-5 -- replog get key").strip(), "kept", "the value")
    equal(lines_of(k.shell("kubectl logs replog-5"), "certificate_unsuitable"), [], "warnings")
    c.cli("member", "lead", 5).ok()  # the clients now need the addresses of a new member


@isolated
def test_the_life_of_a_release_loses_no_record(t):
    k = Kubernetes(t, 5)
    c = create(k)
    with load(c, KafkaFlow(t, "shop-inside", INSIDE, "shop"),
              KafkaFlow(t, "shop-outside", OUTSIDE, "shop", k.outside)) as await_progress:
        for step in (evict_the_leader, add_the_archive_and_settings, renew_and_grant, lose_a_volume,
                     grow):
            step(k, c)
            await_progress()
    k.check_containers()
    claims = k.uids("pvc")
    k.shell("helm uninstall replog --cascade foreground --wait")
    equal(k.uids("pvc"), claims, "the claims after the end of the release")


def restart_all(k, c):
    """Checks that a pod is ready only with a majority, and with the whole log."""
    records, node = c.read(), int(node_of(k, 3).removeprefix("node-"))
    scale = "kubectl scale statefulset/replog --replicas"
    k.shell(f"{scale} 0")
    k.wait(lambda: not k.get("pods"), "all pods end")
    k.shell(f"{scale} 1")
    await_unready(k, [1], "without a majority")
    k.shell(f"{scale} 2; {ROLLOUT}")
    c.append_lines(["x" * 20000] * 1500)
    k.net.shape(node, "tbf", "rate", "2mbit", "burst", "64k", "latency", "100ms")
    k.shell(f"{scale} 3")
    k.wait(lambda: probe(3) == (503, "not ready: the log is catching up\n"), "pod 3 lags")
    k.net.shape(node)
    k.shell(ROLLOUT)
    equal(c.read()[:len(records)], records, "the records")


@pytest.mark.parametrize("tool", ["kubectl", "helm"])
@isolated
def test_an_upgrade_from_0_8_keeps_names_and_volumes(t, tool):
    def addresses():
        return {pod["status"]["podIP"] for pod in k.get("pods")}

    def versions():
        return {k.shell(f"kubectl exec replog-{n} -- replogd --version") for n in (1, 2, 3)}

    k, kinds = Kubernetes(t, 5 if tool == "helm" else 3), "statefulset,service,configmap,pdb,pvc"
    c = create(k, apply_command("manifests-0.8", OLD_IMAGE))
    objects, old_addresses, claims = k.uids(kinds), addresses(), k.get("pvc")
    check(all(" 0.8." in text for text in versions()), "the members run 0.8")
    with load(c, KafkaFlow(t, "shop-inside", INSIDE, "client")):
        k.shell(manual("Without Helm")[1] if tool == "helm"
                else apply_command("deploy/kubernetes", NEW_IMAGE) + ROLLOUT)
    equal(versions(), {k.shell("replogd --version")}, "the versions")
    check(objects <= k.uids(kinds), "no object was replaced")
    equal(k.get("pvc"), claims, "the claims")
    check(old_addresses.isdisjoint(addresses()), "all pods have new addresses")
    if tool == "helm":  # changes fields that kubectl has set, and grows during a rollout
        pods = k.uids("pods")
        k.shell("echo 'settings: {retain_ms: 7d}' >>values.yaml")
        take_in(k, c, "Grow to five members", {4, 5})
        check(pods.isdisjoint(k.uids("pods")), "the rollout has replaced all pods")
    else:
        restart_all(k, c)
    k.check_containers()
