"""Renders the chart for parents, policies and zones, and runs its pods as plain processes."""

import re
import shutil
import ssl
import urllib.request
from pathlib import Path

import pytest
from documents import commands_of, text_of
from faulty_system import FaultySystem
from harness import becomes, check, equal, free_port, spawn, wait
from helm import CHART, installed, objects_in, parent_of, pod_of, render, run, template
from kafka_messages import call
from kafka_wire import Connection

IDS = {"runAsUser": None, "runAsGroup": None, "fsGroup": None}
MISTAKES = {
    "storage: {size: 20GB}": "storage.size is 20GB.*20Gi",
    "storage: {size: 20}": "storage.size is 20: .*from 1M on",
    "storage: {size: 0Gi}": "storage.size is 0Gi",
    "storage: {size: -1Gi}": "storage.size is -1Gi",
    "storage: {size: Gi}": "storage.size is Gi",
    "resources: {limits: {memory: 2000m}}": "resources.limits.memory is 2000m.*512Mi",
    "image: {pullSecrets: [{secret: a}]}": "pullSecrets",
    "access: {logs: {ann: \"read a\\nread b\"}}": "ann.*read",
    "fullnameOverride: a.b": "cannot name pods",
    "podLabels: {app.kubernetes.io/name: a}": "identifies the members",
    "users: {ann: {}}": "ann.*secret",
    "users: {ann: {secret: a, password: b}}": "password.* not allowed",
    "users: {'User:ann': {secret: a}}": "User:ann",
    "users: {ann: {secret: a, acls: [\"--consumer --topic 'b*'\"]}}": "ann.acls",
    "quotas: [--user ann]": "quotas",
    "quotas: [--produce 1M]": "quotas",
    "quotas: [--user --produce 1M]": "quotas",
    "users: {ann: {secret: a, acls: [--topic --producer]}}": "ann.acls",
    "racks: ['a # b']": "racks",
    "{racks: [a], rackFromNode: true}": "keep one",
    "{racks: [a], settings: {rack: b}}": "keep one",
    "region: {firstMember: 11}": "set region.join",
    "region: {firstMember: 11, join: ['1=a:1']}": "set region.address",
    "region: {address: 'b{member}:1', join: ['3=a:1']}": "member 3 is in region.join and in this",
    "region: {address: 'b{member}:1', join: ['a:1']}": "region.join",
    "region: {address: 'b:1'}": "region.address is",
    "region: {address: 'b:3009{member}', firstMember: 11, join: ['1=a:1']}": "limit 65535",
    "{region: {address: 'b{member}:1'}, kafka: {enabled: true}}": "set kafka.outside.address",
    "{region: {address: 'b{member}:1'}, settings: {plaintext_logins: listen}}": "without TLS",
}


def manual(heading):
    return commands_of("docs/operate/kubernetes.md", heading)


def test_the_chart_has_copies_of_the_alerts_and_the_dashboard(t):
    for copy, source in (("alerts.yml", "prometheus/alerts.yml"),
                         ("dashboard.json", "grafana/replog.json")):
        check(Path(CHART, "files", copy).read_text() == text_of(f"deploy/{source}"),
              f"{copy} is outdated: run deploy/helm/render.sh")
    equal([path for path in Path(CHART).rglob("*") if path.is_symlink()], [], "links in the chart")


def test_helm_renders_a_copy(t):
    chart = shutil.copytree(CHART, f"{t.dir}/copy", symlinks=True)
    values = {"monitoring": {"alerts": True, "dashboard": True}}
    equal(render(t, values, chart=chart), render(t, values), "the objects")
    equal(run(t, "helm", "lint", "--strict", chart).ok().text, "", "the warnings")


