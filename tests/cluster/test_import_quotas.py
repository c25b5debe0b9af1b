"""Tests that replog-import carries quotas. Another replog is the source."""

import os

from harness import check, equal
from importing import Import, findings, refusals
from kafka_clusters import bootstrap, connect, kafka_cluster
from kafka_wire import Record, batch
from test_quota_commands import DEFAULT, K, M, quota, rows


def begin(t, *quotas):
    source, c = kafka_cluster(t, name="source"), kafka_cluster(t)
    k = connect(source).create("orders")
    for _ in range(8):
        k.produce("orders", batch([Record(b"k", os.urandom(500_000))]))
    for text in quotas:
        quota(source, f"set {text}").ok()
    return Import(t, None, c, "--bootstrap-server", bootstrap(source))


def test_an_import_sets_the_quotas_after_its_last_record(t):
    """The import has no credentials, so it would need an hour at the default rate."""
    imp = begin(t, "--default-user --produce 1K", "--user ann --client a --produce 1M --consume 2M")
    equal(sorted(findings(imp.call("plan").ok(), "quota")),
          ["user=<default>,producer_byte_rate", "user=ann,client-id=a,consumer_byte_rate",
           "user=ann,client-id=a,producer_byte_rate"], "the quotas in the plan")
    imp.start().await_copied(4).stop()
    equal(rows(quota(imp.c, "list")), [], "the quotas before finish")
    imp.call("finish").ok()
    equal(rows(quota(imp.c, "list")), [(DEFAULT, None, K, None), ("ann", "a", M, 2 * M)], "quotas")
    quota(imp.c, "delete --user ann --client a").ok()
    imp.call("finish").ok()
    quota(imp.c, "set --default-user --produce 1M").ok()
    imp.call("finish").ok()
    equal(rows(quota(imp.c, "list")), [(DEFAULT, None, M, None)], "the operator's later changes")


def test_an_import_keeps_a_different_quota_of_the_target(t):
    users = "ann", "bob", "eve", "joe"
    imp = begin(t, *(f"--user {name} --produce 1M --consume 1M" for name in users))
    for text in ("--user ann --produce 2M", "--user bob --produce 1M", "--client a --consume 1K"):
        quota(imp.c, f"set {text}").ok()
    ((name, text),) = refusals(imp).items()
    check("Kafka has 1048576, and replog 2097152" in text, text)
    imp.call("finish", "--without", f"quota:{name}", "--without", "quota:user=eve", "--without",
             "quota:user=joe,consumer_byte_rate").ok()
    equal(rows(quota(imp.c, "list")), [(None, "a", None, K), ("ann", None, 2 * M, M),
                                       ("bob", None, M, M), ("joe", None, M, None)], "the quotas")
