"""Measures the status page of a large cluster, in Chromium."""

import argparse
import time
import types
import urllib.request

from browser import browser
from cluster import KAFKA_PORT, Cluster, cluster_of
from figures import Figure, Figures
from harness import equal, wait
from kafka_groups import Group
from kafka_wire import Connection, numbered

PARTITIONS = 100  # of each topic
# Notes when the first frame with rows has been drawn, since the start of the navigation.
STOPWATCH = """window.drawn = new Promise(function look(done) {
  requestAnimationFrame(() => document.querySelector("#lists tbody tr")?.offsetHeight
    ? setTimeout(() => done(performance.now())) : look(done));
});"""


def add_port(c: Cluster) -> None:
    c.flags += ("--kafka-listen", f"127.0.0.1:{c.base + KAFKA_PORT + 1}")


def page(o: argparse.Namespace) -> Figures:
    """Each group has an offset in all partitions of one topic. The browser caches no file."""
    n_topics = max(round(100 * o.scale), 1)
    n_groups = 10 * n_topics
    what = f"page with {n_topics * PARTITIONS:,} partitions and {n_groups:,} groups"
    with cluster_of(o, (1,), "--http-log-names", "on", prepare=add_port) as c:
        k, url = Connection(c.base + KAFKA_PORT + 1), f"http://{c.second_address(1)}/"
        for i in range(n_topics):
            k.create(f"topic-{i}", PARTITIONS).write(f"topic-{i}", numbered(i + 1))
        for i in range(n_groups):
            errors = Group(k, f"group-{i}").commit(f"topic-{i % n_topics}",
                                                   dict.fromkeys(range(PARTITIONS), 0))
            equal(set(errors), {0}, "the errors of a commit")
        wait(lambda: c.metrics(1)["kafka_groups"] == n_groups, 60, "all groups", interval=0.5)
        with browser(types.SimpleNamespace(dir=c.directory), url) as tab:
            tab.shows("#groups tfoot", f"All {n_groups:,}")
            tab.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument",
                                       {"source": STOPWATCH})
            topic, group = (tab.script(f"return document.querySelector('#{table} .name').hash")
                            for table in ("logs", "groups"))
            places = {"overview": "#", "search": "#search=0", "topic": topic, "group": group}
            for name, place in [*places.items()] * max(round(5 * o.scale), 1):
                tab.driver.get("about:blank")
                began = time.monotonic()
                urllib.request.urlopen(f"{url}inventory.json?{place[1:]}", timeout=20).read()
                yield Figure("logs", f"{what}: {name}, its request",
                             1000 * (time.monotonic() - began), " ms")
                tab.driver.get(url + place)
                yield Figure("logs", f"{what}: {name}, drawn", tab.script("return drawn"), " ms")


GROUPS = [page]