def test_helm_keeps_a_dependency_apart_from_its_parent(t):
    parent = parent_of(t, CHART, "shop")
    for release, values, name in (("shop", {}, "shop-replog"), ("shop-eu", {}, "shop-eu-replog"),
                                  ("prod", {}, "prod"), ("shop", {"nameOverride": "a"}, "shop-a"),
                                  ("shop", {"fullnameOverride": "bus"}, "bus")):
        values |= {"monitoring": {"podMonitor": True},
                   "kafka": {"enabled": True, "outside": {"address": "k{member}:1"}}}
        objects = render(t, {"replog": values}, chart=parent, release=release)
        alone = render(t, values | {"nameOverride": ""}, release=name)
        equal({key: objects.get(key) for key in alone}, alone, f"the objects of {name}")
        (theirs,) = (o["spec"]["template"]["metadata"]["labels"] for o in objects.values()
                     if o["kind"] == "Deployment")
        ours = objects[f"Service/{name}"]["spec"]["selector"]
        check(not ours.items() <= theirs.items(), f"{name} selects the pods of its parent")
    twice = parent_of(t, CHART, "shop", ("east", "west"))
    check({"StatefulSet/shop-east", "StatefulSet/shop-west"}
          <= {*render(t, {}, chart=twice, release="shop")}, "each alias has its name")
    template(t, {}, chart=twice, release="prod").fails("two dependencies.*set nameOverride")
    render(t, {"west": {"nameOverride": "west"}}, chart=twice, release="prod")


def test_helm_gives_the_store_a_second_volume(t):
    objects = render(t, {"storage": {"storeSize": "100Gi", "className": "fast"}})
    (members,) = (o for name, o in objects.items() if name.startswith("StatefulSet/"))
    claims = members["spec"]["volumeClaimTemplates"]
    equal([(claim["metadata"]["name"], claim["spec"]["resources"]["requests"]["storage"],
            claim["spec"]["storageClassName"]) for claim in claims],
          [("data", "20Gi", "fast"), ("store", "100Gi", "fast")], "the claims")
    check({"name": "store", "mountPath": "/var/lib/replog-store"}
          in pod_of(objects)["containers"][0]["volumeMounts"], "the second volume is mounted")
    check("store_dir = /var/lib/replog-store/store" in str(objects), "the setting")


def test_helm_obeys_the_globals(t):
    parent = parent_of(t, CHART, "shop")
    shared = {"imageRegistry": "m.example.com/a", "imagePullSecrets": ["b", {"name": "c"}],
              "storageClass": "d"}
    for repository, storage, wanted in (("localhost/replog", {}, "d"),
                                        ("r.example.com:5000/replog", {"className": "e"}, "e"),
                                        ("m.example.com/a/replog", {"inheritClass": False}, None),
                                        ("replog", {}, "d")):
        own = {"image": {"repository": repository, "pullSecrets": ["c"]}, "storage": storage}
        objects = render(t, {"global": shared, "replog": own}, chart=parent)
        (claim,) = objects["StatefulSet/bus"]["spec"]["volumeClaimTemplates"]
        equal((pod_of(objects)["containers"][0]["image"], pod_of(objects)["imagePullSecrets"],
               claim["spec"].get("storageClassName")),
              ("m.example.com/a/replog:latest", [{"name": "c"}, {"name": "b"}], wanted), repository)


def test_helm_leaves_the_ids_to_openshift(t):
    usual, parent = pod_of(render(t, {}))["securityContext"], parent_of(t, CHART, "shop")
    equal([usual.pop(key) for key in IDS], [7400] * 3, "the default ids")
    (values,) = manual("OpenShift")
    with open(parent / "values.yaml", "a") as f:
        f.write(f"replog:\n  {values}")
    for chart, given in ((CHART, {"podSecurityContext": IDS}), (CHART, "podSecurityContext: null"),
                         (parent, {})):
        pod = pod_of(render(t, given, "-a", "security.openshift.io/v1", chart=chart))
        equal(pod["securityContext"], usual, f"the context with {given}")
    equal(pod_of(render(t, values))["securityContext"], usual, "the context without a cluster")


def test_helm_passes_the_values_of_policies(t):
    term = {"topologyKey": "zone", "labelSelector": {"matchLabels": {"a": "b"}}}
    key, nodes = "requiredDuringSchedulingIgnoredDuringExecution", {"nodeAffinity": {"c": "d"}}
    usual = render(t, {})
    objects = render(t, {"podLabels": {"team": "1"}, "podSecurityContext": {"fsGroup": 1000680000},
                         "securityContext": {"readOnlyRootFilesystem": False},
                         "env": [{"name": "REPLOG_ENDPOINTS", "value": "e:1"}],
                         "affinity": {**nodes, "podAntiAffinity": {key: [term]}}})
    pod, members = pod_of(objects), objects["StatefulSet/bus"]["spec"]
    equal((members["selector"], members["template"]["metadata"]["labels"]),
          ({"matchLabels": {"app.kubernetes.io/name": "bus"}},
           {"app.kubernetes.io/name": "bus", "team": "1"}), "the selector and the labels")
    terms = [*pod_of(usual)["affinity"]["podAntiAffinity"][key], term]
    equal(pod["affinity"], {**nodes, "podAntiAffinity": {key: terms}}, "the affinity")
    equal(pod["securityContext"], pod_of(usual)["securityContext"] | {"fsGroup": 1000680000},
          "the context of the pod")
    equal(pod["containers"][0]["securityContext"], pod_of(usual)["containers"][0]["securityContext"]
          | {"readOnlyRootFilesystem": False}, "the context of the container")
    equal([e["value"] for e in pod["containers"][0]["env"] if e["name"] == "REPLOG_ENDPOINTS"],
          ["e:1"], "the endpoints")


