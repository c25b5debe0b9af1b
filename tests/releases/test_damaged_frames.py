"""Tests the upgrade of clusters in which a release has stored invalid frames of zstd."""

import base64

import zstd_versions as zstd
from harness import becomes, check, equal, wait
from kafka_clusters import connect
from kafka_codecs import ZSTD
from kafka_wire import CORRUPT, numbered, sealed
from log_events import check_unlogged
from small_disks import healthy_disk
from versions import for_releases

LAST_UNCHECKED = 15  # the highest level of the releases that accept such frames
SCRUB = ["--scrub-start-ms", "500"]
# Frames of four records, each with one flipped bit. The two libraries find other values, or other
# keys; or only one of them finds whole records.
FRAMES = {
    "values": """
        KLUv/WCUAK0GAIYUMiCgJUkH/+iqzmfneOCQBADSUAAgffxqrb+89R/aNjSyAygAKQAnAOS/v2BdFdNrIqe7YUB5
        m98/do2vhCWau0Z+seHHyFw6y3JxMsYoBAhTlCcrgOpRsV5biK6zl0/qihSJ3pc5g8IYQ4FB/E6uRZlJqnsfsSdh
        +y9kVos3AvVWVhVsuf2cJE+SCwbGGAQMouWTvZ87lc3SHF/7Vn+/BoOYwuXn2eJP1+qWqTgJVpLi+cxuDc/CmSuT
        L8RKzvYDgjEGAoMoztkrBBQAEEk0wA4cBQ==""",
    "keys": """
        KLUv/WDHAHUHADaXNiCgJUkHx1X9ajx2VaHYEgm+FFxaUn7j7YWd/X/ZNliyAy8ALQAsAC6KNxgYgxgwCixZ9Zek
        iUsYmZDUOacyBpNcU2rIyGfch+O9WC1P4X/zdQDGGISAJwIQjEEUGIXPSBIX6+J7+pGvfkv5f0eTceSr4gpTjW4y
        IrOOFHHY/5NdcSMDVBwUjEEQ6JSNZj+EGYqZl9412i2+45XN2tgqtHadC3G2cpFKpN/L0ltLVQ2jMFRo5nupbuXM
        i4qhtDr3T1iG9r3Sc3x+p9e7S6OaONiuorCrUpQmqUUeBQAjJLF76Ms0XBCC5EAJiAI=""",
    "old_only": """
        KLUv/WChAL0GAFbVMh6wpZAOkDnLYYJDhyKS+pEYNv054MyF8ouD25pqZAcoACsAKgAlLpIKqzR+CSnjgOJOmPxp
        a9W8qXxSGfHkf6Lycg6nO+n69T7GEBIErtE6pb4WFr9H/nZyckeoiC8m1XT8FTQKBboXTYvlYqVEiQRQMIaAYAyE
        2Df1HPdSPi2rr90khU8flzjbQv4VgvZsXlWYZk5rnYr8BRiMIRgYQ5nzDmMoRzWjF+F4Qt9oNgmSitcUWRMfgbGK
        ya34MY3e/ZV8/QpwMIZwYAwBBFUZABARhG0B""",
    "new_only": """
        KLUv/WCtAD0HAMYVNSGgJUkH/4NV9axznc8REiQBQDIUANjU8v/6q969aC1qZAcuACoAKgAApqexsZBSKfLultuL
        0sxoUBhjIDAIqvl+3z2pubGK1zkSD05HvopYFIwxhgABNE3vrlolsbVFFZlPth+5CYcBA2MUBAxiCH2sh37VnPlp
        lz29/mfZdd6y5RLBGEOBQZCeyjWELnKsZYdmnxYRTnRyej95KrrzqrbSHSqcW7Vcky0Bg6j+PL9lBce/0U10P3Po
        CIlqSE0Ch1TBMkXsTe9MzpRxGRsXS5J5J0MYBQCTHhmh5kocJIYCSXwCyg==""",
}


def damaged(kind):
    """Returns a batch with a right CRC, and its meaning with the old library."""
    frame = base64.b64decode(FRAMES[kind])
    old, new = zstd.meaning(zstd.OLD, frame, 4), zstd.meaning(zstd.NEW, frame, 4)
    check(old != new, f"the libraries differ in {kind}")
    return sealed(frame, 4, ZSTD), old


def restart(c, libraries, old=None):
    """Kills all members, and starts them with a release, or else with this version."""
    c.replog = old.replog if old else c.test.replog
    for node in c.nodes:
        if node.alive():
            node.kill()
    for node, version in zip(c.nodes, libraries):
        zstd.give(node, version, old and old.replogd)
        node.start()


