"""Fills a cluster with named logs and a carried default log, and finds that content again."""

from typing import Any

from harness import Cluster, Node, Test, check, equal, wait
from named_logs import Logs
from stock_grpc import grpc


def carry(logs: Logs, node: Node, seq: int, log: str = "busy") -> None:
    """Appends to a named log until the WAL of a member begins after `seq`."""
    def has_passed() -> bool:
        try:
            logs.fill(log, 100)
        except grpc.RpcError as e:  # a leader with a slow disk hands over
            check(e.code().name == "UNAVAILABLE", f"an append has failed: {e}")
        return bool(logs.wal_first_seq(node) > seq)

    wait(has_passed, 20, f"the WAL of member {node.id} begins after seq {seq}", 0.1)


def create(logs: Logs) -> int:
    """Creates logs with every kind of state, and returns the last seq."""
    logs.put("", b"k", b"default")
    logs.fill("", 20)
    logs.create("busy")
    logs.create("gone")
    logs.create("keyed", retain_ms=10**9)
    logs.create("plain", no_kv=True, retain_bytes=10**9)
    dropped = logs.put("keyed", b"dropped", b"only in the store")
    logs.put("gone", b"k")
    logs.put("plain", b"k", b"plain")
    position = logs.put("keyed", b"k", b"keyed")
    logs("CreateConsumer", log="keyed",
         consumer=logs.pb.Consumer(name="mailer", next_seq=position, hold=True))
    logs("Truncate", log="keyed", upto=dropped)
    logs("DeleteLog", log="gone")
    return int(logs.put("", b"", b"carried"))


def fill(t: Test, c: Cluster) -> Logs:
    """Creates those logs, and waits until only the stores have them. The members need the options
    SMALL_WAL."""
    logs = Logs(t, c.leader())
    seq = create(logs)
    for node in c.nodes:
        carry(logs, node, seq)
    return logs


def content(logs: Logs, **read: Any) -> dict[str, Any]:
    """Returns the settings, records, keys and consumers of all logs. Leaves out the records that
    Cluster.ready appends."""
    found: dict[str, Any] = {"logs": [(i.name, i.id, i.retain_ms, i.retain_bytes, i.no_kv)
                                      for i in logs("ListLogs").logs]}
    for name, *_, no_kv in [("", False), *found["logs"]]:
        found[f"records of {name!r}"] = [(r.seq, r.key, r.value) for r in logs.read(name, **read)
                                         if r.value != b"ready"]
        found[f"consumers of {name!r}"] = [(c.name, c.next_seq, c.hold)
                                           for c in logs("ListConsumers", log=name).consumers]
        if not no_kv:
            scan = logs.open("Scan", log=name, stale=bool(read.get("local")))
            found[f"keys of {name!r}"] = [(p.key, p.seq, p.value) for m in scan for p in m.pairs]
    return found


def check_content(t: Test, node: Node, wanted: dict[str, Any]) -> None:
    """Waits until a member's own copy has this content."""
    logs = Logs(t, node)

    def has_applied() -> bool:
        check(node.alive(), f"member {node.id} has ended: {node.last_word()}")
        result = t.run(t.replog, "-e", node.address, "--json", "status")
        return result.rc == 0 and any(
            m["id"] == node.id and m["online"] and m["state"] in ("leader", "follower")
            and result.json[0]["leader"] and m["applied_seq"] == result.json[0]["last_seq"]
            for m in result.json[0]["members"])

    wait(has_applied, 20, f"member {node.id} has applied all records", 0.1)
    got = content(logs, local=True)
    for part in sorted({*got, *wanted}):
        equal(got.get(part), wanted.get(part), f"{part} on member {node.id}")