def test_helm_takes_the_spellings_of_kubernetes(t):
    for size in ("0.5Gi", "0.5Ti", "2097152Ki", "5000000k", "1Pi", "129e7", ".5G", 21474836480):
        objects = render(t, {"storage": {"size": size}, "resources": {"limits": {"memory": size}}})
        (claim,) = objects["StatefulSet/bus"]["spec"]["volumeClaimTemplates"]
        equal((claim["apiVersion"], claim["kind"], claim["spec"]["resources"]["requests"],
               pod_of(objects)["containers"][0]["resources"]["limits"]),
              ("v1", "PersistentVolumeClaim", {"storage": size}, {"memory": size}), "the sizes")
    for size in ("0.5Gi", "2097152Ki", 6000000000):
        objects = render(t, {"archive": {"location": "s3://a/b", "localBytes": size}})
        check(f"local_bytes = {size}\n" in objects["ConfigMap/bus"]["data"]["replogd.conf"], size)
        check("missing option: --id" in t.run(t.replogd, "--local-bytes", str(size)).text, size)
    pod = pod_of(render(t, "image: {tag: '', pullSecrets: [a, {name: b}]}"))
    equal((pod["containers"][0]["image"], pod["imagePullSecrets"]),
          ("localhost/replog:" + t.run(t.replogd, "--version").out.split()[1].decode(),
           [{"name": "a"}, {"name": "b"}]), "the image")
    for style in (">", ">-", "|"):
        objects = render(t, f"access:\n logs:\n  ann: {style}\n   read a%20,\n   admin topic b\n")
        check(objects["ConfigMap/bus"]["data"]["access.conf"].endswith(
            "ann = read a%20, admin topic b\n"), f"the grants after {style}")
    equal(pod_of(render(t, "storage: {size: 1Ti}")), pod_of(render(t, "")), "the pod of a volume")
    for values, message in MISTAKES.items():
        template(t, values).fails(message)


def issue_certificate(t, *hosts):
    """Does what cert-manager does with the Certificate of the manual."""
    spec = objects_in(manual("cert-manager")[0].replace(".default.", ".shop."))[0]["spec"]
    spec["dnsNames"] += hosts
    usages = [usage.replace(" auth", "Auth") for usage in spec["usages"] if " auth" in usage]
    request = "openssl req -x509 -newkey rsa:2048 -nodes -days 90".split()
    Path(t.dir, "tls").mkdir()
    t.run(*request, *"-keyout ca.key -out tls/ca.crt -subj /CN=ca".split(), cwd=t.dir).ok()
    t.run(*request, *"-CA tls/ca.crt -CAkey ca.key -keyout tls/tls.key -out tls/tls.crt".split(),
          "-subj", f"/OU={spec['subject']['organizationalUnits'][0]}/CN={spec['commonName']}",
          "-addext", "subjectAltName=" + ",".join(f"DNS:{name}" for name in spec["dnsNames"]),
          "-addext", "extendedKeyUsage=" + ",".join(usages),
          "-addext", "basicConstraints=CA:FALSE", cwd=t.dir).ok()
    return spec["secretName"]


def on_this_machine(t, text, env, ports):
    """Replaces the variables, the ports and the paths of secrets in a text for a container."""
    text = re.sub(r"\$\((\w+)\)", lambda m: env[m[1]], text)
    text = re.sub(r":(7400|7450|9092|9094)\b", lambda m: f":{ports[m[1]]}", text)
    return re.sub(r"/etc/replog(?=/tls|/users)", t.dir, text)


