"""Tests `replog quota`, its rights, and that the cluster keeps its quotas."""

import pytest

from harness import check, equal
from kafka_clusters import add_port
from named_logs import SMALL_WAL
from operations import change, waits_at
from user_sites import Site, token_of, turn_over_wal

K, M = 1 << 10, 1 << 20
DEFAULT = "<default>"
KEPT = [(None, "app", None, 2 * M), ("ann", DEFAULT, M, None)]


def rows(result):
    return [(r["user"], r["client"], r["produce"], r["consume"]) for r in result.ok().json]


def quota(c, text, **options):
    return c.cli("quota", *text.split(), **options)


def test_quotas_are_set_listed_and_deleted(t):
    c = t.cluster(1)
    equal(rows(quota(c, "list")), [], "the quotas of a new cluster")
    equal(rows(quota(c, "set --user ann --produce 10M")), [("ann", None, 10 * M, None)], "one rate")
    ann = ("ann", None, 10 * M, 1536)
    equal(rows(quota(c, "--consume 1.5K --user ann set")), [ann], "the other rate stays")
    for who in ("--default-user", "--default-client", "--client delete", "--user ann --client app",
                "--user ann --default-client", "--default-user --client app"):
        quota(c, f"set {who} --produce 1K").ok()
    pairs = [("ann", DEFAULT, K, None), ("ann", "app", K, None)]
    equal(len(rows(quota(c, "ls"))), 7, "all quotas")
    equal(rows(quota(c, "list --user ann")), [ann, *pairs], "the quotas of a user")
    equal([r[0] for r in rows(quota(c, "list --client app"))], [DEFAULT, "ann"], "of a client")
    equal(t.run(t.replog, "-e", c.endpoints, "quota", "list", "--default-user").ok().out,
          b"<default>\t-\t1024\t-\n<default>\tapp\t1024\t-\n", "the text")
    equal(rows(quota(c, "--client delete set --produce 8P")), [(None, "delete", 1 << 53, None)],
          "the highest rate")

    equal(rows(quota(c, "--produce --user ann delete")), [("ann", None, 10 * M, None)], "deleted")
    check("only the other rate" in quota(c, "delete --user ann --produce").fails("NOT_FOUND").text,
          "the reason")
    quota(c, "set --user ann --produce 10M").ok()
    equal(rows(quota(c, "delete --user ann")), [ann], "both deleted rates")
    check("no such quota" in quota(c, "delete --user ann").fails("NOT_FOUND").text, "the reason")
    equal(rows(quota(c, "list --user ann")), pairs, "the remaining quotas")


def test_apply_deletes_only_the_quotas_of_an_earlier_apply(t):
    def apply(*entries):
        return c.cli("quota", "apply", "--yes", "--", *entries)

    c = t.cluster(1)
    quota(c, "set --user ann --consume 1K").ok()
    first = [(None, "app", M, M), (DEFAULT, None, M, None), ("ann", None, M, K)]
    equal(rows(apply("--user ann --produce 1M", "--client=app  --produce 1M --consume 1M",
                     "--default-user --produce 1M")), first, "the first quotas")
    for entry in ("", "--user bob", "--user bob --produce 1M 2M", "--user bob --produce 1M --json"):
        check("an ENTRY has" in apply("--user eve --produce 1M", entry).text, entry)
    apply("--user eve --produce 1M", *["--user bob --produce 1M"] * 2).fails("twice")
    equal(rows(quota(c, "list")), first, "the quotas after mistakes")
    quota(c, "set --default-user --produce 2M").ok()
    by_hand = [(DEFAULT, None, 2 * M, None), ("ann", None, None, K)]
    equal(rows(apply("--client app --consume 2M")), [(None, "app", None, 2 * M), *by_hand], "fewer")
    equal(rows(apply()), by_hand, "the quotas without an ENTRY")


