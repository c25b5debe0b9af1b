"""Runs the manifests of deploy/kubernetes in the image, with the commands of
docs/operate/containers.md."""

import contextlib
import ssl

from containers import blocks, logs, machines, podman, shell
from harness import Appender, Cluster, Node, check, check_once, equal, wait
from kubernetes_model import MANIFESTS, NAMESPACE, Kubernetes, read_manifests


@contextlib.contextmanager
def created(t, nodes):
    """Creates the cluster. Yields Kubernetes, and the Cluster for a client outside of the pods."""
    with machines(t, nodes) as net:
        k = Kubernetes(t, net)
        install, init = blocks("Create the cluster")
        k.run(install)
        equal([k.probe(n)[0] for n in k.pods], [503] * 3, "readiness before init")
        k.run(init)
        c = Cluster(t, [Node(t, n, k.name(n), 7400) for n in k.pods])
        for node in c.nodes:
            node.host = f"replog-{node.id}.replog.{NAMESPACE}.svc"
        c.cli_options = [f"--tls-ca={t.dir}/certs/ca.crt", f"--tls-cert={t.dir}/certs/client.crt",
                         f"--tls-key={t.dir}/certs/client.key"]
        yield k, c


def take_in(k, c, heading, ids):
    prepare, admit = blocks(heading)
    k.run(prepare)
    wait(lambda: {w["id"] for w in c.members()["waiting"]} == ids, 20, f"{ids} wait", interval=0.2)
    equal({k.probe(n)[0] for n in ids}, {503}, "readiness with an empty volume")
    k.run(admit)
    k.wait_ready()


def test_the_manifests_fit_together(t):
    """Checks the fields that the model of Kubernetes takes for granted."""
    objects = read_manifests(MANIFESTS)
    members, service, budget = (
        objects[kind]["spec"] for kind in ("StatefulSet", "Service", "PodDisruptionBudget"))
    for selector in (service["selector"], budget["selector"]["matchLabels"],
                     members["selector"]["matchLabels"]):
        equal(selector, members["template"]["metadata"]["labels"], "a selector")
    equal(members["serviceName"], objects["Service"]["metadata"]["name"], "the service")
    check(service["clusterIP"] == "None" and service["publishNotReadyAddresses"],
          "pods have names before they are ready")
    equal(members["podManagementPolicy"], "Parallel", "the order in which pods start")
    check(0 < budget["maxUnavailable"] < members["replicas"] / 2, "the budget keeps a majority")


def test_an_upgrade_and_new_addresses_lose_nothing(t):
    with created(t, 3) as (k, c):
        podman(t, "tag", "localhost/replog", "localhost/replog:next")
        shell(t, "sed -i s/replog:latest/replog:next/ kubernetes/statefulset.yaml")
        before = set(k.pods.values())
        appender = Appender(c, pause_s=0.02)
        with appender.feeding():
            k.run(blocks("Upgrade, or change settings")[0])
        acks = appender.finish()
        check(before.isdisjoint(k.pods.values()), "all pods were replaced")

        for n in (1, 2, 3):
            k.stop(n)
        k.start(1)
        equal(k.probe(1)[0], 503, "readiness without a majority")
        k.start(2)
        k.wait_ready()
        c.append_lines(["x" * 20000] * 500)
        k.net.shape(3, "tbf", "rate", "4mbit", "burst", "64k", "latency", "100ms")
        k.start(3)
        wait(lambda: k.probe(3) == (503, "not ready: the log is catching up\n"), 10, "it lags")
        k.net.shape(3)
        k.wait_ready()
        check_once(c, appender, acks)


def test_renew_replace_and_grow(t):
    with created(t, 5) as (k, c):
        c.append("key", "kept")
        certificate = k.dir / "certs" / "replog.crt"
        old = certificate.read_text()
        k.run(blocks("Renew the certificate")[0])
        check(certificate.read_text() != old, "the certificate was renewed")
        wait(lambda: all(ssl.get_server_certificate((address, 7450)) == certificate.read_text()
                         for address in k.pods.values()), 10, "it is in use", interval=0.2)

        take_in(k, c, "Replace a lost volume", {3})
        take_in(k, c, "Grow to five members", {4, 5})
        equal([m["role"] for m in c.members()["members"]], ["voter"] * 5, "the members")
        c.cli("verify").ok()
        equal(podman(t, "exec", "replog-5", "replog", "get", "key").strip(), "kept", "the value")
        check("certificate_unsuitable" not in logs(t, "replog-5"), "the certificate has its name")