def start_pod(t, objects, system, ports, member, zone, running=None):
    """Starts a pod on a loopback address of its own, and enters its process into `running`. Returns
    the words that run a program there."""
    def local(text):
        return (on_this_machine(t, text, env, ports).replace("[::]", f"127.0.0.{member}")
                .replace("/etc/replog/settings", str(home)).replace("/var/lib/replog", str(home)))

    (home := Path(t.dir, f"pod-{member}")).mkdir(exist_ok=True)
    (container,) = pod_of(objects, "replog")["containers"]
    env = dict(re.findall(r"(REPLOG_\w+)=(\S+)", text_of("deploy/image/Containerfile")))
    fields = {"metadata.labels['apps.kubernetes.io/pod-index']": str(member),
              "metadata.labels['topology.kubernetes.io/zone']": zone, "metadata.namespace": "shop"}
    for e in container["env"]:
        env[e["name"]] = (local(e["value"]) if "value" in e
                          else fields[e["valueFrom"]["fieldRef"]["fieldPath"]])
    for name, text in objects["ConfigMap/replog"]["data"].items():
        (home / name).write_text(local(text))
    for host in (f"replog-{member}.replog", f"replog-{member}.replog.shop.svc"):
        system.point(host, f"127.0.0.{member}")
    inside = ["env", *map("=".join, env.items())]
    with open(f"{home}.log", "ab") as log:
        process = spawn([*inside, f"{system.dir}/run-replogd", *map(local, container["args"])],
                        stderr=log)
    if running is not None:
        running[member] = process
    return inside


@pytest.mark.parametrize("values, zones", [("racks: [a, b]", ["", "", ""]),
                                           ("rackFromNode: true", ["a", "b", ""])],
                         ids=["listed", "of_nodes"])
def test_helm_pods_have_another_authority_and_racks(t, values, zones):
    objects = render(t, f"{values}\nkafka: {{enabled: true}}", release="replog")
    equal(pod_of(objects, "replog")["volumes"][1]["secret"]["secretName"], issue_certificate(t),
          "the secret")
    system = FaultySystem(t, "pods")
    ports = {port: free_port() for port in ("7400", "7450", "9092")}
    system.wrap(t.replogd)
    pods = [start_pod(t, objects, system, ports, i + 1, zone) for i, zone in enumerate(zones)]
    replog = system.wrap(t.replog)
    t.run(*pods[0], replog, "--timeout", "60000", "init", timeout=70).ok()
    t.run(*pods[2], replog, "--timeout", "60000", "append", "key", "value", timeout=70).ok()
    tls = ssl.create_default_context(cafile=f"{t.dir}/tls/ca.crt")
    tls.load_cert_chain(f"{t.dir}/tls/tls.crt", f"{t.dir}/tls/tls.key")
    tls.check_hostname = False

    def racks():
        brokers = call(Connection(ports["9092"], tls), "Metadata", 4, topics=[]).brokers
        return len(brokers) == 3 and {b.node_id: b.rack for b in brokers}

    equal(wait(racks, 20, "three brokers"), {1: "a", 2: "b", 3: None}, "the racks")


def test_helm_restarts_the_pods_for_another_rack(t):
    pods = [render(t, values)["StatefulSet/bus"]["spec"]["template"]
            for values in ("racks: [a, b]", "{racks: [a, b], members: 5}", "racks: [a, c]")]
    check(pods[0] == pods[1] != pods[2], f"the templates of the pods: {pods}")


USERS = """users:
  billing:
    secret: logins
    acls: [--producer --topic orders, --consumer  --topic=pay* --group billing]
  "007": {secret: logins, key: bond}
quotas: [--user billing --produce 10M  --consume=1.5G, --default-client --consume 1M]
"""


def job_of(objects):
    (job,) = (o for o in objects.values() if o["kind"] == "Job")
    return job


