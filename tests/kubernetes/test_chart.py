"""Renders the chart, without a cluster."""

import json
import re

import yaml
from documents import ROOT, text_of
from harness import check, equal
from helm import CHART, render, run

OUTSIDE = "kafka: {enabled: true, outside: {%s}}"
MISTAKES = {
    "replicas: 3": "replicas.* not allowed",
    "members: 16": "members.*15",
    "image: {tag: 0.7}": "tag.*string",
    "image: {repository: 'replog:0.7'}": "repository",
    "access: {certificates: {ann: write}}": "ann.*append",
    "access: {tokens: {ann: read secret}}": "ann.*64",
    "access: {logs: {ann: orders}}": "ann.*read",
    "access: {logs: {ann: 'read topic a*'}}": "ann.*read",
    "access: {logs: {ann: 'read *a'}}": "ann.*read",
    "settings: {insecure: true}": "insecure is unsafe",
    "settings: {trial: true}": "trial is unsafe",
    "archive: {location: /mnt}": "location.*s3",
    "archive: {secret: s3}": "set archive.location",
    "settings: {retain-ms: 7d}": "retain-ms",
    "settings: {retian_ms: 7d}": "retian_ms",
    "settings: {kafka_spread_reads: on}": "set kafka.enabled",
    'settings: {rack: "a\\nb"}': "rack",
    "settings: {dir: /data}": "settings.dir .*remove it",
    "settings: {kafka_listen: ':1'}": "use the value kafka.enabled",
    "kafka: {outside: {address: 'k{member}:1'}}": "set kafka.enabled",
    OUTSIDE % "address: 'k:9094'": "HOST:PORT with {member}",
    OUTSIDE % "address: 'k{member}'": "HOST:PORT with {member}",
    OUTSIDE % "address: 'k:9094{member}'": "limit 65535",
    OUTSIDE % "address: 'k{member}:30090', type: NodePort": "a node port for each member",
    OUTSIDE % "sourceRanges: [10.0.0.0/8], type: NodePort": "only the type LoadBalancer",
}


def test_the_manifests_are_rendered_from_the_chart(t):
    run(t, "helm", "lint", "--strict", CHART).ok()
    run(t, "bash", f"{ROOT}/deploy/helm/render.sh", "rendered").ok()
    difference = run(t, "diff", "-r", "rendered", f"{ROOT}/deploy/kubernetes")
    check(difference.rc == 0, f"run deploy/helm/render.sh: {difference}")


def test_wrong_values_are_refused(t):
    for values, message in MISTAKES.items():
        run(t, "helm", "template", CHART, "-f-", values=values).fails(message)


def test_the_schema_lists_the_options_of_replogd(t):
    options = re.findall(r"^[ *] --([-\w]+)", t.run(t.replogd, "--help").ok().out.decode(), re.M)
    names = {option.replace("-", "_") for option in options} - {"help", "version"}
    schema = json.loads(text_of("deploy/helm/replog/values.schema.json"))
    equal(names ^ {*schema["properties"]["settings"]["propertyNames"]["enum"]}, set(),
          "settings that only replogd or only values.schema.json has")


def test_the_schema_knows_the_form_of_each_setting(t):
    forms = {"N": ([8, "8"], [-1, 1.5, "8K"]),
             "SIZE": ([16000000, "64M", "1.5GiB"], [-1, "7d", "1,5G", True]),
             "DURATION": ([500, "7d", "1h30m"], [-1, "1M", "1.5", True])}
    options = re.findall(r"^[ *] --(?!id |local-bytes )([-\w]+) (N|SIZE|DURATION|\w+\|\S+)$",
                         t.run(t.replogd, "--help").ok().out.decode(), re.M)
    check(len(options) > 30, f"too few options: {options}")
    for turn in range(4):
        good, bad = {}, {}
        for option, form in options:
            for to, values in zip((good, bad), forms.get(form, (form.split("|"), ["some", 7]))):
                to[option.replace("-", "_")] = values[turn % len(values)]
        render(t, json.dumps({"kafka": {"enabled": True}, "settings": good}))
        refused = run(t, "helm", "template", CHART, "-f-", values=json.dumps({"settings": bad}))
        for name in bad:
            refused.fails(rf"settings.{name}\b")


def test_the_package_has_the_version_the_alerts_and_the_dashboard(t):
    run(t, "helm", "package", CHART).ok()
    version = t.run(t.replogd, "--version").out.split()[1].decode()
    objects = render(t, "monitoring: {podMonitor: true, alerts: true, dashboard: true}",
                     chart=f"replog-{version}.tgz")
    equal(objects["PrometheusRule/bus"]["spec"],
          yaml.safe_load(text_of("deploy/prometheus/alerts.yml")), "the alerts")
    equal(json.loads(objects["ConfigMap/bus-dashboard"]["data"]["replog.json"]),
          json.loads(text_of("deploy/grafana/replog.json")), "the dashboard")
    (endpoint,) = objects["PodMonitor/bus"]["spec"]["podMetricsEndpoints"]
    equal({r["targetLabel"]: r.get("replacement") for r in endpoint["relabelings"]},
          {"job": "replog", "cluster": "shop/bus", "instance": None}, "the labels for the alerts")
    labels = objects["StatefulSet/bus"]["spec"]["template"]["metadata"]["labels"]
    for kind in ("PodMonitor", "PodDisruptionBudget", "StatefulSet"):
        equal(objects[f"{kind}/bus"]["spec"]["selector"]["matchLabels"], labels, kind)
    equal(objects["Service/bus"]["spec"]["selector"], labels, "Service")


def test_settings_restart_the_pods_but_members_do_not(t):
    outside = OUTSIDE % "address: 'k{member}:443', annotations: {dns: 'k{member}'}"
    three, five, changed = (render(t, f"{outside}\n{more}")
                            for more in ("", "members: 5", "settings: {retain_ms: 7d}"))
    pods = [objects["StatefulSet/bus"]["spec"]["template"] for objects in (three, five, changed)]
    check(pods[0] == pods[1] != pods[2], f"the templates of the pods: {pods}")
    service = five["Service/bus-5-outside"]
    equal((service["metadata"]["annotations"], service["spec"]["ports"][0]["port"]),
          ({"dns": "k5"}, 443), "the load balancer of member 5")


def test_values_reach_the_pods(t):
    passed = {"serviceAccountName": "a", "priorityClassName": "b", "nodeSelector": {"c": "1"},
              "tolerations": [{"key": "d"}]}
    objects = render(t, yaml.dump(passed) + """oneMemberPerNode: false
image: {pullSecrets: [e]}
env: [{name: F}]
storage: {className: g}
tls: {secret: h}
access: {logs: {ann: "read topic a, read #kafka"}}""")
    members = objects["StatefulSet/bus"]["spec"]
    pod = members["template"]["spec"]
    wanted = passed | {"affinity": None, "imagePullSecrets": [{"name": "e"}]}
    equal({name: pod.get(name) for name in wanted}, wanted, "the pod")
    equal(pod["containers"][0]["env"][-1], {"name": "F"}, "the variable")
    equal(members["volumeClaimTemplates"][0]["spec"]["storageClassName"], "g", "the class")
    equal(pod["volumes"][1]["secret"]["secretName"], "h", "the secret")
    check('ann = "read topic a, read #kafka"' in objects["ConfigMap/bus"]["data"]["access.conf"],
          "a grant with # has quotes")
