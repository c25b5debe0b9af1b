"""Runs a real Prometheus with the files of deploy/prometheus."""

import json
import pathlib
import re
import shutil
import time
import urllib.error
import urllib.parse
import urllib.request

from debian_programs import program
from documents import text_of
from harness import SLOW, Failure, free_port, needs, spawn

try:
    import yaml
except ImportError:
    yaml = None

INTERVAL_MS = int(500 * SLOW)  # of scrapes and evaluations
PENDING_S = 4 * SLOW  # replaces each "for"


def load(name):
    needs(yaml, "no python3-yaml")
    return yaml.safe_load(text_of(f"deploy/prometheus/{name}"))


def alert_rules():
    return [rule for group in load("alerts.yml")["groups"] for rule in group["rules"]]


def accelerated(rule):
    """Returns the rule with a second for each minute of its ranges and offsets, and a short "for".
    Thresholds stay the same."""
    def shorten(found):
        minutes = int(found[1]) * {"m": 1, "h": 60}[found[2]]
        return f"{int(minutes * 1000 * SLOW)}ms"

    pending = {"for": f"{int(PENDING_S * 1000)}ms"} if "for" in rule else {}
    return {**rule, **pending, "expr": re.sub(r"\b(\d+)([mh])\b", shorten, rule["expr"])}


def instance(node):
    return f"127.0.0.1:{node.http_port}"


class Prometheus:
    """Scrapes `clusters`, which is {name: Cluster}, until the test ends."""

    def __init__(self, t, keys, clusters):
        directory = pathlib.Path(t.dir)
        config = load("prometheus.yml")
        config["global"].update(scrape_interval=f"{INTERVAL_MS}ms",
                                evaluation_interval=f"{INTERVAL_MS}ms")
        job = config["scrape_configs"][0]
        (label,) = job["static_configs"][0]["labels"]
        job["static_configs"] = [
            {"targets": [instance(node) for node in c.nodes], "labels": {label: name}}
            for name, c in clusters.items()]
        rules = {"groups": [{"name": "replog", "rules": [accelerated(r) for r in alert_rules()]}]}
        (directory / "prometheus.yml").write_text(yaml.safe_dump(config))
        (directory / "alerts.yml").write_text(yaml.safe_dump(rules))
        shutil.copy(keys.path("ca.crt"), directory / "replog-ca.crt")
        self.address, self.started = f"127.0.0.1:{free_port()}", time.time()
        with open(directory / "prometheus.log", "wb") as log:
            spawn([program("prometheus"), "--config.file=prometheus.yml",
                   "--storage.tsdb.path=prometheus", f"--web.listen-address={self.address}"],
                  cwd=directory, stdout=log, stderr=log)

    def get(self, path, **parameters):
        url = f"http://{self.address}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
        try:
            with urllib.request.urlopen(url, timeout=30) as reply:
                return json.load(reply)["data"]
        except urllib.error.HTTPError as e:
            if e.code == 503:  # it is starting
                raise
            raise Failure(f"{parameters}: {e.read().decode()}") from None

    def now(self, query):
        """Returns the labels of each series of the result."""
        return [series["metric"] for series in self.get("query", query=query)["result"]]

    def since(self, start, query):
        """Returns the labels of each series that has had a value since the time `start`."""
        found = self.get("query_range", query=query, start=start, end=time.time(),
                         step=f"{INTERVAL_MS}ms")["result"]
        return [s["metric"] for s in found if any(value != "NaN" for _, value in s["values"])]