def test_helm_sets_quotas_and_users_from_secrets(t):
    secrets = {"logins": {"password": "first one", "bond": "second one\n"}}
    objects = render(t, USERS, release="replog")
    issue_certificate(t)
    system = FaultySystem(t, "pods")
    ports = {port: free_port() for port in ("7400", "7450", "9092")}
    system.wrap(t.replogd)
    pods = [start_pod(t, objects, system, ports, member, "") for member in (1, 2, 3)]
    replog, pod = system.wrap(t.replog), job_of(objects)["spec"]["template"]["spec"]
    Path(t.dir, "users").mkdir()
    for source in pod["volumes"][1]["projected"]["sources"]:
        (item,) = source["secret"]["items"]
        Path(t.dir, "users", item["path"]).write_text(
            secrets[source["secret"]["name"]][item["key"]])
    t.run(*pods[0], replog, "--timeout", "60000", "init", timeout=70).ok()

    def run_job(values):
        pod = job_of(render(t, values, release="replog"))["spec"]["template"]["spec"]
        for container in pod.get("initContainers", []) + pod["containers"]:
            equal(container["command"], ["/usr/bin/replog"], "the program")
            t.run(replog, *(on_this_machine(t, arg, {"NAMESPACE": "shop"}, ports)
                            for arg in container["args"]), timeout=70).ok()

    def as_user(token, *args):
        return t.run(*pods[1], "env", "-u", "REPLOG_TLS_CERT", "-u", "REPLOG_TLS_KEY",
                     f"REPLOG_TOKEN={token}", replog, "--log", "orders", *args)

    def quotas():
        return [list(row.values())
                for row in t.run(*pods[0], replog, "--json", "quota", "list").ok().json]

    for _ in range(2):  # again for an upgrade
        run_job(USERS)
    t.run(*pods[0], replog, "topic", "create", "orders").ok()
    as_user("billing:first one", "append", "key", "value").ok()
    as_user("billing:first one", "read").fails("PERMISSION_DENIED")
    as_user("007:second one", "append", "key", "value").fails("PERMISSION_DENIED")
    as_user("007:first one", "append", "key", "value").fails("UNAUTHENTICATED")
    t.run(*pods[0], replog, "acl", "check", "billing", "read", "topic", "payments").ok()
    equal(quotas(), [[None, "<default>", None, 1 << 20], ["billing", None, 10 << 20, 3 << 29]],
          "the quotas")
    run_job("users: {billing: {secret: logins}}\nquotas: [--user billing --produce 2M]")
    equal(quotas(), [["billing", None, 2 << 20, None]], "the remaining quotas")
    equal(t.run(*pods[0], replog, "--json", "acl", "list").ok().json, [], "the ACLs")
    as_user("007:second one", "read").fails("UNAUTHENTICATED")
    run_job("")
    equal(t.run(*pods[0], replog, "--json", "user", "list").ok().json, [], "the users")
    equal(quotas(), [], "the quotas at the end")


def test_helm_gives_the_job_the_policies_but_not_the_labels_of_members(t):
    values = "nodeSelector: {a: b}\nimage: {pullSecrets: [c]}\npodLabels: {team: d}\n"
    objects = render(t, USERS + values)
    job, members = job_of(objects)["spec"]["template"], pod_of(objects)
    equal(members, pod_of(render(t, values)), "the members, with and without users")
    equal(job["metadata"]["labels"], {"app.kubernetes.io/name": "bus-users", "team": "d"}, "labels")
    for key in ("nodeSelector", "imagePullSecrets", "securityContext"):
        equal(job["spec"][key], members[key], key)
    for container in job["spec"]["initContainers"] + job["spec"]["containers"]:
        for key in ("image", "securityContext"):
            equal(container[key], members["containers"][0][key], key)
    names = [job_of(render(t, text, release="a" * 52))["metadata"]["name"]
             for text in (USERS, USERS, "users: {ann: {secret: a}}")]
    check(names[0] == names[1] != names[2] and len(names[0]) <= 63, f"the Jobs are {names}")


def regions():
    """Returns the values of the manual for the main release, and for that of the standbys."""
    kafka = "kafka: {enabled: true, outside: {address: 'kafka-{member}.%s.example.com:9094'}}\n"
    east, west = manual("Standbys in another Kubernetes cluster")[:2]
    return kafka % "east" + east, kafka % "west" + west


def test_helm_numbers_and_exposes_standbys_and_leaves_them_the_users(t):
    east, west = regions()
    objects = render(t, west + USERS + "monitoring: {podMonitor: true}\nracks: [a]\n")
    equal(objects["StatefulSet/bus"]["spec"]["ordinals"], {"start": 11}, "the first pod")
    for n in (11, 12, 13):
        for kind, target in (("region", "replog"), ("outside", "outside")):
            spec = objects[f"Service/bus-{n}-{kind}"]["spec"]
            equal((*spec["selector"].values(), spec["ports"][0]["targetPort"],
                   spec["publishNotReadyAddresses"]), (f"bus-{n}", target, True), "a Service")
    check("rack = a" in objects["ConfigMap/bus"]["data"]["replogd-11.conf"], "the first rack")
    check("bus-11.bus.shop.svc" in str(objects["PodMonitor/bus"]), "the name in the certificate")
    equal([name for name in objects if name.startswith("Job/")], [], "a Job would delete users")
    check("bus-11.bus" in str(job_of(render(t, west, "--set", "region.setsUsers=true"))), "the Job")
    job_of(render(t, east))
    check("kind: Job" not in template(t, east, "--set", "region.setsUsers=false").ok().out.decode(),
          "the main release can leave the users to the other one")
    equal(pod_of(render(t, west + "members: 1")), pod_of(render(t, west)), "the pod of one standby")
    notes = run(t, "helm", "install", "bus", CHART, "--dry-run=client", "-f-",
                values=west).ok().out.decode().partition("NOTES:")[2]
    check("member add 13 --standby" in notes and "init" not in notes, notes)
    with installed(t, render(t, west)) as options:
        render(t, west, *options)
        template(t, east, *options).fails("firstMember is 1, .*keep 11")


