"""Reads the pages of a member's port `http`. `keys` are its Certificates, or None without TLS."""

import json
import re
import ssl
import urllib.parse
import urllib.request

from harness import check, wait


def fetch(node, path, keys=None):
    """Returns the body. Raises urllib.error.HTTPError for a status such as 503."""
    context = ssl.create_default_context(cafile=keys.path("ca.crt")) if keys else None
    url = f"{'https' if keys else 'http'}://{node.http_host}:{node.http_port}{path}"
    with urllib.request.urlopen(url, timeout=20, context=context) as reply:
        return reply.read()


def scrape(node, keys=None):
    """Returns the metrics as {name with labels: value}."""
    values = {}
    for series, value in re.findall(r"^(\w.*) (\S+)$", fetch(node, "/metrics", keys).decode(),
                                    re.M):
        check(series not in values, f"{series} appears twice")
        values[series] = float(value)
    return values


def metric(node, name):
    return scrape(node)["replog_" + name]


def inventory(node, **query):
    """Returns the lists of the page. "_" in the name of a parameter stands for "."."""
    text = urllib.parse.urlencode({name.replace("_", "."): v for name, v in query.items()})
    return json.loads(fetch(node, f"/inventory.json?{text}"))


def details(node, kind, name, **query):
    """Waits for the topic, group or queue with that name, and returns its details."""
    def ids():
        rows = inventory(node, search=name).get(f"{kind}s", {}).get("rows", [])
        return [row["id"] for row in rows if row["name"] == name]

    return inventory(node, **{kind: wait(ids, 10, f"the page lists {name}")[0]}, **query)
