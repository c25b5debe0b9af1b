"""Gives a cluster standbys, and runs `replog standby`."""

from harness import Cluster, Node, Result, free_port
from kafka_clusters import add_port
from operations import change, waits_at


def new_node(c: Cluster, node_id: int, name: str | None = None) -> Node:
    """Returns a node with the settings and the kinds of ports of the first member."""
    model, node = c.nodes[0], c.test.node(node_id, name)
    node.members, node.extra = f"{node.id}={node.address}", list(model.extra)
    node.http_port = model.http_port and free_port()
    if "--kafka-listen" in node.extra:
        add_port(node)
    return node


def take_in(c: Cluster, nodes: list[Node]) -> list[Node]:
    """Starts nodes with empty directories, and waits until they are standbys."""
    for node in nodes:
        node.extra += ["--join", c.endpoints]
        waits_at(c, node.start().id)
        change(c, "add", node.id, "--standby", "--wait")
        if node not in c.nodes:
            c.nodes.append(node)
    return nodes


def add_standbys(c: Cluster, count: int = 3) -> list[Node]:
    first = len(c.nodes) + 1
    return take_in(c, [new_node(c, first + i) for i in range(count)])


def standby(c: Cluster, *args: object, at: Node | str | None = None) -> Result:
    return c.cli("standby", *args, at=at, timeout=150)


def ids_with(c: Cluster, role: str) -> list[int]:
    return [m["id"] for m in c.members()["members"] if m["role"] == role]