def test_helm_pods_become_standbys_switch_and_are_promoted(t):
    """Each region resolves the names of its own pods, and the addresses of `region`."""
    east, west = (render(t, values, release="replog") for values in regions())
    near, far = (1, 2, 3), (11, 12, 13)
    issue_certificate(t, "*.east.example.com", "*.west.example.com")
    ports = {port: free_port() for port in ("7400", "7450", "9092", "9094")}
    systems = {name: FaultySystem(t, name) for name in ("east", "west")}
    region = {n: "east" if n in near else "west" for n in near + far}
    for system in systems.values():
        system.wrap(t.replogd)
        for n in region:
            system.point(f"replog-{n}.{region[n]}.example.com", f"127.0.0.{n}")
            for host in (f"replog-{n}.replog", f"replog-{n}.replog.shop.svc"):
                system.point(host, "127.0.0.99")  # until a pod of this region has the name
    pods, running = {}, {}
    tls = ssl.create_default_context(cafile=f"{t.dir}/tls/ca.crt")
    tls.load_cert_chain(f"{t.dir}/tls/tls.crt", f"{t.dir}/tls/tls.key")
    tls.check_hostname = False

    def replog(n, *args):
        return t.run(*pods[n], systems[region[n]].wrap(t.replog), "--json", "--timeout", "30000",
                     *map(str, args), timeout=70)

    def start(objects, n):
        pods[n] = start_pod(t, objects, systems[region[n]], ports, n, "", running)

    def stop(n):
        running[n].terminate()
        running[n].wait(30)

    def await_ready(n):
        def is_ready():
            url = f"https://127.0.0.{n}:{ports['7450']}/ready"
            with urllib.request.urlopen(url, context=tls, timeout=5) as reply:
                return reply.status == 200
        wait(is_ready, 30, f"pod {n} is ready")

    def add_standbys(numbers, at):
        for n in numbers:
            wait(lambda n=n: any(m["id"] == n for m in replog(at, "status").json[0]["waiting"]),
                 20, f"pod {n} waits")
            replog(at, "member", "add", n, "--standby", "--wait").ok()
            await_ready(n)

    before = render(t, "kafka: {enabled: true}", release="replog")
    for n in near:
        start(before, n)
    replog(1, "init").ok()
    for n in reversed(near):  # the rollout of `region`
        stop(n)
        start(east, n)
        await_ready(n)
    for n in far:
        start(west, n)
    add_standbys(far, at=1)

    replog(1, "standby", "switch", "--to", 11).ok()
    replog(1, "append", "from", "east").ok()
    becomes(lambda: sorted(b.host for b in call(Connection(ports["9092"], tls), "Metadata", 4,
                                                topics=[]).brokers),
            [f"kafka-{n}.west.example.com" for n in far], 20, "the brokers of a client in the east")
    replog(11, "standby", "switch", "--to", 1).ok()

    becomes(lambda: [s["lag_ms"] for s in replog(1, "standby", "status").json[0]["standbys"]],
            [0, 0, 0], 20, "the lags")
    for n in near:
        running[n].kill()
    wait(lambda: not replog(11, "standby", "promote", "--dry-run").ok().json[0]["old_cluster_runs"],
         20, "the standbys notice the loss")
    replog(11, "standby", "promote", "--yes").ok()
    for n in near:  # they return with new volumes
        running[n].wait(30)
        shutil.rmtree(f"{t.dir}/pod-{n}")
        start(east, n)
    add_standbys(near, at=11)
    equal(replog(1, "get", "from").ok().json[0]["value"], "east", "the record")