def mixed_cluster(t, old, libraries):
    healthy_disk(t)
    c = old.cluster(3, SCRUB, kafka=True)
    restart(c, libraries, old)
    c.ready()
    return c


def create(c, topics):
    """Lets member 1 lead, creates compacted topics, and returns a connection."""
    c.cli("member", "lead", 1).ok()
    k = connect(c)
    for topic in topics:
        k.create(topic, cleanup_policy="compact")
    return k


def write_frames(c):
    """Stores frames that only member 1, with the old library, reads as their producer has meant.
    Returns the records of each topic."""
    kinds, wanted = ("values", "keys", "old_only"), {}
    k = create(c, kinds)
    for topic in kinds:
        data, wanted[topic] = damaged(topic)
        if topic == "old_only":
            c.wait_equal()
            c.cli("verify").fails()
            c.cli("checkpoint").ok()  # no member applies the first two batches again
        equal(k.produce(topic, data), (0, 0), f"the answer for {topic}")
    wait(lambda: "store_disk_full" in c[2].log(), 20, "the followers stop")
    return wanted


def keys(c, topic, node):
    return {x["key"].encode(): x["value"].encode() for x in
            c.cli("--log", topic, "scan", "--stale", at=node).ok().json if "key" in x}


def table(records):
    return {r.key: r.value for r in records}


def check_named(c, event, topic, first, last):
    line = f"{event} log={topic} first_offset={first} last_offset={last} "
    wait(lambda: all(line in node.log() for node in c.nodes), 30, f"all members log {line}")


@for_releases(LAST_UNCHECKED, LAST_UNCHECKED, is_long=True)
def frames_with_two_meanings_get_one_after(t, old):
    libraries = (zstd.OLD, zstd.NEW, zstd.NEW)
    c = mixed_cluster(t, old, libraries)
    wanted = write_frames(c)
    restart(c, libraries)
    c.ready()
    for topic, records in wanted.items():
        check_named(c, "batch_invalid", topic, 0, 3)
        for node in c.nodes:
            becomes(lambda: keys(c, topic, node), table(records), 20, f"{topic} at {node.id}")
    c.cli("member", "lead", 2).ok()
    k = connect(c)
    for topic, records in wanted.items():
        k.write(topic, more := numbered(2, 4))
        equal(k.read(topic), records + more, f"the records of {topic}")
    c.cli("verify").ok()
    becomes(lambda: c.status()["health"]["state"], "healthy", 20, "the health")


@for_releases(LAST_UNCHECKED, LAST_UNCHECKED, is_long=True)
def an_undecodable_frame_stays_and_is_named_after(t, old):
    libraries = (zstd.NEW, zstd.OLD, zstd.OLD)
    k = create(c := mixed_cluster(t, old, libraries), ["a"])
    k.write("a", before := numbered(2))
    equal(k.produce("a", damaged("new_only")[0]), (0, 2), "the answer")
    wait(lambda: "store_disk_full" in c[2].log(), 20, "the followers stop")
    c[1].stop()  # its store keeps the keys of the batch
    restart(c, libraries)
    c.ready()
    check_named(c, "batch_undecodable", "a", 2, 5)
    becomes(lambda: c.status()["health"]["state"], "undecodable", 20, "the health")
    (k := connect(c)).write("a", after := numbered(2, 6))
    for node in c.nodes:
        becomes(lambda: keys(c, "a", node), table(before + after), 20, f"the keys at {node.id}")
    c.cli("verify").ok()
    equal((k.fetch("a").records, k.fetch("a", 2).error, k.read("a", 6)),
          (before, CORRUPT, after), "the fetches")
    c.cli("--log", "a", "read").fails("DATA_LOSS", "offsets 2 to 5")

    equal(k.set("a", max_compaction_lag_ms=1), 0, "the change")
    wait(lambda: "retention_failed" in c.leader().log(), 30, "compaction stops at the batch")
    last_seq = c[1].log().split("batch_undecodable")[1].split("last_seq=")[1].split()[0]
    c.cli("--log", "a", "truncate", "--upto", last_seq).ok()
    becomes(lambda: c.status()["health"]["state"], "healthy", 30, "the health")
    equal(connect(c).read("a"), before + after, "the records around the batch")
    check_unlogged(c.nodes, "store_damaged")
    c.cli("verify").ok()