def test_mistakes_with_quotas_are_explained(t):
    c = t.cluster(1)
    for text, reason in {
            "": "set", "add --user a": "set", "set --produce 1M": "missing WHO",
            "delete": "missing WHO", "set --user a": "missing --produce",
            "set a --produce 1M": "follows --user", "list --produce 1M": "for set and delete",
            "delete --user a --produce 1M": "takes no SIZE", "set --user a --produce 0": "be 0",
            "set --user a --produce 10": "--produce", "set --user a --consume fast": "--consume",
            "set --user a --produce 9P": "--produce", "list --user a --user b": "--user",
            "list --client a --default-client": "only one", f"list --user {'n' * 256}": "255",
            "set --user * --produce 1M": "--default-user", "set --user= --produce 1M": "a name",
            "set --client <default> --produce 1M": "--default-client",
            "apply": "--yes", "apply --yes --user a": "ENTRY", "list --yes": "for apply",
            "set --user a --client-id b --produce 1M": "needs --client",
            "set --user anonymous --produce 1M": "ANONYMOUS",
            "set --user - --produce 1M": "ANONYMOUS",
            "set --client - --produce 1M": "--user",
            "set --user User:a --produce 1M": "without User:"}.items():
        result = quota(c, text)
        check(result.rc == 2 and reason in result.text, f"quota {text}: {result}")
    check("UTF-8" in quota(c, "set --client \udcff --produce 1M").fails("INVALID_ARGUMENT").text,
          "the reason")
    equal(rows(quota(c, "list")), [], "the quotas")


def test_quotas_need_the_rights_for_the_settings_of_the_cluster(t):
    site = Site(t).start()
    for operation, may_list, may_change in (("alter", False, False), ("describe", False, False),
                                            ("describe-configs", True, False),
                                            ("alter-configs", True, True)):
        site.add(operation, f"--cluster --operation {operation}")
        quota(site.c, "set --user ann --produce 1M").ok()
        for text, is_permitted in (("list", may_list), ("set --user ann --consume 1M", may_change),
                                   ("delete --user ann", may_change), ("apply --yes", may_change)):
            result = site.cli(token_of(operation), "quota", *text.split())
            if is_permitted:
                result.ok()
            else:
                check("_CONFIGS" in result.fails("PERMISSION_DENIED").text, result)
        equal(rows(quota(site.c, "list")), [] if may_change else [("ann", None, M, None)], "quotas")


def with_quotas(site):
    site.start()
    for text in ("set --user ann --default-client --produce 1M --consume 1M",
                 "set --client app --consume 2M", "delete --user ann --default-client --consume"):
        quota(site.c, text).ok()
    return site


def test_quotas_survive_a_failover_and_a_restart_and_reach_a_new_member(t):
    site = with_quotas(Site(t, 3, SMALL_WAL))
    (first := site.c.leader()).kill()
    equal(rows(quota(site.c, "list")), KEPT, "the quotas after a failover")
    first.start()
    turn_over_wal(site)
    for node in site.c.nodes:
        node.kill()
    site.c.start().leader()
    equal(rows(quota(site.c, "list")), KEPT, "the quotas after a restart")
    new = add_port(t.node(4))
    new.members = f"4={new.address}"
    new.extra += [*site.keys.options("127.0.0.1"), "--join", site.c.endpoints]
    waits_at(site.c, new.start().id)
    site.c.nodes.append(new)
    change(site.c, "add", 4, "--wait")
    change(site.c, "lead", 4)
    equal(rows(quota(site.c, "list", at=new)), KEPT, "the quotas of a new member")
    site.c.cli("verify").ok()


@pytest.mark.parametrize("place", ["wal", "store"])
@pytest.mark.parametrize("way", ["restore", "recover"])
def test_quotas_are_in_a_new_cluster(t, way, place):
    site = with_quotas(Site(t, extra=SMALL_WAL))
    if place == "store":
        turn_over_wal(site)
    site.c.cli("backup", path := f"{t.dir}/backup").ok()
    site.c.stop()
    node = t.node(1, "restored") if way == "restore" else site.c[1]
    t.run(t.replog, way, *([path, "--id", 1, "--dir"] if way == "restore" else []), node.dir).ok()
    site.go_on_with(node)
    equal(rows(quota(site.c, "list")), KEPT, "the quotas")
    quota(site.c, "delete --client app").ok()
