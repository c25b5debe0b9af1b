"""Tests that consumers are not sent to members of releases, which serve them only as leaders."""

from harness import Test, equal
from kafka_clusters import connect
from kafka_sessions import await_offer, session_at
from operations import change, takes_part
from versions import Version, current, for_releases, install


@for_releases(min_level=10, max_level=11, is_long=True)
def no_consumer_is_sent_to(t: Test, old: Version) -> None:
    c = old.cluster(3, kafka=True, calm=True)
    connect(c).create("a")
    for node in c.nodes[:2]:
        install(node, current(t), [*node.extra, "--kafka-spread-reads=on", f"--rack={node.id}"])
        takes_part(c, node)
    change(c, "lead", "1")
    await_offer(c[1], c[2], "2")
    consumers = [session_at(c[1]) for _ in range(6)]
    equal({s.ask().replica for s in consumers}, {-1, 2}, "their members")
    equal([m["rack"] for m in c.status(at=c[1])["members"]], ["1", "2", ""], "the racks")
