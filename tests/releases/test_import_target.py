"""Tests replog-import with a target of the last release. Another replog is the source."""

from harness import check, equal
from importing import Import, findings, refusals
from kafka_clusters import bootstrap, connect, kafka_cluster
from kafka_codecs import ZSTD
from kafka_wire import PAST, Record, batch
from versions import FLOOR, for_releases, upgrade_all


@for_releases(min_level=FLOOR, max_level=FLOOR)
def an_import_needs_no_upgrade_from(t, old):
    source, c = kafka_cluster(t, name="source"), old.cluster(1, kafka=True)
    upgrade_all(c)
    imp = Import(t, None, c, "--bootstrap-server", bootstrap(source))
    policies = {"both": "compact,delete", "keys": "compact", "lines": "delete"}
    records = [Record(b"%d" % i, b"some words" * 20, (), PAST) for i in range(50)]
    k = connect(source)
    for topic, policy in policies.items():
        k.create(topic, cleanup_policy=policy, retention_ms=-1).produce(topic, batch(records, ZSTD))
    imp.call("plan").ok()
    equal(sorted(findings(imp.call("finish").ok(), "proved")), [*policies], "the proved topics")
    for moment in "before", "after":
        for topic in policies:
            equal(connect(c).read(topic), k.read(topic), f"{topic} {moment} the upgrade")
        c.cli("upgrade", "--accept-compaction").ok()


@for_releases(min_level=FLOOR, max_level=FLOOR)
def quotas_need_the_upgrade_from(t, old):
    source, c = kafka_cluster(t, name="source"), old.cluster(1, kafka=True)
    words = "quota", "set", "--user", "ann", "--produce", "1M"
    t.run(t.replog, "-e", c.endpoints, *words).fails("on all members", "replog upgrade")
    upgrade_all(c)
    connect(source).create("orders")
    source.cli(*words).ok()
    c.cli(*words).fails("replog upgrade")
    c.cli("quota", "apply", "--yes").ok()  # the Helm chart without quotas
    imp = Import(t, None, c, "--bootstrap-server", bootstrap(source))
    check("replog upgrade" in refusals(imp)["user=ann"], "the refusal names the remedy")
    c.cli("upgrade").ok()
    imp.call("finish").ok()
    equal(c.cli("quota", "list").ok().json, source.cli("quota", "list").ok().json, "the quotas")
