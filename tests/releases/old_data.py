"""The files in tests/old_data: their members, and the views of their content. The same views give
the expected content with the programs of a release, and the found one with this build."""

import json
import pathlib
import time

from clocks import set_clock
from content import consumers_of, named_logs_of, omit_deleted
from harness import Cluster, Node, hold_ports, wait
from kafka_clusters import connect
from kafka_groups import Group, listed
from kafka_transactions import read_isolated
from kafka_wire import EARLIEST, LATEST, PAST
from users import rights_of

FOLDER = pathlib.Path(__file__).resolve().parents[1] / "old_data"
LEVEL_NAMES, LEVEL_LOGS, LEVEL_TOPICS, LEVEL_TXNS, LEVEL_USERS = 2, 4, 10, 15, 16


def members(t, ports, options):
    """Returns a cluster that is not started. Directories store the addresses of all members, so
    the ports are fixed. Waits while another test has them."""
    wait(lambda: hold_ports(f"old-data-{ports[0]}", ports), 30, f"the ports {ports} are free", 0.2)
    nodes = [Node(t, i, f"{t.dir}/n{i}", port) for i, port in enumerate(ports, 1)]
    for node in nodes:
        node.extra = list(options)
    t.nodes += nodes
    return Cluster(t, nodes)


def unpack(t, name, *parts):
    """Unpacks parts of a file into the directory of the test, and returns its expected.json."""
    t.run("tar", "-xf", FOLDER / f"{name}.tar.xz", "--no-same-owner", "-C", t.dir,
          "expected.json", *parts).ok()
    expected = json.loads(pathlib.Path(t.dir, "expected.json").read_text())
    omit_deleted(expected.get("state", {}).get("logs", {}))
    return expected


def set_time(c, time_s):
    """Lets the clocks of all members go on from that time since 1970."""
    for node in c.nodes:
        set_clock(node, time_s - int(time.time()))


def as_json(value):
    """Returns a value as it comes back from a file. Each byte becomes one character."""
    return json.loads(json.dumps(value, default=lambda data: data.decode("latin-1")))


def keys_of(c, node):
    return {pair["key"]: pair["value"] for pair in c.cli("scan", "--stale", at=node).ok().json[:-1]}


def state_of(c, node, level):
    """Returns the state of a member that has applied all records, as far as `level` has it."""
    found = {}
    if level >= LEVEL_NAMES:
        found.update(keys=keys_of(c, node), consumers=consumers_of(c))
    if level >= LEVEL_LOGS:
        found["logs"] = named_logs_of(c, node)
    if level >= LEVEL_USERS:
        found["rights"] = rights_of(c)
    return found


def topics_of(c, names, level):
    """Returns the committed records, the settings and some offsets of topics, and the
    offsets of all groups."""
    def partition(topic, index):
        first = k.offset(topic, EARLIEST, index)[1]
        times = (EARLIEST, LATEST, PAST + 5, PAST + 15, PAST + 60_000)
        return {"records": (read_isolated(k, topic, index, offset=first) if level >= LEVEL_TXNS
                            else k.read(topic, first, index)),
                "offsets": [k.offset(topic, at, index) for at in times]}

    def settings(topic):
        """Version 0.6 also lists a retention that has no effect."""
        found = k.settings(topic)[1]
        return {name: value for name, value in found.items()
                if name != "retention.ms" or found.get("cleanup.policy") != "compact"}

    wait(lambda: Group(connect(c), "any").fetch()[0] == 0, 20, "the coordinator answers")
    k = connect(c)
    topics = {name: {"settings": settings(name),
                     "partitions": [partition(name, index) for index in range(n_partitions)]}
              for name, (_, n_partitions) in k.topics(names).items()}
    groups = {name: offsets for name in listed(k) if (offsets := Group(k, name).fetch()[1])}
    return as_json({"topics": topics, "groups": groups})
