"""Tests that members of releases store the replication factors of topics, which they ignore."""

from harness import Test, equal
from kafka_clusters import connect
from operations import change, takes_part
from test_kafka_replicas import apply, create, factors
from versions import Version, current, for_releases, install


@for_releases(min_level=14, max_level=15, is_long=True)
def factors_outlast_a_leader_of(t: Test, old: Version) -> None:
    c = old.cluster(3, kafka=True, calm=True)
    equal(create(connect(c), "old", 1), 3, "the factor that the release reports")
    level = c.status()["feature_level"]
    install(c[1], current(t))
    takes_part(c, c[1])
    change(c, "lead", "1")
    k = connect(c)
    equal((factors(k), apply(k, "old", 1), create(k, "new", 2)), ({"old": 3}, 0, 2), "the changes")
    change(c, "lead", "2")
    k = connect(c)
    equal((k.set("new", segment_ms=5), k.grow("old", 3), k.settings("old")), (0, 0, (0, {})),
          "changes by the release")
    c.cli("verify").ok()
    install(c[2], current(t))
    takes_part(c, c[2])
    change(c, "lead", "2")
    equal((factors(connect(c)), c.status()["feature_level"]), ({"old": 1, "new": 2}, level),
          "the factors that the release has stored, and the level")
